// What the server says about the game, and the game's look.

import { withTimeout } from '../web/client/rest.js'
import { Look } from '../web/game/look.js'
import { at } from './dom.js'

/** @import { Json } from '../web/game/json.js' */
/** @import { Species } from './pack.js' */

/** @typedef {{id: string, name: string}} Player */
/**
 * @typedef {object} Game
 * @property {string} id
 * @property {string} digest
 * @property {string} wire
 * @property {Json[]} teams
 * @property {Species[]} [species] Only for the built-in engine.
 * @property {string | null} [look]
 * @property {boolean} [hasAssets]
 * @property {{id: string, name: string, isDefault: boolean, isBuiltIn: boolean, isCorrespondence?: boolean}[]} ruleSets
 * @property {boolean} [hasGuests]
 * @property {{id: string, players: Player[]}[]} battles
 */

const REQUEST_MS = 10_000

/** The last response. @type {Game | undefined} */
let latest
/** The look that is loaded. It is kept, because the node that served it may die. @type {Look | undefined} */
export let look
/** What the look asks for. */
export const listeners = { choose: /** @type {(choice: Json, turn: number) => Promise<boolean>} */ (async () => false), changed: () => {} }

/** Requests the active game, or that of one battle; undefined if this node cannot tell now. @param {string} [battle] */
export async function fetchGame(battle) {
  const known = latest
  const query = new URLSearchParams({ ...(battle && { battle }), ...(known && { known: known.digest }) })
  try {
    /** @type {Game | undefined} */
    const game = await withTimeout(REQUEST_MS, signal =>
      fetch(`api/game?${query}`, { signal }).then(response => (response.ok ? response.json() : undefined)),
    )
    if (!game) return undefined
    return (latest = game.digest === known?.digest ? { ...game, look: known.look } : game)
  } catch {
    return undefined
  }
}

/** Loads this game's look, unless it is loaded. @param {Game} game */
export function loadLook({ look: code, hasAssets, digest, teams, id }) {
  const assetsOf = code && hasAssets ? digest : undefined
  if ((code ?? undefined) === look?.code && assetsOf === look?.assetsOf) return
  look?.remove()
  look = code
    ? new Look(
        at('look'),
        { code, assetsOf, teams, title: id },
        { choose: (choice, turn) => listeners.choose(choice, turn), changed: () => listeners.changed() },
      )
    : undefined
}

/** Whether the game is shown in the arena of the built-in game. @param {Game} game */
export const usesArena = game => game.wire === 'battle' && !game.look

/** Whether the page supplies the creatures. @param {Game} game */
export const usesCreatures = game => game.wire === 'battle' && game.teams.every(team => team === null)
