// A new cluster on a database that another has used.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { backend, battle, logIn, start, user } from '../backend.mjs'
import { checkConfig } from '../config-check.mjs'
import { clusterNodes, writePack } from '../server.mjs'
import { until } from '../wait.mjs'
import { rest } from './letters.mjs'
import { startStudio } from './studio.mjs'

const REFUSAL = /has none of that cluster's data/

test('an empty node leaves the database to the cluster that is stopped', async t => {
  const { node, database, create, takeover } = await startStudio(t)
  await user(node, 'ann')
  await node.terminate()
  await database.sql("update serverv2.requests set at = now() - interval '1 day' where key = 'heartbeat'")
  const rows = () => database.sql('select * from serverv2.requests order by scope, key')
  const [before, empty, { DATABASE_TAKEOVER: holder }] = [await rows(), await create(), await takeover()]
  await assert.rejects(checkConfig(empty, { isDev: false }), new RegExp(`DATABASE_TAKEOVER=${holder}`))
  assert.match(await checkConfig(node, { isDev: false }), /^the settings are valid/)
  await assert.rejects(empty.start(), new RegExp(`DATABASE_TAKEOVER=${holder}`))
  empty.env.DATABASE_TAKEOVER = 'f'.repeat(32)
  await assert.rejects(empty.start(), REFUSAL)
  assert.equal(await rows(), before)

  // Nodes of 0.5.0 write none of these rows.
  await database.sql("delete from serverv2.requests where scope = 'epoch'")
  await assert.rejects(empty.start(), REFUSAL)
  assert.equal((await logIn(await node.start(), 'ann')).status, 200)
})

for (const isRecorded of [true, false]) {
  test(`ratings stay with their game in a new cluster that begins with another, ${isRecorded ? 'with' : 'without'} the database's record`, async t => {
    const { node, database, create, takeover } = await startStudio(t)
    const [ann, letters] = [await user(node, 'ann'), node.env.PACKS_DIR]
    await node.terminate()
    const rate = (/** @type {string} */ ruleSet, /** @type {number} */ rating) =>
      database.sql(`insert into player_elo_ratings (player_id, rule_set_id, elo_rating) values ('${ann.id}', '${ruleSet}', ${rating})`)
    await Promise.all([rate('casual_standard_ruleset', 1300), rate('dice/casual_standard_ruleset', 1100)])
    if (!isRecorded) await database.sql("delete from serverv2.requests where key = 'first game'")
    const dice = writePack('dice', 'export default { start: () => ({}), choices: () => [1], choose() {}, end: () => ({ winner: 0 }) }')
    const next = await (await create([], { PACKS_DIR: isRecorded ? dice : '', ...(await takeover()) })).start()
    await next.cli('deploy', dice, letters)
    const ratingIn = async (/** @type {string} */ game) => (await rest(next, `/elo/player/${ann.id}?game=${game}`)).data.map(it => it.elo_rating)
    assert.deepEqual([await ratingIn('letters'), await ratingIn('dice')], [[1300], [1100]])
  })
}

test('a new cluster that is told to take over keeps bans, blocks, logouts, protected guests, users and results', async t => {
  const { node, database, takeover } = await startStudio(t)
  const [ann, bob, cy, dee] = await Promise.all(['ann', 'bob', 'cy', 'dee'].map(name => user(node, name)))
  const roomId = await start(node, [cy, dee])
  await cy.write(roomId, 'win')
  const { result } = await battle(node, roomId, it => it.result?.isFinal)
  const guest = (await rest(node, '/auth/create-guest', { json: { token: true } })).data
  await node.cli('ban', 'player', 'external:cy', '--reason', 'engine')
  await node.cli('player', 'block', 'external:dee', 'external:ann')
  await rest(node, '/auth/logout', { token: ann.token, json: {} })
  await backend(node, '/players/logout', { players: [{ id: bob.id }] })
  await until('the last change', () => database.sql(`select key from serverv2.requests where key = 'logins ${bob.id}'`))
  await node.kill()

  const { NODE_ID: _id, PEERS: _peers, PEER_BIND: _bind, ...shared } = node.env
  const nodes = await clusterNodes({ ...shared, ...(await takeover()) })
  t.after(() => Promise.all(nodes.map(it => it.kill())))
  for (const fresh of await Promise.all(nodes.map(it => it.start()))) {
    const isValid = async ({ id, token }) => (await rest(fresh, `/players/${id}/correspondence`, { token })).status === 200
    assert.deepEqual(await Promise.all([ann, bob, dee].map(isValid)), [false, false, true])
    for (const id of [guest.playerId, dee.id]) assert.equal((await rest(fresh, `/auth/check-player/${id}`)).data.requiresAuth, true)
  }
  assert.ok((await nodes[0].cli('player', 'show', 'external:dee', '--json')).includes(ann.id))
  assert.deepEqual([(await logIn(nodes[1], 'cy')).status, (await logIn(nodes[1], 'dee')).data.playerId], [403, dee.id])
  assert.deepEqual((await backend(nodes[2], `/battles/${roomId}`)).data.result.seats, result.seats)
  await assert.rejects(node.start(), /belongs to another cluster/)
})

test('the database keeps protections while they are in force, also those that 0.6.0 has stored', async t => {
  const { node, database } = await startStudio(t)
  const [ann, bob] = await Promise.all(['ann', 'bob'].map(name => user(node, name)))
  await node.cli('ban', 'player', 'external:ann', '--reason', 'engine')
  await node.cli('ban', 'player', 'external:bob', '--reason', 'a mistake')
  await node.cli('ban', 'lift-player', 'external:bob')
  await rest(node, '/auth/logout', { token: bob.token, json: {} })
  const daysLeft = key => database.sql(`select case when isfinite(at) then round(extract(epoch from at - now()) / 86400)::text else 'all' end from serverv2.requests where key like '${key}'`)
  const areKept = async () => (await Promise.all([`ban ${ann.id}`, `ban ${bob.id}`].map(daysLeft))).join() === 'all,30' && Number(await daysLeft('logout %')) > 360
  await until('the new rows', areKept)
  await database.sql(`update serverv2.requests set at = now() + interval '30 days' where scope = 'protection';
    delete from serverv2.requests where scope = 'external id'; update serverv2.requests set player = '' where key = 'complete'`)
  await until('the old rows', areKept)
  await until('the links', async () => (await database.sql("select count(*) from serverv2.requests where scope = 'external id'")) === '2')
})
