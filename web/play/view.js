// Draws the page from its state.

/** @import { State } from './state.js' */

import { INITIAL_STATUS } from '../web/client/status.js'
import { show } from '../web/dom.js'
import { drawAccount } from './account.js'
import * as actions from './actions.js'
import { homeOf } from './address.js'
import { canNotify, drawAttention, hasSound, notifies } from './attention.js'
import { at, reveal } from './dom.js'
import { drawBack, drawGames, offersElsewhere, waitingGuestOf } from './games.js'
import { EARLIER_MAX, hasLogin } from './guest.js'
import { drawLink, isFull } from './link.js'
import { drawGameList, drawLobby, ruleSetOf, teamPicker } from './lobby.js'
import { drawRoom } from './members.js'
import { drawRematch } from './rematch.js'
import { askingRivalOf, playerIn } from './room.js'
import { shownGame, tick } from './stage.js'
import { rematch } from './starts.js'
import {
  gameIdOf,
  hasSeveralGames,
  headerKeyOf,
  isInvited,
  lacksGame,
  linkOf,
  listsGames,
  playsByCorrespondence,
  screenOf,
} from './state.js'
import { PLAYER } from './storage.js'
import { redraw } from './store.js'
import { drawTerms, seatsOf } from './terms.js'
import { translate, words } from './words.js'

const { guest, needsLogin } = actions

/** Whether the server is on this computer, as with `serverv2 dev`. */
const IS_LOCAL = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)

/**
 * Each screen's function draws it, and returns which of the page's parts it shows. All other parts are hidden.
 * @type {Record<ReturnType<typeof screenOf>, (state: State, me: string) => Parts>}
 */
const SCREENS = { pause: pauseScreen, lobby: lobbyScreen, looking: lookingScreen, busy: busyScreen, room: roomScreen, battle: battleScreen }
const PARTS = /** @type {const} */ ([
  'pause',
  'lobby',
  'battle',
  'start',
  'looking',
  'busy',
  'room',
  'invited',
  'terms',
  'games',
  'back',
  'account',
  'earlier',
  'others',
  'community',
  'catalogue',
  'all-games',
])
/** @typedef {Partial<Record<(typeof PARTS)[number], unknown>>} Parts */

/** @param {State} state */
export function draw(state) {
  const [{ status, game }, screen, me] = [state, screenOf(state), guest.client?.playerId ?? '']
  translate()
  document.body.dataset.screen = screen
  const parts = SCREENS[screen](state, me)
  for (const id of PARTS) at(id).hidden = !parts[id]
  if (!parts.terms) show(at('terms'))
  if (!parts.room) show(at('room-team'))
  // The header has the game's title on every screen.
  const changed = () => (redraw(), actions.refreshRatings())
  const played = screen === 'battle' && shownGame()
  const shown = played && played.id !== game?.id ? played : game
  if (game && listsGames(state)) drawGameList(game.games)
  else if (shown) drawLobby(shown, me, { isInvited: isInvited(state), isInRoom: screen === 'room', watch: actions.watch, changed })
  drawHeader(state)
  drawAttention(isReplaced(state) ? undefined : status, me, askingRivalOf(status.room, me))
  tick()
}

/** @param {State} state */
const isReplaced = ({ phase, status }) => phase === 'otherTab' || status.closed?.reason === 'replaced'

/** @param {State} state */
const hasBots = ({ game }) => game?.hasBots !== false

/** @param {State} state */
const hasGames = ({ status }) =>
  status.correspondence?.battles.length || status.correspondence?.tickets.length || offersElsewhere(status).length

/** @param {State} state @returns {Parts} */
function pauseScreen(state) {
  show(at('pause-text'), words()[isReplaced(state) ? 'otherTab' : state.phase === 'ready' ? 'connecting' : state.phase])
  reveal({ here: isReplaced(state) })
  return { pause: true }
}

/** @param {State} state @param {string} me @returns {Parts} */
function lobbyScreen(state, me) {
  const { status, address, game } = state
  const [link, hasInvitation] = [linkOf(state), isInvited(state)]
  const hasCorrespondence = address.battle || status.correspondence?.battles.length || game?.ruleSets.some(it => it.isCorrespondence)
  const isList = listsGames(state)
  const hasTerms = game && !isList && !hasInvitation && !needsLogin()
  at('all-games').setAttribute('href', homeOf())
  drawLink(link, hasInvitation, isList ? undefined : game, guest.stored?.playerId ?? '', actions.watch)
  drawStart(state)
  if (hasTerms) drawTerms({ game, ruleSet: ruleSetOf(game) }, me, actions.configureRoom)
  const { become, switchTo } = actions
  // The link to another player's game asks for their login.
  const isOwn = !address.battle || link?.battle?.players.some(({ id }) => id === me)
  drawAccount(guest, { canBind: status.connection === 'online' && Boolean(isOwn), become, switchTo, changed: redraw })
  return {
    ...drawCard(state, me, !hasInvitation && !link),
    catalogue: isList,
    'all-games': !isList && hasSeveralGames(state),
    start: !isList && !needsLogin(),
    invited: hasInvitation || link,
    terms: hasTerms,
    account: hasLogin(guest.stored) || needsLogin() || hasCorrespondence,
    earlier: guest.earlier.length > 0,
    others: true,
    community: !isList && !hasInvitation,
  }
}

/** @param {State} state @param {string} me @returns {Parts} */
function lookingScreen(state, me) {
  const isRematch = state.status.queue?.rematchOf
  show(at('searching'), words()[isRematch ? 'offeredRematch' : state.counts?.isBusy ? 'serversBusy' : 'looking'])
  reveal({ 'no-opponent': !isRematch, 'bot-too': hasBots(state) })
  return { ...drawCard(state, me), looking: true }
}

/** @param {State} state @param {string} me @returns {Parts} */
function busyScreen(state, me) {
  return { ...drawCard(state, me), busy: true }
}

/** @param {State} state @param {string} me @returns {Parts} */
function roomScreen(state, me) {
  const [{ game }, { room }] = [state, state.status]
  const ruleSet = game?.ruleSets.find(({ id }) => id === room?.config.ruleSetId)
  if (room) drawRoom(room, me, hasBots(state), actions)
  show(at('room-team'), game && room && playerIn(room, me)?.isReady === false && teamPicker(game, actions.changeTeam))
  if (game && ruleSet) drawTerms({ game, ruleSet, room }, me, actions.configureRoom)
  return { ...drawCard(state, me), room: true, terms: ruleSet }
}

/** Draws what surrounds the board, which stage.js draws. @param {State} state @param {string} me @returns {Parts} */
function battleScreen(state, me) {
  const [say, waiting] = [words(), waitingGuestOf(state.status, me)]
  for (const [id, label] of Object.entries({ versus: say.players, view: say.board })) at(id).setAttribute('aria-label', label)
  show(at('waiting'), waiting && say.waitsInRoom(waiting.playerName))
  reveal({ waiting })
  drawRematch(state, me)
  if (state.isListOpen) drawList(state, me, 'games-over')
  return { battle: true, games: state.isListOpen, back: playsByCorrespondence(state.status) || hasGames(state) }
}

/** Draws the lobby's form, with the ways to play that the mode or the invitation has. @param {State} state */
function drawStart(state) {
  const { game, address } = state
  const [ruleSet, hasInvitation, hasNoSeat] = [game && ruleSetOf(game), isInvited(state), isFull(linkOf(state))]
  const { min, max } = seatsOf(ruleSet)
  reveal({
    accept: hasInvitation && !(address.room && hasNoSeat),
    spectate: address.room,
    find: !hasInvitation && max > 1,
    invite: !hasInvitation && max > 1,
    bot: hasBots(state) && !hasInvitation && max > 1 && !ruleSet?.isCorrespondence,
    alone: !hasInvitation && min === 1 && (max === 1 || !ruleSet?.isCorrespondence),
  })
  at('spectate').classList.toggle('first', hasNoSeat)
  actions.nameField.readOnly = Boolean(guest.stored?.isExternal)
  at('start').setAttribute('aria-busy', String(state.isBusy))
}

/** Draws what the screens before a battle share. @param {State} state @param {string} me @param {boolean} [isHome] @returns {Parts} */
function drawCard(state, me, isHome) {
  const [{ status, game, counts }, say, notice] = [state, words(), noticeOf(state)]
  const isRefused = status.connection === 'closed' && guest.stored && ['refused', 'loginEnded'].includes(state.notice?.key ?? '')
  reveal({
    notice,
    retry: isRefused,
    'new-guest': isRefused && game?.hasGuests !== false && guest.earlier.length < EARLIER_MAX,
    second: IS_LOCAL && !PLAYER && !needsLogin(),
  })
  show(at('notice'), notice)
  show(at('counts'), status.connection === 'online' && counts && say.counts(counts.onlinePlayers, counts.matchmakingQueue))
  const ticket = status.correspondence?.tickets.find(({ invitation }) => invitation)
  const shared = status.room ? `&room=${status.room.config.roomCode}` : ticket ? `&invitation=${ticket.invitation}` : ''
  const id = hasSeveralGames(state) && gameIdOf(state)
  at('second').setAttribute('href', `?player=2${shared || (id ? `&game=${id}` : '')}`)
  // The list comes first, unless the player has come for something else.
  drawList(state, me, isHome ? 'games-first' : 'games-last')
  return { lobby: true, games: true, back: !isHome && hasGames(state) }
}

/** Draws "Your games". @param {State} state @param {string} me @param {string} place */
function drawList({ status, game }, me, place) {
  if (at('games').parentNode !== at(place)) at(place).append(at('games'))
  drawGames(status, game, me, {
    isCurrent: status.connection === 'online',
    isLocked: Boolean(guest.client?.fighting) && !status.isCorrespondence,
    open: actions.openGame,
    cancel: actions.cancelTicket,
    accept: offer => actions.start(rematch(offer), offer.game),
    decline: actions.declineRematch,
    changed: redraw,
  })
}

/** @param {State} state */
function drawHeader(state) {
  const [{ status, notice, dismissed }, say] = [state, words()]
  const announced = status.announcement === dismissed.announcement ? '' : status.announcement?.text
  const key = headerKeyOf(notice)
  const announcement = key ? say[key] : announced
  reveal({ announcement, notify: canNotify })
  show(at('announced'), announcement)
  for (const [id, isOn] of /** @type {const} */ ([
    ['sound', hasSound()],
    ['notify', notifies()],
  ])) {
    at(id).setAttribute('aria-pressed', String(isOn))
    for (const name of ['aria-label', 'title']) at(id).setAttribute(name, say[id])
  }
  const connection = isReplaced(state) || status === INITIAL_STATUS ? '' : status.connection
  show(at('connection'), connection && say[connection])
  at('connection').dataset.state = connection
  at('back').classList.toggle('returns', screenOf(state) === 'battle' && playsByCorrespondence(status))
  drawBack(status)
}

/** Returns what the lobby says first. @param {State} state */
function noticeOf(state) {
  const [{ closed }, { notice }, say] = [state.status, state, words()]
  const until =
    closed?.until && new Date(closed.until).toLocaleString(document.documentElement.lang, { dateStyle: 'medium', timeStyle: 'short' })
  const reason = closed?.message ? ` ${say.because(closed.message)}` : ''
  if (closed?.reason === 'banned' || closed?.code === 'BANNED') return say.banned(until) + reason
  if (closed?.reason === 'erased') return say.erased
  if (closed?.code === 'DISCONNECTED') return say.ended + reason
  if (notice && !headerKeyOf(notice)) return notice.key === 'failed' ? say.failed(notice.message) : say[notice.key]
  if (listsGames(state) && lacksGame(state)) return say.noSuchGame
  return needsLogin() ? say.noGuests : ''
}
