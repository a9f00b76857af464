// The client's status: one immutable object with all that a user interface shows.

/** @import { Battle, Clock, End } from './client.js' */
/** @import { BuiltIn, MessageOf, OfferOf, OptionalOfferOf, ViewOf } from './game.js' */
/** @import { ClockSnapshot, Correspondence, PrivateRoom, SessionClosing, TimerConfig, TimerState } from './protocol.js' */

/**
 * @typedef {object} Player A player of the battle.
 * @property {string} id
 * @property {string} name
 * @property {number} [awayUntil] While they are disconnected: the end of their grace period, as a `performance.now()`.
 */

/** @typedef {{ code: string } & Partial<SessionClosing>} Closed Why the client has stopped. */

/**
 * @template [Rules=BuiltIn]
 * @template [Messages=Record<string, any>]
 * @typedef {object} Status
 * @property {'connecting' | 'online' | 'lost' | 'closed'} connection Unless it is `online`, the rest may be out of date.
 * @property {Closed} [closed]
 * @property {{ ruleSetId?: string }} [queue] Present while the player looks for an opponent.
 * @property {PrivateRoom} [room]
 * @property {Battle} [battle] The battle that is played or watched. It stays after its end, until the next one.
 * @property {boolean} isCorrespondence Whether the players of `battle` may leave and come back at any time.
 * @property {0 | 1} [seat] Absent for a spectator.
 * @property {Player[]} players In the order of their seats.
 * @property {ViewOf<Rules>} [view]
 * @property {MessageOf<Rules, Messages>[]} messages The last 200 that this client has received.
 * @property {OfferOf<Rules>[]} choices Empty unless the player must choose.
 * @property {OptionalOfferOf<Rules>[]} optional What the player may pass to `chooseOptional`, in or out of turn.
 * @property {number} [prompt] Identifies the question that `choices` answer. It stays if only the opponent has moved.
 * @property {boolean} isSending Whether a choice is waiting for the server's answer.
 * @property {Clock[]} clocks In the order of the seats, as of `clocksAt`. `clocksOf` counts them down.
 * @property {number} clocksAt A `performance.now()`.
 * @property {End} [result] Without `battle`, it is that of a battle that ended before this client connected.
 * @property {Correspondence & { at: number }} [correspondence] The player's correspondence battles, once they have been
 *   asked for. Each `msLeft` is as of `at`, a `performance.now()`.
 * @property {{ text: string }} [announcement] The operator's last announcement.
 */

/** @typedef {Pick<Status, 'connection' | 'closed' | 'queue' | 'room' | 'battle' | 'prompt' | 'isSending'> & { choices?: any[], optional?: any[] }} Session */

const MESSAGES_MAX = 200
/** @type {any[]} */
const NONE = []
const NO_BATTLE = { battle: undefined, view: undefined, messages: NONE, result: undefined }

/** The status of a client that has not connected yet. @type {Status<any, any>} */
export const INITIAL_STATUS = { connection: 'closed', players: NONE, messages: NONE, choices: NONE, optional: NONE, isSending: false, isCorrespondence: false, clocks: NONE, clocksAt: 0 }

/** Builds a client's status from its events, and tells the subscribers of each change. */
export class StatusStore {
  status = INITIAL_STATUS
  /** @type {Set<(status: Status<any, any>) => void>} */
  subscribers = new Set()
  /** What the events have said. @type {Omit<Status<any, any>, keyof Session | 'seat'> & { battle?: Battle }} */
  #heard = { ...NO_BATTLE, players: NONE, isCorrespondence: false, clocks: NONE, clocksAt: 0 }
  /** The battle to which the players and the clocks belong. @type {string | undefined} */
  #battleId
  #playerId

  /** @param {string} playerId */
  constructor(playerId) {
    this.#playerId = playerId
  }

  /** Records an event of the server or the client. @param {string} name @param {any[]} args */
  hear(name, [argument, message]) {
    const heard = this.#heard
    const setAway = (/** @type {number | undefined} */ awayUntil) => heard.players.map(it => (it.id === this.#playerId ? it : { ...it, awayUntil }))
    switch (name) {
      case 'battleDetails':
        if (argument.roomId !== this.#battleId) Object.assign(heard, NO_BATTLE, { clocks: NONE })
        this.#battleId = argument.roomId
        heard.players = argument.players
        heard.isCorrespondence = Boolean(argument.isCorrespondence)
        break
      case 'battle':
        Object.assign(heard, NO_BATTLE, { battle: argument }, argument.id !== this.#battleId && { players: NONE, isCorrespondence: false, clocks: NONE })
        break
      case 'left':
        Object.assign(heard, NO_BATTLE, { clocks: NONE })
        break
      case 'correspondence':
        heard.correspondence = { ...argument, at: performance.now() }
        break
      case 'state':
        heard.view = argument
        if (message) heard.messages = [...heard.messages.slice(1 - MESSAGES_MAX), message]
        break
      case 'timerSnapshot':
        if (argument.snapshots.length < 2 || heard.result) break
        heard.clocks = argument.snapshots.map((/** @type {ClockSnapshot} */ it) => clockOf(it, it.config, 0))
        heard.clocksAt = performance.now()
        break
      case 'opponentDisconnected':
        heard.players = setAway(performance.now() + argument.graceTimeRemaining)
        break
      case 'opponentReconnected':
        heard.players = setAway(undefined)
        break
      case 'end':
        heard.result = argument
        heard.clocks = clocksOf(heard).map(clock => ({ ...clock, running: false }))
        break
      case 'announcement':
        if (typeof argument?.text === 'string') heard.announcement = { text: argument.text }
        break
    }
  }

  /** Replaces the status, if anything has changed. @param {Session} session */
  publish({ choices = NONE, optional = NONE, ...session }) {
    const heard = this.#heard
    const battle = session.battle ?? (heard.result && heard.battle)
    const shown = battle ? heard : { ...heard, view: undefined, messages: NONE, players: NONE, isCorrespondence: false, clocks: NONE }
    const place = battle?.role === 'player' ? heard.players.findIndex(({ id }) => id === this.#playerId) : -1
    /** @type {Status<any, any>} */
    const status = { ...shown, ...session, battle, choices, optional, seat: place === 0 || place === 1 ? place : undefined }
    if (Object.entries(status).every(([key, value]) => Reflect.get(this.status, key) === value)) return
    this.status = status
    // A subscriber may cause the next change.
    for (const subscriber of this.subscribers) if (this.status === status) subscriber(status)
  }
}

/**
 * Returns both players' clocks as of now.
 * @param {Pick<Status, 'clocks' | 'clocksAt'>} status
 * @returns {Clock[]}
 */
export function clocksOf({ clocks, clocksAt }) {
  return clocks.map(clock => after(clock, (performance.now() - clocksAt) / 1_000))
}

/** @param {Clock} clock @param {number} seconds @returns {Clock} */
function after({ running, turn, total }, seconds) {
  const left = (/** @type {number} */ time) => Math.max(time - (running ? seconds : 0), 0)
  return { running, ...(turn === undefined ? {} : { turn: left(turn) }), ...(total === undefined ? {} : { total: left(total) }) }
}

/**
 * Returns a clock as it is some seconds after a reading.
 * @param {TimerState & { hasActiveAnimations?: boolean }} reading
 * @param {TimerConfig} limits
 * @param {number} seconds
 */
export function clockOf({ state, hasActiveAnimations, remainingTurnTime, remainingTotalTime }, limits, seconds) {
  const [turn, total] = [limits.turnTimeLimit ? remainingTurnTime : undefined, limits.totalTimeLimit ? remainingTotalTime : undefined]
  return after({ running: state === 'running' && !hasActiveAnimations, turn, total }, seconds)
}
