// What a stranger learns of a match, and can do to it: before the first join, while seats change hands, and once it is gone.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'

import { temporary } from '../programs.mjs'
import { devNode, serverv2, startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { ORIGIN, request, Site, synced } from './site.mjs'

/** @typedef {import('./site.mjs').Seat} Seat */
/** @typedef {import('./site.mjs').Client} Client */

let site, settings, server
before(async () => {
  site = await Site.create(50, { Hands: './hands.js', Other: './hands.js' })
  settings = { ...(await site.settings()), TRUST_PROXY: '127.0.0.1' }
  configure('other', { origins: ['https://other.example'] })
  server = await startServer(settings)
})
afterEach(() => site.stop())
after(() => server?.stop())

/** Changes a game's section `boardgame`, and returns its pack. @param {string} name @param {object} changes */
function configure(name, changes) {
  const pack = join(settings.PACKS_DIR, readdirSync(settings.PACKS_DIR).find(it => it.includes(name)))
  const path = join(pack, 'pack.json')
  const manifest = JSON.parse(readFileSync(path, 'utf8'))
  writeFileSync(path, JSON.stringify({ ...manifest, boardgame: { ...manifest.boardgame, ...changes } }))
  return pack
}

/** @param {string} path @param {object} [body] */
const call = (path, body, headers = {}) => request(`${server.url}/games/hands/${path}`, body, headers)
const create = async (body = {}) => (await call('create', body)).body.matchID
/** @param {string} matchID @param {string} playerID @returns {Promise<Seat>} */
const sit = async (matchID, playerID) => ({ matchID, playerID, credentials: (await call(`${matchID}/join`, { playerID, playerName: 'Name' })).body.playerCredentials })
/** @param {Seat} seat */
const open = (seat, url = server.url, game = 'hands') => synced(site.tapped(url, game, seat, { transports: ['websocket'] }))
/** Returns every card that a client has been sent. @param {Client} client */
const cardsOf = client => [...new Set(JSON.stringify(client.heard).match(/card-[\d.e-]+/g))]
/** @param {Client} client @param {Client[]} listeners */
async function draw(client, ...listeners) {
  const next = client.getState()._stateID + 1
  client.moves.draw()
  await until('the move', () => [client, ...listeners].every(it => it.getState()._stateID === next))
}

/** Asks for each seat and moves for it. Returns the states that it was sent. @param {Seat[]} seats */
async function attempt(seats, url = server.url, game = 'hands') {
  const client = await open({ matchID: 'start' }, url, game)
  const { heard, transport: { socket } } = client
  for (const { matchID, playerID, credentials } of seats) {
    socket.emit('sync', matchID, playerID, credentials, 2)
    socket.emit('update', { type: 'MAKE_MOVE', payload: { type: 'draw', args: [], playerID, credentials } }, 0, matchID, playerID)
  }
  // A socket's events are handled in order, so the answer to this follows all that the earlier ones get.
  const end = new Promise(resolve => socket.on('sync', id => id === 'end' && resolve()))
  socket.emit('sync', 'end')
  await end
  return [...heard.sync.slice(1, -1), ...heard.update]
}

/** Asserts that neither its players nor anybody else get a match with this id. @param {Seat[]} seats */
async function assertGone(seats, url = server.url, game = 'hands') {
  const [{ matchID }] = seats
  assert.deepEqual(await attempt([...seats, { matchID }, { matchID, playerID: '0' }, ...seats], url, game), [])
  assert.equal((await request(`${url}/games/${game}/${matchID}`)).status, 404)
}

test('before the first join, a stranger sees no hand, and changes nothing', async () => {
  for (const unlisted of [false, true]) {
    const matchID = await create({ unlisted })
    const spectator = await open({ matchID })
    assert.deepEqual(await attempt([{ matchID, playerID: '0' }, { matchID, playerID: '1', credentials: 'guess' }]), [])
    for (const route of ['rename', 'update', 'leave', 'playAgain']) assert.equal((await call(`${matchID}/${route}`, { playerID: '1', newName: 'Eve' })).status, 403, route)
    const bob = await open(await sit(matchID, '1'))
    assert.deepEqual([bob.getState()._stateID, cardsOf(bob).length, cardsOf(spectator)], [0, 1, []])
  }
})

test('a player who changes seats before the first move does not know the hand of the next holder', async () => {
  const matchID = await create()
  const seats = [await sit(matchID, '1'), await sit(matchID, '0')]
  const eve = [await open(seats[0]), await open(seats[1])]
  await call(`${matchID}/leave`, seats[0])
  await until('the new deal', () => eve.every(it => it.heard.sync.length === 2))
  const bob = await open(await sit(matchID, '1'))
  await draw(bob, ...eve)
  await draw(eve[1], bob)
  assert.deepEqual([cardsOf(bob).length, cardsOf(bob).filter(card => eve.flatMap(cardsOf).includes(card))], [2, []])
})

test('the only player, whose leave races a join, does not know the hand of the next holder', async () => {
  for (let round = 0; round < 6; round += 1) {
    const matchID = await create()
    const seat = await sit(matchID, '1')
    const seen = cardsOf(await open(seat))
    const [{ credentials }] = await Promise.all([sit(matchID, '0'), call(`${matchID}/leave`, seat)])
    // If the leave came first, the match is gone.
    if (credentials) assert.notDeepEqual(cardsOf(await open(await sit(matchID, '1'))), seen)
  }
})

test('a player who leaves a running match learns nothing more, and its free seat is nobody’s', async () => {
  const seats = await site.seats(server.url, 'hands')
  const [{ matchID }] = seats
  const [ann, eve] = [await open(seats[0]), await open(seats[1])]
  await draw(eve, ann)
  const known = cardsOf(eve)
  await call(`${matchID}/leave`, seats[1])
  assert.deepEqual(await attempt([seats[1], { matchID, playerID: '1' }]), [])
  const cy = await open(await sit(matchID, '1'))
  assert.deepEqual(await attempt([seats[1]]), [])
  await draw(cy, eve)
  assert.deepEqual([cardsOf(eve), cardsOf(cy).length, cy.getState()._stateID], [known, 3, 2])
})

test('a match without a lobby outlasts a visitor, and takes no credentials', async () => {
  const [matchID, playerID] = ['tic-tac-toe', '0']
  const ann = await open({ matchID, playerID })
  await draw(ann)
  await call(`${matchID}/leave`, { playerID })
  assert.equal((await call(`${matchID}/join`, { playerName: 'Eve' })).body, 'the match has begun without a lobby')
  assert.deepEqual(await attempt([{ matchID, playerID, credentials: 'of a match that is gone' }]), [])
  await draw(ann)
  assert.equal(cardsOf(ann).length, 3)
  await draw(await open({ matchID: (await call(`${matchID}/playAgain`, { playerID })).body.nextMatchID, playerID }))
})

test('a match that a sync has created is dealt again when its first player joins', async () => {
  const eve = await open({ matchID: 'own name', playerID: '1' })
  await call('own name/rename', { playerID: '1', newName: 'Eve' })
  const bob = await open(await sit('own name', '1'))
  await draw(bob, eve)
  assert.deepEqual([cardsOf(eve).length, cardsOf(bob).length, cardsOf(bob).includes(cardsOf(eve)[0])], [1, 2, false])
})

test('only a random key, from its own address, fetches credentials or a match again', async () => {
  const [first, second] = ['192.0.2.1', '192.0.2.2']
  for (const [key, address, isSame] of [['1', first, false], [randomUUID(), second, false], [randomUUID(), first, true]]) {
    const twice = async (path, body) => {
      const send = async from => (await call(path, body, { 'idempotency-key': key, 'x-forwarded-for': from })).body
      const answer = await send(first)
      assert.equal(JSON.stringify(await send(address)) === JSON.stringify(answer), isSame, `${path} ${key}`)
      return answer
    }
    const { matchID } = await twice('create', { unlisted: true })
    assert.ok((await twice(`${matchID}/join`, { playerID: '0', playerName: 'Ann' })).playerCredentials)
  }
})

test('the rematch of an unlisted match is unlisted, and no other game’s origin reads either', async () => {
  const seat = await sit(await create({ unlisted: true, setupData: 'password' }), '0')
  const { nextMatchID } = (await call(`${seat.matchID}/playAgain`, seat)).body
  assert.doesNotMatch(JSON.stringify((await call('')).body), /password/)
  const read = async (name, origin) => {
    const answer = await request(`${server.url}/games/${name}/${nextMatchID}`, undefined, { origin })
    return answer.origin === origin && answer.body.setupData === 'password'
  }
  assert.deepEqual([await read('hands', ORIGIN), ...(await Promise.all(['hands', 'other', 'x'].map(name => read(name, 'https://other.example'))))], [true, false, false, false])
})

test('a match stays gone after its removal, and after a restore of an earlier backup', async t => {
  const [backup, dir] = [join(temporary(), 'backup'), join(temporary(), 'data')]
  await server.node.cli('backup', '--to', backup)
  const seats = await site.seats(server.url, 'hands')
  await server.node.cli('matches', 'remove', 'hands', seats[0].matchID)
  await assertGone(seats)
  await serverv2('restore', '--from', backup, '--data-dir', dir)
  const node = devNode(settings, dir)
  t.after(() => node.kill())
  await node.start()
  await assertGone(seats, node.url)
})

test('a shorter time for keeping matches expires existing ones, which stay gone', async () => {
  const seats = await site.seats(server.url, 'other')
  await server.node.cli('deploy', configure('other', { keepSeconds: 1 }))
  await until('the expiry', async () => (await request(`${server.url}/games/other/${seats[0].matchID}`)).status === 404)
  await assertGone(seats, server.url, 'other')
})
