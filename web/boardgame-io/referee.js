// Answers what boardgame.io leaves open: whom a game waits for, who is eliminated, and who has won.

/** @import { Ctx } from 'boardgame.io' */
/** @import { Action, Options } from './index.js' */
/** @import { Log, Move } from './log.js' */
/** @import { Engine, Match, Position } from './match.js' */
/** @import { Waiting } from './waiting.js' */

import { endOf, mayBeOrder, ownRankingOf, rankingOf } from './gameover.js'
import { movesSince } from './log.js'
import { edited, playersOf, positionOf, Refusal } from './match.js'
import { TAKES_CONTEXT } from './version.js'
import { certainly, guess, situationOf, WAITING } from './waiting.js'

/** @typedef {{ count: number, isCooperative: boolean }} Table */
/** @typedef {{ active: string[], out: string[], waiting: Waiting, result: object | null, number: number, current: string }} Turn `result` is for the rules' `end`. */

/**
 * @typedef {object} Absence
 * @property {Match} match
 * @property {Log} log
 * @property {string[]} left
 * @property {Record<string, string>} [excused] The stage of the current round that has been ended for each leaver.
 * @property {number} [endedTurn] The last turn that has been ended for a leaver.
 */

/**
 * @typedef {object} Debt What would follow if the leavers did their part in a round.
 * @property {string} playerID One of them.
 * @property {Match} match
 * @property {import('boardgame.io').LogEntry[]} [entries] Only if that involves no choice, so that the battle can continue from `match`.
 */

/** A game's own move for passing also keeps its books, which `endTurn` does not. */
const PASSES = /^moves\.(pass|skip)(_?turn)?$/i
const STARTS = /^(start|begin)/i
const QUOTED_CHARS_MAX = 200
/** Kinds of move that are tried in a round. */
const KINDS_MAX = 4

/** Calls the game's code, whose failure must not end the battle. @template T @param {() => T} call @param {T} fallback */
export function orElse(call, fallback) {
  try {
    return call()
  } catch (error) {
    if (!(error instanceof Refusal)) console.error(error)
    return fallback
  }
}

export class Referee {
  /** @param {Engine} engine @param {Options} options */
  constructor(engine, options) {
    this.engine = engine
    this.options = options
    this.rounds = new Rounds(engine)
    this.enumerate = options.enumerate ?? engine.game.ai?.enumerate
  }

  /** @param {Match} match @param {string} playerID @returns {Action[]} */
  enumerated(match, playerID) {
    const { enumerate } = this
    if (!enumerate) return []
    const { G, ctx } = positionOf(match)
    return Array.from(enumerate(G, ctx, playerID) ?? [], (/** @type {any} */ entry) => {
      const { type, args = [] } = entry.payload ?? { type: entry.move ?? entry.event, args: entry.args }
      const isEvent = 'event' in entry || entry.type === 'GAME_EVENT'
      return { action: `${isEvent ? 'events' : 'moves'}.${type}`, args: JSON.stringify(Array.isArray(args) ? args : [args]) }
    })
  }

  /** @param {Match} match @param {Table} table @param {Waiting['rested']} rested @returns {Turn} */
  turnOf(match, table, rested) {
    const position = positionOf(match)
    const { G, ctx } = position
    const result = this.#resultOf(position, table)
    const active = result ? [] : playersOf(ctx).filter(playerID => this.engine.isActive(position, playerID))
    if (!result && active.length === 0) {
      const wanted = JSON.stringify(Object.keys(ctx.activePlayers ?? { [ctx.currentPlayer]: true }))
      throw new Error(`the game waits for the players ${wanted}, but the battle has ${JSON.stringify(playersOf(ctx))}`)
    }
    const out = playersOf(ctx).filter(playerID => this.options.isOut?.({ G, ctx, playerID }))
    return { active, out, waiting: this.#waitingOf(match, position, active, rested), result, number: ctx.turn, current: ctx.currentPlayer }
  }

  /** Returns the actions that may end the turn or the stage of a player who has left. @param {Absence} state @param {string} playerID */
  skipsOf(state, playerID) {
    const { ctx } = positionOf(state.match)
    if (ctx.currentPlayer !== playerID) return ['events.endStage']
    if (isAhead(state, ctx, playerID)) return []
    if (this.rounds.isOpen(state, playerID)) return ['events.endStage']
    // `pass` overrides `minMoves`, so the game has to offer it.
    return [
      ...this.engine.actions.filter(it => PASSES.test(it)),
      'events.endTurn',
      ...this.engine.actions.filter(it => it === 'events.pass'),
    ]
  }

  /** Whether somebody else may still end the stage of a leaver who cannot be skipped. @param {Absence} state @param {string} playerID */
  mayGoOn(state, playerID) {
    const { ctx } = positionOf(state.match)
    const hasCompany = playersIn(ctx, ctx.activePlayers?.[playerID]).some(other => !state.left.includes(other))
    return (hasCompany || isAhead(state, ctx, playerID)) && !this.skipsOf(state, playerID).includes('events.endTurn')
  }

  /** Whether the game has moved on from this player's turn or stage. @param {Match} before @param {Match} after @param {string} playerID */
  hasMovedOn(before, after, playerID) {
    const [earlier, later] = [before, after].map(match => situationOf(positionOf(match).ctx, playerID))
    return earlier !== later
  }

  /** Whether no player has a move, unless the game offers events to one who is in no stage. @param {Match} match @param {string[]} active */
  isStuck(match, active) {
    const position = positionOf(match)
    const mayCallEvent = !position.ctx.activePlayers && Object.values(this.engine.game.events ?? {}).includes(true)
    return !mayCallEvent && active.every(playerID => this.engine.movesOf(position, playerID).length === 0)
  }

  /** boardgame.io ignores a 0 from `endIf`, which may mean that player 0 has won. @param {Match} match */
  ignoredEnd(match) {
    const { G, ctx } = positionOf(match)
    const endIf = /** @type {any} */ (this.engine.game.endIf)
    if (this.options.endIf || orElse(() => (TAKES_CONTEXT ? endIf?.({ G, ctx }) : endIf?.(G, ctx)), undefined) !== 0) return undefined
    return { undecided: "the game's endIf returns 0, which boardgame.io ignores: pass `endIf` to toRules(), and return the winner" }
  }

  /** Nobody has moved in time, and nobody is known to be at fault. @param {Match} match @param {string[]} active */
  stalledEnd(match, active) {
    const position = positionOf(match)
    if (active.some(playerID => this.engine.movesOf(position, playerID).length > 0)) return { undecided: true }
    return {
      undecided: `the game may be stuck: the active players ${JSON.stringify(active)} have no move in the phase ${position.ctx.phase}`,
    }
  }

  /** The game cannot go on without this player's move. @param {Turn & { table: Table }} turn @param {string} loser */
  lossOnTime({ table: { count, isCooperative }, out }, loser) {
    if (count === 1 || isCooperative) return { winners: [], reason: 'timeout' }
    if (count === 2) return { winner: 1 - Number(loser), reason: 'timeout' }
    const placeOf = (/** @type {string} */ playerID) => (out.includes(playerID) ? 3 : playerID === loser ? 2 : 1)
    return { places: playersOf({ numPlayers: count }).map(placeOf), reason: 'timeout' }
  }

  /** @param {Match} match @param {Position} position @param {string[]} active @param {Waiting['rested']} rested */
  #waitingOf(match, position, active, rested) {
    const { engine, enumerate, options } = this
    const { G, ctx } = position
    const isAwaited = (/** @type {string} */ playerID) => {
      if (options.isAwaited) return options.isAwaited({ G, ctx, playerID })
      // The clocks would show everybody what it has found in the secret state.
      return Boolean(enumerate) && !engine.hasSecrets && orElse(() => this.enumerated(match, playerID).length > 0, false)
    }
    // The guess is certain of a sole active player, unless they have no move. An event may be what the game waits for.
    const mayCallEvent = options.isAwaited && Object.values(engine.game.events ?? {}).includes(true)
    const awaited = active.length > 1 || mayCallEvent ? active.filter(isAwaited) : []
    if (awaited.length > 0) return certainly(awaited)
    return guess(ctx, Object.fromEntries(active.map(playerID => [playerID, engine.movesOf(position, playerID)])), rested)
  }

  /** @param {Position} position @param {Table} table */
  #resultOf({ G, ctx }, table) {
    const { endIf, winner } = this.options
    const declared = endIf?.({ G, ctx })
    const isDeclared = Boolean(declared) || declared === 0
    if (!isDeclared && ctx.gameover === undefined) return null
    const own = isDeclared ? declared : orElse(() => winner?.(ctx.gameover, { G, ctx }), undefined)
    const ranking = own === undefined ? rankingOf(ctx.gameover, table.count) : ownRankingOf(own, table.count)
    const isUnclear = own === undefined && !table.isCooperative && mayBeOrder(ranking, table.count)
    const end = endOf(ranking, table)
    if (end && !isUnclear) return end
    const quoted = String(JSON.stringify(own === undefined ? ctx.gameover : own)).slice(0, QUOTED_CHARS_MAX)
    const problem = own === undefined ? `the gameover ${quoted}: pass \`winner\` to toRules(), and` : `the options' result ${quoted}:`
    return { undecided: `cannot tell who won from ${problem} return a player's ID, a list of them, { scores } or 'draw'` }
  }
}

/** Finds out whether a round, in which several players each move, needs a leaver. It tries moves on copies of the match. */
class Rounds {
  /** @param {Engine} engine */
  constructor(engine) {
    this.engine = engine
  }

  /**
   * Whether others still have their part to do in the current player's stage. Many games with ordinary turns also keep
   * everybody in one stage, and would wait for ever unless the turn ends, so the stage alone proves nothing.
   * @param {Absence} state
   * @param {string} playerID
   */
  isOpen({ match, log }, playerID) {
    const position = positionOf(match)
    const ctx = /** @type {any} */ (position.ctx)
    const players = playersIn(ctx, ctx.activePlayers?.[playerID])
    const others = players.filter(id => id !== playerID)
    if (others.length === 0) return false
    const limits = ctx._activePlayersMaxMoves ?? ctx._activePlayersMoveLimit
    if (players.every(id => limits?.[id])) return true
    const [types, made] = [this.engine.movesOf(position, playerID), movesSince(log, 0)]
    if (types.length > KINDS_MAX) return false
    const uses = types.map(type => {
      const move = made.find(it => it.type === type) ?? { type, args: [1], playerID }
      const other = others.find(id => !this.#isIdle(match, id, move))
      const next = other && this.#tried(match, [other], move).match
      /** @type {any} */
      const code = this.engine.game.flow.getMove(ctx, type, playerID)
      // The arguments may be wrong.
      if (!next) return /\bendStage\b/.test(code.move ?? code) && !/\bcurrentPlayer\b/.test(code.move ?? code) ? 'round' : 'turn'
      if (differs(match, next, [playerID])) return 'turn'
      if (differs(match, next, [other])) return 'round'
      return this.#isIdle(next, other, move) && differs(match, this.#tried(next, players, move).match, []) ? 'round' : 'aside'
    })
    return uses.includes('round') && !uses.includes('turn')
  }

  /** Returns what the game lacks, if it waits for nobody but leavers. @param {Absence} state @returns {Debt | undefined} */
  debtOf({ match, log, left, excused = {}, endedTurn }) {
    const { engine } = this
    const position = positionOf(match)
    const { ctx } = position
    const absent = left.filter(id => id in excused || engine.isActive(position, id))
    const remaining = playersOf(ctx).filter(id => !left.includes(id))
    const active = remaining.filter(id => engine.isActive(position, id))
    const [playerID] = absent
    const restored = edited(match, ({ ctx }) => {
      for (const [id, stage] of Object.entries(excused)) {
        ctx.activePlayers = { ...ctx.activePlayers, [id]: stage }
        ctx._activePlayersNumMoves = { [id]: 0, ...ctx._activePlayersNumMoves }
      }
    })
    const types = absent.flatMap(id => engine.movesOf(positionOf(restored), id))
    const hasOwnTask = (/** @type {string} */ id) =>
      !WAITING.test(ctx.activePlayers?.[id] ?? '') && engine.movesOf(position, id).some(type => !types.includes(type))
    const areTogether = active.length > 1 && remaining.every(id => ctx.activePlayers?.[id] === ctx.activePlayers?.[active[0]])
    if (types.length === 0 || remaining.length === 0 || (!areTogether && active.some(hasOwnTask))) return undefined

    const first = !positionOf(restored).ctx.activePlayers ? Infinity : endedTurn === ctx.turn - 1 ? endedTurn : ctx.turn
    const made = movesSince(log, first).filter(it => remaining.includes(it.playerID) && types.includes(it.type))
    /** @type {Debt | undefined} */
    let debt
    for (const type of [...new Set(made.map(it => it.type))].slice(0, KINDS_MAX)) {
      const moves = remaining.flatMap(id => made.find(it => it.type === type && it.playerID === id) ?? [])
      const able = active.filter(id => engine.movesOf(position, id).includes(type))
      const isOwnTurn = remaining.length > 1 && moves.every(it => it.playerID === ctx.currentPlayer)
      if (isOwnTurn || !able.every(id => moves.some(it => it.playerID === id))) continue
      const next = this.#tried(restored, absent, moves[0])
      const isPlain = moves.every(it => it.args.every(arg => arg === true || arg === it.playerID))
      if (isPlain && startsPhase(match, next.match)) return { playerID, ...next }
      if (!moves.every(it => this.#isIdle(match, it.playerID, it))) continue
      if (isPlain) {
        // Once everybody is ready, a further move may have to start the game, and only a leaver may be allowed to.
        const isNoted = (/** @type {Match} */ at) => absent.every(id => this.#isIdle(at, id, moves[0]))
        if (!isNoted(restored) && isNoted(next.match)) return { playerID, ...next }
        const start = this.#startBy(restored, absent)
        if (start && !this.#startBy(match, active)) return start
      }
      if (next.match === restored) continue
      // A game may start its next round in G alone.
      if (!differs(match, next.match, remaining) && moves.some(it => this.#isIdle(next.match, it.playerID, it))) continue
      // They may still reach a majority among themselves.
      const waverers = moves.filter(it => JSON.stringify(it.args) !== JSON.stringify(moves[0].args)).map(it => it.playerID)
      if (differs(match, this.#tried(match, waverers, moves[0]).match, [])) return undefined
      if (isPlain) return { playerID, ...next }
      debt ??= { playerID, match: next.match }
    }
    if (debt) return debt

    // A leaver cannot copy every move, such as the choice of a colour. Any event makes the game call its `endIf`.
    const filled = edited(restored, ({ G }) => fillBlanks(G, remaining, left))
    if (filled.position === restored.position) return undefined
    const next = this.#tried(filled, [playerID], { type: 'endStage', args: [], playerID }, 'events').match
    return differs(match, next, []) ? { playerID, match: next } : undefined
  }

  /** Finds a move without arguments by which one of these players starts another phase. @param {Match} match @param {string[]} players @returns {Debt | undefined} */
  #startBy(match, players) {
    for (const playerID of players) {
      for (const type of this.engine.movesOf(positionOf(match), playerID).filter(name => STARTS.test(name))) {
        const next = this.#tried(match, [playerID], { type, args: [], playerID })
        if (startsPhase(match, next.match)) return { playerID, ...next }
      }
    }
  }

  /** Lets these players copy a move, until the turn ends. @param {Match} start @param {string[]} players @param {Move} move */
  #tried(start, players, { type, args, playerID }, kind = 'moves') {
    const action = `${kind}.${type}`
    const entries = []
    let match = start
    for (const id of players) {
      if (match !== start && differs(start, match, [])) break
      try {
        const next = this.engine.play(match, id, { action, args: JSON.stringify(args.map(arg => (arg === playerID ? id : arg))) }, [action])
        match = next.match
        entries.push(...next.entries)
      } catch {
        // Nobody has sent this move, so its failure is no fault of the game.
      }
    }
    return { match, entries }
  }

  /** Whether a move is refused, or changes nothing. @param {Match} match @param {string} playerID @param {Move} move */
  #isIdle(match, playerID, move) {
    const next = this.#tried(match, [playerID], move).match
    return !differs(match, next, [playerID]) && JSON.stringify(positionOf(match).G) === JSON.stringify(positionOf(next).G)
  }
}

/** @param {Ctx} ctx @param {string | undefined} stage */
const playersIn = ({ activePlayers }, stage) => Object.keys(activePlayers ?? {}).filter(id => activePlayers?.[id] === stage)

/** Whether a leaver's skip has led to a later stage than that of the others. @param {Absence} state @param {Ctx} ctx @param {string} playerID */
function isAhead({ excused, left }, ctx, playerID) {
  const behind = playersIn(ctx, excused?.[playerID])
  return !behind.includes(playerID) && behind.some(id => !left.includes(id))
}

/** Whether the game, the turn or the stage of one of these players has ended. @param {Match} before @param {Match} after @param {string[]} players */
export function differs(before, after, players) {
  const [earlier, later] = [before, after].map(match => positionOf(match).ctx)
  return (
    later.gameover !== undefined || earlier.turn !== later.turn || players.some(id => situationOf(earlier, id) !== situationOf(later, id))
  )
}

/** Whether the game goes on in another phase. @param {Match} before @param {Match} after */
export function startsPhase(before, after) {
  const { phase, gameover } = positionOf(after).ctx
  return gameover === undefined && phase !== positionOf(before).ctx.phase
}

/** @param {unknown} value @returns {value is Record<string, any>} */
const isObject = value => typeof value === 'object' && value !== null

/** @param {unknown} value */
const isBlank = value => (isObject(value) ? Object.keys(value).length === 0 : !value && value !== 0)

/** In each table by player, gives the leavers what all remaining players have. @param {unknown} part Of G. @param {string[]} remaining @param {string[]} left */
function fillBlanks(part, remaining, left) {
  const isOtherList = Array.isArray(part) && part.length !== remaining.length + left.length
  if (isOtherList || !isObject(part)) return
  /** @param {any} own @param {any[]} others */
  function filled(own, others) {
    if (others.some(isBlank)) return own
    if (isBlank(own)) return others[0]
    if (!isObject(own) || Array.isArray(own) || !isObject(others[0])) return own
    const entryOf = (/** @type {string} */ key) => others.map(other => other[key])
    for (const key of Object.keys(others[0])) if (!entryOf(key).some(isBlank)) own[key] = filled(own[key], entryOf(key))
    return own
  }
  const others = remaining.map(id => part[id])
  if (Object.keys(part).every(key => remaining.includes(key) || left.includes(key))) {
    for (const id of others.some(isBlank) ? [] : left) part[id] = filled(part[id], others)
  } else {
    for (const value of Object.values(part)) fillBlanks(value, remaining, left)
  }
}
