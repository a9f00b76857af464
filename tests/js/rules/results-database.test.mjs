// Results and logins across an outage of PostgreSQL, and across a restore.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'

import { backend, battle, logIn, start, startReceiver, user } from '../backend.mjs'
import { closeAll } from '../player.mjs'
import { run as execute, temporary } from '../programs.mjs'
import { clusterNodes, Node, serverv2 } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { until } from '../wait.mjs'
import { lettersPack, STEADY, Writer } from './letters.mjs'

afterEach(closeAll)

/** Starts a database, a receiver and a node. `run` starts another node. @param {import('node:test').TestContext} t */
async function setUp(t) {
  const [database, hooks, [{ env: member }]] = [await startPostgres(), await startReceiver(), await clusterNodes()]
  const { PEERS: _, ...alone } = member
  const env = { ...alone, ...STEADY, ...hooks.env, ...database.env, PACKS_DIR: lettersPack() }
  t.after(() => (hooks.stop(), database.server.stop()))
  const run = (/** @type {string} */ dir) => {
    const node = new Node(['run', '--port', '0', '--data-dir', dir], env)
    t.after(() => node.kill())
    return node.start()
  }
  return { database, hooks, run, node: await run(temporary()) }
}

test('a player with a token moves while the database is down', async t => {
  const { database, node } = await setUp(t)
  const [ann, bob] = [await user(node, 'ann'), await Writer.at(node)]
  const roomId = await start(node, [ann, bob])
  // The node forgets who has connected recently.
  await node.terminate()
  await database.server.stop()
  await node.start()
  await (await user(node, 'ann')).write(roomId, 'one')
  await (await Writer.at(node, bob.account)).write(roomId, 'two')
})

test('a restore keeps the results and users that the database has, and says whose turn it is', async t => {
  const { database, hooks, node, run } = await setUp(t)
  const [ann, bob] = [await user(node, 'ann'), await user(node, 'bob')]
  const [ended, waiting] = [await start(node, [ann, bob]), await start(node, [bob, ann])]
  await ann.write(ended, 'one')
  await hooks.next('turn.started', waiting)
  const [file, dir] = [join(temporary(), 'backup'), temporary()]
  await node.cli('backup', '--to', file)
  await bob.write(ended, 'win')
  const late = await user(node, 'late')
  const lost = await start(node, [late, ann], 'live')
  await until('its start in the database', async () => (await backend(node, `/battles/${lost}/report`)).status === 200)
  const stored = 'select elo_rating from player_elo_ratings, battle_records where ended_at is not null order by 1'
  const query = async () => (await execute('psql', [database.env.DATABASE_URL, '-Atc', stored])).stdout
  await until('the result and both ratings in the database', async () => (await query()) === '1184\n1216\n')
  await node.terminate()

  await serverv2('restore', '--from', file, '--data-dir', dir, '--node-id', '1')
  const restored = await run(dir)
  const { result } = await battle(restored, ended, it => it.result)
  assert.deepEqual([result.winner.id, result.reason], [bob.id, 'said so'])
  const { ratings } = await restored.operate('player', 'show', '--id', bob.id)
  assert.deepEqual([ratings.map(({ rating }) => rating), (await logIn(restored, 'late')).data.playerId], [[1216], late.id])
  assert.equal((await backend(restored, `/battles/${lost}`)).code, 'BATTLE_NOT_FOUND')
  assert.ok(Date.parse((await hooks.next('cluster.restored')).graceUntil) > Date.now())
  assert.equal((await hooks.next('turn.started', waiting, 2)).player.id, bob.id)

  // Their only ratings are newer than the backup.
  const him = await Writer.at(restored, bob.account)
  await him.write(waiting, 'win')
  await him.result(waiting)
  assert.equal((await restored.operate('player', 'show', '--id', bob.id)).ratings[0].rating, 1231)
})
