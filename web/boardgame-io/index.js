// Turns a boardgame.io game into rules for ServerV2.
//
// Every action is a value of one form, with its arguments as JSON text, because a game declares no types for them. The
// results of `ai.enumerate` are never listed to players: it sees the secret state.

/** @import { Game } from 'boardgame.io' */
/** @import { Action, Chat, ChatMessage, GameRules, Options } from './index.js' */
/** @import { Log } from './log.js' */
/** @import { Match } from './match.js' */
/** @import { Table, Turn } from './referee.js' */
/** @import { Absence, Debt } from './rounds.js' */

import { boardCalls, botsCanMove, listsEvents, usesChat, usesStages } from './board.js'
import { messageOf } from './chat.js'
import { checkGame, stylesOf } from './check.js'
import { logJson, partOf, record } from './log.js'
import { Engine, playersOf, positionOf, Refusal } from './match.js'
import { logThrown, orElse, Referee } from './referee.js'
import { differs, startsPhase } from './rounds.js'
import { STAMP } from './version.js'
import { without } from './waiting.js'

/** @typedef {{ answering: string[], continues: boolean }} Progress The awaited players whose opponent has acted since they did, and whether the last action earns no time. */
/** @typedef {Absence & { skipped?: { playerID: string, turn: number, inRow: number }, idleMoves?: number, stoppedBy?: string }} Leavers `skipped` is the last skip, and `idleMoves` counts the leavers' moves in a row that have ended no turn or stage. */
/** @typedef {Turn & Progress & Leavers & { id: string, table: Table, match: Match, log: Log, chat: ChatMessage[] }} State */
/** @typedef {{ match: Match, entries: Log, turn: Turn }} Attempt */

/** A chat with twice as many entries is cut to this length. Cutting it rarely keeps the views' deltas small. */
const ENTRIES_KEPT = 200
/** Enumerated moves that a timeout tries. */
const TRIES_MAX = 32
/** Skips in a row after which the game is taken to return to its leavers for ever. */
const SKIPS_MAX = 64
/** Every view has the chat, so a message gets less room than a move. */
const CHAT_CHARS_MAX = 1024
const CHAT_FORM = { $form: { type: 'object', properties: { chat: { type: 'string', title: 'Message', minLength: 1 } } } }

/** @param {Game<any, any>} game @param {Options} [options] @returns {GameRules} */
export function toRules(game, options = {}) {
  checkGame(game)
  const engine = new Engine(game, JSON.parse(boardCalls))
  const referee = new Referee(engine, options)
  const { actions, hasSecrets } = engine
  // A bot sends its enumerated events as a player does.
  const sendable = [...new Set([...actions, ...(referee.enumerate && listsEvents ? engine.events : [])])]
  // No random text is a list in JSON, so bots and tests play only what `suggest` returns.
  const args = { type: 'string', title: 'Arguments', description: 'A list in JSON, such as [3, "a"]' }
  const stateID = { type: 'integer', title: 'State', description: 'The _stateID that the action is for' }
  const action = { title: 'Action', ...(sendable.length > 0 ? { enum: sendable } : { type: 'string' }) }
  const form = {
    $form: { type: 'object', properties: { action, args, stateID }, required: ['action', 'args'] },
  }
  const hasChat = (options.chat ?? usesChat) || undefined
  const chatForms = hasChat ? [CHAT_FORM] : []

  /** Plays an action, and throws now if its result would make a later call throw. @param {State} state @param {number} seat @param {Action} choice @param {boolean} [isOffered] @returns {Attempt} */
  function attempt(state, seat, choice, isOffered = referee.allows(state.match, String(seat), choice)) {
    return checked(state, seat, engine.play(state.match, String(seat), choice, isOffered))
  }

  /** @param {State} state @param {number} seat @param {ReturnType<Engine['play']>} next @returns {Attempt} */
  function checked({ table, waiting }, seat, next) {
    for (let at = 0; hasSecrets && at < table.count; at++) engine.viewJson(next.match, String(at))
    const { [seat]: _, ...rested } = waiting.rested
    return { match: next.match, entries: next.entries.map(partOf), turn: referee.turnOf(next.match, table, rested) }
  }

  /** What `validate` has computed. `choose` gets the same object only if it follows in the same step. @type {WeakMap<Action, Attempt>} */
  const validated = new WeakMap()

  /** Applies an action. Returns whether the game has accepted it. @param {State} state @param {number} seat @param {Action} choice */
  function apply(state, seat, choice) {
    const next = validated.get(choice) ?? orElse(() => attempt(state, seat, choice), null)
    if (next === null) return false
    advance(state, seat, choice, next)
    if (state.skipped) state.skipped.inRow = 0
    unblock(state)
    return true
  }

  /** @param {State} state @param {number} seat @param {Action} choice @param {Attempt} next */
  function advance(state, seat, choice, { match, turn, entries }) {
    const others = state.excused && playersOf({ numPlayers: state.table.count }).filter(playerID => playerID !== String(seat))
    if (others && differs(state.match, match, others)) delete state.excused
    Object.assign(state, progressOf(state, String(seat), choice, turn), turn, { match })
    record(state.log, entries)
  }

  /** Completes a round that still waits for a leaver whose stage has been ended, or else ends the battle. @param {State} state */
  function unblock(state) {
    const { skipped, result, number, active, excused, match } = state
    if (skipped?.turn !== number || result || awaitsLeaver(state)) return
    const debt = excused && debtOf(state)
    if (debt ? !settle(state, debt) : referee.isStuck(match, active)) stopFor(state, (debt ?? skipped).playerID)
  }

  /** @param {State} state */
  const debtOf = state => orElse(() => referee.rounds.debtOf(state), undefined)

  /** Makes the leavers' moves if they involve no choice. Returns whether it has. @param {State} state @param {Debt} debt */
  function settle(state, { playerID, match, entries }) {
    const next = entries && orElse(() => checked(state, Number(playerID), { match, entries }), null)
    if (!next) return false
    delete state.excused
    advance(state, Number(playerID), { action: `moves.${entries[0].action.payload.type}`, args: '[]' }, next)
    if (!state.result && !awaitsLeaver(state) && referee.isStuck(match, state.active)) stopFor(state, playerID)
    return true
  }

  /** Ends the turn or the stage of a player who has left. Returns whether the game has allowed that. @param {State} state @param {number} seat */
  function skip(state, seat) {
    const { match, number, excused } = state
    const playerID = String(seat)
    const skipped = { playerID, turn: number, inRow: (state.skipped?.inRow ?? 0) + 1 }
    if (skipped.inRow > SKIPS_MAX) return false
    const debt = debtOf(state)
    if (debt && settle(state, debt)) {
      state.skipped = skipped
      return true
    }
    const stage = positionOf(match).ctx.activePlayers?.[playerID]
    for (const action of referee.skipsOf(state, playerID)) {
      const choice = { action, args: '[]' }
      const next = orElse(() => attempt(state, seat, choice, true), null)
      if (!next || !(next.turn.result || referee.hasMovedOn(match, next.match, playerID))) continue
      state.skipped = skipped
      if (stage !== undefined) state.excused = { [playerID]: stage, ...excused }
      advance(state, seat, choice, next)
      if (state.number !== number && !state.result) {
        state.endedTurn = number
        const phaseWaits = debt && startsPhase(match, debt.match) && !startsPhase(match, next.match)
        // A further turn cannot help, unless it is a leaver's or the game has noted the pass.
        if (phaseWaits && action.startsWith('events.') && !state.left.includes(state.current)) stopFor(state, playerID)
      }
      unblock(state)
      return true
    }
    return false
  }

  /** @param {State} state @param {number | 'spectator' | 'report'} viewer @param {{ asJson?: boolean, onlyPosition?: boolean }} [form] @returns {any} */
  function view(state, viewer, { asJson, onlyPosition } = {}) {
    if (!asJson) return JSON.parse(view(state, viewer, { asJson: true }))
    const { id, match, log, chat, waiting, stoppedBy } = state
    const playerID = typeof viewer === 'number' ? String(viewer) : null
    const common = { _stateID: match._stateID, matchID: id, actions, hasSecrets, hasChat, stoppedBy }
    const shown = () => (viewer === 'report' ? JSON.stringify(engine.wholeView(positionOf(match))) : engine.viewJson(match, playerID))
    // Many a `playerView` fails for the playerID null.
    const position = viewer === 'spectator' ? orElse(shown, null) : shown()
    if (position === null) return JSON.stringify({ isHidden: true })
    if (onlyPosition) return position
    const rest = JSON.stringify({ chatMessages: playerID ? chat : [], isAwaited: waiting.awaited.includes(String(viewer)), ...common })
    return `${position.slice(0, -1)},"log":${logJson(log, playerID)},${rest.slice(1)}`
  }

  /** @param {Match} match @param {number} seat */
  function sample(match, seat) {
    const left = referee.enumerated(match, String(seat))
    return Array.from({ length: Math.min(left.length, TRIES_MAX) }, () => left.splice(Math.floor(Math.random() * left.length), 1)[0])
  }

  /** Plays an enumerated move, unless a leaver's lead nowhere, as sorting their hand would. @param {State} state @param {number} seat */
  function playAtRandom(state, seat) {
    const [playerID, { match }] = [String(seat), state]
    const choices = orElse(() => sample(match, seat), [])
    if (!state.left.includes(playerID)) return choices.some(choice => apply(state, seat, choice))
    const mayStay = (state.waiting.isCertain || state.current === playerID) && (state.idleMoves ?? 0) < SKIPS_MAX
    for (const choice of choices) {
      const next = orElse(() => attempt(state, seat, choice), null)
      const movesOn = next && (next.turn.result || referee.hasMovedOn(match, next.match, playerID))
      // One such move may be what the others wait for.
      if (!next || !(movesOn || mayStay || !state.idleMoves)) continue
      state.idleMoves = movesOn ? 0 : (state.idleMoves ?? 0) + 1
      validated.set(choice, next)
      return apply(state, seat, choice)
    }
    state.idleMoves = 0
    return false
  }

  const rules = {
    // boardgame.io's own server stores states, so its games may depend on anything, such as a counter for ids.
    replicate: 'state',
    valueBytes: 65_536,
    spectators: Boolean(options.spectators) || !hasSecrets,
    hasBots: botsCanMove && Boolean(referee.enumerate),

    /** @param {unknown[]} players @param {unknown} _tell @param {{ settings: Record<string, unknown>, sides?: number[][] }} ruleSet @returns {State} */
    start(players, _tell, { settings, sides }) {
      const table = { count: players.length, isCooperative: sides?.length === 1 }
      const match = engine.start(table.count, setupDataOf(settings, options))
      if (typeof match === 'string')
        throw new Error(
          `the game rejects its setupData: ${match}. Set [settings.setupData] in the rule set, or pass setupData to toRules()`,
        )
      const id = String(Date.now())
      return { id, table, match, ...referee.turnOf(match, table, {}), answering: [], continues: false, log: [], chat: [], left: [] }
    },

    /** @param {State} state @param {number} seat */
    choices: (state, seat) => (isPrompted(state, String(seat)) ? [form] : []),

    /** @param {State} state @param {number} seat */
    optional: (state, seat) => (state.active.includes(String(seat)) && !isPrompted(state, String(seat)) ? [form, ...chatForms] : chatForms),

    /** @param {State} state @param {number} seat @param {Action | Chat} choice */
    validate(state, seat, choice) {
      if ('chat' in choice) return choice.chat.length > CHAT_CHARS_MAX ? 'That message is too long.' : null
      try {
        validated.set(choice, attempt(state, seat, choice))
        return null
      } catch (error) {
        if (error instanceof Refusal) return error.message
        logThrown(error)
        return 'The game could not make that move.'
      }
    },

    /** @param {State} state @param {number} seat @param {Action | Chat} choice */
    choose(state, seat, choice) {
      if ('chat' in choice) {
        state.chat = appended(state.chat, [messageOf(state.chat, seat, choice.chat)])
      } else if (apply(state, seat, choice)) {
        delete state.idleMoves
      } else {
        // The move has been acknowledged, so the battle must not go on without it.
        throw new Error(`the game refuses ${choice.action}, which it had accepted`)
      }
    },

    /** @param {State} state */
    continuesTurn: ({ continues }) => continues,

    /** @param {State} state @param {number} seat */
    suggest: ({ match, active }, seat) => (active.includes(String(seat)) ? referee.enumerated(match, String(seat)) : []),

    /** @param {State} state @param {number} seat */
    timeout(state, seat) {
      const [playerID, { isCertain }] = [String(seat), state.waiting]
      if (playAtRandom(state, seat)) return
      if (state.left.includes(playerID)) {
        if (skip(state, seat)) return
        if (isCertain || !referee.mayGoOn(state, playerID)) return stopFor(state, playerID)
      }
      if (isCertain) {
        state.result = referee.ignoredEnd(state.match) ?? referee.lossOnTime(state, playerID)
        return
      }
      state.waiting = without(state.waiting, positionOf(state.match).ctx, playerID)
      if (state.left.includes(playerID)) unblock(state)
      if (state.waiting.awaited.length === 0) state.result ??= referee.stalledEnd(state.match, state.active)
    },

    /** @param {State} state @param {number} seat @param {unknown} _tell @param {string} reason */
    leave(state, seat, _tell, reason) {
      state.left.push(String(seat))
      if (reason === 'total_time_timeout' && !state.waiting.isCertain) state.result = { undecided: true }
    },

    /** @param {State} state @param {number} seat */
    out: ({ out }, seat) => out.includes(String(seat)),

    /** @param {State} state */
    end: ({ result }) => result,

    // The marks are on the function, so that they go if an author replaces `view`.
    view: Object.assign(view, { $returnsJson: true, $adapter: STAMP }),

    /** A battle hides a move that throws behind a refusal, so the test tries one itself. @param {State} state */
    invariant(state) {
      for (const seat of state.result ? [] : state.waiting.awaited.map(Number)) {
        const [choice] = sample(state.match, seat)
        try {
          if (choice) attempt(state, seat, choice)
        } catch (error) {
          if (error instanceof Refusal) continue
          const frames = /** @type {Error} */ (error)?.stack?.match(/^ {4}at .*/gm) ?? []
          const what = `${choice.action} of player ${seat} fails with the arguments ${choice.args} from \`enumerate\`: ${error}`
          return [what, ...frames].join('\n')
        }
      }
      return true
    },

    /** @param {State} state @param {number} seat */
    hidden({ match }, seat) {
      if (!options.hidden) return []
      const { G, ctx } = positionOf(match)
      return options.hidden({ G, ctx, playerID: String(seat) })
    },

    // With these hooks, the author's tools do not track the objects that a match shares with its undo history.
    save: (/** @type {State} */ state) => state,
    load: (/** @type {State} */ saved) => saved,
  }
  // With `optional`, every client asks for its choices after every move.
  const mayShareTurn = usesStages || sendable.includes('events.setActivePlayers')
  if (!mayShareTurn && chatForms.length === 0) Reflect.deleteProperty(rules, 'optional')
  // The build defines this function, to inspect the game.
  Reflect.get(globalThis, 'serverv2Inspect')?.({ game, options, engine, rules, styles: stylesOf(game) })
  return /** @type {any} */ (rules)
}

/** Without clocks, nothing would correct a guess that overlooks a leaver. @param {State} state @param {string} playerID */
function isPrompted({ waiting: { awaited, isCertain, able, stalled }, left, active, current }, playerID) {
  const mayBlock = (playerID === current ? active : able).includes(playerID)
  return awaited.includes(playerID) || (!isCertain && mayBlock && left.includes(playerID) && !stalled.includes(playerID))
}

/** @param {State} state */
const awaitsLeaver = state => state.left.some(playerID => isPrompted(state, playerID))

/** Ends a game that cannot go on without a player who has left. @param {State} state @param {string} playerID */
function stopFor(state, playerID) {
  state.result = { undecided: true }
  state.stoppedBy = playerID
}

/** A rule set's other settings and the host's options are added to its `setupData`. @param {Record<string, unknown>} settings @param {Options} options */
function setupDataOf({ setupData, ...others }, options) {
  const base = setupData ?? options.setupData
  const isObject = base === undefined || (typeof base === 'object' && !Array.isArray(base))
  return isObject && Object.keys(others).length > 0 ? { ...base, ...others } : base
}

/** @template T @param {T[]} entries @param {T[]} more */
function appended(entries, more) {
  const all = entries.concat(more)
  return all.length > 2 * ENTRIES_KEPT ? all.slice(-ENTRIES_KEPT) : all
}

/**
 * A player's actions in a row within one turn count as one choice, because many can be repeated without end.
 * @param {State} before
 * @param {string} playerID
 * @param {Action} choice
 * @param {Turn} after
 * @returns {Progress}
 */
function progressOf({ answering, waiting, number }, playerID, { action, args }, after) {
  // With an argument, `endTurn` can give the next turn to its sender.
  const isNewTurn = after.number !== number && (action.startsWith('moves.') || JSON.parse(args).length === 0)
  return {
    answering: isNewTurn ? [] : waiting.awaited.filter(other => other !== playerID),
    continues: !isNewTurn && !answering.includes(playerID),
  }
}
