// The npm client's status, and a player with several clients.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { ratings } from '../../web/client/client.js'
import { Client, closeClients } from './npm-client.mjs'
import { Writer } from './rules/letters.mjs'
import { PATIENT, startServer } from './server.mjs'
import { until } from './wait.mjs'

let server
before(async () => (server = await startServer({ ...PATIENT, BOTS: '1', BOTS_AFTER: '3600', PACKS_DIR: fileURLToPath(new URL('../../examples/words', import.meta.url)) })))
afterEach(closeClients)
after(() => server?.stop())

/** Waits until a condition holds. Its source is its name. @param {() => unknown} condition */
const holds = condition => until(String(condition), condition)
const another = ({ playerId, token }, options) => Client.create(server.url, { playerId, token, ...options })

async function inBattle() {
  const players = [await Client.create(server.url), await Client.create(server.url)]
  for (const player of players) await player.join()
  await holds(() => players.every(({ status }) => status.choices.length > 0))
  return players
}

test('a new client takes over the search and the battle, and the old one can take them back', async () => {
  const [phone, bob] = [await Client.create(server.url), await Client.create(server.url)]
  await phone.join()
  const laptop = await another(phone)
  assert.ok(laptop.status.queue)
  await holds(() => phone.status.connection === 'closed')
  assert.deepEqual(phone.status.closed, { code: 'REPLACED', reason: 'replaced' })
  await bob.join()
  await holds(() => laptop.status.choices.length > 0)
  for (const options of [{ takeOver: false }, { sessionId: 'other' }]) assert.equal((await another(phone, options)).status.battle, undefined)

  await phone.connect()
  await holds(() => phone.status.choices.length > 0 && laptop.status.connection === 'closed')
  const { battle, seat, players, view, clocks, queue } = phone.status
  assert.deepEqual([battle, seat, players.map(({ id }) => id), queue], [bob.status.battle, 0, [phone.playerId, bob.playerId], undefined])
  assert.deepEqual([view, clocks.map(({ running }) => running)], [laptop.status.view, [true, true]])
})

test('a closed client takes over the battle that another session has started since', async () => {
  const [phone, bob] = [await Client.create(server.url), await Client.create(server.url)]
  // Without a battle, this has no effect, then or later.
  await phone.surrender()
  phone.close()
  const laptop = await another(phone)
  for (const player of [laptop, bob]) await player.join()
  await holds(() => laptop.status.choices.length > 0)
  await phone.connect()
  await holds(() => phone.status.choices.length > 0 && laptop.status.connection === 'closed')
})

test('a request that a closed client has rejected is not sent after the next connect', async () => {
  const [[ann], idle] = [await inBattle(), await Client.create(server.url)]
  for (const client of [ann, idle]) client.close()
  await assert.rejects(ann.surrender(), { code: 'CLOSED' })
  await assert.rejects(idle.join(), { code: 'CLOSED' })
  for (const client of [ann, idle]) await client.connect()
  await holds(() => ann.status.choices.length > 0)
  assert.equal(idle.status.queue, undefined)
})

test('a closed client connects as the player that it has been given', async () => {
  const [[ann], client] = [await inBattle(), await Client.create(server.url)]
  client.close()
  await Object.assign(client, { playerId: ann.playerId, token: ann.token }).connect()
  await holds(() => client.status.choices.length > 0)
  assert.equal(client.status.seat, 0)
})

test('the exception of an async listener is logged', async t => {
  const logged = t.mock.method(console, 'error', () => {})
  const client = await Client.create(server.url)
  client.on('connection', () => Promise.reject(new Error('mine')))
  client.close()
  await holds(() => logged.mock.calls.some(call => call.arguments[0].message === 'mine'))
})

test('a choice answers only its own prompt, and the end has the new rating', async () => {
  const [ann, bob] = await inBattle()
  const { prompt } = ann.status
  const { prompt: numbered } = await ann.network.socket.emitWithAck('getAvailableSelection')
  await bob.choose(3)
  await holds(() => !ann.status.clocks[1].running)
  assert.equal(await ann.choose(7, prompt), true)
  await holds(() => ann.status.choices.length > 0)
  assert.equal(await ann.choose('rate', prompt), false)
  const late = await ann.network.socket.emitWithAck('submitPlayerSelection', 'rate', { prompt: numbered })
  assert.equal(late.details, 'INVALID_SELECTION')

  const rated = new Promise(resolve => ann.on('end', () => resolve(ratings(server.url, ann.playerId))))
  await bob.surrender()
  assert.equal((await rated)[0].wins, 1)
  const { record, ...end } = ann.status.result
  assert.deepEqual([end, ann.status.choices], [{ winner: ann.playerId, reason: 'surrender' }, []])
  assert.deepEqual([record.winnerId, record.seats.map(it => it.status).sort()], [ann.playerId, ['played', 'surrendered']])
})

test('a choice that was not sent leaves the prompt open', async () => {
  const [ann] = await inBattle()
  await assert.rejects(ann.choose(3n), TypeError)
  await assert.rejects(ann.choose(new Uint8Array(2)), { code: 'CHOICE_REFUSED' })
  await holds(() => ann.status.choices.length > 0)
  assert.ok(ann.status.choices.length > 0)
  ann.close()
  assert.equal(await ann.choose(3), false)
  const offered = new Promise(resolve => ann.on('choose', resolve))
  await ann.connect()
  await holds(() => ann.status.choices.length > 0)
  assert.deepEqual(await offered, ann.status.choices)
  assert.equal(await ann.choose(3), true)
})

test('the status has the reasons for a kick and a ban', async () => {
  const ann = await Client.create(server.url)
  const operate = (...args) => server.node.cli(...args, ann.playerId, '--reason', 'rude “words”')
  await operate('player', 'kick')
  await holds(() => ann.status.closed)
  assert.deepEqual(ann.status.closed, { code: 'DISCONNECTED', reason: 'kicked', message: 'rude “words”' })
  await ann.connect()
  await operate('ban', 'player', '--for', '1h')
  await holds(() => ann.status.closed?.until)
  await assert.rejects(ann.connect(), { code: 'BANNED', details: 'rude “words”' })
})

test('a bot stays in a private room after its battle, and a new client leaves that room for the queue', async () => {
  const ann = await Client.create(server.url)
  await ann.createRoom()
  await ann.addBot()
  await ann.startBattle()
  await holds(() => ann.status.choices.length > 0 && ann.status.clocks[1]?.running === false)
  await ann.surrender()
  await holds(() => ann.room.status === 'waiting')
  assert.deepEqual(ann.room.players.map(it => it.isReady), [false, false])
  ann.close()
  const next = await another(ann)
  assert.equal(next.room.id, ann.room.id)
  await next.join()
  assert.equal(next.room, undefined)
})

test('a battle that ends before its rules have started has a result and no view', async t => {
  const [ann, bob] = [await Client.create(server.url), await Writer.at(server)]
  t.after(() => bob.close())
  await ann.join()
  await bob.ok('joinMatchmaking', { team: null })
  await holds(() => ann.status.battle)
  await server.node.cli('ban', 'player', bob.account.playerId)
  await holds(() => ann.status.result)
  assert.deepEqual([ann.status.result.winner, ann.status.view], [ann.playerId, undefined])
})
