// The page. What it shows follows from the client's status, and its buttons only send requests.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Game } from './game.js' */

import { BattleError } from '../web/client/client.js'
import { INITIAL_STATUS } from '../web/client/status.js'
import { ignore, pause } from '../web/client/util.js'
import { ignoreDoubleClicks, show } from '../web/dom.js'
import { hurry } from './battle.js'
import { at } from './dom.js'
import { resultOf } from './end.js'
import { fetchGame, listeners, wear } from './game.js'
import { Guest } from './guest.js'
import { changeCreatures, drawLobby, loadRatings, ruleSetOf, teamOf } from './lobby.js'
import { joining, useSpecies } from './pack.js'
import { advance, drawRoom, isBotRoom, reserveForBot, wantBattle, wantsBattle } from './room.js'
import { rewrite, stage, tick } from './stage.js'
import { claimPlayer, PLAYER, profile } from './storage.js'
import { switchLanguage, translate, words } from './words.js'

/** How often the lobby asks for the active game and the running battles. */
const REFRESH_MS = 3_000
/** How often an invited player checks whether the room's battle is over. */
const ROOM_POLL_MS = 1_000
/** Whether the server is on this computer, as with `serverv2 dev`. */
const IS_LOCAL = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)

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
/** The code of the room to which this page's link invites. */
let invitation = new URLSearchParams(location.search).get('room')
/** The attempt to enter that room, while it has a battle. @type {object | undefined} */
let knocking
/** Whether one of the player's requests is under way. */
let isBusy = false

const name = /** @type {HTMLInputElement} */ (at('name'))

const guest = new Guest(client => {
  // Each status waits until the game of its battle is loaded.
  let drawing = Promise.resolve()
  client.subscribe(next => {
    const update = async () => {
      await stage(client, next, activeGame)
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
  if (battle && !(result && dismissed.has(result))) return 'battle'
  if (knocking) return 'busy'
  if (invitation) return 'lobby'
  return queue ? 'looking' : room ? 'room' : 'lobby'
}

/** Takes the steps that need no press of a button. @param {BattleClient<any>} client @param {Status<any>} before */
function react(client, before) {
  const { connection, room, battle, result } = status
  if (room && room.config.roomCode === invitation?.toUpperCase()) forgetInvitation()
  if (battle && !result) knocking = undefined
  if (connection === 'online' && game && room && !invitation) advance(client, game).catch(fail)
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
  return notice() || (result && !battle && !dismissed.has(result) ? say.lastBattle(resultOf(result, guest.client?.playerId ?? '')) : '')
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
  const isShown = {
    pause: screen === 'pause',
    here: isReplaced,
    battle: screen === 'battle',
    lobby: screen !== 'battle' && screen !== 'pause',
    looking: screen === 'looking',
    busy: screen === 'busy',
    room: screen === 'room',
    start: screen === 'lobby',
    others: screen === 'lobby',
    community: screen === 'lobby' && !invitation,
    notice: noticeOf(),
    announcement,
    second: IS_LOCAL && !PLAYER,
  }
  for (const [id, shown] of Object.entries(isShown)) at(id).hidden = !shown
  for (const id of ['invited', 'accept', 'spectate']) at(id).hidden = !invitation
  for (const id of ['find', 'bot', 'invite']) at(id).hidden = Boolean(invitation)
  at('start').setAttribute('aria-busy', String(isBusy))
  const connection = isReplaced || status === INITIAL_STATUS ? '' : status.connection
  show(at('connection'), connection && say[connection])
  at('connection').dataset.state = connection
  show(at('counts'), counts && say.counts(counts.onlinePlayers, counts.matchmakingQueue))
  show(at('notice'), noticeOf())
  show(at('announced'), announcement)
  at('second').setAttribute('href', `?player=2${status.room ? `&room=${status.room.config.roomCode}` : ''}`)
  const me = guest.client?.playerId
  drawRoom(status.room, me)
  if (game) drawLobby(game, me, { isInvited: Boolean(invitation), watch, changed: refreshRatings })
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
  const known = /** @type {const} */ ({ ROOM_NOT_FOUND: 'roomGone', JOIN_FAILED: 'cannotWatch' })
  const key = message === 'Failed to validate player data' ? 'otherPack' : known[/** @type {'JOIN_FAILED'} */ (code)]
  if (code === 'ROOM_NOT_FOUND') forgetInvitation()
  notice = () => (key ? words()[key] : words().failed(message))
  // Otherwise the other player would wait in the room for ever.
  if (guest.client?.status.connection === 'online' && !guest.client.fighting) request(leave, ignore)
  draw()
}

function forgetInvitation() {
  invitation = null
  const url = new URL(location.href)
  url.searchParams.delete('room')
  history.replaceState(null, '', url)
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
  await client.join(...joining(game, name.value, teamOf(game), ruleSetOf(game)))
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
  if (invitation) accept(invitation, false)
  else start(findOpponent)
})
at('spectate').onclick = () => accept(invitation ?? '', true)
at('bot').onclick = at('bot-too').onclick = () => start(openRoom(true))
at('invite').onclick = () => start(openRoom(false))
at('again').onclick = at('ready').onclick = () => start(playAgain)
at('home').onclick = at('leave').onclick = at('stop').onclick = at('cancel').onclick = () => start(leave)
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
  const link = /** @type {HTMLInputElement} */ (at('link'))
  link.select()
  // Without HTTPS there is no clipboard, and the link stays selected.
  await navigator.clipboard?.writeText(link.value).then(() => (at('copy').textContent = words().copied), ignore)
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
draw()
await activeGame()
await guest.resume().catch(ignore)
// Nobody is waiting for a rematch against a bot.
const { client } = guest
if (client?.room && !client.battle && isBotRoom(client.room) && !wantsBattle(client.room)) await client.leaveRoom().catch(ignore)
await pause(0)
if (/** @type {string} */ (obstacle) !== 'otherTab') obstacle = undefined
draw()
