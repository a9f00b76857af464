// Which events a player of a boardgame.io game can call, and which moves they can undo.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { boardCodeOf, callAdviceFor, callsOf } from '../../../web/boardgame-io/calls.js'
import { built, installOthers, localBattle, project } from './boardgame-io/projects.mjs'

const NOT_NOW = 'That move is not available now.'
const LOOK = { 'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js' }) }

test("the build reads a board's calls from its code", () => {
  for (const [code, calls] of [
    ['this.props.events.endTurn(); events?.pass?.()', { 'events.endTurn': ['[]'], 'events.pass': ['[]'] }],
    [`events.setStage('a'); gameEvents["setStage"]("b")`, { 'events.setStage': ['["a"]', '["b"]'] }],
    ['events.endTurn(); events.endTurn({ next })', { 'events.endTurn': true }],
    ['<a onClick={props.events.endTurn} onPick={events.setPhase} />', { 'events.endTurn': ['[]'] }],
    ['const { endTurn, endStage: done, pass } = props.events; endTurn(); done()', { 'events.endTurn': ['[]'], 'events.endStage': ['[]'] }],
    ['({ undo, events: { endPhase } }) => endPhase() || undo() || props.redo()', { 'events.endPhase': ['[]'], undo: true, redo: true }],
    ['({ G, undo = noop, redo = () => {} }) => <a onClick={() => undo()} onKeyUp={redo} />', { undo: true, redo: true }],
    ['exits.map(e => <a onClick={() => events.endTurn(e)} />)', { 'events.endTurn': true }],
    ['class B { static propTypes = { undo: PropTypes.any }; render() { const { undo } = this.props; return undo } }; B.defaultProps = { undo: () => {} }', { undo: true }],
    ['({ G, undo, redo: again }) => <a onClick={() => moves.undo()} />', {}],
    ['({ G, undo: back }) => <a onClick={back} />', { undo: true }],
    ["import { undo } from './icons'; <p>There is no redo, so think first.</p>", {}],
    ['// events.setPhase()\n{/* undo() */} ctx.events.endTurn(); moves.undo(); <b>undo</b>; ({ events: { pass: false } }).pass', {}],
  ]) assert.deepEqual(callsOf([boardCodeOf(code, false)]), calls, code)
  assert.match(callAdviceFor(['events[name]()'], {})[0], /which events/)
  assert.deepEqual(callAdviceFor(['events[name]()'], { events: { pass: true } }), [])
})

const END_TURN = { 'events.endTurn': ['[]'] }
/** Returns what the build allows, and the actions that it warns of. @param {string | string[]} files @param {string[]} [moves] */
function read(files, moves) {
  const code = [files].flat().map(text => boardCodeOf(text, false))
  return [callsOf(code, moves), callAdviceFor(code, {}, moves).map(text => /calls ([\w.]+),/.exec(text)?.[1] ?? 'any')]
}

test('a mention of an event allows no arguments beyond those of its calls', () => {
  for (const [code, calls = END_TURN] of [
    ['events.endTurn && events.endTurn()'],
    ['if (props.events.endTurn) props.events.endTurn()'],
    ['useCallback(() => events.endTurn(), [G, events.endTurn])'],
    ['const { endTurn } = events; useCallback(() => endTurn(), [endTurn])'],
    ['const { endTurn } = events; <a onClick={endTurn} />'],
    ['<Hand endTurn={this.props.events.endTurn} />'],
    ['<a onClick={isActive ? events.endTurn : undefined} />'],
    ['<a onClick={e => events.endTurn(e)} />'],
    ['const { endTurn } = events; menu([{ label, action: endTurn }])'],
    ['const { endTurn } = events; isDone ? endTurn() : wait()'],
    ['setTimeout(events.endTurn, 500)'],
    [['<a onClick={events.endTurn} />', 'const Cell = ({ onClick, id }) => <b onClick={() => onClick(id)} />']],
    [['<Hand done={events.endTurn} />', 'const Hand = ({ done }) => <a onClick={done} />']],
    ["events.setStage && events.setStage('a')", { 'events.setStage': ['["a"]'] }],
    [['<Menu onPick={events.setStage} />', "props.onPick('a')"], { 'events.setStage': ['["a"]'] }],
    [['<Hand endTurn={events.endTurn} />', 'this.props.endTurn({ next })'], { 'events.endTurn': true }],
  ]) assert.deepEqual(read(code), [calls, []], String(code))
})

test('the build follows the names that a board gives to its props', () => {
  for (const [code, calls = END_TURN] of [
    [['<Bar api={props.events} />', 'const Bar = ({ api }) => <a onClick={() => api.endTurn()} />']],
    ['const ev = props.events\nconst again = ev\nagain.endTurn()'],
    ['const { events: e } = props; e.endTurn()'],
    [['<Bar {...props.events} />', 'const Bar = ({ endTurn }) => <a onClick={() => endTurn()} />']],
    [['<Bar {...props.events} />', '<a onClick={props.endTurn} />']],
    ['const { endTurn, ...rest } = props.events; endTurn(); rest.pass()', { ...END_TURN, 'events.pass': ['[]'] }],
    ['useContext(Game).events.endTurn()'],
    ['const { endTurn } = useContext(Game).events; endTurn()'],
    ['const ctx = useContext(Game); ctx.events.endTurn()'],
    ['const text = "a /* b"; events.endTurn(); /* c */'],
    ['<a>see //x</a><b onClick={() => events.endTurn()} />'],
    ['p => <a onClick={() => p.undo()}>{p.G.score}</a>', { undo: true }],
    ['const { undo, endTurn } = moves; undo(); endTurn(); const api = props.moves; api.pass()', {}],
    ["const [phase, setPhase] = useState(); setPhase('menu'); events.endTurn(); <Bar {...events} />"],
  ]) assert.deepEqual(read(code), [calls, []], String(code))
})

test('a call that the build cannot tell from another allows nothing, and gets a warning', () => {
  for (const [code, warned, calls = {}, moves = []] of [
    ['const finish = api => api.endTurn(); finish(props.events)', 'events.endTurn'],
    ['<Bar api={events} />; <Bar api={moves} />; api.endTurn()', 'events.endTurn'],
    [['<Bar {...events} {...moves} />', 'props.endTurn()'], 'events.endTurn', {}, ['endTurn']],
    [['<Bar onPick={events.endTurn} />; <Map onPick={select} />', 'onPick(cell)'], 'events.endTurn', END_TURN],
    ['<Select onChange={events.setStage} />', 'events.setStage'],
    ["events.setStage.bind(null, 'a')", 'events.setStage'],
    ['<FromPackage api={props.events} />', 'any'],
    ['chess.moves(); chess.undo()', 'undo'],
    ['const { undo } = useHistory(draft); undo()', 'undo'],
  ]) assert.deepEqual(read(code, moves), [calls, [warned]], String(code))
  assert.deepEqual(callAdviceFor(['api.endTurn(); chess.undo()'], { events: { endTurn: false }, disableUndo: true }), [])
})

test('a miss cannot be undone, although an empty place equals its mask', async () => {
  const seas = {
    grid: ["[null, 'S']", 'sea.map(() => null)', 'sea[0]'],
    map: ['{ 1: true }', '({})', 'sea[0]'],
    keys: ['{ 1: true }', '({})', "'0' in sea"],
    rows: ["[[null, null], [null, 'S']]", 'sea.map(row => row.map(() => null))', 'sea[0][0]'],
    cells: ['[{ ship: false }, { ship: true }]', 'sea.map(cell => (cell.ship ? { ship: false } : cell))', 'sea[0].ship'],
    squares: ["{ a1: null, a2: 'S' }", "Object.fromEntries(Object.entries(sea).map(([at, it]) => [at, it === 'S' ? null : it]))", 'sea.a1'],
    roles: ["{ ann: 'good', bob: 'wolf' }", "Object.fromEntries(Object.entries(sea).map(([at, it]) => [at, it === 'wolf' ? 'good' : it]))", 'sea.ann'],
    trap: ['{ trap: null }', '({ trap: sea.trap && "?" })', 'sea.trap'],
    turned: ['{ isUp: false, ship: false }', '(sea.isUp ? sea : { ...sea, ship: false })', 'sea.isUp = true'],
    empty: ['[]', '[]', 'sea.includes(0)'],
    flag: ['false', 'false', 'sea'],
  }
  const each = write => Object.entries(seas).map(([name, parts]) => write(name, ...parts)).join()
  const dir = await built(project(`export default {
    disableUndo: false,
    setup: () => ({ ${each((name, sea) => `${name}: [${sea}, ${sea}]`)}, shots: [] }),
    playerView: ({ G, playerID }) => ({ ...G, ${each((name, _, mask) => `${name}: G.${name}.map((sea, at) => (String(at) === playerID ? sea : ${mask}))`)} }),
    moves: {
      ${each((name, _, __, hit) => `${name}({ G }) { const sea = G.${name}[1]; G.shots.push(Boolean(${hit})) }`)},
      arrange({ G, playerID }) { G.grid[playerID].reverse(); G.shots.push(G.rows[1][0].length) },
    },
  }`))
  const { send } = await localBattle(dir)
  for (const name of Object.keys(seas)) {
    for (const action of [`moves.${name}`, 'moves.arrange', 'undo']) assert.equal(await send(0, action), undefined, `${action} with ${name}`)
    assert.match(String(await send(0, 'undo')), /something hidden or random/, name)
  }
})

test('a move that uses only the public fields beside a secret can be undone', async () => {
  const dir = await built(project(`export default {
    disableUndo: false,
    setup: () => ({ players: [{ hand: [1], gold: 3, tokens: [] }, { hand: [2], gold: 3, tokens: [] }], table: { deck: [5, 6], pot: 0 } }),
    playerView: ({ G, playerID }) => ({
      players: G.players.map((it, at) => (String(at) === playerID ? it : { ...it, hand: it.hand.length })),
      table: { ...G.table, deck: null },
    }),
    moves: {
      tax({ G }) { G.players[1].gold -= 1; G.players[1].tokens.push('paid'); G.table.pot += 1 },
      peek({ G }) { G.table.pot += G.players[1].hand[0] },
    },
  }`))
  const { send } = await localBattle(dir)
  for (const action of ['moves.tax', 'undo', 'moves.peek']) assert.equal(await send(0, action), undefined, action)
  assert.match(String(await send(0, 'undo')), /something hidden or random/)
})

test('a scout who has seen nothing cannot go back', async () => {
  const dir = await built(project(`export default {
    disableUndo: false,
    setup: () => ({ at: [0, 9], rooms: ['hall', 'attic'], steps: 0 }),
    playerView: ({ G, playerID }) => ({
      ...G,
      at: G.at.map(it => (Math.abs(it - G.at[playerID]) <= 2 ? it : null)),
      rooms: G.rooms.map(it => (it === G.rooms[playerID] ? it : null)),
    }),
    moves: {
      walk({ G, playerID }) { G.at[playerID] += 1 },
      enter({ G, playerID }) { G.rooms[playerID] = 'cellar' },
      rest({ G }) { G.steps += 1 },
    },
  }`))
  const { send } = await localBattle(dir)
  for (const move of ['moves.walk', 'moves.enter']) {
    for (const action of [move, 'moves.rest', 'undo']) assert.equal(await send(0, action), undefined, action)
    assert.match(String(await send(0, 'undo')), /something hidden or random/, move)
  }
})

test('a battle hides a sealed bid in its log, and has its own functions and variables', async () => {
  const dir = await built(project(`let bids = 0
  const double = coins => 2 * coins
  export default {
    setup: () => ({ secret: { bid: null }, rule: double }),
    playerView: ({ G }) => ({ bids: G.bids }),
    moves: { bid({ G }, coins) { G.secret.bid = coins; G.bids = G.rule(++bids) } },
  }`))
  const { battle, call, send } = await localBattle(dir)
  for (let round = 0; round < 2; round++) {
    await call('start', { players: [{}, {}], rule_set: { id: 'any', settings: {} } })
    await send(0, 'moves.bid', 731)
    assert.deepEqual([0, 1, 'spectator'].map(it => battle.views[it].log[0].action.payload.args), [[731], null, null])
    assert.equal(battle.views[1].G.bids, 2)
  }
})

test('a player can call only what the game enables, enumerates or has on its board', async () => {
  const game = `export default {
  events: { endStage: true, pass: false },
  moves: { go() {}, leap: ({ events }) => events.setPhase('last') },
  phases: { last: {} },
  ai: { enumerate: G => [{ event: 'setStage', args: ['listed'] }] },
}
export const Board = ({ events }) => <a onClick={() => events.endTurn()} onBlur={() => events.pass()} />`
  const look = "import { Board } from './game.js'\nexport default props => [Board, props.undo]"
  const { battle, send } = await localBattle(await built(project(game, { ...LOOK, 'src/look.js': look })))
  assert.deepEqual(battle.views[0].actions.filter(it => !it.startsWith('moves.')).sort(), ['events.endStage', 'events.endTurn', 'undo'])
  for (const call of [['events.setPhase', 'last'], ['events.endTurn', { next: '0' }], ['events.setStage', 'other']]) assert.equal(await send(0, ...call), NOT_NOW)
  for (const call of [['moves.go'], ['undo'], ['events.setStage', 'listed'], ['events.endStage'], ['events.endTurn']]) assert.equal(await send(0, ...call), undefined, call[0])
})

test('without a board, a game offers only its moves', async () => {
  const { battle, send } = await localBattle(await built(project('export default { moves: { go() {} } }')))
  assert.deepEqual(battle.views[0].actions, ['moves.go'])
  await send(0, 'moves.go')
  for (const action of ['undo', 'events.endTurn']) assert.ok(await send(0, action), action)
})

const packageOf = await installOthers()
for (const [minor, packages] of [[39, { 'boardgame.io': packageOf('boardgame.io-0.39') }], [50, {}]]) {
  test(`version 0.${minor} undoes no move that has shown its player something hidden or random`, async () => {
    const game = `const { random: kept } = Math
      const any = run => (first, ...rest) => ('ctx' in first ? run(first, ...rest) : run({ ...rest[0], G: first }, ...rest.slice(1)))
      export default {
        disableUndo: false,
        setup: () => ({ deck: ['heron', 'pike'], code: 7, hand: ['walrus'], table: [] }),
        playerView: any(({ G }) => ({ ...G, deck: G.deck.length, code: G.isOpen ? G.code : null })),
        endIf: any(({ G }) => G.deck.length === 0 || (G.bet && G.table.length === 0 && G.bet === G.code)),
        moves: {
          play: any(({ G }) => void G.table.push(G.hand.pop())),
          draw: any(({ G }) => void G.hand.push(G.deck.pop())),
          peek: any(({ G }) => void (G.top = G.deck[1])),
          open: any(({ G }) => void (G.isOpen = true)),
          guess: any(({ G }, code) => void (G.isRight = code === G.code)),
          bet: any(({ G }, code) => void (G.bet = code)),
          roll: any(({ G, random }) => void (G.die = random.D6())),
          toss: any(({ G }) => void (G.die = kept())),
        },
      }`
    const rules = "import game from './game.js'\nimport { toRules } from 'serverv2-boardgame-io'\nexport default toRules(game)"
    const dir = await built(project(game, { 'src/rules.js': rules }, packages))
    for (const move of ['draw', 'peek', 'open', 'guess', 'bet', 'roll', 'toss']) {
      const { battle, send } = await localBattle(dir)
      assert.equal(await send(0, `moves.${move}`, 3), undefined)
      const { G } = battle.views[0]
      for (const action of ['moves.play', 'undo', 'redo', 'undo']) assert.equal(await send(0, action), undefined, `${action} after ${move}`)
      assert.match(String(await send(0, 'undo')), /something hidden or random/, move)
      assert.deepEqual(battle.views[0].G, G)
    }
  })
}
