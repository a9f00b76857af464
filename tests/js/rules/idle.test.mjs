// Correspondence battles that have left memory. That takes 10 s, so the tests run at once.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { clusterNodes, Node, serverv2, startCluster, startServer } from '../server.mjs'
import { startPostgres, startRedis } from '../services.mjs'
import { eventually, until } from '../wait.mjs'
import { byMail, invite, lettersPack, rest, STEADY, unloaded, Writer, writers } from './letters.mjs'

/** A battle stays in memory if its deadline is less than 20 s away. */
const ruleSets = { short: `abort_unplayed = false\n${byMail('turn = "30s"\ntimeout = "lose"')}` }

after(closeAll)

/** Starts one node for a test. @param {import('node:test').TestContext} t */
async function nodeFor(t, env = {}) {
  const { node, stop } = await startServer({ PACKS_DIR: lettersPack({ ruleSets }), ...env })
  t.after(stop)
  return node
}

describe('an idle battle', { concurrency: true }, () => {
  test('survives new rules and the death of all nodes, as does a loaded one', async t => {
    const dir = lettersPack()
    const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: dir })
    t.after(stop)
    const [ann, bob] = await writers(nodes[0], nodes[1])
    const [idle, loaded] = [await invite(ann, bob), await invite(ann, bob)]
    const { invitation } = await ann.ok('requestCorrespondence', { invite: true })
    await ann.write(idle, 'one')
    await ann.open(loaded)
    await unloaded(nodes[0], idle)
    lettersPack({ version: 2, dir })
    await nodes[0].cli('cluster', 'activate-pack', 'letters')
    const before = await bob.listed(idle)
    await ann.choose('last words')
    await Promise.all(nodes.map(node => node.kill()))
    await Promise.all(nodes.map(node => node.start()))

    const back = await eventually('a login', () => Writer.at(nodes[2], bob.account))
    const { isYourTurn, msLeft } = await back.listed(idle)
    assert.ok(isYourTurn && Math.abs(msLeft - before.msLeft) < 600_000)
    const { version, words } = await back.open(idle)
    assert.deepEqual([version, words], [1, ['one']])
    await back.choose('win')
    assert.deepEqual(await back.result(idle), [bob.id, 'said so'])
    assert.deepEqual((await back.open(loaded)).words, ['last words'])
    assert.equal((await back.open((await back.ok('requestCorrespondence', { invitation })).roomId)).version, 2)
    await unloaded(nodes[0], loaded)
  })

  test('is lost on time without anyone opening it, and can be read afterwards', async t => {
    const node = await nodeFor(t)
    const [ann, bob] = await writers(node, node)
    const [roomId, watched] = [await invite(ann, bob, 'short'), await invite(ann, bob)]
    await ann.write(roomId, 'one')
    await unloaded(node, roomId)
    const cy = await Writer.at(node)
    await cy.ok('joinSpectateBattle', { battleRoomId: watched })
    await cy.hears('BATTLE_START')
    assert.deepEqual(await ann.result(roomId), [ann.id, 'total_time_timeout'])
    await unloaded(node, roomId)
    await bob.ok('openBattle', { roomId })
    assert.deepEqual((await bob.hears('BATTLE_END')).data, { winner: ann.id, reason: 'total_time_timeout' })
    await ann.write(watched, 'seen')
    await cy.sees('seen')
  })

  test('is not lost on time for a day after a restore', async t => {
    const [node] = await clusterNodes()
    const { JWT_SECRET, CLUSTER_SECRET, BIND_HOST } = node.env
    const old = await nodeFor(t, { JWT_SECRET })
    const [ann, bob] = await writers(old, old)
    const roomId = await invite(ann, bob, 'short')
    await ann.write(roomId, 'one')
    await unloaded(old, roomId)
    const [file, dir] = [join(temporary(), 'backup'), temporary()]
    await old.cli('backup', '--to', file)
    await serverv2('restore', '--from', file, '--data-dir', dir, '--node-id', '1')
    const restored = await new Node(['run', '--port', '0', '--data-dir', dir], { JWT_SECRET, CLUSTER_SECRET, BIND_HOST, NODE_ID: '1', PEER_BIND: node.env.PEER_BIND }).start()
    t.after(() => restored.kill())

    const [her, him] = [await Writer.at(restored, ann.account), await Writer.at(restored, bob.account)]
    assert.ok((await him.listed(roomId)).msLeft > 23 * 3_600_000)
    await her.open(roomId)
    const hisTime = async () => (await her.ok('getAllPlayerTimerStates'))[1].remainingTurnTime
    await until('the old deadline to pass', async () => (await hisTime()) > 23 * 3_600)
    await him.write(roomId, 'win')
    assert.deepEqual(await him.result(roomId), [bob.id, 'said so'])
  })

  test('is exported, and forfeited by an erasure that leaves nothing of the player', async t => {
    const node = await nodeFor(t)
    const guest = (await rest(node, '/auth/create-guest', { json: { token: true } })).data
    await rest(node, '/auth/update-player-name', { method: 'PUT', token: guest.auth.accessToken, json: { playerId: guest.playerId, name: 'Planted Name' } })
    const [ann, bob] = [await Writer.at(node, guest), await Writer.at(node)]
    const [ended, running] = [await invite(ann, bob), await invite(ann, bob)]
    await ann.ok('requestCorrespondence', { invite: true })
    await ann.write(running, 'planted-word')
    await bob.write(running, 'two')
    await ann.write(running, 'three')
    await ann.write(ended, 'win')
    await unloaded(node, running)
    assert.equal((await bob.listed(running)).opponentName, 'Planted Name')
    const data = await rest(node, `/players/${ann.id}/data`, ann)
    const { battles, tickets } = (data.data ?? data).correspondence
    assert.deepEqual([battles.map(it => it.roomId), tickets.length], [[running, ended], 1])
    assert.deepEqual((data.data ?? data).results.map(it => it.roomId), [ended])

    await node.cli('player', 'erase', ann.id, '--id', '--yes')
    await node.cli('erasure', 'scrub')
    const shown = JSON.stringify([await bob.ok('getCorrespondence'), await rest(node, '/battles')])
    const files = await eventually('the files', () =>
      readdirSync(node.dir, { recursive: true, withFileTypes: true }).filter(it => it.isFile()).map(it => readFileSync(join(it.parentPath, it.name), 'latin1')))
    assert.deepEqual(['Planted Name', 'planted-word', ann.id].filter(text => [shown, ...files].some(it => it.includes(text))), [])
    assert.deepEqual((await node.operate('player', 'show', bob.id)).battles.map(it => it.result).sort(), ['lost', 'won'])
  })

  test('keeps its guests from expiring', async t => {
    const node = await nodeFor(t, { GUEST_EXPIRES_IN: '3s' })
    // On a stalled host, a guest may expire before they connect.
    const [ann, bob, cy] = await eventually('three guests', () => writers(node, node, node))
    const roomId = await invite(ann, bob)
    for (const player of [ann, bob]) player.close()
    await unloaded(node, roomId)
    cy.close()
    await until('another guest to expire', async () => (await rest(node, `/players/${cy.id}`)).status === 404)
    await (await Writer.at(node, ann.account)).write(roomId, 'one')
  })

  test('is in the Redis mirror only while it is loaded, and its report and ratings reach PostgreSQL', async t => {
    const [redis, postgres] = await Promise.all([startRedis(), startPostgres()])
    const node = await nodeFor(t, { ...redis.env, ...postgres.env })
    t.after(() => Promise.all([redis.server.stop(), postgres.server.stop()]))
    const [ann, bob] = await writers(node, node)
    await ann.ok('requestCorrespondence', { ruleSetId: 'days' })
    const { roomId } = await bob.ok('requestCorrespondence', { ruleSetId: 'days' })
    const field = async name => (await redis.call('hget', `arcadia:room:${roomId}`, name)).stdout.trim()
    await ann.write(roomId, 'one')
    await until('the room', async () => (await field('status')) === 'active')
    await until('no room', async () => (await field('status')) === '')
    await bob.open(roomId)
    await until('the state', async () => (await field('battleState')).includes('"one"'))
    assert.deepEqual(JSON.parse(await field('players')), [ann.id, bob.id])
    await bob.choose('win')
    await until('the report', async () => JSON.stringify(await rest(node, '/battles')).includes('"win"'))
    await until('the rating', async () => (await node.operate('player', 'show', bob.id)).ratings[0]?.rating === 1216)
  })
})
