// What the page says about the link that it was opened with: who invites to what, or what has become of the game.

/** @import { BattleResult } from '../web/client/protocol.js' */
/** @import { BattleRow, Game, Player } from './game.js' */

import { h, show } from '../web/dom.js'
import { at } from './dom.js'
import { endOf, reasonOf, resultOf, withLeavers } from './end.js'
import { modeOf } from './game.js'
import { describeMode } from './lobby.js'
import { describeOptions } from './terms.js'
import { words } from './words.js'

/**
 * @typedef {object} Link The response of `api/link`.
 * @property {boolean} [isGone]
 * @property {Player | null} [host] Of a private room, or of an invitation that waits.
 * @property {string} [game]
 * @property {string} [ruleSetId]
 * @property {number} [seated]
 * @property {number} [seats]
 * @property {Player[]} [accepted] Who has accepted an invitation.
 * @property {Record<string, unknown> | null} [options]
 * @property {(BattleRow & { game?: string, canWatch: boolean, result: BattleResult | null }) | null} [battle] In a private room, the last one.
 */

/** Says how a battle has ended, if it has. @param {NonNullable<Link['battle']>} battle @param {string} me */
function describeResult({ result, players }, me) {
  return result ? `${resultOf(endOf(result), me, players)} · ${reasonOf(endOf(result), me, withLeavers(players, result))}` : ''
}

/** @param {Link | undefined} link */
export const isFull = link => (link?.seated ?? 0) >= (link?.seats ?? 2)

/** @param {Link | undefined} link @param {boolean} isInvited @param {Game | undefined} game @param {string} me @param {(battle: string) => void} watch */
export function drawLink(link, isInvited, game, me, watch) {
  const say = words()
  const { host, battle, seated = 0, seats = 2, options, accepted = [] } = link ?? {}
  const ruleSet = game?.ruleSets.find(({ id }) => id === (link?.ruleSetId ?? battle?.ruleSetId))
  const names = battle?.players.map(({ name }) => name).join(' – ') ?? ''
  const result = battle && describeResult(battle, me)
  const invitation = isFull(link) ? say.noSeat(seats) : host ? say.invites(host.name) : say.invited
  const heading = isInvited ? invitation : battle && (result ? names : say.arePlaying(names))
  const lines = [
    // A battle may have had other clocks than its mode has now: the server's, a backend's, or an earlier version's.
    ruleSet && (link?.ruleSetId ? describeMode : modeOf)(ruleSet),
    isInvited && ruleSet && describeOptions(ruleSet, options),
    isInvited && battle && !result && say.arePlaying(names),
    result && (isInvited ? say.lastGame(result) : result),
    !isFull(link) && seats > 2 && say.seated(seated, seats),
    accepted.length > 0 && say.accepted(accepted.map(({ name }) => name).join(', ')),
  ]
  show(
    at('invited'),
    heading && h('h2', null, heading),
    lines.map(line => line && h('p', null, line)),
    !isInvited && battle?.canWatch && h('button', { type: 'button', class: 'first', onclick: () => watch(battle.id) }, say.watch),
    !isInvited && !result && battle?.players.every(({ id }) => id !== me) && h('p', { class: 'soft' }, say.notYourGame),
  )
}
