// The npm client's tokens: it asks for them, stores and renews them, and locks no guest out.

import assert from 'node:assert/strict'
import { cp } from 'node:fs/promises'
import { after, afterEach, before, test } from 'node:test'

import { io } from 'socket.io-client'

import { temporary } from './programs.mjs'
import { createGuest as createOpenGuest, startServer } from './server.mjs'
import { within } from './wait.mjs'

const NEEDS_TOKEN = { code: 'TOKEN_REQUIRED_FOR_REGISTERED_USER', details: /Store `token`/ }
const DAY_MS = 86_400_000

let server
const open = []
before(async () => (server = await startServer()))
afterEach(() => {
  for (const client of open.splice(0)) client.close()
  delete globalThis.window
})
after(() => server?.stop())

/** Loads the package with an empty memory, as a new run of a program does. */
async function newRun() {
  const copy = temporary()
  await cp(new URL('../../web/client', import.meta.url), copy, { recursive: true })
  const exported = await import(`${copy}/client.js`)
  const connect = async (options, onTokens) => {
    const client = new exported.BattleClient(io, { url: server.url, assign: false, ...options })
    open.push(client)
    if (onTokens) client.on('tokens', onTokens)
    await client.connect()
    return client
  }
  return { ...exported, connect }
}

/** Gives the package a `localStorage` until the test ends. */
function useBrowserStorage() {
  const items = new Map()
  globalThis.window = { localStorage: { getItem: key => items.get(key) ?? null, setItem: (key, value) => items.set(key, value) } }
}

test('a program that passes only the id works, and is told to store the token', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  const first = await newRun()
  const guest = await first.createGuest(server.url, 'Ann')
  const { playerId } = guest
  await first.connect({ playerId })
  await first.connect({ playerId })
  await first.rename(server.url, { playerId, name: 'Anna' })
  assert.equal(warn.mock.callCount(), 1)

  const second = await newRun()
  await assert.rejects(second.connect({ playerId }), NEEDS_TOKEN)
  await second.connect(guest)
  assert.equal(warn.mock.callCount(), 1)
})

test('in a browser the id is enough after a reload', async () => {
  useBrowserStorage()
  const created = await (await newRun()).createGuest(server.url)
  const claimed = await createOpenGuest(server.url)
  await (await newRun()).connect({ playerId: claimed.playerId })
  for (const { playerId } of [created, claimed]) assert.ok((await (await newRun()).connect({ playerId })).token)
})

test('a guest is claimed only if its token can be stored', async () => {
  const { playerId } = await createOpenGuest(server.url)
  const { connect } = await newRun()
  assert.equal((await connect({ playerId })).token, undefined)
  const unprotected = await connect({ playerId, protect: false }, () => assert.fail('the guest was claimed'))
  // After the next client's claim, it would reconnect with that token.
  unprotected.close()
  let stored
  await connect({ playerId }, tokens => (stored = tokens))

  const later = await newRun()
  await assert.rejects(later.connect({ playerId }), NEEDS_TOKEN)
  await later.connect({ playerId, ...stored })
})

test('a guest that was created without protection stays usable by its id', async () => {
  useBrowserStorage()
  const { playerId, token } = await (await newRun()).createGuest(server.url, 'Ann', { protect: false })
  assert.equal(token, undefined)
  assert.equal((await (await newRun()).connect({ playerId })).token, undefined)
})

test('a claim whose response was lost is repeated', async t => {
  const { playerId } = await createOpenGuest(server.url)
  const { claimGuest, connect } = await newRun()
  const send = fetch
  const loseResponse = async (...args) => {
    await (await send(...args)).text()
    throw new TypeError('fetch failed')
  }
  t.mock.method(globalThis, 'fetch', loseResponse, { times: 1 })
  await connect({ playerId, ...(await claimGuest(server.url, playerId)) })
})

test('a guest connects by its id if the server cannot protect it', async t => {
  const { playerId } = await createOpenGuest(server.url)
  t.mock.method(globalThis, 'fetch', async () => new Response('Cannot POST', { status: 404 }))
  const warn = t.mock.method(console, 'warn', () => {})
  await (await newRun()).connect({ playerId }, () => assert.fail('there are no tokens'))
  assert.match(warn.mock.calls[0].arguments[0], /could not be protected \(claim-guest: HTTP 404\)/)
})

test('a refused claim is emitted', async t => {
  const { playerId } = await createOpenGuest(server.url)
  const refusal = JSON.stringify({ success: false, code: 'NOT_CONNECTED_FROM_HERE', message: 'elsewhere' })
  t.mock.method(globalThis, 'fetch', async () => new Response(refusal, { status: 403 }))
  const client = new (await newRun()).BattleClient(io, { url: server.url, playerId, assign: false })
  open.push(client)
  const errors = []
  client.on('tokens', () => assert.fail('there are no tokens'))
  client.on('claimError', ({ code, details }) => errors.push([code, details]))
  await client.connect()
  assert.deepEqual(errors, [['NOT_CONNECTED_FROM_HERE', 'elsewhere']])
})

test('an old token is renewed early only if the new one can be stored', async t => {
  const guest = await (await newRun()).createGuest(server.url)
  const now = Date.now
  t.mock.method(Date, 'now', () => now() + 100 * DAY_MS)
  const { connect } = await newRun()
  assert.equal((await connect(guest)).refreshToken, guest.refreshToken)
  let stored
  const client = await connect(guest, tokens => (stored = tokens))
  assert.notEqual(stored.refreshToken, guest.refreshToken)
  assert.deepEqual(stored, { token: client.token, refreshToken: client.refreshToken })
})

test('a rejected token is renewed whatever the device clock says, also by two tabs at once', async t => {
  const guest = await (await newRun()).createGuest(server.url)
  const now = Date.now
  t.mock.method(Date, 'now', () => now() - 1_000 * DAY_MS)
  const rejected = { ...guest, token: `${guest.token}x` }
  const tabs = await Promise.all([newRun(), newRun()].map(async run => (await run).connect(rejected)))
  assert.notEqual(tabs[0].refreshToken, guest.refreshToken)
  assert.equal(tabs[0].refreshToken, tabs[1].refreshToken)
  await assert.rejects((await newRun()).connect({ ...rejected, refreshToken: 'useless' }), { code: 'INVALID_TOKEN' })
})

test('a device clock that is far ahead causes one renewal, and one that is set back delays no request', async t => {
  const guest = await (await newRun()).createGuest(server.url)
  const now = Date.now
  let [days, renewals] = [1_000, 0]
  t.mock.method(Date, 'now', () => now() + days * DAY_MS)
  const client = await (await newRun()).connect(guest, () => (renewals += 1))
  client.close()
  await client.connect()
  assert.equal(renewals, 1)
  days = 0
  await within('the ack', client.ask('getServerState'))
})
