// The rules of a match for boardgame.io's own clients, without a node.

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { test } from 'node:test'

import { temporary } from '../programs.mjs'
import { installOthers, pathOf } from './boardgame-io/projects.mjs'
import { buildSite, GAME, localMatch, SERVER, site } from './boardgame-io/servers.mjs'

/** The same game for every version. */
const cards = (minor, view = 'hands: { [playerID]: G.hands[playerID] }') => `
  const fit = code => (a, b, ...more) => (${minor} < 50 ? code(a, b, ...more) : code(a.G, { ...a.ctx, ...a }, b, ...more))
  const view = (G, playerID) => ({ count: G.count, ${view} })
  export default {
    name: 'cards',
    validateSetupData: data => (data?.isBad ? 'bad data' : undefined),
    setup: ({ random }) => ({ count: 0, deck: random.Shuffle(['ace', 'two', 'six']), hands: { 0: 'hand-0', 1: 'hand-1' } }),
    playerView: (...args) => (${minor} < 50 ? view(args[0], args[2]) : view(args[0].G, args[0].playerID)),
    moves: {
      add: fit(G => void G.count++),
      roll: fit((G, { random }) => void (G.count += random.D6())),
      note: { move: fit(() => {}), redact: true, ignoreStaleStateID: true },
      win: fit((G, { events }) => void events.endGame({ winner: '0' })),
      fail: fit(G => { G.count++; throw new Error('broken') }),
    },
  }`
const started = async (files, options, library) => localMatch((await buildSite(site({ 'server.js': SERVER, ...files }, library), options)).packs[0])

test('every version hides the deck and the seed, and takes only the moves of the seat for this state', async () => {
  const packageOf = await installOthers()
  for (let minor = 39; minor <= 50; minor++) {
    const library = minor === 50 ? pathOf('tests/js/node_modules/boardgame.io') : packageOf(`boardgame.io-0.${minor}`)
    const dir = site({ 'server.js': SERVER, 'game.js': cards(minor) }, library)
    if (minor < 43) await assert.rejects(buildSite(dir), /server.js:3: cards has a playerView.*--open-hands/)
    const { packs, sections } = await buildSite(dir, minor < 43 ? { 'open-hands': true } : {})
    assert.deepEqual(sections[0].origins, minor < 45 ? true : [])
    assert.equal((await localMatch(packs[0], 2, { isBad: true })).started.refused, minor < 42 ? undefined : 'bad data')
    const match = await localMatch(packs[0])
    const first = await match.views()
    assert.deepEqual(first.map(it => it.G.hands), [{ 0: 'hand-0' }, { 1: 'hand-1' }, {}])
    assert.doesNotMatch(JSON.stringify(first), /"ace"|chacha/)

    // The version's own client must get through a move that draws a number.
    const { CreateGameReducer, ProcessGameConfig } = createRequire(import.meta.url)(join(library, 'internal'))
    const { default: game } = await import(`data:text/javascript,${encodeURIComponent(cards(minor))}`)
    CreateGameReducer({ game: ProcessGameConfig(game), isClient: true })(first[0], { type: 'MAKE_MOVE', payload: { type: 'roll', args: [], playerID: '0' } })

    for (const refused of [[0, 'RESET'], [0, 'UPDATE'], [0, 'SYNC'], [1, 'MAKE_MOVE', 'add'], [0, 'MAKE_MOVE', 'toString'], [0, 'MAKE_MOVE', 'add', [], 1], [0, 'GAME_EVENT', 'endGame'], [0, 'GAME_EVENT', 'endTurn'], [0, 'PLUGIN', 'random'], [0, 'UNDO']])
      assert.ok((await match.send(...refused)).refused, `0.${minor}: ${refused}`)
    await assert.rejects(match.send(0, 'MAKE_MOVE', 'fail'), /broken/)
    assert.equal((await match.send(0, 'MAKE_MOVE', 'add')).views[1].G.count, 1)
    assert.ok((await match.send(0, 'MAKE_MOVE', 'add', [], 0)).refused)
    const { log, redacted } = await match.send(0, 'MAKE_MOVE', 'note', ['mine'], 0)
    assert.deepEqual([log, redacted].map(([{ action }]) => action.payload.args), [['mine'], null])
    assert.deepEqual((await match.send(0, 'MAKE_MOVE', 'win')).gameover, { winner: '0' })
    assert.ok((await match.send(0, 'MAKE_MOVE', 'add')).refused)
  }
})

test('the build warns of a version whose clients do not sync when they reconnect', async () => {
  const [real, parent] = [(await installOthers())('boardgame.io-0.39'), temporary()]
  const library = join(parent, 'other/node_modules/library')
  for (const part of ['core', 'internal', 'dist/cjs', 'dist/esm']) cpSync(join(real, part), join(library, part), { recursive: true })
  symlinkSync(join(real, 'node_modules'), join(library, 'node_modules'))
  symlinkSync(dirname(real), join(parent, 'node_modules'))
  const warningsOf = async version => {
    writeFileSync(join(library, 'package.json'), JSON.stringify({ name: 'boardgame.io', version }))
    return String((await buildSite(site({ 'server.js': SERVER }, library))).warnings)
  }
  assert.match(await warningsOf('0.39.12'), /0\.39\.12 freezes.*install 0\.39\.16/)
  assert.equal(await warningsOf('0.39.13'), '')
})

test('a player can call the events that the game enables or the front end uses, but not those of moves, their compiled copies or tests', async () => {
  const { packs, notes } = await buildSite(site({
    'server.js': SERVER,
    'lib/game.js': 'exports.next = ({ events }) => { events.endPhase() }',
    'offline.js': 'export const next = ({ G, events }) => { events.endPhase() }',
    'bundle.cjs': 'var game = { turn: {}, moves: { next({ events }) { events.endPhase() } } }',
    'game.js': `export default { events: { pass: true }, turn: { stages: { a: {}, b: {} } }, moves: { wait() {}, next({ events }) { events.endPhase() } } }`,
    'src/App.vue': "<script>client.events.setStage('a'); client.moves.wait(); client.undo()</script>",
    'src/App.test.js': 'client.events.endTurn()',
  }))
  assert.deepEqual(notes.map(it => it.replace(/as in .*\//, '')), ['players can call events.setStage, App.vue:1', 'players can call undo, App.vue:1'])
  const match = await localMatch(packs[0])
  assert.deepEqual(match.warnings, [])
  const accepts = async (...action) => !(await match.send(0, ...action)).refused
  const calls = [['MAKE_MOVE', 'wait'], ['UNDO'], ['GAME_EVENT', 'endPhase'], ['GAME_EVENT', 'endTurn'], ['GAME_EVENT', 'setStage', ['b']], ['GAME_EVENT', 'setStage', ['a']], ['GAME_EVENT', 'pass']]
  const accepted = []
  for (const call of calls) accepted.push(await accepts(...call))
  assert.deepEqual(accepted, [true, true, false, false, false, true, true])
  assert.match(JSON.stringify(match.printed), /events: \{ endTurn: true \}/)
})

test('the search for events leaves a backend only for its own front end', async () => {
  const backend = { 'game-server/package.json': '{}', 'game-server/server.js': SERVER, 'game-server/game.js': GAME }
  const files = { ...backend, 'client/App.js': 'client.events.endTurn()', 'other/App.js': 'client.events.endPhase()' }
  const found = async more => (await buildSite(site({ ...files, ...more }), {}, 'game-server/server.js')).notes.map(it => /events\.(\w+)/.exec(it)[1]).sort()
  assert.deepEqual(await Promise.all([{}, { '.git': '' }, { 'game-server/.git': '' }].map(found)), [['endTurn'], ['endPhase', 'endTurn'], []])
})

test('the search for events skips what it cannot read', { skip: process.platform !== 'linux' }, async () => {
  const dir = site({ 'server.js': SERVER, 'src/App.js': 'client.events.endTurn()' })
  // Permissions do not stop root, but nobody can open a name that is not UTF-8 by its text.
  const named = end => Buffer.concat([Buffer.from(`${dir}/`), Buffer.from([0xff]), Buffer.from(end)])
  mkdirSync(named(''))
  writeFileSync(named('.js'), '')
  assert.match(String((await buildSite(dir)).notes), /^players can call events.endTurn/)
})

test('a spectator gets no state that shows more than a player sees, and cannot stop a move', async () => {
  const open = cards(50, 'hands: playerID === null ? G.hands : { [playerID]: G.hands[playerID] }')
  const spectated = async (...args) => (await (await started(...args)).send(0, 'MAKE_MOVE', 'add')).views.map(it => it?.G.hands ?? null)
  assert.deepEqual(await spectated({ 'game.js': open }), [{ 0: 'hand-0' }, { 1: 'hand-1' }, null])
  assert.deepEqual((await spectated({ 'game.js': open }, { spectators: true }))[2], { 0: 'hand-0', 1: 'hand-1' })
  assert.deepEqual(await spectated({ 'game.js': cards(50, 'hands: G.hands[playerID].length') }), [6, 6, null])
})

test('a spectator does not lose the state just when a secret differs from its mask', async () => {
  const match = await started({ 'game.js': `export default { setup: () => ({ traps: [null, null] }), moves: { wait() {} },
    playerView: ({ G, playerID }) => ({ traps: G.traps.map((it, at) => (playerID === String(1 - at) ? null : it)) }) }` })
  assert.equal((await match.views())[2], null)
})

test('the state and the answer do not grow with the moves, also with undo', async () => {
  const match = await started({ 'game.js': cards(50).replace('name:', 'disableUndo: false, name:') })
  const sizes = []
  for (let move = 0; move < 300; move++) sizes.push(JSON.stringify(await match.send(0, 'MAKE_MOVE', 'add')).length)
  assert.ok(sizes.at(-1) < 1.05 * sizes[30], String([sizes[30], sizes.at(-1)]))
})

test('instances in G keep their classes and their identity, also in another process', async () => {
  const game = `class Card { rank = 7; get value() { return 2 * this.rank } toJSON() { return \`rank \${this.rank}\` } }
    class Ace extends Card {}
    class Deck extends Array { get top() { return this.at(-1) } }
    class Suit { static RED = new Suit() }
    var Old = function (list) { Object.assign(this, { size: NaN, suit: Suit.RED, list }) }
    Old.prototype.has = function () { return Number.isNaN(this.size) }
    class Hand { cards = new Map([[1, new Ace()]]); seen = new Set([undefined]); deck = Deck.of(new Card(), this.cards.get(1)) }
    const pair = list => [new Old(list), new Old(list)]
    export default { setup: () => ({ hand: new Hand(), old: pair([]) }), moves: { raise({ G }) {
      const { cards, seen, deck } = G.hand
      cards.get(1).rank++
      G.old[0].list.push(1)
      G.facts = [deck.top.value, deck[0].value, deck.top instanceof Ace, seen.has(undefined), G.old[0].has(), G.old[1].list.length, G.old[1].suit === Suit.RED]
    } } }`
  const { packs, warnings } = await buildSite(site({ 'server.js': SERVER, 'game.js': game }))
  const [first, second] = [await localMatch(packs[0]), await localMatch(packs[0])]
  await first.send(0, 'MAKE_MOVE', 'raise')
  second.state = first.state
  const { G } = (await second.send(0, 'MAKE_MOVE', 'raise')).views[0]
  assert.deepEqual([G.facts, G.hand.deck, warnings], [[18, 14, true, true, true, 2, true], ['rank 7', 'rank 9'], []])
})

test("a module's instances keep their identity in G, and a match that changes one does not change it for the others", async () => {
  const game = `class Suit { constructor(name) { Object.assign(this, { name, bonus: () => name.length }); Object.freeze(this) } }
    class Trump extends Suit {}
    function Old() { 'use strict'; this.tags = ['old'] }
    class Deck { cards = [SUITS.red, 2, 3]; seen = new Set(); owners = new Map() }
    const SUITS = { red: new Suit('red'), star: new Trump('star') }
    const [OLD, DECK] = [new Old(), new Deck()]
    const POINTS = new Map([[SUITS.red, 1], [SUITS.star, 5]])
    function draw({ G }, then) {
      G.deck.seen.add(G.deck.cards.pop())
      G.deck.owners.set('ann', 1)
      G.deck.isUsed = true
      if (then === 'fail') throw new Error('no')
      if (then === 'show') G.shown = G.deck.cards
    }
    function look({ G }) {
      const { cards, seen, owners, isUsed = false } = G.deck
      G.same = [POINTS.get(G.suits[1]), G.suits[0].bonus(), G.old === OLD, cards[0] === SUITS.red, G.deck === DECK]
      G.left = [cards.length, seen.size, owners.size, isUsed, DECK.cards.length]
    }
    export default { setup: () => ({ suits: Object.values(SUITS), old: OLD, deck: DECK }), moves: { draw, look },
      playerView: ({ G }) => (G.old.tags.pop(), G) }`
  const { packs, warnings } = await buildSite(site({ 'server.js': SERVER, 'game.js': game }))
  const [match, other] = [await localMatch(packs[0]), await localMatch(packs[0])]
  const untouched = match.state
  async function look(where, state) {
    where.state = state
    const { G } = (await where.send(0, 'MAKE_MOVE', 'look')).views[0]
    return [G.same, G.left, G.old.tags]
  }
  const first = [[5, 3, true, true, true], [3, 0, 0, false, 3], []]
  assert.deepEqual([await look(other, untouched), warnings], [first, []])
  for (const then of ['', 'show', 'fail', '']) {
    match.state = untouched
    const drawn = match.send(0, 'MAKE_MOVE', 'draw', [then])
    if (then === 'fail') await assert.rejects(drawn)
    else assert.deepEqual(await drawn.then(() => look(match, match.state)), [[5, 3, true, true, true], [2, 1, 1, true, 2], []], then)
    assert.deepEqual(await look(match, untouched), first, then)
  }
})

/** Builds a game, and returns a function that plays each move of a new match in the other of two processes. */
async function alternating(game) {
  const [pack] = (await buildSite(site({ 'server.js': SERVER, 'game.js': game }))).packs
  const processes = [await localMatch(pack), await localMatch(pack)]
  return async (moves, setupData) => {
    let { state } = await processes[0].start(setupData)
    let answer
    for (const [at, [name, ...args]] of moves.entries()) {
      const process = Object.assign(processes[(at + 1) % 2], { state })
      answer = await process.send(0, 'MAKE_MOVE', name, args)
      state = process.state
    }
    return answer.views[0]
  }
}

test('a stored state keeps functions of the module, shared objects and whatever else JSON lacks', async () => {
  const play = await alternating(`const CARDS = [{ name: 'twins', effect(G) { G.points *= 2 } }, { name: 'giant' }]
    const RED = Symbol('red')
    export default {
      setup() {
        const players = [{}, {}]
        const names = Object.assign(Object.create(null), { ann: 1 })
        return { points: 3, hand: [{ ...CARDS[0] }], last: CARDS[1], players, leader: players[1], suit: RED, cells: Array(2), names, list: Object.assign([1], { owner: 'ann' }) }
      },
      moves: { play({ G }) { G.hand.pop().effect(G) } },
      endIf: ({ G }) => G.hand.length === 0 && [G.points, CARDS.indexOf(G.last), G.players.indexOf(G.leader), G.suit === RED, 0 in G.cells, 'toString' in G.names, G.list.owner],
    }`)
  assert.deepEqual((await play([['play']])).ctx.gameover, [6, 1, 1, true, false, false, 'ann'])
})

test('a move fails if its state cannot be stored', async () => {
  const play = await alternating(`export default { moves: {
    hold({ G }, kind) { G.card = [() => new (class extends Secret {})(), () => new Secret(), () => new Box({ get size() { return 1 } }).card, () => () => kind, () => new Box(), () => /a/][kind]() },
  } }
  class Secret { #rank = 1; get value() { return this.#rank } }
  class Box { constructor(card = this) { this.card = card === this ? card : Object.setPrototypeOf(card, Box.prototype) } }`)
  for (let kind = 0; kind < 6; kind++) await assert.rejects(play([['hold', kind]]), /cannot be stored, because "card"/, String(kind))
})

test('each match has its own variables and constants', async () => {
  const play = await alternating(`let [nextId, scratch] = [0]
    const DECK = ['ace', 'two', 'six']
    const seen = new Map()
    const tick = (() => { let ticks = 0; return () => ++ticks })()
    class Token { static count = 0 }
    export default {
      setup: () => ({ top: DECK.pop(), facts: [] }),
      moves: {
        draw({ G, events }, word) {
          scratch = events
          seen.set(word, { times: (seen.get(word)?.times ?? 0) + 1 })
          G.facts = [nextId++, DECK.pop(), seen.get(word).times, tick(), ++Token.count]
        },
        recall: () => scratch.endTurn(),
      },
    }`)
  for (let match = 0; match < 2; match++) assert.deepEqual((await play([['draw', 'a'], ['draw', 'a']])).G, { top: 'six', facts: [1, 'ace', 2, 2, 2] })
  await assert.rejects(play([['draw', 'a'], ['recall']]), /cannot be kept, in scratch/)
})

test('a table that a game computes on first use is not stored, unless it depends on the match', async () => {
  const match = await started({ 'game.js': `let squares, first = null
    const build = size => Array.from({ length: size }, (_, at) => at * at)
    function table() { if (!squares) squares = build(5000); return squares }
    function firstOf(at) { if (!first) first = build(at); return first }
    export default { moves: { look({ G }, at) { G.facts = [table()[at], firstOf(at).length] } } }` })
  await match.send(0, 'MAKE_MOVE', 'look', [2])
  assert.deepEqual((await match.send(0, 'MAKE_MOVE', 'look', [3])).views[0].G.facts, [9, 2])
  assert.ok(match.state.position.length < 1000)
})

test('caches of any size are not stored', async () => {
  const game = `const [TEXT, STEPS] = [Array.from({ length: 60000 }, (_, at) => at).join(' '), [1, 2]]
    const words = new Set(), cache = new Map(), sums = {}, rows = new Map(), odds = []
    let effects, isReady = false
    function isWord(word) { if (words.size === 0) for (const it of TEXT.split(' ')) words.add(it); return words.has(word) }
    function effect(name) { if (!effects) { effects = {}; for (const step of STEPS) effects['add' + step] = G => { G.sum += step } } return effects[name] }
    function odd(at) { if (!isReady) { for (let it = 1; it < 999; it += 2) odds.push(it); isReady = true } return odds[at] }
    function paths(a, b) { const key = a + ':' + b; if (!cache.has(key)) cache.set(key, Array(500).fill(a + b)); return cache.get(key) }
    function sum(n) { if (n in sums) return sums[n]; const result = n && n + sum(n - 1); sums[n] = result; return result }
    function row(n) { const found = rows.get(n); if (found) return found; const made = Array(500).fill(n); rows.set(n, made); return made }
    export default { setup: () => ({ sum: row(0)[0] }), moves: { look({ G }, at) { effect('add2')(G); G.facts = [isWord('7'), odd(at), paths(at, 1)[0], sum(at), row(at)[0]] } } }`
  for (const server of [SERVER, SERVER.replace("import game from './game.js'", "const game = require('./game.js').default")]) {
    const match = await started({ 'game.js': game, 'server.js': server })
    await match.send(0, 'MAKE_MOVE', 'look', [2])
    assert.deepEqual((await match.send(0, 'MAKE_MOVE', 'look', [3])).views[0].G, { sum: 4, facts: [true, 7, 4, 6, 3] })
    assert.doesNotMatch(match.state.position, /edits/)
  }
})

test("a match's data that looks like a cache is stored", async () => {
  const play = await alternating(`const hands = new Map(), owners = {}, names = {}, seen = new Map(), counts = {}, deck = [], NAMES = ['bob', 'ann']
    function handOf(id) { if (!hands.has(id)) hands.set(id, new Set()); return hands.get(id) }
    const ownerOf = (place, player) => (owners[place] ??= player)
    const take = list => list.pop()
    const nameOf = id => (names[id] ??= take(NAMES))
    function isNew(word) { if (seen.has(word)) return false; seen.set(word, true); return true }
    function count(word) { return (counts[word] = (counts[word] ?? 0) + 1) }
    function draw() { if (deck.length === 0) deck.push(1, 2, 3); return deck.pop() }
    export default { moves: { look({ G }, at) { G.facts = [handOf(0).add(at).size, ownerOf('mill', at), nameOf(0), isNew('a'), count('a'), draw()] } } }`)
  assert.deepEqual((await play([['look', 1], ['look', 2]])).G.facts, [2, 1, 'ann', false, 2, 2])
})

test("any text is a key of players' data, and none reaches another match", async () => {
  const play = await alternating(`class Pawn { static reach() { return 1 } static size = 2; step() { return 3 } }
    const CARD = { effect: () => 4, tags: [] }
    const game = {
      setup: (_, data) => ({ pawn: new Pawn(), card: new Pawn(), notes: { ...data }, board: [[]] }),
      moves: {
        note({ G }, word) { G.notes[word] = [undefined, word] },
        write({ G }, ...path) { G.card.card = CARD; const key = path.pop(); path.reduce((it, name) => it[name], G)[key] = 'x' },
        look({ G }) { G.facts = [Pawn.reach(), Pawn.size, new Pawn().step(), CARD.effect.call(), CARD.tags.length, Array.isArray([]), {}.x] },
      },
    }
    export default game`)
  const words = ['__proto__', 'constructor', 'toString', 'toJSON', 'length', 'edits', 'hasOwnProperty']
  const { notes } = (await play(words.map(word => ['note', word]), JSON.parse('{"__proto__":1}'))).G
  assert.deepEqual(Object.entries(notes), words.map(word => [word, [null, word]]))
  const paths = ['pawn.constructor.reach', 'pawn.constructor.size', 'pawn.__proto__.step', 'pawn.constructor.prototype.step', 'card.card.effect.call', 'card.card.tags.0', 'board.constructor.isArray', 'notes.__proto__.x']
  for (const path of paths) {
    await play([['look'], ['write', ...path.split('.')]]).catch(() => {})
    assert.deepEqual((await play([['look'], ['look']])).G.facts, [1, 2, 3, 4, 0, true, null], path)
  }
})

test('an undo may take back the use of a public instance, but not of what a getter, a Map or toJSON hides', async () => {
  const game = `class Pawn { at = 1; get isFar() { return this.at > 0 } step() { this.at++ } }
    class Hand { size = 1; cards = ['ace']; get top() { return this.cards[0] } }
    class Deck { top = 'two'; toJSON() { return {} } }
    class Bag { items = new Map([[1, 'six']]) }
    export default { disableUndo: false,
      setup: () => ({ pawn: new Pawn(), hand: new Hand(), deck: new Deck(), bag: new Bag(), secret: 'ten', seen: '' }),
      playerView: ({ G }) => ({ ...G, hand: { size: 1 }, secret: null }),
      moves: {
        step({ G }) { G.pawn.step() },
        guarded({ G }) { if (G.pawn.isFar) G.seen = G.secret },
        hand({ G }) { G.seen = G.hand.top },
        deck({ G }) { G.seen = G.deck.top },
        bag({ G }) { G.seen = G.bag.items.get(1) },
      } }`
  const [pack] = (await buildSite(site({ 'server.js': SERVER, 'game.js': game }))).packs
  for (const move of ['step', 'guarded', 'hand', 'deck', 'bag']) {
    const match = await localMatch(pack)
    await match.send(0, 'MAKE_MOVE', move)
    assert.match((await match.send(0, 'UNDO')).refused ?? 'undone', move === 'step' ? /undone/ : /hidden/, move)
  }
})

test("an undo finds the secrets of a module's instances, and leaves those as they were", async () => {
  const game = `class Card { constructor(face) { this.face = face } }
    const [ACE, SIX, PILE] = [new Card('ace'), Object.freeze(new Card('six')), new Card('down')]
    export default { disableUndo: false,
      setup: () => ({ hidden: ACE, six: SIX, pile: PILE, open: null }),
      playerView: ({ G }) => ((G.hidden.face = null), G),
      moves: {
        lay({ G }) { G.open = G.six === SIX ? SIX : null },
        peek({ G }) { G.open = G.hidden.face },
        turn({ G }) { if (G.pile.face === 'down') G.pile.face = 'up'; else G.open = G.hidden.face },
      } }`
  const [pack] = (await buildSite(site({ 'server.js': SERVER, 'game.js': game }))).packs
  const match = await localMatch(pack)
  const first = match.state
  for (const [move, open, outcome] of [['lay', { face: 'six' }, /undone/], ['peek', 'ace', /hidden/], ['turn', null, /hidden/], ['peek', 'ace', /hidden/]]) {
    match.state = first
    assert.deepEqual((await match.send(0, 'MAKE_MOVE', move)).views[0].G.open, open, move)
    assert.match((await match.send(0, 'UNDO')).refused ?? 'undone', outcome, move)
  }
})

test('the first releases of 0.39 play too', async () => {
  const match = await started({ 'game.js': cards(39) }, { 'open-hands': true }, (await installOthers())('boardgame.io-0.39.0'))
  assert.ok((await match.send(1, 'MAKE_MOVE', 'add')).refused)
  const { G } = (await match.send(0, 'MAKE_MOVE', 'roll')).views[1]
  assert.deepEqual([G.count > 0, G.hands], [true, { 1: 'hand-1' }])
})

test('a game that needs Intl is not built for QuickJS', async () => {
  const dir = site({ 'server.js': SERVER, 'game.js': 'export default { name: new Intl.NumberFormat().format(1), moves: { wait() {} } }' })
  await assert.rejects(buildSite(dir), /^Error: server.js:3: /)
  assert.deepEqual((await buildSite(dir, { engine: 'node-26' })).games, ['1'])
})

test("with playerView, the log shows a move's arguments to others only if it has redact: false", async () => {
  const game = view => `export default { setup: () => ({ secret: { fails: 0, bid: null }, left: 13 }), ${view} moves: {
    play({ G }, card) { if (card === 'fail') G.secret.fails++ },
    bid({ G }, card) { G.secret.bid = card; G.left-- },
    open: { redact: false, move({ G }, card) { G.secret.bid = card } },
  } }`
  const moves = [['play', ['success']], ['play', []], ['bid', [12]], ['open', [7]]]
  for (const [view, expected] of [['playerView: ({ G }) => ({ left: G.left }),', [null, null, null, [7]]], ['', moves.map(it => it[1])]]) {
    const match = await started({ 'game.js': game(view) })
    for (const [at, [name, args]] of moves.entries()) {
      const { log, redacted = log } = await match.send(0, 'MAKE_MOVE', name, args)
      assert.deepEqual([log, redacted].map(it => it[0].action.payload.args), [args, expected[at]], name)
    }
  }
})

test('a step that has got a hint from a secret cannot be undone, but one beside a count can', async () => {
  const near = 'Math.abs(G.at - treasure) <= 1'
  for (const [own, added, outcome] of [
    ['', `isNear: ${near}`, /hidden/],
    ['isNear: false', `isNear: ${near}`, /hidden/],
    ['', `...(${near} && { isNear: true })`, /hidden/],
    ['', 'isMined: deck.includes(2 * G.at)', /hidden/],
    ['', 'deckSize: deck.length', /undone/],
  ]) {
    const match = await started({ 'game.js': `export default { disableUndo: false,
      setup: () => ({ treasure: 8, deck: [7, 9], at: 0, ${own} }),
      playerView: ({ G: { treasure, deck, ...G } }) => ({ ...G, ${added} }),
      moves: { step({ G }, to) { G.at = to } } }` })
    await match.send(0, 'MAKE_MOVE', 'step', [2])
    assert.match((await match.send(0, 'UNDO')).refused ?? 'undone', outcome, added)
  }
})
