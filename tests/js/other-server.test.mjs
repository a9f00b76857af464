// A node beside the Node server deletes only what it has written itself, unless a setting says otherwise.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { checkConfig } from './config-check.mjs'
import { begin, closeAll, twoPlayers } from './player.mjs'
import { rest } from './rules/letters.mjs'
import { devNode } from './server.mjs'
import { startPostgres, startRedis } from './services.mjs'
import { until } from './wait.mjs'

/** @param {import('node:test').TestContext} t */
async function startBesideRedis(t) {
  const redis = await startRedis()
  const node = devNode({ ...redis.env, MIRROR_SWEEP: '1s', REDIS_TIMEOUT_MS: '10000' })
  t.after(() => node.kill().then(() => redis.server.stop()))
  /** @param {...string} args */
  const ask = async (...args) => (await redis.call(...args)).stdout.trim()
  return { node, ask }
}

test('a node refuses the prefix of a running server, but not that of one that is long gone', async t => {
  const { node, ask } = await startBesideRedis(t)
  await ask('sadd', 'arcadia:service:instances', 'old')
  await ask('hset', 'arcadia:service:instance:old', 'lastHeartbeat', String(Date.now() - 300_000), 'metadata', '{"platform":"linux"}')
  await assert.rejects(checkConfig(node), /another server, "old", is running/)
  await assert.rejects(node.start(), /another server, .*old.*, is running/)
  assert.equal(await ask('dbsize'), '2')
  await ask('hset', 'arcadia:service:instance:old', 'lastHeartbeat', String(Date.now() - 3_600_000))
  await node.start()
  await until('its own entry', () => ask('hget', 'arcadia:service:instance:node-1', 'id'))
  assert.match(await checkConfig(node), /^the settings are valid/)
})

test('keys of another program stay as they are until a takeover', async t => {
  const { node, ask } = await startBesideRedis(t)
  await node.start()
  const { playerId } = (await rest(node, '/auth/create-guest', { json: { token: true } })).data
  await until('the login', () => ask('hget', `arcadia:session:${playerId}`, 'fence'))
  await ask('eval', "redis.call('del', KEYS[1]) redis.call('hset', KEYS[1], 'theirs', 1)", '1', `arcadia:session:${playerId}`)
  await ask('hset', 'arcadia:room:old', 'theirs', '1')
  await ask('set', 'arcadia:session:rooms:old', 'theirs')
  await ask('sadd', 'arcadia:matchmaking:queue', 'old:tab')
  const keys = [`session:${playerId}`, 'room:old', 'session:rooms:old', 'matchmaking:queue']
  const contents = () => Promise.all(keys.map(key => ask('eval', "return redis.sha1hex(redis.call('dump', KEYS[1]) or '')", '1', `arcadia:${key}`)))
  const before = await contents()
  // Logins come last in a sweep, and the first sweep may have begun earlier.
  const fence = await ask('hget', 'arcadia:mirror:applied', 'cluster')
  for (const orphan of ['arcadia:session:first', 'arcadia:session:second']) {
    await ask('hset', orphan, 'ours', '1', 'fence', `${fence}:1`)
    await until('a sweep', async () => (await ask('hexists', orphan, 'ours')) === '0')
  }
  assert.deepEqual(await contents(), before)

  await node.terminate()
  node.env.MIRROR_TAKEOVER = 'true'
  await node.start()
  await until('all of them to be replaced', async () => (await contents()).every((it, at) => it !== before[at]))
})

test('reports of another program are closed and deleted only with explicit periods', async t => {
  const database = await startPostgres()
  const node = await devNode(database.env).start()
  t.after(() => (closeAll(), node.kill().then(() => database.server.stop())))
  const [ann] = await begin(await twoPlayers([node.url]))
  await ann.ask('submitPlayerSelection', { player: ann.id, type: 'surrender' })
  const states = () => database.sql("select string_agg(case when ended_at is null then 'open' else 'ended' end, ' ' order by ended_at) from battle_records")
  await until('the report', async () => (await states()) === 'ended' && /_reports_pending\S* 0$/m.test(await node.freshMetrics()))
  await node.terminate()
  await database.sql(`update battle_records set started_at = started_at - interval '30 days', ended_at = ended_at - interval '30 days';
    insert into battle_records (player_a_id, player_a_name, player_b_id, player_b_name, battle_result, end_reason, started_at, metadata)
    select player_a_id, 'A', player_b_id, 'B', 'abandoned', 'disconnect', started_at, metadata from battle_records`)
  for (const [settings, left] of [[{}, 'open'], [{ BATTLE_ABANDONED_AFTER: '24h' }, 'ended'], [{ BATTLE_REPORT_RETENTION: '7d' }, '']]) {
    Object.assign(node.env, settings)
    await node.start()
    await until(`the sweep to leave "${left}"`, async () => (await states()) === left)
    await node.terminate()
    await database.sql("update battle_records set ended_at = started_at + interval '1 minute' where ended_at is not null")
  }
})
