// Scenarios in which no alert may fire: the documented shapes and procedures, and ordinary behaviour of players.

import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'

import { open } from '../player.mjs'
import { createGuest } from '../server.mjs'
import { startPostgres, startRedis } from '../services.mjs'
import { readWatchFile } from './prometheus.mjs'

/** A procedure takes as long as in production, so the rules are shortened less: a node may be down for 20 s. */
const PROCEDURE_SPEED = 3

/**
 * Checks that every query of the dashboard runs, and that it ignores Prometheus's own job.
 * @param {import('./prometheus.mjs').Prometheus} prometheus
 */
async function checkDashboard(prometheus) {
  for (const { title, targets = [] } of JSON.parse(await readWatchFile('dashboards/serverv2.json')).panels) {
    for (const { expr, legendFormat } of targets) {
      const series = await prometheus.query(expr.replaceAll('$__rate_interval', '1m'))
      if (legendFormat.includes('instance_id')) assert.ok(series.every(({ metric }) => metric.instance_id), title)
    }
  }
}

/**
 * A cluster that is idle, then busy, then idle again.
 * @returns {import('./scenarios.mjs').Scenario}
 */
function shape(name, { services = [], env = {}, ...size }) {
  const run = async cluster => {
    const settings = { ...env }
    for (const service of services) Object.assign(settings, (await cluster.service(service)).env)
    const { nodes, prometheus } = await cluster.form({ ...size, env: settings })
    await prometheus.isQuiet()
    const pair = await cluster.pair(nodes[0], nodes.at(-1))
    for (let count = 0; count < 5; count += 1) await cluster.shortBattle(pair)
    await checkDashboard(prometheus)
  }
  return { name, fires: [], run }
}

/** @type {import('./scenarios.mjs').Scenario[]} */
export const HEALTHY = [
  shape('one-node', {}),
  shape('one-node-with-database', { services: [startPostgres], env: { ENABLE_BATTLE_REPORTS: 'false' } }),
  shape('one-voter-with-learners', { learners: 2 }),
  shape('three-nodes-with-services', { voters: 3, services: [startRedis, startPostgres] }),
  shape('five-voters-with-learner', { voters: 5, learners: 1, services: [startRedis] }),
  {
    name: 'rolling-restarts',
    fires: [],
    // Rotating a secret takes three rounds. In the worst case each node is the leader when its turn comes.
    async run(cluster) {
      const { env } = await cluster.service(startRedis)
      const { nodes, prometheus } = await cluster.form({ voters: 3, env, speed: PROCEDURE_SPEED })
      await cluster.battle(await cluster.pair(nodes[0], nodes[1]))
      for (const node of nodes) cluster.repeat(() => createGuest(node.url))
      for (let count = 0; count < 3 * nodes.length; count += 1) {
        const { leader } = (await (await fetch(`${nodes[0].url}/cluster/status`)).json()).raft
        const rested = nodes.filter(node => (node.restarts ?? 0) === Math.floor(count / nodes.length))
        const node = rested.find(it => it.id === leader) ?? rested[0]
        node.restarts = (node.restarts ?? 0) + 1
        await node.stop('SIGTERM')
        await node.resume()
      }
      assert.deepEqual(await prometheus.query('serverv2_raft_failovers_total > 1'), [], 'a drain is not a failover')
      await nodes[0].cli('cluster', 'upgrade')
      await cluster.backup(nodes[1])
    },
  },
  {
    name: 'membership-changes',
    fires: [],
    // The targets of nodes that have left stay in Prometheus.
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ speed: PROCEDURE_SPEED })
      const [first] = nodes
      cluster.repeat(() => createGuest(first.url))
      const added = []
      for (const id of [2, 3, 4]) {
        const node = await cluster.newcomer()
        await prometheus.isQuiet()
        await cluster.add(node)
        await first.cli('cluster', 'promote', id)
        added.push(node)
      }
      const [, third, fourth] = added
      await cluster.backup(fourth)
      await first.cli('cluster', 'demote', fourth.id)
      await fourth.cli('drain')
      await first.cli('cluster', 'remove', fourth.id)
      await prometheus.isQuiet()

      await third.stop('SIGTERM')
      await (await cluster.newcomer(third.id)).isReady()
      await prometheus.isQuiet()

      // It keeps running, for longer than the offset of NodeIsBehind.
      await first.cli('cluster', 'remove', third.id)
      await pause(25_000)
    },
  },
  {
    name: 'careless-players',
    fires: [],
    async run(cluster) {
      const { nodes: [node] } = await cluster.form({ env: { DISCONNECT_GRACE_PERIOD_TTL: '1' } })
      // One battle in three ends because a player closes the client.
      const pair = await cluster.pair()
      for (let count = 0; count < 14; count += 1) {
        for (let finished = 0; finished < 2; finished += 1) await cluster.shortBattle(pair)
        const [stays, leaves] = await cluster.pair()
        await cluster.battle([stays, leaves])
        leaves.close()
      }
      const { id: playerId, team } = pair[0]
      const connect = sessionId => {
        const socket = open(node.url, { playerId, sessionId })
        cluster.cleanups.push(() => socket.close())
        return socket
      }
      // The tabs of one player queue, and cannot be paired with each other.
      for (const tab of [1, 2, 3, 4]) await connect(`tab-${tab}`).timeout(60_000).emitWithAck('joinMatchmaking', team)
      cluster.repeat(async () => connect('too long'.repeat(20)))
      await pause(75_000)
    },
  },
]
