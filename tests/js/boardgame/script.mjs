// What the differential tests do on both servers.

import assert from 'node:assert/strict'

import { startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { Pair } from './pair.mjs'
import { ORIGIN, Site } from './site.mjs'

const TEXT = 'Zoë 李 🎲 "\\\n\u001e\u2028'
const USUAL = [['moves.buy'], ['moves.polish', 0], ['moves.polish', 2], ['moves.say', TEXT], ['moves.fail'], ['moves.bid', 1], ['events.endTurn'], ['undo'], ['undo'], ['redo']]
const idOf = body => body.matchID ?? body.gameID ?? body.nextMatchID ?? body.nextRoomID

/** Every route, with each of its refusals. @param {Pair} pair */
export async function lobby(pair) {
  const call = pair.lobby.bind(pair)
  for (const origin of [ORIGIN, 'http://localhost:3000', 'https://other.example']) await call('', undefined, { origin })
  for (const path of ['/market', '/unknown', '/market/unknown']) await call(path)
  await call('/unknown/create', {})
  const creations = [{}, { numPlayers: '3' }, { numPlayers: 1 }, { numPlayers: 5 }, { numPlayers: 0 }, { numPlayers: 'x' }, { numPlayers: null }]
  for (const body of [...creations, { unlisted: true }, { setupData: { isBad: true } }, { setupData: null }, 'numPlayers=4']) await call('/market/create', body)
  for (const numPlayers of [100, 101]) await call('/default/create', { numPlayers, unlisted: true })
  await call('/default/create', { numPlayers: 8 })

  const id = idOf(await call('/market/create', { numPlayers: 3, setupData: { text: TEXT } }))
  const match = `/market/${id}`
  const then = async (route, body) => {
    const answer = await call(`${match}/${route}`, body)
    await call(match)
    return answer
  }
  const { playerCredentials: credentials } = await then('join', { playerID: 0, playerName: TEXT, data: { colour: 'red' } })
  const second = (await then('join', 'playerID=1&playerName=B%C3%B6+b')).playerCredentials
  const joins = [{}, { playerID: 2 }, { playerID: '0', playerName: 'C' }, { playerID: 3, playerName: 'C' }, { playerID: 'x', playerName: 'C' }]
  for (const body of joins) await then('join', body)
  for (const route of ['join', 'leave', 'update', 'rename', 'playAgain']) {
    const body = { playerID: 0, playerName: 'C', newName: 'C', credentials }
    await call(`/market/unknown/${route}`, body)
    if (route === 'join') continue
    for (const wrong of [{ playerID: undefined }, { playerID: 7 }, { playerID: 1 }, { credentials: 'wrong' }, { credentials: undefined }]) await then(route, { ...body, ...wrong })
  }
  for (const change of [{}, { newName: 5 }, { newName: 'Ann' }, { data: [TEXT] }, { data: null }]) await then('update', { playerID: '0', credentials, ...change })
  await then('rename', { playerID: 1, credentials: second, newName: 'Bob' })
  const third = (await then('join', { playerName: 'Cy' })).playerCredentials
  await then('join', { playerName: 'Di' })

  await call(`/market/${idOf(await then('playAgain', { playerID: 0, credentials }))}`)
  await then('playAgain', { playerID: 1, credentials: second, numPlayers: 2 })
  const later = Date.now() + 600_000
  for (const query of ['', 'isGameover=true', 'isGameover=FALSE', 'isGameover=x', `updatedAfter=${later}`, `updatedBefore=${later}`, 'updatedBefore=1']) await call(`/market?${query}`)
  await then('leave', { playerID: 0, credentials })
  await then('leave', { playerID: 0, credentials })
  const again = (await then('join', { playerID: 0, playerName: 'Eve' })).playerCredentials
  for (const [playerID, credentials] of [again, second, third].entries()) if (credentials) await then('leave', { playerID, credentials })
  await call('/default')
}

/** Plays a match to its end with random actions, and returns what became of them. @param {Pair} pair @param {number} numPlayers @param {number} seed @param {any[][]} [usual] The actions outside a stage. */
export async function play(pair, numPlayers, seed, usual = USUAL) {
  const { minor } = pair.site
  const below = bound => (seed = (seed * 48_271) % 0x7fffffff) % bound
  // Version 0.39 has no LobbyClient.
  const call = (method, route, ...args) => (minor > 39 ? pair.lobbyClient(method, 'market', ...args) : pair.lobby(['/market', ...args.slice(0, -1), route].join('/'), args.at(-1)))
  const matchID = idOf(await call('createMatch', 'create', { numPlayers, setupData: [TEXT] }))
  const [players, outcomes] = [[], new Set()]
  await pair.open('market', { matchID, numPlayers })
  for (let seat = 0; seat < numPlayers; seat++) {
    const playerID = String(seat)
    const { playerCredentials: credentials } = await call('joinMatch', 'join', matchID, { playerID, playerName: `${TEXT}${seat}` })
    await pair.settle('a join')
    players.push(await pair.open('market', { matchID, playerID, credentials, numPlayers }, { transports: [['polling', 'websocket'], ['polling'], ['websocket']][seat % 3] }))
  }
  const chat = async () => {
    if (minor < 43) return
    for (const client of players[1].clients) client.sendChatMessage({ text: TEXT })
    await pair.settle('a chat message')
  }
  await chat()

  for (;;) {
    const { ctx } = await pair.stored(players[0])
    if (ctx.gameover) break
    const active = Object.keys(ctx.activePlayers ?? { [ctx.currentPlayer]: true })
    const tab = players[below(8) === 0 ? below(numPlayers) : active[below(active.length)]]
    const [action, ...args] = ctx.activePlayers && below(4) > 0 ? ['moves.bid', below(9)] : usual[below(usual.length)]
    const isTaken = await pair.act(tab, `${action}(${args})`, client => action.split('.').reduce((parent, name) => parent[name], client)(...args))
    outcomes.add(`${action} ${isTaken ? 'taken' : 'refused'}`)
  }

  await pair.act(players[0], 'a move after the end', client => client.moves.say('late'))
  await chat()
  const [{ seat }] = players
  pair.close([players[0]])
  if (minor >= 42) await until('the disconnection', async () => (await pair.stored(players[1])).metadata.players[0].isConnected === false)
  await pair.settle('a disconnection')
  await pair.open('market', seat)
  await call('playAgain', 'playAgain', matchID, { playerID: '0', credentials: seat.credentials, numPlayers: 2, setupData: 'other', unlisted: true }).then(next => pair.lobby(`/market/${idOf(next)}`))
  await call('updatePlayer', 'update', matchID, { playerID: '0', credentials: seat.credentials, newName: 'Winner' })
  await pair.settle('a new name')
  for (const path of [`/market/${matchID}`, '/market?isGameover=true']) await pair.lobby(path)
  pair.close()
  return outcomes
}

/** Matches that no lobby has created, outdated moves, and a client that changes its match. @param {Pair} pair */
export async function withoutLobby(pair) {
  const [first, second] = [await pair.open('default', { matchID: TEXT, playerID: '0', numPlayers: 3 }), await pair.open('default', { matchID: TEXT, playerID: '1' })]
  for (const tab of [first, second, second]) await pair.act(tab, 'say', client => client.moves.say(TEXT))
  for (const path of [`/default/${encodeURIComponent(TEXT)}`, '/default']) await pair.lobby(path)
  pair.close([first])
  second.seat = { ...second.seat, matchID: 'second' }
  for (const client of second.clients) (client.updateMatchID ?? client.updateGameID).call(client, 'second')
  await pair.settle('a change of the match')

  const tab = await pair.open('market', { matchID: 'third', playerID: '0', numPlayers: 2 })
  const send = (type, stateID) => client => client.transport.socket.emit('update', { type: 'MAKE_MOVE', payload: { type, args: ['hello'], playerID: '0' } }, stateID, 'third', '0')
  // Games for 0.39 have no `ignoreStaleStateID`.
  const stale = pair.site.minor > 39 ? [['interject', 0]] : []
  for (const [type, stateID] of [['say', 0], ['say', 0], ['say', 9], ['unknown', 1], ...stale]) await pair.act(tab, `${type} at ${stateID}`, send(type, stateID))
  pair.close()
}

/**
 * Starts both servers for a version, and fails on each difference that is not listed.
 * @param {import('node:test').TestContext} t
 * @param {number} minor
 * @param {(pair: Pair) => Promise<unknown>} script
 */
export async function compared(t, minor, script) {
  // Clients log each move that they refuse.
  for (const name of ['error', 'log']) t.mock.method(console, name, () => {})
  const site = await Site.create(minor)
  t.after(() => site.stop())
  const original = await site.startOriginal()
  t.after(() => original.stop())
  const ours = await startServer(await site.settings('--open-hands'))
  t.after(() => ours.stop())
  const pair = new Pair(site, [original.url, ours.url])
  await script(pair)
  assert.equal(pair.found.length, 0, pair.found.join('\n'))
  return pair
}
