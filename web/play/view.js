// Draws the page from its state.

/** @import { State } from './state.js' */

import { INITIAL_STATUS } from '../web/client/status.js'
import { show } from '../web/dom.js'
import { drawAccount } from './account.js'
import {
  become,
  declineRematch,
  guest,
  manageRoom,
  nameField,
  needsLogin,
  openGame,
  refreshRatings,
  refused,
  rematch,
  request,
  start,
  switchTo,
} from './actions.js'
import { canNotify, drawAttention, hasSound, notifies } from './attention.js'
import { at } from './dom.js'
import { resultOf } from './end.js'
import { drawBack, drawGames, offersElsewhere, waitingGuestOf } from './games.js'
import { EARLIER_MAX, hasLogin } from './guest.js'
import { describeResult, drawLink, isFull } from './link.js'
import { drawLobby, ruleSetOf } from './lobby.js'
import { drawRematch } from './rematch.js'
import { askingRivalOf, drawRoom } from './room.js'
import { tick } from './stage.js'
import { isInvited, linkOf, playsByCorrespondence, screenOf } from './state.js'
import { PLAYER } from './storage.js'
import { dispatch, redraw } from './store.js'
import { drawTerms, seatsOf } from './terms.js'
import { translate, words } from './words.js'

/** Whether the server is on this computer, as with `serverv2 dev`. */
const IS_LOCAL = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)

/** The screen that was drawn last. @type {ReturnType<typeof screenOf> | undefined} */
let drawn

/** Returns what the lobby says first. @param {State} state */
function noticeOf({ status: { closed, result, battle }, notice, dismissed }) {
  const say = words()
  const until =
    closed?.until && new Date(closed.until).toLocaleString(document.documentElement.lang, { dateStyle: 'medium', timeStyle: 'short' })
  const reason = closed?.message ? ` ${say.because(closed.message)}` : ''
  if (closed?.reason === 'banned' || closed?.code === 'BANNED') return say.banned(until) + reason
  if (closed?.code === 'DISCONNECTED') return say.ended + reason
  if (notice?.key === 'lastBattle') return say.lastBattle(describeResult(notice.battle, guest.client?.playerId ?? ''))
  if (notice && notice.key !== 'notifyDenied') return notice.key === 'failed' ? say.failed(notice.message) : say[notice.key]
  if (needsLogin()) return say.noGuests
  return result && !battle && result !== dismissed.result ? say.lastBattle(resultOf(result, guest.client?.playerId ?? '')) : ''
}

/** @param {State} state */
export function draw(state) {
  const { phase, status, address, game, counts, dismissed } = state
  const [screen, say, hasInvitation] = [screenOf(state), words(), isInvited(state)]
  if ((drawn === 'battle') !== (screen === 'battle')) scrollTo(0, 0)
  if (screen === 'lobby' && drawn !== screen) refreshRatings()
  drawn = screen
  const isReplaced = phase === 'otherTab' || status.closed?.reason === 'replaced'
  at('pause-text').dataset.say = isReplaced ? 'otherTab' : phase === 'ready' ? 'connecting' : phase
  at('searching').dataset.say = status.queue?.rematchOf ? 'offeredRematch' : counts?.isBusy ? 'serversBusy' : 'looking'
  translate()
  const announced = status.announcement === dismissed.announcement ? '' : status.announcement?.text
  const announcement = state.notice?.key === 'notifyDenied' ? say.notifyDenied : announced
  const [link, me] = [linkOf(state), guest.client?.playerId]
  const [isHome, isOpenGame] = [screen === 'lobby' && !hasInvitation && !link, screen === 'battle' && playsByCorrespondence(status)]
  const hasGames = Boolean(status.correspondence?.battles.length || status.correspondence?.tickets.length || offersElsewhere(status).length)
  const isRefused = status.connection === 'closed' && guest.stored && ['refused', 'loginEnded'].includes(state.notice?.key ?? '')
  const waiting = isOpenGame && waitingGuestOf(status, me ?? '')
  const hasCorrespondence = address.game || status.correspondence?.battles.length || game?.ruleSets.some(it => it.isCorrespondence)
  const ruleSet = game && ruleSetOf(game)
  const { min, max } = seatsOf(ruleSet)
  const isShown = {
    pause: screen === 'pause',
    here: isReplaced,
    battle: screen === 'battle',
    lobby: screen !== 'battle' && screen !== 'pause',
    looking: screen === 'looking',
    'no-opponent': !status.queue?.rematchOf,
    busy: screen === 'busy',
    room: screen === 'room',
    start: screen === 'lobby' && !needsLogin(),
    games: screen !== 'pause' && (screen !== 'battle' || state.isListOpen),
    account: screen === 'lobby' && (hasLogin(guest.stored) || needsLogin() || hasCorrespondence),
    earlier: screen === 'lobby' && guest.earlier.length > 0,
    retry: isRefused,
    'new-guest': isRefused && game?.hasGuests !== false && guest.earlier.length < EARLIER_MAX,
    back: isOpenGame || (hasGames && screen !== 'pause' && !isHome),
    notify: canNotify,
    waiting,
    invited: screen === 'lobby' && (hasInvitation || link),
    accept: hasInvitation && !(address.room && isFull(link)),
    spectate: address.room,
    find: !hasInvitation && max > 1,
    invite: !hasInvitation && max > 1,
    bot: !hasInvitation && max > 1 && !ruleSet?.isCorrespondence,
    alone: !hasInvitation && min === 1 && (max === 1 || !ruleSet?.isCorrespondence),
    others: screen === 'lobby',
    community: screen === 'lobby' && !hasInvitation,
    notice: noticeOf(state),
    announcement,
    second: IS_LOCAL && !PLAYER && !needsLogin(),
  }
  for (const [id, shown] of Object.entries(isShown)) at(id).hidden = !shown
  document.body.dataset.screen = screen
  at('back').classList.toggle('returns', isOpenGame)
  at('spectate').classList.toggle('first', isFull(link))
  for (const [id, isOn] of /** @type {const} */ ([
    ['sound', hasSound()],
    ['notify', notifies()],
  ])) {
    at(id).setAttribute('aria-pressed', String(isOn))
    for (const name of ['aria-label', 'title']) at(id).setAttribute(name, say[id])
  }
  for (const [id, label] of Object.entries({ versus: say.players, view: say.board })) at(id).setAttribute('aria-label', label)
  // The list comes first, unless the player has come for something else.
  const listPlace = at(screen === 'battle' ? 'games-over' : isHome ? 'games-first' : 'games-last')
  if (at('games').parentNode !== listPlace) listPlace.append(at('games'))
  show(at('waiting'), waiting && say.waitsInRoom(waiting.playerName))
  const watch = (/** @type {string} */ id) => start(client => client.watch(id))
  drawLink(link, hasInvitation, game, guest.stored?.playerId ?? '', watch)
  nameField.readOnly = Boolean(guest.stored?.isExternal)
  at('start').setAttribute('aria-busy', String(state.isBusy))
  const connection = isReplaced || status === INITIAL_STATUS ? '' : status.connection
  show(at('connection'), connection && say[connection])
  at('connection').dataset.state = connection
  show(at('counts'), status.connection === 'online' && counts && say.counts(counts.onlinePlayers, counts.matchmakingQueue))
  show(at('notice'), isShown.notice)
  at('notice').classList.toggle('result', isShown.notice.startsWith(say.lastBattle('')))
  show(at('announced'), announcement)
  const ticket = status.correspondence?.tickets.find(({ invitation }) => invitation)
  const shared = status.room ? `&room=${status.room.config.roomCode}` : ticket ? `&invitation=${ticket.invitation}` : ''
  at('second').setAttribute('href', `?player=2${shared}`)
  drawRoom(status.room, me, id => manageRoom(client => client.kick(id)))
  const room = screen === 'room' ? status.room : undefined
  const termsOf = room ? game?.ruleSets.find(({ id }) => id === room.config.ruleSetId) : isShown.start && !hasInvitation && ruleSet
  drawTerms(game && termsOf ? { game, ruleSet: termsOf, room } : undefined, me, options => {
    guest.client?.configureRoom({ options }).then(() => dispatch({ type: 'notice' }), refused)
  })
  drawRematch(state, me)
  if (game)
    drawLobby(game, me, {
      isInvited: hasInvitation,
      watch,
      changed: () => (redraw(), refreshRatings()),
    })
  const cancel = (/** @type {string} */ id) => request(client => client.correspondence.cancel(id))
  const [isCurrent, isLocked] = [status.connection === 'online', Boolean(guest.client?.fighting) && !status.isCorrespondence]
  if (isShown.games)
    drawGames(status, game, me ?? '', {
      isCurrent,
      isLocked,
      open: openGame,
      cancel,
      accept: offer => start(rematch(offer)),
      decline: declineRematch,
      changed: redraw,
    })
  if (screen === 'lobby')
    drawAccount(guest, { canBind: status.connection === 'online' && !address.game, become, switchTo, changed: redraw })
  drawBack(status)
  drawAttention(isReplaced ? undefined : status, me ?? '', askingRivalOf(status.room, me ?? ''))
  tick()
}
