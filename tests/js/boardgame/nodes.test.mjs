// A match whose requests and sockets reach different nodes, and its backup.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { after, before, test } from 'node:test'

import { temporary } from '../programs.mjs'
import { devNode, serverv2, startCluster } from '../server.mjs'
import { until } from '../wait.mjs'
import { request, Site, synced } from './site.mjs'

let site, settings, cluster, urls, game
before(async () => {
  site = await Site.create(50, { Market: './games.js', Chorus: './games.js', Probe: './games.js' })
  settings = await site.settings('--match-ids', 'ab:6')
  cluster = await startCluster({ ...settings, NODE_GONE_AFTER_MS: '5000' })
  urls = cluster.nodes.map(node => node.url)
  game = at => `${urls[at]}/games/chorus`
})
after(() => (site.stop(), cluster?.stop()))

/** @param {number} at The node. @param {import('./site.mjs').Seat} seat */
const connect = (at, seat, name = 'chorus') => site.tapped(urls[at], name, seat, { transports: ['websocket'], reconnection: false })
/** @param {Parameters<typeof connect>} args */
const open = (...args) => synced(connect(...args))
/** Returns the arguments of the moves in a client's log. @param {import('./site.mjs').Client} client */
const logOf = client => client.getState().log.flatMap(({ action }) => (action.type === 'MAKE_MOVE' ? [action.payload.args?.[0]] : []))

test('a request that a proxy repeats at another node is applied once', async () => {
  const twice = async (path, body, key = randomUUID()) => {
    const answers = await Promise.all([0, 1].map(at => request(game(at) + path, body, { 'idempotency-key': key })))
    assert.deepEqual(answers[1], answers[0])
    assert.equal(answers[0].status, 200)
    return answers[0].body
  }
  const { matchID } = await twice('/create', {})
  const { playerID, playerCredentials: credentials } = await twice(`/${matchID}/join`, { playerName: 'Ann' })
  const { matches } = (await request(game(2))).body
  assert.deepEqual(matches.map(it => it.players), [[{ id: 0, name: 'Ann' }, { id: 1 }]])
  await twice(`/${matchID}/leave`, { playerID, credentials }, 'three')
  assert.deepEqual((await request(game(2))).body, { matches: [] })
})

test('a lobby shows a client its create and join at once, on another node and while many poll it', async () => {
  const url = at => `${urls[at]}/games/probe`
  const crowd = () => Array.from({ length: 50 }, () => request(url(1)))
  const polls = crowd()
  const { matchID } = (await request(`${url(0)}/create`, {})).body
  const names = async () => (await request(url(1))).body.matches.find(it => it.matchID === matchID).players.map(it => it.name)
  assert.deepEqual(await names(), [undefined, undefined])
  polls.push(...crowd())
  await request(`${url(0)}/${matchID}/join`, { playerName: 'Ann' })
  assert.deepEqual(await names(), ['Ann', undefined])
  assert.ok((await Promise.all(polls)).every(it => it.status === 200))
})

test('short ids are drawn again until one is free', async () => {
  const created = await Promise.all(Array.from({ length: 24 }, (_, at) => request(`${game(at % 3)}/create`, { unlisted: true })))
  assert.equal(new Set(created.map(it => it.body.matchID).filter(id => /^[ab]{6}$/.test(id))).size, 24)
})

test('moves that race on two nodes all count, in one order, and only their player reads a redacted one', async () => {
  const seats = await site.seats(urls[0], 'chorus')
  const [ann, bob, spectator] = [await open(0, seats[0]), await open(1, seats[1]), await open(2, { matchID: seats[0].matchID })]
  for (let at = 0; at < 10; at++) [ann, bob].forEach(({ moves, playerID }) => moves.sing(`${playerID} ${at}`))
  await until('all moves', () => [ann, bob, spectator].every(it => it.getState().G.sung.length === 20))
  const { sung } = ann.getState().G
  for (const client of [ann, bob, spectator]) assert.deepEqual([client.getState().G.sung, logOf(client)], [sung, sung])
  assert.deepEqual(sung.toSorted((a, b) => a[0] - b[0]), sung.toSorted())

  ann.moves.whisper('secret')
  await until('the whisper', () => [ann, bob, spectator].every(it => logOf(it).length === 21))
  const late = [await open(2, seats[0]), await open(0, seats[1])]
  assert.deepEqual([ann, late[0], bob, late[1], spectator].map(it => logOf(it)[20]), ['secret', 'secret', undefined, undefined, undefined])

  // Her sockets stay, but no longer have the seat.
  await request(`${game(1)}/${seats[0].matchID}/leave`, seats[0])
  const joined = await request(`${game(1)}/${seats[0].matchID}/join`, { playerName: 'Cy' })
  const cy = await open(0, { ...seats[0], credentials: joined.body.playerCredentials })
  cy.moves.whisper('other')
  await until('his whisper', () => [cy, ann, late[0]].every(it => logOf(it).length === 22))
  assert.deepEqual([cy, ann, late[0]].map(it => logOf(it)[21]), ['other', undefined, undefined])
})

test('a backup has a match with its seats, state and log', async t => {
  const [seat] = await site.seats(urls[0], 'chorus')
  const client = await open(0, seat)
  client.moves.sing('before')
  await until('the move', () => logOf(client).length === 1)
  const [backup, dir] = [join(temporary(), 'backup'), join(temporary(), 'data')]
  await cluster.nodes[0].cli('backup', '--to', backup)
  await serverv2('restore', '--from', backup, '--data-dir', dir)
  const node = devNode(settings, dir)
  t.after(() => node.kill())
  await node.start()
  const { players } = (await request(`${node.url}/games/chorus/${seat.matchID}`)).body
  assert.deepEqual(players, [{ id: 0, name: 'Ann', isConnected: false }, { id: 1, name: 'Bob' }])
  const restored = await synced(site.client(node.url, 'chorus', seat))
  restored.moves.sing('after')
  await until('the next move', () => logOf(restored).join() === 'before,after')
})

test('a move that runs out of its five seconds is refused, and the log names the faster engine', async () => {
  const [seat] = await site.seats(urls[0], 'probe')
  // On a busy host, the node gives up first and closes the transport.
  const ann = await synced(site.tapped(urls[0], 'probe', seat))
  const began = performance.now()
  ann.moves.hang()
  await until('the refusal', () => ann.heard.sync.length > 1)
  assert.ok(performance.now() - began > 4_000)
  await until('the advice', () => cluster.nodes[0].log.includes('set NODEJS_PATHS'))
})

test('a refused move runs once', async () => {
  const [seat] = await site.seats(urls[1], 'probe')
  const ann = await open(1, seat, 'probe')
  ann.moves.refuse()
  ann.moves.count()
  await until('the count', () => ann.heard.update.length > 0)
  assert.equal(ann.heard.update[0].G.refusals, 1)
})

test('a spectator on any node gets a sync once the state is no longer withheld', async () => {
  const [seat] = await site.seats(urls[0], 'probe')
  const ann = await open(0, seat, 'probe')
  const spectators = [0, 1].map(at => connect(at, { matchID: seat.matchID }, 'probe'))
  await until('the spectators', () => (ann.sendChatMessage('anybody?'), spectators.every(it => it.heard.chat.length > 0)))
  ann.moves.note('first')
  ann.moves.unveil('second')
  await Promise.all(spectators.map(synced))
  assert.deepEqual(spectators.map(logOf), Array(2).fill(['first', 'second']))
})

test('a node sends long logs at 32 MiB a second, however many sockets ask', async () => {
  const [seat] = await site.seats(urls[0], 'probe')
  const ann = await open(0, seat, 'probe')
  for (let at = 0; at < 36; at++) ann.moves.note('x'.repeat(60_000))
  await until('the moves', () => ann.heard.update.length === 36)
  const began = performance.now()
  const tabs = await Promise.all(Array.from({ length: 16 }, () => open(0, seat, 'probe')))
  assert.ok(performance.now() - began > 1_000)
  site.stop([ann, ...tabs])
})

test('chat and presence cross nodes, and the seat of a dead node is disconnected', async () => {
  const seats = await site.seats(urls[0], 'chorus')
  const [ann, bob] = [await open(0, seats[0]), await open(2, seats[1])]
  const presence = () => ann.matchData.map(it => it.isConnected).join()
  await until('both seats', () => presence() === 'true,true')
  bob.sendChatMessage('Grüße')
  await until('the message', () => [ann, bob].every(it => it.chatMessages[0]?.payload === 'Grüße'))
  await cluster.nodes[2].kill()
  ann.moves.sing('meanwhile')
  await until('the seat to be disconnected', () => presence() === 'true,false')
  await until('the move', () => logOf(ann).join() === 'meanwhile')
})
