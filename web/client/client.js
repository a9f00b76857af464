/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Form, Joining, MessageOf, OfferOf, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js' */
/** @import { ClockSnapshot, PrivateRoom, PrivateRoomNews, SessionClosing, StateDelta, TimerState } from './protocol.js' */
/** @import { Closed, Status } from './status.js' */
/** @import { Deferred } from './util.js' */

import { Correspondence, CorrespondenceSeat } from './correspondence.js'
import { patched } from './delta.js'
import { BattleError, hasCode } from './error.js'
import { Login, STORE_TOKENS } from './guests.js'
import { userLanguage } from './rest.js'
import { clockOf, StatusStore } from './status.js'
import { bareTeam, deferred, ignore, isObject, pause, randomId, wrapped } from './util.js'

export { BattleError }
export { claimGuest, createGuest, rename } from './guests.js'
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js'
export { clocksOf } from './status.js'
export { leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js'

/**
 * @typedef {object} Options
 * @property {string | string[]} url The server's URL, including any path prefix, or the URLs of its nodes.
 * @property {string} playerId The player's ID.
 * @property {string} [sessionId] Identifies one tab or process of this player. A client that reconnects with the same
 *   session ID resumes its battle.
 * @property {boolean} [takeOver] Whether `connect` continues the player's battle, private room or search from any other
 *   tab or device. Defaults to true if no `sessionId` is given.
 * @property {string} [token] The access token. Defaults to the one that this package remembers for the guest.
 * @property {string} [refreshToken] Lets the client renew `token`.
 * @property {boolean} [protect] Whether to claim a guest that has no token, provided that the token can be stored: by a
 *   listener for `tokens`, or in a browser's `localStorage`. Defaults to true.
 * @property {boolean} [assign] Whether to request a second node from the server in advance, to fail over to.
 *   Defaults to true if only one URL is given.
 * @property {string} [language] A language tag for the server's texts: Chinese for `zh`, and otherwise English. Defaults
 *   to the user's language.
 */

/**
 * @typedef {object} Battle The battle that a client plays or watches.
 * @property {string | undefined} id What `watch` takes. A client that resumes another's session may not know it.
 * @property {'player' | 'spectator'} role
 */

/**
 * @typedef {object} Clock A player's remaining time, in seconds.
 * @property {boolean} running Whether it is counting down.
 * @property {number} [turn] For this choice; absent if there is no limit.
 * @property {number} [total] For the whole battle; absent if there is no limit.
 */

/**
 * @typedef {object} RoomOptions The settings of a private room.
 * @property {string} [ruleSetId] Defaults to the pack's default rule set.
 * @property {string} [password] Needed to join the room, which then accepts no spectators. An empty one removes it.
 */

/** @typedef {import('./guests.js').Tokens} Tokens */

/**
 * @typedef {object} End The result of a battle.
 * @property {string | null} [winner] The winner's ID; null if there is none; absent if this client missed the end.
 * @property {string} reason The reason from `BATTLE_END`, `rules_failed`, `expired` if nobody moved for too long,
 *   `given_up` if the server aborted the battle otherwise, or `missed` if it ended while this client was disconnected and the server no longer has the result.
 */

/**
 * @template Rules, Messages
 * @typedef {object} OwnEvents Events that the client itself emits, in addition to the server's.
 * @property {(state: 'online' | 'lost' | 'closed', why?: string) => void} connection The connection state changed.
 *   `lost`: the client is reconnecting. `closed`: it has stopped until `connect` is called again.
 * @property {(state: ViewOf<Rules>, message?: MessageOf<Rules, Messages>) => void} state The battle state after each
 *   message. Also emitted without a message after a reconnect, and after a match if there is a state already. An emitted
 *   state is never mutated.
 * @property {(choices: OfferOf<Rules>[]) => void} choose It is this player's turn: pass one of the choices, or a value
 *   for one of the forms among them, to `choose`. Emitted again if the opponent's move changes the choices.
 * @property {(battle: Battle) => void} battle The client has entered a battle. Emitted before its first `state`.
 * @property {(clock: Clock) => void} clock The server has started, paused or reset this player's clock.
 * @property {(room: PrivateRoom | undefined, why?: 'left' | 'kicked' | 'closed') => void} room The private room has
 *   changed, or the player is no longer in it.
 * @property {(error: BattleError) => void} claimError The server refused to protect the guest, who connects without a token.
 * @property {(end: End) => void} end The battle is over, and the ratings include it.
 * @property {(announcement: { text: string }) => void} announcement The operator has sent a text to the players.
 * @property {(list: import('./protocol.js').Correspondence) => void} correspondence The client has fetched the player's correspondence battles.
 * @property {(tokens: Tokens) => void} tokens The player has new tokens. Store them in place of the old ones.
 */

/**
 * @template Rules, Messages
 * @typedef {ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>} Events
 */

/** @typedef {{ sequenceId: number, stateDelta?: StateDelta, type: string, data: any }} Message A battle message of any game. */

/**
 * @typedef {object} Offer The choices of a `choose` event.
 * @property {boolean} hasForm
 * @property {any[]} entries
 * @property {string[]} choices The same as JSON.
 * @property {number} at When they were emitted.
 * @property {number} prompt This client's number for the prompt.
 * @property {number} [serverPrompt] The server's. Nodes of version 0.3.0 have none.
 * @property {boolean} [isAnswered]
 * @property {boolean} [isSending]
 */

/** The server pings every 5 s. Engine.IO itself would notice a silent loss only after 85 s. */
const SILENCE_MS = 15_000
const CONNECT_MS = 8_000
const ANSWER_MS = 10_000
/** How long to wait for the server to repeat the end of a battle that is over. */
const REPEATED_END_MS = 2_000
/** How long `end` waits after `BATTLE_END` for `roomClosed`, which says that the result is committed. */
const COMMIT_MS = 5_000
/** A smaller change of a clock is not emitted. */
const CLOCK_TOLERANCE_S = 0.1
const RETRY_MS = 200
const RETRY_MS_MAX = 5_000
/** The server allows 20 events per second, with bursts of 60. */
const PACE_MS = 55
const BURST = 40
/** The server refuses a larger choice, and closes the connection after a larger message. */
const CHOICE_BYTES_MAX = 65_536
const MESSAGE_BYTES_MAX = 3_999_000
/** Failed attempts after which polling is tried although a WebSocket has worked before. The network may have changed. */
const TRIES_BEFORE_POLLING = 4
/** The server sends `updateState` every 10 s. Until it has named a second node, the request is repeated after this many. */
const COUNTS_UNTIL_ASSIGN = 6

/** Transient errors. The request is retried with the same request ID. */
const TEMPORARY = ['BATTLE_OWNER_TEMP_UNAVAILABLE', 'CLUSTER_UNAVAILABLE', 'Failed to add to matchmaking queue', 'RATE_LIMIT_EXCEEDED']
/** The statuses of a successful ack. */
const SUCCEEDED = ['SUCCESS', 'LEFT_SPECTATE']
/** Events that the server does not acknowledge. */
const SILENT = ['pong', 'endAnimation', 'reportAnimationEnd']
/** Messages that prompt a player to choose. Scripted rules use only the first. */
const ASKING = ['TURN_ACTION', 'FORCED_SWITCH', 'FAINT_SWITCH']
const ABORTED = { winner: null, reason: 'given_up' }
const NO_BATTLE = ['BATTLE_NOT_FOUND', 'NOT_IN_BATTLE', 'ROOM_NOT_FOUND']

/**
 * Whether an entry of the `choose` event is a form, whose `$form` is the JSON Schema of the values that it accepts.
 * @param {unknown} entry
 * @returns {entry is Form}
 */
export function isForm(entry) {
  return isObject(entry) && String(Object.keys(/** @type {object} */ (entry))) === '$form'
}

/**
 * A client for one player. It keeps its place in the queue and in its battle across reconnects and node failures.
 * @template [Rules=BuiltIn] The type of the game's rules, for scripted rules.
 * @template [Messages=Record<string, any>] Maps each message type of the rules to its data.
 */
export class BattleClient {
  /** The view of the battle that is played or watched; undefined before the first battle. @type {ViewOf<Rules> | undefined} */
  state
  /** The access token. If the server rejects it, replace it and call `connect` again. @type {string | undefined} */
  token
  /** The refresh token. Replace it together with `token`. @type {string | undefined} */
  refreshToken
  /** The battle that is played or watched; undefined after its end. @type {Battle | undefined} */
  battle
  /** The private room that the player is in. @type {PrivateRoom | undefined} */
  room
  /** The player's correspondence battles. @type {Correspondence<Rules>} */
  correspondence
  #seat = new CorrespondenceSeat()
  #login
  #store
  #language
  #takeOver
  /** Whether the client has been online since `connect` was called. */
  #hasConnected = false
  /** Why the client has stopped. @type {Closed | undefined} */
  #closed
  /** What the server has said before it disconnects this socket. @type {SessionClosing | undefined} */
  #closing
  /** Whether `room` was taken over from another session, and this client has not used it. */
  #isRoomInherited = false
  #io
  #urls
  /** Index of the URL in use. */
  #at = 0
  #given
  #assign
  /** @type {Map<string, Set<(...args: any[]) => void>>} */
  #listeners = new Map()
  /** The current socket, while it is connecting or connected. @type {Socket | undefined} */
  #socket
  /** Resolves to the socket once the battle state is synchronised. @type {Deferred<Socket>} */
  #online = deferred()
  #tries = 0
  /** Whether the last connection began as a WebSocket. */
  #hasUsedWebSocket = false
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  #counts = 0
  /** Messages buffered while the state is being fetched. @type {Message[] | undefined} */
  #unheard
  /** Number of times the state has been fetched. */
  #resumes = 0
  /** The team to queue with, until there is a match. @type {object | undefined} */
  #team
  #queued = false
  /** The queue in which the player is, also with a ticket from an earlier client. @type {Status['queue']} */
  #queue
  /** Whether the server may have a ticket for this session. A ticket outlasts a lost connection. */
  #hasTicket = false
  /** Whether there is a match whose state has not been fetched yet. */
  #matched = false
  #fighting = false
  /** The result from `BATTLE_END`, until it is committed. @type {{ end: End, timer: ReturnType<typeof setTimeout> } | undefined} */
  #ending
  /** Sequence ID of the last message applied to `state`: -1 before the first, NaN if unknown. */
  #sequence = -1
  /** Number of the current decision. Incremented whenever the pending choices may have changed. */
  #decision = 0
  /** The last decision for which `choose` was emitted. @type {number | undefined} */
  #offered
  /** The choices emitted for that decision. @type {Offer | undefined} */
  #offer
  /** The optional choices: undefined until they are fetched, and null if the rules never offer any. @type {unknown[] | null | undefined} */
  #optional
  /** Number of prompts so far. */
  #prompts = 0
  /** Resolves when the last choice has been acknowledged. @type {Promise<unknown> | undefined} */
  #choosing
  /** All choices emitted in this battle. @type {Set<string>} */
  #known = new Set()
  #leaving = false
  /** The socket over which `room` was fetched. @type {Socket | undefined} */
  #roomSocket
  /** Number of times `room` has been set. */
  #roomUpdates = 0
  /** The socket over which a spectator's state arrived, until the player takes a seat. @type {Socket | undefined} */
  #watchSocket
  /** The battle that `watch` is asking for. @type {string | undefined} */
  #toWatch
  /** The battle that the server has last announced to a spectator. @type {string | undefined} */
  #watched
  /** The battle in which the server has last said that the player is. @type {string | undefined} */
  #reconnectedTo
  /** The last reading of this player's clock, and when it arrived. @type {{ snapshot: ClockSnapshot, at: number } | undefined} */
  #reading
  #tokens = BURST
  #refilled = 0

  /**
   * @param {typeof Io} io The `io` function of socket.io-client 4.
   * @param {Options} options
   */
  constructor(io, { url, playerId, sessionId, takeOver = !sessionId, token, refreshToken, protect = true, assign, language = userLanguage() }) {
    this.#io = io
    this.#urls = [url].flat()
    this.#given = this.#urls.length
    this.#assign = assign ?? this.#given === 1
    this.token = token
    this.refreshToken = refreshToken
    this.#takeOver = takeOver
    this.#language = language
    this.playerId = playerId
    /** It changes if the client takes over another session. */
    this.sessionId = sessionId ?? randomId()
    this.#store = new StatusStore(playerId)
    const isHeard = (/** @type {string} */ name) => Boolean(this.#listeners.get(name)?.size)
    this.#login = new Login(this, { protect, language, isHeard, emit: (name, argument) => this.#tell(name, [argument]) })
    this.correspondence = new Correspondence(/** @type {any} */ (this), { seat: this.#seat, listed: list => this.#emit('correspondence', list), leave: () => this.#leaveSeat() })
  }

  /** All that a user interface shows. It is replaced on each change, and never mutated. @returns {Status<Rules, Messages>} */
  get status() {
    return /** @type {any} */ (this.#store.status)
  }

  /**
   * Calls a listener with each new `status`. Returns a function that removes it.
   * @param {(status: Status<Rules, Messages>) => void} listener
   */
  subscribe(listener) {
    const subscriber = (/** @type {any} */ status) => listener(status)
    this.#store.subscribers.add(subscriber)
    return () => void this.#store.subscribers.delete(subscriber)
  }

  /**
   * Adds a listener for an event. Returns a function that removes it.
   * @template {keyof Events<Rules, Messages>} Name
   * @param {Name} name
   * @param {Events<Rules, Messages>[Name]} listener
   */
  on(name, listener) {
    const listeners = this.#listeners.get(name) ?? new Set()
    this.#listeners.set(name, listeners.add(listener))
    return () => void listeners.delete(listener)
  }

  /** Whether the player is in a running battle. */
  get fighting() {
    return this.#fighting
  }

  /** Whether the client is watching a battle. */
  get watching() {
    return this.battle?.role === 'spectator'
  }

  /** This player's clock as of now; undefined outside a battle. @returns {Clock | undefined} */
  get clock() {
    if (!this.#reading || this.battle?.role !== 'player') return undefined
    const { snapshot, at } = this.#reading
    return clockOf(snapshot, snapshot.config, (performance.now() - at) / 1_000)
  }

  /** Connects, and resumes this session's room and battle, if any. Rejects if the server refuses the connection. */
  async connect() {
    if (!this.#socket && !this.#timer) {
      this.#online = deferred()
      this.#hasConnected = false
      this.#closed = undefined
      this.#open()
      this.#publish()
    }
    await this.#online.promise
  }

  /**
   * Leaves the queue and closes the connection. The server keeps a running battle open for another minute.
   * @param {{ keepQueue?: boolean }} [options] With `keepQueue`, the next client can take over the place in the queue.
   */
  close(options) {
    if (options?.keepQueue) this.#hasTicket = false
    else if ((this.#hasTicket || this.#queue) && this.#socket?.connected) this.#socket.emit('cancelMatchmaking', ignore)
    this.#team = this.#queue = undefined
    this.#stop(new BattleError('The client is closed', 'CLOSED'))
  }

  /**
   * Joins the queue with a team. The client then emits `matchSuccess`, and `choose` once the battle has started. It emits
   * `matchmakingError` instead if the server switches to a pack that rejects the team.
   * @param {Joining<Rules>} given The team and options. Omit the team if the rules have no teams.
   */
  async join(...given) {
    const mine = { ...wrapped(given[0]), ...given[1], id: this.playerId }
    this.#team = mine
    this.#hasTicket = true
    this.#queued = false
    this.#queue = { ruleSetId: given[1]?.ruleSetId }
    this.#publish()
    try {
      if (this.#isRoomInherited) await this.#leaveInheritedRoom()
      await this.#enqueue((name, payload) => this.#ask(name, payload, () => this.#team === mine && !this.#queued))
    } catch (error) {
      // A reconnect must not send a refused team again.
      if (this.#team === mine && (this.#socket || this.#timer)) this.#team = this.#queue = undefined
      this.#publish()
      throw error
    }
  }

  /**
   * Leaves the queue, after reconnecting if necessary. A match that is made before the server gets the request is not
   * cancelled.
   */
  async cancel() {
    this.#hasTicket ||= this.#queue !== undefined
    this.#team = this.#queue = undefined
    this.#publish()
    await this.#ask('cancelMatchmaking', undefined, () => !this.#team)
    if (!this.#team) this.#hasTicket = false
  }

  /**
   * Submits a choice. Call it once per `choose` event. Resolves to false if the battle continued without the choice, or
   * if the client has stopped. If a form's value is refused, it rejects with the code `CHOICE_REFUSED` and the reason in
   * `details`: call it again with another value.
   * @param {ChoiceOf<Rules>} choice
   * @param {number} [prompt] The `status.prompt` that the player saw. If that is over, the choice is not sent.
   */
  async choose(choice, prompt) {
    const offer = this.#offer
    if (prompt !== undefined && prompt !== offer?.prompt) return false
    const text = JSON.stringify(choice)
    if ((!offer || offer.isAnswered) && /** @type {any} */ (choice)?.type !== 'surrender') return false
    if (offer) offer.isAnswered = offer.isSending = true
    this.#publish()
    const hasForm = Boolean(offer?.hasForm)
    const decision = this.#decision
    // What is being asked for is from before this choice.
    this.#offered = decision
    try {
      // After a lost connection it may be too late: the next decision is another one.
      const choosing = this.#ask('submitPlayerSelection', choice, () => this.#decision === decision, undefined, offer?.serverPrompt)
      this.#choosing = choosing.catch(ignore)
      return (await choosing) !== undefined
    } catch (error) {
      if (!this.#socket && !this.#timer) return false
      const isLate = isNotLegal(error) && (this.#known.has(text) || hasForm)
      // The answer to an older question leaves this one open, and so does a choice that never was one.
      if (offer && !(isLate && (hasForm || offer.choices.includes(text)))) offer.isAnswered = false
      this.#decision += 1
      this.#prompt().catch(ignore)
      if (isLate) return false
      throw error
    } finally {
      if (offer) offer.isSending = false
      this.#publish()
    }
  }

  /**
   * Submits one of `status.optional`, or a value for a form among them. The player's move stays open. Resolves to false
   * if the battle is over, and rejects with the code `CHOICE_REFUSED` if the choice is invalid, too fast or out of date.
   * @param {OptionalChoiceOf<Rules>} choice
   */
  async chooseOptional(choice) {
    const id = this.battle?.id
    try {
      return (await this.#ask('submitPlayerSelection', { $optional: choice }, () => this.#fighting && this.battle?.id === id)) !== undefined
    } catch (error) {
      if (isNotLegal(error) || (!this.#socket && !this.#timer)) return false
      throw error
    }
  }

  /** Surrenders the battle. A battle that is still waiting for the opponent to be ready ends without a winner. */
  async surrender() {
    this.#leaving = true
    if (this.#fighting) await this.#giveUp()
  }

  /**
   * Fetches both players' clocks, in the order of their seats. The list is empty for spectators and outside a battle.
   * @returns {Promise<(Clock & { playerId: string })[]>}
   */
  async clocks() {
    const config = await this.#ask('getTimerConfig')
    /** @type {TimerState[]} */
    const timers = await this.#ask('getAllPlayerTimerStates')
    return timers.map(timer => ({ playerId: timer.playerId, ...clockOf(timer, config, 0) }))
  }

  /**
   * Watches a battle, also after a reconnect. The client emits `battle`, `state` and `end`.
   * @param {string} battleId From `liveBattles`, or a player's `battle.id`.
   */
  async watch(battleId) {
    this.#toWatch = battleId
    try {
      await this.#ask('joinSpectateBattle', { battleRoomId: battleId })
    } finally {
      this.#toWatch = undefined
    }
  }

  /** Stops watching. No `end` is emitted. */
  async stopWatching() {
    await this.#ask('leaveSpectateBattle', {})
    if (this.watching) this.battle = undefined
    this.#publish()
  }

  /**
   * Creates a private room, with this player as its host. Others join it with its `config.roomCode`.
   * @param {RoomOptions} [options]
   */
  async createRoom(options = {}) {
    await this.#leaveInheritedRoom()
    await this.#ask('createPrivateRoom', { config: configOf(options) })
    return await this.#enteredRoom()
  }

  /**
   * Joins a private room, unless the player is already in it. Its spectators watch each of its battles automatically.
   * @param {string} roomCode
   * @param {{ password?: string, spectator?: boolean }} [options]
   */
  async joinRoom(roomCode, { password, spectator = false } = {}) {
    if (this.room?.config.roomCode !== roomCode.toUpperCase()) await this.#leaveInheritedRoom()
    this.#isRoomInherited = false
    try {
      await this.#ask(spectator ? 'joinPrivateRoomAsSpectator' : 'joinPrivateRoom', { roomCode, password })
    } catch (error) {
      const isInRoom = hasCode(error, 'ALREADY_IN_ROOM') && this.room
      if (!isInRoom || (await this.findRoom(roomCode))?.id !== this.room?.id) throw error
    }
    return await this.#enteredRoom()
  }

  /**
   * Looks up a private room without joining it.
   * @param {string} roomCode
   * @returns {Promise<PrivateRoom | undefined>}
   */
  async findRoom(roomCode) {
    return (await this.#ask('getPrivateRoomInfo', { roomCode }).catch(unless('ROOM_NOT_FOUND'))) ?? undefined
  }

  /** Leaves the private room, if the player is in one. */
  async leaveRoom() {
    await this.#ask('leavePrivateRoom').catch(unless('NOT_IN_ROOM'))
    this.#setRoom(undefined, 'left')
  }

  /**
   * Gets ready for the room's next battle. The host calls `startBattle` instead.
   * @param {Seating<Rules>} given The team, as for `join`. Omit it if the rules have no teams.
   */
  async setReady(...given) {
    const team = bareTeam(given[0])
    await this.#ask('togglePrivateRoomReady', { team, ready: true })
    const isIgnored = this.room?.status === 'waiting' && this.room.players.some(it => it.playerId === this.playerId && !it.isReady)
    // If the rules need a team, the server takes a missing one for "not ready". For an empty one it gives the reason.
    if (team === undefined && isIgnored) await this.#ask('togglePrivateRoomReady', { team: [] })
  }

  /** Undoes `setReady`. */
  async clearReady() {
    await this.#ask('togglePrivateRoomReady', { ready: false })
  }

  /**
   * Starts the room's battle. Only the host may, once the other players are ready.
   * @param {Seating<Rules> | []} given The host's team. Omit it if the rules have no teams, or if the host is a spectator.
   */
  async startBattle(...given) {
    await this.#ask('startPrivateRoomBattle', { hostTeam: bareTeam(given[0]) })
  }

  /**
   * Takes a free seat in the room.
   * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
   */
  async switchToPlayer(...given) {
    await this.#ask('switchToPlayer', { team: bareTeam(given[0]) })
  }

  /**
   * Seats one of the server's bots in the room, ready for one battle. Only the host may.
   * @param {Seating<Rules>} given The bot's team. Omit it if the rules have no teams.
   */
  async addBot(...given) {
    await this.#ask('addPrivateRoomBot', { team: bareTeam(given[0]) })
  }

  /** Gives up the seat in the room, and stays as a spectator. */
  async switchToSpectator() {
    await this.#ask('switchToSpectator', {})
  }

  /** Changes the given settings of the room. Only the host may. @param {RoomOptions} options */
  async configureRoom(options) {
    await this.#ask('updatePrivateRoomConfig', configOf(options))
  }

  /** Removes a member from the room. Only the host may. @param {string} playerId */
  async kick(playerId) {
    await this.#ask('kickPlayerFromPrivateRoom', { targetPlayerId: playerId })
  }

  /** Makes another member the host. Only the host may. @param {string} playerId */
  async transferHost(playerId) {
    await this.#ask('transferPrivateRoomHost', { targetPlayerId: playerId })
  }

  /**
   * Sends any client event of the protocol, and retries until the server acknowledges it.
   * @template {keyof ClientEventsOf<Rules>} Name
   * @param {Name} name
   * @param {ClientEventsOf<Rules>[Name]['payload']} [payload]
   * @returns {Promise<ClientEventsOf<Rules>[Name]['data']>}
   */
  async ask(name, payload) {
    return await this.#ask(name, payload)
  }

  /**
   * @param {string} name
   * @param {unknown} [payload]
   * @param {() => boolean} [wanted] Checked before each attempt. If it returns false, the request resolves to undefined.
   * @param {() => Promise<Socket>} [connection]
   * @param {number} [prompt] The server's number for the prompt that this answers.
   * @returns {Promise<any>}
   */
  async #ask(name, payload, wanted, connection, prompt) {
    return (await this.#request(name, payload, wanted, connection, prompt))?.data
  }

  /**
   * Like `#ask`, but resolves to the whole ack.
   * @param {string} name
   * @param {unknown} [payload]
   * @param {() => boolean} wanted
   * @param {() => Promise<Socket>} connection
   * @param {number} [prompt]
   * @returns {Promise<any>}
   */
  async #request(name, payload, wanted = () => true, connection = () => this.#online.promise, prompt = undefined) {
    // With the same id the server does it once, and repeats its first answer.
    /** @type {any[]} */
    const args = [...(payload === undefined ? [] : [payload]), { requestId: randomId(), prompt }]
    const bytes = new TextEncoder().encode(JSON.stringify(payload)).length
    if (name === 'submitPlayerSelection' && bytes > CHOICE_BYTES_MAX) throw new BattleError(name, 'BATTLE_ACTION_ERROR', 'INVALID_SELECTION_DATA')
    if (bytes > MESSAGE_BYTES_MAX) throw new BattleError(name, 'PAYLOAD_TOO_LARGE', `${bytes} bytes`)
    while (wanted()) {
      const socket = await connection()
      await this.#pace()
      if (!wanted()) break
      if (SILENT.includes(name)) return void socket.emit(name, ...args)
      // A socket that has just closed would keep the request until it times out.
      const answer = socket.connected ? await socket.timeout(ANSWER_MS).emitWithAck(name, ...args).catch(() => undefined) : undefined
      if (SUCCEEDED.includes(answer?.status)) return answer
      if (answer && !TEMPORARY.includes(answer.details)) throw new BattleError(name, answer.code, answer.details)
      await pause(RETRY_MS)
    }
  }

  /** Waits as needed to stay below the server's event rate limit. */
  async #pace() {
    const now = performance.now()
    this.#tokens = Math.min(this.#tokens + (now - this.#refilled) / PACE_MS, BURST) - 1
    this.#refilled = now
    if (this.#tokens < 0) await pause(-this.#tokens * PACE_MS)
  }

  /** @param {boolean} isPolling Whether to begin by polling, for a network that blocks WebSockets. */
  #open(isPolling = false) {
    const url = this.#urls[this.#at]
    const { origin, pathname } = new URL(url)
    const socket = this.#io(origin, {
      path: `${pathname.replace(/\/$/, '')}/socket.io/`,
      query: { playerId: this.playerId, sessionId: this.sessionId, lang: this.#language, extended: true, takeOver: this.#takeOver && !this.#hasConnected },
      auth: send => void this.#login.update(url).finally(() => send(this.token ? { token: this.token } : {})),
      // Polling needs a balancer that sends each request to the same node.
      transports: isPolling ? ['polling', 'websocket'] : ['websocket'],
      // It may be another node's turn.
      reconnection: false,
      forceNew: true,
      timeout: CONNECT_MS,
    })
    this.#socket = socket
    this.#closing = undefined
    socket.on('connect', () => {
      this.#tries = 0
      this.#counts = 0
      this.#hasUsedWebSocket = !isPolling
      this.#login.accepted()
      this.#seat.connected(this.watching ? undefined : this.battle?.id)
      this.#watch(socket)
      this.#emit('connection', 'online')
      this.#findAnother()
      this.#resume(socket)
    })
    socket.on('connect_error', error => {
      if (socket !== this.#socket) return
      const [, message = error.message, details] = /^([A-Z_]+) ({.*})$/s.exec(error.message) ?? []
      if (details) this.#closing = JSON.parse(details)
      if (['websocket error', 'timeout'].includes(message) && !isPolling && (!this.#hasUsedWebSocket || this.#tries >= TRIES_BEFORE_POLLING)) {
        socket.close()
        return this.#open(true)
      }
      if (message === 'INVALID_TOKEN' && this.#login.rejected()) return this.#again(socket, message)
      // Such words are the server's. This one says that nobody can tell now.
      const refused = /^[A-Z_]+$/.test(message) && message !== 'AUTHENTICATION_ERROR'
      const advice = message.startsWith('TOKEN_REQUIRED') ? `This player needs a token. ${STORE_TOKENS}` : this.#closing?.message
      if (refused) this.#stop(new BattleError('The server refused the connection', message, advice))
      else this.#again(socket, message)
    })
    socket.on('disconnect', reason => {
      if (socket !== this.#socket) return
      if (reason === 'io server disconnect') this.#stop(new BattleError('The server ended the session', 'DISCONNECTED', this.#closing?.message))
      else this.#again(socket, reason)
    })
    /** Events that wait for `join` to resolve, in order. @type {[string, any[]][]} */
    const held = []
    const release = () => {
      for (const [name, args] of held.splice(0)) if (socket === this.#socket) this.#told(socket, name, args)
    }
    socket.onAny((name, ...args) => {
      if (held.push([name, args]) > 1) return
      // In Node, a match that arrives together with the ack is dispatched before the code that awaits the ack.
      if (name === 'matchSuccess' && this.#team && !this.#queued) setTimeout(release)
      else release()
    })
  }

  /** Stops the client until `connect` is called again. @param {BattleError} error */
  #stop(error) {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const socket = this.#socket
    this.#socket = undefined
    socket?.close()
    this.#closed = { code: error.code, ...this.#closing }
    this.#closing = this.#unheard = undefined
    // Who waits for an answer is told, and who asks from now on.
    this.#online.reject(error)
    this.#online = deferred()
    this.#online.reject(error)
    if (this.#ending) this.#end(this.#ending.end)
    this.#emit('connection', 'closed', error.code)
  }

  /** Reconnects: first to the same node, then to the next one. @param {Socket} socket */
  #again(socket, why = '') {
    if (socket !== this.#socket) return
    this.#socket = undefined
    socket.close()
    clearTimeout(this.#timer)
    if (this.#online.done) this.#online = deferred()
    this.#queued = false
    this.#unheard = undefined
    if (this.#tries > 0) this.#at = (this.#at + 1) % this.#urls.length
    const wait = Math.min(RETRY_MS * 2 ** this.#tries, RETRY_MS_MAX) * (0.5 + Math.random() / 2)
    this.#tries += 1
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      this.#open()
    }, wait)
    this.#emit('connection', 'lost', why)
  }

  /** Reconnects if the server stops sending pings. @param {Socket} socket */
  #watch(socket) {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#again(socket, 'silence'), SILENCE_MS)
  }

  /**
   * @param {Socket} socket
   * @param {string} name
   * @param {any[]} args
   */
  #told(socket, name, args) {
    if (!this.#seat.admits(name, args[0])) return
    switch (name) {
      case 'ping':
        socket.emit('pong')
        this.#watch(socket)
        break
      case 'updateState':
        if (this.#counts % COUNTS_UNTIL_ASSIGN === 0) this.#findAnother()
        this.#counts += 1
        break
      case 'matchSuccess':
        this.#takeSeat(socket, args[0].data?.roomId)
        break
      case 'privateRoomEvent':
        this.#hearRoom(socket, args[0])
        break
      case 'sessionOpened':
        this.#isRoomInherited ||= args[0].sessionId !== this.sessionId
        this.sessionId = args[0].sessionId
        this.#hasConnected = true
        if (!this.#hasTicket) this.#queue = args[0].isQueued ? { ruleSetId: args[0].ruleSetId } : undefined
        break
      case 'sessionClosing':
        this.#closing ??= args[0]
        if (args[0].reason !== 'replaced') break
        // The ticket is the other client's now.
        this.#team = this.#queue = undefined
        this.#queued = this.#hasTicket = false
        this.#stop(new BattleError('Another tab or device has taken over', 'REPLACED'))
        break
      case 'battleDetails':
        if (this.#ending && this.battle?.id !== args[0].roomId) this.#end(this.#ending.end)
        this.#store.hear(name, args)
        if (args[0].roomId === this.#seat.opening) {
          this.#seat.opening = undefined
          this.#takeSeat(socket, args[0].roomId)
        } else if (args[0].players.some((/** @type {{ id: string }} */ { id }) => id === this.playerId) && !this.#toWatch) this.#returnTo(args[0].roomId)
        else this.#watched = args[0].roomId
        break
      case 'battleReconnect':
        this.#returnTo(args[0].roomId)
        break
      case 'timerSnapshot':
        this.#setClock(args[0].snapshots)
        break
      case 'matchmakingError':
        this.#team = this.#queue = undefined
        this.#queued = this.#hasTicket = false
        break
      case 'battleEvent':
        // Only spectators get messages without a number.
        if (this.watching || args[0].sequenceId === undefined) this.#spectate(socket, args[0])
        else this.#hear(socket, args[0])
        // The battle ended before this client connected.
        if (args[0].type === 'BATTLE_END' && this.#unheard && !this.battle && !this.status.battle) this.#store.hear('end', [args[0].data])
        break
      case 'roomClosed':
        if (this.battle?.id && this.battle.id !== args[0].roomId) break
        if (this.#ending) this.#end(this.#ending.end)
        else if (args[0].reason === 'vacated') this.#fighting && this.#leaveSeat()
        else if (args[0].reason && (this.watching || this.#fighting || this.#matched) && !this.#unheard) this.#end({ winner: null, reason: args[0].reason })
        else if (this.watching) this.#end(this.#recordedEnd() ?? { ...ABORTED })
        else if (this.#unheard) this.#resume(socket, args[0])
        else if (this.#fighting) this.#end(this.#recordedEnd() ?? { ...ABORTED })
        break
    }
    this.#tell(name, args)
  }

  /** Notes the battle in which the player has a seat. @param {string} id */
  #returnTo(id) {
    this.#reconnectedTo = id
    if (!this.battle || !(this.#fighting || this.#matched)) return
    if (!this.battle.id) this.#enter(id, 'player')
    // It is an earlier battle after a restore from a backup, or a later one that another client has started.
    if (this.#unheard && this.battle.id !== id) {
      this.#decision += 1
      this.#offer = undefined
      this.#leaving = false
      this.#enter(id, 'player')
    }
  }

  /** @param {ClockSnapshot[]} snapshots */
  #setClock(snapshots) {
    const snapshot = snapshots.find(({ playerId }) => playerId === this.playerId)
    if (!snapshot) return
    const before = this.clock
    this.#reading = { snapshot, at: performance.now() }
    const { clock } = this
    // Only the opponent's clock may have changed.
    const isNear = (/** @type {'turn' | 'total'} */ key) => Math.abs((before?.[key] ?? 0) - (clock?.[key] ?? 0)) < CLOCK_TOLERANCE_S
    if (clock && !(before?.running === clock.running && isNear('turn') && isNear('total'))) this.#emit('clock', clock)
  }

  /** Leaves a private room that an earlier session was in, because the player wants something else. */
  async #leaveInheritedRoom() {
    if (!this.#isRoomInherited) return
    await this.#online.promise
    this.#isRoomInherited = false
    if (this.room?.status === 'waiting') await this.leaveRoom()
  }

  /**
   * Enters a battle for which the queue or the private room has paired the player.
   * @param {Socket} socket
   * @param {string | undefined} id
   */
  #takeSeat(socket, id) {
    if (this.#ending) this.#end(this.#ending.end)
    this.#team = this.#queue = this.#offered = this.#offer = this.#watchSocket = this.#reading = undefined
    this.#known.clear()
    this.#queued = this.#hasTicket = this.#leaving = false
    this.#matched = true
    this.#unheard = undefined
    this.#enter(id, 'player')
    this.#resume(socket)
  }

  /** Forgets a correspondence battle, which goes on without this client. */
  #leaveSeat() {
    this.#forgetBattle()
    this.state = undefined
    this.#store.hear('left', [])
    this.#publish()
    // The state that is being fetched may be that battle's.
    if (this.#unheard && this.#socket) this.#resume(this.#socket)
  }

  /**
   * Sets `battle`, and emits it if it is a new one.
   * @param {string | undefined} id
   * @param {Battle['role']} role
   */
  #enter(id, role) {
    const known = this.battle
    const isSame = known?.role === role && (!id || !known.id || id === known.id)
    if (isSame && (known.id || !id)) return
    this.battle = { id, role }
    if (isSame) return
    this.#optional = undefined
    this.#emit('battle', this.battle)
  }

  /**
   * Applies a message of a watched battle. Over each socket, the first one has the whole state as its data.
   * @param {Socket} socket
   * @param {Omit<Message, 'sequenceId'> & { sequenceId?: number }} message
   */
  #spectate(socket, message) {
    const { sequenceId, type, data } = message
    if (type === 'BATTLE_START' && sequenceId === undefined) {
      if (this.#fighting || this.#matched) this.#end({ reason: 'missed' })
      this.#watchSocket = socket
      this.#enter(this.#toWatch ?? this.#watched ?? this.room?.battleRoomId, 'spectator')
      this.#watched = undefined
      this.state = isBlank(data) ? undefined : data
      if (this.state !== undefined) this.#tell('state', [this.state])
    } else if (this.watching) {
      if (sequenceId !== undefined) this.#apply({ ...message, sequenceId })
      if (type === 'BATTLE_END') this.#end(endOf(data))
    }
  }

  /**
   * @param {Socket} socket
   * @param {PrivateRoomNews} news
   */
  #hearRoom(socket, { type, data }) {
    if (type === 'roomClosed') this.#setRoom(undefined, 'closed')
    if (type === 'playerKicked' && data.playerId === this.playerId) this.#setRoom(undefined, 'kicked')
    if (type !== 'roomUpdate') return
    const { battleRoomId, players } = data
    // The player may have closed a correspondence battle that the room has started.
    const isNew = battleRoomId !== this.room?.battleRoomId
    this.#setRoom(data)
    const isSeated = players.some(({ playerId }) => playerId === this.playerId)
    if (isSeated && isNew && battleRoomId && battleRoomId !== this.battle?.id) this.#takeSeat(socket, battleRoomId)
  }

  /**
   * @param {PrivateRoom | undefined} room
   * @param {'left' | 'kicked' | 'closed'} [why]
   */
  #setRoom(room, why) {
    const before = this.room
    this.room = room
    this.#roomUpdates += 1
    if (this.battle && !this.battle.id) this.#enter(room?.battleRoomId, this.battle.role)
    // Entering a room drops a ticket from an earlier client.
    if (room && !this.#hasTicket) this.#queue = undefined
    if (room) return this.#emit('room', room)
    if (!before) return
    // The messages of a room's battle stop for a spectator who is no longer a member.
    if (this.watching && before.battleRoomId) this.battle = undefined
    this.#emit('room', undefined, why)
  }

  /** Fetches `room`. A notification that arrives meanwhile takes precedence. @param {(name: string) => Promise<any>} ask */
  async #fetchRoom(ask) {
    const updates = this.#roomUpdates
    const room = await ask('getCurrentPrivateRoom')
    if (updates === this.#roomUpdates) this.#setRoom(room ?? undefined, 'closed')
  }

  /** Returns the room that the player has just created or joined. */
  async #enteredRoom() {
    if (!this.room) await this.#fetchRoom(name => this.#ask(name))
    if (!this.room) throw new BattleError('The room has closed', 'ROOM_NOT_FOUND')
    return this.room
  }

  /**
   * Fetches the room and the battle state, then resumes the battle, reports its end or rejoins the queue.
   * @param {Socket} socket
   * @param {{ reason?: string }} [closed] The `roomClosed` that has just arrived.
   */
  async #resume(socket, closed) {
    const unheard = (this.#unheard ??= [])
    this.#resumes += 1
    const mine = this.#resumes
    const connection = async () => {
      if (socket !== this.#socket || mine !== this.#resumes) throw new BattleError('The request was superseded', 'LOST')
      return socket
    }
    /** @param {string} name @param {unknown} [payload] */
    const ask = (name, payload) => this.#ask(name, payload, undefined, connection)
    try {
      // The server resumes a ticket on connect, even if the player has left the queue meanwhile.
      if (this.#hasTicket && !this.#team) {
        await ask('cancelMatchmaking')
        if (!this.#team) this.#hasTicket = false
      }
      if (this.#roomSocket !== socket) {
        await this.#fetchRoom(ask)
        this.#roomSocket = socket
      }
      await this.#seat.reopen(ask).catch(error => {
        if (hasCode(error, 'LOST')) return
        // A new connection shows what the session is in instead.
        this.#again(socket, error.code)
        this.#leaveSeat()
      })
      const heard = unheard.length
      const fetched = await ask('getState').catch(unlessNoBattle)
      await connection()
      // A spectator has been sent the state before this ack, unless the battle is over.
      if (this.watching && this.#watchSocket !== socket) this.#end(this.#recordedEnd() ?? { reason: 'missed' })
      const state = this.#watchSocket === socket ? undefined : fetched
      const isNumbered = state === undefined || isObject(state)
      // A list has no place for the number: what it contains is clear only if nothing came meanwhile.
      if (!isNumbered && unheard.length > heard) return void this.#resume(socket, closed)
      const sequence = isNumbered ? (state?.sequenceId ?? -1) : (unheard[unheard.length - 1]?.sequenceId ?? NaN)
      const hasBegun = state !== undefined && sequence !== -1
      // Views of most games don't say whether it is over; the clocks stand still then.
      const clock = hasBegun ? await ask('getPlayerTimerState', {}) : undefined
      const isStopped = hasBegun && (!clock || clock.state === 'stopped')
      const last = unheard.find(({ type }) => type === 'BATTLE_END')
      // It may have ended just after this state: then the last message is still to be heard.
      const endsNow = last !== undefined && !(last.sequenceId <= sequence)
      if (state !== undefined && (!isStopped || endsNow)) {
        if (sequence !== this.#sequence) this.#decision += 1
        this.#sequence = sequence
        this.#fighting = true
        this.#matched = false
        this.#team = this.#queue = undefined
        this.state = hasBegun || !isBlank(state) ? state : undefined
        this.#enter(this.battle?.id ?? this.room?.battleRoomId ?? this.#reconnectedTo, 'player')
        if (this.state !== undefined) this.#tell('state', [state])
        if (!hasBegun) await ask('ready').catch(unlessNoBattle)
      } else if (this.#fighting || this.#matched) {
        // A repeated end is followed by `roomClosed`, which supersedes this call.
        if (!last && !closed && !this.#ending) await pause(REPEATED_END_MS)
        await connection()
        // A battle can end before its rules have started.
        if (state !== undefined && !isBlank(state)) this.#tell('state', [(this.state = state)])
        const isAborted = closed && state === undefined
        const failure = closed?.reason ? { winner: null, reason: closed.reason } : undefined
        this.#end(last?.data ?? this.#ending?.end ?? failure ?? this.#recordedEnd() ?? (isAborted ? { ...ABORTED } : { reason: 'missed' }))
      } else if (this.#team) await this.#enqueue(ask)
      await connection()
    } catch (error) {
      if (!(error instanceof BattleError)) throw error
      // What comes after a loss does all this again.
      if (error.code !== 'LOST') this.#stop(error)
      return
    }
    this.#unheard = undefined
    this.#hasConnected = true
    this.#online.resolve(socket)
    this.#publish()
    for (const message of unheard) if (this.#fighting) this.#hear(socket, message)
    if (this.#fighting && (this.#sequence !== -1 || this.#leaving)) this.#prompt(true).catch(ignore)
  }

  /** @param {(name: 'joinMatchmaking' | 'cancelMatchmaking', payload?: any) => Promise<unknown>} ask */
  async #enqueue(ask) {
    const team = this.#team
    await ask('joinMatchmaking', team)
    this.#queued = this.#team === team
    // An entry from before the loss was matched meanwhile, or somebody has cancelled: this one is not wanted.
    if (!this.#queued) await ask('cancelMatchmaking')
  }

  /**
   * @param {Socket} socket
   * @param {Message} message
   */
  #hear(socket, message) {
    if (this.#unheard) return void this.#unheard.push(message)
    const { sequenceId, type, data } = message
    if (sequenceId <= this.#sequence) return
    if (!this.#fighting || sequenceId > this.#sequence + 1) return void this.#resume(socket)
    this.#sequence = sequenceId
    if (type === 'BATTLE_END') {
      this.#decision += 1
      this.#offer = this.#optional = undefined
      this.#ending = { end: data, timer: setTimeout(() => this.#end(data), COMMIT_MS) }
    }
    this.#apply(message)
    const isAsked = ASKING.includes(type) && [data?.player].flat().includes(this.playerId)
    // The other messages ask only the opponent. This player's prompt may still be open, or have timed out.
    const isInDoubt = ASKING.includes(type) && this.#offer?.serverPrompt !== undefined && !this.#offer.isAnswered
    if (!isAsked && !isInDoubt && type !== 'TURN_ACTION') return
    this.#decision += 1
    if (!isAsked && type === 'TURN_ACTION') this.#offer = undefined
    if (this.#leaving) this.#giveUp().catch(ignore)
    else if (isAsked || this.#offer || this.#optional !== null) this.#prompt().catch(ignore)
  }

  /** Updates `state` with a message, and emits it. @param {Message} message */
  #apply(message) {
    const { sequenceId, stateDelta } = message
    /** @type {any} */
    const state = stateDelta ? patched(this.state ?? {}, stateDelta) : this.state
    const hasStarted = this.state !== undefined || message.type !== 'BATTLE_END' || !isBlank(state)
    this.state = !hasStarted ? undefined : isObject(state) ? { ...state, sequenceId } : state
    this.#tell('state', [this.state, message])
  }

  /** Returns the result of the current battle, if the private room has it. */
  #recordedEnd() {
    const result = this.room?.lastBattleResult
    return result && result.battleRoomId === this.battle?.id ? endOf(result) : undefined
  }

  #forgetBattle() {
    clearTimeout(this.#ending?.timer)
    this.battle = this.#reading = this.#reconnectedTo = this.#ending = undefined
    this.#fighting = this.#matched = false
    this.#decision += 1
    this.#offer = this.#offered = this.#optional = undefined
  }

  /** @param {End} end */
  #end(end) {
    this.#forgetBattle()
    /** @type {any} */
    const state = this.state
    // Views of the built-in game say it, and this end may have come without a last one.
    if (state?.currentPhase) this.state = { ...state, status: 'Ended' }
    if (state?.currentPhase && this.status.view === state) this.#store.hear('state', [this.state])
    this.#emit('end', end)
  }

  /** Emits the available choices. After a reconnect, the player may already have chosen. @returns {Promise<unknown>} */
  async #prompt(returned = false) {
    if (this.#leaving) return await this.#giveUp()
    const decision = this.#decision
    const wanted = () => decision === this.#decision && this.#offered !== decision
    // Until then the server may still offer what was open before it.
    await this.#choosing
    const answer = await this.#request('getAvailableSelection', undefined, wanted)
    /** Null if the player is not prompted. @type {number | null | undefined} */
    const serverPrompt = answer?.prompt
    if (returned && serverPrompt === undefined && wanted()) {
      // So it is for who has chosen; and for everybody while somebody's animation lasts.
      if ((await this.#ask('getPlayerTimerState', {}, wanted))?.state === 'paused') return await pause(1_000).then(() => wanted() && this.#prompt(true))
    }
    /** @type {any[]} */
    const entries = serverPrompt === null ? [] : (answer?.data ?? [])
    const choices = entries.map(choice => JSON.stringify(choice))
    const before = this.#offer
    const isSamePrompt = serverPrompt === undefined ? await this.#isOpen(choices) : serverPrompt === before?.serverPrompt
    if (!wanted()) return
    if (JSON.stringify(answer?.optional) !== JSON.stringify(this.#optional) || !this.#optional) this.#optional = answer?.optional ?? null
    if (choices.length === 0) {
      this.#offer = undefined
      return this.#publish()
    }
    this.#offered = decision
    if (isSamePrompt && before && !before.isAnswered && String(before.choices) === String(choices)) return this.#publish()
    if (!isSamePrompt) this.#prompts += 1
    this.#offer = { entries, choices, hasForm: entries.some(isForm), at: performance.now(), prompt: this.#prompts, serverPrompt: serverPrompt ?? undefined }
    for (const choice of choices) this.#known.add(choice)
    this.#tell('choose', [[...entries]])
  }

  /** For nodes that do not number prompts: whether these choices are open, and only the opponent has chosen since. @param {string[]} choices */
  async #isOpen(choices) {
    const offer = this.#offer
    if (!offer || offer.isAnswered || String(offer.choices) !== String(choices)) return false
    // They may be the same in the next turn, which came if his time was up. Then his clock was set anew.
    const { turnTimeLimit } = await this.#ask('getTimerConfig')
    const clock = await this.#ask('getPlayerTimerState', {})
    const seconds = (performance.now() - offer.at) / 1_000 + clock?.remainingTurnTime
    return !turnTimeLimit || seconds < 1.5 * turnTimeLimit
  }

  /** Sends a surrender. Older servers reject it unless the player has a choice, so it is repeated at each prompt. */
  async #giveUp() {
    const surrender = { type: 'surrender', player: this.playerId }
    await this.#ask('submitPlayerSelection', surrender, () => this.#fighting).catch(error => {
      if (!isNotLegal(error)) throw error
    })
  }

  /** Requests a second node in advance, to fail over to. */
  async #findAnother() {
    if (!this.#assign || this.#urls.length > this.#given || this.#at >= this.#given) return
    const here = new URL(this.#urls[this.#at])
    const answer = await fetch(`${here.href.replace(/\/$/, '')}/api/v1/cluster/assign`).then(it => it.json()).catch(ignore)
    if (!answer?.data) return
    const { host, port } = answer.data
    const local = /^(localhost|127\..*|\[::1\])$/
    // A node that was told no name of its own calls itself `localhost`.
    if (local.test(host) && !local.test(here.hostname)) return
    const there = `${here.protocol}//${host}:${port}`
    if (!this.#urls.some(url => new URL(url).host === new URL(there).host)) this.#urls = [...this.#urls, there]
  }

  /**
   * @template {Exclude<keyof OwnEvents<Rules, Messages>, 'state' | 'choose'>} Name
   * @param {Name} name
   * @param {Parameters<OwnEvents<Rules, Messages>[Name]>} args
   */
  #emit(name, ...args) {
    this.#tell(name, args)
  }

  /**
   * @param {string} name
   * @param {any[]} args
   */
  #tell(name, args) {
    this.#store.hear(name, args)
    this.#publish()
    for (const listener of this.#listeners.get(name) ?? []) listener(...args)
  }

  /** Brings `status` up to date. */
  #publish() {
    const offer = this.#offer?.isAnswered && !this.#offer.isSending ? undefined : this.#offer
    const waiting = this.#hasConnected && this.status.connection !== 'connecting' ? 'lost' : 'connecting'
    const connection = !this.#socket && !this.#timer ? 'closed' : this.#online.done ? 'online' : waiting
    const { room, battle } = this
    this.#store.publish({ connection, closed: this.#closed, queue: this.#queue, room, battle, choices: offer?.entries, optional: this.#optional ?? undefined, prompt: offer?.prompt, isSending: Boolean(offer?.isSending) })
  }
}

/** @param {BattleError} error */
function unlessNoBattle(error) {
  if (!NO_BATTLE.includes(error.details)) throw error
}

/** Returns a handler that discards errors with this code. @param {string} code */
const unless = code => (/** @type {unknown} */ error) => {
  if (!hasCode(error, code)) throw error
}

/** @param {RoomOptions} options */
const configOf = ({ ruleSetId, password }) => ({ ruleSetId, password, isPrivate: password === undefined ? undefined : password !== '' })

/** Whether a view is the empty one that scripted rules show before the start. @param {any} view */
const isBlank = view => isObject(view) && Object.keys(view).every(key => key === 'sequenceId')

/** Converts a result in which the server has its own word for an aborted battle. @param {End} result @returns {End} */
const endOf = ({ winner = null, reason }) => ({ winner, reason: ['aborted', 'abandoned'].includes(reason) && !winner ? 'given_up' : reason })

/** @param {unknown} error */
const isNotLegal = error => error instanceof BattleError && error.details === 'INVALID_SELECTION'
