// Finds the result in `ctx.gameover`, which boardgame.io leaves to each game.

/** @typedef {{ winners: number[] } | { places: number[] } | null | undefined} Ranking `null` is a draw, and `undefined` means that the value does not say. */

const WINNER_KEYS = /^winners?(_?ids?)?$/i
const LOSER_KEYS = /^losers?(_?ids?)?$/i

/** @param {unknown} value */
const isDraw = value => typeof value === 'string' && /^(draw|tie)$/i.test(value)

/** Reads a player's ID, or an object that has one. @param {any} value @param {number} count The number of players. */
function seatOf(value, count) {
  const id = value?.playerID ?? value?.playerId ?? value?.id ?? value
  return ['string', 'number'].includes(typeof id) && /^\d$/.test(String(id)) && Number(id) < count ? Number(id) : undefined
}

/** Reads one player or a list. @param {unknown} value @param {number} count */
function seatsOf(value, count) {
  const seats = [value].flat().map(it => seatOf(it, count))
  return seats.includes(undefined) ? undefined : [...new Set(/** @type {number[]} */ (seats))]
}

/** @param {unknown} value @param {number} count @returns {Ranking} */
function winnersOf(value, count) {
  if (value === null || isDraw(value)) return null
  const winners = seatsOf(value, count)
  return winners && { winners }
}

/** Ranks by a number for each player, of which more is better. @param {any} scores @param {number} count @returns {Ranking} */
function byScores(scores, count) {
  const all = Array.from({ length: count }, (_, seat) => scores?.[seat])
  if (!all.every(score => typeof score === 'number' && !Number.isNaN(score))) return undefined
  return { places: all.map(own => 1 + all.filter(other => other > own).length) }
}

/** @param {any} gameover @param {number} count The number of players. @returns {Ranking} */
export function rankingOf(gameover, count) {
  // A longer list may be a ranking.
  if (Array.isArray(gameover)) return gameover.length === 1 ? winnersOf(gameover, count) : undefined
  if (typeof gameover !== 'object' || gameover === null) return winnersOf(gameover, count)
  const { draw, isDraw: isDrawn, tie, result, scoreboard } = gameover
  const [winner, loser] = [WINNER_KEYS, LOSER_KEYS].map(keys =>
    Object.keys(gameover).find(key => keys.test(key) && gameover[key] !== undefined),
  )
  const isTied = [draw, isDrawn, tie].includes(true) || isDraw(result)
  // Those who tie may be fewer than all.
  const named = (winner && seatsOf(gameover[winner], count)?.length) || 0
  if (isTied && !(count > 2 && named > 0 && named < count)) return null
  if (winner) return gameover[winner] === null && draw === false ? undefined : winnersOf(gameover[winner], count)
  if (loser) {
    const losers = seatsOf(gameover[loser], count)
    if (!losers?.length) return gameover[loser] === null ? null : undefined
    return losers.length === count && count > 1 ? null : { winners: [...Array(count).keys()].filter(seat => !losers.includes(seat)) }
  }
  // Only a list in descending order shows that more is better.
  if (!Array.isArray(scoreboard) || scoreboard.some((row, at) => row?.score > scoreboard[at - 1]?.score)) return undefined
  return byScores(Object.fromEntries(scoreboard.map(row => [seatOf(row, count), row?.score])), count)
}

/** Some games list all players as `winners`, in the order in which they have finished. @param {Ranking} ranking @param {number} count */
export function mayBeOrder(ranking, count) {
  const winners = ranking && 'winners' in ranking ? ranking.winners : []
  return count > 2 && winners.length === count && winners.some((seat, at) => seat !== at)
}

/** Reads what the options `winner` and `endIf` return. Their author knows what a list and `scores` mean here. @param {any} value @param {number} count @returns {Ranking} */
export function ownRankingOf(value, count) {
  if (Array.isArray(value)) return winnersOf(value, count)
  return value?.scores === undefined ? rankingOf(value, count) : (rankingOf(value, count) ?? byScores(value.scores, count))
}

/**
 * Returns what the rules' `end` returns, or nothing if the ranking is no result.
 * @param {Ranking} ranking
 * @param {{ count: number, isCooperative: boolean }} table
 */
export function endOf(ranking, { count, isCooperative }) {
  const draw = { winner: null, reason: 'draw' }
  if (!ranking) return ranking === null ? draw : undefined
  const winners = 'winners' in ranking ? ranking.winners : [...ranking.places.keys()].filter(seat => ranking.places[seat] === 1)
  if (isCooperative || count === 1) return 'winners' in ranking ? { winners, reason: 'finished' } : undefined
  if (winners.length === 0 || winners.length === count) return draw
  return { ...(count === 2 ? { winner: winners[0] } : ranking), reason: 'finished' }
}
