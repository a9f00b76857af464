/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Form, Joining, MessageOf, OfferOf, Seating, ServerEventsOf, ViewOf } from './game.js' */
/** @import { ClockSnapshot, PrivateRoom, PrivateRoomNews, StateDelta, TimerConfig, TimerState } from './protocol.js' */
/** @import { LanguageOption } from './rest.js' */

import { patched } from './delta.js'
import { BattleError } from './error.js'
import { request, userLanguage, withTimeout } from './rest.js'

export { BattleError }
export { leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js'

/**
 * @typedef {object} Options
 * @property {string | string[]} url The server's URL, including any path prefix, or the URLs of its nodes.
 * @property {string} playerId The player's ID.
 * @property {string} [sessionId] Identifies one tab or process of this player. A client that reconnects with the same
 *   session ID resumes its battle.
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

/** @typedef {{ token: string, refreshToken?: string }} Tokens */

/**
 * @typedef {object} End The result of a battle.
 * @property {string | null} [winner] The winner's ID; null if there is none; absent if this client missed the end.
 * @property {string} reason The reason from `BATTLE_END`, `rules_failed`, `given_up` if the server aborted the battle, or `missed` if
 *   it ended while this client was disconnected and the server no longer has the result.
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
 * @property {(end: End) => void} end The battle is over.
 * @property {(tokens: Tokens) => void} tokens The player has new tokens. Store them in place of the old ones.
 */

/**
 * @template Rules, Messages
 * @typedef {ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>} Events
 */

/** @typedef {{ sequenceId: number, stateDelta?: StateDelta, type: string, data: any }} Message A battle message of any game. */

/** @typedef {{ choices: string[], hasForm: boolean, at: number, isAnswered: boolean }} Offer Choices as JSON, and when they were emitted. */

/** The server pings every 5 s. Engine.IO itself would notice a silent loss only after 85 s. */
const SILENCE_MS = 15_000
const CONNECT_MS = 8_000
const ANSWER_MS = 10_000
/** How long to wait for the server to repeat the end of a battle that is over. */
const REPEATED_END_MS = 2_000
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
/** Timeout and number of attempts for a request for tokens. */
const TOKENS_MS = 5_000
const TOKENS_ATTEMPTS = 3
/** Number of guests that are remembered in memory and in `localStorage`. The least recently used is forgotten first. */
const GUESTS_IN_MEMORY_MAX = 10_000
const GUESTS_STORED_MAX = 200
const STORAGE_KEY = 'serverv2.guests'
const STORE_TOKENS = 'Store `token` and `refreshToken` with the player ID, and pass them to BattleClient.'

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
  #protect
  #language
  #hasWarnedOfClaim = false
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
  /** The access token that the server has rejected as invalid or expired. @type {string | undefined} */
  #rejectedToken
  /** The refresh token that cannot help: it was refused, or came with a rejected access token. @type {string | undefined} */
  #uselessRefreshToken
  /** Seconds by which the server's clock is ahead of this device's. It is known after a renewal. */
  #clockOffset = 0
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
  /** Whether the server may have a ticket for this session. A ticket outlasts a lost connection. */
  #hasTicket = false
  /** Whether there is a match whose state has not been fetched yet. */
  #matched = false
  #fighting = false
  /** Sequence ID of the last message applied to `state`: -1 before the first, NaN if unknown. */
  #sequence = -1
  /** Number of the current decision. Incremented whenever the pending choices may have changed. */
  #decision = 0
  /** The last decision for which `choose` was emitted. @type {number | undefined} */
  #offered
  /** The choices emitted for that decision. @type {Offer | undefined} */
  #offer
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
  /** The battle that the server named in its last `battleReconnect`. @type {string | undefined} */
  #reconnectedTo
  /** The last reading of this player's clock, and when it arrived. @type {{ snapshot: ClockSnapshot, at: number } | undefined} */
  #reading
  #tokens = BURST
  #refilled = 0

  /**
   * @param {typeof Io} io The `io` function of socket.io-client 4.
   * @param {Options} options
   */
  constructor(io, { url, playerId, sessionId = randomId(), token, refreshToken, protect = true, assign, language = userLanguage() }) {
    this.#io = io
    this.#urls = [url].flat()
    this.#given = this.#urls.length
    this.#assign = assign ?? this.#given === 1
    this.token = token
    this.refreshToken = refreshToken
    this.#protect = protect
    this.#language = language
    this.playerId = playerId
    this.sessionId = sessionId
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
      this.#open()
    }
    await this.#online.promise
  }

  /** Leaves the queue and closes the connection. The server keeps a running battle open for another minute. */
  close() {
    if (this.#hasTicket && this.#socket?.connected) this.#socket.emit('cancelMatchmaking', ignore)
    this.#team = undefined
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
    try {
      await this.#enqueue((name, payload) => this.#ask(name, payload, () => this.#team === mine && !this.#queued))
    } catch (error) {
      // A reconnect must not send a refused team again.
      if (this.#team === mine && (this.#socket || this.#timer)) this.#team = undefined
      throw error
    }
  }

  /**
   * Leaves the queue, after reconnecting if necessary. A match that is made before the server gets the request is not
   * cancelled.
   */
  async cancel() {
    this.#team = undefined
    await this.#ask('cancelMatchmaking', undefined, () => !this.#team)
    if (!this.#team) this.#hasTicket = false
  }

  /**
   * Submits a choice. Call it once per `choose` event. Resolves to false if the battle continued without the choice, or
   * if the client has stopped. If a form's value is refused, it rejects with the code `CHOICE_REFUSED` and the reason in
   * `details`: call it again with another value.
   * @param {ChoiceOf<Rules>} choice
   */
  async choose(choice) {
    const offer = this.#offer
    const text = JSON.stringify(choice)
    if ((!offer || offer.isAnswered) && /** @type {any} */ (choice)?.type !== 'surrender') return false
    if (offer) offer.isAnswered = true
    const decision = this.#decision
    // What is being asked for is from before this choice.
    this.#offered = decision
    try {
      // After a lost connection it may be too late: the next decision is another one.
      const choosing = this.#ask('submitPlayerSelection', choice, () => this.#decision === decision)
      this.#choosing = choosing.catch(ignore)
      return (await choosing) !== undefined
    } catch (error) {
      if (!this.#socket && !this.#timer) return false
      const isLate = isNotLegal(error) && (this.#known.has(text) || Boolean(offer?.hasForm))
      // The answer to an older question leaves this one open, and so does a choice that never was one.
      if (offer && !(isLate && (offer.hasForm || offer.choices.includes(text)))) offer.isAnswered = false
      this.#decision += 1
      this.#prompt().catch(ignore)
      if (isLate) return false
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
  }

  /**
   * Creates a private room, with this player as its host. Others join it with its `config.roomCode`.
   * @param {RoomOptions} [options]
   */
  async createRoom(options = {}) {
    await this.#ask('createPrivateRoom', { config: configOf(options) })
    return await this.#enteredRoom()
  }

  /**
   * Joins a private room, unless the player is already in it. Its spectators watch each of its battles automatically.
   * @param {string} roomCode
   * @param {{ password?: string, spectator?: boolean }} [options]
   */
  async joinRoom(roomCode, { password, spectator = false } = {}) {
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
    const team = roomTeam(given[0])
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
    await this.#ask('startPrivateRoomBattle', { hostTeam: roomTeam(given[0]) })
  }

  /**
   * Takes a free seat in the room.
   * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
   */
  async switchToPlayer(...given) {
    await this.#ask('switchToPlayer', { team: roomTeam(given[0]) })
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
   * @param {() => boolean} wanted Checked before each attempt. If it returns false, the request resolves to undefined.
   * @param {() => Promise<Socket>} connection
   * @returns {Promise<any>}
   */
  async #ask(name, payload, wanted = () => true, connection = () => this.#online.promise) {
    // With the same id the server does it once, and repeats its first answer.
    /** @type {any[]} */
    const args = [...(payload === undefined ? [] : [payload]), { requestId: randomId() }]
    const bytes = new TextEncoder().encode(JSON.stringify(payload)).length
    if (name === 'submitPlayerSelection' && bytes > CHOICE_BYTES_MAX) throw new BattleError(name, 'BATTLE_ACTION_ERROR', 'INVALID_SELECTION_DATA')
    if (bytes > MESSAGE_BYTES_MAX) throw new BattleError(name, 'PAYLOAD_TOO_LARGE', `${bytes} bytes`)
    while (wanted()) {
      const socket = await connection()
      await this.#pace()
      if (!wanted()) break
      if (SILENT.includes(name)) return void socket.emit(name, ...args)
      const answer = await socket.timeout(ANSWER_MS).emitWithAck(name, ...args).catch(() => undefined)
      if (SUCCEEDED.includes(answer?.status)) return answer.data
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

  /** Brings the tokens up to date before a handshake. If that fails, the handshake reports the cause. @param {string} url */
  async #updateTokens(url) {
    const isHeard = Boolean(this.#listeners.get('tokens')?.size)
    const known = recall(this.playerId)
    // Another tab may have renewed them, and the server revokes a login whose old refresh token is used again.
    if (known?.token && (!this.token || known.token === this.token || claimsOf(known.token).iat > claimsOf(this.token).iat)) {
      if (!this.token && !isHeard && !storage()) warnOfLoss()
      remember(this.playerId, known)
      this.#setTokens({ token: known.token, refreshToken: known.refreshToken })
    }
    const { token, refreshToken } = this
    if (!token) {
      // A token that nobody stores would lock the guest out.
      if (!this.#protect || known?.isOpen || !(isHeard || storage())) return
      const claiming = claimGuest(url, this.playerId, { language: this.#language })
      return this.#setTokens(await claiming.catch(error => void this.#reportClaim(error)))
    }
    const isRemembered = known?.token === token
    const { iat, exp } = claimsOf(token)
    // Only the server says that a token has expired. The device's clock merely suggests an early renewal, which uses up
    // the refresh token and so needs a place to store the new one.
    const isRejected = token === this.#rejectedToken
    const isEarly = (isHeard || (isRemembered && storage())) && Date.now() / 1_000 + this.#clockOffset >= (iat + exp) / 2
    if (!refreshToken || !(isRejected || isEarly)) return
    try {
      const renewed = tokensOf(await requestTokens(url, 'refresh', { refreshToken }, this.#language))
      this.#clockOffset = claimsOf(renewed.token).iat - Date.now() / 1_000
      if (isRejected) this.#uselessRefreshToken = renewed.refreshToken
      if (isRemembered) remember(this.playerId, renewed)
      this.#setTokens(renewed)
    } catch (error) {
      if (!isUnknown(error) && !hasCode(error, 'RATE_LIMIT_EXCEEDED')) this.#uselessRefreshToken = refreshToken
    }
  }

  /** Reports a refused claim. The handshake reports an unreachable server. @param {unknown} error */
  #reportClaim(error) {
    if (!(error instanceof BattleError)) return
    if (this.#listeners.get('claimError')?.size) return this.#emit('claimError', error)
    const text = `the guest could not be protected (${error.message}). The next connection tries again.`
    if (!this.#hasWarnedOfClaim) console.warn(`serverv2-client: ${text}`)
    this.#hasWarnedOfClaim = true
  }

  /** @param {Tokens | undefined} tokens */
  #setTokens(tokens) {
    if (!tokens) return
    const isNew = tokens.token !== this.token
    this.token = tokens.token
    this.refreshToken = tokens.refreshToken
    if (isNew) this.#emit('tokens', tokens)
  }

  /** @param {boolean} isPolling Whether to begin by polling, for a network that blocks WebSockets. */
  #open(isPolling = false) {
    const url = this.#urls[this.#at]
    const { origin, pathname } = new URL(url)
    const socket = this.#io(origin, {
      path: `${pathname.replace(/\/$/, '')}/socket.io/`,
      query: { playerId: this.playerId, sessionId: this.sessionId, lang: this.#language },
      auth: send => void this.#updateTokens(url).finally(() => send(this.token ? { token: this.token } : {})),
      // Polling needs a balancer that sends each request to the same node.
      transports: isPolling ? ['polling', 'websocket'] : ['websocket'],
      // It may be another node's turn.
      reconnection: false,
      forceNew: true,
      timeout: CONNECT_MS,
    })
    this.#socket = socket
    socket.on('connect', () => {
      this.#tries = 0
      this.#counts = 0
      this.#hasUsedWebSocket = !isPolling
      this.#uselessRefreshToken = undefined
      this.#watch(socket)
      this.#emit('connection', 'online')
      this.#findAnother()
      this.#resume(socket)
    })
    socket.on('connect_error', ({ message }) => {
      if (socket !== this.#socket) return
      if (['websocket error', 'timeout'].includes(message) && !isPolling && (!this.#hasUsedWebSocket || this.#tries >= TRIES_BEFORE_POLLING)) {
        socket.close()
        return this.#open(true)
      }
      if (message === 'INVALID_TOKEN' && this.refreshToken && this.refreshToken !== this.#uselessRefreshToken) {
        this.#rejectedToken = this.token
        return this.#again(socket, message)
      }
      // Such words are the server's. This one says that nobody can tell now.
      const refused = /^[A-Z_]+$/.test(message) && message !== 'AUTHENTICATION_ERROR'
      const advice = message.startsWith('TOKEN_REQUIRED') ? `This player needs a token. ${STORE_TOKENS}` : ''
      if (refused) this.#stop(new BattleError('The server refused the connection', message, advice))
      else this.#again(socket, message)
    })
    socket.on('disconnect', reason => {
      if (socket !== this.#socket) return
      if (reason === 'io server disconnect') this.#stop(new BattleError('The server ended the session', 'DISCONNECTED'))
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
    // Who waits for an answer is told, and who asks from now on.
    this.#online.reject(error)
    this.#online = deferred()
    this.#online.reject(error)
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
      case 'battleReconnect':
        this.#reconnectedTo = args[0].roomId
        if (!this.battle || !this.#fighting) break
        this.battle.id ??= args[0].roomId
        // After a restore from a backup, the player resumes an earlier battle.
        if (this.#unheard && this.battle.id !== args[0].roomId) {
          this.#decision += 1
          this.#offer = undefined
          this.#enter(args[0].roomId, 'player')
        }
        break
      case 'timerSnapshot':
        this.#setClock(args[0].snapshots)
        break
      case 'matchmakingError':
        this.#team = undefined
        this.#queued = this.#hasTicket = false
        break
      case 'battleEvent':
        // Only spectators get messages without a number.
        if (this.watching || args[0].sequenceId === undefined) this.#spectate(socket, args[0])
        else this.#hear(socket, args[0])
        break
      case 'roomClosed':
        if (this.battle?.id && this.battle.id !== args[0].roomId) break
        if (args[0].reason && (this.watching || this.#fighting || this.#matched) && !this.#unheard) this.#end({ winner: null, reason: args[0].reason })
        else if (this.watching) this.#end(this.#recordedEnd() ?? { ...ABORTED })
        else if (this.#unheard) this.#resume(socket, args[0])
        else if (this.#fighting) this.#end(this.#recordedEnd() ?? { ...ABORTED })
        break
    }
    this.#tell(name, args)
  }

  /**
   * Enters a battle for which the queue or the private room has paired the player.
   * @param {Socket} socket
   * @param {string | undefined} id
   */
  #takeSeat(socket, id) {
    this.#team = this.#offered = this.#offer = this.#watchSocket = this.#reading = undefined
    this.#known.clear()
    this.#queued = this.#hasTicket = this.#leaving = false
    this.#matched = true
    this.#unheard = undefined
    this.#enter(id, 'player')
    this.#resume(socket)
  }

  /**
   * Sets `battle`, and emits it if it is a new one.
   * @param {string | undefined} id
   * @param {Battle['role']} role
   */
  #enter(id, role) {
    const known = this.battle
    const isSame = known?.role === role && (!id || !known.id || id === known.id)
    this.battle = { id: isSame ? (known.id ?? id) : id, role }
    if (!isSame) this.#emit('battle', this.battle)
  }

  /** @param {ClockSnapshot[]} snapshots */
  #setClock(snapshots) {
    const snapshot = snapshots.find(({ playerId }) => playerId === this.playerId)
    if (!snapshot) return
    this.#reading = { snapshot, at: performance.now() }
    const { clock } = this
    if (clock) this.#emit('clock', clock)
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
      this.#enter(this.#toWatch ?? this.room?.battleRoomId, 'spectator')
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
    this.#setRoom(data)
    const { battleRoomId, players } = data
    const isSeated = players.some(({ playerId }) => playerId === this.playerId)
    if (isSeated && battleRoomId && battleRoomId !== this.battle?.id) this.#takeSeat(socket, battleRoomId)
  }

  /**
   * @param {PrivateRoom | undefined} room
   * @param {'left' | 'kicked' | 'closed'} [why]
   */
  #setRoom(room, why) {
    const before = this.room
    this.room = room
    this.#roomUpdates += 1
    if (this.battle) this.battle.id ??= room?.battleRoomId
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
        this.#team = undefined
        this.state = hasBegun || !isBlank(state) ? state : undefined
        this.#enter(this.battle?.id ?? this.room?.battleRoomId ?? this.#reconnectedTo, 'player')
        if (this.state !== undefined) this.#tell('state', [state])
        if (!hasBegun) await ask('ready').catch(unlessNoBattle)
      } else if (this.#fighting || this.#matched) {
        // A repeated end is followed by `roomClosed`, which supersedes this call.
        if (!last && !closed) await pause(REPEATED_END_MS)
        await connection()
        if (state !== undefined) this.#tell('state', [(this.state = state)])
        const isAborted = closed && state === undefined
        const failure = closed?.reason ? { winner: null, reason: closed.reason } : undefined
        this.#end(last?.data ?? failure ?? this.#recordedEnd() ?? (isAborted ? { ...ABORTED } : { reason: 'missed' }))
      } else if (this.#team) await this.#enqueue(ask)
      await connection()
    } catch (error) {
      if (!(error instanceof BattleError)) throw error
      // What comes after a loss does all this again.
      if (error.code !== 'LOST') this.#stop(error)
      return
    }
    this.#unheard = undefined
    this.#online.resolve(socket)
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
    this.#apply(message)
    if (type === 'BATTLE_END') return this.#end(data)
    const isAsked = ASKING.includes(type) && [data?.player].flat().includes(this.playerId)
    // The others ask one player, and take nothing back from the other.
    if (!isAsked && type !== 'TURN_ACTION') return
    this.#decision += 1
    if (!isAsked) this.#offer = undefined
    if (this.#leaving) this.#giveUp().catch(ignore)
    else if (isAsked) this.#prompt().catch(ignore)
  }

  /** Updates `state` with a message, and emits it. @param {Message} message */
  #apply(message) {
    const { sequenceId, stateDelta } = message
    /** @type {any} */
    const state = stateDelta ? patched(this.state ?? {}, stateDelta) : this.state
    this.state = isObject(state) ? { ...state, sequenceId } : state
    this.#tell('state', [this.state, message])
  }

  /** Returns the result of the current battle, if the private room has it. */
  #recordedEnd() {
    const result = this.room?.lastBattleResult
    return result && result.battleRoomId === this.battle?.id ? endOf(result) : undefined
  }

  /** @param {End} end */
  #end(end) {
    this.battle = this.#reading = this.#reconnectedTo = undefined
    this.#fighting = this.#matched = false
    this.#decision += 1
    this.#offer = this.#offered = undefined
    /** @type {any} */
    const state = this.state
    // Views of the built-in game say it, and this end may have come without a last one.
    if (state?.currentPhase) this.state = { ...state, status: 'Ended' }
    this.#emit('end', end)
  }

  /** Emits the available choices. After a reconnect, the player may already have chosen. */
  async #prompt(returned = false) {
    if (this.#leaving) return await this.#giveUp()
    const decision = this.#decision
    const wanted = () => decision === this.#decision && this.#offered !== decision
    // Until then the server may still offer what was open before it.
    await this.#choosing
    while (returned && wanted()) {
      const clock = await this.#ask('getPlayerTimerState', {}, wanted)
      // So it is for who has chosen; and for everybody while somebody's animation lasts.
      if (clock?.state !== 'paused') break
      await pause(1_000)
    }
    /** @type {any[]} */
    const offered = (await this.#ask('getAvailableSelection', undefined, wanted)) ?? []
    const choices = offered.map(choice => JSON.stringify(choice))
    const isKnown = await this.#isOpen(choices)
    if (choices.length === 0 || !wanted()) return
    this.#offered = decision
    if (isKnown) return
    this.#offer = { choices, hasForm: offered.some(isForm), at: performance.now(), isAnswered: false }
    for (const choice of choices) this.#known.add(choice)
    this.#tell('choose', [offered])
  }

  /** Whether these choices were already emitted for this turn, and only the opponent has chosen since. @param {string[]} choices */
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
    for (const listener of this.#listeners.get(name) ?? []) listener(...args)
  }
}

/**
 * @template Value
 * @typedef {object} Deferred
 * @property {Promise<Value>} promise
 * @property {(value: Value) => void} resolve
 * @property {(error: Error) => void} reject
 * @property {boolean} done
 */

/**
 * Returns a promise together with its `resolve` and `reject`.
 * @template Value
 * @returns {Deferred<Value>}
 */
function deferred() {
  const made = /** @type {Deferred<Value>} */ ({ done: false })
  made.promise = new Promise((resolve, reject) => {
    made.resolve = value => ((made.done = true), resolve(value))
    made.reject = error => ((made.done = true), reject(error))
  })
  made.promise.catch(ignore)
  return made
}

/** Discards an error that is reported elsewhere. */
const ignore = () => {}

/** @param {BattleError} error */
function unlessNoBattle(error) {
  if (!NO_BATTLE.includes(error.details)) throw error
}

/** @param {unknown} error @param {string} code */
const hasCode = (error, code) => error instanceof BattleError && error.code === code

/** Whether a failed request may have taken effect, or may succeed if it is repeated. @param {unknown} error */
const isUnknown = error => !(error instanceof BattleError) || /_UNAVAILABLE$|^HTTP (200|5)/.test(error.code)

/** Returns a handler that discards errors with this code. @param {string} code */
const unless = code => (/** @type {unknown} */ error) => {
  if (!hasCode(error, code)) throw error
}

/** Returns a team under the key `team`. In the built-in game it is already there, beside the player's name. @param {any} team */
const wrapped = team => (isObject(team) && 'team' in team ? team : { team: team ?? null })

/** Returns a team as private rooms take it. @param {unknown} team */
const roomTeam = team => wrapped(team).team ?? undefined

/** @param {RoomOptions} options */
const configOf = ({ ruleSetId, password }) => ({ ruleSetId, password, isPrivate: password === undefined ? undefined : password !== '' })

/** Whether a view is the empty one that scripted rules show before the start. @param {any} view */
const isBlank = view => isObject(view) && Object.keys(view).length === 0

/** Converts a result in which the server has its own word for an aborted battle. @param {End} result @returns {End} */
const endOf = ({ winner = null, reason }) => ({ winner, reason: ['aborted', 'abandoned'].includes(reason) && !winner ? 'given_up' : reason })

/**
 * Returns a clock as it is some seconds after a reading.
 * @param {TimerState & { hasActiveAnimations?: boolean }} reading
 * @param {TimerConfig} limits
 * @param {number} seconds
 * @returns {Clock}
 */
function clockOf({ state, hasActiveAnimations, remainingTurnTime, remainingTotalTime }, limits, seconds) {
  const running = state === 'running' && !hasActiveAnimations
  const left = (/** @type {number} */ time) => Math.max(time - (running ? seconds : 0), 0)
  return {
    running,
    ...(limits.turnTimeLimit ? { turn: left(remainingTurnTime) } : {}),
    ...(limits.totalTimeLimit ? { total: left(remainingTotalTime) } : {}),
  }
}

/** @param {unknown} error */
const isNotLegal = error => error instanceof BattleError && error.details === 'INVALID_SELECTION'

/** @param {any} value */
const isObject = value => Object(value) === value && !Array.isArray(value)

/** @param {number} ms */
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

/** Returns a random ID in the server's format. It comes from Web Crypto where that exists, which excludes Node 18. */
function randomId() {
  const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-'
  const bytes = globalThis.crypto?.getRandomValues(new Uint8Array(21)) ?? new Uint8Array(21).map(() => Math.random() * 256)
  return Array.from(bytes, byte => letters[byte % letters.length]).join('')
}

/**
 * What this package remembers of its guests, least recently used first: their tokens, the idempotency key of a claim in
 * progress, or that they were created without protection.
 * @type {Map<string, Partial<Tokens> & { claimKey?: string, isOpen?: boolean }>}
 */
const guests = new Map()
let hasWarned = false

/** Returns the browser's `localStorage`, if it is available. */
function storage() {
  try {
    return globalThis.window?.localStorage ?? undefined
  } catch {
    return undefined
  }
}

/** @returns {typeof guests} */
function storedGuests() {
  try {
    return new Map(JSON.parse(storage()?.getItem(STORAGE_KEY) ?? '[]'))
  } catch {
    return new Map()
  }
}

/** @param {string} playerId */
const recall = playerId => storedGuests().get(playerId) ?? guests.get(playerId)

/**
 * @param {string} playerId
 * @param {NonNullable<ReturnType<typeof recall>>} guest
 */
function remember(playerId, guest) {
  /** @param {typeof guests} all @param {number} max */
  const put = (all, max) => {
    all.delete(playerId)
    all.set(playerId, guest)
    const [oldest] = all.keys()
    if (all.size > max) all.delete(oldest)
    return all
  }
  put(guests, GUESTS_IN_MEMORY_MAX)
  try {
    storage()?.setItem(STORAGE_KEY, JSON.stringify([...put(storedGuests(), GUESTS_STORED_MAX)]))
  } catch {
    warnOfLoss()
  }
}

/** Warns once that a guest's token is only in memory. */
function warnOfLoss() {
  const text = `this guest's token is only in memory, and the guest cannot connect without it. ${STORE_TOKENS}`
  if (!hasWarned) console.warn(`serverv2-client: ${text} To do without tokens, pass { protect: false } to createGuest.`)
  hasWarned = true
}

/** Returns a token's times of issue and expiry in seconds, or NaN if it is malformed. @param {string} token */
function claimsOf(token) {
  try {
    const { iat, exp } = JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')))
    return { iat: Number(iat), exp: Number(exp) }
  } catch {
    return { iat: NaN, exp: NaN }
  }
}

/** @param {{ accessToken: string, refreshToken: string }} auth @returns {Tokens} */
const tokensOf = ({ accessToken, refreshToken }) => ({ token: accessToken, refreshToken })

/**
 * Creates a guest player. Without a name, the server generates one. The guest cannot be used without its token, so
 * store the whole result.
 * @param {string} url
 * @param {string} [name] 1 to 30 characters.
 * @param {LanguageOption & { protect?: boolean }} [options] With `protect: false`, anyone who knows the guest's ID can
 *   act as the guest.
 * @returns {Promise<{ playerId: string, name: string, token?: string, refreshToken?: string }>} The tokens are absent if
 *   the server issued none.
 */
export async function createGuest(url, name, options) {
  const protect = options?.protect ?? true
  const language = options?.language
  const { playerId, playerName, auth } = await rest(url, 'POST', 'create-guest', protect ? { token: true } : {}, { language })
  const tokens = auth ? tokensOf(auth) : undefined
  if (tokens || !protect) remember(playerId, tokens ?? { isOpen: true })
  if (name) await rename(url, { playerId, name }, { language })
  return { playerId, name: name ?? playerName, token: undefined, ...tokens }
}

/**
 * Protects a guest that has no token: from now on, its ID alone is not enough. Store the result.
 * @param {string} url
 * @param {string} playerId
 * @param {LanguageOption} [options]
 * @returns {Promise<Tokens>}
 */
export async function claimGuest(url, playerId, options) {
  // A guest can be claimed only once. With the same key, a retry gets the same tokens, even after a reload.
  const known = recall(playerId)
  const claimKey = known?.claimKey ?? randomId()
  remember(playerId, { ...known, claimKey })
  const tokens = tokensOf((await requestTokens(url, 'claim-guest', { playerId }, options?.language, claimKey)).auth)
  remember(playerId, tokens)
  return tokens
}

/**
 * Sends a request for tokens, and repeats it while its outcome is unknown.
 * @param {string} url
 * @param {string} route
 * @param {object} body
 * @param {string | undefined} language
 * @param {string} [key] The idempotency key.
 */
async function requestTokens(url, route, body, language, key) {
  const headers = key ? { 'idempotency-key': key } : undefined
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await withTimeout(TOKENS_MS, signal => rest(url, 'POST', route, body, { language, headers, signal }))
    } catch (error) {
      if (!isUnknown(error) || attempt === TOKENS_ATTEMPTS) throw error
      await pause(RETRY_MS)
    }
  }
}

/**
 * Renames a player.
 * @param {string} url
 * @param {{ playerId: string, name: string, token?: string }} player
 * @param {LanguageOption} [options]
 */
export async function rename(url, { playerId, name, token = recall(playerId)?.token }, options) {
  const headers = token ? { authorization: `Bearer ${token}` } : undefined
  await rest(url, 'PUT', 'update-player-name', { playerId, name }, { language: options?.language, headers })
}

/**
 * Sends a request to a route below `/auth`.
 * @param {string} url
 * @param {string} method
 * @param {string} route
 * @param {object} body
 * @param {LanguageOption & { headers?: Record<string, string>, signal?: AbortSignal }} options
 */
function rest(url, method, route, body, { language, headers, signal }) {
  const init = { method, headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body), signal }
  return request(url, `auth/${route}`, { language, init })
}
