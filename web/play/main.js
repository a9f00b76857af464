// The page: who plays against whom, through the queue, a bot or an invitation.

/** @import { BattleClient, End } from '../web/client/client.js' */
/** @import { Game } from './game.js' */

import { BattleError } from '../web/client/client.js'
import { ignoreDoubleClicks } from '../web/dom.js'
import { hurry } from './battle.js'
import { recallBot, resumeBot, sendBot } from './bot.js'
import { at } from './dom.js'
import { resultOf } from './end.js'
import { fetchGame, listeners, wear } from './game.js'
import { retireSeats, Seat } from './guest.js'
import { changeCreatures, drawLobby, loadRatings, ruleSetOf, teamOf } from './lobby.js'
import { joining, useSpecies } from './pack.js'
import { rewrite, stage, tick } from './stage.js'
import { claimPlayer, PLAYER, profile, tab } from './storage.js'
import { switchLanguage, translate, words } from './words.js'

/** How often the lobby asks for the active game and the running battles. */
const REFRESH_MS = 3_000
/** How often an invited player checks whether the room's battle is over. */
const ROOM_POLL_MS = 1_000
/** Whether the server is on this computer, as with `serverv2 dev`. */
const IS_LOCAL = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)

/** @type {'online' | 'lost' | 'closed' | 'connecting' | ''} */
let connection = ''
/** Who is met: anybody, or the bot of this page. */
let withBot = false
/** @type {string | undefined} */
let bot
/** What there is to say about a failure. */
let notice = () => ''
/** @type {{ onlinePlayers: number, matchmakingQueue: number } | undefined} */
let counts
/** @type {'lobby' | 'looking' | 'busy' | 'room' | 'battle' | 'replaced' | undefined} */
let view
/** The active game. @type {Game | undefined} */
let game
/** The code of the room to which this page's link invites. */
let invitation = new URLSearchParams(location.search).get('room')
/** Counts the attempts to follow the invitation. Only the last one goes on. */
let attempts = 0
/** Whether a request for the room's next battle is under way. */
let isAdvancing = false

const name = /** @type {HTMLInputElement} */ (at('name'))

const seat = new Seat('player', client => {
  stage(client, {
    game: activeGame,
    began: () => open('battle'),
    // The opponent may give up before this page has shown the battle.
    ended: how => view !== 'battle' && view !== 'room' && reportEnd(how),
  })
  client.on('battle', () => wantBattle(false))
  client.on('room', room => {
    if (!room && view === 'room') {
      notice = () => words().roomClosed
      open('lobby')
    }
    write()
    advance()
  })
  client.on('connection', (state, why) => {
    connection = state
    if (state === 'closed' && why === 'DISCONNECTED') {
      seat.disconnect()
      notice = () => words().ended
      open('lobby')
    }
    write()
  })
  client.on('updateState', state => {
    counts = state
    write()
  })
  client.on('matchSuccess', ({ data }) => {
    // Somebody else may have been faster than the bot.
    if (withBot && data?.opponent.id !== bot) recallBot()
  })
  client.on('matchmakingError', ({ code, details }) => {
    recallBot()
    fail(new BattleError('joinMatchmaking', code, details))
  })
  client.on('battleEvent', message => {
    // The battle ended while the page was loading.
    if (message.type === 'BATTLE_END' && !client.state && !client.battle && view !== 'battle') reportEnd(message.data)
  })
})

/** Shows the result of a battle in the lobby. @param {End} how */
function reportEnd(how) {
  notice = () => words().lastBattle(resultOf(how, seat.client?.playerId ?? ''))
  write()
}

/** @param {unknown} error */
const codeOf = error => (error instanceof BattleError ? error.code : '')

/** @param {number} ms */
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

/** Returns to the start, and says why. @param {unknown} error */
function fail(error) {
  const code = codeOf(error)
  const message = (error instanceof BattleError && error.details) || (error instanceof Error ? error.message : String(error))
  notice = () => {
    const say = words()
    if (code === 'ROOM_NOT_FOUND') return say.roomGone
    if (code === 'JOIN_FAILED') return say.cannotWatch
    return message === 'Failed to validate player data' ? say.otherPack : say.failed(message)
  }
  if (code === 'ROOM_NOT_FOUND') forgetInvitation()
  if (connection === 'connecting') connection = ''
  // Otherwise the other player would wait in the room for ever.
  goHome()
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
  if (view !== 'battle' && !seat.client?.battle) wear(game)
  write()
}

/** Waits until the active game is known. @returns {Promise<Game>} */
async function activeGame() {
  while (!game) {
    await refresh()
    if (game) break
    if (!view) explain('unreachable')
    await pause(REFRESH_MS)
  }
  return game
}

async function refreshRatings() {
  await loadRatings(await activeGame(), seat.guest?.playerId)
  write()
}

/** Says why there is neither a lobby nor a battle. @param {'unreachable' | 'connecting' | 'otherTab'} why */
function explain(why) {
  at('pause-text').dataset.say = why
  translate()
}

/** @param {NonNullable<typeof view>} next */
function open(next) {
  if (view === 'replaced') return
  if ((view === 'battle') !== (next === 'battle')) scrollTo(0, 0)
  if (next === 'lobby' && view !== next) refreshRatings()
  view = next
  at('battle').hidden = view !== 'battle'
  at('lobby').hidden = view === 'battle' || view === 'replaced'
  at('pause').hidden = at('here').hidden = view !== 'replaced'
  at('looking').hidden = view !== 'looking'
  at('busy').hidden = view !== 'busy'
  at('room').hidden = view !== 'room'
  at('start').hidden = at('others').hidden = view !== 'lobby'
  tab.set('looking', view !== 'looking' ? '' : withBot ? 'bot' : 'anybody')
  write()
}

/** Writes the texts that are not the battle's. */
function write() {
  translate()
  const say = words()
  at('connection').textContent = connection && say[connection]
  at('connection').dataset.state = connection
  at('counts').textContent = counts ? say.counts(counts.onlinePlayers, counts.matchmakingQueue) : ''
  at('notice').textContent = notice()
  at('notice').hidden = !notice()
  at('invited').hidden = at('accept').hidden = at('spectate').hidden = !invitation
  at('find').hidden = at('bot').hidden = at('invite').hidden = Boolean(invitation)
  at('community').hidden = view !== 'lobby' || Boolean(invitation)
  at('ready').hidden = Boolean(tab.get('ready')) || !seat.client?.room?.players.some(({ playerId }) => playerId === seat.client?.playerId)
  at('second').hidden = !IS_LOCAL || Boolean(PLAYER)
  at('second').setAttribute('href', `?player=2${seat.client?.room ? `&room=${seat.client.room.config.roomCode}` : ''}`)
  if (game) drawLobby(game, seat.client, { isInvited: Boolean(invitation), watch, changed: refreshRatings })
}

/** Connects, and then does what the player asked for. @param {(client: BattleClient<any>, game: Game) => Promise<unknown>} action */
async function enter(action) {
  notice = () => ''
  profile.set('name', name.value)
  connection ||= 'connecting'
  write()
  try {
    const client = await seat.take(name.value)
    // The player may have left a battle that still runs.
    if (!client.fighting || client.watching) await action(client, await activeGame())
  } catch (error) {
    fail(error)
  }
}

/** Leaves any private room and stops watching. @param {BattleClient<any> | undefined} client */
async function leave(client) {
  wantBattle(false)
  if (client?.watching) await client.stopWatching()
  if (client?.room) await client.leaveRoom()
}

/** Looks for an opponent. @param {boolean} bots Whether the bot of this page shall be one. */
function play(bots) {
  withBot = bots
  open('looking')
  return enter(async (client, game) => {
    await leave(client)
    const ruleSet = ruleSetOf(game)
    await client.join(...joining(game, name.value, teamOf(game), ruleSet))
    if (bots) bot = await sendBot(words().botName, game, ruleSet)
  })
}

/** @param {string} battle */
function watch(battle) {
  if (name.reportValidity()) enter(client => client.watch(battle))
}

/** Notes whether this player wants the next battle of their room. @param {boolean} wants */
function wantBattle(wants) {
  tab.set('ready', wants ? 'yes' : '')
}

/** Waits in the room for its next battle, which starts as soon as both players wait. */
function waitInRoom() {
  if (seat.client?.battle) return
  wantBattle(true)
  open('room')
  advance()
}

/** Gets ready; as the host, starts the battle once the other player is ready. */
async function advance() {
  /** @type {BattleClient<any> | undefined} */
  const client = seat.client
  const room = client?.room
  if (!client || !game || room?.status !== 'waiting' || isAdvancing || !tab.get('ready')) return
  const me = room.players.find(({ playerId }) => playerId === client.playerId)
  const isHost = room.config.hostPlayerId === client.playerId
  if (!me || (isHost ? !room.players.some(player => player !== me && player.isReady) : me.isReady)) return
  isAdvancing = true
  try {
    await (isHost ? client.startBattle(teamOf(game)) : client.setReady(teamOf(game)))
  } catch (error) {
    // The other player may just have left.
    if (codeOf(error) !== 'INVALID_STATE') fail(error)
  }
  isAdvancing = false
  if (client.room !== room) advance()
}

/**
 * Follows the invitation; as a spectator if both seats are taken. A room accepts nobody during a battle, so this waits
 * for its end.
 * @param {boolean} spectator
 */
function accept(spectator) {
  const code = invitation ?? ''
  const attempt = (attempts += 1)
  /** @param {BattleClient<any>} client */
  const join = client =>
    client.joinRoom(code, { spectator }).catch(error => {
      if (spectator || codeOf(error) !== 'ROOM_FULL') throw error
      return client.joinRoom(code, { spectator: true })
    })
  return enter(async client => {
    if (client.room?.config.roomCode !== code) await leave(client)
    while (attempt === attempts) {
      try {
        await join(client)
        forgetInvitation()
        return waitInRoom()
      } catch (error) {
        if (codeOf(error) !== 'INVALID_STATE') throw error
      }
      if (attempt === attempts) open('busy')
      do await pause(ROOM_POLL_MS)
      while (attempt === attempts && (await client.findRoom(code))?.status === 'started')
    }
  })
}

function goHome() {
  open('lobby')
  leave(seat.client).catch(() => {})
}

at('start').addEventListener('submit', event => {
  event.preventDefault()
  if (invitation) accept(false)
  else play(false)
})
at('spectate').onclick = () => name.reportValidity() && accept(true)
at('bot').onclick = () => name.reportValidity() && play(true)
at('bot-too').onclick = () => play(true)
at('invite').onclick = () =>
  name.reportValidity() &&
  enter(async (client, game) => {
    await leave(client)
    await client.createRoom({ ruleSetId: ruleSetOf(game).id })
    waitInRoom()
  })
at('decline').onclick = () => {
  attempts += 1
  forgetInvitation()
  open('lobby')
}
at('sit').onclick = () =>
  enter(async (client, game) => {
    // Another spectator may have been faster.
    await client.switchToPlayer(teamOf(game)).catch(error => {
      if (!['PLAYER_LIMIT_REACHED', 'INVALID_STATE'].includes(codeOf(error))) throw error
    })
    waitInRoom()
  })
at('copy').onclick = async () => {
  const link = /** @type {HTMLInputElement} */ (at('link'))
  link.select()
  // Without HTTPS there is no clipboard, and the link stays selected.
  await navigator.clipboard?.writeText(link.value).then(() => (at('copy').textContent = words().copied), () => {})
}
at('others').onclick = () => {
  changeCreatures()
  write()
}
at('cancel').onclick = async () => {
  open('lobby')
  await Promise.all([seat.client?.cancel(), recallBot()])
}
at('here').onclick = () => location.reload()
at('again').onclick = at('ready').onclick = () => (seat.client?.room ? waitInRoom() : play(withBot))
at('home').onclick = at('leave').onclick = at('stop').onclick = goHome
at('language').onclick = () => {
  switchLanguage()
  write()
  rewrite()
}
at('quick').onclick = () => {
  profile.set('quick', at('quick').getAttribute('aria-pressed') === 'true' ? '' : 'yes')
  setPace()
}
listeners.changed = () => {
  write()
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
setInterval(() => view !== 'replaced' && !seat.client?.battle && !document.hidden && connection !== 'lost' && refresh(), REFRESH_MS)
ignoreDoubleClicks(target => target.closest('#turn button:not(.form [type=button])') !== null)
claimPlayer(() => {
  explain('otherTab')
  open('replaced')
  retireSeats()
  connection = ''
  counts = undefined
  write()
})
write()
// After a reload, and in a new tab, the player is still in their battle or their room.
const lookingFor = tab.get('looking')
await activeGame()
if (!view) explain('connecting')
await Promise.all([seat.resume(), resumeBot()]).catch(() => {})
const room = seat.client?.room
if (room?.config.roomCode === invitation) forgetInvitation()
if (!seat.client?.battle && !view) {
  // Only a press of the button accepts a rematch.
  if (room?.lastBattleResult && !invitation && !tab.get('ready')) open('room')
  else if (room && !invitation) waitInRoom()
  else if (lookingFor) play(lookingFor === 'bot')
  else {
    open('lobby')
    // A tab that was closed may have left its ticket.
    seat.client?.cancel().catch(() => {})
  }
}
