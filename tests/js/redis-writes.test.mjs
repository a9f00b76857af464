// No broken connection can leave a key in Redis without its expiry. `make valkey-test` runs this against Valkey.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import Redis from 'ioredis'

import { createGuest, devNode, startServer } from './server.mjs'
import { startRedis } from './services.mjs'
import { eventually } from './wait.mjs'

const options = { skip: Boolean(process.env.SERVERV2_URL) && 'needs a server of its own' }

test('keys that expire are written only by scripts, and a key of another type is no obstacle', options, async t => {
  const { server: store, port, env } = await startRedis()
  t.after(() => store.stop())
  const redis = new Redis(port, '127.0.0.1', { retryStrategy: null }).on('error', () => {})
  await redis.ping()
  const monitor = (await redis.monitor()).on('error', () => {})
  t.after(() => [redis, monitor].forEach(it => it.disconnect()))
  /** @type {string[]} */
  const writes = []
  monitor.on('monitor', (_time, [command, key], source) => {
    if (/^(hset|hsetnx|p?expire)$/i.test(command)) writes.push(`${source} ${command} ${key}`)
  })
  const server = await startServer({ ...env, GUEST_AUTH: 'token', REDIS_TIMEOUT_MS: '10000' })
  t.after(server.stop)

  /** Logs a new guest out, and gives the key of the revocation. */
  const revoke = async () => {
    const token = (await createGuest(server.url)).auth.accessToken
    const headers = { authorization: `Bearer ${token}` }
    assert.equal((await fetch(`${server.url}/api/v1/auth/logout`, { method: 'POST', headers })).status, 200)
    return `arcadia:auth:blacklist:${JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString()).jti}`
  }
  const keys = [await revoke(), await revoke()]
  const entry = await eventually('the registry', async () => (await redis.keys('arcadia:service:instance:*'))[0])
  for (const key of [...keys, entry]) {
    await eventually(`the write of ${key}`, () => writes.some(it => it.endsWith(`EXPIRE ${key}`)))
    assert.ok((await redis.pttl(key)) > 0, key)
  }
  assert.deepEqual(Object.keys(await redis.hgetall(keys[0])).sort(), ['expiry', 'jti', 'reason', 'revokedAt'])

  // After the loss of all keys, the leader rewrites the revocations.
  await redis.multi().flushall().set(keys[0], 'by another service').exec()
  await eventually('the rewrite', async () => (await redis.pttl(keys[0])) > 0 && (await redis.pttl(keys[1])) > 0)
  assert.equal(await redis.get(keys[0]), 'by another service')
  assert.deepEqual(writes.filter(it => !it.startsWith('lua ')), [])
})

test('a Sentinel is not mistaken for a server that holds data', options, async t => {
  const { server: sentinel, port } = await startRedis('', '--sentinel')
  const node = devNode({ REDIS_URL: `valkey://127.0.0.1:${port}` }).launch()
  t.after(() => Promise.all([node.stop(), sentinel.stop()]))
  await node.logged(/set REDIS_SENTINEL_MASTER/)
})
