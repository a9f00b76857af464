// Webhooks of three nodes, verified with the official library of Standard Webhooks.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { text } from 'node:stream/consumers'
import { after, afterEach, before, test } from 'node:test'

import { Webhook } from 'standardwebhooks'

import { closeAll } from './player.mjs'
import { temporary } from './programs.mjs'
import { HIDDEN, invite, lettersPack, meet, rest, STEADY, Writer, writers } from './rules/letters.mjs'
import { devNode, startCluster } from './server.mjs'
import { eventually, until } from './wait.mjs'

const [SECRET, PREVIOUS, OTHER] = ['a', 'b', 'c'].map(letter => `whsec_${btoa(letter.repeat(32))}`)
const LOGIN_SECRET = 'the-login-secret-of-all-these-tests'

/** Every attempt, in order. `status` is what it was answered with, or nothing if it was left waiting. */
const requests = []
/** @type {(request: any) => number | undefined} */
let respond = () => 204
/** @type {import('node:http').RequestListener} */
async function receive(incoming, response) {
  const body = await text(incoming).catch(() => undefined)
  if (!body) return
  const request = { ...JSON.parse(body), body, headers: incoming.headers, id: incoming.headers['webhook-id'], url: incoming.url }
  request.status = respond(request)
  requests.push(request)
  if (request.status) response.writeHead(request.status).end()
}
const receiver = createServer(receive)

let cluster
before(async () => {
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  cluster = await startCluster({
    ...STEADY,
    PACKS_DIR: lettersPack(),
    WEBHOOK_URL: `http://127.0.0.1:${receiver.address().port}/hooks?game=1`,
    WEBHOOK_SECRET: SECRET,
    WEBHOOK_SECRET_PREVIOUS: PREVIOUS,
    EXTERNAL_LOGIN_SECRET: LOGIN_SECRET,
  })
})
afterEach(() => (closeAll(), (respond = () => 204)))
after(() => (receiver.close(), receiver.closeAllConnections(), cluster?.stop()))

/** @param {string} roomId */
const attempts = roomId => requests.filter(({ data }) => data.roomId === roomId)

/** Waits for the end of a battle, and returns its accepted events, each once. @param {string} roomId */
async function delivered(roomId) {
  const accepted = () => attempts(roomId).filter(({ status }) => status === 204)
  await until(() => `the end, after ${attempts(roomId).map(({ type }) => type)}`, () => accepted().at(-1)?.type === 'battle.ended')
  return accepted().filter(({ id }, at, all) => id !== all[at - 1]?.id)
}

/** Plays a correspondence battle of two moves, which the second player wins. @param {Writer} ann @param {Writer} bob */
async function play(ann, bob) {
  const roomId = await invite(ann, bob)
  await ann.listed(roomId, row => row.isYourTurn)
  await ann.write(roomId, 'a private word')
  await bob.listed(roomId, row => row.isYourTurn)
  await bob.open(roomId)
  await bob.choose({ wave: true })
  await bob.choose('win')
  await bob.result(roomId)
  return roomId
}
const TYPES = ['battle.started', 'turn.started', 'turn.started', 'battle.ended']

test('a correspondence battle sends its start, turns and end, signed with both secrets', async () => {
  const [one, two] = cluster.nodes
  const login = await rest(one, '/external-login', { token: LOGIN_SECRET, json: { externalId: 'user/ä' } })
  const [ann, bob] = [await Writer.at(one, login.data), await Writer.at(two)]
  const roomId = await play(ann, bob)
  const events = await delivered(roomId)
  assert.deepEqual(events.map(({ type }) => type), TYPES)

  const players = [{ id: ann.id, externalId: 'user/ä' }, { id: bob.id, externalId: null }]
  const common = { roomId, game: 'letters', ruleSetId: 'days', isCorrespondence: true, players, reference: null }
  const turn = seat => ({ ...common, player: players[seat], deadline: events[seat + 1].data.deadline })
  const seats = players.map(({ id }) => ({ playerId: id, status: 'played', rating: null }))
  const end = { ...common, winner: players[1], winnerId: bob.id, endedAt: events[3].timestamp, reason: 'said so', isAborted: false, seats, isFinal: true, reportId: events[3].data.reportId }
  assert.deepEqual(events.map(({ data }) => data), [common, turn(0), turn(1), end])
  assert.equal(Math.round((Date.parse(turn(1).deadline) - Date.parse(events[2].timestamp)) / 3_600_000), 72)
  for (const { body, headers, url } of events) {
    for (const secret of [SECRET, PREVIOUS]) assert.deepEqual(new Webhook(secret).verify(body, headers), JSON.parse(body))
    assert.throws(() => new Webhook(OTHER).verify(body, headers))
    assert.equal(headers.connection, 'close')
    assert.ok(url === '/hooks?game=1' && !body.includes(HIDDEN) && !body.includes('private word'))
  }
})

test('a live battle sends only its start and end', async () => {
  const [ann, bob] = await writers(...cluster.nodes.slice(1))
  const roomId = await meet([ann, bob])
  await ann.choose('one')
  await bob.choose({ draw: true })
  const [started, { data }, ...more] = await delivered(roomId)
  assert.deepEqual([started.type, data.isCorrespondence, data.winner, data.reason, more], ['battle.started', false, null, 'agreement', []])
})

test('a refused event is sent again with its id, and holds back only its own battle', async () => {
  const [ann, bob, cy] = await writers(...cluster.nodes)
  respond = ({ data }) => (data.players[0].id === ann.id ? 500 : 204)
  const [held, free] = [await play(ann, bob), await play(cy, bob)]
  await delivered(free)
  await until('a second attempt', () => attempts(held).length > 1)
  assert.equal(new Set(attempts(held).map(({ id, body }) => id + body)).size, 1)
  respond = () => 204
  assert.deepEqual((await delivered(held)).map(({ type }) => type), TYPES)
})

test('an HTTPS receiver gets its events once the node trusts its certificate', async t => {
  const cwd = temporary()
  const make = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=studio
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE`
  execFileSync('openssl', make.split(/\s+/), { cwd, stdio: 'pipe' })
  const secure = createTlsServer({ key: readFileSync(`${cwd}/key`), cert: readFileSync(`${cwd}/cert`) }, receive)
  await once(secure.listen(0, '127.0.0.1'), 'listening')
  const WEBHOOK_URL = `https://127.0.0.1:${secure.address().port}/`
  const node = await devNode({ PACKS_DIR: lettersPack(), WEBHOOK_URL, WEBHOOK_SECRET: SECRET }).start()
  t.after(() => (secure.close(), node.kill()))
  const roomId = await play(...(await writers(node, node)))
  await until('a warning', () => node.lines('invalid peer certificate').length > 0)
  assert.deepEqual(attempts(roomId), [])
  await node.kill()
  node.env.SSL_CERT_FILE = `${cwd}/cert`
  await node.start()
  assert.deepEqual((await delivered(roomId)).map(({ type }) => type), TYPES)
})

test('an event that is refused for a day is kept and counted, and later ones are sent', async t => {
  const skip = `${temporary()}/skip`
  const { WEBHOOK_URL } = cluster.nodes[0].env
  const node = await devNode({ PACKS_DIR: lettersPack(), WEBHOOK_URL, WEBHOOK_SECRET: SECRET, FAILPOINTS: `skip=return(${skip})` }).start()
  t.after(() => node.kill())
  respond = ({ type }) => (type === 'battle.started' ? 500 : 204)
  const roomId = await play(...(await writers(node, node)))
  writeFileSync(`${skip}.new`, String(25 * 3_600_000))
  renameSync(`${skip}.new`, skip)
  assert.deepEqual((await delivered(roomId)).map(({ type }) => type), TYPES.slice(1))
  assert.match(await node.freshMetrics(), /^serverv2_cluster_webhooks_dropped_total\b\S* 1$/m)
  const { events } = await node.operate('webhook', 'list')
  assert.deepEqual(events.map(it => [it.type, it.roomId]), [['battle.started', roomId]])
  respond = () => 204
  await node.cli('webhook', 'resend', events[0].number)
  const again = await until('the event', () => attempts(roomId).find(it => it.type === 'battle.started' && it.status === 204))
  assert.equal(again.id, attempts(roomId)[0].id)
})

test('410 stops the delivery until a test event is accepted, and loses no event', async () => {
  const [node] = cluster.nodes
  respond = () => 410
  const roomId = await play(...(await writers(node, node)))
  await until('a stop', async () => (await node.operate('webhook', 'list')).isGone)
  assert.equal(attempts(roomId).length, 1)
  await assert.rejects(node.cli('webhook', 'test'), /410/)
  respond = () => 204
  await node.cli('webhook', 'test')
  assert.deepEqual((await delivered(roomId)).map(({ type }) => type), TYPES)
})

test('another URL ends the stop after 410 for good', async t => {
  const [gone, other] = ['gone', 'other'].map(path => `http://127.0.0.1:${receiver.address().port}/${path}`)
  const node = await devNode({ ...STEADY, PACKS_DIR: lettersPack(), WEBHOOK_URL: gone, WEBHOOK_SECRET: SECRET }).start()
  t.after(() => node.terminate())
  respond = () => 410
  const roomId = await invite(...(await writers(node, node)))
  await until('a stop', async () => (await node.operate('webhook', 'list')).isGone)
  respond = () => 204
  for (const url of [other, gone]) {
    await node.terminate()
    node.env.WEBHOOK_URL = url
    await node.start()
    await until('a delivery', () => attempts(roomId).some(({ status }) => status === 204))
  }
  assert.equal((await node.operate('webhook', 'list')).isGone, false)
})

for (const victims of ['the leader', 'all nodes']) {
  test(`a receiver that never answers does not hold up play, and its events survive the death of ${victims}`, async () => {
    respond = () => undefined
    const roomId = await play(...(await eventually('two players', () => writers(...cluster.nodes.slice(1)))))
    const { id } = await until('an attempt', () => attempts(roomId)[0])
    const killed = victims === 'all nodes' ? cluster.nodes : [cluster.nodes[(await cluster.nodes[0].leader()) - 1]]
    await Promise.all(killed.map(node => node.kill()))
    respond = () => 204
    await Promise.all(killed.map(node => node.start()))
    const events = await delivered(roomId)
    assert.deepEqual([events[0].id, events.map(({ type }) => type)], [id, TYPES])
  })
}
