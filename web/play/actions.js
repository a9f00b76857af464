// The requests that the player's buttons, the address and the client's status lead to.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { PrivateRoom } from '../web/client/protocol.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Game } from './game.js' */
/** @import { Stored } from './guest.js' */
/** @import { State } from './state.js' */

import { BattleError, logIn } from '../web/client/client.js'
import { INITIAL_STATUS } from '../web/client/status.js'
import { ignore, isUsableName, pause } from '../web/client/util.js'
import { takeLogin } from './address.js'
import { at } from './dom.js'
import { ending, withEnded } from './ended.js'
import { fetchGame, loadLook, look } from './game.js'
import { Guest, refusalOf } from './guest.js'
import { loadRatings } from './lobby.js'
import { useSpecies } from './pack.js'
import { acceptedRematch, hasOffered } from './rematch.js'
import { noteRemoved } from './members.js'
import { advance, isPractice, playerIn, wantBattle, wantsBattle } from './room.js'
import { askLink, nodes, SERVER } from './server.js'
import { shownGame, stage } from './stage.js'
import { gameIdOf, isOffered, linkOf, listsGames, loadedGame, losesRoom, resultIn, screenOf, targetOf } from './state.js'
import { profile } from './storage.js'
import { dispatch, page, redraw } from './store.js'
import { withDistinctNames } from './versus.js'
import { language, words } from './words.js'

/** @typedef {(client: BattleClient<any>, game: Game) => Promise<void>} Action */

/** How often the lobby asks for the active game and the running battles. */
export const REFRESH_MS = 3_000
/** How often an invited player checks whether the room's battle is over. */
const ROOM_POLL_MS = 1_000
/** How often, and how many times, a page that the server has stopped accepting connects again. */
const [REFUSAL_RETRY_MS, REFUSAL_RETRIES] = [5_000, 60]

export const nameField = /** @type {HTMLInputElement} */ (at('name'))

/** Returns the name in the field, unless others could not use it. */
export const typedName = () => (isUsableName(nameField.value) ? nameField.value.trim() : '')

/** Each status waits until the game of its battle is loaded. */
let staging = Promise.resolve()

/** The offers that the page has last declined for a player who is in a live battle. @type {Status<any>['rematchOffers']} */
let declined = []

/** @param {BattleClient<any>} client @param {Status<any>} status */
const enqueue = (client, status) => (staging = staging.then(() => showStatus(client, status)).catch(console.error))

/** Shows the client's status again, with what has since become known about its battle. */
export const showAgain = () => guest.client && enqueue(guest.client, guest.client.status)
ending.changed = showAgain

export const guest = new Guest(client => {
  client.subscribe(status => enqueue(client, status))
  client.on('updateState', counts => dispatch({ type: 'counts', counts }))
  client.on('privateRoomEvent', ({ type, data }) => {
    // The room's update follows this event.
    const { room } = client
    if (room && type === 'playerKicked') noteRemoved(room, data.playerId, playerIn(room, data.playerId))
    if (room && (type === 'playerJoined' || type === 'spectatorJoined')) noteRemoved(room, data.playerId)
  })
  // The server keeps trying to start a room's battle, so the player stays.
  client.on('matchmakingError', ({ code, details }) => (client.room ? refused : fail)(new BattleError('joinMatchmaking', code, details)))
})

nodes.connected = () => guest.client?.nodeUrl
nodes.isOnline = () => guest.client?.status.connection === 'online'

/** Whether this visitor would have to be a guest, on a server that has none. */
export const needsLogin = () =>
  page.state.game?.hasGuests === false && (!guest.stored || page.state.status.closed?.code === 'GUESTS_DISABLED')

/** @param {unknown} error */
export const codeOf = error => (error instanceof BattleError ? error.code : '')

/** @param {unknown} error */
const messageOf = error => (error instanceof BattleError && error.details) || (error instanceof Error ? error.message : String(error))

/** Shows a status, and takes the steps that need no press of a button. @param {BattleClient<any>} client @param {Status<any>} latest */
async function showStatus(client, latest) {
  const completed = await withEnded(client, latest)
  const status = { ...completed, players: withDistinctNames(completed.players) }
  await stage(client, status, gameWith)
  if (client !== guest.client) return
  const before = page.state
  dispatch({ type: 'status', status })
  const { game, address } = page.state
  if (status.connection === 'online' && before.status.connection === 'lost') look?.followNode()
  if (status.connection === 'online' && game && status.room && !address.room) advanceRoom(client).catch(fail)
  if (status.connection === 'closed' && ['online', 'lost'].includes(before.status.connection)) outlastRefusal(client, status)
  followRematches(before, status)

  const { room, connection } = before.status
  if (room && losesRoom(before, status) && connection !== 'online') returnTo(room, client.playerId)
}

/** Takes the next step in the player's room, whose game need not be the one on the screen. @param {BattleClient<any>} client */
async function advanceRoom(client) {
  if (client.room?.status === 'waiting') await advance(client, await gameWith(client.room.config.game))
}

/** Enters the room again that has removed the player while they were away, for example with a locked phone. @param {PrivateRoom} room @param {string} me */
function returnTo(room, me) {
  const { roomCode, hostPlayerId, autoStart } = room.config
  if (isPractice(room) || (hostPlayerId === me && (!autoStart || room.players.length === 1))) return
  enterRoom(roomCode, !playerIn(room, me), { isReady: room.status === 'waiting' && wantsBattle(room, me), isReturning: true })
}

/** Says so if the server has refused a reconnect, and returns once its settings are corrected. @param {BattleClient<any>} client @param {Status<any>} status */
async function outlastRefusal(client, { closed }) {
  const refusal = refusalOf(closed?.code, guest.stored)
  if (!refusal) return
  fail(refusal)
  for (let tries = 0; tries < REFUSAL_RETRIES; tries += 1) {
    await pause(REFUSAL_RETRY_MS)
    if (client !== guest.client || client.status.connection !== 'closed' || !refusalOf(client.status.closed?.code, guest.stored)) return
    await guest.resume().then(resume, ignore)
  }
}

/** Declines live offers during a live battle, and shows the answer to a correspondence offer. @param {State} before @param {Status<any>} status */
function followRematches(before, status) {
  const { connection, battle, result, isCorrespondence, rematchOffers } = status
  if (connection === 'online' && battle?.role === 'player' && !result && !isCorrespondence && rematchOffers !== declined) {
    declined = rematchOffers
    for (const offer of declined) if (!offer.isCorrespondence && offer.roomId !== battle.id) declineRematch(offer.roomId)
  }
  const isAnswered = isCorrespondence && battle?.id === before.status.battle?.id && hasOffered(before.status) && !hasOffered(status)
  if (!isAnswered || before.isBusy) return
  const accepted = acceptedRematch(before.status, status)
  if (accepted) openGame(accepted.roomId)
  else dispatch({ type: 'notice', notice: { key: 'rematchDeclined' } })
}

/** Returns to the start, and says why. @param {unknown} error */
export function fail(error) {
  const code = codeOf(error)
  // The status has the reason.
  if (['REPLACED', 'DISCONNECTED', 'BANNED', 'CLOSED'].includes(code)) return
  const message = messageOf(error)
  if (!guest.client) showPlayer()
  dispatch({ type: 'failed', code, message })
  // The room's screen shows the reason, and offers other teams.
  if (code === 'TEAM_VALIDATION_FAILED' && guest.client?.room?.config.autoStart && !isPractice(guest.client.room))
    return dispatch({ type: 'dismissed', closed: resultIn(page.state) })
  // A table outlasts a failed request, such as one with options that a new pack refuses.
  if (guest.client?.room?.config.autoStart && (code === 'INVALID_CONFIG' || guest.client.room.lastBattleResult)) return
  // Otherwise the other player would wait in the room for ever.
  if (guest.client?.status.connection === 'online' && !guest.client.fighting) request(leave, ignore, { staysOpen: true })
}

/** Asks what has become of the link in the address. */
export async function refreshLink() {
  const { room, invitation } = page.state.address
  const of = targetOf(page.state)
  const link = of && (await askLink(room ? 'room' : invitation ? 'invitation' : 'battle', of))
  // The player's own request may have changed it.
  if (!link || page.state.isBusy) return
  dispatch({ type: 'link', link: { ...link, of } })
  if (invitation && link.host?.id === guest.stored?.playerId && link.host) dispatch({ type: 'failed', code: 'OWN_INVITATION', message: '' })
  // Following it would reconnect a player whom the server has disconnected, and hide the reason.
  if (page.state.status.closed) return
  if ((room || invitation) && link.battle && page.state.address.battle === link.battle.id) await followAddress()
}

/** Opens the correspondence battle that the address names, or else closes the one that is open. */
export async function followAddress() {
  const id = page.state.address.battle
  dispatch({ type: 'navigating', by: 1 })
  try {
    if (id) await guest.resume()
    const { client } = guest
    if (!id) await client?.correspondence.close()
    else if (!client) throw new BattleError('openBattle', 'ROOM_NOT_FOUND')
    // A live battle cannot wait.
    else if (client.fighting && !client.status.isCorrespondence) dispatch({ type: 'address', address: { battle: undefined } })
    else {
      if (client.status.queue) await client.cancel()
      // A room's spectator goes on watching if the server refuses.
      if (client.watching && !client.room) await client.stopWatching()
      await client.correspondence.open(id)
    }
  } catch (error) {
    if (codeOf(error) === 'INVALID_STATE' && guest.client?.room) {
      dispatch({ type: 'address', address: { battle: undefined } })
      dispatch({ type: 'notice', notice: { key: 'roomPlays' } })
    } else if (codeOf(error) !== 'ROOM_NOT_FOUND') fail(error)
    else {
      await refreshLink()
      const { link, address } = page.state
      const isTheirs = address.battle === id && !link?.battle?.players.some(it => it.id === guest.stored?.playerId)
      if (isTheirs && !linkOf(page.state) && !needsLogin()) dispatch({ type: 'notice', notice: { key: 'notYourGame' } })
      if (isTheirs) at('account').setAttribute('open', '')
    }
  }
  if (!id) await refreshLink()
  await staging
  dispatch({ type: 'navigating', by: -1 })
}

/** @param {string} battle */
export async function openGame(battle) {
  dispatch({ type: 'chosen', battle })
  await followAddress()
}

export function closeGame() {
  if (history.state?.followsList) return history.back()
  dispatch({ type: 'address', address: { battle: undefined } })
  followAddress()
}

/** Shows the stored player in place of the one before. */
function showPlayer() {
  dispatch({ type: 'playerChanged', status: INITIAL_STATUS })
  if (guest.stored) profile.set('name', (nameField.value = guest.stored.name))
}

/** Connects as the stored player, and shows what the address names. */
export async function resume() {
  dispatch({ type: 'notice' })
  await guest.resume().catch(fail)
  await followAddress()
  refreshRatings()
}

/** Logs in; without a player, logs out. @param {Stored | undefined} player */
export async function become(player) {
  guest.become(player)
  showPlayer()
  await resume()
}

/** Goes on as an earlier player, or else as a new guest. @param {Stored} [player] */
export async function switchTo(player) {
  guest.switchTo(player)
  showPlayer()
  await resume()
}

/** Uses the login that the game's own site has put into the address, if there is one. */
export async function followLogin() {
  const token = takeLogin()
  // The Back button and a link in an email lead here again, after the first visit has used the token up.
  const failed = (/** @type {unknown} */ error) => (codeOf(error) === 'REFRESH_TOKEN_INVALID' && guest.stored?.isExternal) || fail(error)
  if (token) await logIn(SERVER, token, { language: language() }).then(player => become({ ...player, isExternal: true }), failed)
}

/** Whether a battle needs the look that is loaded. */
export const hasBattle = () => Boolean(guest.client?.battle) || screenOf({ ...page.state, phase: 'ready' }) === 'battle'

/** Loads the look of the lobby's game, for its title and cover. */
export function showLook() {
  const { game } = page.state
  if (game && !hasBattle() && !listsGames({ ...page.state, phase: 'ready' })) loadLook(game)
}

/** Asks for the page's game, which may have changed. Resolves to false if no node can tell now. */
export async function refreshGame() {
  const id = gameIdOf(page.state)
  const named = id && (await fetchGame({ game: id }))
  const game = named || (await fetchGame())
  if (id !== gameIdOf(page.state)) return true
  if (!game || (id && id !== game.id && isOffered(game, id))) return false
  useSpecies(game.species)
  dispatch({ type: 'game', game })
  showLook()
  return true
}

/** The request that `activeGame` waits for. @type {Promise<void> | undefined} */
let loading

async function loadGame() {
  if (await refreshGame()) return
  dispatch({ type: 'phase', phase: 'unreachable' })
  await pause(REFRESH_MS)
}

/** Waits until the page's game is known. @returns {Promise<Game>} */
export async function activeGame() {
  for (;;) {
    const game = loadedGame(page.state)
    if (game) return game
    await (loading ??= loadGame().finally(() => (loading = undefined)))
  }
}

/**
 * Returns a game, by default the page's. One that cannot be described keeps its ID, so that no request goes to another.
 * @param {string} [id]
 * @returns {Promise<Game>}
 */
export async function gameWith(id) {
  const game = await activeGame()
  if (!id || id === game.id) return game
  return (await fetchGame({ game: id })) ?? { ...game, id, name: id, wire: 'json', look: null, teams: [], species: undefined }
}

/** The game that the buttons on the screen are about. */
const idOnScreen = () => (screenOf(page.state) === 'battle' ? shownGame()?.id : gameIdOf(page.state))

export async function refreshRatings() {
  await loadRatings(await activeGame(), guest.stored?.playerId)
  redraw()
}

/**
 * Connects, and does what the player has asked for.
 * @param {Action} action
 * @param {(error: unknown) => void} failed
 * @param {{ staysOpen?: boolean, game?: string }} options Whether an open correspondence battle stays open, and the action's game.
 */
export async function request(action, failed = fail, { staysOpen, game = idOnScreen() } = {}) {
  if (page.state.isBusy) return
  dispatch({ type: 'busy', isBusy: true })
  const run = async () => {
    const client = await guest.connectAs(typedName())
    if (!staysOpen) await client.correspondence.close()
    // The player may have left a battle that still runs.
    if (!client.fighting) await action(client, await gameWith(game))
    // The screen follows a little later.
    await pause(0)
  }
  await run()
    .finally(() => dispatch({ type: 'busy', isBusy: false }))
    .catch(failed)
}

/** Handles the press of a button that starts something. @param {Action} action @param {string} [id] Its game. */
export function start(action, id = idOnScreen()) {
  nameField.setCustomValidity(typedName() ? '' : words().needsName)
  if (screenOf(page.state) === 'lobby' && !listsGames(page.state) && !nameField.reportValidity()) return
  dispatch({ type: 'chosen' })
  profile.set('name', typedName())
  /** @type {Action} */
  const run = async (client, game) => {
    const closed = resultIn(page.state)
    await action(client, game)
    dispatch({ type: 'dismissed', closed })
  }
  request(run, fail, { game: id })
}

/** Leaves the queue and any private room, and stops watching. @param {BattleClient<any>} client */
export async function leave(client) {
  if (client.status.queue) await client.cancel()
  if (client.watching) await client.stopWatching()
  if (client.room) await client.leaveRoom()
}

/** Says why a request has failed, and leaves the player where they are. @param {unknown} error */
const refused = error => dispatch({ type: 'failed', code: codeOf(error), message: messageOf(error) })

/** Handles a member's change to their room. @param {Action} action */
export function manageRoom(action) {
  dispatch({ type: 'notice' })
  request(action, refused)
}

/** @param {string | undefined} roomId */
export function declineRematch(roomId) {
  if (roomId) guest.client?.declineRematch(roomId).catch(ignore)
}

/** @param {string} playerId */
export const kick = playerId => manageRoom(client => client.kick(playerId))

/** @param {string} playerId */
export const readmit = playerId =>
  manageRoom(async client => {
    await client.readmit(playerId)
    if (client.room) noteRemoved(client.room, playerId)
  })

export const changeTeam = () => manageRoom(advance)

/** @param {number} seat */
export const chooseSeat = seat => manageRoom(client => client.chooseSeat(seat))

/** Changes the room's options. A press of "Start" can follow at once, so the page is not busy meanwhile. @param {Record<string, unknown>} options */
export function configureRoom(options) {
  guest.client?.configureRoom({ options }).then(() => dispatch({ type: 'notice' }), refused)
}

/** @param {string} battleId */
export const watch = battleId => start(client => client.watch(battleId))

/** @param {string} ticketId */
export const cancelTicket = ticketId => request(client => client.correspondence.cancel(ticketId))

/**
 * Enters a room; as a spectator if all seats are taken. If it accepts nobody during its battle, this waits for the end.
 * @param {string} code
 * @param {boolean} spectator
 * @param {{ isReady?: boolean, isReturning?: boolean }} [how] Whether the player wants the room's next battle, and whether
 *   they were removed while away. Such a player waits for their seat instead of watching.
 */
export function enterRoom(code, spectator, { isReady = true, isReturning = false } = {}) {
  const hadSeat = page.state.link?.battle?.players.some(({ id }) => id === guest.stored?.playerId)
  start(async client => {
    if (client.room?.config.roomCode !== code) await leave(client)
    try {
      const room = await client.joinRoom(code, { spectator }).catch(error => {
        const watches = codeOf(error) === 'ROOM_FULL' || (codeOf(error) === 'INVALID_STATE' && !isReturning && !hadSeat)
        if (spectator || !watches) throw error
        return client.joinRoom(code, { spectator: true })
      })
      if (isReady) wantBattle(room)
      await advanceRoom(client)
    } catch (error) {
      if (codeOf(error) !== 'INVALID_STATE') throw error
      awaitRoom(client, code).then(isOver => isOver && enterRoom(code, spectator, { isReady, isReturning }), fail)
    }
    if (isReturning && !spectator && !client.battle) dispatch({ type: 'notice', notice: { key: 'removedWhileAway' } })
  })
}

/** Waits for the end of a room's battle. Resolves to false if the player stops waiting. @param {BattleClient<any>} client @param {string} code */
async function awaitRoom(client, code) {
  const room = { code }
  const isWaiting = () => page.state.awaitedRoom === room
  dispatch({ type: 'awaitingRoom', room })
  do await pause(ROOM_POLL_MS)
  while (isWaiting() && (await client.findRoom(code))?.status === 'started')
  if (!isWaiting()) return false
  dispatch({ type: 'awaitingRoom', room: undefined })
  return true
}
