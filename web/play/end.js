// The end of a battle, in any game.

/** @import { End } from '../web/client/client.js' */
/** @import { BattleResult } from '../web/client/protocol.js' */
/** @import { Player } from '../web/client/status.js' */

import { show } from '../web/dom.js'
import { titleOf } from '../web/game/plain.js'
import { at } from './dom.js'
import { words } from './words.js'

/** Reasons that say nothing beyond the result. */
const SILENT = ['finished', 'draw', 'rules', 'done', 'win', 'won', 'all_pet_fainted']
/** Reasons for which a battle has no result. */
const UNFINISHED = ['missed', 'rules_failed', 'expired', 'undecided']
/** The reasons for which a player's departure ends a battle, with the status that it gives their seat. */
const DEPARTURES = new Map([
  ['surrender', 'surrendered'],
  ['total_time_timeout', 'timed_out'],
  ['timeout', 'timed_out'],
  ['disconnect', 'left'],
  ['banned', 'banned'],
  ['erased', 'erased'],
])
/** With longer names together, the winners are counted. The list of players marks them. */
const NAMES_MAX = 70

/** Returns the end that a result record describes. @param {BattleResult} record @returns {End} */
export function endOf(record) {
  const { winnerId, reason, places, sides } = record
  return { winner: winnerId, reason: reason === 'aborted' ? 'given_up' : reason, places, sides, record }
}

/** Marks the players without whom a battle of more than two has gone on or ended. @param {Player[]} players @param {BattleResult} record */
export const withLeavers = (players, { seats }) =>
  seats && players.length > 2
    ? players.map((it, seat) => ({ ...it, hasLeft: !['played', 'no_show'].includes(seats[seat]?.status) }))
    : players

/** Returns the best place on each side, if any players have played together. @param {End} how */
function placesOfSides({ sides, places = [] }) {
  if (!sides?.some(side => side.length > 1)) return undefined
  const loners = places.filter(it => !sides.flat().includes(it.playerId)).map(it => [it.playerId])
  return [...sides, ...loners].map(side => ({
    side,
    place: Math.min(...places.filter(it => side.includes(it.playerId)).map(({ place }) => place)),
  }))
}

/**
 * Returns the place of a player or of their side, and among how many; undefined if winning or losing says it all.
 * @param {End} how
 * @param {string} id
 */
export function rankOf(how, id) {
  const [{ places = [] }, sides] = [how, placesOfSides(how)]
  const own = places.find(({ playerId }) => playerId === id)
  if (!own) return undefined
  if (sides) {
    const isWithSide = sides.some(({ side, place }) => side.includes(id) && place === own.place)
    return sides.length > 2 && isWithSide ? { place: sides.filter(it => it.place < own.place).length + 1, of: sides.length } : undefined
  }
  const isShared = places.filter(it => it.place === 1).length > 1 && new Set(places.map(it => it.place)).size <= 2
  return places.length > 2 && !isShared ? { place: own.place, of: places.length } : undefined
}

/** Says how a battle ended for this viewer. @param {End} how @param {string} me @param {Player[]} [players] */
export function resultOf(how, me, players = []) {
  const [{ winner, reason, places, sides }, say] = [how, words()]
  if (reason === 'left') return say.youLeft
  const [own, rank] = [places?.find(({ playerId }) => playerId === me), rankOf(how, me)]
  const side = sides?.find(it => it.includes(me) && it.length > 1)
  // A leaver loses even if their side wins.
  const isWithSide = side && places?.every(it => !side.includes(it.playerId) || it.result === 'lost')
  if (own?.result === 'won') return side ? say.sideWon : say.won
  if (own?.result === 'lost' && rank && rank.place > 1) return (side ? say.sidePlace : say.yourPlace)(rank.place, rank.of)
  if (own?.result === 'lost') return isWithSide ? say.sideLost : say.beaten
  if (!winner && places?.some(({ result }) => result !== 'drew')) return say.over
  if (UNFINISHED.includes(reason)) return say.over
  if (winner === null) return reason === 'given_up' ? say.draw : say.drawn
  const isWatching = players.length > 0 && players.every(({ id }) => id !== me)
  if (isWatching) return say.winner(players.find(({ id }) => id === winner)?.name ?? '')
  return winner === me ? say.won : say.beaten
}

/** @param {Player[]} players */
function namesOf(players) {
  const names = players.map(({ name }) => name).join(', ')
  return names.length > NAMES_MAX ? words().playerRange(players.length, players.length) : names
}

/** Says what has become of a player who has not played to the end. @param {Player} player @param {string | undefined} status @param {string} me */
function departureOf({ id, name }, status, me) {
  const [say, isMe] = [words(), id === me]
  if (status === 'surrendered') return isMe ? say.youGaveUp : say.gaveUp(name)
  if (status === 'timed_out') return isMe ? say.youWereSlow : say.tooSlow(name)
  if (status === 'left') return isMe ? say.youStayedAway : say.stayedAway(name)
  if (status === 'no_show') return isMe ? say.youDidNotStart : say.didNotStart(name)
  return status === 'banned' || status === 'erased' ? say.cannotPlayOn(name) : ''
}

/** Returns the status of each seat. Without a record, only the loser of two is known. @param {End} how @param {Player[]} players */
function statusesOf({ winner, reason, record }, players) {
  const recorded = record?.seats?.map(({ status }) => status) ?? []
  // A player who calls a battle off has not waited for the first move of the others.
  if (recorded.includes('surrendered')) return recorded.map(status => (status === 'no_show' ? 'played' : status))
  if (recorded.some(status => status !== 'played')) return recorded
  const hasLoser = players.length === 1 || (winner && players.length === 2)
  return players.map(({ id }) => (hasLoser && id !== winner ? DEPARTURES.get(reason) : undefined))
}

/** Says why the battle has ended. @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] Replaces a reason of the game's own. */
export function reasonOf(how, me, players, detail) {
  const [{ winner, reason, places = [] }, say, statuses] = [how, words(), statusesOf(how, players)]
  const departures = players.map((player, seat) => departureOf(player, statuses[seat], me))
  const join = (/** @type {(string | undefined)[]} */ ...sentences) => sentences.filter(Boolean).join(' ')
  if (reason === 'given_up') return join(...departures, say.calledOff)
  if (DEPARTURES.has(reason) && players.length <= 2 && departures.some(Boolean)) return join(...departures)
  const leavers = players.filter(({ hasLeft }) => hasLeft)
  const unfinished = new Map([
    ['missed', say.missed],
    ['left', say.othersPlayOn],
    ['expired', say.expired],
    ['undecided', leavers.length > 0 ? say.undecidedWithout(namesOf(leavers)) : say.undecided],
    ['rules_failed', say.rulesFailed],
  ]).get(reason)
  const victors = players.filter(({ id }) => id === winner || places.some(it => it.playerId === id && it.result === 'won'))
  const own = detail ?? (SILENT.includes(reason) ? '' : /^[a-z]\w+$/.test(reason) ? titleOf(reason).toLowerCase() : reason)
  const noWinner = places.some(({ result }) => result === 'lost') ? say.nobodyWins : say.isDrawn
  const outcome = victors.length > 0 ? (victors.length > 1 ? say.shareWin : say.wins)(namesOf(victors)) : noWinner
  const cause = DEPARTURES.has(reason) && players.length !== 2 ? say.tooFewLeft : own
  return unfinished ?? join(departures[players.findIndex(({ id }) => id === me)], say.sentence(outcome, cause))
}

/** @param {End} how @param {string} me */
function ratingOf({ record }, me) {
  const { before = 0, after } = record?.seats?.find(({ playerId }) => playerId === me)?.rating ?? {}
  return after !== undefined && words().newRating(after, after < before ? `−${before - after}` : `+${after - before}`)
}

/** @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] As for `reasonOf`. */
export function showEnd(how, me, players, detail) {
  const { winner, places } = how
  const hasWon = winner === me || places?.some(it => it.playerId === me && it.result === 'won')
  show(at('result'), resultOf(how, me, players))
  show(at('reason'), reasonOf(how, me, players, detail))
  show(at('rating'), ratingOf(how, me))
  for (const id of ['choices', 'prompt']) show(at(id))
  at('news').hidden = true
  at('battle').dataset.result = hasWon ? 'won' : winner ? 'lost' : 'over'
  if (at('end').hidden) {
    at('end').hidden = false
    at('result').focus({ preventScroll: true })
  }
  at('log').scrollTop = at('log').scrollHeight
}
