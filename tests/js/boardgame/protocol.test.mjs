// Stock clients of the current boardgame.io: a match beside its own server, and what only this server refuses.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, afterEach, before, test } from 'node:test'

import { pathOf } from '../rules/boardgame-io/projects.mjs'
import { startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { DIFFERENCES } from './differences.mjs'
import { compared, lobby, play } from './script.mjs'
import { request, Site, synced } from './site.mjs'

let site, server
before(async () => {
  site = await Site.create()
  server = await startServer(await site.settings())
})
afterEach(() => site.stop())
after(() => server?.stop())

/** @param {string} name @param {import('./site.mjs').Seat} seat */
const open = (name, seat, socketOpts = {}) => synced(site.tapped(server.url, name, seat, socketOpts))

test('the lobby and a match differ from the original only as listed', async t => {
  await compared(t, 50, pair => lobby(pair).then(() => play(pair, 2, 7, [['moves.buy']])))
})

test('the manual has each listed difference', () => {
  const manual = readFileSync(pathOf('docs/boardgame-io.md'), 'utf8').replace(/\s+/g, ' ')
  assert.deepEqual(Object.keys(DIFFERENCES).filter(name => !DIFFERENCES[name].manual.test(manual)), [])
})

test('no client replaces the state, ends the game, or acts for another seat', async () => {
  const [ann, bob] = await site.seats(server.url, 'market')
  const clients = [await open('market', ann), await open('market', bob)]
  const [first] = clients[0].heard.sync
  const state = { ...first.state, G: { ...first.state.G, worth: [99, 0] } }
  /** Sends as a seat, and waits for the refusal. */
  async function forge({ playerID: seat, credentials, matchID }, action, playerID = seat) {
    const { heard, transport } = clients[seat]
    const syncs = heard.sync.length
    transport.socket.emit('update', { ...action, payload: { args: [], playerID, credentials, ...action.payload } }, 0, matchID, playerID)
    await until(`the refusal of ${JSON.stringify(action)}`, () => heard.sync.length > syncs)
    assert.deepEqual(heard.sync.at(-1).state, clients[seat].heard.sync[0].state)
  }
  for (const type of ['RESET', 'SYNC', 'UPDATE', 'PATCH', 'PLUGIN', 'constructor']) await forge(ann, { type, state })
  for (const type of ['endGame', 'setPhase', 'setActivePlayers', '__proto__']) await forge(ann, { type: 'GAME_EVENT', payload: { type, args: [{ winner: '0' }] } })
  const move = more => ({ type: 'MAKE_MOVE', payload: { type: 'say', args: ['forged'], ...more } })
  await forge(bob, move(), '0')
  await forge(bob, move({ playerID: '0' }))
  await forge(bob, move({ credentials: undefined }), '0')
  await forge(ann, move({ credentials: bob.credentials }))

  clients[0].transport.socket.emit('update', move({ args: ['own'], playerID: '1', credentials: ann.credentials }), 0, ann.matchID, '0')
  await until('the move', () => clients[1].heard.update.length > 0)
  const { G, log } = clients[1].getState()
  assert.deepEqual([G.said, log.map(({ action }) => action.payload.playerID)], [[[1, 'own']], ['0']])
})

test('a board that repeats a refused move after each sync is answered late', async () => {
  const [, bob] = await site.seats(server.url, 'default')
  const client = await open('default', bob)
  const move = () => client.moves.say('out of turn')
  client.transport.socket.on('sync', move)
  const began = performance.now()
  move()
  await until('two refusals', () => client.heard.sync.length > 2)
  assert.ok(performance.now() - began > 1_900)
})

test('the deck, the seed and the hand of another seat stay on the server, and nobody chats as another', async () => {
  const [ann, bob] = await site.seats(server.url, 'market')
  const thief = site.tapped(server.url, 'market', { ...bob, playerID: '0' })
  const [player, spectator] = [await open('market', ann), await open('market', { matchID: ann.matchID })]
  const states = [player, spectator].flatMap(({ heard: { sync: [first] } }) => [first.state, first.initialState])
  for (const { G, plugins, _undo } of states) assert.deepEqual([G.stock, plugins.random, _undo], [9, {}, []])
  player.moves.say('secret')
  await until('the move', () => player.heard.update.length > 0)
  thief.sendChatMessage('forged')
  // A socket's events are handled in order, so the answer to this follows all that the earlier ones get.
  const [, other] = await site.seats(server.url, 'market', ['Cy', 'Di'])
  thief.transport.socket.emit('sync', other.matchID, other.playerID, other.credentials)
  await until('the sync of another match', () => thief.heard.sync.some(it => it.filteredMetadata[1].name === 'Di'))
  assert.deepEqual([thief.heard.sync.length, thief.heard.update], [1, []])
  player.sendChatMessage('own')
  await until('the message', () => player.chatMessages.length > 0)
  assert.deepEqual(player.chatMessages.map(it => it.payload), ['own'])
})

test('two tabs share a seat, one by polling and one by WebSocket, and it is connected until both have gone', async () => {
  const [ann, bob] = await site.seats(server.url, 'default', ['Zoë', '李 🎲'])
  const [other, ...tabs] = [await open('default', bob), await open('default', ann, { transports: ['polling'] }), await open('default', ann, { transports: ['websocket'] })]
  const say = async (client, text, listeners) => {
    client.moves.say(text)
    await until(text, () => listeners.every(({ heard }) => heard.update.at(-1)?.G.said.at(-1)[1] === text))
  }
  for (const [at, client] of [tabs[0], other, tabs[1]].entries()) await say(client, `ü 李 🎲 \u001e ${at}`, [other, ...tabs])
  site.stop([tabs[1]])
  await say(other, 'still there', [other, tabs[0]])
  const players = async () => (await request(`${server.url}/games/default/${ann.matchID}`)).body.players
  assert.deepEqual(await players(), [{ id: 0, name: 'Zoë', isConnected: true }, { id: 1, name: '李 🎲', isConnected: true }])
  site.stop([tabs[0]])
  await until('the seat to be disconnected', () => other.matchData[0].isConnected === false)
  assert.match(other.heard.matchData.map(([{ isConnected }]) => Number(isConnected === true)).join(''), /^0*1+0$/)
})
