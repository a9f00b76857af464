// Runs a game with boardgame.io's own reducer, and makes the checks that its server makes before the reducer.
//
// The reducer and some games change their arguments, so they only ever get copies. A match is never mutated, and is
// plain JSON.

/** @import { Ctx, Game, LogEntry } from 'boardgame.io' */
/** @import { Calls } from './calls.js' */
/** @import { Action } from './index.js' */

import { CreateGameReducer, InitializeGame, ProcessGameConfig } from 'boardgame.io/internal'

import { hasChangedConstants } from './constants.js'
import { countMathDraws } from './draws.js'
import { withIds } from './ids.js'
import { copyOf, pack, unpack } from './pack.js'
import { secretSeed } from './random.js'
import { changesSight, hiddenOf, watcherOf } from './reveals.js'
import { TAKES_CONTEXT } from './version.js'

/** @typedef {{ G: any, ctx: Ctx, plugins: Record<string, { data: any }> }} Position */
/** @typedef {{ position: string, playerID?: string, moveType?: string, made?: string, isFinal?: boolean }} Undo An empty position is the match's own. `made` is the reducer's action in JSON. */
/** @typedef {{ position: string, lastId: number, _stateID: number, _undo: Undo[], _redo: Undo[] }} Match The positions are packed. */

/** Moves that can be undone in a row. Each keeps a copy of G. */
const UNDO_MAX = 20

const TYPES = { moves: 'MAKE_MOVE', events: 'GAME_EVENT', plugins: 'PLUGIN', undo: 'UNDO', redo: 'REDO' }
const NOT_ALLOWED = 'That move is not allowed.'
const NOT_NOW = 'That move is not available now.'
const REVEALED = 'You cannot undo a move that has shown you something hidden or random.'
const OUTDATED = 'The game changed before your move arrived. Look again.'

/** A move that the game rejects. Its message is for the player. */
export class Refusal extends Error {}

/** Packs a position, without the plugins' APIs. @param {Position} position */
const packed = ({ G, ctx, plugins }) =>
  pack({ G, ctx, plugins: Object.fromEntries(Object.entries(plugins).map(([name, { data }]) => [name, { data }])) })

/** Returns a copy of a position. @param {{ position: string }} match @returns {Position} */
export const positionOf = ({ position }) => unpack(position)

/** Returns a match with a changed position. @param {Match} match @param {(position: Position) => void} change @returns {Match} */
export function edited(match, change) {
  const position = positionOf(match)
  change(position)
  return { ...match, position: packed(position) }
}

/** Returns a text that changes with each random number. @param {Position} position */
const drawsOf = ({ plugins }) => JSON.stringify([countMathDraws(), plugins.random?.data])

/** @param {{ numPlayers: number }} ctx */
export const playersOf = ({ numPlayers }) => Array.from({ length: numPlayers }, (_, seat) => String(seat))

export class Engine {
  /** The last view. Without secrets, it is the same for every viewer. */
  #shown = { position: '', json: '' }

  #boardCalls
  #usesHidden
  #shownRandom

  /** @param {Game<any, any>} game @param {Calls} boardCalls @param {object} [shownRandom] What viewers get in place of the seed. */
  constructor(game, boardCalls, shownRandom) {
    this.#shownRandom = { data: shownRandom }
    /** Whether some viewers may see less than others. */
    this.hasSecrets = [game, ...(game.plugins ?? [])].some(({ playerView }) => playerView !== undefined)
    const isEnabled = (/** @type {string} */ action) =>
      action.startsWith('events.') ? Reflect.get(game.events ?? {}, action.slice('events.'.length)) === true : game.disableUndo === false
    const isOffered = (/** @type {string} */ action) => isEnabled(action) || action in boardCalls
    this.#boardCalls = new Map(Object.entries(boardCalls).filter(([action]) => !isEnabled(action)))
    this.#usesHidden = this.hasSecrets && isOffered('undo') ? watcherOf(game) : undefined
    // This adds defaults to its argument.
    this.game = ProcessGameConfig({ ...game })
    this.reduce = CreateGameReducer({ game: this.game })

    const { moveNames, flow, plugins = [], events, disableUndo } = this.game
    // With `endGame`, a player names the winner of a rated battle, so the game has to ask for it.
    const eventNames = flow.enabledEventNames.filter(
      name => name !== 'endGame' || events?.endGame === true || 'events.endGame' in boardCalls,
    )
    /** The events that the game has not turned off. The server's own moves may use them. */
    this.events = eventNames.map(name => `events.${name}`)
    /** All that a player may send at will. */
    this.actions = [
      ...moveNames.map(name => `moves.${name}`),
      ...this.events.filter(isOffered),
      ...plugins.filter(({ action }) => action).map(({ name }) => `plugins.${name}`),
      ...(disableUndo ? [] : ['undo', 'redo'].filter(isOffered)),
    ]
  }

  /** Whether the game or its board offers an action with these arguments. @param {Action} choice */
  offers({ action, args }) {
    const lists = this.#boardCalls.get(action) ?? true
    return this.actions.includes(action) && (lists === true || lists.includes(JSON.stringify(argumentsOf(args))))
  }

  /** @param {number} numPlayers @param {unknown} setupData @returns {Match} */
  start(numPlayers, setupData) {
    const problem = this.game.validateSetupData?.(setupData, numPlayers)
    if (problem !== undefined)
      throw new Error(
        `the game rejects its setupData: ${problem}. Set [settings.setupData] in the rule set, or pass setupData to toRules()`,
      )
    // A game may return a constant of its module, which the reducer would freeze for all later battles.
    const setup = (/** @type {any[]} */ ...args) => copyOf(Reflect.apply(/** @type {any} */ (this.game.setup), this.game, args))
    // The default seed is the time, which a player could guess.
    const game = { ...this.game, setup, seed: this.game.seed ?? secretSeed() }
    return this.#keep(...withIds(0, () => InitializeGame({ game, numPlayers, setupData: copyOf(setupData) })))
  }

  /** @param {Position} match @param {string} playerID */
  isActive({ G, ctx }, playerID) {
    return ctx.gameover === undefined && this.game.flow.isPlayerActive(G, ctx, playerID)
  }

  /** @param {Position} match @param {string} playerID */
  movesOf({ ctx }, playerID) {
    return this.game.moveNames.filter(name => this.game.flow.getMove(ctx, name, playerID))
  }

  /**
   * Returns the match after an action, and the new entries of its log. Throws a `Refusal`, or whatever the game throws.
   * @param {Match} match
   * @param {string} playerID
   * @param {Action} choice
   * @param {boolean} [isOffered] Whether the sender may use the action.
   * @returns {{ match: Match, entries: LogEntry[], gameover?: unknown }}
   */
  play(match, playerID, choice, isOffered = this.offers(choice)) {
    const { action, args, stateID = match._stateID } = choice
    const position = positionOf(match)
    if (!isOffered || !this.isActive(position, playerID)) throw new Refusal(NOT_NOW)
    const [kind, name = null] = /** @type {[keyof typeof TYPES, string?]} */ (action.split(/\.(.*)/s))
    /** @type {any} */
    const move = kind === 'moves' && this.game.flow.getMove(position.ctx, String(name), playerID)
    if (stateID < match._stateID && !move?.ignoreStaleStateID) throw new Refusal(OUTDATED)
    if (kind === 'moves' && !move) throw new Refusal(NOT_NOW)
    const { activePlayers } = position.ctx
    if (name === null && Object.keys(activePlayers ?? {}).length > 1) throw new Refusal(`You cannot ${kind} while others may move.`)
    const nothing = () => new Refusal(`There is nothing that you can ${kind}.`)
    // The reducers before 0.42 do not know who has made a move.
    if (name === null && activePlayers && (kind === 'undo' ? match._undo.at(-1) : match._redo[0])?.playerID !== playerID) throw nothing()
    const payload = { type: name, args: name === null ? null : argumentsOf(args), playerID }
    // The reducer reads only the position that it restores.
    const restored = kind === 'undo' ? match._undo.at(-2) : kind === 'redo' && match._redo[0]
    const opened = (/** @type {Undo} */ entry) => {
      const whole = { ...entry, position: entry.position || match.position }
      return entry === restored ? { ...whole, ...positionOf(whole) } : whole
    }
    const state = { ...position, _stateID: match._stateID, _undo: match._undo.map(opened), _redo: match._redo.map(opened) }
    const reduced = { type: TYPES[kind], payload }
    // The game may change its arguments.
    const made = this.#usesHidden && name !== null ? JSON.stringify(reduced) : undefined
    const drawn = drawsOf(position)
    const [next, lastId] = withIds(match.lastId, () => this.reduce(/** @type {any} */ (state), /** @type {any} */ (reduced)))
    const cause = next.transients?.error?.payload
    // Later versions forbid events in hooks in which earlier ones allowed them.
    if (cause?.plugin === 'events')
      throw new Error(`${String(cause.message).split('\n')[0]} Check that boardgame.io has the game's own version.`)
    // Earlier versions refuse an action by changing nothing.
    const isUnchanged = name === null ? next._undo.length === state._undo.length : next._stateID === state._stateID && kind !== 'plugins'
    if (next.transients?.error || isUnchanged) throw name === null ? nothing() : new Refusal(NOT_ALLOWED)
    const kept = this.#keep(next, lastId)
    if (kind === 'undo' && this.hasRevealed(match, playerID)) throw new Refusal(REVEALED)
    const last = kept._undo.length > 1 && name !== null ? kept._undo.at(-1) : undefined
    // An action without an entry of its own is undone with the one before, and only that one is played again.
    if (last && (drawsOf(next) !== drawn || last.made)) last.isFinal = true
    // Copies of G share its constants, so a move that changes one cannot be watched.
    if (last && made && hasChangedConstants()) last.isFinal = true
    if (last && made) last.made ??= made
    return { match: kept, entries: next.deltalog ?? [], gameover: next.ctx.gameover }
  }

  /** Whether the move that an undo takes back has drawn a random number, or used what its player could not see. @param {Match} match @param {string} playerID */
  hasRevealed(match, playerID) {
    const [earlier, { made, isFinal }] = match._undo.slice(-2)
    if (isFinal || !made || !this.#usesHidden) return Boolean(isFinal)
    const start = { position: earlier.position || match.position }
    const [before, after] = [start, match].map(it => {
      const [real, shown] = [this.wholeView(positionOf(it)), this.view(positionOf(it), playerID)]
      return { G: hiddenOf(real.G, shown.G), plugins: hiddenOf(real.plugins, shown.plugins) }
    })
    // What a move reads through a plugin cannot be watched.
    if (before.plugins || JSON.stringify(before) !== JSON.stringify(after)) return true
    const now = positionOf(match)
    if (changesSight(positionOf(start).G, now.G, G => this.view({ ...now, G }, playerID).G)) return true
    const state = { ...positionOf(start), _stateID: 0, _undo: [], _redo: [] }
    /** @param {string} viewer @param {object} [changes] */
    const seenBy = (viewer, changes) => {
      const position = positionOf(start)
      if (changes) Object.assign(position.G, changes)
      return this.view(position, viewer).G
    }
    return this.#usesHidden(state, JSON.parse(made), {
      real: positionOf(start).G,
      shown: seenBy(playerID),
      others: playersOf(state.ctx).flatMap(other => (other === playerID ? [] : [seenBy(other)])),
      playerID,
      shownWith: (key, value) => seenBy(playerID, { [key]: value }),
    })
  }

  /**
   * Returns what boardgame.io would send to a player, or with `null` to a spectator.
   * @param {Position} position A copy, which `playerView` may change.
   * @param {string | null} playerID
   * @returns {Position}
   */
  view({ G, ctx, plugins }, playerID) {
    const playerView = /** @type {any} */ (this.game.playerView)
    const shown = TAKES_CONTEXT ? playerView({ G, ctx, playerID }) : playerView(G, ctx, playerID)
    // Versions before 0.42 send the seed too.
    const filtered = { ...plugins, random: this.#shownRandom }
    for (const { name, playerView: filter } of this.game.plugins ?? []) {
      if (filter) Object.assign(filtered, { [name]: { data: filter({ G, ctx, game: this.game, data: plugins[name]?.data, playerID }) } })
    }
    const view = { G: shown, ctx, plugins: filtered }
    // Other copies of the position share its constants.
    return hasChangedConstants() ? copyOf(view) : view
  }

  /** Returns a position without its seed. @param {Position} position @returns {Position} */
  wholeView = position => ({ ...position, plugins: { ...position.plugins, random: this.#shownRandom } })

  /** Returns `view` as JSON. As on boardgame.io's socket, what JSON lacks is lost. @param {Match} match @param {string | null} playerID */
  viewJson(match, playerID) {
    if (this.hasSecrets || this.#shown.position !== match.position) {
      this.#shown = { position: match.position, json: JSON.stringify(this.view(positionOf(match), playerID)) }
    }
    return this.#shown.json
  }

  /** Turns the reducer's result into a match. @param {import('boardgame.io').State} state @param {number} lastId @returns {Match} */
  #keep(state, lastId) {
    const position = packed(state)
    const isCurrent = (/** @type {Partial<Position>} */ { G, ctx }) => G === state.G && ctx === state.ctx
    const kept = (/** @type {Partial<Undo & Position>} */ entry) => ({
      // Version 0.39 adds a turn's first position before the events of its `onBegin` have run.
      position: entry.position ?? (isCurrent(entry) ? '' : packed({ ...state, ...entry })),
      playerID: entry.playerID,
      moveType: entry.moveType,
      made: entry.made,
      isFinal: entry.isFinal,
    })
    // No undo leads back beyond a position with several active players.
    const depth = !this.actions.includes('undo') || Object.keys(state.ctx.activePlayers ?? {}).length > 1 ? 0 : UNDO_MAX
    return { position, lastId, _stateID: state._stateID, _undo: state._undo.slice(-depth - 1).map(kept), _redo: state._redo.map(kept) }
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
