// Node processes beside the cluster: @socket.io/redis-emitter pushes to our players, and two Socket.IO servers with
// @socket.io/redis-adapter hear what is announced here, through a real Redis.

import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { after, before, test } from 'node:test'

import { createAdapter } from '@socket.io/redis-adapter'
import { Emitter } from '@socket.io/redis-emitter'
import { createClient } from 'redis'
import { Server } from 'socket.io'

import { closeAll, Guest, match, twoPlayers } from './player.mjs'
import { createGuest, PATIENT, startCluster, startServer } from './server.mjs'
import { startRedis, startRelay } from './services.mjs'
import { until } from './wait.mjs'

const ADMIN = 'ann@game.example'

let redis, relay, cluster, adminToken, emitter
const clients = []
const opened = []

before(async () => {
  ;[redis, relay] = await Promise.all([startRedis(), startRelay()])
  emitter = new Emitter(await redisClient())
  cluster = await startCluster({
    ...settings(),
    NODE_INTEROP: 'true',
    NODE_INTEROP_EVENTS: 'announcement,gift',
    ANNOUNCE_EVENTS: 'announcement,local',
  })
  adminToken = await registerAdmin(cluster.nodes[0].url)
  await until('three listeners', async () => {
    const count = await clients[0].sendCommand(['PUBSUB', 'NUMPAT'])
    return count === 1 && (await subscribers()) === 3
  })
})

after(async () => {
  await Promise.all(opened.map(it => it.close()))
  closeAll()
  await cluster?.stop()
  // Unlike `destroy`, this waits for the commands with which the closed servers unsubscribe.
  await Promise.all(clients.map(client => client.close()))
  await Promise.all([redis?.server.stop(), relay?.server.stop()])
})

/** A notice is lost if Redis does not take it in time, so the timeout suits a busy host. */
const settings = () => ({ ...PATIENT, ...redis.env, ...relay.env, REDIS_TIMEOUT_MS: '10000', ADMIN_EMAILS: ADMIN, RATE_LIMIT_EMAIL: '0' })

/** @param {string} url @param {object} body */
function post(url, body, headers = {}) {
  return fetch(url, { method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) })
}

/** Binds the admin's address to a new guest, and returns their token. @param {string} url */
async function registerAdmin(url) {
  const [asked, sent] = [{ email: ADMIN, playerId: (await createGuest(url)).playerId }, relay.mails().length]
  assert.ok((await post(`${url}/api/v1/email/send-verification-code`, { ...asked, purpose: 'bind' })).ok)
  const [code] = (await until('the mail', () => relay.mails()[sent])).parts['text/plain'].match(/\b\d{6}\b/)
  return (await (await post(`${url}/api/v1/email/bind`, { ...asked, code })).json()).auth.accessToken
}

/** Announces as an admin; gives the status. */
const announce = async (url, token, body) => (await post(`${url}/api/v1/cluster/announce`, body, { authorization: `Bearer ${token}` })).status

async function redisClient() {
  const client = createClient({ url: redis.env.REDIS_URL })
  client.on('error', () => {})
  await client.connect()
  clients.push(client)
  return client
}

/** How many of our nodes listen. */
async function subscribers() {
  const [channel] = await clients[0].sendCommand(['PUBSUB', 'CHANNELS', '*:notices'])
  return channel ? (await clients[0].sendCommand(['PUBSUB', 'NUMSUB', channel]))[1] : 0
}

/** A client that keeps what it hears beside the game. */
async function listener(url, query) {
  const guest = await Guest.create(url, { query, reconnection: false })
  const heard = []
  guest.socket.onAny((...event) => ['announcement', 'gift', 'local', 'forbidden'].includes(event[0]) && heard.push(event))
  return { guest, id: guest.id, heard }
}

/** A guest on one of our nodes whose session is open: from then on it is told what is announced. */
async function player({ url }) {
  const it = await listener(url)
  await it.guest.ok('getServerState')
  return it
}

/** A Socket.IO server of Node's with the Redis adapter, and a client of it. */
async function nodeServer(rooms) {
  const http = createServer()
  const server = new Server(http, { adapter: createAdapter(await redisClient(), await redisClient()) })
  server.on('connection', socket => socket.join(rooms))
  await new Promise(resolve => http.listen(0, '127.0.0.1', resolve))
  opened.push(server)
  return { server, client: await listener(`http://127.0.0.1:${http.address().port}`, {}) }
}

test('an emitter reaches all, one player and one room, with bytes, and nothing that is not allowed', async () => {
  const players = await Promise.all(cluster.nodes.map(player))
  emitter.emit('forbidden', 'x')
  emitter.emit('matchSuccess', {})
  emitter.emit('gift', 'all', { number: 1 }, Buffer.from([1, 2]))
  for (const { heard } of players) {
    await until('gift', () => heard.length === 1)
    assert.deepEqual(heard, [['gift', 'all', { number: 1 }, Buffer.from([1, 2])]])
  }
  emitter.to(players[1].id).emit('gift', 'bare')
  emitter.to(`player:${players[1].id}`).emit('gift', 'one')
  emitter.of('/other').emit('gift', 'another namespace')
  emitter.except(players[0].id).emit('gift', 'others')
  await until('three gifts', () => players[1].heard.length === 4)
  assert.deepEqual(players[1].heard.slice(1).map(([, text]) => text), ['bare', 'one', 'others'])
  await until('the last gift', () => players[2].heard.length === 2)
  assert.deepEqual(players[2].heard[1], ['gift', 'others'])
  assert.equal(players[0].heard.length, 1)

  const pair = await match(await twoPlayers([cluster.nodes[0].url]))
  emitter.to(pair[0].room).emit('gift', 'room')
  assert.deepEqual(await Promise.all(pair.map(it => it.hears('gift'))), ['room', 'room'])
})

test('a broadcast can name a thousand rooms', async () => {
  const [ann, bob] = [await player(cluster.nodes[0]), await player(cluster.nodes[0])]
  const others = Array.from({ length: 1000 }, (_, at) => `player:${String(at).padStart(21, 'x')}`)
  emitter.to([...others, ann.id]).emit('gift', 'to Ann')
  emitter.except([...others, ann.id]).emit('gift', 'not to Ann')
  emitter.emit('gift', 'end')
  await until('the end', () => [ann, bob].every(({ heard }) => heard.at(-1)?.[1] === 'end'))
  assert.deepEqual([ann, bob].map(({ heard }) => heard.map(([, text]) => text)), [['to Ann', 'end'], ['not to Ann', 'end']])
})

test('two Node servers and three nodes hear each other, each once', async () => {
  const players = await Promise.all(cluster.nodes.map(player))
  const room = `player:${players[0].id}`
  const servers = [await nodeServer([room]), await nodeServer([])]
  const everybody = [...players, ...servers.map(({ client }) => client)]
  const barrier = async (name, listeners) => {
    for (const { heard } of listeners) await until(name, () => heard.some(([, text]) => text === name))
  }

  assert.equal(await announce(cluster.nodes[1].url, adminToken, { to: 'all', event: 'announcement', data: 'ours' }), 200)
  await barrier('ours', everybody)
  servers[1].server.emit('announcement', 'theirs')
  await barrier('theirs', everybody)
  servers[0].server.emit('forbidden', 'x')
  assert.equal(await announce(cluster.nodes[2].url, adminToken, { to: 'all', event: 'local', data: 'not for Node' }), 200)
  await barrier('not for Node', players)
  const to = { player: players[0].id }
  assert.equal(await announce(cluster.nodes[2].url, adminToken, { to, event: 'announcement', data: 'one' }), 200)
  await barrier('one', [players[0], servers[0].client])
  servers[0].server.emit('announcement', 'end')
  await barrier('end', everybody)

  const texts = ({ heard }) => heard.filter(([event]) => event !== 'forbidden').map(([, text]) => text)
  assert.deepEqual(texts(players[0]), ['ours', 'theirs', 'not for Node', 'one', 'end'])
  assert.deepEqual(texts(players[1]), ['ours', 'theirs', 'not for Node', 'end'])
  assert.deepEqual(texts(servers[0].client), ['ours', 'theirs', 'one', 'end'])
  assert.deepEqual(texts(servers[1].client), ['ours', 'theirs', 'end'])
  for (const { heard } of players) assert.ok(!heard.some(([event]) => event === 'forbidden'))
  // The request channel is Node's own: whoever subscribed to it would be waited for.
  assert.equal((await servers[0].server.fetchSockets()).length, 2)
})

test('without the setting nothing passes', async () => {
  const deaf = await startCluster({ ...settings(), REDIS_KEY_PREFIX: 'deaf:', CLUSTER_NAME: 'deaf' })
  try {
    const { heard } = await player(deaf.nodes[0])
    const { client } = await nodeServer([])
    const token = await registerAdmin(deaf.nodes[0].url)
    emitter.emit('announcement', 'by the emitter')
    await until('the news at Node', () => client.heard.length === 1)
    assert.equal(await announce(deaf.nodes[1].url, token, { to: 'all', event: 'announcement', data: 'ours' }), 200)
    await until('news', () => heard.length > 0)
    assert.deepEqual(heard, [['announcement', 'ours']])
    emitter.emit('announcement', 'end')
    await until('the end at Node', () => client.heard.length > 1)
    assert.deepEqual(client.heard.map(([, text]) => text), ['by the emitter', 'end'])
  } finally {
    await deaf.stop()
  }
})

test('a guest with a secret id gets bytes as bytes, and that id for their public one', async t => {
  const server = await startServer({ ...settings(), GUEST_AUTH: '', REDIS_KEY_PREFIX: 'secret:', NODE_INTEROP: 'true', NODE_INTEROP_EVENTS: 'gift' })
  t.after(() => server.stop())
  const pair = await twoPlayers([server.url, server.url])
  await match(pair)
  const [{ id, publicId, events }] = pair
  assert.match(id, /^sk_/)
  const gift = (/** @type {string} */ to) => ['gift', { to, name: publicId, parts: [Buffer.from([1, 2])] }, Buffer.from([3])]
  const heard = await until('the gift', () => {
    // The node may not have subscribed yet.
    emitter.to(publicId).emit('gift', ...gift(publicId).slice(1))
    return events.find(([name]) => name === 'gift')
  })
  assert.deepEqual(heard, gift(id))
})

test('what JSON has no word for arrives as at a Node server', async () => {
  const [ours, { client: theirs }] = [await player(cluster.nodes[0]), await nodeServer([])]
  const date = new Date('2026-05-22T08:00:00.123Z')
  const born = new Date(-1)
  const sent = {
    date, born, whole: new Date('2026-05-22T08:00:00Z'), far: new Date(8.64e15), none: new Date(NaN),
    left: undefined, list: [undefined, NaN, Infinity, -0.5, 2 ** 53], map: new Map([['a', 1]]), set: new Set([1]),
    bytes: Buffer.from([1, 2]), deep: { date, array: new Uint8Array([3]) }, half: 'a\ud83d',
  }
  emitter.emit('gift', sent, undefined, date)
  await until('both gifts', () => ours.heard.length === 1 && theirs.heard.length === 1)
  assert.deepEqual(ours.heard, theirs.heard)
  assert.equal(ours.heard[0][1].date, '2026-05-22T08:00:00.123Z')
  assert.equal(ours.heard[0][1].born, '1969-12-31T23:59:59.999Z')
  assert.equal(ours.heard[0][3], '2026-05-22T08:00:00.123Z')
})
