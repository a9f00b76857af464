// Scenarios that produce the cause of an alert, wait for it to fire, and remove the cause.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, rename } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'

import { open } from '../player.mjs'
import { run } from '../programs.mjs'
import { createGuest, writePack } from '../server.mjs'
import { startPostgres, startRedis } from '../services.mjs'
import { smallVolume } from '../volume.mjs'
import { eventually } from '../wait.mjs'

/** Writes a pack with scripted rules, and returns the setting that loads it. */
function pack(choose) {
  const rules = `export default { start: () => ({}), choices: () => ['go'], choose() { ${choose} }, end: () => false, view: () => ({}) }`
  return { PACKS_DIR: writePack('solo', rules) }
}

/** Opens connections that stay idle after one request, and returns a function that closes them. */
function occupy(cluster, node, count) {
  const sockets = Array.from({ length: count }, () => connect(node.port, '127.0.0.1').on('error', () => {}))
  for (const socket of sockets) socket.resume().write('GET /ready HTTP/1.1\r\nHost: node\r\n\r\n')
  const close = () => sockets.forEach(socket => socket.destroy())
  cluster.cleanups.push(close)
  return close
}

/** @type {import('./scenarios.mjs').Scenario[]} */
export const FAULTS = [
  {
    name: 'voter-dies',
    fires: ['NodeIsGone', 'QuorumIsAtRisk'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 3, learners: 2 })
      await nodes[2].stop()
      await prometheus.fires('NodeIsGone', 'QuorumIsAtRisk')
      await nodes[2].resume()
    },
  },
  {
    name: 'spare-nodes-die',
    fires: ['NodeIsGone'],
    // Five voters can lose one, and any number of learners.
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 5, learners: 2 })
      for (const node of nodes.slice(4)) await node.stop()
      await prometheus.fires('NodeIsGone')
      await eventually('three dead members', async () => (await prometheus.query('max by (node_id) (serverv2_raft_member_live) == 0')).length === 3)
      assert.deepEqual(await prometheus.query('ALERTS{alertname="QuorumIsAtRisk"}'), [])
      for (const node of nodes.slice(4)) await node.resume()
    },
  },
  ...['leader', 'follower'].map(survivor => ({
    name: `only-${survivor}-survives`,
    fires: ['ClusterHasNoLeader', 'NodeIsGone', 'NodeIsNotReady'],
    mayFire: ['QuorumIsAtRisk', 'RequestsAreNotDecided', 'AnswersAreSlow', 'LeadersChangeOften'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 3 })
      await cluster.makeLeader(nodes[survivor === 'leader' ? 0 : 1])
      await Promise.all(nodes.slice(1).map(node => node.stop()))
      await prometheus.fires('ClusterHasNoLeader', 'NodeIsGone', 'NodeIsNotReady')
      assert.deepEqual(await prometheus.query('serverv2_raft_is_leader == 1'), [])
      await Promise.all(nodes.slice(1).map(node => node.resume()))
    },
  })),
  {
    name: 'leaders-hang',
    fires: ['LeadersChangeOften'],
    // Each new leader is stopped at once, so a scrape rarely finds one, and a follower may not get ready in between. It
    // stays stopped for as long as an election takes.
    mayFire: ['ClusterHasNoLeader', 'NodeIsGone', 'NodeIsNotReady'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 3, speed: 5 })
      const leaderAt = async node => (await (await fetch(`${node.url}/cluster/status`)).json()).raft.leader
      for (let count = 0; count < 9; count += 1) {
        const id = await eventually('a leader', () => leaderAt(nodes[0]))
        const [leader, other] = [nodes[id - 1], nodes[id % 3]]
        leader.signal('SIGSTOP')
        const next = await eventually('another leader', async () => [await leaderAt(other)].find(it => it !== id))
        leader.signal('SIGCONT')
        await eventually('the old leader to follow', async () => (await leaderAt(leader)) === next)
      }
      await prometheus.fires('LeadersChangeOften')
    },
  },
  {
    name: 'node-crashes-repeatedly',
    fires: ['NodeRestartsOften'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ learners: 1, speed: 3 })
      for (let count = 1; count <= 5; count += 1) {
        await nodes[1].stop()
        await nodes[1].resume()
        await eventually('a scrape', async () => (await prometheus.query(`changes(process_start_time_seconds[1h]) == ${count}`)).length > 0)
      }
      await prometheus.fires('NodeRestartsOften')
    },
  },
  {
    name: 'follower-is-cut-off',
    fires: ['NodeIsBehind', 'NodeIsNotReady', 'QuorumIsAtRisk'],
    mayFire: ['RequestsAreNotDecided', 'AnswersAreSlow'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 3, links: true })
      await cluster.makeLeader(nodes[0])
      cluster.repeat(() => createGuest(nodes[0].url))
      nodes[2].link.cut()
      await prometheus.fires('NodeIsBehind', 'NodeIsNotReady', 'QuorumIsAtRisk')
      nodes[2].link.restore()
    },
  },
  {
    name: 'disk-of-follower-hangs',
    fires: ['DiskIsSlow'],
    mayFire: ['NodeIsNotReady', 'NodeIsGone', 'QuorumIsAtRisk', 'RequestsAreNotDecided', 'AnswersAreSlow'],
    async run(cluster) {
      const { nodes, prometheus } = await cluster.form({ voters: 3, slowDisks: true })
      await cluster.makeLeader(nodes[0])
      cluster.repeat(() => createGuest(nodes[0].url))
      await nodes[2].slowDisk(3_600_000)
      await prometheus.fires('DiskIsSlow')
      await nodes[2].stop()
      await nodes[2].slowDisk(0)
      await nodes[2].resume()
    },
  },
  {
    name: 'disk-is-slow',
    fires: ['AnswersAreSlow', 'DiskIsSlow', 'RequestsAreNotDecided'],
    mayFire: ['ClusterHasNoLeader', 'NodeIsNotReady'],
    async run(cluster) {
      const { nodes: [node], prometheus } = await cluster.form({ slowDisks: true, env: { WAITING_PROPOSALS_MAX: '16' } })
      await node.slowDisk(1_100)
      const stop = cluster.repeat(() => Promise.allSettled(Array.from({ length: 40 }, () => createGuest(node.url))))
      await prometheus.fires('AnswersAreSlow', 'RequestsAreNotDecided', 'DiskIsSlow')
      stop()
      await node.slowDisk(0)
    },
  },
  {
    name: 'disk-fills-up',
    fires: ['DiskIsAlmostFull', 'DiskIsFillingUp'],
    async run(cluster) {
      const volume = await smallVolume()
      cluster.cleanups.push(volume.close)
      const { prometheus } = await cluster.form({ volume: volume.path })
      await volume.leave(100)
      await prometheus.fires('DiskIsFillingUp')
      assert.deepEqual(await prometheus.query('ALERTS{alertname="DiskIsAlmostFull"}'), [])
      await volume.leave(30)
      await prometheus.fires('DiskIsAlmostFull')
      volume.free()
    },
  },
  {
    name: 'token-secret-is-mistyped',
    fires: ['NodeIsNotReady', 'SettingsDiffer'],
    mayFire: ['NodeIsGone'],
    async run(cluster) {
      const { nodes: [, node], prometheus } = await cluster.form({ learners: 1 })
      const { env } = node
      await node.stop()
      node.env = { ...env, JWT_SECRET: 'a mistyped secret for tokens' }
      node.launch()
      await prometheus.fires('NodeIsNotReady', 'SettingsDiffer')
      assert.deepEqual((await prometheus.query('ALERTS{alertname="SettingsDiffer"}')).map(it => it.metric.instance_id), ['node-2'])
      await node.stop()
      node.env = env
      await node.resume()
    },
  },
  {
    name: 'database-dies',
    fires: ['DatabaseIsAway', 'PlayersAreNotLetIn', 'ReportsPileUp'],
    async run(cluster) {
      const { server, env } = await cluster.service(startPostgres)
      const { nodes: [node], prometheus } = await cluster.form({ env, thresholds: { ReportsPileUp: ['> 1000', '> 2'] } })
      const pair = await cluster.pair()
      await server.stop()
      // Even while the node is idle.
      await prometheus.fires('DatabaseIsAway')
      for (let count = 0; count < 3; count += 1) await cluster.shortBattle(pair)
      const stop = cluster.repeat(async () => {
        // A player whom the node has not cached.
        const socket = open(node.url, { playerId: randomBytes(16).toString('base64url').slice(0, pair[0].id.length) })
        cluster.cleanups.push(() => socket.close())
      })
      await prometheus.fires('PlayersAreNotLetIn', 'ReportsPileUp')
      stop()
      server.launch()
    },
  },
  {
    name: 'receiver-dies',
    fires: ['WebhooksAreLate'],
    async run(cluster) {
      let status = 500
      const receiver = createServer((_, response) => response.writeHead(status).end())
      await once(receiver.listen(0, '127.0.0.1'), 'listening')
      cluster.cleanups.push(() => receiver.close().closeAllConnections())
      const env = { WEBHOOK_URL: `http://127.0.0.1:${receiver.address().port}/`, WEBHOOK_SECRET: `whsec_${btoa('a'.repeat(32))}` }
      const { prometheus } = await cluster.form({ env, thresholds: { WebhooksAreLate: ['> 600', '> 2'] } })
      await cluster.shortBattle(await cluster.pair())
      await prometheus.fires('WebhooksAreLate')
      status = 204
    },
  },
  {
    name: 'redis-dies',
    fires: ['RedisIsAway'],
    async run(cluster) {
      const { server, env } = await cluster.service(startRedis)
      const { prometheus } = await cluster.form({ env })
      await server.stop()
      await prometheus.fires('RedisIsAway')
      server.launch()
    },
  },
  {
    name: 'redis-is-full',
    fires: ['MirrorIsBehind', 'RedisIsAway'],
    async run(cluster) {
      const { call, env } = await cluster.service(startRedis)
      const { prometheus } = await cluster.form({ env })
      await call('config', 'set', 'maxmemory', '1')
      await cluster.battle(await cluster.pair())
      await prometheus.fires('RedisIsAway', 'MirrorIsBehind')
      await call('config', 'set', 'maxmemory', '0')
    },
  },
  {
    name: 'rules-cannot-be-stored',
    fires: ['PlayersAreNotPaired', 'DiskIsAlmostFull'],
    async run(cluster) {
      // They load, but no disk has room for an upload beside this reserve.
      const { nodes: [node], prometheus } = await cluster.form({ env: { ...pack(''), DISK_RESERVE_BYTES: String(1e15) } })
      await prometheus.fires('PlayersAreNotPaired', 'DiskIsAlmostFull')
      await node.stop()
      node.env = { ...node.env, DISK_RESERVE_BYTES: '' }
      await node.resume()
    },
  },
  {
    name: 'rules-use-all-cpu',
    fires: ['NodeIsOverloaded'],
    async run(cluster) {
      const { prometheus } = await cluster.form({ env: pack('for (let at = 0; at < 2e6; at += 1);') })
      const players = []
      while (players.length < 6 * availableParallelism()) {
        players.push(...(await cluster.pair()))
        await cluster.battle(players.slice(-2), () => ({ team: {} }))
      }
      const stops = players.map(player => cluster.repeat(() => player.ask('submitPlayerSelection', 'go'), 100))
      await prometheus.fires('NodeIsOverloaded')
      for (const stop of stops) stop()
    },
  },
  {
    name: 'rules-throw',
    fires: ['BattleRulesFail'],
    async run(cluster) {
      const { prometheus } = await cluster.form({ env: pack("throw new Error('a bug')") })
      const pair = await cluster.pair()
      await cluster.battle(pair, () => ({ team: {} }))
      for (const player of pair) await player.ask('submitPlayerSelection', 'go')
      await prometheus.fires('BattleRulesFail')
    },
  },
  {
    name: 'connections-run-out',
    fires: ['ConnectionsRunOut'],
    async run(cluster) {
      const { nodes: [node], prometheus } = await cluster.form({ env: { CONNECTIONS_MAX: '100' } })
      const close = occupy(cluster, node, 120)
      await prometheus.fires('ConnectionsRunOut')
      close()
    },
  },
  {
    name: 'files-run-out',
    fires: ['FilesRunOut'],
    async run(cluster) {
      const { nodes: [node], prometheus } = await cluster.form()
      await run('prlimit', ['--pid', String(node.pid), '--nofile=300'])
      const close = occupy(cluster, node, 320 - (await readdir(`/proc/${node.pid}/fd`)).length)
      await prometheus.fires('FilesRunOut')
      close()
    },
  },
  {
    name: 'log-reader-hangs',
    fires: ['LogLinesAreLost'],
    async run(cluster) {
      const { nodes: [node], prometheus } = await cluster.form({ env: { LOG_LEVEL: 'debug' } })
      node.child.stderr.pause()
      const stop = cluster.repeat(() => createGuest(node.url), 5)
      await prometheus.fires('LogLinesAreLost')
      stop()
      node.child.stderr.resume()
    },
  },
  {
    name: 'players-cannot-reconnect',
    fires: ['PlayersDoNotComeBack'],
    async run(cluster) {
      const { prometheus } = await cluster.form({ env: { DISCONNECT_GRACE_PERIOD_TTL: '1' } })
      const pairs = []
      for (let count = 0; count < 12; count += 1) {
        pairs.push(await cluster.pair())
        await cluster.battle(pairs.at(-1))
      }
      for (const [player] of pairs) player.close()
      await prometheus.fires('PlayersDoNotComeBack')
    },
  },
  {
    name: 'no-backup',
    fires: ['BackupIsOld'],
    async run(cluster) {
      const { prometheus } = await cluster.form({ backup: false })
      await prometheus.fires('BackupIsOld')
      await cluster.backup()
    },
  },
  {
    name: 'cluster-fills-up',
    fires: ['ClusterIsAlmostFull', 'ClusterIsFillingUp'],
    // The limits are fixed and too high to reach here, so the alerts fire at two private rooms out of 50,000.
    async run(cluster) {
      const lowered = threshold => [`> ${threshold}`, '> 0.00003 unless on (resource) serverv2_cluster_capacity_max{resource="nodes"}']
      const thresholds = { ClusterIsFillingUp: lowered(0.8), ClusterIsAlmostFull: lowered(0.95) }
      const { nodes: [node], prometheus } = await cluster.form({ thresholds })
      const hosts = await cluster.pair()
      for (const host of hosts) await host.ok('createPrivateRoom', { config: { ruleSetId: 'casual_standard_ruleset', isPrivate: false } })
      await node.cli('ban', 'network', '192.0.2.0/24', '--reason', 'a test')
      await prometheus.fires('ClusterIsAlmostFull', 'ClusterIsFillingUp')
      const used = (await prometheus.query('serverv2_cluster_capacity_used > 0')).map(({ metric, value }) => [metric.resource, Number(value[1])])
      assert.deepEqual(Object.fromEntries(used), { players: 2, sessions: 2, private_rooms: 2, bans: 1, nodes: 1 })
      for (const host of hosts) await host.ok('leavePrivateRoom')
    },
  },
  {
    name: 'certificate-is-not-renewed',
    fires: ['CertificateExpiresSoon', 'CertificateIsAboutToExpire'],
    async run(cluster) {
      const dir = join(cluster.dir, 'certs')
      await mkdir(dir)
      const key = join(dir, 'tls.key')
      await run('openssl', ['genpkey', '-algorithm', 'EC', '-pkeyopt', 'ec_paramgen_curve:P-256', '-out', key])
      const issue = async (daysAgo, days) => {
        const request = ['req', '-x509', '-key', key, '-subj', '/CN=localhost', '-days', String(days), '-out', join(dir, 'new')]
        await run('faketime', ['-f', `-${daysAgo}d`, 'openssl', ...request, '-addext', 'basicConstraints=CA:FALSE'])
        await rename(join(dir, 'new'), join(dir, 'tls.crt'))
      }
      // A short-lived certificate with two of its six days left is not overdue.
      await issue(4, 6)
      const { prometheus } = await cluster.form({ env: { TLS_CERTS: dir }, scheme: 'https' })
      await prometheus.isQuiet()
      await issue(88, 90)
      await prometheus.fires('CertificateExpiresSoon', 'CertificateIsAboutToExpire')
      await issue(0, 90)
    },
  },
]
