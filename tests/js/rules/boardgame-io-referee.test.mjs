// What the adapter decides beyond boardgame.io's reducer: results, clocks, spectators, outdated moves and chat.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'

import { endOf, ownRankingOf, rankingOf } from '../../../web/boardgame-io/gameover.js'
import { logJson, partOf, record } from '../../../web/boardgame-io/log.js'
import { Seat } from '../../../web/boardgame-io/props.js'
import { guess } from '../../../web/boardgame-io/waiting.js'
import { built, localBattle, project } from './boardgame-io/projects.mjs'

const start = async (source, ...more) => await localBattle(await built(project(source)), ...more)

test('the usual shapes of gameover name a result, and no other shape does', () => {
  const board = (...scores) => ({ scoreboard: scores.map(([playerID, score]) => ({ playerID, score })) })
  const result = (gameover, count = 2, read = rankingOf, isCooperative = false) => endOf(read(gameover, count), { count, isCooperative })
  for (const [winner, shapes] of [
    [0, ['0', 0, { winner: '0' }, { winner: 0, draw: false }, { winners: ['0'] }, { loser: '1' }, { winnerIDs: ['0'] }, { winner: { id: '0' } }]],
    [1, [{ winner: '1' }, { winner: ['1'] }, { loser: 0 }, board(['1', 5], ['0', 2])]],
    [null, ['draw', { draw: true }, { tie: true }, { winner: 'draw' }, { winner: null }, { winners: [] }, { winners: ['0', '1'] }, board(['1', 2], ['0', 2])]],
    [undefined, [true, 'w', 2, {}, ['1', '0'], { winner: '' }, { winner: 'red' }, { winners: ['0', '2'] }, { scores: [1, 2] }, board(['1', 2], ['0', 5])]],
  ]) for (const shape of shapes) assert.equal(result(shape)?.winner, winner, JSON.stringify(shape))
  assert.deepEqual(result({ loser: '1' }, 3).winners, [0, 2])
  assert.deepEqual(result({ draw: true, winners: ['1', '2'] }, 3).winners, [1, 2])
  assert.deepEqual(result({ scores: { 0: 4, 1: 9, 2: 4 } }, 3, ownRankingOf).places, [2, 1, 2])
  assert.deepEqual(result({ winners: ['0', '1'] }, 2, rankingOf, true).winners, [0, 1])
  assert.deepEqual(result({ loser: '0' }, 1).winners, [])
})

test('winners in the order in which they have finished are no draw', async () => {
  const dir = await built(project('export default { moves: { end: ({ events }, gameover) => events.endGame(gameover) } }'))
  for (const [gameover, reason] of [[{ winners: [2, 0, 1] }, 'undecided'], [{ winners: [0, 1, 2] }, 'draw'], [{ winners: [2, 0, 1], draw: true }, 'draw']]) {
    const { battle, send } = await localBattle(dir, 3)
    await send(0, 'moves.end', gameover)
    assert.equal(battle.end.reason, reason)
  }
})

test("a result in G ends the battle, and the host's options reach setup", async () => {
  const { battle, send } = await start(
    `export default { setup: (_, data) => ({ ...data }), moves: { win: ({ G, playerID }) => void (G.champion = playerID) } }
     export const options = { setupData: { map: 'isle', goal: 1 }, endIf: ({ G }) => G.champion }`,
    3,
    { settings: { goal: 5 } },
  )
  assert.deepEqual([battle.views[2].G, battle.views[2].ctx.numPlayers], [{ map: 'isle', goal: 5 }, 3])
  await send(0, 'moves.win')
  assert.deepEqual(battle.end.winners, [0])
})

test("a constant that setup returns is neither frozen nor changed for the next battle", async () => {
  const { battle, call, send } = await start(`const deck = [{ rank: 1 }]
    export default { setup: () => ((deck[0].rank += 1), { deck, moves: 0 }), moves: { go: ({ G }) => void (G.moves += 1) }, turn: { onBegin: ({ G }) => void (G.moves += 1) } }`)
  await send(0, 'moves.go')
  await call('start', { players: [{}, {}] })
  assert.equal(battle.views[0].G.deck[0].rank, 2)
})

test('a date stays a date in the state, and reaches the players as text', async () => {
  const { battle, send } = await start(`export default {
    setup: () => ({ since: new Date(5) }),
    moves: { win: ({ G, events }) => events.endGame({ winner: '0', at: new Date(G.since.getTime() + 1) }) },
  }`)
  await send(0, 'moves.win')
  assert.deepEqual([battle.end.winner, battle.views[1].ctx.gameover.at], [0, '1970-01-01T00:00:00.006Z'])
})

test('nobody loses on time after a 0 from endIf, which boardgame.io ignores', async () => {
  const { battle, call } = await start('export default { moves: { go() {} }, endIf: () => 0 }')
  await call('timeout', { seat: 0 })
  assert.match(JSON.stringify(battle.end), /undecided/)
})

const CHATTY = `const say = () => {}
  export default { turn: { activePlayers: { currentPlayer: 'act', others: 'listen' }, stages: { act: { moves: { say, point() {} } }, listen: { moves: { say } } } } }`

test('a player who stalls does not win because another has left', async () => {
  const { battle, call } = await start(CHATTY, 3)
  await call('leave', { seat: 2, reason: 'surrender' })
  for (const seat of [0, 1, 2, 0, 1]) await call('timeout', { seat })
  assert.match(JSON.stringify(battle.end), /undecided/)
})

test("a leaver's turn or stage is skipped where the game allows it, and otherwise nobody wins", async () => {
  for (const [more, leaver, expected, current] of [
    ['events: { endTurn: false, pass: false }', 0, [1]],
    ['turn: { minMoves: 1 }', 0, [1]],
    ["phases: { play: { start: true, moves: { Pass: ({ events }) => events.endTurn({ next: '2' }) } } }", 0, [2], '2'],
    ['turn: { activePlayers: { all: null, maxMoves: 1 } }', 2, [0, 1]],
    ["playerView: ({ G }) => G, ai: { enumerate: () => [{ move: 'go' }] }, turn: { activePlayers: { currentPlayer: 'act', others: 'wait' } }", 2, [0], '0'],
    ["turn: { activePlayers: { all: 'bid', maxMoves: 1 } }", 0, [1, 2]],
    ["turn: { activePlayers: { others: 'bid' } }", 1, [2]],
    ['turn: { minMoves: 1 }, events: { pass: false }', 0, []],
    ['turn: { order: { first: () => 0, next: () => 0 } }', 0, []],
    ["turn: { order: { first: () => 0 }, activePlayers: { currentPlayer: { stage: null }, others: 'audience' } }", 0, []],
    ["turn: { activePlayers: { currentPlayer: { stage: 'act', maxMoves: 1 }, others: 'audience' } }", 0, [1, 2], '1'],
    ["turn: { activePlayers: { currentPlayer: 'waitForDice', others: 'audience' } }", 0, [2], '1'],
    ["turn: { activePlayers: { currentPlayer: 'act', others: 'audience' }, stages: { act: { moves: {} } } }", 0, [2], '1'],
    ["turn: { activePlayers: { value: { 0: 'audience', 1: { stage: 'waitForCard', minMoves: 1 } } } }", 1, []],
    ["turn: { activePlayers: { value: { 0: 'wait', 1: 'bid' } }, stages: { wait: { moves: {} } } }", 1, []],
  ]) {
    const { battle, call, awaited } = await start(`export default { moves: { go() {} }, ${more} }`, 3)
    await call('leave', { seat: leaver, reason: 'surrender' })
    for (let steps = 0; steps < 99 && awaited().includes(leaver); steps++) await call('timeout', { seat: leaver })
    const end = expected.length > 0 ? [undefined, undefined] : ['undecided', String(leaver)]
    assert.deepEqual([awaited(), battle.end?.reason, battle.views[2].stoppedBy], [expected, ...end], more)
    if (current) assert.equal(battle.views[2].ctx.currentPlayer, current, more)
  }
})

test('a leaver who owes a move stops the game once nobody shares their stage', async () => {
  const activePlayers = "{ currentPlayer: 'audience', others: { stage: 'bid', minMoves: 1, maxMoves: 1 } }"
  const { battle, call, send, awaited } = await start(`export default { moves: { go() {} }, turn: { activePlayers: ${activePlayers} } }`, 3)
  await call('leave', { seat: 1, reason: 'surrender' })
  await call('timeout', { seat: 1 })
  assert.deepEqual(awaited(), [0, 2])
  await send(2, 'moves.go')
  assert.deepEqual(awaited(), [0, 1])
  await call('timeout', { seat: 1 })
  assert.deepEqual([battle.end.reason, battle.views[0].stoppedBy], ['undecided', '1'])
})

test('a game whose stage ends without a leaver, and leaves nobody a move, is undecided', async () => {
  const turn = "{ activePlayers: { all: 'draw', maxMoves: 1 }, stages: { draw: { moves: { go() {} } } } }"
  const { battle, call, send } = await start(`export default { turn: ${turn} }`, 3)
  await call('leave', { seat: 1, reason: 'surrender' })
  await call('timeout', { seat: 1 })
  for (const seat of [0, 2]) await send(seat, 'moves.go')
  assert.deepEqual([battle.end.reason, battle.views[0].stoppedBy], ['undecided', '1'])
})

/** @param {string} source */
const rulesOf = async source => createRequire(import.meta.url)(`${await built(project(`export default ${source}`))}/rules.js`).default

test('moves that nobody can undo keep no copy of the position', async () => {
  const rules = await rulesOf("{ moves: { go() {} }, disableUndo: false, turn: { activePlayers: { all: 'draw' } } }")
  const state = rules.start([{}, {}], () => {}, { settings: {} })
  for (const seat of [0, 1, 0]) rules.choose(state, seat, { action: 'moves.go', args: '[]' })
  assert.equal(state.match._undo.length, 1)
})

test('a game whose enumerated moves all fail has no bots', async () => {
  for (const [args, hasBots] of [['[]', false], ['[{}]', true]]) {
    const rules = await rulesOf(`{ moves: { go: ({ G }, to) => void (G.x = to.x ?? 0) }, ai: { enumerate: () => [{ move: 'go', args: ${args} }] } }`)
    assert.equal(rules.hasBots, hasBots)
  }
})

test('only a game in which a player can act out of turn has optional choices', async () => {
  const closed = 'events: { setActivePlayers: false }'
  for (const [source, expected] of [
    [`{ moves: {}, ${closed} }`, false],
    ['{ moves: {}, ai: { enumerate: () => [] } }', false],
    ['{ moves: {}, events: { setActivePlayers: true } }', true],
    [`{ moves: {}, ${closed} }\nexport const options = { chat: true }`, true],
    [`{ moves: { ask: ({ events }) => events.setActivePlayers({ all: 'any' }) }, ${closed} }`, true],
  ]) {
    assert.equal('optional' in (await rulesOf(source)), expected, source)
  }
})

test('the log is whole until it reaches its limit', t => {
  t.mock.method(console, 'warn', () => {})
  const log = []
  const entries = Array.from({ length: 4_000 }, (_, turn) => ({ turn, action: { payload: { args: ['x'.repeat(100)] } } }))
  record(log, entries.slice(0, 3_000).map(partOf))
  assert.deepEqual(JSON.parse(logJson(log, null)), entries.slice(0, 3_000))
  record(log, entries.slice(3_000).map(partOf))
  const kept = JSON.parse(logJson(log, null))
  assert.ok(kept.length > 1_500 && kept.length < 2_000)
  assert.deepEqual(kept, entries.slice(-kept.length))
})

test('a stage for those whose turn it is not is not awaited', () => {
  assert.deepEqual(guess({ activePlayers: { 0: null, 1: 'notTurn' } }, { 0: ['play'], 1: ['play'] }, {}).awaited, ['0'])
})

test('a player who may only be waiting never loses on time', async () => {
  const { battle, call, send, awaited } = await start(CHATTY, 3)
  assert.deepEqual(awaited(), [0])
  await call('timeout', { seat: 0 })
  assert.deepEqual(awaited(), [1, 2])
  await call('timeout', { seat: 1 })
  await send(0, 'moves.point')
  assert.deepEqual(awaited(), [0])
  for (const seat of [0, 1, 2]) await call('timeout', { seat })
  assert.equal(battle.end.undecided, true)

  const other = await start(CHATTY)
  await other.call('leave', { seat: 0, reason: 'total_time_timeout' })
  assert.equal(other.battle.end.undecided, true)
})

test('an awaited player who does not move is placed between the others and the eliminated', async () => {
  const { battle, call } = await start(`${CHATTY}\nexport const options = { isAwaited: ({ playerID }) => playerID === '0', isOut: ({ playerID }) => playerID === '3' }`, 4)
  await call('timeout', { seat: 0 })
  assert.deepEqual([battle.end.places, battle.end.reason], [[2, 1, 1, 3], 'timeout'])
})

test('a sole active player without a move does not lose on time', async () => {
  const { battle, call } = await start(`export default { phases: { over: { start: true }, play: { moves: { go() {} } } } }
    export const options = { isAwaited: () => true }`)
  const { warnings } = await call('timeout', { seat: 0 })
  assert.equal(battle.end.reason, 'undecided')
  assert.match(warnings.join(), /may be stuck.*"0".*phase over/)
})

test('an awaited player who can only call an event loses on time', async () => {
  const { battle, call } = await start(`export default { events: { endTurn: true }, phases: { over: { start: true }, play: { moves: { go() {} } } } }
    export const options = { isAwaited: () => true }`)
  await call('timeout', { seat: 0 })
  assert.equal(battle.end.reason, 'timeout')
})

test('ai.enumerate decides whose clock runs only in a game without secrets', async () => {
  const game = more => `export default { ${more} moves: { go() {} }, turn: { activePlayers: { all: 'any' } }, ai: { enumerate: (G, ctx, id) => (id === '0' ? [{ move: 'go' }] : []) } }`
  assert.deepEqual((await start(game(''))).awaited(), [0])
  assert.deepEqual((await start(game('playerView: () => ({}),'))).awaited(), [0, 1])
})

test('a spectator sees placeholders and counts, but nothing that is hidden from a player', async () => {
  const counted = `export default { setup: () => ({ hands: [['heron'], ['walrus']] }), moves: {},
    playerView: ({ G, playerID }) => ({ hands: G.hands.map((hand, at) => (String(at) === playerID ? hand : [hand.length, 'back'])) }) }`
  assert.deepEqual((await start(counted)).battle.views.spectator.G.hands, [[1, 'back'], [1, 'back']])

  const game = "export default { setup: () => ({ card: 'heron' }), moves: {}, playerView: ({ G, playerID }) => (playerID === '1' ? {} : G) }"
  const { spectator } = (await start(game)).battle.views
  assert.deepEqual([spectator.isHidden, spectator.G], [true, undefined])
  assert.equal((await start(`${game}\nexport const options = { spectators: true }`)).battle.views.spectator.G.card, 'heron')
})

test('a move for an outdated state is refused, unless it ignores that', async () => {
  const { choose } = await start("export default { moves: { take() {}, wave: { move() {}, ignoreStaleStateID: true } }, turn: { activePlayers: { all: 'any' } } }")
  const send = (seat, name) => choose(seat, { action: `moves.${name}`, args: '[]', stateID: 0 })
  assert.deepEqual([await send(0, 'take'), await send(1, 'wave')], [undefined, undefined])
  assert.match(await send(1, 'take'), /changed before your move arrived/)
})

test('chat reaches the players in or out of turn, but neither spectators nor the report', async () => {
  const { battle, choose } = await start('export default { moves: { go() {} } }\nexport const options = { chat: true }')
  await choose(1, { chat: '{"text":"psst"}' })
  await choose(0, { chat: 'psst to you' })
  assert.match(await choose(0, { chat: 'x'.repeat(1_025) }), /too long/)
  assert.deepEqual(battle.views[0].chatMessages, [{ id: '1', sender: '1', payload: { text: 'psst' } }, { id: '2', sender: '0', payload: 'psst to you' }])
  assert.doesNotMatch(JSON.stringify([battle.views.spectator, battle.views.report]), /psst/)
})

test("a board's moves show at once, follow each other, and are taken back after a refusal", async () => {
  const view = { G: { count: 0, map: { size: 3 } }, ctx: { currentPlayer: '0' }, _stateID: 4, hasSecrets: false }
  const [table, sent] = [{ view, seat: 0, names: ['Ann', 'Bob'] }, []]
  const send = action => new Promise(answer => sent.push({ ...action, answer }))
  const predict = ({ G, _stateID }) => ({ G: structuredClone({ ...G, count: G.count + 1 }), _stateID: _stateID + 1 })
  const seat = new Seat(['moves.add'], () => ({ table, send }), predict, () => {})
  seat.sender.isMounting = false
  const answer = async isAccepted => (sent.at(-1).answer(isAccepted), await new Promise(setImmediate))
  const before = seat.propsOf(table)
  assert.equal(seat.propsOf(structuredClone(table)), before)
  for (let count = 0; count < 3; count++) before.moves.add()
  const ahead = seat.propsOf(table)
  assert.deepEqual([ahead.G.count, ahead.G.map === before.G.map, ahead.matchData === before.matchData], [3, true, true])
  await answer(true)
  await answer(false)
  assert.deepEqual([sent.map(it => it.stateID), seat.propsOf(table).G.count], [[4, 5, -1], 0])
})

test('a further click is outdated while the board does not show the first', async t => {
  const [table, sent] = [{ view: { G: {}, ctx: { currentPlayer: '0' }, _stateID: 4, hasSecrets: true }, seat: 0, names: ['Ann', 'Bob'] }, []]
  // The server takes a move for its current state.
  const send = async ({ action, stateID }) => stateID === 4 + sent.length && sent.push(action) > 0
  const seat = new Seat(['moves.play', 'moves.draw'], () => ({ table, send }), undefined, () => {})
  seat.sender.isMounting = false
  const { moves } = seat.propsOf(table)
  t.after(() => delete globalThis.event)
  for (const type of ['click', 'message', 'click']) {
    globalThis.event = new Event(type)
    moves.play()
    moves.draw()
  }
  await new Promise(setImmediate)
  assert.deepEqual(sent, ['moves.play', 'moves.draw', 'moves.play', 'moves.draw'])
})

test('a click waits for its prompt, and follows a shown move across a refused one', async t => {
  const table = { view: { G: {}, ctx: { currentPlayer: '0' }, _stateID: 4, hasSecrets: true, isAwaited: true }, seat: 0, names: ['Ann', 'Bob'] }
  const sent = []
  const connection = { table, isOptional: true, send: async ({ args, stateID }) => (sent.push(stateID), args === '[true]') }
  const predict = ({ _stateID }, _playerID, { args }) => (args === '[true]' ? { _stateID: _stateID + 1 } : undefined)
  const seat = new Seat(['moves.play'], () => connection, predict, () => {})
  seat.sender.isMounting = false
  t.after(() => delete globalThis.event)
  for (const isValid of [true, false, true]) {
    globalThis.event = new Event('click')
    seat.propsOf(table).moves.play(isValid)
  }
  assert.deepEqual(sent, [])
  connection.isOptional = false
  seat.sender.flush()
  await new Promise(setImmediate)
  assert.deepEqual(sent, [4, 5, 5])
})
