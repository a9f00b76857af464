// Turns a boardgame.io game into rules for ServerV2.
//
// Every action is a value of one form, with its arguments as JSON text, because a game declares no types for them. The
// results of `ai.enumerate` are never listed to players: it sees the secret state.

/** @import { Game, LogEntry } from 'boardgame.io' */
/** @import { Action, GameRules, Options } from './index.js' */
/** @import { Match } from './match.js' */

import { checkGame } from './check.js'
import { seatOf, winnerOf } from './gameover.js'
import { Engine, PLAYERS, positionOf, Refusal } from './match.js'

/** @typedef {{ active: string[], awaited: string[], isOver: boolean, number: number }} Turn `awaited` are the active players whose clocks run. */
/** @typedef {{ answering: string[], continues: boolean }} Progress The awaited players whose opponent has acted since they did, and whether the last action earns no time. */
/** @typedef {Turn & Progress & { id: string, match: Match, log: LogEntry[], timedOut: 0 | 1 | null }} State */
/** @typedef {{ match: Match, entries: LogEntry[], turn: Turn }} Attempt */

/** A log with twice as many entries is cut to this length. Cutting it rarely keeps the views' deltas small. */
const LOG_KEPT = 200
/** Enumerated moves that a timeout tries. */
const TRIES_MAX = 32

/** @param {Game<any, any>} game @param {Options} [options] @returns {GameRules} */
export function toRules(game, options = {}) {
  checkGame(game)
  const engine = new Engine(game)
  const { actions } = engine
  const enumerate = options.enumerate ?? game.ai?.enumerate
  // No random text is a list in JSON, so bots and tests play only what `suggest` returns.
  const args = { type: 'string', title: 'Arguments', description: 'A list in JSON, such as [3, "a"]' }
  const form = { $form: { type: 'object', properties: { action: { title: 'Action', enum: actions }, args } } }

  /** @param {Match} match @param {string} playerID @returns {Action[]} */
  function enumerated(match, playerID) {
    if (!enumerate) return []
    const { G, ctx } = positionOf(match)
    return Array.from(enumerate(G, ctx, playerID) ?? [], (/** @type {any} */ entry) => {
      const { type, args = [] } = entry.payload ?? { type: entry.move ?? entry.event, args: entry.args }
      const isEvent = 'event' in entry || entry.type === 'GAME_EVENT'
      return { action: `${isEvent ? 'events' : 'moves'}.${type}`, args: JSON.stringify(Array.isArray(args) ? args : [args]) }
    })
  }

  /** An active player may have nothing to do but wait. @param {Match} match @returns {Turn} */
  function turnOf(match) {
    const position = positionOf(match)
    const active = PLAYERS.filter(playerID => engine.isActive(position, playerID))
    const busy = active.filter(playerID => {
      if (active.length < 2) return true
      if (options.isAwaited) return options.isAwaited({ G: position.G, ctx: position.ctx, playerID })
      return enumerate ? orElse(() => enumerated(match, playerID).length > 0, true) : engine.hasMoves(position, playerID)
    })
    const { gameover, turn } = position.ctx
    return { active, awaited: busy.length > 0 ? busy : active, isOver: gameover !== undefined, number: turn }
  }

  /** @param {Match} match */
  function resultOf(match) {
    const { G, ctx } = positionOf(match)
    if (ctx.gameover === undefined) return null
    const own = options.winner?.(ctx.gameover, { G, ctx })
    const winner = own === undefined ? winnerOf(ctx.gameover) : seatOf(own)
    if (winner === undefined)
      throw new Error(
        `cannot tell who won from the gameover ${JSON.stringify(ctx.gameover)}: pass \`winner\` to toRules(), and return "0", "1" or null`,
      )
    return { winner, reason: winner === null ? 'draw' : 'finished' }
  }

  /** Plays an action, and throws now if its result would make a later call throw. @param {Match} match @param {number} seat @param {Action} choice @returns {Attempt} */
  function attempt(match, seat, choice) {
    const next = engine.play(match, PLAYERS[seat], choice)
    for (const playerID of PLAYERS) JSON.stringify(engine.view(next.match, [], playerID))
    if (choice.action === 'events.endGame') resultOf(next.match)
    return { ...next, turn: turnOf(next.match) }
  }

  /** What `validate` has computed. `choose` gets the same object only if it follows in the same step. @type {WeakMap<Action, Attempt>} */
  const validated = new WeakMap()

  /** Applies an action. Returns whether the game has accepted it. @param {State} state @param {number} seat @param {Action} choice */
  function apply(state, seat, choice) {
    const next = validated.get(choice) ?? orElse(() => attempt(state.match, seat, choice), null)
    if (next === null) return false
    Object.assign(state, progressOf(state, PLAYERS[seat], choice, next.turn), next.turn, { match: next.match })
    state.log.push(...next.entries)
    if (state.log.length > 2 * LOG_KEPT) state.log = state.log.slice(-LOG_KEPT)
    return true
  }

  /** @param {Match} match @param {number} seat */
  function sample(match, seat) {
    const left = enumerated(match, PLAYERS[seat])
    return Array.from({ length: Math.min(left.length, TRIES_MAX) }, () => left.splice(Math.floor(Math.random() * left.length), 1)[0])
  }

  const rules = {
    // boardgame.io's own server stores states, so its games may depend on anything, such as a counter for ids.
    replicate: 'state',

    /** @param {unknown} _players @param {unknown} _tell @param {{ settings: { setupData?: unknown } }} ruleSet @returns {State} */
    start(_players, _tell, { settings }) {
      const match = engine.start(settings.setupData ?? options.setupData)
      // Below feature level 12, a random ID would reveal the generator that the secret seed came from.
      return { id: String(Date.now()), match, ...turnOf(match), answering: [], continues: false, log: [], timedOut: null }
    },

    /** @param {State} state @param {number} seat */
    choices: ({ awaited }, seat) => (awaited.includes(PLAYERS[seat]) ? [form] : []),

    /** @param {State} state @param {number} seat */
    optional: ({ active, awaited }, seat) => (active.includes(PLAYERS[seat]) && !awaited.includes(PLAYERS[seat]) ? [form] : []),

    /** @param {State} state @param {number} seat @param {Action} choice */
    validate({ match }, seat, choice) {
      try {
        validated.set(choice, attempt(match, seat, choice))
        return null
      } catch (error) {
        if (error instanceof Refusal) return error.message
        // Only the author's tools show it. Its text may contain a secret.
        console.error(error)
        return 'The game could not make that move.'
      }
    },

    /** Below feature level 12, the move runs again, and can fail if it reads `Math.random`. @param {State} state @param {number} seat @param {Action} choice */
    choose(state, seat, choice) {
      // The move has been acknowledged, so the battle must not go on without it.
      if (!apply(state, seat, choice)) throw new Error(`the game refuses ${choice.action}, which it had accepted`)
    },

    /** @param {State} state */
    continuesTurn: ({ continues }) => continues,

    /** @param {State} state @param {number} seat */
    suggest: ({ match }, seat) => enumerated(match, PLAYERS[seat]),

    /** @param {State} state @param {0 | 1} seat */
    timeout(state, seat) {
      if (!orElse(() => sample(state.match, seat), []).some(choice => apply(state, seat, choice))) state.timedOut = seat
    },

    /** @param {State} state */
    end: ({ match, isOver, timedOut }) => (timedOut === null ? isOver && resultOf(match) : { winner: 1 - timedOut, reason: 'timeout' }),

    /** @param {State} state @param {0 | 1 | 'spectator' | 'report'} viewer */
    view({ id, match, log }, viewer) {
      const view = engine.view(match, log, typeof viewer === 'number' ? PLAYERS[viewer] : null)
      // As on boardgame.io's socket, what JSON lacks is lost without a warning.
      const { log: entries, ...shown } = { ...view, ...(viewer === 'report' && { G: positionOf(match).G }) }
      return { ...JSON.parse(JSON.stringify(shown)), log: entries, matchID: id, actions }
    },

    /** A battle hides a move that throws behind a refusal, so the test tries one itself. @param {State} state */
    invariant({ match, awaited }) {
      for (const seat of awaited.map(Number)) {
        const [choice] = sample(match, seat)
        try {
          if (choice) attempt(match, seat, choice)
        } catch (error) {
          if (!(error instanceof Refusal)) return `${choice.action} of player ${seat} fails with the arguments ${choice.args}: ${error}`
        }
      }
      return true
    },

    // For checkpoints below feature level 12.
    save: (/** @type {State} */ state) => state,
    load: (/** @type {State} */ saved) => saved,
  }
  return /** @type {any} */ (rules)
}

/**
 * A player's actions in a row within one turn count as one choice, because many can be repeated without end.
 * @param {State} before
 * @param {string} playerID
 * @param {Action} choice
 * @param {Turn} after
 * @returns {Progress}
 */
function progressOf({ answering, awaited, number }, playerID, { action, args }, after) {
  // With an argument, `endTurn` can give the next turn to its sender.
  const isNewTurn = after.number !== number && (action.startsWith('moves.') || JSON.parse(args).length === 0)
  return {
    answering: isNewTurn ? [] : awaited.filter(other => other !== playerID),
    continues: !isNewTurn && !answering.includes(playerID),
  }
}

/** Calls the game's code, whose failure must not end the battle. @template T @param {() => T} call @param {T} fallback */
function orElse(call, fallback) {
  try {
    return call()
  } catch (error) {
    if (!(error instanceof Refusal)) console.error(error)
    return fallback
  }
}
