// The route with which a studio's backend logs in its own users.

import assert from 'node:assert/strict'
import { after, afterEach, before, describe, test } from 'node:test'

import { closeAll, open } from './player.mjs'
import { invite, lettersPack, meet, rest, STEADY, Writer, writers } from './rules/letters.mjs'
import { createGuest, startCluster, startServer } from './server.mjs'
import { startPostgres } from './services.mjs'
import { until } from './wait.mjs'

const [SECRET, PREVIOUS] = ['the-login-secret-of-all-these-tests', 'the-earlier-login-secret-of-these-tests']

/** @param {{ url: string }} node @param {object} json */
const logIn = (node, json, token = SECRET) => rest(node, '/external-login', { token, json })
/** @param {{ status: number, code?: string }} response */
const outcome = ({ status, code }) => `${status} ${code}`

/** Returns why a handshake is refused. @param {{ url: string }} node @param {string} playerId @param {string} [token] */
function handshake(node, playerId, token) {
  const socket = open(node.url, { playerId }, { auth: { token }, reconnection: false })
  const ended = new Promise(resolve => socket.on('connect', () => resolve('accepted')).on('connect_error', ({ message }) => resolve(message)))
  return ended.finally(() => socket.close())
}

afterEach(closeAll)

test('the route is off by default', async t => {
  const server = await startServer()
  t.after(server.stop)
  assert.equal(outcome(await logIn(server, { externalId: 'ann' })), '404 EXTERNAL_LOGIN_DISABLED')
})

test('with GUEST_AUTH=off, a guest can play only after being linked', async t => {
  const { node, stop } = await startServer({ EXTERNAL_LOGIN_SECRET: SECRET })
  t.after(stop)
  const { playerId, auth } = (await rest(node, '/auth/create-guest', { json: { token: true } })).data
  await node.terminate()
  node.env.GUEST_AUTH = 'off'
  await node.start()
  assert.equal(outcome(await rest(node, '/auth/create-guest', { json: {} })), '403 GUESTS_DISABLED')
  assert.equal(await handshake(node, playerId, auth.accessToken), 'GUESTS_DISABLED')
  const { data } = await logIn(node, { externalId: 'ann', guestToken: auth.accessToken })
  assert.equal(await handshake(node, playerId, data.auth.accessToken), 'accepted')
})

for (const storage of ['embedded storage', 'PostgreSQL']) {
  describe(`with ${storage}`, () => {
    let cluster, postgres, one, two, three
    before(async () => {
      if (storage === 'PostgreSQL') postgres = await startPostgres()
      const secrets = { EXTERNAL_LOGIN_SECRET: SECRET, EXTERNAL_LOGIN_SECRET_PREVIOUS: PREVIOUS }
      cluster = await startCluster({ ...STEADY, ...secrets, ...postgres?.env, PACKS_DIR: lettersPack() })
      ;[one, two, three] = cluster.nodes
    })
    after(() => Promise.all([cluster?.stop(), postgres?.server.stop()]))

    test('both secrets work, nothing else does, and the body is checked', async () => {
      const { data } = await logIn(one, { externalId: 'both', name: 'Ann' })
      const again = await logIn(two, { externalId: 'both', name: '𝒜'.repeat(20) }, PREVIOUS)
      assert.deepEqual([data.playerName, again.data.playerId, again.data.playerName], ['Ann', data.playerId, '𝒜'.repeat(15)])
      assert.notEqual((await logIn(one, { externalId: 'Both' })).data.playerId, data.playerId)
      for (const token of ['', `${SECRET}s`, data.auth.accessToken]) {
        assert.equal(outcome(await logIn(one, { externalId: 'both' }, token)), '401 SECRET_INVALID')
      }
      for (const externalId of [undefined, '', 7, 'ä'.repeat(128), 'a\nb']) {
        assert.equal(outcome(await logIn(one, { externalId })), '400 VALIDATION_ERROR', JSON.stringify(externalId))
      }
    })

    test('concurrent first calls on different nodes get one player', async () => {
      for (const externalId of ['race 1', 'race 2', 'race 3']) {
        const responses = await Promise.all([...cluster.nodes, ...cluster.nodes].map(node => logIn(node, { externalId, name: externalId })))
        assert.deepEqual(responses.map(({ status }) => status), Array(6).fill(200), JSON.stringify(responses.filter(it => !it.success)))
        assert.equal(new Set(responses.map(({ data }) => data.playerId)).size, 1)
      }
      assert.equal((await one.operate('player', 'list', '--search', 'race')).total, 3)
    })

    test('the id alone is not enough, and the tokens can be refreshed', async () => {
      const { playerId, auth } = (await logIn(one, { externalId: 'protected' })).data
      assert.equal(await handshake(two, playerId), 'TOKEN_REQUIRED_FOR_REGISTERED_USER')
      assert.equal((await rest(two, '/auth/claim-guest', { json: { playerId } })).success, false)
      assert.equal((await rest(two, '/auth/update-player-name', { method: 'PUT', json: { playerId, name: 'Eve' } })).status, 401)
      const { data } = await rest(three, '/auth/refresh', { json: { refreshToken: auth.refreshToken } })
      assert.equal(await handshake(two, playerId, data.accessToken), 'accepted')
    })

    test('a linked guest keeps their rating and battles, and other players never learn the external id', async () => {
      const [guest, bob] = await writers(one, two)
      await meet([guest, bob])
      await guest.choose('win')
      await bob.hears('roomClosed')
      const roomId = await invite(guest, bob)
      assert.equal((await logIn(two, { externalId: 'planted', guestToken: (await createGuest(one.url)).playerId })).status, 401)
      const { data } = await logIn(three, { externalId: 'planted', guestToken: guest.token })
      assert.equal(data.playerId, guest.id)
      assert.equal(outcome(await logIn(three, { externalId: 'second', guestToken: guest.token })), '409 ALREADY_LINKED')
      const show = () => two.operate('player', 'show', 'external:planted')
      await until('the result', async () => (await show()).battles[0]?.result === 'won')
      const { externalId, ratings, correspondence } = await show()
      assert.deepEqual([externalId, ratings[0].rating, correspondence[0].roomId], ['planted', 1216, roomId])

      await bob.open(roomId)
      await (await Writer.at(three, data)).write(roomId, 'one')
      await bob.sees('one')
      const paths = ['/battles', '/elo/leaderboard/live', `/auth/check-player/${guest.id}`, `/players/${guest.id}`, `/players/${bob.id}/data`, `/players/${bob.id}/correspondence`]
      assert.doesNotMatch(JSON.stringify([bob.events, await Promise.all(paths.map(path => rest(one, path, bob)))]), /planted/)
    })

    test('a banned player gets no tokens', async () => {
      await logIn(one, { externalId: 'rude' })
      await one.cli('ban', 'player', 'external:rude')
      assert.equal(outcome(await logIn(one, { externalId: 'rude' })), '403 BANNED')
    })

    test('the export has the external id, and after an erasure the id gets a new player', async () => {
      const { playerId } = (await logIn(one, { externalId: 'leaving' })).data
      assert.equal(JSON.parse(await two.cli('player', 'export', playerId, '--id', '--output', '-')).externalId, 'leaving')
      await two.cli('player', 'erase', 'external:leaving', '--yes')
      await assert.rejects(two.cli('player', 'show', 'external:leaving'))
      assert.notEqual((await logIn(three, { externalId: 'leaving' })).data.playerId, playerId)
    })
  })
}
