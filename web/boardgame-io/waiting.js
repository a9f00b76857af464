// Decides whose clocks run. boardgame.io says who may move, but not whom the game waits for.
//
// Everybody sees the clocks, so a guess uses only `ctx`. A player never loses on time because of a guess.

/** @import { Ctx } from 'boardgame.io' */

/** The names of stages in which a player probably only waits. */
export const WAITING = /^(idle|wait|watch|spectat|observ|inactive|chat|done|finished|(not|off).*turn)/i

/**
 * @typedef {object} Waiting
 * @property {string[]} awaited The players whose clocks run. It is empty once every guess has been wrong.
 * @property {boolean} isCertain Whether the game is known to wait for them.
 * @property {string[]} able The players whom the game may be waiting for.
 * @property {string[]} likely Those of them who are tried first.
 * @property {Record<string, string>} rested The situation in which each player has last run out of time.
 * @property {string[]} stalled Those who have run out of time since the last action.
 */

/** @param {Ctx} ctx @param {string} playerID */
export const situationOf = ({ turn, phase, activePlayers }, playerID) =>
  JSON.stringify([turn, phase, activePlayers?.[playerID], playerID in (activePlayers ?? {})])

/** @param {Omit<Waiting, 'awaited'>} waiting @returns {Waiting} */
function withAwaited(waiting) {
  const { able, likely, rested, stalled } = waiting
  const first = likely.filter(playerID => !(playerID in rested))
  return { ...waiting, awaited: first.length > 0 ? first : able.filter(playerID => !stalled.includes(playerID)) }
}

/** The game waits for these players. @param {string[]} awaited @returns {Waiting} */
export const certainly = awaited => ({ awaited, isCertain: true, able: awaited, likely: awaited, rested: {}, stalled: [] })

/**
 * Guesses after an action.
 * @param {Ctx} ctx
 * @param {Record<string, string[]>} moves The moves that each active player has.
 * @param {Waiting['rested']} rested Without the player who has acted.
 */
export function guess(ctx, moves, rested) {
  const busy = Object.keys(moves).filter(playerID => moves[playerID].length > 0)
  if (busy.length === 1) return certainly(busy)
  const able = busy.length > 0 ? busy : Object.keys(moves)
  const canDoLess = (/** @type {string[]} */ own) =>
    Object.values(moves).some(other => other.length > own.length && own.every(name => other.includes(name)))
  const likely = able.filter(playerID => !WAITING.test(ctx.activePlayers?.[playerID] ?? '') && !canDoLess(moves[playerID]))
  const unchanged = Object.entries(rested).filter(([playerID, situation]) => situation === situationOf(ctx, playerID))
  return withAwaited({ isCertain: false, able, likely, rested: Object.fromEntries(unchanged), stalled: [] })
}

/** Guesses again, because this player's time has run out. @param {Waiting} waiting @param {Ctx} ctx @param {string} playerID */
export const without = (waiting, ctx, playerID) =>
  withAwaited({
    ...waiting,
    rested: { ...waiting.rested, [playerID]: situationOf(ctx, playerID) },
    stalled: [...waiting.stalled, playerID],
  })
