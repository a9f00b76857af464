// Turns a boardgame.io game into rules for ServerV2.
//
// Every action is a value of one form, with its arguments as JSON text, because a game declares no types for them. The
// results of `ai.enumerate` are never listed to players: it sees the secret state.

/** @import { Game, LogEntry } from 'boardgame.io' */
/** @import { Action, GameRules, Options } from './index.js' */
/** @import { Match } from './match.js' */

import { checkGame } from './check.js'
import { copy, load, save } from './copy.js'
import { seatOf, winnerOf } from './gameover.js'
import { Engine, PLAYERS, Refusal } from './match.js'

/** @typedef {{ id: string, match: Match, awaited: string[], log: LogEntry[], timedOut: 0 | 1 | null }} State */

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
  function enumerated({ G, ctx }, playerID) {
    return Array.from(enumerate?.(copy(G), copy(ctx), playerID) ?? [], (/** @type {any} */ entry) => {
      const { type, args = [] } = entry.payload ?? { type: entry.move ?? entry.event, args: entry.args }
      const isEvent = 'event' in entry || entry.type === 'GAME_EVENT'
      return { action: `${isEvent ? 'events' : 'moves'}.${type}`, args: JSON.stringify(Array.isArray(args) ? args : [args]) }
    })
  }

  /** Returns the players whose clocks run. An active player may have nothing to do but wait. @param {Match} match */
  function awaitedIn(match) {
    const active = PLAYERS.filter(playerID => engine.isActive(match, playerID))
    if (active.length < 2) return active
    const busy = active.filter(playerID => {
      if (options.isAwaited) return options.isAwaited({ ...copy({ G: match.G, ctx: match.ctx }), playerID })
      return enumerate ? orElse(() => enumerated(match, playerID).length > 0, true) : engine.hasMoves(match, playerID)
    })
    return busy.length > 0 ? busy : active
  }

  /** @param {Match} match */
  function resultOf({ G, ctx }) {
    if (ctx.gameover === undefined) return null
    const own = options.winner?.(copy(ctx.gameover), copy({ G, ctx }))
    const winner = own === undefined ? winnerOf(ctx.gameover) : seatOf(own)
    if (winner === undefined) throw new Error(`cannot tell who won from the gameover ${JSON.stringify(ctx.gameover)}: pass \`winner\` to toRules(), and return "0", "1" or null`)
    return { winner, reason: winner === null ? 'draw' : 'finished' }
  }

  /** Plays an action, and throws now if its result would make a later call throw. @param {Match} match @param {number} seat @param {Action} choice */
  function attempt(match, seat, choice) {
    const next = engine.play(match, PLAYERS[seat], choice)
    for (const playerID of PLAYERS) engine.view(next.match, [], playerID)
    if (choice.action === 'events.endGame') resultOf(next.match)
    return { ...next, awaited: awaitedIn(next.match) }
  }

  /** Applies an action. Returns whether the game has accepted it. @param {State} state @param {number} seat @param {Action} choice */
  function apply(state, seat, choice) {
    const next = orElse(() => attempt(state.match, seat, choice), null)
    if (next === null) return false
    state.match = next.match
    state.awaited = next.awaited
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
    /** @param {unknown} _players @param {unknown} _tell @param {{ settings: { setupData?: unknown } }} ruleSet @returns {State} */
    start(_players, _tell, { settings }) {
      const match = engine.start(settings.setupData ?? options.setupData)
      // A random ID would reveal the generator that the secret seed came from.
      return { id: String(Date.now()), match, awaited: awaitedIn(match), log: [], timedOut: null }
    },

    /** @param {State} state @param {number} seat */
    choices: ({ awaited }, seat) => (awaited.includes(PLAYERS[seat]) ? [form] : []),

    /** @param {State} state @param {number} seat */
    optional: ({ match, awaited }, seat) => (engine.isActive(match, PLAYERS[seat]) && !awaited.includes(PLAYERS[seat]) ? [form] : []),

    /** @param {State} state @param {number} seat @param {Action} choice */
    validate({ match }, seat, choice) {
      try {
        attempt(match, seat, choice)
        return null
      } catch (error) {
        if (error instanceof Refusal) return error.message
        // Only the author's tools show it. Its text may contain a secret.
        console.error(error)
        return 'The game could not make that move.'
      }
    },

    /** A move that reads `Math.random` or the time can fail although it was valid. @param {State} state @param {number} seat @param {Action} choice */
    choose: (state, seat, choice) => void apply(state, seat, choice),

    /** @param {State} state @param {number} seat */
    suggest: ({ match }, seat) => enumerated(match, PLAYERS[seat]),

    /** @param {State} state @param {0 | 1} seat */
    timeout(state, seat) {
      if (!orElse(() => sample(state.match, seat), []).some(choice => apply(state, seat, choice))) state.timedOut = seat
    },

    /** @param {State} state */
    end: ({ match, timedOut }) => (timedOut === null ? resultOf(match) : { winner: 1 - timedOut, reason: 'timeout' }),

    /** @param {State} state @param {0 | 1 | 'spectator' | 'report'} viewer */
    view({ id, match, log }, viewer) {
      const view = engine.view(match, log, typeof viewer === 'number' ? PLAYERS[viewer] : null)
      return { ...view, ...(viewer === 'report' && JSON.parse(JSON.stringify({ G: match.G }))), matchID: id, actions }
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

    save,
    load,
  }
  return /** @type {any} */ (rules)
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
