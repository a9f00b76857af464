// The client's whole state, and the questions that are asked of it. It is never mutated: reducer.js computes the next one.

/** @import { Battle, Clock, End, Message, Offer } from './api.js' */
/** @import { BattleResult, ClockSnapshot, MissedMessages, PrivateRoom } from './protocol.js' */
/** @import { Closed, Player, Status } from './status.js' */

import { NONE } from './status.js'

/**
 * @typedef {object} State
 * @property {string} playerId
 * @property {Status['connection']} connection
 * @property {Closed} [closed]
 * @property {boolean} hasSession Whether the server has opened a session since `connect` was called.
 * @property {string} [epoch] Identifies the cluster's history, to which the IDs of messages belong.
 * @property {{ phase: 'online' | 'lost' | 'closed', why?: string }} socket It is replaced at each attempt to connect.
 * @property {Sync} [sync] Present while the client fetches what it has missed.
 * @property {Search} search
 * @property {RoomState} room
 * @property {BattleState} battle
 * @property {Prompt} prompt
 * @property {CorrespondenceSeat} seat
 * @property {Status['correspondence']} [correspondence]
 * @property {Status['rematchOffers']} rematchOffers
 * @property {Status['announcement']} [announcement]
 * @property {{ roomId: string, texts: Status['postBattleChat'] }} [chat]
 */

/**
 * @typedef {object} Sync
 * @property {{ roomClosed?: { reason?: string, result?: BattleResult } }} attempt Replacing it restarts the fetch.
 * @property {Message[]} buffer The battle messages that have arrived meanwhile.
 */

/**
 * @typedef {object} Search The player's search for an opponent.
 * @property {'none' | 'joining' | 'queued' | 'inherited' | 'leaving'} phase `inherited`: an earlier client has queued.
 *   `leaving`: the server may have a ticket that is not wanted, because a ticket outlasts a lost connection.
 * @property {object} [request] The payload of `joinMatchmaking`, while `joining` or `queued`.
 * @property {Status['queue']} [queue]
 * @property {boolean} [wasQueued] Whether the server has acknowledged `request`.
 * @property {boolean} [isDropped] Whether the server has said on connecting that it no longer has that ticket.
 */

/**
 * @typedef {object} RoomState
 * @property {PrivateRoom} [current]
 * @property {'left' | 'kicked' | 'closed'} [why] Why there is none.
 * @property {boolean} isInherited Whether it was taken over from another session, and this client has not used it.
 * @property {boolean} isFetched Whether it has been fetched over this socket.
 * @property {number} updates How often it has been set.
 */

/**
 * @typedef {object} BattleState
 * @property {'none' | 'matched' | 'playing' | 'ending' | 'watching' | 'ended'} phase `matched`: the view has not been
 *   fetched yet. `ending`: the result has arrived, but is not committed yet.
 * @property {Battle} [current] Absent in the phase `none`, and if the battle ended before this client connected.
 * @property {End} [result] Present while `ending` and `ended`.
 * @property {boolean} isSurrendering
 * @property {any} [view] The last view. It stays until the next battle has one.
 * @property {boolean} isViewCurrent Whether `view` belongs to `current`.
 * @property {{ view: any, message?: Message }} [update] The last change of `view`.
 * @property {Message[]} messages
 * @property {Message[]} [added] The last addition to `messages`.
 * @property {number} nextMessage The ID of the first message that is neither recorded nor lost.
 * @property {number} lostMessages
 * @property {MissedMessages} [missed] Present until the view that reflects them has arrived.
 * @property {number} sequence The ID of the last message in `view`: -1 before the first, and NaN if it is unknown.
 * @property {string} [detailsOf] The battle to which the game, the players and the clocks belong.
 * @property {string} [game]
 * @property {Player[]} players
 * @property {boolean} isCorrespondence
 * @property {boolean} keepsSeats
 * @property {Clock[]} clocks
 * @property {number} clocksAt
 * @property {{ snapshot: ClockSnapshot, at: number }} [ownClock]
 * @property {string} [seatedIn] The battle in which the server has last said that the player has a seat.
 * @property {string} [toWatch] The battle that `watch` is asking for.
 * @property {string} [announced] The battle that the server has last announced to a spectator.
 * @property {boolean} isStreamed Whether a spectator's view has arrived over this socket.
 */

/**
 * @typedef {object} Prompt
 * @property {number} decision Incremented whenever the player's choices may have changed.
 * @property {number} [settled] The last decision for which choices were offered or a choice was sent.
 * @property {object} [fetch] Replacing it fetches the choices.
 * @property {{ fetch?: object, listing: Listing }} [delivered] The choices of the last step, and the fetch that they answer.
 * @property {Offer} [offer]
 * @property {unknown[] | null} [optional] Absent until it is fetched, and null if the rules have no optional choices.
 * @property {number} count The number of prompts so far.
 * @property {string[][]} history The choices of this battle's last offers, as JSON.
 */

/**
 * @typedef {object} Listing The player's choices, as the server lists them.
 * @property {any[]} data
 * @property {number | null} [prompt] A number if the player has to choose.
 * @property {unknown[]} [optional]
 */

/**
 * @typedef {object} CorrespondenceSeat The server vacates the seat of a correspondence battle when the connection is lost.
 * @property {string} [opening] The battle that the player has asked to open, until the server announces it.
 * @property {string} [awaited] The battle that was open before this socket, until the server announces it.
 * @property {boolean} isReopening
 */

/** @type {Search} */
export const NO_SEARCH = { phase: 'none' }

/** @param {string} playerId @returns {State} */
export const initialState = playerId => ({
  playerId,
  connection: 'closed',
  hasSession: false,
  socket: { phase: 'closed' },
  search: NO_SEARCH,
  room: { isInherited: false, isFetched: false, updates: 0 },
  battle: {
    phase: 'none',
    isSurrendering: false,
    isViewCurrent: false,
    messages: NONE,
    nextMessage: 0,
    lostMessages: 0,
    sequence: -1,
    players: NONE,
    isCorrespondence: false,
    keepsSeats: false,
    clocks: NONE,
    clocksAt: 0,
    isStreamed: false,
  },
  prompt: { decision: 0, count: 0, history: NONE },
  seat: { isReopening: false },
  rematchOffers: NONE,
})

/**
 * Returns the state with some fields of one of its parts replaced.
 * @template {'room' | 'battle' | 'prompt' | 'seat'} Part
 * @param {State} state
 * @param {Part} part
 * @param {Partial<State[Part]>} fields
 * @returns {State}
 */
export const update = (state, part, fields) => ({ ...state, [part]: { ...state[part], ...fields } })

/** Returns the state in which the client fetches again what it has missed. @param {State} state @param {Sync['attempt']} attempt @returns {State} */
export const resync = (state, attempt = {}) => ({ ...state, sync: { attempt, buffer: state.sync?.buffer ?? NONE } })

/** Returns the battle that is played or watched, unless it has ended. @param {State} state */
export const activeBattle = ({ battle }) => (battle.phase === 'ended' ? undefined : battle.current)

/** Returns a battle's game, if the server has named it. @param {Pick<State, 'battle' | 'correspondence' | 'rematchOffers'>} state @param {string} id */
export function gameOf({ battle, correspondence, rematchOffers }, id) {
  if (battle.detailsOf === id) return battle.game
  return [...rematchOffers, ...(correspondence?.battles ?? [])].find(({ roomId }) => roomId === id)?.game
}

/** Whether the player is in a running battle. @param {State} state */
export const isFighting = ({ battle }) => battle.phase === 'playing' || battle.phase === 'ending'

/** Whether the player has a seat in a battle, which may not have started. @param {State} state */
export const isSeated = state => isFighting(state) || state.battle.phase === 'matched'

/** @param {State} state */
export const isWatching = ({ battle }) => battle.phase === 'watching'

/** Whether two values name one battle. Its ID may be learnt late. @param {Battle | undefined} known @param {Battle} other */
export const isSameBattle = (known, { id, role }) => known?.role === role && (!id || !known.id || id === known.id)
