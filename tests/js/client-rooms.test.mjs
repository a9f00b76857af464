// The npm client in private rooms and as a spectator, with clocks, ratings and forms.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { isForm, leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from '../../web/client/client.js'
import { Client, closeClients } from './npm-client.mjs'
import { PATIENT, startCluster, startServer } from './server.mjs'
import { until } from './wait.mjs'

let server
before(async () => (server = await startServer(PATIENT)))
afterEach(closeClients)
after(() => server?.stop())

/** Waits until a condition holds. Its source is its name. @param {() => unknown} condition */
const holds = condition => until(String(condition), condition)

/** Returns a host, a second player and a spectator in one room. */
async function inRoom(url = server.url) {
  const [ann, bob, cy] = [await Client.create(url), await Client.create(url), await Client.create(url)]
  const { roomCode } = (await ann.createRoom()).config
  await bob.joinRoom(roomCode)
  await cy.joinRoom(roomCode, { spectator: true })
  return [ann, bob, cy]
}

/** Starts the room's battle, and waits for its first decision. */
async function start(host, other) {
  await holds(() => host.room.status === 'waiting')
  host.offers = []
  other.offers = []
  await other.setReady(other.team)
  await host.startBattle(host.team)
  await holds(() => host.offers.length > 0 && other.offers.length > 0)
}

/** Plays the open turn without damage, and waits until the spectator has seen the next one begin. */
async function playTurn(players, spectator) {
  const turn = players[0].state.currentTurn
  const counts = players.map(({ offers }) => offers.length)
  for (const player of players) await player.choose(player.offers.at(-1).find(({ type }) => type === 'switch-pet'))
  await holds(() => players.every(({ offers }, seat) => offers.length > counts[seat]) && spectator.state.currentTurn > turn)
}

test('the host is ready only after `setHostReady`, so a program that starts as soon as anyone is ready still works', async () => {
  const [ann, bob] = await inRoom()
  const isHostReady = async () => (await bob.findRoom(bob.room.config.roomCode)).players[0].isReady
  await ann.setReady(ann.team)
  assert.equal(await isHostReady(), false)
  await ann.setHostReady(ann.team)
  assert.equal(await isHostReady(), true)
  await ann.clearReady()
  assert.equal(await isHostReady(), false)
})

test('a room with `autoStart` starts its battle with the seats that were chosen', async () => {
  const [ann, bob] = [await Client.create(server.url), await Client.create(server.url)]
  await bob.joinRoom((await ann.createRoom({ autoStart: true })).config.roomCode)
  await ann.setHostReady(ann.team)
  await assert.rejects(bob.chooseSeat(0), { code: 'SEAT_TAKEN' })
  await assert.rejects(bob.chooseSeat(1, ann.playerId), { code: 'NOT_HOST' })
  await ann.chooseSeat(0, bob.playerId)
  assert.deepEqual(ann.room.players.map(({ seat, isReady }) => [seat, isReady]), [[1, false], [0, false]])
  await ann.setHostReady(ann.team)
  await bob.setReady(bob.team)
  await holds(() => bob.status.seat === 0 && ann.status.seat === 1)
})

test('a room has a battle and a rematch, which its spectator watches', async () => {
  const all = await inRoom()
  const [ann, bob, cy] = all
  for (const [round, [loser, winner]] of [[ann, bob], [bob, ann]].entries()) {
    await start(ann, bob)
    await holds(() => cy.watching)
    const id = ann.room.battleRoomId
    assert.deepEqual(all.map(({ battles }) => battles.slice(round)), ['player', 'player', 'spectator'].map(role => [{ id, role }]))
    await playTurn([ann, bob], cy)
    await loser.surrender()
    await holds(() => all.every(({ ends }) => ends.length > round))
    for (const { ends } of all) assert.deepEqual(ends.slice(round), [{ winner: winner.playerId, reason: 'surrender' }])
  }
  assert.deepEqual(cy.offers, [])
})

test('the members of a room resume after a reload', async () => {
  const members = await inRoom()
  await start(members[0], members[1])
  const id = members[0].battle.id
  const all = []
  for (const member of members) all.push(await member.reload())
  const [ann, bob, cy] = all
  await holds(() => ann.offers.length > 0 && bob.offers.length > 0)
  assert.deepEqual(all.map(it => [it.room.battleRoomId, it.fighting, it.watching]), [[id, true, false], [id, true, false], [id, false, true]])
  await playTurn([ann, bob], cy)
  for (const { battle, battles } of all) assert.deepEqual([battle.id, battles.length], [id, 1])
})

test('members who were offline at the end of a battle learn its result', async () => {
  const [ann, bob, cy] = await inRoom()
  await start(ann, bob)
  await holds(() => cy.watching)
  bob.goOffline()
  cy.goOffline()
  await ann.surrender()
  await holds(() => ann.room.status === 'waiting')
  for (const guest of [bob, cy]) {
    guest.goOnline()
    await guest.connect()
    await holds(() => guest.ends.length > 0)
    assert.deepEqual([guest.ends, guest.room.status], [[{ winner: bob.playerId, reason: 'surrender' }], 'waiting'])
  }
})

test('a room and its battle survive the death of their node', async t => {
  const { nodes, stop } = await startCluster(PATIENT)
  t.after(stop)
  const all = await inRoom(nodes.map(({ url }) => url))
  const [ann, bob, cy] = all
  await start(ann, bob)
  await holds(() => cy.watching)
  await nodes[0].kill()
  await ann.surrender()
  await holds(() => all.every(({ ends, room }) => ends.length > 0 && room.status === 'waiting'))
  for (const { ends } of all) assert.deepEqual(ends, [{ winner: bob.playerId, reason: 'surrender' }])
  await start(ann, bob)
})

test('a host manages the room', async () => {
  const [ann, bob, cy] = await inRoom()
  const { roomCode } = ann.room.config
  assert.equal((await bob.joinRoom(roomCode)).id, ann.room.id)
  await assert.rejects(bob.setReady(), { code: 'INVALID_TEAM' })
  await bob.setReady(bob.team)
  await bob.clearReady()
  await assert.rejects(ann.startBattle(ann.team), { code: 'INVALID_STATE' })
  await bob.switchToSpectator()
  await cy.switchToPlayer(cy.team)
  await ann.kick(bob.playerId)
  await ann.configureRoom({ password: 'sesame', ruleSetId: 'competitive_ruleset' })
  await ann.transferHost(cy.playerId)
  await ann.leaveRoom()
  await ann.leaveRoom()
  await holds(() => !bob.room)
  assert.deepEqual([ann.exits, bob.exits], [['left'], ['kicked']])
  assert.equal((await ann.findRoom(roomCode)).config.ruleSetId, 'competitive_ruleset')
  assert.equal(await ann.findRoom('A2B3C4'), undefined)
  await assert.rejects(ann.joinRoom(roomCode), { code: 'INVALID_PASSWORD' })
  assert.equal((await ann.joinRoom(roomCode, { password: 'sesame' })).config.hostPlayerId, cy.playerId)
})

test('a battle from the queue has clocks and spectators, and is rated', async () => {
  const [ann, bob, cy] = [await Client.create(server.url), await Client.create(server.url), await Client.create(server.url)]
  const [{ id: ruleSetId }] = await ruleSets(server.url)
  assert.notEqual((await ruleSet(server.url, ruleSetId)).rules.length, 0)
  await assert.rejects(ruleSet(server.url, 'none'), { code: 'HTTP 404', details: 'Rule set not found' })
  for (const player of [ann, bob]) await player.join(player.team, { ruleSetId })
  await holds(() => [ann, bob].every(({ offers, clock }) => offers.length > 0 && clock?.running))
  const { turn } = ann.clock
  await holds(() => ann.clock.turn < turn)
  assert.deepEqual((await bob.clocks()).map(({ playerId }) => playerId), [ann.playerId, bob.playerId])

  const { id } = ann.battle
  assert.ok((await liveBattles(server.url)).some(({ battleRoomId }) => battleRoomId === id))
  await cy.watch(id)
  await cy.stopWatching()
  assert.equal(cy.watching, false)
  await cy.watch(id)
  cy.goOffline()
  cy.goOnline()
  await cy.connect()
  await playTurn([ann, bob], cy)
  const closed = ann.next('roomClosed')
  await bob.surrender()
  await closed
  await holds(() => cy.ends.length > 0)
  assert.deepEqual([cy.ends, cy.battles.length, ann.clock], [[{ winner: ann.playerId, reason: 'surrender' }], 2, undefined])

  assert.equal((await ratings(server.url, ann.playerId))[0].elo_rating, 1216)
  assert.equal((await ratingHistory(server.url, bob.playerId, ruleSetId, { limit: 1 }))[0].result, 'loss')
  assert.deepEqual((await leaderboard(server.url, ruleSetId, { limit: 1 })).data.map(row => row.player_id), [ann.playerId])
})

test('a game with a form and no teams is queued for, listed and watched', async t => {
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: fileURLToPath(new URL('echo', import.meta.url)) })
  t.after(stop)
  const all = [await Client.create(url), await Client.create(url), await Client.create(url)]
  const [ann, bob, cy] = all
  for (const player of [ann, bob]) await player.join()
  await holds(() => ann.offers.length > 0)
  assert.deepEqual((await (await fetch(`${url}/api/v1/live-battles`)).json()).data, [])
  assert.deepEqual((await liveBattles(url)).map(({ battleRoomId }) => battleRoomId), [ann.battle.id])
  await cy.watch(ann.battle.id)
  assert.deepEqual(ann.offers[0].map(isForm), [true])
  await assert.rejects(ann.choose('no'), { code: 'CHOICE_REFUSED', details: 'Say something else.' })
  await assert.rejects(ann.choose(7), { code: 'CHOICE_REFUSED' })
  assert.equal(await ann.choose('hello'), true)
  await holds(() => bob.offers.length > 0)
  await bob.choose('echo')
  await holds(() => all.every(({ ends }) => ends.length > 0))
  for (const { ends, state } of all) assert.deepEqual([ends, state.word], [[{ winner: bob.playerId, reason: 'echoed' }], 'hello'])
})
