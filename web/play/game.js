// What the server says about the game, and the game's look.

import { Look } from '../web/game/look.js'
import { at } from './dom.js'
import { ask, askLook, nodes } from './server.js'
import { profile } from './storage.js'
import { words } from './words.js'

/** @import { Schema } from '../web/game/form.js' */
/** @import { Json } from '../web/game/json.js' */
/** @import { Species } from './pack.js' */

/** @typedef {{id: string, name: string}} Player */
/** @typedef {{id: string, players: Player[], ruleSetId?: string | null, reportId?: string, isRated?: boolean}} BattleRow */
/**
 * @typedef {object} RuleSet
 * @property {string} id
 * @property {string} name
 * @property {boolean} isDefault
 * @property {boolean} isBuiltIn
 * @property {boolean} [isCorrespondence]
 * @property {{turn: number, total: number, increment: number}} [clocks] In seconds; 0 for none.
 * @property {{min: number, max: number}} seats
 * @property {Record<string, Schema>} [options] What the host of a private battle may set.
 */
/**
 * @typedef {object} Game
 * @property {string} id What requests call it.
 * @property {string} name Its pack's id.
 * @property {{id: string, name: string}[]} games All that the server offers.
 * @property {string} digest
 * @property {string} wire
 * @property {Json[]} teams
 * @property {Species[]} [species] Only for the built-in engine.
 * @property {boolean} [hasLook]
 * @property {string | null} [look] Its code, once that has been fetched.
 * @property {boolean} [hasAssets]
 * @property {RuleSet[]} ruleSets
 * @property {boolean} [hasGuests]
 * @property {boolean} [hasBots] False if they would find no move.
 * @property {BattleRow[]} battles
 */

/** The last game that had a look. @type {Game | undefined} */
let latest
/** The look that is loaded. @type {Look | undefined} */
export let look
/** The game that it was loaded for. @type {Game | undefined} */
let loadedFor
/** What the look asks for. */
export const listeners = {
  choose: /** @type {(choice: Json, turn: number) => Promise<boolean>} */ (async () => false),
  chat: (/** @type {string} */ _text) => {},
  changed: () => {},
}

/**
 * Requests a game, that of a battle, or else the default one; undefined if there is none, or no node can tell now.
 * @param {{ game: string } | { battle: string }} [which]
 */
export async function fetchGame(which) {
  /** @type {Game | undefined} */
  const game = await ask('game', which ?? {})
  if (!game?.hasLook) return game
  const code = game.digest === latest?.digest ? latest.look : await askLook(game.digest)
  return code === undefined ? undefined : (latest = { ...game, look: code })
}

/** The look reports no failed request from its style sheet or a worker, and the socket may be on another node than its assets. */
export function checkLookNode() {
  if (!document.hidden && nodes.connected()?.replace(/\/?$/, '/') !== nodes.alive) look?.followNode()
}

async function findNode() {
  await ask('game', {})
  return nodes.alive
}

/** Loads this game's look, unless it is loaded. @param {Game} game */
export function loadLook(game) {
  const { look: code, hasAssets, digest, teams, name } = game
  const isSameGame = name === loadedFor?.name
  loadedFor = game
  const assetsOf = code && hasAssets ? digest : undefined
  if (isSameGame && (code ?? undefined) === look?.code && assetsOf === look?.assetsOf) return
  look?.remove()
  look = code
    ? new Look(
        at('look'),
        { code, assetsOf, teams, title: name },
        {
          choose: (choice, turn) => listeners.choose(choice, turn),
          sendPostBattleChat: text => listeners.chat(text),
          changed: () => listeners.changed(),
          findNode,
          scales: true,
          storage: { get: () => profile.get(`look.${name}`), set: json => profile.set(`look.${name}`, json) },
        },
      )
    : undefined
}

/** What a game's look says about it, if that is loaded. @param {Game} game */
export const aboutOf = ({ name }) => (name === loadedFor?.name ? look?.about : undefined)

/** Whether the game is shown in the arena of the built-in game. @param {Game} game */
export const usesArena = game => game.wire === 'battle' && !game.look

/** Whether the page supplies the creatures. @param {Game} game */
export const usesCreatures = game => game.wire === 'battle' && game.teams.every(team => team === null)

/** @param {RuleSet} ruleSet */
export const modeOf = ({ id, name, isBuiltIn }) => (isBuiltIn ? (id.startsWith('casual') ? words().casual : words().competitive) : name)
