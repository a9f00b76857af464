// No broken connection can leave a key in Redis without its expiry. `make valkey-test` runs this against Valkey.

import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

import Redis from 'ioredis'

import { eventually, launch } from './programs.mjs'
import { createGuest, freePorts, startServer } from './server.mjs'

const options = { skip: Boolean(process.env.SERVERV2_URL) && 'needs a server of its own' }

/**
 * Starts a server with this configuration, and gives its port.
 * @param {import('node:test').TestContext} t
 * @param {string} configuration
 * @param {string[]} flags
 */
async function startRedis(t, configuration, ...flags) {
  const [port] = await freePorts(1)
  const cwd = await mkdtemp(join(tmpdir(), 'serverv2-js-'))
  await writeFile(join(cwd, 'redis.conf'), `port ${port}\nbind 127.0.0.1\n${configuration}\n`)
  const redis = launch('redis-server', [join(cwd, 'redis.conf'), ...flags], { cwd })
  t.after(() => redis.stop().then(() => rm(cwd, { recursive: true, force: true })))
  await eventually('Redis', () => /Ready to accept|Sentinel ID/i.test(redis.log()))
  return port
}

test('keys that expire are written only by scripts, and a key of another type is no obstacle', options, async t => {
  const port = await startRedis(t, 'save ""')
  const redis = new Redis(port, '127.0.0.1', { retryStrategy: null }).on('error', () => {})
  await redis.ping()
  const monitor = (await redis.monitor()).on('error', () => {})
  t.after(() => [redis, monitor].forEach(it => it.disconnect()))
  /** @type {string[]} */
  const writes = []
  monitor.on('monitor', (_time, [command, key], source) => {
    if (/^(hset|hsetnx|p?expire)$/i.test(command)) writes.push(`${source} ${command} ${key}`)
  })
  const server = await startServer({ REDIS_URL: `redis://127.0.0.1:${port}`, GUEST_AUTH: 'token' })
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
  const port = await startRedis(t, '', '--sentinel')
  const cwd = await mkdtemp(join(tmpdir(), 'serverv2-js-'))
  const env = { REDIS_URL: `valkey://127.0.0.1:${port}` }
  const server = launch(process.env.SERVERV2_BIN, ['dev', '--port', '0', '--data-dir', cwd], { env })
  t.after(() => server.stop().then(() => rm(cwd, { recursive: true, force: true })))
  await eventually('the advice', () => server.log().includes('set REDIS_SENTINEL_MASTER'))
})
