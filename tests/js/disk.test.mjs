// The size of the Raft log, and a disk that fills up.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'

import { Client, closeClients } from './npm-client.mjs'
import { closeAll } from './player.mjs'
import { temporary } from './programs.mjs'
import { lettersPack, meet, rest, STEADY, writers } from './rules/letters.mjs'
import { clusterNodes, createGuest, devNode, Node, serverv2, startCluster, writeFiles } from './server.mjs'
import { MIB, smallVolume, withoutVolumes } from './volume.mjs'
import { eventually, until } from './wait.mjs'

const SECRET = 'the-login-secret-of-all-these-tests'
const skip = withoutVolumes()

afterEach(closeAll)

/** Deploys a version of the node's pack with new pictures. @param {Node} node @param {number} mib */
function deploy(node, mib) {
  const manifest = JSON.stringify({ id: 'letters', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets: 'art' })
  const pictures = Object.fromEntries(Array.from({ length: mib }, (_, at) => [`art/${at}.png`, randomBytes(MIB)]))
  writeFiles({ 'pack.json': manifest, 'look.js': 'export default () => "letters"', ...pictures }, node.env.PACKS_DIR)
  return node.cli('cluster', 'activate-pack', 'letters', '--timeout', 120)
}

/** @param {Node} node */
const segments = node => readdirSync(join(node.dir, 'wal')).filter(name => name.endsWith('.wal'))
/** @param {Node} node */
const health = async node => (await fetch(`${node.url}/health`)).json()

test('while one node is short of space, all refuse battles, accounts and uploads, and the rest goes on', { skip }, async t => {
  const volume = await smallVolume()
  const nodes = await clusterNodes({ ...STEADY, PACKS_DIR: lettersPack(), EXTERNAL_LOGIN_SECRET: SECRET })
  nodes[1] = new Node(['run', '--port', '0', '--data-dir', join(volume.path, 'data')], nodes[1].env)
  t.after(() => Promise.all(nodes.map(node => node.kill())).then(volume.close))
  const [other, small] = await Promise.all(nodes.map(node => node.start()))
  const logIn = externalId => rest(other, '/external-login', { token: SECRET, json: { externalId } })
  const signUp = key => fetch(`${other.url}/api/v1/auth/create-guest`, { method: 'POST', headers: { 'idempotency-key': `${key}-V1StGXR8_Z5jdHi6B` } })
  const [ann, bob, ...waiting] = await writers(other, small, other, other)
  await meet([ann, bob])
  const [host, friend] = [await Client.create(other.url), await Client.create(other.url)]
  t.after(closeClients)
  const known = await eventually('a login', async () => (await logIn('known')).data)
  await signUp('before')

  await volume.leave(40)
  await until('the alarm', async () => (await health(other)).cluster.status === 'degraded')
  assert.deepEqual([(await health(other)).disk.isLow, (await health(small)).disk.isLow], [false, true])
  assert.match(await other.cli('cluster', 'status'), /Node 2 is short of disk space. It has \d+ MiB free. Until it has 80 MiB/)
  const refused = await signUp('after')
  assert.deepEqual([refused.status, refused.headers.get('retry-after'), (await refused.json()).code], [507, '30', 'DISK_SPACE_LOW'])
  assert.equal((await logIn('new')).code, 'DISK_SPACE_LOW')
  await assert.rejects(deploy(other, 1), /too little disk space/)
  await eventually('a busy cluster', async () => (await ann.ok('getServerState')).isBusy)
  const { invitation } = await host.ask('requestCorrespondence', { ruleSetId: 'days', invite: true })
  await assert.rejects(friend.ask('requestCorrespondence', { invitation }), { code: 'CLUSTER_BUSY', retryAfter: 5 })
  for (const it of waiting) await it.ok('joinMatchmaking', { team: null })

  assert.deepEqual([(await signUp('before')).status, (await logIn('known')).status], [200, 200])
  await ann.choose('one')
  await bob.sees('one')
  await small.cli('ready')
  await small.cli('backup', '--to', join(temporary(), 'backup'))
  await serverv2('player', 'erase', '--yes', '--data-dir', small.dir, '--', known.playerId)

  assert.deepEqual(waiting[0].heard('matchSuccess'), [])
  volume.free()
  await waiting[0].hears('matchSuccess')
  await eventually('a new account', () => createGuest(other.url))
  await deploy(other, 1)
})

test('the Raft log is limited in size, but the leader waits for a follower that is away', async t => {
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: lettersPack() })
  t.after(stop)
  const id = await nodes[0].leader()
  const [leader, follower, away] = [2, 3, 4].map(offset => nodes[(id + offset) % 3])
  // The limit is 24 MiB and half of the state, in whole files.
  await away.terminate()
  const since = Date.now()
  for (let count = 0; count < 4; count++) await deploy(leader, 19)
  await until('a purge on the follower', () => !segments(follower).includes('1.wal'))
  await away.start()
  await until('a purge on all nodes', () => nodes.every(node => !segments(node).includes('1.wal')))
  // On a very slow host, the leader's wait may have run out.
  if (Date.now() - since < 60_000) assert.deepEqual(away.lines('receiving a snapshot'), [])
})

test('RAFT_KEEP_ENTRIES lifts the size limit, until the disk fills up', { skip }, async t => {
  const volume = await smallVolume()
  const env = { PACKS_DIR: lettersPack(), RAFT_KEEP_ENTRIES: '100000', DISK_RESERVE_BYTES: String(40 * MIB) }
  const node = devNode(env, join(volume.path, 'data'))
  t.after(() => node.kill().then(volume.close))
  await node.start()
  for (let count = 0; count < 4; count++) await deploy(node, 19)
  await node.cli('backup', '--to', join(temporary(), 'backup'))
  assert.ok(segments(node).includes('1.wal'))
  await volume.leave(70)
  await until('a purge', () => segments(node).length === 1)
  assert.deepEqual(node.lines('disk space is low'), [])

  await volume.leave(52)
  await until('a measurement', async () => (await health(node)).disk.freeBytes < 60 * MIB)
  await assert.rejects(deploy(node, 23), /too little disk space/)
  await createGuest(node.url)
})
