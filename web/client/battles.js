// The transitions of the battle that the client plays or watches: entering it, its messages and clocks, and its end.

/** @import { Battle, End, Message } from './api.js' */
/** @import { BattleResult, ClockSnapshot, MissedMessages } from './protocol.js' */
/** @import { BattleState, State } from './state.js' */
/** @import { Player } from './status.js' */

import { patched } from './delta.js'
import { catchUp, NO_MESSAGES, record, rewind } from './messages.js'
import { nextDecision, promptAfter } from './prompts.js'
import { activeBattle, isFighting, isSameBattle, isSeated, isWatching, NO_SEARCH, resync, update } from './state.js'
import { clockOf, clocksAt, NONE } from './status.js'
import { isObject } from './util.js'

/**
 * @typedef {object} Snapshot What the server says about the player's battle when asked.
 * @property {any} [view] Absent if there is no battle.
 * @property {number} sequence The ID of the last message in `view`: -1 before the first, and NaN if it is unknown.
 * @property {boolean} isStopped Whether the clocks have stopped. The views of most games do not say that it is over.
 */

const NOTHING_SHOWN = { isViewCurrent: false, ...NO_MESSAGES }
const NO_DETAILS = { players: NONE, isCorrespondence: false, keepsSeats: false, clocks: NONE }

/** @returns {End} */
const aborted = () => ({ winner: null, reason: 'given_up' })

/** Converts a result in which the server has its own word for an aborted battle. @param {End} result @returns {End} */
export function endOf({ winner = null, reason, places, sides }) {
  if (places?.length) return { winner, reason, places, ...(sides && { sides }) }
  return ['aborted', 'abandoned'].includes(reason) && !winner ? aborted() : { winner, reason }
}

/** Whether a view is the empty one that scripted rules show before the start. @param {any} view */
const isBlank = view => isObject(view) && Object.keys(view).every(key => key === 'sequenceId')

/** Returns the result of the current battle, if the private room has it. @param {State} state */
function resultInRoom(state) {
  const result = state.room.current?.lastBattleResult
  return result && result.battleRoomId === activeBattle(state)?.id ? endOf(result) : undefined
}

/** Whether the private room is still in the battle in which the player had a seat. @param {State} state */
function goesOnInRoom(state) {
  const [room, battle] = [state.room.current, activeBattle(state)]
  return room?.status === 'started' && room.players.length > 2 && battle?.role === 'player' && room.battleRoomId === battle.id
}

/** Returns the `BATTLE_END` that has arrived during the sync. @param {State} state */
export const bufferedEnd = ({ sync }) => sync?.buffer.find(({ type }) => type === 'BATTLE_END')

/** Whether the snapshot is of a running battle, or of one whose last message is still to be applied. @param {State} state @param {Snapshot} snapshot */
export function isRunning(state, { view, sequence, isStopped }) {
  const last = bufferedEnd(state)
  return view !== undefined && (!isStopped || (last !== undefined && !(last.sequenceId <= sequence)))
}

/**
 * Adds the record from `roomClosed`, which also names a ban or an erasure, for which `BATTLE_END` has `disconnect`.
 * @param {End} end @param {{ result?: BattleResult }} [closed] @returns {End}
 */
function withRecord(end, { result: record } = {}) {
  return record ? { ...end, reason: end.reason === 'disconnect' ? record.reason : end.reason, record } : end
}

/** Returns the result of a battle that a sync has found to be over. @param {State} state @param {Snapshot} [snapshot] @returns {End} */
export function missedResult(state, snapshot) {
  if (!snapshot) return resultInRoom(state) ?? { reason: 'missed' }
  const closed = state.sync?.attempt.roomClosed
  const failure = closed?.reason ? { winner: null, reason: closed.reason } : undefined
  const missed = goesOnInRoom(state) ? { winner: null, reason: 'left' } : { reason: 'missed' }
  const unknown = closed && snapshot.view === undefined ? aborted() : missed
  return withRecord(bufferedEnd(state)?.data ?? state.battle.result ?? failure ?? resultInRoom(state) ?? unknown, closed)
}

/** Makes this the current battle. @param {State} state @param {Battle} battle @param {BattleState['phase']} phase */
function enter(state, battle, phase) {
  const known = activeBattle(state)
  if (known && isSameBattle(known, battle)) {
    // A battle that has begun does not go back to an earlier phase.
    return update(state, 'battle', {
      phase: isFighting(state) ? state.battle.phase : phase,
      current: known.id || !battle.id ? known : battle,
    })
  }
  const details = battle.id !== state.battle.detailsOf && NO_DETAILS
  const entered = update(state, 'battle', { phase, current: battle, result: undefined, ...NOTHING_SHOWN, ...details })
  return update(entered, 'prompt', { optional: undefined })
}

/** Names the current battle, if its ID is not known yet. @param {State} state @param {string | undefined} id */
export function identify(state, id) {
  const known = activeBattle(state)
  return known && !known.id && id ? update(state, 'battle', { current: { ...known, id } }) : state
}

/** Replaces the view. Without a message, an absent view is no update. @param {State} state @param {any} view @param {Message} [message] */
function show(state, view, message) {
  if (view === undefined && !message) return update(state, 'battle', { view })
  // A spectator's new node can be a little behind the last one.
  const isNew = message && message.sequenceId >= state.battle.nextMessage
  const recorded = isNew ? record(state, [message], message.sequenceId + 1) : state
  return update(recorded, 'battle', { view, isViewCurrent: true, update: { view, message: isNew ? message : undefined } })
}

/** Applies a message to the view. @param {State} state @param {Message} message */
function apply(state, message) {
  const [{ sequenceId, stateDelta }, before] = [message, state.battle.view]
  const view = stateDelta ? patched(before ?? {}, stateDelta) : before
  // A battle can end before its rules have started.
  const hasStarted = before !== undefined || message.type !== 'BATTLE_END' || !isBlank(view)
  // Rules for two may use this type for their own ends.
  const next = message.type === 'PLAYER_LEFT' && state.battle.players.length > 2 ? markLeft(state, message.data.player) : state
  return show(next, !hasStarted ? undefined : isObject(view) ? { .../** @type {object} */ (view), sequenceId } : view, message)
}

/** Clears all that belongs to a running battle. @param {State} state @param {Partial<BattleState>} fields */
function exit(state, fields) {
  const left = update(state, 'battle', { ownClock: undefined, seatedIn: undefined, isSurrendering: false, ...fields })
  return nextDecision(left, { offer: undefined, settled: undefined, optional: undefined })
}

/** Applies a numbered message of the player's own battle. @param {State} state @param {Message} message @returns {State} */
function play(state, message) {
  const { sync, battle } = state
  if (sync) return { ...state, sync: { ...sync, buffer: [...sync.buffer, message] } }
  if (message.sequenceId <= battle.sequence) return state
  if (!isFighting(state) || message.sequenceId > battle.sequence + 1) return resync(state)
  const next = apply(update(state, 'battle', { sequence: message.sequenceId }), message)
  if (message.type !== 'BATTLE_END') return promptAfter(next, message)
  return nextDecision(update(next, 'battle', { phase: 'ending', result: message.data }), { offer: undefined, optional: undefined })
}

/** Notes the battle in which the player has a seat. @param {State} state @param {string} id */
function returnTo(state, id) {
  const noted = update(state, 'battle', { seatedIn: id })
  if (!isSeated(state)) return noted
  const named = identify(noted, id)
  if (!state.sync || named.battle.current?.id === id) return named
  // It is an earlier battle after a restore from a backup, or a later one that another client has started.
  const forgotten = nextDecision(update(named, 'battle', { isSurrendering: false }), { offer: undefined })
  return enter(forgotten, { id, role: 'player' }, state.battle.phase === 'matched' ? 'matched' : 'playing')
}

/** @param {State} state @param {string} id @param {Partial<Player>} fields */
function updatePlayer(state, id, fields) {
  return update(state, 'battle', { players: state.battle.players.map(it => (it.id === id ? { ...it, ...fields } : it)) })
}

/** Notes that the battle goes on without this player. @param {State} state @param {string} id */
function markLeft(state, id) {
  if (!state.battle.players.some(it => it.id === id && !it.hasLeft)) return state
  const marked = updatePlayer(state, id, { hasLeft: true, awayUntil: undefined })
  // A correspondence battle stays open for its leaver to watch.
  return id === state.playerId && state.battle.isCorrespondence ? update(marked, 'battle', { isSurrendering: false }) : marked
}

/** Notes what a clock's snapshot says about its player. @param {State} state @param {ClockSnapshot} snapshot */
function noteStanding(state, { playerId, hasLeft, isOut = false }) {
  const isNews = state.battle.players.some(it => it.id === playerId && Boolean(it.isOut) !== isOut)
  const next = isNews ? updatePlayer(state, playerId, { isOut }) : state
  return hasLeft ? markLeft(next, playerId) : next
}

export const battleTransitions = {
  /** The queue, the private room or `openBattle` has given the player a seat. @param {State} state @param {{ id?: string }} battle @returns {State} */
  seated(state, { id }) {
    const fresh = update(state, 'battle', { isStreamed: false, ownClock: undefined, isSurrendering: false })
    const unprompted = nextDecision(fresh, { offer: undefined, settled: undefined, history: NONE })
    // A battle that the game's backend has started takes the player out of their private room.
    const { current: room, isFetched } = state.room
    const moved = update(unprompted, 'room', { isFetched: isFetched && (!room || room.battleRoomId === id) })
    return resync({ ...enter(moved, { id, role: 'player' }, 'matched'), search: NO_SEARCH, sync: undefined })
  },

  /** A sync has found the player's battle running. @param {State} state @param {Snapshot} snapshot @returns {State} */
  resumed(state, { view, sequence }) {
    const id = activeBattle(state)?.id ?? state.room.current?.battleRoomId ?? state.battle.seatedIn
    const entered = enter(sequence === state.battle.sequence ? state : nextDecision(state), { id, role: 'player' }, 'playing')
    const current = catchUp(rewind(entered, sequence), state.sync?.buffer, sequence)
    const shown = show(update(current, 'battle', { sequence }), sequence === -1 && isBlank(view) ? undefined : view)
    return { ...shown, search: ['none', 'inherited'].includes(state.search.phase) ? NO_SEARCH : { phase: 'leaving' } }
  },

  /** A sync has found the player's battle over. @param {State} state @param {Snapshot} snapshot */
  lastView(state, snapshot) {
    // A repeated end has the whole view, also after the room has been removed.
    const { stateDelta } = (state.battle.missed && bufferedEnd(state)) || {}
    const view = snapshot.view ?? (stateDelta && patched({}, stateDelta))
    const current = catchUp(state, state.sync?.buffer)
    return view === undefined || isBlank(view) ? current : show(current, view)
  },

  /** @param {State} state @param {{ result: End }} event @param {number} now */
  ended(state, { result }, now) {
    if (!activeBattle(state)) return state
    const { view } = state.battle
    const clocks = clocksAt(state.battle, now).map(clock => ({ ...clock, running: false }))
    // Views of the built-in game say that it is over, and this end may have come without a last view.
    return exit(state, { phase: 'ended', result, clocks, view: view?.currentPhase ? { ...view, status: 'Ended' } : view })
  },

  /** The client has left a correspondence battle, which goes on. @param {State} state */
  vacated(state) {
    const left = exit(state, { phase: 'none', current: undefined, result: undefined, view: undefined, clocks: NONE, ...NOTHING_SHOWN })
    // The view that is being fetched may be that battle's.
    return state.sync ? resync(left) : left
  },

  /** It applies to the player's battle, or to the one that `connect` is resuming, and never to a later one. @param {State} state */
  surrendering(state) {
    const hasBattle = !state.closed && (isSeated(state) || state.connection === 'connecting')
    return hasBattle ? update(state, 'battle', { isSurrendering: true }) : state
  },

  /** `watch` has begun or, without an ID, is over. @param {State} state @param {{ id?: string }} battle */
  askingToWatch: (state, { id }) => update(state, 'battle', { toWatch: id }),

  /** @param {State} state */
  stoppedWatching: state => (isWatching(state) ? update(state, 'battle', { phase: 'none', current: undefined }) : state),
}

/** The transitions for the server's events about a battle. */
export const battleEvents = {
  /** @param {State} state @param {{ roomId: string, game?: string, players: Player[], isCorrespondence?: boolean, keepsSeats?: boolean }} details */
  battleDetails(state, { roomId, game, players, isCorrespondence = false, keepsSeats = false }) {
    const { battle, seat, playerId } = state
    const forgotten = battle.phase === 'ended' && { phase: /** @type {const} */ ('none'), current: undefined, result: undefined }
    const cleared = roomId !== battle.detailsOf && { ...NOTHING_SHOWN, missed: undefined, clocks: NONE, ...forgotten }
    const detailed = update(state, 'battle', { ...cleared, detailsOf: roomId, game, players, isCorrespondence, keepsSeats })
    const next = roomId === seat.awaited ? update(detailed, 'seat', { awaited: undefined }) : detailed
    if (roomId === seat.opening) return update(next, 'seat', { opening: undefined })
    const isOwn = players.some(({ id }) => id === playerId) && !battle.toWatch
    return isOwn ? returnTo(next, roomId) : update(next, 'battle', { announced: roomId })
  },

  /** They are recorded together with the view that follows. @param {State} state @param {MissedMessages} missed */
  missedMessages(state, missed) {
    const { detailsOf, missed: earlier } = state.battle
    if (missed.roomId !== detailsOf) return state
    const messages = earlier?.roomId === detailsOf ? [...earlier.messages, ...missed.messages] : missed.messages
    const held = update(state, 'battle', { missed: { ...missed, messages } })
    // A node that has fallen behind skips messages without closing the socket.
    return isFighting(state) && !state.sync ? resync(held) : held
  },

  /** @param {State} state @param {{ roomId: string }} battle */
  battleReconnect: (state, { roomId }) => returnTo(state, roomId),

  /** @param {State} state @param {Omit<Message, 'sequenceId'> & { sequenceId?: number }} message */
  battleEvent(state, message) {
    const [{ sequenceId, type, data }, { battle, room }] = [message, state]
    // Only spectators get messages without a number. Over each socket, the first one has the whole view as its data.
    if (sequenceId === undefined && type === 'BATTLE_START') {
      const entered = enter(state, { id: battle.toWatch ?? battle.announced ?? room.current?.battleRoomId, role: 'spectator' }, 'watching')
      return show(update(catchUp(entered), 'battle', { isStreamed: true, announced: undefined }), isBlank(data) ? undefined : data)
    }
    const next = sequenceId === undefined ? state : (isWatching(state) ? apply : play)(state, /** @type {Message} */ (message))
    const endedEarlier = type === 'BATTLE_END' && next.sync && !battle.current
    return endedEarlier ? update(next, 'battle', { phase: 'ended', result: data }) : next
  },

  /** @param {State} state @param {{ roomId: string, reason?: string, result?: BattleResult }} closed @param {number} now */
  roomClosed(state, closed, now) {
    const [{ roomId, reason }, { phase, result }, id] = [closed, state.battle, activeBattle(state)?.id]
    const end = (/** @type {End} */ result) => battleTransitions.ended(state, { result: withRecord(result, closed) }, now)
    if (id && id !== roomId) return state
    if (phase === 'ending' && result) return end(result)
    // A live battle without clocks goes on by correspondence, and has to be opened again.
    if (reason === 'vacated' && state.battle.keepsSeats && isSeated(state)) return resync(state)
    if (reason === 'vacated') return isFighting(state) ? battleTransitions.vacated(state) : state
    if (reason && (!state.sync || isWatching(state))) return end({ winner: null, reason })
    if (state.sync && !isWatching(state)) return resync(state, { roomClosed: closed })
    return phase === 'matched' ? state : end(resultInRoom(state) ?? aborted())
  },

  /** @param {State} state @param {{ snapshots: ClockSnapshot[] }} timers @param {number} now */
  timerSnapshot(state, { snapshots }, now) {
    const snapshot = snapshots.find(({ playerId }) => playerId === state.playerId)
    const hasAll = (snapshots.length > 1 || state.battle.players.length === 1) && state.battle.phase !== 'ended'
    const all = hasAll && { clocks: snapshots.map(it => clockOf(it, it.config, 0)), clocksAt: now }
    const next = snapshots.reduce(noteStanding, state)
    return update(next, 'battle', { ...all, ...(snapshot && { ownClock: { snapshot, at: now } }) })
  },

  /** @param {State} state @param {{ disconnectedPlayerId: string, graceTimeRemaining: number }} opponent @param {number} now */
  opponentDisconnected: (state, { disconnectedPlayerId, graceTimeRemaining }, now) =>
    updatePlayer(state, disconnectedPlayerId, { awayUntil: now + graceTimeRemaining }),

  /** @param {State} state @param {{ reconnectedPlayerId: string }} opponent */
  opponentReconnected: (state, { reconnectedPlayerId }) => updatePlayer(state, reconnectedPlayerId, { awayUntil: undefined }),
}
