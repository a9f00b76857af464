// The npm client with optional choices, correspondence battles and logins.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { logIn, logOut } from '../../web/client/client.js'
import { Client, closeClients } from './npm-client.mjs'
import { writeTally } from './rules/tally.mjs'
import { PATIENT, startServer } from './server.mjs'
import { until } from './wait.mjs'

const SECRET = 'a-secret-of-the-backend-which-is-long-enough'

let server
before(async () => (server = await startServer({ ...PATIENT, PACKS_DIR: writeTally(), EXTERNAL_LOGIN_SECRET: SECRET })))
afterEach(closeClients)
after(() => server?.stop())

/** Waits until a client's status fits. @param {Client} client @param {(status: any) => unknown} fits */
const reach = (client, fits) => until(() => `${fits} in ${JSON.stringify(client.status)}`, () => client.status.connection === 'online' && fits(client.status))

/** @param {Client} client @param {number} number */
async function add(client, number) {
  await reach(client, ({ choices }) => choices.length > 0)
  assert.equal(await client.choose(number), true)
}

/** Starts a battle in which the host moves first. @param {Client} host @param {Client} friend */
const start = async (host, friend) => (await friend.correspondence.accept((await host.correspondence.invite()).invitation)).roomId

const pair = async () => [await Client.create(server.url), await Client.create(server.url)]

test('optional choices are offered in and out of turn, and leave the move open', async () => {
  const [ann, bob] = await pair()
  for (const client of [ann, bob]) await client.join()
  for (const client of [ann, bob]) await reach(client, ({ optional }) => optional.length === 2)
  const [mover, waiter] = ann.status.seat === 0 ? [ann, bob] : [bob, ann]
  const { prompt } = mover.status
  assert.equal(await waiter.chooseOptional('wave'), true)
  await assert.rejects(waiter.chooseOptional('boo'), { code: 'CHOICE_REFUSED', details: 'Be nice.' })
  assert.equal(await mover.chooseOptional('hi'), true)
  await reach(waiter, ({ optional, view }) => optional.length === 1 && view.said.length === 1)
  assert.equal(await mover.choose(2, prompt), true)
  assert.equal(mover.offers.length, 1)
  await mover.surrender()
  await reach(waiter, ({ result, optional }) => result && optional.length === 0)
  assert.equal(await waiter.chooseOptional('late'), false)
})

test('tickets and invitations work while their author is offline, and the list follows', async () => {
  const [ann, bob] = await pair()
  const [kept, withdrawn] = [await ann.correspondence.invite(), await ann.correspondence.invite()]
  await ann.correspondence.cancel(withdrawn.ticketId)
  assert.equal((await ann.correspondence.request(null, { ruleSetId: 'leisure' })).roomId, null)
  assert.equal(ann.status.correspondence.tickets.length, 2)
  ann.goOffline()
  await assert.rejects(bob.correspondence.accept(withdrawn.invitation), { code: 'INVITATION_NOT_FOUND' })
  const { roomId } = await bob.correspondence.accept(kept.invitation)
  assert.ok((await bob.correspondence.request(null, { ruleSetId: 'leisure' })).roomId)
  ann.goOnline()
  await reach(ann, ({ correspondence: { battles, tickets } }) => battles.length === 2 && tickets.length === 0)
  await ann.correspondence.open(roomId)
  await add(ann, 1)
  await reach(bob, ({ correspondence }) => correspondence.battles.find(it => it.roomId === roomId).isYourTurn)
  assert.deepEqual(bob.battles, [])
})

test('a client moves between its correspondence battles and a live one, also across reconnects', async () => {
  const [ann, bob] = await pair()
  const [first, second] = [await start(ann, bob), await start(ann, bob)]
  await assert.rejects(ann.correspondence.open(bob.playerId), { code: 'ROOM_NOT_FOUND' })
  await ann.correspondence.open(first)
  await add(ann, 2)
  await ann.correspondence.open(second)
  assert.deepEqual([ann.status.battle.id, ann.status.view.sum, ann.status.isCorrespondence], [second, 0, true])

  for (const client of [ann, bob]) await client.join()
  await reach(ann, ({ view, isCorrespondence }) => view && !isCorrespondence)
  await assert.rejects(ann.correspondence.open(first), { code: 'INVALID_STATE' })
  await bob.surrender()
  await reach(ann, ({ result }) => result)

  // On reconnecting, the server repeats the end of the live battle.
  for (const client of [ann, bob]) await client.correspondence.open(first)
  ann.goOffline()
  await add(bob, 2)
  ann.goOnline()
  await reach(ann, ({ battle, view, choices }) => battle.id === first && view.sum === 4 && choices.length > 0)
  await bob.correspondence.close()
  assert.equal(bob.status.battle, undefined)
  await add(ann, 1)
  await reach(ann, ({ result }) => result?.reason === 'five')
  assert.deepEqual(ann.ends.map(({ reason }) => reason), ['surrender', 'five'])

  for (const _ of ['once', 'again']) {
    await bob.correspondence.open(first)
    await reach(bob, ({ view, result }) => view.sum === 5 && result?.winner === ann.playerId)
    await bob.correspondence.close()
  }

  await ann.correspondence.open(second)
  await add(ann, 1)
  ann.goOffline()
  await bob.correspondence.open(second)
  await add(bob, 1)
  await bob.surrender()
  await reach(bob, ({ result }) => result)
  ann.goOnline()
  await reach(ann, ({ battle, result }) => battle.id === second && result?.reason === 'surrender')
})

test('a client starts from an external login or from its refresh token', async () => {
  const login = async () => {
    const headers = { authorization: `Bearer ${SECRET}`, 'content-type': 'application/json' }
    const answer = await fetch(`${server.url}/api/v1/external-login`, { method: 'POST', headers, body: '{"externalId": "7", "name": "Ann"}' })
    return (await answer.json()).data
  }
  const whole = await logIn(server.url, await login())
  await Client.create(server.url, whole)
  const exchanged = await logIn(server.url, (await login()).auth.refreshToken)
  assert.deepEqual([exchanged.playerId, exchanged.name], [whole.playerId, 'Ann'])
  const renewed = await Client.create(server.url, { ...exchanged, token: 'expired' })
  assert.notEqual(renewed.refreshToken, exchanged.refreshToken)
  await logOut(server.url, renewed)
  await assert.rejects(logIn(server.url, renewed.refreshToken), { code: 'REFRESH_TOKEN_INVALID' })
})
