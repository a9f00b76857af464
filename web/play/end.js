// The end of a battle, in any game.

/** @import { End } from '../web/client/client.js' */
/** @import { BattleRow, Player } from './game.js' */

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

/** Says how a battle ended for this viewer. @param {End} how @param {string} me @param {Player[]} [players] */
export function resultOf({ winner, reason }, me, players = []) {
  const say = words()
  if (['missed', 'rules_failed', 'expired', 'aborted'].includes(reason)) return say.over
  if (winner === null) return reason === 'given_up' ? say.draw : say.drawn
  const isWatching = players.length > 0 && players.every(({ id }) => id !== me)
  if (isWatching) return say.winner(players.find(({ id }) => id === winner)?.name ?? '')
  return winner === me ? say.won : say.beaten
}

/** Says why, in a sentence. @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] Replaces a reason of the game's own. */
export function reasonOf({ winner, reason }, me, players, detail) {
  const say = words()
  const [victor, loser] = [players.find(({ id }) => id === winner), winner ? players.find(({ id }) => id !== winner) : undefined]
  const tooSlow = loser && (loser.id === me ? say.youWereSlow : say.tooSlow(loser.name))
  const reasons = new Map([
    ['surrender', loser && (loser.id === me ? say.youGaveUp : say.gaveUp(loser.name))],
    ['total_time_timeout', tooSlow],
    ['timeout', tooSlow],
    ['disconnect', loser && say.stayedAway(loser.name)],
    ['missed', say.missed],
    ['given_up', say.calledOff],
    ['aborted', say.calledOff],
    ['expired', say.expired],
    ['rules_failed', say.rulesFailed],
  ])
  const own = detail ?? (SILENT.includes(reason) ? '' : /^[a-z]\w+$/.test(reason) ? titleOf(reason).toLowerCase() : reason)
  return reasons.get(reason) ?? say.sentence(victor ? say.wins(victor.name) : say.isDrawn, own)
}

/** Resolves to a player's rating before and after a battle, if it has changed them. @param {BattleRow} battle @param {string} me */
export async function fetchRatingChange({ isRated, ruleSetId, reportId }, me) {
  if (!isRated || !ruleSetId) return undefined
  for (const wait of RATING_WAITS_MS) {
    await pause(wait)
    const history = await ratingHistory(SERVER, me, ruleSetId, { limit: 100 }).catch(() => [])
    const row = history.find(({ battle_id }) => battle_id === reportId)
    if (row) return { rating: row.elo_after, change: row.elo_after - row.elo_before }
  }
  return undefined
}

/** @param {End} how @param {string} me @param {Player[]} players @param {string} [detail] As for `reasonOf`. */
export function showEnd(how, me, players, detail) {
  const { winner } = how
  at('result').textContent = resultOf(how, me, players)
  at('reason').textContent = reasonOf(how, me, players, detail)
  at('news').hidden = true
  at('choices').replaceChildren()
  at('battle').dataset.result = winner === me ? 'won' : winner ? 'lost' : 'over'
  if (at('end').hidden) {
    at('end').hidden = false
    at('result').focus({ preventScroll: true })
  }
  at('log').scrollTop = at('log').scrollHeight
}
