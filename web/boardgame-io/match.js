// Runs a game with boardgame.io's own reducer, and makes the checks that its server makes before the reducer.
//
// The reducer and some games change their arguments, so they only ever get copies. A match is never mutated, and is
// plain JSON.

/** @import { Ctx, Game, LogEntry } from 'boardgame.io' */
/** @import { Action } from './index.js' */

import { CreateGameReducer, getFilterPlayerView, InitializeGame, ProcessGameConfig } from 'boardgame.io/internal'

import { withIds } from './ids.js'
import { pack, unpack } from './pack.js'
import { secretSeed } from './random.js'

/** @typedef {{ G: any, ctx: Ctx, plugins: Record<string, { data: any }> }} Position */
/** @typedef {{ position: string, playerID?: string, moveType?: string }} Undo */
/** @typedef {{ position: string, lastId: number, _stateID: number, _undo: Undo[], _redo: Undo[] }} Match The positions are packed. */

export const PLAYERS = ['0', '1']
/** Moves that can be undone in a row. Each keeps a copy of G. */
const UNDO_MAX = 20

const TYPES = { moves: 'MAKE_MOVE', events: 'GAME_EVENT', plugins: 'PLUGIN', undo: 'UNDO', redo: 'REDO' }
const NOT_ALLOWED = 'That move is not allowed.'
const NOT_NOW = 'That move is not available now.'

/** A move that the game rejects. Its message is for the player. */
export class Refusal extends Error {}

/** Packs a position, without the plugins' APIs. @param {Position} position */
const packed = ({ G, ctx, plugins }) =>
  pack({ G, ctx, plugins: Object.fromEntries(Object.entries(plugins).map(([name, { data }]) => [name, { data }])) })

/** Returns a copy of a position. @param {{ position: string }} match @returns {Position} */
export const positionOf = ({ position }) => unpack(position)

export class Engine {
  /** @param {Game<any, any>} game */
  constructor(game) {
    this.game = ProcessGameConfig(game)
    this.reduce = CreateGameReducer({ game: this.game })
    this.filter = getFilterPlayerView(this.game)
    const { moveNames, flow, plugins = [], events, disableUndo } = this.game
    // With `endGame`, a player names the winner of a rated battle, so the game has to ask for it.
    const eventNames = flow.enabledEventNames.filter(name => name !== 'endGame' || events?.endGame === true)
    /** All that a player may ever send. */
    this.actions = [
      ...moveNames.map(name => `moves.${name}`),
      ...eventNames.map(name => `events.${name}`),
      ...plugins.filter(({ action }) => action).map(({ name }) => `plugins.${name}`),
      ...(disableUndo ? [] : ['undo', 'redo']),
    ]
  }

  /** @param {unknown} setupData @returns {Match} */
  start(setupData) {
    const problem = this.game.validateSetupData?.(setupData, 2)
    if (problem !== undefined)
      throw new Error(
        `the game rejects its setupData: ${problem}. Set [settings.setupData] in the rule set, or pass setupData to toRules()`,
      )
    // The default seed is the time, which a player could guess.
    const game = { ...this.game, seed: this.game.seed ?? secretSeed() }
    return this.#keep(...withIds(0, () => InitializeGame({ game, numPlayers: 2, setupData: unpack(pack([setupData]))[0] })))
  }

  /** @param {Position} match @param {string} playerID */
  isActive({ G, ctx }, playerID) {
    return ctx.gameover === undefined && this.game.flow.isPlayerActive(G, ctx, playerID)
  }

  /** @param {Position} match @param {string} playerID */
  hasMoves({ ctx }, playerID) {
    return this.game.moveNames.some(name => this.game.flow.getMove(ctx, name, playerID))
  }

  /**
   * Returns the match after an action, and the new entries of its log. Throws a `Refusal`, or whatever the game throws.
   * @param {Match} match
   * @param {string} playerID
   * @param {Action} choice
   * @returns {{ match: Match, entries: LogEntry[] }}
   */
  play(match, playerID, { action, args }) {
    const position = positionOf(match)
    if (!this.actions.includes(action) || !this.isActive(position, playerID)) throw new Refusal(NOT_NOW)
    const [kind, name = null] = /** @type {[keyof typeof TYPES, string?]} */ (action.split(/\.(.*)/s))
    if (kind === 'moves' && !this.game.flow.getMove(position.ctx, String(name), playerID)) throw new Refusal(NOT_NOW)
    if (name === null && Object.keys(position.ctx.activePlayers ?? {}).length > 1)
      throw new Refusal(`You cannot ${kind} while both players may move.`)
    const payload = { type: name, args: name === null ? null : argumentsOf(args), playerID }
    // The reducer reads only the position that it restores.
    const restored = kind === 'undo' ? match._undo.at(-2) : kind === 'redo' && match._redo[0]
    const opened = (/** @type {Undo} */ entry) => (entry === restored ? { ...entry, ...positionOf(entry) } : entry)
    const state = { ...position, _stateID: match._stateID, _undo: match._undo.map(opened), _redo: match._redo.map(opened) }
    const [next, lastId] = withIds(match.lastId, () =>
      this.reduce(/** @type {any} */ (state), /** @type {any} */ ({ type: TYPES[kind], payload })),
    )
    if (next.transients?.error) throw new Refusal(name === null ? `There is nothing that you can ${kind}.` : NOT_ALLOWED)
    return { match: this.#keep(next, lastId), entries: JSON.parse(JSON.stringify(next.deltalog ?? [])) }
  }

  /**
   * Returns what boardgame.io would send to a player, or with `null` to a spectator.
   * @param {Match} match
   * @param {LogEntry[]} deltalog
   * @param {string | null} playerID
   */
  view(match, deltalog, playerID) {
    const { _stateID } = match
    const { args } = this.filter(playerID, {
      type: 'update',
      args: ['', { ...positionOf(match), _stateID, _undo: [], _redo: [], deltalog }],
    })
    const [, { G, ctx, plugins }, log] = /** @type {[string, Position, LogEntry[]]} */ (args)
    return { G, ctx, plugins, _stateID, log }
  }

  /** Turns the reducer's result into a match. @param {import('boardgame.io').State} state @param {number} lastId @returns {Match} */
  #keep(state, lastId) {
    const position = packed(state)
    if (state.ctx.gameover === undefined && !PLAYERS.some(playerID => this.isActive(state, playerID))) {
      const active = Object.keys(state.ctx.activePlayers ?? { [state.ctx.currentPlayer]: true })
      throw new Error(`the game waits for the players ${JSON.stringify(active)}, but a battle has only "0" and "1"`)
    }
    // The reducer adds only the current position to its history.
    const kept = (/** @type {Partial<Undo>} */ entry) => ({
      position: entry.position ?? position,
      playerID: entry.playerID,
      moveType: entry.moveType,
    })
    return { position, lastId, _stateID: state._stateID, _undo: state._undo.slice(-UNDO_MAX - 1).map(kept), _redo: state._redo.map(kept) }
  }
}

/** @param {string} text */
function argumentsOf(text) {
  let args
  try {
    args = JSON.parse(text)
  } catch {}
  if (!Array.isArray(args)) throw new Refusal('The arguments must be a list in JSON, such as [3, "a"].')
  // `G.hands[name].size = 0` would change every object, also in the other battles of this interpreter.
  if (JSON.stringify(args).includes('"__proto__"')) throw new Refusal(NOT_ALLOWED)
  return args
}
