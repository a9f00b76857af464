// What outlives a restore or a recovery, and which cluster may write to the database.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { test } from 'node:test'

import { io } from 'socket.io-client'

import { backend, battle, logIn, start, user } from '../backend.mjs'
import { temporary } from '../programs.mjs'
import { Node, serverv2 } from '../server.mjs'
import { until } from '../wait.mjs'
import { rest } from './letters.mjs'
import { startStudio } from './studio.mjs'

/** @param {{ url: string }} node @param {...string} names */
const users = (node, ...names) => Promise.all(names.map(name => user(node, name)))

/** @param {import('../server.mjs').Node} node @param {RegExp} why */
const refuses = (node, why) => assert.rejects(node.start(), why)

test('a result names those who lost on time, and is told while the database is away', async t => {
  const { node, proxy, hooks } = await startStudio(t)
  const roomId = await start(node, await users(node, 'ann', 'bob', 'cy'), 'quick')
  proxy.setOpen(false)
  const { result, reportId } = await battle(node, roomId, it => it.result)
  assert.deepEqual([result.seats.map(it => it.status), result.isFinal], [['timed_out', 'timed_out', 'played'], false])
  assert.deepEqual((await rest(node, `/battles/${reportId}`)).result.seats, result.seats)
  assert.equal((await hooks.next('battle.ended', roomId)).isFinal, false)
  const final = async () => (await backend(node, '/results?onlyFinal=true')).data.battles.length
  assert.deepEqual([await final(), (await backend(node, '/results?after=x')).status], [0, 400])
  assert.match(await node.freshMetrics(), /^serverv2_cluster_battle_results_pending\S* 1$/m)
  proxy.setOpen(true)
  await until('a final result', final)
  assert.match(await node.cli('battle', 'results'), /has won: total_time_timeout.*(\n.*: timed_out *){2}/)
})

test('a restore keeps later bans, blocks, logouts and erasures', async t => {
  const { node, database, backUp, restore, takeover } = await startStudio(t)
  const [ann, bob, cy, dee] = await users(node, 'ann', 'bob', 'cy', 'dee', 'eve')
  await node.cli('ban', 'player', 'external:eve', '--reason', 'a mistake')
  const file = await backUp(node)
  const roomId = await start(node, [cy, dee])
  await cy.write(roomId, 'win')
  await battle(node, roomId, it => it.result?.isFinal)
  await node.cli('ban', 'lift-player', 'external:eve')
  await node.cli('ban', 'player', 'external:cy', '--reason', 'engine')
  await node.cli('player', 'erase', 'external:cy', '--yes')
  await node.cli('player', 'block', 'external:dee', 'external:ann')
  await rest(node, '/auth/logout', { token: ann.token, json: {} })
  await backend(node, '/players/logout', { players: [{ id: bob.id }] })
  await until('the last change', () => database.sql(`select key from serverv2.requests where key = 'logins ${bob.id}'`))

  const restored = await (await restore(file, await takeover())).start()
  await until('the old cluster to stop', () => node.hasEnded)
  const isValid = async ({ id, token }) => (await rest(restored, `/players/${id}/correspondence`, { token })).status === 200
  assert.deepEqual(await Promise.all([ann, bob, cy, dee].map(isValid)), [false, false, false, true])
  assert.deepEqual([(await logIn(restored, 'cy')).status, (await logIn(restored, 'eve')).status], [403, 200])
  assert.ok((await restored.cli('player', 'show', 'external:dee', '--json')).includes(ann.id))
  const { data } = await backend(restored, `/battles/${roomId}`)
  assert.deepEqual(data.result.places.map(it => it.result), ['won', 'lost'])
  const stored = await database.sql("select r::text || encode(record, 'escape') from serverv2.battle_results r")
  assert.deepEqual([cy, dee].map(it => (stored + JSON.stringify(data)).includes(it.id)), [false, true])
  await refuses(node, /belongs to another cluster/)
})

test('a copy beside the live cluster only rehearses', async t => {
  const { node, database, hooks, backUp, restore } = await startStudio(t)
  const roomId = await start(node, await users(node, 'ann', 'bob'))
  const file = await backUp(node)
  assert.match((await serverv2('restore', '--check', '--from', file)).stdout, /correspondence battles: 1/)
  const copy = await restore(file)
  await refuses(copy, /belongs to another cluster/)

  copy.env.REHEARSAL = 'true'
  await (await user(await copy.start(), 'ann')).write(roomId, 'win')
  await battle(copy, roomId, it => it.result)
  assert.equal((await rest(copy, '/auth/create-guest', { json: {} })).status, 503)
  await assert.rejects(backUp(copy), /rehearses a restore/)
  await copy.terminate()
  assert.equal(await database.sql('select 1 from serverv2.battle_results union select 1 from player_elo_ratings'), '')
  assert.deepEqual([hooks.all('battle.ended', roomId), hooks.all('cluster.restored')], [[], []])

  await node.kill()
  copy.env.REHEARSAL = 'false'
  node.env.REHEARSAL = 'true'
  await refuses(copy, /was used for a rehearsal/)
  await refuses(node, /a rehearsal needs/)
})

test('a live cluster takes its database back from a copy that started during an outage', async t => {
  const { node, database, hooks, backUp, restore } = await startStudio(t)
  const [ann, bob] = await users(node, 'ann', 'bob')
  const roomId = await start(node, [ann, bob], 'brief')
  const file = await backUp(node)
  await node.kill()
  const copy = await (await restore(file)).start()
  const beats = new Set()
  await until('heartbeats for longer than the time to get ready', async () => beats.add(await database.sql("select kind from serverv2.requests where key = 'heartbeat'")).size > 7)
  assert.deepEqual([(await backend(copy, `/battles/${roomId}`)).data.result, hooks.all('battle.ended', roomId)], [null, []])
  await node.start()
  await until('the copy to stop', () => copy.hasEnded)
  await battle(node, roomId, it => it.result?.isFinal)
  await refuses(copy, /belongs to another cluster/)
})

test('an unused copy does not keep the database from a cluster that had not claimed it', async t => {
  const { node, database, backUp, restore } = await startStudio(t)
  const file = await backUp(node)
  await node.kill()
  // Nodes of 0.5.0 write none of these rows.
  await database.sql("delete from serverv2.requests where scope = 'epoch'")
  const copy = await (await restore(file)).start()
  await once(io(copy.url, { transports: ['websocket'], reconnection: false }), 'connect_error')
  await node.start()
  await until('the copy to stop', () => copy.hasEnded)
})

test('a copy of a data directory stops beside its original', async t => {
  const { node } = await startStudio(t)
  const copy = new Node(['run', '--port', '0', '--data-dir', temporary()], { ...node.env, PEER_BIND: '127.0.0.1:0' })
  t.after(() => copy.kill())
  await node.terminate()
  cpSync(node.dir, copy.dir, { recursive: true })
  await node.start()
  await (await copy.start()).logged(/is a copy of a node that is running/)
  await until('the copy to stop', () => copy.hasEnded)
  assert.equal((await logIn(node, 'ann')).status, 200)
})

test('a copy refuses to serve while the live cluster is cut off from the database', async t => {
  const { node, database, proxy, hooks, backUp, restore } = await startStudio(t)
  const copy = await restore(await backUp(node), database.env)
  proxy.setOpen(false)
  await refuses(copy, /belongs to another cluster/)
  proxy.setOpen(true)
  await until('a login', async () => (await logIn(node, 'ann')).status === 200)
  assert.deepEqual(hooks.all('cluster.restored'), [])
})

test('a cluster that returns leaves the database to a restored one that has been used', async t => {
  const { node, database, proxy, backUp, restore } = await startStudio(t)
  await users(node, 'ann')
  const file = await backUp(node)
  const [copy, restored] = [await restore(file, database.env), await restore(file, database.env)]
  await refuses(copy, /belongs to another cluster/)
  proxy.setOpen(false)
  process.kill(node.pid, 'SIGSTOP')
  await refuses(copy, /belongs to another cluster/)
  await (await restored.start()).cli('ban', 'player', 'external:ann', '--reason', 'engine')
  await until('the ban', () => database.sql("select key from serverv2.requests where key like 'ban %'"))
  proxy.setOpen(true)
  process.kill(node.pid, 'SIGCONT')
  await until('the old cluster to stop', () => node.hasEnded)
  assert.equal((await logIn(restored, 'cy')).status, 200)
})

test('results that the database has lost are written again', async t => {
  const { node, database } = await startStudio(t)
  const [ann, bob] = await users(node, 'ann', 'bob')
  for (const count of ['1', '2']) {
    await database.sql('delete from serverv2.battle_results')
    const roomId = await start(node, [ann, bob])
    await ann.write(roomId, 'win')
    await battle(node, roomId, it => it.result?.isFinal)
    assert.equal(await database.sql('select count(*) from serverv2.battle_results'), count)
  }
})

test('protections that the database has lost are written again', async t => {
  const { node, database } = await startStudio(t)
  await until('the first check', () => database.sql("select key from serverv2.requests where key = 'complete'"))
  const [ann, bob] = await users(node, 'ann', 'bob', 'cy')
  await node.cli('ban', 'player', 'external:cy', '--reason', 'engine')
  await node.cli('player', 'block', 'external:bob', 'external:ann')
  await rest(node, '/auth/logout', { token: ann.token, json: {} })
  await rest(node, '/auth/create-guest', { json: { token: true } })
  await backend(node, '/players/logout', { players: [{ id: bob.id }] })
  const stored = () => database.sql("select key from serverv2.requests where scope = 'protection' order by key")
  await until('the last change', async () => (await stored()).includes(`logins ${bob.id}`))
  const before = await stored()
  assert.deepEqual([...new Set(before.match(/^\w+/gm))], ['ban', 'block', 'guest', 'logins', 'logout'])
  await database.sql("delete from serverv2.requests where scope = 'protection'; update serverv2.requests set kind = repeat('0', 20) where key = 'complete'")
  await until('all of them', () => stored().then(now => before.split('\n').every(it => now.includes(it))))
})

test('results outlive a restore although their table is missing, and move there later', async t => {
  const { node, database, backUp, restore, takeover } = await startStudio(t)
  await database.sql('drop table serverv2.battle_results')
  const [ann, bob] = await users(node, 'ann', 'bob')
  const file = await backUp(node)
  const roomId = await start(node, [ann, bob])
  await ann.write(roomId, 'win')
  const { result } = await battle(node, roomId, it => it.result?.isFinal)
  await node.cli('player', 'erase', 'external:bob', '--yes')
  assert.ok(!(await database.sql("select kind || encode(player, 'escape') from serverv2.requests")).includes(bob.id))

  const asOwner = { DATABASE_URL: database.env.DATABASE_URL.replace('game@', 'owner@') }
  const restored = await (await restore(file, { ...(await takeover()), ...asOwner })).start()
  assert.deepEqual((await battle(restored, roomId, it => it.result?.isFinal)).result.seats[0], result.seats[0])
  assert.equal(await database.sql("select room_id from serverv2.battle_results union all select key from serverv2.requests where scope = 'result'"), roomId)
})

test('a backup from before the upgrade keeps later results and bans', async t => {
  const { node, database, backUp, restore, takeover } = await startStudio(t, { SERVERV2_PRETEND_LEVEL: '15', NODE_GONE_AFTER_MS: '4000' })
  const roomId = await start(node, await users(node, 'ann', 'bob'))
  const file = await backUp(node)
  await user(node, 'cy')
  await node.cli('ban', 'player', 'external:cy', '--reason', 'before the upgrade')
  await node.terminate()
  node.env.SERVERV2_PRETEND_LEVEL = ''
  await (await node.start()).cli('cluster', 'upgrade')
  await (await user(node, 'ann')).write(roomId, 'win')
  const { result } = await battle(node, roomId, it => it.result?.isFinal)
  await node.cli('ban', 'player', 'external:bob', '--reason', 'engine')
  await until('the bans', async () => (await database.sql("select count(*) from serverv2.requests where key like 'ban %'")) === '2')

  const restored = await (await restore(file, { ...(await takeover()), SERVERV2_PRETEND_LEVEL: '' })).start()
  assert.deepEqual((await battle(restored, roomId, it => it.result?.isFinal)).result, result)
  assert.deepEqual([(await logIn(restored, 'bob')).status, (await logIn(restored, 'cy')).status], [403, 403])
})

test('nodes join a recovered cluster whose snapshot is from before the recovery', async t => {
  const { node, hooks, grow, takeover } = await startStudio(t)
  // This takes a snapshot, and purges the Raft log.
  await node.cli('erasure', 'scrub')
  await node.logged(/removed erased data/)
  await node.terminate()
  await node.cli('cluster', 'recover', '--lose-the-others', '--yes')
  Object.assign(node.env, await takeover())
  const nodes = await grow(await node.start())
  assert.equal((await logIn(nodes[2], 'ann')).status, 200)
  await hooks.next('cluster.restored')
})
