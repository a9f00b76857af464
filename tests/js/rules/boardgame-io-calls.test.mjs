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
    ['<a onClick={props.events.endTurn} onPick={events.setPhase} />', { 'events.endTurn': ['[]'], 'events.setPhase': true }],
    ['const { endTurn, endStage: done, pass } = props.events; endTurn(); done()', { 'events.endTurn': ['[]'], 'events.endStage': ['[]'] }],
    ['({ undo, events: { endPhase } }) => endPhase() || props.redo()', { 'events.endPhase': ['[]'], undo: true, redo: true }],
    ['// events.setPhase()\n{/* undo() */} ctx.events.endTurn(); moves.undo(); <b>undo</b>; ({ events: { pass: false } }).pass', {}],
  ]) assert.deepEqual(callsOf([boardCodeOf(code, false)]), calls, code)
  assert.match(callAdviceFor(['events[name]()'], {})[0], /computes the name/)
  assert.deepEqual(callAdviceFor(['events[name]()'], { events: { pass: true } }), [])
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
