// The end of a battle, in any game.

/** @import { End } from '../web/client/client.js' */
/** @import { Player, Status } from '../web/client/status.js' */
/** @import { BattleRow } from './game.js' */

import { ratingHistory } from '../web/client/client.js'
import { pause } from '../web/client/util.js'
import { at } from './dom.js'
import { titleOf } from './plain.js'
import { SERVER } from './server.js'
import { words } from './words.js'

/** Reasons that say nothing beyond the result. */
const SILENT = ['finished', 'draw', 'rules', 'done', 'win', 'won', 'all_pet_fainted']
/** The waits before each request for the rating, which the server writes a moment after the end. */
const RATING_WAITS_MS = [0, 500, 1_500, 4_000, 10_000]
/** Reasons for which a battle has no result. */
const UNFINISHED = ['missed', 'rules_failed', 'expired', 'aborted', 'undecided']
/** With longer names together, the winners are counted. The list of players marks them. */
const NAMES_MAX = 70

/** Returns the battle's result. A player who has left learns from their room how it went on. @param {Status<any>} status @returns {End | undefined} */
export function finalResult({ result, room, battle }) {
  const last = room?.lastBattleResult
  return result?.reason === 'left' && last && last.battleRoomId === battle?.id ? last : result
}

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

/** Says how a battle ended whose players are not known, and why if it has no result. @param {End} how @param {string} me */
export const summaryOf = (how, me) => [resultOf(how, me), ...(UNFINISHED.includes(how.reason) ? [reasonOf(how, me, [])] : [])].join(' · ')

/** @param {Player[]} players */
function namesOf(players) {
  const names = players.map(({ name }) => name).join(', ')
  return names.length > NAMES_MAX ? words().playerRange(players.length, players.length) : names
}

/** Says why, in a sentence. @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] Replaces a reason of the game's own. */
export function reasonOf({ winner, reason, places = [] }, me, players, detail) {
  const say = words()
  const victors = players.filter(({ id }) => id === winner || places.some(it => it.playerId === id && it.result === 'won'))
  // With more players, the result does not say whose departure has ended the battle.
  const loser = players.length === 1 || (winner && players.length === 2) ? players.find(({ id }) => id !== winner) : undefined
  const tooSlow = loser && (loser.id === me ? say.youWereSlow : say.tooSlow(loser.name))
  const removed = loser && say.cannotPlayOn(loser.name)
  const leavers = players.filter(({ hasLeft }) => hasLeft)
  const reasons = new Map([
    ['surrender', loser && (loser.id === me ? say.youGaveUp : say.gaveUp(loser.name))],
    ['total_time_timeout', tooSlow],
    ['timeout', tooSlow],
    ['disconnect', loser && say.stayedAway(loser.name)],
    ['banned', removed],
    ['erased', removed],
    ['missed', say.missed],
    ['left', say.othersPlayOn],
    ['given_up', say.calledOff],
    ['aborted', say.calledOff],
    ['expired', say.expired],
    ['undecided', leavers.length > 0 ? say.undecidedWithout(namesOf(leavers)) : say.undecided],
    ['rules_failed', say.rulesFailed],
  ])
  const own = detail ?? (SILENT.includes(reason) ? '' : /^[a-z]\w+$/.test(reason) ? titleOf(reason).toLowerCase() : reason)
  const noWinner = places.some(({ result }) => result === 'lost') ? say.nobodyWins : say.isDrawn
  const outcome = victors.length > 0 ? (victors.length > 1 ? say.shareWin : say.wins)(namesOf(victors)) : noWinner
  return reasons.get(reason) ?? say.sentence(outcome, reasons.has(reason) && players.length !== 2 ? say.tooFewLeft : own)
}

/** Resolves to a player's rating before and after a battle, if it has changed them. @param {BattleRow} battle @param {{ playerId: string, token?: string }} player */
export async function fetchRatingChange({ isRated, ruleSetId, reportId }, { playerId, token }) {
  if (!isRated || !ruleSetId) return undefined
  for (const wait of RATING_WAITS_MS) {
    await pause(wait)
    const history = await ratingHistory(SERVER, playerId, ruleSetId, { limit: 100, token }).catch(() => [])
    const row = history.find(({ battle_id }) => battle_id === reportId)
    if (row) return { rating: row.elo_after, change: row.elo_after - row.elo_before }
  }
  return undefined
}

/** @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] As for `reasonOf`. */
export function showEnd(how, me, players, detail) {
  const { winner, places } = how
  const hasWon = winner === me || places?.some(it => it.playerId === me && it.result === 'won')
  at('result').textContent = resultOf(how, me, players)
  at('reason').textContent = reasonOf(how, me, players, detail)
  at('news').hidden = true
  at('choices').replaceChildren()
  at('battle').dataset.result = hasWon ? 'won' : winner ? 'lost' : 'over'
  if (at('end').hidden) {
    at('end').hidden = false
    at('result').focus({ preventScroll: true })
  }
  at('log').scrollTop = at('log').scrollHeight
}
