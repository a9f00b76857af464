// Guest expiry with the embedded store: inactive guests are deleted, and no visit is overlooked.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

import { open } from './player.mjs'
import { createGuest, startServer } from './server.mjs'
import { until } from './wait.mjs'

const PERIOD_MS = 2_000
const POLL_MS = 100

/** @type {{ url: string, stop: () => Promise<void> }} */
let server
before(async () => (server = await startServer({ GUEST_EXPIRES_IN: `${PERIOD_MS / 1000}s` })))
after(() => server?.stop())

/**
 * Sends a request, and returns its status and body.
 * @param {string} path
 * @param {{ method?: string, json?: object, token?: string }} [options]
 */
async function call(path, { method = 'GET', json, token } = {}) {
  const headers = { ...(json && { 'content-type': 'application/json' }), ...(token && { authorization: `Bearer ${token}` }) }
  const response = await fetch(`${server.url}/api/v1${path}`, { method, headers, body: json && JSON.stringify(json) })
  return { status: response.status, body: await response.json() }
}

/**
 * Waits until a guest is gone. Their public profile is no visit.
 * @param {string} id
 */
const untilExpired = id => until('the guest to expire', async () => (await call(`/players/${id}`)).status === 404)

/** Waits until a guest who is created now has expired, and so has every older guest who is inactive. */
async function outliveNewGuest() {
  await untilExpired((await createGuest(server.url)).playerId)
}

test('each kind of request keeps a guest for a whole period', async () => {
  /** @type {Record<string, (guest: any) => ReturnType<typeof call>>} */
  const visits = {
    lookup: ({ playerId }) => call(`/auth/check-player/${playerId}`),
    rename: ({ playerId }) => call('/auth/update-player-name', { method: 'PUT', json: { playerId, name: 'Ann' } }),
    token: ({ auth }) => call('/auth/verify', { token: auth.accessToken }),
    refresh: async guest => {
      const response = await call('/auth/refresh', { method: 'POST', json: { refreshToken: guest.auth.refreshToken } })
      if (response.status === 200) guest.auth = response.body.data
      return response
    },
  }
  const visitors = Object.entries(visits).map(async ([kind, visit]) => {
    let lastVisit = performance.now()
    const token = kind === 'token' || kind === 'refresh'
    const guest = (await call('/auth/create-guest', { method: 'POST', json: { token } })).body.data
    // On a stalled host, the guest may expire before they are protected.
    if (!guest) return assert.ok(performance.now() - lastVisit >= PERIOD_MS, `${kind}: no guest`)
    let isDone = false
    const control = outliveNewGuest()
      .then(outliveNewGuest)
      .finally(() => (isDone = true))
    while (!isDone) {
      const sent = performance.now()
      if ((await visit(guest)).status !== 200) break
      lastVisit = sent
      await sleep(POLL_MS)
    }
    await untilExpired(guest.playerId)
    // This is a lower bound, so it also holds on a slow host.
    assert.ok(performance.now() - lastVisit >= PERIOD_MS, `${kind}: expired too early`)
    assert.ok([401, 404].includes((await visit(guest)).status), `${kind}: an expired guest is rejected`)
    await control
  })
  await Promise.all(visitors)
})

test('a connected guest stays, and expires after disconnecting', async t => {
  for (let attempt = 0; attempt < 10; attempt += 1) {
    const { playerId } = await createGuest(server.url)
    const socket = open(server.url, { playerId }, { reconnection: false })
    t.after(() => socket.close())
    const isConnected = await new Promise(resolve => {
      socket.once('connect', () => resolve(true))
      socket.once('connect_error', () => resolve(false))
    })
    // On a stalled host, the guest may expire before they connect.
    if (!isConnected) continue
    await outliveNewGuest()
    await outliveNewGuest()
    if (!socket.connected) continue
    assert.equal((await call(`/players/${playerId}`)).status, 200)
    socket.close()
    return await untilExpired(playerId)
  }
  assert.fail('no guest stayed connected')
})
