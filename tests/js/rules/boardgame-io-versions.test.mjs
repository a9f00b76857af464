// Each supported version of boardgame.io, with two to four players, compared move by move with its own clients and master.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'

import { buildSync } from 'esbuild'

import { serverv2 } from '../server.mjs'
import { built, installOthers, localBattle, pathOf, project, sourceOf } from './boardgame-io/projects.mjs'

const require = createRequire(import.meta.url)
const packageOf = await installOthers()

const seen = ({ G, ctx, _stateID }) => JSON.parse(JSON.stringify({ G, ctx, _stateID }))
/** Some versions also log the credentials. */
const moves = log => log.filter(({ action }) => action.type === 'MAKE_MOVE').map(({ action: { payload } }) => [payload.type, payload.playerID, payload.args])

for (let minor = 39; minor <= 50; minor++) {
  test(`version 0.${minor} shows everyone what its own master shows them`, async t => {
    for (const name of ['error', 'log']) t.mock.method(console, name, () => {})
    const library = minor === 50 ? pathOf('tests/js/node_modules/boardgame.io') : packageOf(`boardgame.io-0.${minor}`)
    const dir = await built(project(sourceOf('market.js'), {}, { 'boardgame.io': library }))
    buildSync({ entryPoints: [join(dir, 'src/game.js')], outfile: join(dir, 'game.cjs'), bundle: true, format: 'cjs' })
    const [{ Client }, { Local }] = ['client', 'multiplayer'].map(name => require(join(library, name)))
    const game = require(join(dir, 'game.cjs')).default
    let word = minor
    const below = bound => (word = (word * 48_271) % 0x7fffffff) % bound
    const outcomes = new Set()
    for (const numPlayers of [2, 3, 4]) {
      const { battle, send } = await localBattle(dir, numPlayers)
      const [multiplayer, id] = [Local(), `match ${numPlayers}`]
      const own = Array.from({ length: numPlayers }, (_, seat) => Client({ game, numPlayers, multiplayer, playerID: String(seat), matchID: id, gameID: id, debug: false }))
      for (const client of own) client.start()
      for (;;) {
        await setImmediate()
        for (const [seat, client] of own.entries()) {
          assert.deepEqual(seen(battle.views[seat]), seen(client.getState()))
          assert.equal(battle.views[seat].plugins.random.data, undefined)
        }
        const { ctx } = own[0].getState()
        if (ctx.gameover) break
        const active = [...own.keys()].filter(seat => own[seat].getState().isActive)
        const seat = active[below(active.length)]
        const usual = [['moves.buy'], ['moves.polish', 0], ['moves.polish', 1 + below(2)], ['events.endTurn'], ['undo'], ['redo'], ['moves.bid', 1]]
        const [action, ...args] = ctx.activePlayers ? [['moves.bid', below(9)], ['moves.buy']][below(2)] : usual[below(usual.length)]
        const refusal = await send(seat, action, ...args)
        outcomes.add(`${action} ${refusal ? 'refused' : 'ok'}`)
        // A client would show its own undo even if the master refused it.
        // That of 0.44 crashes its master after an error.
        if (refusal && (minor === 44 || !action.includes('.'))) continue
        action.split('.').reduce((parent, name) => parent[name], own[seat])(...args)
      }
      const [winner] = own[0].getState().ctx.gameover.winnerIDs.map(Number)
      assert.equal(battle.end.winners?.[0] ?? battle.end.winner, winner)
      const bids = moves(battle.views[0].log).filter(([type]) => type === 'bid')
      // Clients before 0.41 drop a move that has the state ID of the event before it.
      if (minor > 40) assert.deepEqual(bids, moves(own[0].getState().log).filter(([type]) => type === 'bid'))
    }
    assert.deepEqual(['moves.bid ok', 'moves.bid refused', 'moves.polish refused', 'events.endTurn ok', 'undo ok', 'undo refused'].filter(it => !outcomes.has(it)), [])
  })
}

test('an event in a hook works in the version that allowed it, and rules test names it in one that does not', async () => {
  const game = `export default {
    phases: {
      climb: { start: true, next: 'summit', moves: { step: (G, ctx) => void ctx.events.endPhase() } },
      summit: { onBegin: (G, ctx) => void ctx.events.setActivePlayers({ all: 'cheer' }), moves: { cheer: (G, ctx) => void ctx.events.endGame('0') } },
    },
    ai: { enumerate: (G, ctx) => [{ move: ctx.phase === 'climb' ? 'step' : 'cheer' }] },
  }`
  const tested = async minor => serverv2('rules', 'test', await built(project(game, {}, { 'boardgame.io': packageOf(`boardgame.io-0.${minor}`) })), '--battles', '1', '--seed', '1')
  assert.match((await tested(43)).stdout, /No problems found/)
  await assert.rejects(tested(49), ({ stdout }) => /setActivePlayers[\s\S]*own\s+version/.test(stdout))
})
