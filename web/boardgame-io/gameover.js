// Finds the winner in `ctx.gameover`, which boardgame.io leaves to each game.

/** @typedef {0 | 1 | null | undefined} Winner A seat, `null` for a draw, or `undefined` if the value does not say. */

/** Reads a player's ID, a list of them, or a word for a draw. @param {unknown} value @returns {Winner} */
export function seatOf(value) {
  if (value === '0' || value === 0) return 0
  if (value === '1' || value === 1) return 1
  if (value === null || (typeof value === 'string' && /^(draw|tie)$/i.test(value))) return null
  if (!Array.isArray(value)) return undefined
  const seats = [...new Set(value.map(seatOf))]
  if (seats.includes(undefined)) return undefined
  return seats.length === 1 ? seats[0] : null
}

/** @param {any} gameover @returns {Winner} */
export function winnerOf(gameover) {
  // That is `endGame()` without a result.
  if (gameover === true) return null
  if (typeof gameover !== 'object' || gameover === null || Array.isArray(gameover)) return seatOf(gameover)
  const { draw, tie, winner, winners, loser, scoreboard } = gameover
  if (draw === true || tie === true) return null
  if (winner !== undefined) return seatOf(winner)
  if (winners !== undefined) return seatOf(winners)
  if (loser !== undefined) {
    const seat = seatOf(loser)
    return seat === 0 ? 1 : seat === 1 ? 0 : seat
  }
  // Only a list in descending order shows that more is better.
  const [first, second] = Array.isArray(scoreboard) ? scoreboard : []
  if (!(first?.score >= second?.score)) return undefined
  return first.score === second.score ? null : seatOf(first.playerID)
}
