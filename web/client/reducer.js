// The client as a pure function from a state and an event to the next state. It reads no clock, and sends nothing:
// session.js starts the requests that a new state asks for, and reports their answers as events.

/** @import { Correspondence, PrivateRoom, PrivateRoomNews } from './protocol.js' */
/** @import { RoomState, Search, State } from './state.js' */
/** @import { Closed, Queue } from './status.js' */

import { battleEvents, battleTransitions, endOf, identify } from './battles.js'
import { inEpoch } from './messages.js'
import { nextDecision, promptEvents, promptTransitions } from './prompts.js'
import { activeBattle, gameOf, isSeated, isWatching, NO_SEARCH, resync, update } from './state.js'
import { NONE } from './status.js'

/** @typedef {typeof transitions} Transitions */
/** @typedef {{ [Type in keyof Transitions]: { type: Type } & (Parameters<Transitions[Type]> extends [any, infer Data, ...any] ? Data : unknown) }[keyof Transitions]} Event */

const BATTLE_EVENTS = ['battleDetails', 'battleEvent', 'battleReconnect', 'battleStep', 'missedMessages', 'roomClosed', 'timerSnapshot']
/** @type {Search} */
const LEAVING = { phase: 'leaving' }

/** Whether this client has asked for a ticket that the server may still have. @param {State} state */
const hasOwnTicket = ({ search }) => search.phase !== 'none' && search.phase !== 'inherited'

/** @param {Queue} queue @returns {Queue} */
const queueOf = ({ game, ruleSetId, rematchOf }) => ({ ruleSetId, ...(game && { game }), ...(rematchOf && { rematchOf }) })

/** @param {State} state @param {Search} search @returns {State} */
const withSearch = (state, search) => ({ ...state, search })

/** @param {State} state @param {{ room?: PrivateRoom, why?: RoomState['why'] }} change */
function roomChanged(state, { room, why }) {
  const next = identify(update(state, 'room', { current: room, why, updates: state.room.updates + 1 }), room?.battleRoomId)
  // Entering a room drops a ticket from an earlier client.
  if (room) return hasOwnTicket(state) ? next : withSearch(next, NO_SEARCH)
  // The messages of a room's battle stop for a spectator who is no longer a member.
  return state.room.current?.battleRoomId ? battleTransitions.stoppedWatching(next) : next
}

const CHAT_KEPT = 200

/** @type {Record<string, (state: State, argument: any, now: number) => State>} */
const serverEvents = {
  ...battleEvents,
  ...promptEvents,

  /** @param {State} state @param {Queue & { isQueued: boolean, epoch?: string, isTakenOver: boolean }} session */
  sessionOpened(state, { isQueued, epoch, isTakenOver, ...queue }) {
    const isInherited = state.room.isInherited || isTakenOver
    const next = { ...update(inEpoch(state, epoch), 'room', { isInherited }), hasSession: true, rematchOffers: NONE }
    if (state.search.wasQueued) return withSearch(next, { ...state.search, isDropped: !isQueued })
    return hasOwnTicket(state) ? next : withSearch(next, isQueued ? { phase: 'inherited', queue: queueOf(queue) } : NO_SEARCH)
  },

  rematchOffers: (state, { offers }) => ({ ...state, rematchOffers: offers.length > 0 ? offers : NONE }),

  /** @param {State} state @param {{ roomId: string, seat: number, text: string }} said */
  postBattleChat(state, { roomId, seat, text }) {
    if (roomId !== state.battle.current?.id) return state
    const earlier = state.chat?.roomId === roomId ? state.chat.texts : NONE
    return { ...state, chat: { roomId, texts: [...earlier, { seat, text }].slice(-CHAT_KEPT) } }
  },

  matchmakingError: state => withSearch(state, NO_SEARCH),

  /** @param {State} state @param {PrivateRoomNews} news */
  privateRoomEvent(state, { type, data }) {
    if (type === 'roomUpdate') return roomChanged(state, { room: data })
    if (type === 'roomClosed') return roomChanged(state, { why: 'closed' })
    return type === 'playerKicked' && data.playerId === state.playerId ? roomChanged(state, { why: 'kicked' }) : state
  },

  announcement: (state, argument) => (typeof argument?.text === 'string' ? { ...state, announcement: { text: argument.text } } : state),
}

const transitions = {
  ...battleTransitions,
  ...promptTransitions,
  roomChanged,

  /** @param {State} state @param {{ name: string, argument: any }} event @param {number} now @returns {State} */
  server: (state, { name, argument }, now) => (Object.keys(serverEvents).includes(name) ? serverEvents[name](state, argument, now) : state),

  /**
   * `connect` has been called on a closed client, whose last choice may not have arrived.
   * @param {State} state
   * @param {{ playerId: string }} client
   * @returns {State}
   */
  connecting: (state, { playerId }) => ({ ...nextDecision(state), playerId, connection: 'connecting', closed: undefined }),

  /** The server has accepted a socket. @param {State} state @returns {State} */
  connected(state) {
    const { current, detailsOf, isCorrespondence } = state.battle
    const awaited = isSeated(state) && isCorrespondence && current?.id === detailsOf ? detailsOf : undefined
    const fresh = update(update(state, 'room', { isFetched: false }), 'battle', { isStreamed: false, missed: undefined })
    return resync({ ...update(fresh, 'seat', { awaited }), socket: { phase: 'online' } })
  },

  /** @param {State} state @returns {State} */
  synced(state) {
    const next = isSeated(state) ? state : update(state, 'battle', { isSurrendering: false })
    return { ...next, connection: 'online', hasSession: true, sync: undefined }
  },

  /** The socket has failed, and another will follow. @param {State} state @param {{ why: string }} event @returns {State} */
  lost: (state, { why }) => ({
    ...state,
    connection: state.connection === 'connecting' ? 'connecting' : 'lost',
    socket: { phase: 'lost', why },
    sync: undefined,
    search: state.search.phase === 'queued' ? { ...state.search, phase: 'joining' } : state.search,
  }),

  /** @param {State} state @param {{ closed: Closed, keepQueue?: boolean }} event @param {number} now @returns {State} */
  stopped(state, { closed, keepQueue }, now) {
    const { phase, result } = state.battle
    const ended = phase === 'ending' && result ? battleTransitions.ended(state, { result }, now) : state
    const playing = update(ended, 'battle', { isSurrendering: false })
    const next = { ...playing, connection: /** @type {const} */ ('closed'), closed, hasSession: false, sync: undefined }
    // After a takeover, the ticket is the other client's. After another refusal, `connect` continues the search.
    const search =
      closed.code === 'REPLACED' || keepQueue
        ? NO_SEARCH
        : closed.code !== 'CLOSED'
          ? state.search
          : hasOwnTicket(state)
            ? LEAVING
            : NO_SEARCH
    return { ...next, search, socket: { phase: 'closed', why: closed.code } }
  },

  /** @param {State} state @param {Queue & { request: object }} event */
  joining(state, { request, ...queue }) {
    const game = queue.rematchOf ? gameOf(state, queue.rematchOf) : queue.game
    return withSearch(state, { phase: 'joining', request, queue: queueOf({ ...queue, game }) })
  },

  /** @param {State} state @param {{ request: object }} event */
  joined: (state, { request }) =>
    state.search.phase === 'joining' && state.search.request === request
      ? withSearch(state, { ...state.search, phase: 'queued', wasQueued: true })
      : state,

  /** A reconnect must not send a refused team again. @param {State} state @param {{ request: object }} event */
  joinRefused: (state, { request }) =>
    state.search.request === request && state.connection !== 'closed' ? withSearch(state, LEAVING) : state,

  /** @param {State} state */
  cancelling: state => (state.search.phase === 'none' ? state : withSearch(state, LEAVING)),

  /** @param {State} state */
  cancelled: state => (state.search.phase === 'leaving' ? withSearch(state, NO_SEARCH) : state),

  /**
   * The server has said which room the player is in. A notification that has arrived since the request takes precedence.
   * @param {State} state
   * @param {{ room?: PrivateRoom, updates: number }} answer
   */
  roomFetched: (state, { room, updates }) =>
    update(updates === state.room.updates ? roomChanged(state, { room, why: 'closed' }) : state, 'room', { isFetched: true }),

  /** The player has decided what to do with an inherited room. @param {State} state */
  roomClaimed: state => update(state, 'room', { isInherited: false }),

  /** `open` has begun or, without an ID, is over. @param {State} state @param {{ roomId?: string }} event */
  opening: (state, { roomId }) => update(state, 'seat', { opening: roomId }),

  /** The request to reopen a correspondence battle over a new socket begins or ends. @param {State} state @param {{ isReopening: boolean }} event */
  reopen: (state, { isReopening }) => update(state, 'seat', { isReopening }),

  /** @param {State} state @param {{ list: Correspondence }} event @param {number} now @returns {State} */
  listed: (state, { list }, now) => ({ ...state, correspondence: { ...list, at: now } }),
}

/**
 * Returns the state after an event.
 * @param {State} state
 * @param {Event} event
 * @param {number} now A `performance.now()`.
 * @returns {State}
 */
export const reduce = (state, event, now) => transitions[event.type](state, /** @type {never} */ (event), now)

/**
 * Whether the client handles an event of the server. On connecting, the server repeats the end of the session's last
 * battle, which is not the correspondence battle that is open.
 * @param {State} state
 * @param {string} name
 * @param {any} argument
 */
export function admits({ seat: { awaited, isReopening } }, name, argument) {
  if (awaited && !(name === 'battleDetails' && argument.roomId === awaited)) return !BATTLE_EVENTS.includes(name)
  return !(isReopening && name === 'roomClosed' && argument.reason === 'vacated')
}

/**
 * Returns the events to reduce for one event of the server. Each is a step that listeners see: for example, one battle
 * ends before the next begins.
 * @param {State} state
 * @param {string} name
 * @param {any} argument
 * @returns {Event[]}
 */
export function stepsOf(state, name, argument) {
  const [{ phase, result }, id] = [state.battle, activeBattle(state)?.id]
  /** @type {Event} */
  const event = { type: 'server', name, argument }
  /** @type {Event[]} */
  const pendingEnd = phase === 'ending' && result ? [{ type: 'ended', result }] : []
  switch (name) {
    case 'matchSuccess':
      return [...pendingEnd, { type: 'seated', id: argument.data?.roomId }]
    case 'privateRoomEvent': {
      if (argument.type !== 'roomUpdate') break
      const { battleRoomId, players } = /** @type {PrivateRoom} */ (argument.data)
      // The player may have closed a correspondence battle that the room has started.
      const isNew = battleRoomId && battleRoomId !== state.room.current?.battleRoomId && battleRoomId !== id
      const isNamed = isNew && activeBattle(state) && !id
      const hasSeat = isNew && !isNamed && players.some(({ playerId }) => playerId === state.playerId)
      return hasSeat ? [event, ...pendingEnd, { type: 'seated', id: battleRoomId }] : [event]
    }
    case 'battleDetails':
      if (argument.roomId === state.seat.opening) return [...pendingEnd, event, { type: 'seated', id: argument.roomId }]
      if (argument.roomId === id) return [event]
      // The server sends only the newest of a player's battles.
      if (id && phase === 'playing' && state.sync && !state.battle.isCorrespondence && !state.battle.toWatch) {
        return [{ type: 'ended', result: { reason: 'missed' } }, event]
      }
      return [...pendingEnd, event]
    case 'battleReconnect':
      return id && argument.roomId !== id ? [...pendingEnd, event] : [event]
    case 'battleEvent':
      if (argument.type === 'BATTLE_END' && isWatching(state)) return [event, { type: 'ended', result: endOf(argument.data) }]
      if (argument.type === 'BATTLE_START' && argument.sequenceId === undefined && isSeated(state)) {
        return [{ type: 'ended', result: result ?? { reason: 'missed' } }, event]
      }
  }
  return [event]
}
