// The page. What it shows follows from the client's status, and its buttons only send requests.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Game } from './game.js' */
/** @import { Stored } from './guest.js' */

import { BattleError, logIn } from '../web/client/client.js'
import { INITIAL_STATUS } from '../web/client/status.js'
import { ignore, pause } from '../web/client/util.js'
import { ignoreDoubleClicks, show } from '../web/dom.js'
import { drawAccount } from './account.js'
import { forget, param, pushGame, takeLogin } from './address.js'
import { hurry } from './battle.js'
import { at, copy } from './dom.js'
import { resultOf } from './end.js'
import { fetchGame, listeners, wear } from './game.js'
import { drawBack, drawGames } from './games.js'
import { Guest, hasLogin, SERVER } from './guest.js'
import { changeCreatures, drawLobby, loadRatings, ruleSetOf, teamOf } from './lobby.js'
import { joining, useSpecies } from './pack.js'
import { advance, drawRoom, isBotRoom, reserveForBot, wantBattle, wantsBattle } from './room.js'
import { rewrite, stage, tick } from './stage.js'
import { claimPlayer, PLAYER, profile } from './storage.js'
import { language, switchLanguage, translate, words } from './words.js'

/** How often the lobby asks for the active game and the running battles. */
const REFRESH_MS = 3_000
/** How often an invited player checks whether the room's battle is over. */
const ROOM_POLL_MS = 1_000
/** Whether the server is on this computer, as with `serverv2 dev`. */
const IS_LOCAL = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)
/** What the page says for these codes of the server and of `Guest`. */
const FAILURES = /** @type {const} */ ({
  ROOM_NOT_FOUND: 'roomGone',
  INVITATION_NOT_FOUND: 'roomGone',
  OWN_INVITATION: 'ownInvitation',
  JOIN_FAILED: 'cannotWatch',
  GAMES_FULL: 'gamesFull',
  GUESTS_DISABLED: 'noGuests',
  LOGIN_ENDED: 'loginEnded',
  REFRESH_TOKEN_INVALID: 'loginEnded',
})

/** The status that is on the screen. @type {Status<any>} */
let status = INITIAL_STATUS
/** The active game. @type {Game | undefined} */
let game
/** @type {ReturnType<typeof screenOf> | undefined} */
let screen
/** Why there is neither a lobby nor a battle. @type {'unreachable' | 'connecting' | 'otherTab' | undefined} */
let obstacle = 'connecting'
/** What there is to say about the last failure. */
let notice = () => ''
/** @type {{ onlinePlayers: number, matchmakingQueue: number } | undefined} */
let counts
/** The result and the announcement that the player has closed. @type {WeakSet<object>} */
const dismissed = new WeakSet()
/** The attempt to enter the room of an invitation, while it has a battle. @type {object | undefined} */
let knocking
/** Whether one of the player's requests is under way. */
let isBusy = false
/** How many calls of `followAddress` are under way. */
let following = 0

/** The code of the room or of the correspondence battle to which this page's link invites. */
const invitation = () => param('room') ?? param('invitation')
/** Whether this visitor would have to be a guest, on a server that has none. */
const needsLogin = () => game?.hasGuests === false && (!guest.stored || status.closed?.code === 'GUESTS_DISABLED')
/** @param {Status<any>} status */
const playsByCorrespondence = ({ isCorrespondence, battle }) => isCorrespondence && battle?.role === 'player'

const name = /** @type {HTMLInputElement} */ (at('name'))

/** Each status waits until the game of its battle is loaded. */
let drawing = Promise.resolve()

const guest = new Guest(client => {
  client.subscribe(next => {
    const update = async () => {
      await stage(client, next, activeGame)
      if (client !== guest.client) return
      const before = status
      status = next
      react(client, before)
      draw()
    }
    drawing = drawing.then(update).catch(console.error)
  })
  client.on('updateState', state => {
    counts = state
    draw()
  })
  client.on('matchmakingError', ({ code, details }) => fail(new BattleError('joinMatchmaking', code, details)))
})

function screenOf() {
  const { connection, closed, battle, result, queue, room } = status
  if (obstacle || closed?.reason === 'replaced') return 'pause'
  if (connection === 'closed') return 'lobby'
  const isShown = playsByCorrespondence(status) ? battle?.id === param('game') : !(result && dismissed.has(result))
  if (battle && isShown) return 'battle'
  if (knocking) return 'busy'
  if (invitation()) return 'lobby'
  return queue ? 'looking' : room ? 'room' : 'lobby'
}

/** Takes the steps that need no press of a button. @param {BattleClient<any>} client @param {Status<any>} before */
function react(client, before) {
  const { connection, room, battle, result } = status
  if (room && room.config.roomCode === param('room')?.toUpperCase()) forget('room')
  // Another client has started this battle from a private room, or has opened the one that was shown.
  if (playsByCorrespondence(status) && battle?.id && battle.id === room?.battleRoomId && battle.id !== before.battle?.id && !following) pushGame(battle.id)
  if (!battle && before.battle?.id === param('game') && !following) forget('game')
  if (battle && !result) knocking = undefined
  if (connection === 'online' && game && room && !param('room')) advance(client, game).catch(fail)
  if (before.room && !room && !isBusy && connection !== 'closed') {
    const { config } = before.room
    notice = () => words().roomClosed
    // The room removes a guest who is away for long, for example while the phone is locked.
    const isGuest = before.connection !== 'online' && config.hostPlayerId !== client.playerId
    const isSpectator = before.room.spectators.some(({ playerId }) => playerId === client.playerId)
    if (isGuest) accept(config.roomCode, isSpectator, wantsBattle(before.room))
  }
}

/** What the lobby says first. */
function noticeOf() {
  const say = words()
  const { closed, result, battle } = status
  const until = closed?.until && new Date(closed.until).toLocaleString(document.documentElement.lang, { dateStyle: 'medium', timeStyle: 'short' })
  const reason = closed?.message ? ` ${say.because(closed.message)}` : ''
  if (closed?.reason === 'banned' || closed?.code === 'BANNED') return say.banned(until) + reason
  if (closed?.code === 'DISCONNECTED') return say.ended + reason
  return notice() || (needsLogin() && say.noGuests) || (result && !battle && !dismissed.has(result) ? say.lastBattle(resultOf(result, guest.client?.playerId ?? '')) : '')
}

function draw() {
  const [before, say] = [screen, words()]
  screen = screenOf()
  if ((before === 'battle') !== (screen === 'battle')) scrollTo(0, 0)
  if (screen === 'lobby' && before !== screen) refreshRatings()
  const isReplaced = obstacle === 'otherTab' || status.closed?.reason === 'replaced'
  at('pause-text').dataset.say = isReplaced ? 'otherTab' : (obstacle ?? 'connecting')
  translate()
  const announcement = status.announcement && !dismissed.has(status.announcement) ? status.announcement.text : ''
  const isInvited = Boolean(invitation())
  const isShown = {
    pause: screen === 'pause',
    here: isReplaced,
    battle: screen === 'battle',
    lobby: screen !== 'battle' && screen !== 'pause',
    looking: screen === 'looking',
    busy: screen === 'busy',
    room: screen === 'room',
    start: screen === 'lobby' && !needsLogin(),
    games: screen === 'lobby' && !isInvited,
    account: screen === 'lobby' && (hasLogin(guest.stored) || needsLogin() || param('game') || status.correspondence?.battles.length || game?.ruleSets.some(it => it.isCorrespondence)),
    back: screen === 'battle' && playsByCorrespondence(status),
    again: !status.isCorrespondence,
    invited: isInvited,
    accept: isInvited,
    spectate: param('room'),
    find: !isInvited,
    invite: !isInvited,
    bot: !isInvited && !(game && ruleSetOf(game).isCorrespondence),
    others: screen === 'lobby',
    community: screen === 'lobby' && !isInvited,
    notice: noticeOf(),
    announcement,
    second: IS_LOCAL && !PLAYER && !needsLogin(),
  }
  for (const [id, shown] of Object.entries(isShown)) at(id).hidden = !shown
  name.readOnly = Boolean(guest.stored?.isExternal)
  at('start').setAttribute('aria-busy', String(isBusy))
  const connection = isReplaced || status === INITIAL_STATUS ? '' : status.connection
  show(at('connection'), connection && say[connection])
  at('connection').dataset.state = connection
  show(at('counts'), counts && say.counts(counts.onlinePlayers, counts.matchmakingQueue))
  show(at('notice'), noticeOf())
  show(at('announced'), announcement)
  const ticket = status.correspondence?.tickets.find(({ invitation }) => invitation)
  at('second').setAttribute('href', `?player=2${status.room ? `&room=${status.room.config.roomCode}` : ticket ? `&invitation=${ticket.invitation}` : ''}`)
  const me = guest.client?.playerId
  drawRoom(status.room, me)
  if (game) drawLobby(game, me, { isInvited, watch, changed: () => (draw(), refreshRatings()) })
  if (isShown.games) drawGames(status.correspondence, game, me ?? '', { open: openGame, cancel: id => request(client => client.correspondence.cancel(id)), changed: draw })
  if (isShown.account) drawAccount(guest, { canBind: status.connection === 'online' && !param('game'), become, changed: draw })
  drawBack(status)
  tick()
}

/** @param {unknown} error */
const codeOf = error => (error instanceof BattleError ? error.code : '')

/** Returns to the start, and says why. @param {unknown} error */
function fail(error) {
  const code = codeOf(error)
  // The status has the reason.
  if (['REPLACED', 'DISCONNECTED', 'BANNED', 'CLOSED'].includes(code)) return
  const message = (error instanceof BattleError && error.details) || (error instanceof Error ? error.message : String(error))
  const key = message === 'Failed to validate player data' ? 'otherPack' : FAILURES[/** @type {keyof typeof FAILURES} */ (code)]
  if (key === 'roomGone' || key === 'ownInvitation') forgetInvitation()
  if (!guest.client) showPlayer()
  notice = () => (key ? words()[key] : words().failed(message))
  // Otherwise the other player would wait in the room for ever.
  if (guest.client?.status.connection === 'online' && !guest.client.fighting) request(leave, ignore)
  draw()
}

function forgetInvitation() {
  forget('room')
  forget('invitation')
}

/** Opens the correspondence battle that the address names, or else closes the one that is open. */
async function followAddress() {
  const id = param('game')
  following += 1
  draw()
  try {
    if (id) await guest.resume()
    const { client } = guest
    if (!id) await client?.correspondence.close()
    else if (!client) throw new BattleError('openBattle', 'ROOM_NOT_FOUND')
    // A live battle cannot wait.
    else if (client.fighting && !client.status.isCorrespondence) forget('game')
    else {
      if (client.status.queue) await client.cancel()
      await client.correspondence.open(id)
    }
  } catch (error) {
    if (codeOf(error) !== 'ROOM_NOT_FOUND') fail(error)
    else if (!needsLogin()) {
      notice = () => words().notYourGame
      at('account').setAttribute('open', '')
    }
  }
  await drawing
  following -= 1
  draw()
}

/** @param {string} id */
async function openGame(id) {
  notice = () => ''
  pushGame(id)
  await followAddress()
}

function closeGame() {
  if (history.state?.followsList) return history.back()
  forget('game')
  followAddress()
}

/** Shows the stored player in place of the one before. */
function showPlayer() {
  status = INITIAL_STATUS
  if (guest.stored) profile.set('name', (name.value = guest.stored.name))
}

/** Goes on as another player; without one, logs out. @param {Stored | undefined} player */
async function become(player) {
  guest.become(player)
  notice = () => ''
  showPlayer()
  await guest.resume().catch(fail)
  await followAddress()
  refreshRatings()
}

/** Uses the login that the game's own site has put into the address, if there is one. */
async function followLogin() {
  const token = takeLogin()
  if (token) await logIn(SERVER, token, { language: language() }).then(player => become({ ...player, isExternal: true }), fail)
}

/** Asks for the active game, which may have changed. */
async function refresh() {
  game = (await fetchGame()) ?? game
  if (!game) return
  useSpecies(game.species)
  if (screen !== 'battle' && !guest.client?.battle) wear(game)
  draw()
}

/** Waits until the active game is known. @returns {Promise<Game>} */
async function activeGame() {
  while (!game) {
    await refresh()
    if (game) break
    if (obstacle === 'connecting') obstacle = 'unreachable'
    draw()
    await pause(REFRESH_MS)
  }
  return game
}

async function refreshRatings() {
  await loadRatings(await activeGame(), guest.stored?.playerId)
  draw()
}

/** @typedef {(client: BattleClient<any>, game: Game) => Promise<void>} Action */

/** Connects, and does what the player has asked for. @param {Action} action @param {(error: unknown) => void} failed */
async function request(action, failed = fail) {
  if (isBusy) return
  isBusy = true
  draw()
  const run = async () => {
    const client = await guest.connectAs(name.value)
    await client.correspondence.close()
    // The player may have left a battle that still runs.
    if (!client.fighting) await action(client, await activeGame())
    // The screen follows a little later.
    await pause(0)
  }
  await run().finally(() => (isBusy = false)).catch(failed)
  draw()
}

/** Handles the press of a button that starts something. @param {Action} action */
function start(action) {
  if (screen === 'lobby' && !name.reportValidity()) return
  notice = () => ''
  forget('game')
  profile.set('name', name.value)
  request(async (client, game) => {
    const { result } = client.status
    await action(client, game)
    if (result) dismissed.add(result)
  })
}

/** Leaves the queue and any private room, and stops watching. @param {BattleClient<any>} client */
async function leave(client) {
  if (client.status.queue) await client.cancel()
  if (client.watching) await client.stopWatching()
  if (client.room) await client.leaveRoom()
}

/** @type {Action} */
async function findOpponent(client, game) {
  await leave(client)
  const ruleSet = ruleSetOf(game)
  const asked = joining(game, name.value, teamOf(game), ruleSet)
  if (!ruleSet.isCorrespondence) return await client.join(...asked)
  const { roomId } = await client.correspondence.request(...asked)
  if (roomId) await openGame(roomId)
}

/** @type {Action} */
async function inviteFriend(client, game) {
  const ruleSet = ruleSetOf(game)
  if (!ruleSet.isCorrespondence) return await openRoom(false)(client, game)
  await client.correspondence.invite(...joining(game, name.value, teamOf(game), ruleSet))
}

/** @type {Action} */
async function acceptInvitation(client, game) {
  const { roomId } = await client.correspondence.accept(param('invitation') ?? '', { team: teamOf(game) })
  forget('invitation')
  await openGame(roomId)
}

/** @param {boolean} isForBot @returns {Action} */
const openRoom = isForBot => async (client, game) => {
  await leave(client)
  if (client.status.battle && !client.status.result) return
  const room = await client.createRoom({ ruleSetId: ruleSetOf(game).id })
  if (isForBot) reserveForBot(room)
  await advance(client, game)
}

/** @type {Action} */
async function playAgain(client, game) {
  if (!client.room) return await findOpponent(client, game)
  wantBattle(client.room)
  await advance(client, game)
}

/** @param {string} battle */
const watch = battle => start(client => client.watch(battle))

/**
 * Enters a room; as a spectator if both seats are taken. A room accepts nobody during a battle, so this waits for its end.
 * @param {string} code
 * @param {boolean} spectator
 * @param {boolean} [isReady] Whether the player wants the room's next battle.
 */
function accept(code, spectator, isReady = true) {
  start(async (client, game) => {
    if (client.room?.config.roomCode !== code) await leave(client)
    try {
      const room = await client.joinRoom(code, { spectator }).catch(error => {
        if (spectator || codeOf(error) !== 'ROOM_FULL') throw error
        return client.joinRoom(code, { spectator: true })
      })
      if (isReady) wantBattle(room)
      await advance(client, game)
    } catch (error) {
      if (codeOf(error) !== 'INVALID_STATE') throw error
      knock(client, code).then(isOver => isOver && accept(code, spectator, isReady), fail)
    }
  })
}

/** Waits for the end of a room's battle. Resolves to false if the player stops waiting. @param {BattleClient<any>} client @param {string} code */
async function knock(client, code) {
  const attempt = (knocking = {})
  do await pause(ROOM_POLL_MS)
  while (attempt === knocking && (await client.findRoom(code))?.status === 'started')
  if (attempt !== knocking) return false
  knocking = undefined
  return true
}

at('start').addEventListener('submit', event => {
  event.preventDefault()
  const room = param('room')
  if (room) accept(room, false)
  else start(param('invitation') ? acceptInvitation : findOpponent)
})
at('spectate').onclick = () => accept(param('room') ?? '', true)
at('bot').onclick = at('bot-too').onclick = () => start(openRoom(true))
at('invite').onclick = () => start(inviteFriend)
at('again').onclick = at('ready').onclick = () => start(playAgain)
at('back').onclick = closeGame
at('home').onclick = () => (playsByCorrespondence(status) ? closeGame() : start(leave))
at('leave').onclick = at('stop').onclick = at('cancel').onclick = () => start(leave)
at('decline').onclick = () => {
  knocking = undefined
  forgetInvitation()
  draw()
}
at('sit').onclick = () =>
  start(async (client, game) => {
    // Another spectator may have been faster.
    await client.switchToPlayer(teamOf(game)).catch(error => {
      if (!['PLAYER_LIMIT_REACHED', 'INVALID_STATE'].includes(codeOf(error))) throw error
    })
    if (client.room) await playAgain(client, game)
  })
at('copy').onclick = async () => {
  if (await copy(/** @type {HTMLInputElement} */ (at('link')))) at('copy').textContent = words().copied
}
at('others').onclick = () => {
  changeCreatures()
  draw()
}
at('dismiss').onclick = () => {
  if (status.announcement) dismissed.add(status.announcement)
  draw()
}
at('here').onclick = () => location.reload()
at('language').onclick = () => {
  switchLanguage()
  listeners.changed()
}
at('quick').onclick = () => {
  profile.set('quick', at('quick').getAttribute('aria-pressed') === 'true' ? '' : 'yes')
  setPace()
}
listeners.changed = () => {
  draw()
  rewrite()
}

function setPace() {
  const quick = profile.get('quick') === 'yes'
  at('quick').setAttribute('aria-pressed', String(quick))
  hurry(quick)
}

name.value = profile.get('name') ?? words().guest(Math.floor(Math.random() * 900) + 100)
setPace()
setInterval(tick, 250)
setInterval(() => screen !== 'pause' && !guest.client?.battle && !document.hidden && status.connection !== 'lost' && refresh(), REFRESH_MS)
// The next screen may have a button in the same place.
ignoreDoubleClicks(target => target.closest('main button:not(.form [type=button], #others)') !== null)
claimPlayer(() => {
  obstacle = 'otherTab'
  guest.retire()
  draw()
})
addEventListener('popstate', () => (location.hash ? followLogin() : followAddress()))
draw()
await followLogin()
await activeGame()
await guest.resume().catch(error => codeOf(error) === 'LOGIN_ENDED' && fail(error))
await followAddress()
// Nobody is waiting for a rematch against a bot.
const { client } = guest
if (client?.room && !client.battle && isBotRoom(client.room) && !wantsBattle(client.room)) await client.leaveRoom().catch(ignore)
await pause(0)
if (/** @type {string} */ (obstacle) !== 'otherTab') obstacle = undefined
draw()
