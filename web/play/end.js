// The end of a battle, in any game.

/** @import { End } from '../web/client/client.js' */
/** @import { Player } from './game.js' */

import { at } from './dom.js'
import { words } from './words.js'

/** Says how a battle ended for this viewer. @param {End} how @param {string} me @param {Player[]} [players] */
export function resultOf({ winner, reason }, me, players = []) {
  const say = words()
  if (['missed', 'rules_failed', 'expired', 'aborted'].includes(reason)) return say.over
  if (winner === null) return say.draw
  const isWatching = players.length > 0 && players.every(({ id }) => id !== me)
  if (isWatching) return say.winner(players.find(({ id }) => id === winner)?.name ?? '')
  return winner === me ? say.won : say.beaten
}

/** @param {End} how @param {string} me @param {Player[]} players @param {string} otherwise Explains a reason of the game's own. */
export function showEnd(how, me, players, otherwise) {
  const say = words()
  const { winner, reason } = how
  const loser = players.find(({ id }) => id !== winner)
  const reasons = new Map([
    ['surrender', loser?.id === me ? say.youGaveUp : say.gaveUp(loser?.name ?? '')],
    ['total_time_timeout', say.tooSlow],
    ['disconnect', winner && loser ? say.stayedAway(loser.name) : otherwise],
    ['missed', say.missed],
    ['given_up', say.calledOff],
    ['expired', say.expired],
    ['rules_failed', say.rulesFailed],
  ])
  at('result').textContent = resultOf(how, me, players)
  at('reason').textContent = reasons.get(reason) ?? otherwise
  at('news').hidden = true
  at('choices').replaceChildren()
  at('battle').dataset.result = winner === me ? 'won' : winner ? 'lost' : 'over'
  if (at('end').hidden) {
    at('end').hidden = false
    at('result').focus({ preventScroll: at('battle').dataset.kind === 'arena' })
  }
  at('log').scrollTop = at('log').scrollHeight
}
