// The npm client where a lost connection or an early end meets the queue and the battle.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'

import { Client, closeClients, withoutRecord } from './npm-client.mjs'
import { closeAll, Player } from './player.mjs'
import { freePorts, temporary } from './programs.mjs'
import { Node, PATIENT, serverv2, startServer } from './server.mjs'
import { until, within } from './wait.mjs'

const ABORTED = { winner: null, reason: 'given_up' }

let server
before(async () => (server = await startServer(PATIENT)))
afterEach(() => (closeClients(), closeAll()))
after(() => server?.stop())

/** Queues a player who never sends `ready`, and returns a function that surrenders for them. */
async function idleOpponent() {
  const idle = await Player.create(server.url, { team: 1 })
  await idle.join()
  return () => idle.choose({ type: 'surrender', player: idle.id })
}

/** Waits until so many connected players are queued. */
const queueHas = (witness, count) => until(`a queue of ${count}`, async () => (await witness.ask('getServerState')).matchmakingQueue === count)

/** Returns two guests who have been asked for their first choice. */
async function fighting() {
  const guests = [await Client.create(server.url), await Client.create(server.url)]
  await Promise.all(guests.flatMap(guest => [guest.next('choose'), guest.queue()]))
  return guests
}

test('a client that loses its connection in the queue gets one battle', async () => {
  const [ann, bob] = [await Client.create(server.url), await Client.create(server.url)]
  await ann.queue()
  ann.goOffline()
  await queueHas(bob, 0)
  await bob.queue()
  const asked = Promise.all([ann.next('choose'), bob.next('choose')])
  ann.goOnline()
  await asked
  assert.equal((await ann.ask('getServerState')).matchmakingQueue, 0)
})

test('cancel takes effect after a reconnect, unless the player has joined again', async () => {
  const [ann, bob] = [await Client.create(server.url), await Client.create(server.url)]
  for (const joinsAgain of [false, true]) {
    await ann.queue()
    ann.goOffline()
    await queueHas(bob, 0)
    const done = Promise.all([ann.cancel(), joinsAgain && ann.queue()])
    ann.goOnline()
    await within('acks', done)
    assert.equal((await ann.ask('getServerState')).matchmakingQueue, Number(joinsAgain))
  }
})

test('close leaves the queue, online and offline', async () => {
  const ann = await Client.create(server.url)
  for (const isOffline of [false, true]) {
    await ann.queue()
    if (isOffline) ann.goOffline()
    ann.close()
    ann.network.isUp = true
    await ann.connect()
    assert.equal((await ann.ask('getServerState')).matchmakingQueue, 0)
  }
})

test('a surrender right after the match does not wait for an opponent who is not ready', async () => {
  const ann = await Client.create(server.url)
  await idleOpponent()
  ann.on('matchSuccess', () => ann.surrender())
  const [end] = await Promise.all([ann.next('end'), ann.queue()])
  assert.deepEqual([withoutRecord(end), ann.fighting], [ABORTED, false])
})

test('a double click on surrender spares the battle for which a ticket was waiting', async () => {
  const [[ann], cy] = [await fighting(), await Client.create(server.url)]
  await ann.queue()
  await cy.queue()
  const asked = cy.next('choose')
  ann.on('matchSuccess', () => ann.surrender())
  await Promise.all([ann.surrender(), asked])
  assert.deepEqual([cy.fighting, cy.status.result], [true, undefined])
})

test('a battle that ends before the client has fetched its state still has an end', async () => {
  const ann = await Client.create(server.url)
  const surrender = await idleOpponent()
  const matched = ann.next('matchSuccess')
  ann.on('matchSuccess', () => ann.goOffline())
  const joined = ann.queue()
  await matched
  await surrender()
  const ended = ann.next('end')
  ann.goOnline()
  assert.deepEqual(withoutRecord(await ended), { winner: ann.playerId, reason: 'surrender' })
  await joined
})

test('a client that was away at the end is told the result once, and can play again', async () => {
  const [ann, bob] = await fighting()
  const noticed = bob.next('opponentDisconnected')
  ann.goOffline()
  await noticed
  await Promise.all([bob.next('roomClosed'), bob.surrender()])
  // The server repeats the end after each reconnect.
  for (let times = 0; times < 2; times += 1) {
    const closed = ann.next('roomClosed')
    if (times > 0) ann.goOffline()
    ann.goOnline()
    await closed
    await ann.connect()
    assert.deepEqual(ann.ends, [{ winner: ann.playerId, reason: 'surrender' }])
    assert.equal(ann.state.status, 'Ended')
  }
  await Promise.all([ann, bob].flatMap(guest => [guest.next('choose'), guest.queue()]))
  assert.equal(ann.ends.length, 1)
})

/** Surrenders with `choose`, and loses the connection before any answer. Returns once the server has ended the battle. */
async function chooseWithoutAck(ann, bob) {
  const { socket } = ann.network
  socket.onack = socket.onevent = () => {}
  const closed = bob.next('roomClosed')
  const chosen = ann.choose({ type: 'surrender', player: ann.playerId })
  await closed
  ann.goOffline()
  return { chosen }
}

test('choose says that a choice was played although the end has overtaken its ack', async () => {
  const [ann, bob] = await fighting()
  const { chosen } = await chooseWithoutAck(ann, bob)
  ann.goOnline()
  assert.equal(await within('the ack', chosen), true)
})

test('a choice whose ack was lost is not repeated in the next battle', async () => {
  const [ann, bob] = await fighting()
  const { chosen } = await chooseWithoutAck(ann, bob)
  const rejected = assert.rejects(chosen, { code: 'OUTCOME_UNKNOWN' })
  const other = await Client.create(server.url, { playerId: ann.playerId, sessionId: ann.sessionId, token: ann.token })
  await Promise.all([other, bob].flatMap(guest => [guest.next('choose'), guest.queue()]))
  other.close()
  ann.goOnline()
  await within('the rejection', rejected)
})

test('choose says that a choice was not played if it was lost before the end', async () => {
  const [ann, bob] = await fighting()
  const lost = []
  ann.network.socket.packet = ({ data }) => lost.push(data?.[0])
  const chosen = ann.choose(ann.status.choices[0])
  await until('the request', () => lost.includes('submitPlayerSelection'))
  ann.goOffline()
  await Promise.all([bob.next('roomClosed'), bob.surrender()])
  ann.goOnline()
  assert.equal(await within('the refusal', chosen), false)
})

test('a listener that throws does not keep the client from coming back online', async t => {
  const [ann] = await fighting()
  const reported = t.mock.method(console, 'error', () => {})
  const stop = ann.on('state', () => (stop(), assert.fail('a mistake in a listener')))
  ann.goOffline()
  ann.goOnline()
  await until('a report', () => reported.mock.callCount() > 0)
  await within('the sync', ann.connect())
  assert.match(reported.mock.calls[0].arguments[0].message, /a mistake in a listener/)
})

test('after a restore, a client returns to the battle of the backup', async t => {
  const [folder, [port]] = [temporary(), await freePorts(1)]
  const start = async name => {
    const node = new Node(['dev', '--port', String(port), '--data-dir', join(folder, name)], { ...PATIENT, JWT_SECRET: 'the same secret after the restore' })
    t.after(() => node.kill())
    return await node.start()
  }
  const node = await start('old')
  const guests = [await Client.create(node.url), await Client.create(node.url)]
  const fight = () => Promise.all(guests.flatMap(guest => [guest.next('choose'), guest.queue()]))
  const [ann, bob] = guests
  await fight()
  const { id } = ann.battle
  await node.cli('backup', '--to', join(folder, 'backup'))
  await Promise.all([...guests.map(guest => guest.next('roomClosed')), bob.surrender()])
  await fight()
  await node.kill()
  await serverv2('restore', '--from', join(folder, 'backup'), '--data-dir', join(folder, 'new'))
  const asked = Promise.all(guests.map(guest => guest.next('choose')))
  await start('new')
  await asked
  assert.deepEqual([ann.battle.id, ann.battles.length], [id, 3])
  await Promise.all([ann.next('end'), bob.surrender()])
})

test('a client that returns to its next battle first gets an end for the last', async () => {
  const [[ann, bob], cy] = [await fighting(), await Client.create(server.url)]
  await ann.queue()
  const noticed = bob.next('opponentDisconnected')
  ann.goOffline()
  await noticed
  await Promise.all([bob.next('end'), bob.surrender()])
  await cy.queue()
  const next = Promise.all([ann.next('end'), cy.next('choose')])
  ann.goOnline()
  await next
  assert.equal(ann.battle.id, cy.battle.id)
})
