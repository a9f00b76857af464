// "Your games": the player's correspondence battles, their requests for more, and the rematches that they are offered.

/** @import { Status } from '../web/client/status.js' */
/** @import { CorrespondenceBattle, CorrespondenceTicket, RematchOffer } from '../web/client/protocol.js' */
/** @import { Game, RuleSet } from './game.js' */

import { isBot } from '../web/client/util.js'
import { h, show } from '../web/dom.js'
import { titleOf } from '../web/game/plain.js'
import { linkTo } from './address.js'
import { titleOfGame } from './catalogue.js'
import { confirmedButton } from './confirm.js'
import { at, copied, copy } from './dom.js'
import { endOf, resultOf } from './end.js'
import { modeOf } from './game.js'
import { ask } from './server.js'
import { duration } from './versus.js'
import { words } from './words.js'

/** Further ended battles are folded. */
const ENDED_SHOWN = 3

/** The rule sets of the other games in the list. @type {Map<string, RuleSet[]>} */
const ruleSets = new Map()

/** Returns a game's rule sets, or none until they have arrived. @param {string} game @param {() => void} arrived */
function ruleSetsOf(game, arrived) {
  if (!ruleSets.has(game)) {
    ruleSets.set(game, [])
    ask('game', { game }).then(answer => answer && (ruleSets.set(game, answer.ruleSets), arrived()))
  }
  return ruleSets.get(game)
}

/** `draw offer` reads `Draw offer`. @param {string} name */
export const titleOfNews = name =>
  name === 'draw offer' ? words().drawOffer : titleOf(name).replace(/^[a-z]/, letter => letter.toUpperCase())

/**
 * @param {Status<any>} status
 * @param {Game | undefined} game
 * @param {string} me
 * @param {{isCurrent: boolean, isLocked: boolean, open: (roomId: string) => void, cancel: (ticketId: string) => void,
 *   accept: (offer: RematchOffer) => void, decline: (roomId: string) => void, changed: () => void}} page
 *   `isLocked`: the player is in a live battle.
 */
export function drawGames({ correspondence, rematchOffers }, game, me, { isCurrent, isLocked, open, cancel, accept, decline, changed }) {
  const list = correspondence ?? { battles: [], tickets: [], at: 0 }
  if (list.battles.length + list.tickets.length + rematchOffers.length === 0) return show(at('games'))
  const say = words()

  /** @param {string} title @param {{ game?: string, ruleSetId: string }} row */
  const line = (title, { game: id = game?.id, ruleSetId }, isRematch = false) => {
    const isOther = id && game && id !== game.id
    const ruleSet = (isOther ? ruleSetsOf(id, changed) : game?.ruleSets)?.find(it => it.id === ruleSetId)
    const name = id && game && (isOther || game.games.length > 1) && titleOfGame(id)
    const parts = [name, ruleSet ? modeOf(ruleSet) : ruleSetId, isRematch && say.isUnrated]
    return h('span', null, h('b', null, title), h('small', { class: 'soft' }, parts.filter(Boolean).join(' · ')))
  }

  /** @param {CorrespondenceBattle} battle */
  const rivalsOf = ({ players, opponentName }) =>
    players
      ? players
          .filter(({ id }) => id !== me)
          .map(({ name }) => name)
          .join(', ') || say.solo
      : opponentName

  /** @param {CorrespondenceBattle} battle */
  const battleRow = battle => {
    const { roomId, isYourTurn, deadline, msLeft, result, players, news } = battle
    const hasLeft = players?.some(it => it.id === me && it.hasLeft)
    const state = result ? resultOf(endOf(result), me) : hasLeft ? say.youLeft : isYourTurn ? say.yourTurn : say.theirTurn
    const seconds = Math.max((msLeft ?? 0) - (performance.now() - list.at), 0) / 1_000
    const left =
      isCurrent &&
      deadline &&
      h(
        'time',
        { class: 'soft', datetime: deadline, title: new Date(deadline).toLocaleString(document.documentElement.lang) },
        say.left(duration(seconds)),
      )
    const button = h(
      'button',
      { type: 'button', class: (isYourTurn || Boolean(news)) && 'asked', disabled: isLocked, onclick: () => open(roomId) },
      line(rivalsOf(battle), battle),
      h('span', { class: 'state' }, news && h('b', { class: 'news' }, titleOfNews(news)), h('b', null, state), left),
    )
    return h('li', { key: roomId }, button)
  }

  /** @param {CorrespondenceTicket} ticket */
  const ticketRow = ticket => {
    const { ticketId, invitation, rematchOf, missingPlayers, accepted } = ticket
    const rival = list.battles.filter(({ roomId }) => roomId === rematchOf).map(rivalsOf)[0]
    const link = invitation && linkTo('invitation', invitation)
    const onclick = (/** @type {any} */ { currentTarget }) => copy(currentTarget.parentNode.querySelector('input')).then(changed)
    const share =
      link &&
      h(
        'div',
        { class: 'share' },
        h('input', { class: 'entry', readonly: true, value: link, 'aria-label': say.link }),
        h('button', { type: 'button', class: 'first', onclick }, link === copied ? say.copied : say.copy),
      )
    return h(
      'li',
      { key: ticketId, class: 'ticket' },
      line(
        missingPlayers
          ? say.missing(missingPlayers)
          : link
            ? say.sendLink
            : rival
              ? say.wait(rival)
              : rematchOf
                ? say.offeredRematch
                : say.looking,
        ticket,
        Boolean(rematchOf),
      ),
      // The link that friends have been sent cannot be brought back.
      link || missingPlayers
        ? confirmedButton(`cancel ${ticketId}`, say.withdraw, say.reallyWithdraw, () => cancel(ticketId))
        : h('button', { type: 'button', class: 'quiet danger', onclick: () => cancel(ticketId) }, say.withdraw),
      accepted?.length ? h('small', { class: 'accepted' }, say.accepted(accepted.map(({ name }) => name).join(', '))) : null,
      share,
    )
  }

  /** @param {RematchOffer} offer */
  const offerRow = offer =>
    h(
      'li',
      { key: `offer ${offer.roomId}`, class: 'ticket' },
      line(say.wantsRematch(offer.playerName), offer, true),
      h('button', { type: 'button', class: 'quiet danger', onclick: () => decline(offer.roomId) }, say.refuse),
      h('button', { type: 'button', class: 'first', disabled: isLocked, onclick: () => accept(offer) }, say.again),
    )

  const ended = list.battles.filter(({ result }) => result).map(battleRow)
  const older = ended.slice(ENDED_SHOWN)
  show(
    at('games'),
    h('h2', null, say.yourGames),
    isLocked && h('p', { class: 'soft' }, say.finishFirst),
    h(
      'ul',
      null,
      rematchOffers.map(offerRow),
      list.battles.filter(({ result }) => !result).map(battleRow),
      list.tickets.map(ticketRow),
      ended.slice(0, ENDED_SHOWN),
    ),
    older.length > 0 && h('details', null, h('summary', null, say.older(older.length)), h('ul', null, older)),
  )
}

/** Returns the friend who waits in the player's private room while the player has a correspondence battle open. @param {Status<any>} status @param {string} me */
export function waitingGuestOf({ room, battle, isCorrespondence }, me) {
  const isSeated = room?.players.some(it => it.playerId === me)
  const isElsewhere = isSeated && room?.status === 'waiting' && battle?.role === 'player' && isCorrespondence
  return isElsewhere
    ? room.players.find(it => it.playerId !== me && !isBot(it.playerId) && it.isReady && it.connectionStatus !== 'offline')
    : undefined
}

/** Returns the offers of a rematch, except the one below the result that is shown. @param {Status<any>} status */
export const offersElsewhere = ({ rematchOffers, battle }) => rematchOffers.filter(({ roomId }) => roomId !== battle?.id)

/** Labels the button that leads to the list, with the number of other battles and offers that wait. @param {Status<any>} status */
export function drawBack(status) {
  const due = status.correspondence?.battles.filter(it => (it.isYourTurn || it.news) && it.roomId !== status.battle?.id) ?? []
  const waiting = due.length + offersElsewhere(status).length
  show(at('back'), words().yourGames, waiting ? h('b', null, waiting) : null)
}
