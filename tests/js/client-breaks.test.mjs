// The npm client where a lost connection or an early end meets the queue and the battle.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { io } from 'socket.io-client'

import { BattleClient, createGuest } from '../../web/client/client.js'
import { teamOf, within } from './fighter.mjs'
import { startServer } from './server.mjs'

const DEADLINE_MS = 30_000
const ABORTED = { winner: null, reason: 'given_up' }

let server
const open = []
before(async () => (server = await startServer()))
afterEach(() => open.splice(0).forEach(it => it.close()))
after(() => server?.stop())

/** A client whose network the test can take away, and which records its `end` events. */
class Guest extends BattleClient {
  ends = []

  static async create() {
    const { playerId, token } = await createGuest(server.url)
    const network = { isUp: true }
    const connect = (url, options) => (network.socket = io(url, { ...options, autoConnect: network.isUp }))
    const guest = Object.assign(new Guest(connect, { url: server.url, playerId, token }), { network })
    guest.on('end', end => guest.ends.push(end))
    open.push(guest)
    await guest.connect()
    return guest
  }

  /** Resolves to the first argument of the next event with this name. */
  next(name) {
    return within(name, new Promise(resolve => this.on(name, resolve)), DEADLINE_MS)
  }

  queue() {
    return this.join(teamOf(0, this.playerId))
  }

  goOffline() {
    this.network.isUp = false
    this.network.socket.io.engine.close()
  }

  goOnline() {
    this.network.isUp = true
    // This is the socket that waits for the network, unless the client is still pausing before that attempt.
    if (!this.network.socket.io.engine) this.network.socket.connect()
  }
}

/** Queues a player who never sends `ready`, and returns a function that surrenders for them. */
async function idleOpponent() {
  const { playerId, token } = await createGuest(server.url)
  const socket = io(server.url, { query: { playerId }, auth: { token }, transports: ['websocket'], forceNew: true })
  socket.on('ping', () => socket.emit('pong'))
  open.push(socket)
  await socket.emitWithAck('joinMatchmaking', teamOf(1, playerId))
  return () => socket.emitWithAck('submitPlayerSelection', { type: 'surrender', player: playerId })
}

/** Waits until so many connected players are queued. */
async function queueHas(witness, count) {
  const deadline = Date.now() + DEADLINE_MS
  while ((await witness.ask('getServerState')).matchmakingQueue !== count) {
    assert.ok(Date.now() < deadline, `no queue of ${count}`)
    await pause(50)
  }
}

/** Returns two guests who have been asked for their first choice. */
async function fighting() {
  const guests = [await Guest.create(), await Guest.create()]
  await Promise.all(guests.flatMap(guest => [guest.next('choose'), guest.queue()]))
  return guests
}

test('a client that loses its connection in the queue gets one battle', async () => {
  const [ann, bob] = [await Guest.create(), await Guest.create()]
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
  const [ann, bob] = [await Guest.create(), await Guest.create()]
  for (const joinsAgain of [false, true]) {
    await ann.queue()
    ann.goOffline()
    await queueHas(bob, 0)
    const done = Promise.all([ann.cancel(), joinsAgain && ann.queue()])
    ann.goOnline()
    await within('acks', done, DEADLINE_MS)
    assert.equal((await ann.ask('getServerState')).matchmakingQueue, Number(joinsAgain))
  }
})

test('close leaves the queue, online and offline', async () => {
  const ann = await Guest.create()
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
  const ann = await Guest.create()
  await idleOpponent()
  ann.on('matchSuccess', () => ann.surrender())
  const [end] = await Promise.all([ann.next('end'), ann.queue()])
  assert.deepEqual([end, ann.fighting], [ABORTED, false])
})

test('a battle that ends before the client has fetched its state still has an end', async () => {
  const ann = await Guest.create()
  const surrender = await idleOpponent()
  const matched = ann.next('matchSuccess')
  ann.on('matchSuccess', () => ann.goOffline())
  const joined = ann.queue()
  await matched
  await surrender()
  const ended = ann.next('end')
  ann.goOnline()
  assert.deepEqual(await ended, { winner: ann.playerId, reason: 'surrender' })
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
