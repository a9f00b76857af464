// Finds out whether a round, in which several players each move, needs a leaver. It tries moves on copies of the match.

/** @import { Ctx } from 'boardgame.io' */
/** @import { Log, Move } from './log.js' */
/** @import { Engine, Match } from './match.js' */

import { movesSince } from './log.js'
import { edited, playersOf, positionOf } from './match.js'
import { situationOf, WAITING } from './waiting.js'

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

const STARTS = /^(start|begin)/i
/** Kinds of move that are tried in a round. */
const KINDS_MAX = 4

export class Rounds {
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
        const next = this.engine.play(match, id, { action, args: JSON.stringify(args.map(arg => (arg === playerID ? id : arg))) }, true)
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
export const playersIn = ({ activePlayers }, stage) => Object.keys(activePlayers ?? {}).filter(id => activePlayers?.[id] === stage)

/** Whether a leaver's skip has led to a later stage than that of the others. @param {Absence} state @param {Ctx} ctx @param {string} playerID */
export function isAhead({ excused, left }, ctx, playerID) {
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
