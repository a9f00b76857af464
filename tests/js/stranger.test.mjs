// With default settings, a stranger has every public answer and event of a full game, and tries each id, code and link in
// them on every route and event. They get no account and no secret.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

import { io } from 'socket.io-client'

import { createGuest } from '../../web/client/client.js'
import { Client, closeClients } from './npm-client.mjs'
import { temporary } from './programs.mjs'
import { Node, PATIENT, UNLIMITED, writePack } from './server.mjs'
import { eventually } from './wait.mjs'

const RULES = `export default {
  start: () => ({ hands: ['secret-heron', 'secret-walrus'], moves: 0 }),
  choices: ({ moves }, seat) => (moves % 2 === seat ? ['step'] : []),
  choose(state, seat, choice, tell) {
    state.moves += 1
    tell(seat, 'hint', { text: 'secret-hint' })
    tell('all', 'stepped', { seat })
  },
  end: ({ moves }) => moves === 4 && { winner: 0, reason: 'done' },
  view: ({ hands, moves }, seat) => ({ moves, hands: hands.map((hand, at) => (at === 1 - seat ? null : hand)) }),
}`
const [EMAIL, PASSWORD] = ['secret-bob@game.example', 'secret-password']
const NO_LIMITS = { ...UNLIMITED, RATE_LIMIT_AUTH: '0', RATE_LIMIT_EMAIL: '0', RATE_LIMIT_ASSIGN: '0' }
/** Ids, the ids of reports, and the codes of rooms. */
const KEYS = /(?<=["/=#])(?:[\w-]{21}|[0-9a-f-]{36}|[A-Z0-9]{6})(?=["/&])/g
const FIELDS = ['playerId', 'targetPlayerId', 'roomId', 'battleRoomId', 'roomCode', 'invitation', 'sessionId', 'refreshToken', 'guestToken', 'code']

const document = name => JSON.parse(readFileSync(new URL(`../../docs/protocol/${name}.json`, import.meta.url), 'utf8'))
const ROUTES = Object.entries(document('openapi').paths).flatMap(([path, methods]) => Object.keys(methods).map(it => [it.toUpperCase(), path]))
const EVENTS = Object.entries(document('asyncapi').operations).flatMap(([name, it]) => (it.action === 'receive' && it.reply ? [name] : []))

test('a stranger gets no account and no secret from what is public', async t => {
  const env = { ...PATIENT, ...NO_LIMITS, GUEST_AUTH: '', CLUSTER_ENABLED: 'false', BIND_HOST: '127.0.0.1', EMAIL_PROVIDER: 'console' }
  const node = new Node(['run', '--port', '0', '--data-dir', temporary(), '--packs-dir', writePack('hands', RULES)], env)
  t.after(() => node.kill().finally(closeClients))
  const { url } = await node.start()
  const heard = []
  const send = async (method, path, body, token) => {
    const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) }
    return await (await fetch(url + path, { method, headers, body: method === 'GET' ? undefined : JSON.stringify(body) })).text()
  }

  // Ann has a client without tokens, and Bob has registered.
  const [ann, bob] = [await createGuest(url, 'Ann', { protect: false }), await createGuest(url, 'Bob')]
  const form = { email: EMAIL, playerId: bob.playerId, purpose: 'bind' }
  await send('POST', '/api/v1/email/send-verification-code', form, bob.token)
  const code = await eventually('the code', () => node.lines(EMAIL).join().match(/\\n(\d{6})\\n/)?.[1])
  assert.match(await send('POST', '/api/v1/email/bind', { ...form, code }, bob.token), /"success":true/)
  const players = [await Client.create(url, { ...ann, protect: false }), await Client.create(url, bob)]
  const secrets = ['secret-', ann.playerId, bob.token, bob.refreshToken, ...players.map(it => it.sessionId)]
  const annsPublicId = (await node.operate('player', 'show', 'Ann')).playerId

  const listen = socket => socket.onAny((...event) => heard.push(JSON.stringify(event)))
  const connect = async query => {
    const socket = listen(io(url, { query: { ...query, extended: 1, takeOver: 1 }, transports: ['websocket'], reconnection: false }))
    t.after(() => socket.close())
    return await new Promise(resolve => socket.on('connect', () => resolve(socket)).on('connect_error', () => resolve(null)))
  }
  const own = new Set()
  const account = async () => {
    const stranger = await createGuest(url)
    own.add(stranger.playerId)
    return stranger
  }
  /** Uses one key in every place, anonymously and with a new account. */
  const tryEverywhere = async key => {
    const [stranger, fields] = [await account(), Object.fromEntries(FIELDS.map(name => [name, key]))]
    const socket = await connect({ playerId: stranger.playerId, token: stranger.token, sessionId: key })
    for (const event of EVENTS) heard.push(JSON.stringify(await socket.emitWithAck(event, fields)))
    socket.close()
    assert.equal(await connect({ playerId: key }), null, `${key} connects`)
    assert.equal(await connect({ playerId: key, token: stranger.token }), null, `${key} connects with another's token`)
    const body = { ...fields, name: 'Taken', email: 'eve@game.example', purpose: 'bind' }
    // The logout comes last, because it ends the stranger's token.
    for (const [method, template] of ROUTES.toSorted((a, b) => a[1].endsWith('logout') - b[1].endsWith('logout'))) {
      const path = `${template.replace('{ruleSetId}', 'casual_standard_ruleset').replace(/\{.*?\}/g, key)}?playerId=${key}&email=${EMAIL}`
      for (const token of [undefined, stranger.token]) {
        const text = await send(method, path, body, token)
        if (template.endsWith('create-guest')) own.add(JSON.parse(text).data.playerId)
        else heard.push(text)
        assert.doesNotMatch(text, /accessToken/, `${method} ${path}`)
      }
    }
  }
  const tried = new Set()
  const tryNewKeys = async () => {
    const isOthers = key => !own.has(key) && !tried.has(key) && /[A-Z0-9]/.test(key) && !/^[A-Z_]+$/.test(key)
    for (const key of new Set(heard.join().match(KEYS))) {
      if (isOthers(key) && tried.add(key)) await tryEverywhere(key)
    }
  }
  const step = async () => {
    const onTurn = await eventually('a prompt', () => players.find(it => it.status.choices?.length))
    const { moves } = onTurn.status.view
    await onTurn.choose('step')
    await eventually('the move', () => players.every(it => it.ends.length || it.status.view.moves > moves))
  }

  for (const player of players) await player.join()
  await step()
  const spectator = await Client.create(url, { ...(await account()), tap: listen })
  await spectator.watch(players[0].status.battle.id).catch(error => heard.push(error.message))
  await tryEverywhere('_'.repeat(21))
  await tryNewKeys()
  for (let moves = 1; moves < 4; moves += 1) await step()
  await eventually('the report', async () => (await send('GET', '/api/v1/battles')).includes(annsPublicId))
  await eventually('the end', () => players[0].ends.length)
  await players[0].createRoom({ password: PASSWORD })
  // The code of the room was shared, and its password was not.
  await tryEverywhere(players[0].status.room.code)
  for (const key of [annsPublicId, players[0].battles[0].id]) await tryEverywhere(key)
  await tryNewKeys()

  assert.ok(tried.has(annsPublicId) && tried.has(bob.playerId), [...tried].join())
  assert.ok(heard.some(it => it.includes('stepped')), 'the stranger has seen the public messages')
  for (const secret of secrets) assert.equal(heard.find(it => it.includes(secret)), undefined, secret)
  assert.ok(!heard.some(it => it.includes('"bound":true,')), 'an email address leads to a player')
  for (const [at, name] of ['Ann', 'Bob'].entries()) {
    assert.equal((await node.operate('player', 'show', [ann, bob][at].playerId, '--id')).playerName, name)
    assert.equal(players[at].status.connection, 'online')
  }
})
