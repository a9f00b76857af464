// The routes and commands with which a studio's backend runs battles.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { backend, battle, logIn, SECRETS, start, startReceiver, user } from './backend.mjs'
import { Client, closeClients } from './npm-client.mjs'
import { closeAll } from './player.mjs'
import { lettersPack, rest, STEADY, writers } from './rules/letters.mjs'
import { createGuest, repeat, startCluster } from './server.mjs'
import { until } from './wait.mjs'

const HOUR_MS = 3_600_000

let cluster, hooks, one, two, three
before(async () => {
  hooks = await startReceiver()
  cluster = await startCluster({ ...STEADY, ...hooks.env, PACKS_DIR: lettersPack(), EXTERNAL_LOGIN_ONLY: 'true' })
  ;[one, two, three] = cluster.nodes
})
afterEach(() => (closeAll(), closeClients()))
after(() => (hooks?.stop(), cluster?.stop()))

/** @param {{ status: number, code?: string }} response */
const outcome = ({ status, code }) => `${status} ${code}`
/** Returns the hours until a seat's deadline. @param {any} battle @param {number} seat */
const hoursLeft = (battle, seat) => Math.round((Date.parse(battle.players[seat].deadline) - Date.now()) / HOUR_MS)

test('one key starts one battle, whose webhooks lead to its result and report', async () => {
  const [ann, bob] = [await user(one, 'ann'), await user(two, 'bob')]
  const request = { players: [{ externalId: 'bob' }, { id: ann.id }], ruleSetId: 'days', reference: 'cup/1 ä', idempotencyKey: 'key' }
  const responses = await Promise.all(cluster.nodes.map(node => backend(node, '/battles', request)))
  const { roomId } = responses[0].data
  assert.deepEqual(responses.map(({ data }) => [data.roomId, data.isNew]).sort(), [[roomId, false], [roomId, false], [roomId, true]])
  assert.equal(outcome(await backend(one, '/battles', { ...request, isRated: false })), '422 KEY_REUSED')

  await bob.write(roomId, 'one')
  await ann.write(roomId, 'win')
  const ended = await hooks.next('battle.ended', roomId)
  assert.deepEqual([(await hooks.next('battle.started', roomId)).reference, ended.reference], ['cup/1 ä', 'cup/1 ä'])
  const { result, reportId } = await battle(three, roomId, it => it.result)
  assert.deepEqual([result.winner.externalId, result.reason, reportId], ['ann', 'said so', ended.reportId])
  await until('the report', async () => JSON.stringify(await backend(two, `/battles/${roomId}/report`)).includes('"win"'))
  assert.deepEqual((await backend(one, '/battles', request)).data, { roomId, isNew: false })
})

test('a live battle reaches a client that is queued, and one that connects later', async () => {
  const [ann, { data }] = [await Client.create(one.url), await logIn(two, 'late')]
  await ann.join(null)
  const roomId = await start(three, [{ id: ann.playerId }, { id: data.playerId }], 'live', { isRated: false })
  const busy = await backend(one, '/battles', { players: [{ id: ann.playerId }, { externalId: 'late' }], ruleSetId: 'live' })
  assert.deepEqual([busy.code, busy.message], ['PLAYER_BUSY', 'players[0] is in a live battle'])
  const late = await Client.create(two.url, { playerId: data.playerId, token: data.auth.accessToken })
  await until('her turn', () => ann.status.choices.length > 0)
  assert.deepEqual([ann.status.queue, late.battle?.id], [undefined, roomId])
  const { players } = await battle(two, roomId, it => it.players[0].isOnTurn)
  assert.deepEqual([players[1].isOnTurn, typeof players[0].deadline], [false, 'string'])
  await ann.choose('win')
  await hooks.next('battle.ended', roomId)
  assert.deepEqual((await one.operate('player', 'show', '--id', ann.playerId)).ratings, [])
})

test('a live battle takes a player out of a private room, and waits for a guest without a token', async () => {
  const [ann, { playerId }] = [await Client.create(one.url), await createGuest(two.url)]
  await ann.createRoom()
  const roomId = await start(three, [{ id: ann.playerId }, { id: playerId }], 'live')
  await Client.create(two.url, { playerId, protect: false })
  await until('her turn', () => ann.status.choices.length > 0)
  assert.deepEqual([ann.status.battle.id, ann.status.room], [roomId, undefined])
})

test('running battles are listed by page', async () => {
  const [ann, bob] = await writers(one, two)
  const rooms = [await start(one, [ann, bob]), await start(two, [bob, ann]), await start(three, [ann, bob], 'live')]
  const listed = []
  for (let after = ''; after !== undefined; ) {
    const { data } = await backend(one, `/battles?limit=2&id=${ann.id}${after}`)
    listed.push(...data.battles.map(({ roomId }) => roomId))
    after = data.next ? `&after=${data.next}` : undefined
  }
  assert.deepEqual(listed, rooms.sort())
  assert.ok((await two.cli('battle', 'running')).includes(rooms[0]))
})

test('time is added, a holiday stops the clock, and an abort leaves no result', async () => {
  const [ann, bob] = await writers(one, two)
  const roomId = await start(one, [ann, bob])
  assert.equal(hoursLeft(await battle(one, roomId, it => it.deadline), 0), 72)
  assert.equal(hoursLeft((await backend(two, `/battles/${roomId}/add-time`, { seconds: 7_200 })).data, 0), 74)
  await backend(three, '/players/pause', { players: [{ id: ann.id }], seconds: 86_400 })
  await battle(one, roomId, it => it.players[0].pausedUntil && hoursLeft(it, 0) === 98)
  await two.cli('player', 'resume', '--id', ann.id)
  await battle(one, roomId, it => !it.players[0].pausedUntil && hoursLeft(it, 0) === 74)

  for (const isNew of [true, false]) assert.deepEqual((await backend(three, `/battles/${roomId}/abort`, {})).data, { isNew })
  assert.deepEqual(await ann.result(roomId), [null, 'aborted'])
  assert.equal(outcome(await backend(three, `/battles/${roomId}/add-time`, { seconds: 1 })), '409 BATTLE_OVER')
})

test('added time and holidays have their limits', async () => {
  const [ann, bob] = await writers(one, one)
  const [roomId, players] = [await start(one, [ann, bob], 'days', { reference: 'x'.repeat(255) }), [{ id: ann.id }]]
  const add = (/** @type {number} */ seconds) => backend(one, `/battles/${roomId}/add-time`, { seconds })
  const pause = (/** @type {number} */ seconds) => backend(one, '/players/pause', { players, seconds })
  assert.deepEqual([(await add(14 * 86_400 + 1)).status, (await add(14 * 86_400)).status], [400, 200])
  await repeat(199, 20, async () => assert.equal((await add(1)).status, 200))
  assert.equal(outcome(await add(1)), '409 INPUTS_FULL')
  assert.deepEqual([(await pause(90 * 86_400 + 1)).status, (await pause(90 * 86_400)).data.battles], [400, 1])
})

test('a logout ends all logins of a user, who can log in again', async () => {
  const [phone, laptop] = [await user(one, 'cy'), await user(two, 'cy')]
  assert.equal((await backend(three, '/players/logout', { players: [{ externalId: 'cy' }] })).data.sessions, 2)
  for (const device of [phone, laptop]) {
    await device.hears('disconnect')
    assert.equal((await rest(one, `/players/${device.id}/correspondence`, device)).status, 401)
    assert.equal((await rest(two, '/auth/refresh', { json: { refreshToken: device.account.auth.refreshToken } })).status, 401)
  }
  assert.equal((await user(three, 'cy')).id, phone.id)
})

test('each refusal names its field', async () => {
  const [ann, bob] = await writers(one, two)
  const [first, second] = [{ id: ann.id }, { id: bob.id }]
  const refused = [
    [{ players: [first, { externalId: 'nobody' }] }, 404, 'players[1].externalId'],
    [{ players: [first, { externalId: 42 }] }, 400, 'players[1].externalId'],
    [{ players: [first, { externalId: '\ud800' }] }, 400, 'players[1].externalId'],
    [{ players: [first, first] }, 400, 'players[1]'],
    [{ players: [first] }, 400, 'players'],
    [{ ruleSetId: 'Days' }, 400, 'ruleSetId'],
    [{ rated: true }, 400, 'rated'],
    [{ reference: 'x'.repeat(256) }, 400, 'reference'],
  ]
  for (const [change, status, field] of refused) {
    const response = await backend(one, '/battles', { players: [first, second], ruleSetId: 'days', ...change })
    assert.ok(response.status === status && response.message.includes(field), JSON.stringify([change, response]))
  }
  assert.equal(outcome(await rest(one, '/backend/battles', { token: SECRETS.EXTERNAL_LOGIN_SECRET })), '401 SECRET_INVALID')
  assert.equal(outcome(await rest(one, '/external-login', { token: SECRETS.BACKEND_SECRET, json: { externalId: 'ann' } })), '401 SECRET_INVALID')
})

test('the studio owns the name of its user, and a ban outlasts an erasure', async () => {
  const dee = await user(one, 'dee')
  const renamed = await rest(two, '/auth/update-player-name', { method: 'PUT', token: dee.token, json: { playerId: dee.id, name: 'Other' } })
  assert.equal(outcome(renamed), '403 EXTERNAL_LOGIN_ONLY')
  await one.cli('ban', 'player', 'external:dee')
  assert.equal((await rest(one, `/players/${dee.id}/data`, { method: 'DELETE', token: dee.token })).status, 200)
  await until('the ban', async () => outcome(await logIn(two, 'dee')) === '403 BANNED')
  await three.cli('ban', 'lift-player', 'external:dee')
  await until('a new player', async () => ![undefined, dee.id].includes((await logIn(two, 'dee')).data?.playerId))
})

test('a used login link is refused, and its login stays valid', async () => {
  const refresh = (/** @type {object} */ json) => rest(one, '/auth/refresh', { json })
  const link = { refreshToken: (await logIn(one, 'eve')).data.auth.refreshToken, isLink: true }
  const { data } = await refresh({ refreshToken: (await refresh(link)).data.refreshToken })
  assert.equal(outcome(await refresh(link)), '401 REFRESH_TOKEN_INVALID')
  assert.equal((await refresh({ refreshToken: data.refreshToken })).status, 200)
})
