// The client's interface. Its properties and events derive from one state, which session.js holds.

/** @import { io as Io } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Joining, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js' */
/** @import { PrivateRoom, TimerState } from './protocol.js' */
/** @import { State } from './state.js' */
/** @import { Status } from './status.js' */

import { Correspondence } from './correspondence.js'
import { eventsOf, ownClockOf, statusOf } from './derive.js'
import { BattleError, hasCode } from './error.js'
import { Login } from './guests.js'
import { userLanguage } from './rest.js'
import { isNotLegal, Session } from './session.js'
import { activeBattle, isFighting, isWatching } from './state.js'
import { clockOf, StatusStore } from './status.js'
import { bareTeam, ignore, isBot, isolated, randomId, wrapped } from './util.js'

export { BattleError }
export { claimGuest, createGuest, rename } from './guests.js'
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js'
export { clocksOf } from './status.js'
export { isForm } from './util.js'
export { games, leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js'

const DOUBLE_CLICK_MS = 1_000

/** @typedef {import('./api.js').Battle} Battle */
/** @typedef {import('./api.js').Clock} Clock */
/** @typedef {import('./api.js').End} End */
/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./api.js').Offer} Offer */
/** @typedef {import('./api.js').Options} Options */
/** @typedef {import('./api.js').RoomOptions} RoomOptions */
/** @typedef {import('./guests.js').Tokens} Tokens */
/** @template Rules, Messages @typedef {import('./api.js').OwnEvents<Rules, Messages>} OwnEvents */
/** @template Rules, Messages @typedef {ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>} Events */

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
  #session
  #game
  /** The last battle that the player has given up, and when. @type {{ id: string, at: number } | undefined} */
  #surrendered
  #store = new StatusStore()
  /** @type {Map<string, Set<(...args: any[]) => void>>} */
  #listeners = new Map()

  /**
   * @param {typeof Io} io The `io` function of socket.io-client 4.
   * @param {Options} options
   */
  constructor(
    io,
    {
      url,
      playerId,
      game,
      sessionId,
      takeOver = !sessionId,
      yields = false,
      token,
      refreshToken,
      protect = true,
      assign,
      language = userLanguage(),
    },
  ) {
    this.token = token
    this.refreshToken = refreshToken
    this.playerId = playerId
    this.#game = game
    /** It changes if the client takes over another session. */
    this.sessionId = sessionId ?? randomId()
    const isHeard = (/** @type {string} */ name) => Boolean(this.#listeners.get(name)?.size)
    const login = new Login(this, { protect, language, isHeard, emit: (name, argument) => this.#emit(name, [argument]) })
    const session = new Session(io, this, {
      url,
      game,
      assign,
      takeOver,
      yields,
      language,
      login,
      changed: this.#changed.bind(this),
      heard: this.#emit.bind(this),
    })
    this.#session = session
    this.correspondence = new Correspondence(/** @type {any} */ (this), {
      isOpening: () => session.state.seat.opening !== undefined,
      setOpening: roomId => session.dispatch({ type: 'opening', roomId }),
      listed: list => session.dispatch({ type: 'listed', list }),
      leave: () => session.dispatch({ type: 'vacated' }),
    })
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
    const subscriber = (/** @type {any} */ status) => isolated(() => listener(status))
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

  /** The URL of the node in use. */
  get nodeUrl() {
    return this.#session.connection.url
  }

  /** Whether the player is in a running battle. */
  get fighting() {
    return isFighting(this.#session.state)
  }

  /** Whether the client is watching a battle. */
  get watching() {
    return isWatching(this.#session.state)
  }

  /** This player's clock as of now; undefined outside a battle. @returns {Clock | undefined} */
  get clock() {
    return ownClockOf(this.#session.state, performance.now())
  }

  /** Connects, and resumes this session's room and battle, if any. Rejects if the server refuses the connection. */
  async connect() {
    const { state, connection } = this.#session
    if (state.connection === 'closed') {
      connection.open()
      this.#session.dispatch({ type: 'connecting', playerId: this.playerId })
    }
    await connection.ready.promise
  }

  /**
   * Leaves the queue and closes the connection. The server keeps a running battle open for another minute.
   * @param {{ keepQueue?: boolean }} [options] With `keepQueue`, the next client can take over the place in the queue.
   */
  close(options) {
    const { state, connection } = this.#session
    if (!options?.keepQueue && state.search.phase !== 'none' && connection.socket?.connected)
      connection.socket.emit('cancelMatchmaking', ignore)
    this.#session.stop(new BattleError('The client is closed', 'CLOSED'), options?.keepQueue)
  }

  /**
   * Joins the queue with a team. The client then emits `matchSuccess`, and `choose` once the battle has started. It emits
   * `matchmakingError` instead if the server switches to a pack that rejects the team, or if a rematch is declined.
   * @param {Joining<Rules>} given The team and options. Omit the team if the rules have no teams.
   */
  async join(...given) {
    if (!this.fighting) this.#surrendered = undefined
    const [session, request] = [this.#session, { ...wrapped(given[0]), ...given[1], id: this.playerId }]
    // This rejects. A request that is refused must not be sent after the next `connect`.
    if (session.state.closed) await session.connection.ready.promise
    const { game = this.#game, ruleSetId, rematchOf } = given[1] ?? {}
    session.dispatch({ type: 'joining', request, game, ruleSetId, rematchOf })
    const wanted = () => session.state.search.request === request && session.state.search.phase === 'joining'
    try {
      if (session.state.room.isInherited) await this.#leaveInheritedRoom()
      if (await session.connection.request('joinMatchmaking', request, { wanted })) session.dispatch({ type: 'joined', request })
    } catch (error) {
      session.dispatch({ type: 'joinRefused', request })
      throw error
    }
  }

  /**
   * Leaves the queue, after reconnecting if necessary. A match that is made before the server gets the request is not
   * cancelled.
   */
  async cancel() {
    const session = this.#session
    session.dispatch({ type: 'cancelling' })
    await session.ask('cancelMatchmaking', undefined, { wanted: () => !session.state.search.request })
    session.dispatch({ type: 'cancelled' })
  }

  /** Declines one of `status.rematchOffers`. @param {string} roomId */
  async declineRematch(roomId) {
    await this.#session.ask('declineRematch', { roomId })
  }

  /** Sends up to 1,024 characters to the players of the battle that has ended. See `status.postBattleChat`. @param {string} text */
  async sendPostBattleChat(text) {
    await this.#session.ask('sendPostBattleChat', { roomId: this.status.battle?.id, text })
  }

  /**
   * Submits a choice. Call it once per `choose` event. Resolves to false if the battle continued without the choice, or
   * if the client has stopped. If a form's value is refused, it rejects with the code `CHOICE_REFUSED` and the reason in
   * `details`: call it again with another value. It rejects with `OUTCOME_UNKNOWN` if the ack was lost and another battle
   * has begun.
   * @param {ChoiceOf<Rules>} choice
   * @param {number} [prompt] The `status.prompt` that the player saw. If that is over, the choice is not sent.
   */
  async choose(choice, prompt) {
    const { offer } = this.#session.state.prompt
    if (prompt !== undefined && prompt !== offer?.prompt) return false
    if ((!offer || offer.isAnswered) && /** @type {any} */ (choice)?.type !== 'surrender') return false
    return await this.#session.choose(choice)
  }

  /**
   * Submits one of `status.optional`, or a value for a form among them. The player's move stays open. Resolves to false
   * if the battle is over, and rejects with the code `CHOICE_REFUSED` if the choice is invalid, too fast or out of date.
   * @param {OptionalChoiceOf<Rules>} choice
   */
  async chooseOptional(choice) {
    const id = this.battle?.id
    try {
      const wanted = () => this.fighting && this.battle?.id === id
      return await this.#session.submit({ $optional: choice }, { wanted })
    } catch (error) {
      if (isNotLegal(error) || this.status.connection === 'closed') return false
      throw error
    }
  }

  /**
   * Surrenders the battle, which goes on if enough players remain. One that is still waiting for a player to be ready ends without a winner.
   * A second call within a second is the same click, so it spares a battle that has begun meanwhile without being asked for.
   */
  async surrender() {
    const [last, id, at] = [this.#surrendered, this.battle?.id, performance.now()]
    if (last && last.id !== id && at - last.at < DOUBLE_CLICK_MS && !this.status.isCorrespondence) return
    if (id) this.#surrendered = { id, at }
    this.#session.dispatch({ type: 'surrendering' })
    if (this.fighting) await this.#session.surrender()
  }

  /**
   * Fetches all players' clocks, in the order of their seats. The list is empty for spectators and outside a battle.
   * @returns {Promise<(Clock & { playerId: string })[]>}
   */
  async clocks() {
    const config = await this.#session.ask('getTimerConfig')
    /** @type {TimerState[]} */
    const timers = await this.#session.ask('getAllPlayerTimerStates')
    return timers.map(timer => ({ playerId: timer.playerId, ...clockOf(timer, config, 0) }))
  }

  /**
   * Watches a battle, also after a reconnect. The client emits `battle`, `state` and `end`.
   * @param {string} battleId From `liveBattles`, or a player's `battle.id`.
   */
  async watch(battleId) {
    this.#session.dispatch({ type: 'askingToWatch', id: battleId })
    try {
      await this.#session.ask('joinSpectateBattle', { battleRoomId: battleId })
    } finally {
      this.#session.dispatch({ type: 'askingToWatch' })
    }
  }

  /** Stops watching. No `end` is emitted. */
  async stopWatching() {
    await this.#session.ask('leaveSpectateBattle', {})
    this.#session.dispatch({ type: 'stoppedWatching' })
  }

  /**
   * Creates a private room, with this player as its host. Others join it with its `config.roomCode`.
   * @param {RoomOptions} [options]
   */
  async createRoom(options = {}) {
    await this.#leaveInheritedRoom()
    await this.#session.ask('createPrivateRoom', { config: { ...configOf(options), game: options.game, autoStart: options.autoStart } })
    return await this.#enteredRoom()
  }

  /**
   * Joins a private room, unless the player is already in it. Its spectators watch each of its battles automatically.
   * @param {string} roomCode
   * @param {{ password?: string, spectator?: boolean }} [options]
   */
  async joinRoom(roomCode, { password, spectator = false } = {}) {
    if (this.room?.config.roomCode !== roomCode.toUpperCase()) await this.#leaveInheritedRoom()
    this.#session.dispatch({ type: 'roomClaimed' })
    try {
      await this.#session.ask(spectator ? 'joinPrivateRoomAsSpectator' : 'joinPrivateRoom', { roomCode, password })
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
    return (await this.#session.ask('getPrivateRoomInfo', { roomCode }).catch(unless('ROOM_NOT_FOUND'))) ?? undefined
  }

  /** Leaves the private room, if the player is in one. */
  async leaveRoom() {
    await this.#session.ask('leavePrivateRoom').catch(unless('NOT_IN_ROOM'))
    this.#session.dispatch({ type: 'roomChanged', why: 'left' })
  }

  /**
   * Gets ready for the room's next battle. The host calls `startBattle` or `setHostReady` instead.
   * @param {Seating<Rules>} given The team, as for `join`. Omit it if the rules have no teams.
   */
  async setReady(...given) {
    this.#surrendered = undefined
    const team = bareTeam(given[0])
    await this.#session.ask('togglePrivateRoomReady', { team, ready: true })
    const isIgnored = this.room?.status === 'waiting' && this.room.players.some(it => it.playerId === this.playerId && !it.isReady)
    // If the rules need a team, the server takes a missing one for "not ready". For an empty one it gives the reason.
    if (team === undefined && isIgnored) await this.#session.ask('togglePrivateRoomReady', { team: [] })
  }

  /**
   * Shows the other members that the host wants the next battle. Without `autoStart`, the host still calls `startBattle`.
   * @param {Seating<Rules>} given The team, as for `setReady`.
   */
  async setHostReady(...given) {
    this.#surrendered = undefined
    await this.#session.ask('togglePrivateRoomReady', { team: bareTeam(given[0]), ready: true, asHost: true })
  }

  /** Undoes `setReady` or `setHostReady`. */
  async clearReady() {
    await this.#session.ask('togglePrivateRoomReady', { ready: false })
  }

  /**
   * Starts the room's battle. Only the host may, once the other players are ready.
   * @param {Seating<Rules> | []} given The host's team. Omit it if the rules have no teams, or if the host is a spectator.
   */
  async startBattle(...given) {
    this.#surrendered = undefined
    await this.#session.ask('startPrivateRoomBattle', { hostTeam: bareTeam(given[0]) })
  }

  /**
   * Takes a free seat in the room.
   * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
   */
  async switchToPlayer(...given) {
    await this.#session.ask('switchToPlayer', { team: bareTeam(given[0]) })
  }

  /**
   * Seats one more of the server's bots in the room, or gets one from the last battle ready. Only the host may.
   * @param {Seating<Rules>} given The bot's team. Omit it if the rules have no teams.
   */
  async addBot(...given) {
    const { players = [], config } = this.room ?? {}
    const hasRoom = config?.minPlayers !== undefined && players.filter(it => it.isReady || !isBot(it.playerId)).length < config.maxPlayers
    const count = hasRoom ? players.filter(it => isBot(it.playerId) && it.isReady).length + 1 : undefined
    await this.#session.ask('addPrivateRoomBot', { team: bareTeam(given[0]), count })
  }

  /** Takes a seat, counted from 0, or swaps with whoever has it. The host may move another player. @param {number} seat @param {string} [playerId] */
  async chooseSeat(seat, playerId) {
    await this.#session.ask('choosePrivateRoomSeat', { seat, targetPlayerId: playerId })
  }

  /** Gives up the seat in the room, and stays as a spectator. */
  async switchToSpectator() {
    await this.#session.ask('switchToSpectator', {})
  }

  /** Changes the given settings of the room. Only the host may. @param {RoomOptions} options */
  async configureRoom(options) {
    await this.#session.ask('updatePrivateRoomConfig', configOf(options))
  }

  /** Removes a member from the room. The host may; with `autoStart`, any player may remove one who is offline. @param {string} playerId */
  async kick(playerId) {
    await this.#session.ask('kickPlayerFromPrivateRoom', { targetPlayerId: playerId })
  }

  /** Lets a player whom the host has removed join again at once. Only the host may. @param {string} playerId */
  async readmit(playerId) {
    await this.#session.ask('kickPlayerFromPrivateRoom', { targetPlayerId: playerId, undo: true })
  }

  /** Makes another member the host. Only the host may. @param {string} playerId */
  async transferHost(playerId) {
    await this.#session.ask('transferPrivateRoomHost', { targetPlayerId: playerId })
  }

  /**
   * Sends any client event of the protocol, and retries until the server acknowledges it.
   * @template {keyof ClientEventsOf<Rules>} Name
   * @param {Name} name
   * @param {ClientEventsOf<Rules>[Name]['payload']} [payload]
   * @returns {Promise<ClientEventsOf<Rules>[Name]['data']>}
   */
  async ask(name, payload) {
    return await this.#session.ask(name, payload)
  }

  /** Leaves a private room that an earlier session was in, because the player wants something else. */
  async #leaveInheritedRoom() {
    if (!this.#session.state.room.isInherited) return
    await this.#session.connection.ready.promise
    this.#session.dispatch({ type: 'roomClaimed' })
    if (this.room?.status === 'waiting') await this.leaveRoom()
  }

  /** Returns the room that the player has just created or joined. */
  async #enteredRoom() {
    if (!this.room) await this.#session.fetchRoom(name => this.#session.ask(name))
    if (!this.room) throw new BattleError('The room has closed', 'ROOM_NOT_FOUND')
    return this.room
  }

  /** Updates the properties and the status, and emits the events of a transition. @param {State} before @param {State} after */
  #changed(before, after) {
    // A listener may cause the next transition, so the session's state can be newer than `after`.
    const { state } = this.#session
    this.state = state.battle.view
    this.battle = activeBattle(state)
    this.room = state.room.current
    this.#store.publish(statusOf(state))
    for (const [name, ...args] of eventsOf(before, after)) this.#emit(name, args)
  }

  /** @param {string} name @param {any[]} args */
  #emit(name, args) {
    for (const listener of this.#listeners.get(name) ?? []) isolated(() => listener(...args))
  }
}

/** Returns a handler that discards errors with this code. @param {string} code */
const unless = code => (/** @type {unknown} */ error) => {
  if (!hasCode(error, code)) throw error
}

/** @param {RoomOptions} options */
const configOf = ({ ruleSetId, password, options }) => ({
  ruleSetId,
  password,
  options,
  isPrivate: password === undefined ? undefined : password !== '',
})
