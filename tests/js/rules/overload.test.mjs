// Nodes whose rules need more CPU time or memory than they get.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { afterEach, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { addLearner, clusterNodes, startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { invite, lettersPack, meet, rest, STEADY, writers } from './letters.mjs'

afterEach(closeAll)

/** Starts a cluster of one node, and keeps all its workers busy until `stopPlaying` is called. @param {import('node:test').TestContext} t */
async function busyNode(t) {
  const dir = lettersPack()
  const rules = readFileSync(`${dir}/rules.js`, 'utf8').replace('if (choice.wave)', 'for (let at = 0; at < 4e6; at += 1);\n$&')
  const [node] = await clusterNodes({ ...STEADY, ...UNLIMITED, LOAD_CONTROL: 'true', RATE_LIMIT_AUTH: '0', PACKS_DIR: writeFiles({ 'rules.js': rules }, dir) })
  const [nodes, pairs] = [[node], []]
  ;[node.env.PEERS] = node.env.PEERS.split(',')
  t.after(() => Promise.all(nodes.map(it => it.kill())))
  await node.start()
  while (pairs.length < 6 * availableParallelism()) {
    pairs.push(await writers(node, node))
    await meet(pairs.at(-1))
  }
  let isResting = false
  const playing = Promise.all(pairs.map(async pair => {
    for (let turn = 0; !isResting; turn += 1) await pair[turn % 2].choose('pass')
  }))
  const [ann, bob] = await writers(node, node)
  await until('a high load', async () => /^serverv2_load_ratio\S* (0\.9[5-9]|1)/m.test(await node.freshMetrics()))
  await eventually('a busy cluster', async () => (await ann.ok('getServerState')).isBusy)
  for (const it of [ann, bob]) await it.ok('joinMatchmaking', { team: null, ruleSetId: 'live' })
  const stopPlaying = () => {
    isResting = true
    return playing
  }
  return { nodes, ann, stopPlaying }
}

test('new battles wait while running ones use the capacity, and their players are told why', async t => {
  const { nodes: [node], ann, stopPlaying } = await busyNode(t)
  assert.match(JSON.stringify(await rest(node, `/matchmaking/explain?playerId=${ann.id}`, ann)), /too_many_battles/)
  const hosts = []
  const { code, retryAfter } = await until('the end of the reserve for private rooms', async () => {
    const [host, friend] = await writers(node, node)
    hosts.push(host)
    const { roomCode } = await host.ok('createPrivateRoom', { config: { ruleSetId: 'live' } })
    await friend.ok('joinPrivateRoom', { roomCode })
    await friend.ok('togglePrivateRoomReady', { ready: true })
    const ack = await host.ask('startPrivateRoomBattle', {})
    return ack.code && ack
  })
  assert.deepEqual([code, retryAfter, ann.heard('matchSuccess')], ['CLUSTER_BUSY', 5, []])
  await invite(...(await writers(node, node)))
  await stopPlaying()
  await ann.hears('matchSuccess')
  await eventually('the private battle', () => hosts.at(-1).ok('startPrivateRoomBattle', {}))
})

test('a node that joins takes over running battles', async t => {
  const { nodes, ann, stopPlaying } = await busyNode(t)
  await addLearner(nodes)
  await ann.hears('matchSuccess')
  const owners = async () => (await nodes[0].cli('room', 'list')).split('\n').map(row => row.split(/\s{2,}/)[4])
  await until('moved battles', async () => (await owners()).filter(it => it === '2').length > 2)
  await stopPlaying()
})

test('near the bound on memory, a new battle waits for the end of another', async t => {
  const dir = lettersPack()
  const rules = readFileSync(`${dir}/rules.js`, 'utf8').replace('if (choice.wave)', 'globalThis.cache ??= new Uint8Array(150 << 20).fill(1)\n$&')
  const { node, stop } = await startServer({ ...STEADY, LOAD_CONTROL: 'true', RULES_MEMORY_MIB_MAX: '200', PACKS_DIR: writeFiles({ 'rules.js': rules }, dir) })
  t.after(stop)
  const [ann, bob, ...waiting] = await writers(node, node, node, node)
  await meet([ann, bob])
  await ann.choose('pass')
  await eventually('a busy cluster', async () => (await ann.ok('getServerState')).isBusy)
  for (const it of waiting) await it.ok('joinMatchmaking', { team: null, ruleSetId: 'live' })
  await bob.choose('pass')
  assert.deepEqual(waiting[0].heard('matchSuccess'), [])
  await ann.choose('win')
  await waiting[0].hears('matchSuccess')
})
