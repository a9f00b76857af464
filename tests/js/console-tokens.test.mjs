// Revocation of console tokens, on three nodes.

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'

import { startCluster } from './server.mjs'
import { until } from './wait.mjs'

test('tokens are revoked singly, by name or all at once, on every node and for good', async t => {
  const { nodes, stop } = await startCluster()
  t.after(stop)
  const command = (...flags) => nodes[0].operate('console', ...flags)
  const issue = async name => (await command('--name', name)).url
  const opens = async (node, url) => (await fetch(`${node.url}/console/api/v1/me`, { headers: { authorization: `Bearer ${url.split('=').at(-1)}` } })).ok
  // A token of 0.5.0 has no id.
  const parts = [{ alg: 'HS256' }, { type: 'console', role: 'viewer', name: 'Cy', exp: Math.floor(Date.now() / 1000) + 3600 }]
  const signed = parts.map(it => Buffer.from(JSON.stringify(it)).toString('base64url')).join('.')
  const old = `${signed}.${createHmac('sha256', nodes[0].env.JWT_SECRET).update(signed).digest('base64url')}`
  const urls = [await issue('Ann'), await issue('Ann'), await issue('Bob'), old]
  const valid = async (...expected) => {
    for (const node of nodes) await until(`${expected}`, async () => `${await Promise.all(urls.map(url => opens(node, url)))}` === `${expected}`)
  }

  await command('--revoke', urls[0])
  await valid(false, true, true, true)
  await command('--revoke-name', 'ann')
  urls[0] = await issue('Ann')
  await valid(true, false, true, true)
  await command('--revoke-all')
  urls[1] = await issue('Ann')
  await valid(false, true, false, false)
  await command('--revoke-all')
  urls[2] = await issue('Bob')
  await nodes[2].terminate()
  await nodes[2].start()
  await valid(false, false, true, false)

  await assert.rejects(nodes[0].cli('console', '--revoke', 'Ann'), /not a console token/)
  await assert.rejects(nodes[0].cli('console', '--revoke-all', '--name', 'Ann'), /cannot be used with/)
})
