// The client's status: one immutable object with all that a user interface shows.

/** @import { Battle, Clock, End } from './api.js' */
/** @import { BuiltIn, MessageOf, OfferOf, OptionalOfferOf, SeatOf, ViewOf } from './game.js' */
/** @import { Correspondence, PrivateRoom, RematchOffer, SessionClosing, TimerConfig, TimerState } from './protocol.js' */

/**
 * @typedef {object} Player A player of the battle.
 * @property {string} id
 * @property {string} name
 * @property {number} [awayUntil] While they are disconnected: the end of their grace period, as a `performance.now()`.
 * @property {boolean} [hasLeft] Whether the battle goes on without them, because they have left or lost on time.
 * @property {boolean} [isOut] Whether the rules have eliminated them. With hidden turns, only they are told.
 */

/** @typedef {{ game?: string, ruleSetId?: string, rematchOf?: string }} Queue What the player has asked the queue for. */

/** @typedef {{ code: string } & Partial<SessionClosing>} Closed Why the client has stopped. */

/**
 * @template [Rules=BuiltIn]
 * @template [Messages=Record<string, any>]
 * @typedef {object} Status
 * @property {'connecting' | 'online' | 'lost' | 'closed'} connection Unless it is `online`, the rest may be out of date.
 * @property {Closed} [closed]
 * @property {Queue} [queue] Present while the player looks for an opponent, or
 *   offers a live rematch.
 * @property {RematchOffer[]} rematchOffers The rematches that other players offer.
 * @property {PrivateRoom} [room]
 * @property {boolean} [wasKicked] Whether `room` is absent because another member has removed the player.
 * @property {Battle} [battle] The battle that is played or watched. It stays after its end, until the next one.
 * @property {string} [game] The game of `battle`.
 * @property {boolean} isCorrespondence Whether the players of `battle` may leave and come back at any time.
 * @property {boolean} [keepsSeats] Whether a player who is away can lose only on time. `awayUntil` is then no deadline.
 * @property {SeatOf<Rules>} [seat] Absent for a spectator.
 * @property {Player[]} players In the order of their seats.
 * @property {ViewOf<Rules>} [view]
 * @property {MessageOf<Rules, Messages>[]} messages The last 200. In a scripted game, they include those that were sent
 *   while this client was away.
 * @property {number} lostMessages How many of the battle's messages this client has missed for good.
 * @property {OfferOf<Rules>[]} choices Empty unless the player must choose.
 * @property {OptionalOfferOf<Rules>[]} optional What the player may pass to `chooseOptional`, in or out of turn.
 * @property {number} [prompt] Identifies the question that `choices` answer. It stays if only the opponent has moved.
 * @property {boolean} isSending Whether a choice is waiting for the server's answer.
 * @property {Clock[]} clocks In the order of the seats, as of `clocksAt`. `clocksOf` counts them down.
 * @property {number} clocksAt A `performance.now()`.
 * @property {End} [result] Without `battle`, it is that of a battle that ended before this client connected.
 * @property {Correspondence & { at: number }} [correspondence] The player's correspondence battles, once they have been
 *   asked for. Each `msLeft` is as of `at`, a `performance.now()`.
 * @property {{ seat: number, text: string }[]} postBattleChat The last 200 texts that the players have sent since the end.
 * @property {{ text: string }} [announcement] The operator's last announcement.
 */

/** The one empty list, so that an empty field of the status stays the same value. @type {any[]} */
export const NONE = []

/** The status of a client that has not connected yet. @type {Status<any, any>} */
export const INITIAL_STATUS = {
  connection: 'closed',
  rematchOffers: NONE,
  postBattleChat: NONE,
  players: NONE,
  messages: NONE,
  lostMessages: 0,
  choices: NONE,
  optional: NONE,
  isSending: false,
  isCorrespondence: false,
  keepsSeats: false,
  wasKicked: false,
  clocks: NONE,
  clocksAt: 0,
}

/** Holds a client's status, and tells the subscribers of each change. */
export class StatusStore {
  status = INITIAL_STATUS
  /** @type {Set<(status: Status<any, any>) => void>} */
  subscribers = new Set()

  /** Replaces the status, if anything has changed. @param {Status<any, any>} status */
  publish(status) {
    if (Object.entries(status).every(([key, value]) => Reflect.get(this.status, key) === value)) return
    this.status = status
    // A subscriber may cause the next change.
    for (const subscriber of this.subscribers) if (this.status === status) subscriber(status)
  }
}

/**
 * Returns all players' clocks as of now.
 * @param {Pick<Status, 'clocks' | 'clocksAt'>} status
 * @returns {Clock[]}
 */
export const clocksOf = status => clocksAt(status, performance.now())

/** Returns all players' clocks at a `performance.now()`. @param {Pick<Status, 'clocks' | 'clocksAt'>} status @param {number} now */
export const clocksAt = ({ clocks, clocksAt }, now) => clocks.map(clock => after(clock, (now - clocksAt) / 1_000))

/** @param {Clock} clock @param {number} seconds @returns {Clock} */
function after({ running, turn, total, isHidden }, seconds) {
  if (isHidden) return { running: false, isHidden }
  const left = (/** @type {number} */ time) => Math.max(time - (running ? seconds : 0), 0)
  return { running, ...(turn === undefined ? {} : { turn: left(turn) }), ...(total === undefined ? {} : { total: left(total) }) }
}

/**
 * Returns a clock as it is some seconds after a reading.
 * @param {TimerState & { hasActiveAnimations?: boolean, isHidden?: boolean }} reading
 * @param {TimerConfig} limits
 * @param {number} seconds
 */
export function clockOf({ state, hasActiveAnimations, remainingTurnTime, remainingTotalTime, isHidden }, limits, seconds) {
  const [turn, total] = [limits.turnTimeLimit ? remainingTurnTime : undefined, limits.totalTimeLimit ? remainingTotalTime : undefined]
  return after({ running: state === 'running' && !hasActiveAnimations, turn, total, isHidden }, seconds)
}
