// When a node serves boardgame.io's protocol and a site, and to whom: deployments, origins, the secret and the limits.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'

import { createGuest, PATIENT, repeat, startServer, writeFiles } from '../server.mjs'
import { until, within } from '../wait.mjs'
import { ORIGIN, request, Site, synced } from './site.mjs'

const PAGE = '<script src="/main.js"></script>'
const UNSUPPORTED = '{"code":"5","message":"Unsupported protocol version"}'

let site, pack, server
before(async () => {
  site = await Site.create(50, { Count: './games.js' })
  const files = writeFiles({ 'index.html': PAGE, 'main.js': 'start()', 'api/cards.json': '[]', 'hilfe/würfel/index.html': 'help' })
  const { PACKS_DIR } = await site.settings('--site', files)
  pack = join(PACKS_DIR, readdirSync(PACKS_DIR)[0])
  server = await startServer({ ...PATIENT, CONSOLE_BIND: '127.0.0.1:0', SOCKET_EVENTS_PER_SECOND: '20', SOCKET_EVENTS_BURST: '1' })
})
afterEach(() => site.stop())
after(() => server?.stop())

/** Deploys the game as one of this version. @param {{ node: import('../server.mjs').Node }} to */
async function deploy({ node }, version = '0.50.2') {
  const path = join(pack, 'pack.json')
  const manifest = JSON.parse(readFileSync(path, 'utf8'))
  writeFileSync(path, JSON.stringify({ ...manifest, boardgame: { ...manifest.boardgame, version } }))
  // The default game cannot be retired.
  await node.cli('deploy', pack, '--default', 'starter')
  return manifest.id
}

/** Returns the status and text of a GET. @param {string} path */
async function get(path, url = server.url) {
  const answer = await fetch(url + path)
  return [answer.status, await answer.text()]
}

/** Opens a WebSocket session, and collects its packets. @param {string} query */
async function session(query) {
  const [socket, packets] = [new WebSocket(`${server.url.replace('http', 'ws')}/socket.io/?transport=websocket&${query}`), []]
  socket.addEventListener('message', ({ data }) => packets.push(data))
  const hears = start => until(() => `${start} in ${packets}`, () => packets.find(packet => packet.startsWith(start)))
  return { socket, hears, opened: JSON.parse((await hears('0')).slice(1)) }
}

test('routes, namespace and site exist from a deployment until the retirement', async () => {
  const unserved = async () => {
    assert.deepEqual([await get('/games'), await get('/main.js')], [[404, 'Cannot GET /games'], [404, 'Cannot GET /main.js']])
    assert.deepEqual(await get('/socket.io/?EIO=3&transport=polling'), [400, UNSUPPORTED])
    const { socket, hears, opened } = await session('EIO=4')
    socket.send('40/count,')
    assert.deepEqual([await hears('44'), opened.pingInterval], ['44/count,{"message":"Invalid namespace"}', 25_000])
    socket.close()
  }
  await unserved()
  const id = await deploy(server, '0.44.4')
  const { socket, hears, opened } = await session('EIO=4')
  socket.send('40/count,')
  await hears('40/count,')
  assert.deepEqual([opened.pingInterval, await get('/games/'), await get('/main.js')], [10_000, [200, '["count"]'], [200, 'start()']])
  await server.node.cli('games', 'retire', id)
  await hears('41/count')
  socket.close()
  await unserved()
})

test('players keep their protocol beside such a game', async () => {
  await deploy(server)
  assert.deepEqual(await get('/socket.io/?EIO=3&transport=polling'), [400, UNSUPPORTED])
  const [player, nobody] = [await session(`EIO=4&playerId=${(await createGuest(server.url)).playerId}`), await session('EIO=4')]
  for (const { socket } of [player, nobody]) socket.send('40')
  await player.hears('40{')
  assert.deepEqual([player.opened.pingInterval, await nobody.hears('44')], [25_000, '44{"message":"PLAYER_ID_REQUIRED"}'])
  for (const { socket } of [player, nobody]) socket.close()
})

test('Engine.IO 3 polls with lengths and credentials, pings, and loses its session for a wrong length', async () => {
  await deploy(server, '0.44.4')
  const base = `${server.url}/socket.io/?EIO=3&transport=polling`
  const opened = await fetch(base, { headers: { origin: 'https://any.example' } })
  assert.deepEqual(['origin', 'credentials'].map(name => opened.headers.get(`access-control-allow-${name}`)), ['https://any.example', 'true'])
  const url = `${base}&sid=${JSON.parse((await opened.text()).replace(/^\d+:0/, '')).sid}`
  const post = async body => (await fetch(url, { method: 'POST', body })).status
  let heard = ''
  const framed = packet => `${packet.length}:${packet}`
  const exchange = async (sent, answer) => {
    assert.equal(await post(sent.map(framed).join('')), 200)
    await until(() => `${answer} in ${heard}`, async () => (heard += await (await fetch(url)).text()).includes(framed(answer)))
  }
  await exchange(['40/count'], '40/count,')
  await exchange(['2'], '3')
  const chat = '42/count,["chat",7,{"sender":"0","payload":"ü 🎲"}]'
  await exchange(['42/count,["sync",7,"0",null,2]', chat], chat)
  assert.equal(await post('1:🎲x'), 400)
  assert.equal((await fetch(url)).status, 400)

  const { socket, hears } = await session('EIO=3')
  await hears('40')
  socket.send('2')
  await hears('3')
  socket.close()
})

test('a fast client is slowed down and loses no move, and a flood loses its transport', async () => {
  await deploy(server)
  const { socket, hears } = await session('EIO=4')
  socket.send('40/count,')
  await hears('40/count,')
  const move = at => `42/count,["update",{"type":"MAKE_MOVE","payload":{"type":"add","args":[1]}},${at},"fast","${at % 2}"]`
  socket.send('42/count,["sync","fast",null,null,2]')
  const began = performance.now()
  for (let at = 0; at < 100; at++) socket.send(move(at))
  await hears('42/count,["update","fast",{"G":{"sum":100}')
  assert.ok(performance.now() - began > 900)
  const closed = once(socket, 'close')
  for (let at = 0; at < 1_000; at++) socket.send('42/count,["noise"]')
  await within('close', closed)
})

test('a name or data above the limit is refused before the cluster looks for the match', async () => {
  await deploy(server)
  const status = async (route, body) => (await request(`${server.url}/games/count/unknown/${route}`, { playerID: 0, ...body })).status
  const [longest, over] = [4096, 4097].map(length => 'x'.repeat(length))
  const calls = [['join', { playerName: longest }], ['join', { playerName: over }], ['update', { newName: over }], ['update', { data: over }]]
  assert.deepEqual(await Promise.all(calls.map(call => status(...call))), [404, 400, 400, 400])
})

test('a client that reconnects without a sync follows its match again from its next move', async () => {
  await deploy(server, '0.39.12')
  const [ann, bob] = await site.seats(server.url, 'count')
  const { matchID } = ann
  const [first, second] = [await session('EIO=3'), await session('EIO=3')]
  for (const { socket, hears } of [first, second]) {
    await hears('40')
    socket.send('40/count')
    await hears('40/count')
  }
  const move = ({ socket }, { playerID, credentials }) =>
    socket.send(`42/count,${JSON.stringify(['update', { type: 'MAKE_MOVE', payload: { type: 'add', args: [1], credentials } }, 0, matchID, playerID])}`)
  // It is not his turn.
  move(second, bob)
  await second.hears(`42/count,["sync","${matchID}",{"state":{"G":{"sum":0}`)
  move(first, ann)
  await first.hears(`42/count,["sync","${matchID}",{"state":{"G":{"sum":1}`)
  await second.hears(`42/count,["update","${matchID}",{"G":{"sum":1}`)
  for (const { socket } of [first, second]) socket.close()
})

test('after an edit, a dev node begins a match without a lobby again, and keeps one that a player has joined', async () => {
  await deploy(server, '0.50.1')
  const seats = [{ matchID: 'edited', playerID: '0' }, (await site.seats(server.url, 'count'))[0]]
  const open = () => Promise.all(seats.map(seat => synced(site.tapped(server.url, 'count', seat))))
  for (const client of await open()) {
    client.moves.add(3)
    await until('the move', () => client.heard.update.length > 0)
  }
  const sums = async () => (await open()).map(it => it.getState().G.sum)
  assert.deepEqual(await sums(), [3, 3])
  await deploy(server)
  await request(`${server.url}/games`)
  assert.deepEqual(await sums(), [0, 3])
})

test('a retired game takes no new match, and its running ones go on', async () => {
  const id = await deploy(server)
  const [ann] = await site.seats(server.url, 'count')
  await server.node.cli('games', 'retire', id)
  const { status, body } = await request(`${server.url}/games/count/create`, {})
  assert.deepEqual([status, body], [400, 'the game is retired'])
  const client = await synced(site.tapped(server.url, 'count', ann))
  client.moves.add(3)
  await until('the move', () => client.heard.update.at(-1)?.G.sum === 3)
})

test('a listing counts names at their size in JSON', async t => {
  const own = await startServer({ ...PATIENT, RATE_LIMIT_MATCHES: '0' })
  t.after(() => own.stop())
  await deploy(own)
  // Each match has 192 KiB, and a node reads 25 at a time.
  await repeat(51, 17, () => site.seats(own.url, 'count', Array(8).fill('\x01'.repeat(4096))))
  assert.equal((await request(`${own.url}/games/count`)).body.matches.length, 50)
})

test('the site has the paths that no route has', async () => {
  await deploy(server)
  for (const path of ['/', '/room/a.b', '/games/count/a/b', '/%2e%2e%2fpack']) assert.deepEqual(await get(path), [200, PAGE], path)
  assert.deepEqual(await get('/hilfe/würfel'), [200, 'help'])
  assert.deepEqual(await get('/api/cards.json'), [200, '[]'])
  for (const path of ['/gone.js', '/pack.json', '/api/login', '/api/v1/unknown']) assert.equal((await get(path))[0], 404, path)
  assert.match((await get('/health'))[1], /^{/)
  const { headers } = await fetch(`${server.url}/main.js`)
  assert.equal(headers.get('content-type'), 'text/javascript; charset=utf-8')
  assert.equal((await fetch(`${server.url}/main.js`, { headers: { 'if-none-match': headers.get('etag') } })).status, 304)
})

test('the lobby checks origins, the API secret, sizes and the rate of new matches, and no site runs beside the console', async t => {
  const guarded = await startServer({ ...PATIENT, API_SECRET: 'sesame', RATE_LIMIT_MATCHES: '2' })
  t.after(() => guarded.stop())
  await deploy(guarded)
  const [status, text] = await get('/', guarded.url)
  assert.deepEqual([status, text.includes('CONSOLE_BIND')], [503, true])

  const url = `${guarded.url}/games/count/create`
  const refused = await request(url, {}, { 'api-secret': 'sesam', origin: ORIGIN })
  assert.deepEqual(refused, { status: 403, type: 'text/plain', origin: ORIGIN, body: 'Invalid API secret' })
  const preflight = origin => fetch(url, { method: 'OPTIONS', headers: { origin, 'access-control-request-method': 'POST' } })
  const allowed = async origin => (await preflight(origin)).headers.has('access-control-allow-origin')
  assert.deepEqual(await Promise.all([ORIGIN, 'http://localhost:3000', `${ORIGIN}.net`].map(allowed)), [true, true, false])

  const create = async body => (await request(url, body, { 'api-secret': 'sesame' })).status
  const padded = bytes => `a=${'x'.repeat(bytes - 2)}`
  assert.deepEqual([await create(padded(2 ** 20 + 1)), await create(padded(2 ** 20))], [413, 200])
  await synced(site.client(guarded.url, 'count', { matchID: 'second' }))
  assert.equal(await create({}), 429)
})
