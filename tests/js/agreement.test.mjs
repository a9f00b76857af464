// Nodes whose settings differ: by mistake, and during a rotation of the token secret.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { closeAll, Guest } from './player.mjs'
import { lettersPack, meet, rest, STEADY, Writer, writers } from './rules/letters.mjs'
import { startCluster } from './server.mjs'
import { eventually, until } from './wait.mjs'

/** @typedef {import('./server.mjs').Node} Node */

const [OLD, NEW] = ['the old secret for tokens', 'the new secret for tokens']

afterEach(closeAll)

/** @param {import('node:test').TestContext} t */
async function threeNodes(t) {
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: lettersPack(), JWT_SECRET: OLD, DRAIN_NOTICE: '0', DRAIN_PERIOD: '0' })
  t.after(stop)
  return nodes
}

/** Restarts a node, without waiting until it is ready. @param {Node} node @param {Record<string, string>} env */
async function change(node, env) {
  await node.terminate()
  Object.assign(node.env, env)
  return node.launch()
}

/** @param {Node} node */
const excluded = node => eventually('an exclusion', async () => /JWT_SECRET/.test((await (await fetch(`${node.url}/ready`)).json()).waitsFor))

test('a node with another token secret is named and takes no players, until most nodes have that secret', async t => {
  const [first, odd, last] = await threeNodes(t)
  const [{ token }] = await writers(first)
  await change(odd, { JWT_SECRET: 'a mistyped secret for tokens', SPECTATOR_DELAY: '5' })
  await excluded(odd)
  for (const node of [first, odd]) {
    await eventually('the warning', async () => (await node.operate('cluster', 'status')).warnings.some(it => it.isUrgent))
    const status = await node.cli('cluster', 'status')
    assert.match(status, /is the leader.*Node 2 is set up differently. Its `JWT_SECRET` differs.*`SPECTATOR_DELAY`.*takes no players/s)
    assert.doesNotMatch(status + node.log, /mistyped|Node [13] is set up/)
  }
  assert.doesNotMatch(odd.stdout, /READY/)
  assert.equal((await rest(odd, '/auth/verify', { token })).code, 'CLUSTER_UNAVAILABLE')
  assert.equal((await fetch(`${odd.url}/socket.io/?EIO=4&transport=polling`)).status, 503)
  for (const node of [first, last]) assert.deepEqual(node.lines('refusing players'), [])

  await change(first, { JWT_SECRET: 'a mistyped secret for tokens' })
  await Promise.all([first.ready(), odd.ready(), excluded(last)])
})

test('a node that would reject the guests of others takes no players, until most nodes reject them', async t => {
  const [first, odd, last] = await threeNodes(t)
  await writers(last)
  await (await change(odd, { GUEST_AUTH: 'token' })).ready()
  await Guest.create(last.url)
  await excluded(odd)
  await (await change(first, { GUEST_AUTH: 'token' })).ready()
  for (const node of [odd, last]) await until('a ready node', async () => (await fetch(`${node.url}/ready`)).ok)
})

test('a rotation of the token secret excludes no node, and fails no move', async t => {
  const nodes = await threeNodes(t)
  let pair = await writers(nodes[0], nodes[1])
  await meet(pair)
  const words = []
  for (const [JWT_SECRET, JWT_SECRET_PREVIOUS] of [[OLD, NEW], [NEW, OLD], [NEW, '']]) {
    for (const [at, node] of nodes.entries()) {
      for (const player of pair) player.close()
      await (await change(node, { JWT_SECRET, JWT_SECRET_PREVIOUS })).ready()
      // Each player takes a token from the restarted node to a neighbour, or the other way round.
      const ends = [node, nodes[(at + 1) % 3]]
      const move = async ({ account }, seat) => {
        const { data } = await rest(ends[seat], '/auth/refresh', { json: { refreshToken: account.auth.refreshToken } })
        return Writer.at(ends[1 - seat], { ...account, auth: data })
      }
      pair = await Promise.all(pair.map(move))
      const mover = pair[words.length % 2]
      await mover.sees(...words)
      words.push(`word ${words.length}`)
      await mover.choose(words.at(-1))
    }
  }
  for (const node of nodes) assert.deepEqual(node.lines('refusing players'), [])
  await until('no warning', async () => (await nodes[0].operate('cluster', 'status')).warnings.length === 0)
})
