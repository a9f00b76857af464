// Row 27 of the checklist: nodes are restarted one after the other; nobody has to do more than connect again.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Player, alone, duel } from '../support/battle.mjs'
import { nodes, processes, without } from '../support/environment.mjs'
import { send } from '../support/http.mjs'
import { COMPETITIVE, Page } from '../support/page.mjs'
import { claimsOf, registered, sign } from '../support/players.mjs'
import { Roommate } from '../support/rooms.mjs'
import { Connection, until } from '../support/socket.mjs'
import { complete, steady } from '../support/teams.mjs'

const readiness = node =>
  send('GET', '/ready', { node }).then(
    ({ status }) => status === 200,
    () => false,
  )

async function restart(at) {
  process.kill(processes[at], 'SIGTERM')
  await until('end of a node', async () => !(await readiness(nodes[at])))
  await until('node that is ready again', () => readiness(nodes[at]))
}

/**
 * Connects a queued player, a spectator and the host of a private room to a node. Returns a function that reconnects
 * them to another node, and checks that they have lost nothing.
 */
async function bystanders(node, battleRoomId) {
  // Nobody else joins this rule set's queue meanwhile.
  const queued = await Page.create({ node, rules: COMPETITIVE, team: complete(0) })
  const [spectator, host] = [await Page.create({ node }), await Roommate.create({ node })]
  await queued.join()
  await spectator.ok('joinSpectateBattle', { battleRoomId })
  const code = await host.opens()
  return async away => {
    for (const page of [queued, spectator, host]) {
      await page.connection.push('disconnect')
      await page.connect({ node: away })
    }
    assert.equal((await queued.ok('getServerState')).matchmakingQueue, 1)
    await queued.ok('cancelMatchmaking')
    await spectator.connection.push('battleEvent', ({ type, data }) => type === 'BATTLE_START' && data.status === 'On')
    assert.deepEqual([host.room.config.roomCode, host.room.config.hostPlayerId], [code, host.id])
    for (const page of [queued, spectator, host]) page.close()
  }
}

export function tests() {
  test(
    '8.1 during a rolling restart a client logs in, queues and plays on another node with the same token (row 27)',
    { skip: without.restarts || without.secretAndMailbox },
    async () => {
      const { id, accessToken: token } = await registered()
      const fight = await duel({ a: { ...steady.a, node: nodes[0] }, b: { ...steady.b, node: nodes[1] } })
      let asked = fight.asked
      for (const at of nodes.keys()) {
        const away = nodes[(at + 1) % nodes.length]
        const bystandersReturn = await bystanders(nodes[at], fight.room)
        const restarting = restart(at)
        await until('lost node', async () => !(await readiness(nodes[at])))
        // Who logs in by token, queues and plays while the node is away.
        const connection = await Connection.open({ node: away, query: { playerId: id }, auth: { token } })
        await connection.ok('getServerState')
        connection.close()
        const [a, b] = [await Player.create({ among: [away] }), await Player.create({ among: [away], team: 1 })]
        await alone(nodes, async () => {
          await a.join()
          await b.join()
          await Promise.all([a.matched(), b.matched()])
        })
        await Promise.all([a.ok('ready'), b.ok('ready')])
        await Promise.all([a.type('TURN_ACTION'), b.type('TURN_ACTION')])
        a.close()
        b.close()
        // The battle that began before goes on: who was at that node comes back to another.
        for (const player of [fight.a, fight.b]) {
          player.close()
          await player.connect({ node: away })
          const { sequenceId, ...state } = await player.ok('getState')
          assert.equal(state.status, 'On')
          Object.assign(player, { state, sequence: sequenceId, story: [] })
          asked = sequenceId
        }
        await Promise.all([fight.a.choose(), fight.b.choose()])
        const next = message => message.type === 'BATTLE_END' || message.type === 'TURN_END'
        await Promise.all([fight.a, fight.b].map(player => player.message('end of the turn', next, asked)))
        await bystandersReturn(away)
        await restarting
      }
      assert.equal((await send('GET', '/api/v1/auth/verify', { token })).status, 200)
      assert.equal((await send('GET', '/api/v1/auth/verify', { token: sign(claimsOf(id), 'another') })).status, 401)
      fight.close()
    },
  )
}
