// Runs a game with boardgame.io's own reducer, and makes the checks that its server makes before the reducer.
//
// The reducer and some games change their arguments, so they only ever get copies. A match is never mutated, and is
// plain JSON.

/** @import { Ctx, Game, LogEntry } from 'boardgame.io' */
/** @import { Calls } from './calls.js' */
/** @import { Action } from './index.js' */

import { CreateGameReducer, InitializeGame, ProcessGameConfig } from 'boardgame.io/internal'

import { countMathDraws } from './draws.js'
import { withIds } from './ids.js'
import { copyOf, define } from './instances.js'
import { withoutMemos } from './memos.js'
import { keepChanges, listModuleData, mayChangeModuleData } from './module-data.js'
import { pack, unpack } from './pack.js'
import { secretSeed } from './random.js'
import { addsToState, changesSight, hiddenOf, watcherOf } from './reveals.js'
import { TAKES_CONTEXT } from './version.js'

/** @typedef {{ G: any, ctx: Ctx, plugins: Record<string, { data: any }> }} Position */
/** @typedef {{ position: string, playerID?: string, moveType?: string, made?: string, isFinal?: boolean }} Undo An empty position is the match's own. `made` is the reducer's action in JSON. */
/** @typedef {{ position: string, lastId: number, _stateID: number, _undo: Undo[], _redo: Undo[] }} Match The positions are packed. */
/** @typedef {{ match: Match, entries: LogEntry[], gameover?: unknown }} Step */

/** Moves that can be undone in a row. Each keeps a copy of G. */
const UNDO_MAX = 20

/** Packed positions whose views are remembered: those before and after a move. */
const SHOWN_MAX = 2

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

/** The games, which no function of theirs may name. @type {unknown[]} */
const roots = []

/** Returns a copy of a position, and gives the game's variables their values in it. @param {{ position: string }} match @returns {Position} */
export function positionOf({ position }) {
  listModuleData(roots)
  return unpack(position)
}

/** The position before any match. */
const NO_MATCH = { position: '[{},[]]' }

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
  /** The latest views, by position and viewer. Without secrets, every viewer gets the same. @type {{ position: string, views: Map<string | null, string> }[]} */
  #shown = []

  #boardCalls
  #usesHidden
  #shownRandom

  /** @param {Game<any, any>} game @param {Calls} boardCalls @param {object} [shownRandom] What viewers get in place of the seed. */
  constructor(game, boardCalls, shownRandom) {
    roots.push(game)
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

  /** Returns the first state of a match, or the text with which the game rejects `setupData`. @param {number} numPlayers @param {unknown} setupData @returns {Match | string} */
  start(numPlayers, setupData) {
    mayChangeModuleData()
    positionOf(NO_MATCH)
    mayChangeModuleData()
    const problem = this.game.validateSetupData?.(setupData, numPlayers)
    return problem === undefined ? this.#keep(...withoutMemos(() => this.initialise(numPlayers, setupData))) : String(problem)
  }

  /** Returns the reducer's first state, and the last id. @param {number} numPlayers @param {unknown} setupData */
  initialise(numPlayers, setupData) {
    // The default seed is the time, which a player could guess.
    const game = { ...this.game, seed: this.game.seed ?? secretSeed() }
    return withIds(0, () => InitializeGame({ game, numPlayers, setupData: copyOf(setupData) }))
  }

  /** Returns the reducer's next state, and the last id. @param {any} state @param {number} lastId @param {any} action */
  apply(state, lastId, action) {
    return withIds(lastId, () => this.reduce(state, action))
  }

  // The builder gets only the engine of a bundle.
  positionOf = positionOf
  isRefusal = (/** @type {unknown} */ error) => error instanceof Refusal

  /** @param {Match} match @param {string} playerID @param {Function | undefined} [enumerate] @returns {Action[]} */
  enumerated(match, playerID, enumerate = this.game.ai?.enumerate) {
    if (!enumerate) return []
    const { G, ctx } = positionOf(match)
    return Array.from(enumerate(G, ctx, playerID) ?? [], (/** @type {any} */ entry) => {
      const { type, args = [] } = entry.payload ?? { type: entry.move ?? entry.event, args: entry.args }
      const isEvent = 'event' in entry || entry.type === 'GAME_EVENT'
      return { action: `${isEvent ? 'events' : 'moves'}.${type}`, args: JSON.stringify(Array.isArray(args) ? args : [args]) }
    })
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
   * @returns {Step}
   */
  play(match, playerID, choice, isOffered = this.offers(choice)) {
    const { action, args, stateID = match._stateID } = choice
    // A view may have changed a variable.
    mayChangeModuleData()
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
    mayChangeModuleData()
    const [next, lastId] = withoutMemos(() => this.apply(state, match.lastId, reduced))
    const cause = next.transients?.error?.payload
    // Later versions forbid events in hooks in which earlier ones allowed them.
    if (cause?.plugin === 'events')
      throw new Error(`${String(cause.message).split('\n')[0]} Check that boardgame.io has the game's own version.`)
    // Earlier versions refuse an action by changing nothing.
    const isUnchanged = name === null ? next._undo.length === state._undo.length : next._stateID === state._stateID && kind !== 'plugins'
    if (next.transients?.error || isUnchanged) throw name === null ? nothing() : new Refusal(NOT_ALLOWED)
    const hasChangedModuleData = keepChanges()
    const [kept, gameover] = [this.#keep(next, lastId), copyOf(next.ctx.gameover)]
    if (kind === 'undo' && this.hasRevealed(match, playerID)) throw new Refusal(REVEALED)
    const last = kept._undo.length > 1 && name !== null ? kept._undo.at(-1) : undefined
    // An action without an entry of its own is undone with the one before, and only that one is played again.
    if (last && (drawsOf(next) !== drawn || last.made)) last.isFinal = true
    // Copies of G share the module data, so a move that changes it cannot be watched.
    if (last && made && hasChangedModuleData) last.isFinal = true
    if (last && made) last.made ??= made
    const entries = [...(next.deltalog ?? [])]
    // No comparison of states shows that arguments are public: a sealed choice may change nothing, or equal a public value.
    if (this.hasSecrets && move && move.redact === undefined && entries[0]?.action.type === 'MAKE_MOVE')
      entries[0] = { ...entries[0], redact: true }
    return { match: kept, entries, gameover }
  }

  /** Whether the move that an undo takes back has drawn a random number, or used what its player could not see. @param {Match} match @param {string} playerID */
  hasRevealed(match, playerID) {
    const [earlier, { made, isFinal }] = match._undo.slice(-2)
    if (isFinal || !made || !this.#usesHidden) return Boolean(isFinal)
    const start = { position: earlier.position || match.position }
    /** @param {{ position: string }} it @param {string} viewer */
    const seenBy = (it, viewer) => copyOf(this.view(positionOf(it), viewer))
    const [[real, shown], [now, shownNow]] = [start, match].map(it => [copyOf(this.wholeView(positionOf(it))), seenBy(it, playerID)])
    const [before, after] = [hiddenOf(real.G, shown.G), hiddenOf(now.G, shownNow.G)]
    // What a move reads through a plugin cannot be watched.
    if (hiddenOf(real.plugins, shown.plugins) || hiddenOf(now.plugins, shownNow.plugins)) return true
    if (JSON.stringify(before) !== JSON.stringify(after)) return true
    const see = (/** @type {unknown} */ G) => this.view({ ...copyOf({ ...now, G: null }), G }, playerID).G
    if (addsToState(now.G, shownNow.G, see) || changesSight(real.G, now.G, see)) return true
    const others = playersOf(real.ctx).flatMap(other => (other === playerID ? [] : [seenBy(start, other).G]))
    /** @param {string} key @param {unknown} value */
    const shownWith = (key, value) => {
      const position = copyOf(real)
      define(position.G, key, value)
      return this.view(position, playerID).G
    }
    const state = { ...positionOf(start), _stateID: 0, _undo: [], _redo: [] }
    mayChangeModuleData()
    return this.#usesHidden(state, JSON.parse(made), { real: real.G, shown: shown.G, others, playerID, shownWith })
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
    return { G: shown, ctx, plugins: filtered }
  }

  /** Returns a position without its seed. @param {Position} position @returns {Position} */
  wholeView = position => ({ ...position, plugins: { ...position.plugins, random: this.#shownRandom } })

  /** Returns `view` as JSON. As on boardgame.io's socket, what JSON lacks is lost. @param {Match} match @param {string | null} playerID */
  viewJson(match, playerID) {
    const { position } = match
    if (!this.#shown.some(it => it.position === position))
      this.#shown = [{ position, views: new Map() }, ...this.#shown].slice(0, SHOWN_MAX)
    const { views } = /** @type {{ views: Map<string | null, string> }} */ (this.#shown.find(it => it.position === position))
    const viewer = this.hasSecrets ? playerID : null
    if (!views.has(viewer)) views.set(viewer, JSON.stringify(this.view(positionOf(match), playerID)))
    return String(views.get(viewer))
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
  return args
}
