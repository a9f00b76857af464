// Answers what boardgame.io leaves open: whom a game waits for, who is eliminated, and who has won.

/** @import { Action, Options } from './index.js' */
/** @import { Engine, Match, Position } from './match.js' */
/** @import { Absence } from './rounds.js' */
/** @import { Waiting } from './waiting.js' */

import { endOf, mayBeOrder, ownRankingOf, rankingOf } from './gameover.js'
import { playersOf, positionOf, Refusal } from './match.js'
import { isAhead, playersIn, Rounds } from './rounds.js'
import { TAKES_CONTEXT } from './version.js'
import { certainly, guess, situationOf } from './waiting.js'

/** @typedef {{ count: number, isCooperative: boolean }} Table */
/** @typedef {{ active: string[], out: string[], waiting: Waiting, result: object | null, number: number, current: string }} Turn `result` is for the rules' `end`. */

/** A game's own move for passing also keeps its books, which `endTurn` does not. */
const PASSES = /^moves\.(pass|skip)(_?turn)?$/i
const QUOTED_CHARS_MAX = 200

/** A node logs only an `Error`, and without its text, which may contain a secret. @param {unknown} thrown */
export const logThrown = thrown =>
  thrown instanceof Error ? console.error(thrown) : console.error(thrown, new Error('the game threw a value that is no Error'))

/** Calls the game's code, whose failure must not end the battle. @template T @param {() => T} call @param {T} fallback */
export function orElse(call, fallback) {
  try {
    return call()
  } catch (error) {
    if (!(error instanceof Refusal)) logThrown(error)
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
    return this.engine.enumerated(match, playerID, this.enumerate)
  }

  /** Whether a player may send an action. An event that the game enumerates for them is a legal move too. @param {Match} match @param {string} playerID @param {Action} choice */
  allows(match, playerID, choice) {
    if (this.engine.offers(choice)) return true
    const isListed = () => this.enumerated(match, playerID).some(({ action, args }) => action === choice.action && args === choice.args)
    return this.engine.events.includes(choice.action) && orElse(isListed, false)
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
      ...this.engine.events.filter(it => it === 'events.pass'),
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
