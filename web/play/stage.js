// Shows each battle with the game that it started with: in the arena of the built-in game, or at the table.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Game, Player } from './game.js' */

import * as arena from './battle.js'
import { at } from './dom.js'
import { fetchGame, usesArena, loadLook } from './game.js'
import * as table from './table.js'
import { drawVersus } from './versus.js'

/** @type {{ board: typeof arena | typeof table, status: Status<any>, players: Player[] } | undefined} */
let shown

/** Counts the clocks down; called several times in a second. */
export function tick() {
  if (!shown) return
  drawVersus(shown.status, at('battle').classList.contains('plain'))
  shown.board.tick()
}

/** Draws the battle again, in the language that was chosen. */
export const rewrite = () => shown?.board.rewrite()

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
    const own = battle.id === undefined || (status.result && !status.isCorrespondence) ? undefined : await fetchGame(battle.id)
    const game = own ?? (await activeGame())
    loadLook(game)
    shown = { board: usesArena(game) ? arena : table, status, players: own?.battles[0].players ?? [] }
    Object.assign(at('battle').dataset, { kind: shown.board === arena ? 'arena' : 'table', role: battle.role })
    for (const id of ['log', 'choices', 'refusal']) at(id).replaceChildren()
    at('battle').className = ''
    at('end').hidden = at('hint').hidden = true
    at('news').hidden = false
    shown.board.begin(client)
  }
  // A node of version 0.3.0 does not name the players.
  const { players } = shown
  const seat = /** @type {0 | 1 | -1} */ (players.findIndex(({ id }) => id === client.playerId))
  shown.status = status.players.length > 0 ? status : { ...status, players, seat: seat === -1 ? undefined : seat }
  shown.board.update(shown.status)
}
