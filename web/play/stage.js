// Shows each battle with the game that it started with: in the arena of the built-in game, or at the table.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { BattleRow, Game } from './game.js' */

import { pause } from '../web/client/util.js'
import { show } from '../web/dom.js'
import * as arena from './battle.js'
import { at } from './dom.js'
import { fetchGame, loadLook, usesArena } from './game.js'
import * as table from './table.js'
import { drawVersus } from './versus.js'

/** The waits before asking again for a battle's game. The node may not have heard of the battle yet. */
const RETRY_MS = { first: 300, later: 2_000 }

/**
 * @typedef {object} Shown
 * @property {typeof arena | typeof table} board
 * @property {Status<any>} status
 * @property {BattleRow} [row] Absent while the battle's game is not known.
 * @property {boolean} [isFetching]
 * @property {Game} game The version that it is played with.
 */

/** @type {Shown | undefined} */
let shown
/** A battle that the server no longer describes, with its game. @type {{ row: BattleRow, game: Game } | undefined} */
let expected

/** @param {BattleRow} row @param {Game} game */
export const expectBattle = (row, game) => void (expected = { row, game })

/** Counts the clocks down; called several times in a second. */
export function tick() {
  if (!shown) return
  drawVersus(shown.status)
  shown.board.tick()
}

/** Draws the battle again, in the language that was chosen. */
export const rewrite = () => shown?.board.rewrite()

/** The rule set of the battle that is shown. */
export const shownRuleSet = () => shown?.row?.ruleSetId

/** The game of the battle that is shown. */
export const shownGame = () => shown?.game

/** @param {BattleClient<any>} client @param {Status<any>} status @param {Game} game @param {BattleRow} [row] */
function begin(client, status, game, row) {
  loadLook(game)
  const next = { board: usesArena(game) ? arena : table, status, row, game }
  Object.assign(at('battle').dataset, { kind: next.board === arena ? 'arena' : 'table', role: status.battle?.role })
  for (const id of ['log', 'choices', 'actions', 'refusal']) show(at(id))
  at('battle').className = ''
  at('end').hidden = at('hint').hidden = true
  at('news').hidden = false
  next.board.begin(client)
  return next
}

/** @param {Shown} battle @param {Status<any>} status */
function update(battle, status) {
  battle.status = status
  // A player who was not there at the end has no board until the final one has arrived.
  at('board').hidden = Boolean(status.result) && status.view === undefined
  battle.board.update(status)
}

/** Asks for the game of a battle until a node answers, and then shows the battle with it. @param {BattleClient<any>} client @param {Shown} battle @param {string} id */
async function catchUp(client, battle, id) {
  battle.isFetching = true
  while (shown === battle && !battle.status.result) {
    const game = await fetchGame({ battle: id })
    if (game && shown === battle) return update((shown = begin(client, battle.status, game, game.battles[0])), battle.status)
    await pause(RETRY_MS.later)
  }
}

/**
 * Shows the battle of a status. Calls must not overlap.
 * @param {BattleClient<any>} client
 * @param {Status<any>} status
 * @param {(id?: string) => Promise<Game>} gameWith
 */
export async function stage(client, status, gameWith) {
  const { battle } = status
  if (!battle) return void (shown = undefined)
  const before = shown?.status.battle
  if (expected && expected.row.id === battle.id && before?.id !== battle.id) shown = begin(client, status, expected.game, expected.row)
  else if (!shown || before?.role !== battle.role || (before.id ?? battle.id) !== battle.id) {
    const { id } = battle
    const own = id && ((await fetchGame({ battle: id })) ?? (await pause(RETRY_MS.first).then(() => fetchGame({ battle: id }))))
    const game = own || (await gameWith(status.game))
    // The active look may be of another version, and misread this battle.
    shown = own ? begin(client, status, own, own.battles[0]) : begin(client, status, id ? { ...game, look: null } : game)
  }
  update(shown, status)
  if (!shown.row && !shown.isFetching && battle.id) catchUp(client, shown, battle.id)
}
