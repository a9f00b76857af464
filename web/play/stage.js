// Shows each battle with the game that it started with: in the arena of the built-in game, or at the table.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { BattleRow, Game } from './game.js' */

import { pause } from '../web/client/util.js'
import { show } from '../web/dom.js'
import * as arena from './battle.js'
import { at } from './dom.js'
import { fetchRatingChange } from './end.js'
import { fetchGame, loadLook, usesArena } from './game.js'
import * as table from './table.js'
import { drawVersus } from './versus.js'
import { words } from './words.js'

/** The waits before asking again for a battle's game. The node may not have heard of the battle yet. */
const RETRY_MS = { first: 300, later: 2_000 }

/**
 * @typedef {object} Shown
 * @property {typeof arena | typeof table} board
 * @property {Status<any>} status
 * @property {BattleRow} [row] Absent while the battle's game is not known.
 * @property {boolean} [isFetching]
 * @property {boolean} [asksForRating]
 * @property {{rating: number, change: number}} [rated]
 */

/** @type {Shown | undefined} */
let shown

/** Counts the clocks down; called several times in a second. */
export function tick() {
  if (!shown) return
  const { status, rated, board } = shown
  drawVersus(status)
  show(at('rating'), rated && words().newRating(rated.rating, rated.change < 0 ? `−${-rated.change}` : `+${rated.change}`))
  board.tick()
}

/** Draws the battle again, in the language that was chosen. */
export const rewrite = () => shown?.board.rewrite()

/** The rule set of the battle that is shown. */
export const shownRuleSet = () => shown?.row?.ruleSetId

/** @param {BattleClient<any>} client @param {Status<any>} status @param {Game} game @param {BattleRow} [row] */
function begin(client, status, game, row) {
  loadLook(game)
  const next = { board: usesArena(game) ? arena : table, status, row }
  Object.assign(at('battle').dataset, { kind: next.board === arena ? 'arena' : 'table', role: status.battle?.role })
  for (const id of ['log', 'choices', 'actions', 'refusal']) at(id).replaceChildren()
  at('battle').className = ''
  at('end').hidden = at('hint').hidden = true
  at('news').hidden = false
  next.board.begin(client)
  return next
}

/** @param {BattleClient<any>} client @param {Shown} battle @param {Status<any>} status */
function update(client, battle, status) {
  battle.status = status
  battle.board.update(status)
  if (!status.result || !battle.row || battle.asksForRating || status.battle?.role !== 'player') return
  battle.asksForRating = true
  fetchRatingChange(battle.row, client).then(rated => (battle.rated = rated))
}

/** Asks for the game of a battle until a node answers, and then shows the battle with it. @param {BattleClient<any>} client @param {Shown} battle @param {string} id */
async function catchUp(client, battle, id) {
  battle.isFetching = true
  while (shown === battle && !battle.status.result) {
    const game = await fetchGame(id)
    if (game && shown === battle) return update(client, (shown = begin(client, battle.status, game, game.battles[0])), battle.status)
    await pause(RETRY_MS.later)
  }
}

/**
 * Shows the battle of a status. Calls must not overlap.
 * @param {BattleClient<any>} client
 * @param {Status<any>} status
 * @param {() => Promise<Game>} activeGame
 */
export async function stage(client, status, activeGame) {
  const { battle } = status
  if (!battle) return void (shown = undefined)
  const before = shown?.status.battle
  if (!shown || before?.role !== battle.role || (before.id ?? battle.id) !== battle.id) {
    const { id } = battle
    const own = id && ((await fetchGame(id)) ?? (await pause(RETRY_MS.first).then(() => fetchGame(id))))
    const game = own || (await activeGame())
    // The active look may be of another version, and misread this battle.
    shown = own ? begin(client, status, own, own.battles[0]) : begin(client, status, id ? { ...game, look: null } : game)
  }
  update(client, shown, status)
  if (!shown.row && !shown.isFetching && battle.id) catchUp(client, shown, battle.id)
}
