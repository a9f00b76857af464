// Test players on the official Socket.IO client, with jsondiffpatch for the state. They share no code with our npm
// client.

import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'

import { patch } from 'jsondiffpatch'
import { io } from 'socket.io-client'

import { createGuest } from './server.mjs'
import { teamOf } from './teams.mjs'
import { eventually, within } from './wait.mjs'

/** Below the 20 events a second, with a burst of 60, that the server allows a socket. */
const PACE_MS = 55
const BURST = 45
const RECONNECT_MS = 50
/** How long the client waits for an ack before it sends the request again. */
const ACK_MS = 10_000
/** These say nothing about what happened: the same request may be sent again. */
const RETRYABLE = ['BATTLE_OWNER_TEMP_UNAVAILABLE', 'CLUSTER_UNAVAILABLE', 'Failed to add to matchmaking queue']

/**
 * @typedef {object} Options Any other key is an option of the Socket.IO client.
 * @property {Record<string, string>} [query] Connects as this player and session, instead of as a new guest.
 * @property {boolean} [resends] Sends a request again until its outcome is known, as a client must during a failover.
 * @property {boolean} [paced] False if the server has no limit on the rate of events.
 * @property {unknown} [team] A number selects a team of the built-in game. Anything else is a team for scripted rules.
 */

/**
 * Opens a socket that answers pings. Nothing arrives before the next tick.
 * @param {string} url
 * @param {Record<string, string>} query
 * @param {Partial<import('socket.io-client').ManagerOptions & import('socket.io-client').SocketOptions>} [options]
 */
export function open(url, query, options = {}) {
  const delays = { reconnectionDelay: RECONNECT_MS, reconnectionDelayMax: 4 * RECONNECT_MS }
  const socket = io(url, { query, transports: ['websocket'], forceNew: true, ...delays, ...options })
  // A pong has no ack, so it must not wait in the queue of what is sent again.
  return socket.on('ping', () => (options.retries ? socket.volatile : socket).emit('pong'))
}

/** @type {Set<Guest>} */
const connected = new Set()

/** Closes every guest and player. An open socket would keep the process running after a test has failed. */
export const closeAll = () => connected.forEach(guest => guest.close())

/** A connected guest, who records every event and reconnects after a lost connection. */
export class Guest {
  /** In the order of arrival: `[name, argument, …]`. It includes `connect` and `disconnect`. */
  events = []
  connections = 0
  #waiters = new Set()
  #tokens = BURST
  #refilled = performance.now()

  /**
   * @param {string | string[]} url With several, the guest moves to the next whenever one fails.
   * @param {Options} [options]
   */
  static async create(url, { query, resends = false, paced = true, team, ...options } = {}) {
    const urls = [url].flat()
    let at = 0
    const next = () => urls[(at += 1) % urls.length]
    if (!query) {
      const anywhere = () => createGuest(urls[at % urls.length]).catch(error => (next(), Promise.reject(error)))
      const { playerId } = await (resends ? eventually('a guest', anywhere) : createGuest(urls[0]))
      query = { playerId, sessionId: `js-${playerId}` }
    }
    const socket = open(urls[at % urls.length], query, { ...(resends && { retries: Infinity, ackTimeout: ACK_MS }), ...options })
    const guest = Object.assign(new this(query.playerId, team), { query, resends, paced, socket })
    connected.add(guest)
    socket.onAny((...event) => guest.#record(...event))
    for (const name of ['connect', 'disconnect']) socket.on(name, reason => guest.#record(name, reason))
    socket.on('connect_error', error => guest.#record('connect_error', error.message))
    socket.io.on('reconnect_attempt', () => (socket.io.uri = next()))
    // The client itself does not try again after the server has refused or closed the connection.
    const moveOn = async () => {
      await pause(RECONNECT_MS)
      if (socket.active || !connected.has(guest)) return
      socket.io.uri = next()
      socket.connect()
    }
    if (urls.length > 1) socket.on('connect_error', moveOn).on('disconnect', moveOn)
    await guest.until('connection', () => guest.connections > 0)
    return guest
  }

  /** @param {string} id */
  constructor(id) {
    this.id = id
  }

  #record(...event) {
    this.events.push(event)
    this.notice(...event)
    for (const look of this.#waiters) look()
  }

  /** Called for each event. @param {string} name */
  notice(name) {
    if (name === 'connect') this.connections += 1
  }

  /**
   * Waits until `find` returns a truthy value, and returns that. It is called after each event.
   * @template T
   * @param {string} what
   * @param {() => T} find
   * @returns {Promise<T>}
   */
  async until(what, find) {
    let look
    const found = new Promise(resolve => this.#waiters.add((look = () => find() && resolve(find()))))
    look()
    return await this.#within(what, found).finally(() => this.#waiters.delete(look))
  }

  /** Like `within`, but a failure lists the last events. @param {string} what @param {Promise<any>} promise */
  async #within(what, promise) {
    try {
      return await within(what, promise)
    } catch (error) {
      const last = this.events.filter(([name]) => name !== 'ping' && name !== 'updateState').slice(-8)
      const named = last.map(([name, argument]) => argument?.type ?? (typeof argument === 'string' ? `${name} (${argument})` : name))
      error.message += `; the last events of ${this.id}: ${named.join(', ')}`
      throw error
    }
  }

  /** Returns the arguments of the events with this name or this `type`. @param {string} kind */
  heard(kind, from = 0) {
    return this.events.slice(from).flatMap(([name, argument]) => (name === kind || argument?.type === kind ? [argument] : []))
  }

  /** Waits for an event with this name or this `type`, and returns the argument of the last. @param {string} kind */
  async hears(kind, from = 0) {
    await this.until(kind, () => this.heard(kind, from).length > 0)
    return this.heard(kind, from).at(-1)
  }

  /** Emits an event, and returns its ack. @param {string} name @param {...unknown} args */
  ask(name, ...args) {
    const asking = async () => {
      for (;;) {
        const now = performance.now()
        this.#tokens = Math.min(this.#tokens + (now - this.#refilled) / PACE_MS, BURST) - 1
        this.#refilled = now
        if (this.paced && this.#tokens < 0) await pause(-this.#tokens * PACE_MS)
        const answer = await this.socket.emitWithAck(name, ...args)
        if (!this.resends || !RETRYABLE.includes(answer.details)) return answer
        await pause(PACE_MS)
      }
    }
    return this.#within(`ack of ${name}`, asking())
  }

  /** Like `ask`, but requires a success, and returns its data. @param {string} name @param {...unknown} args */
  async ok(name, ...args) {
    const answer = await this.ask(name, ...args)
    assert.equal(answer.status, 'SUCCESS', `${name}: ${JSON.stringify(answer)}`)
    return answer.data
  }

  close() {
    connected.delete(this)
    this.socket.close()
  }
}

/** Picks at random. In the built-in game it prefers skills, and never surrenders. @param {any[]} offers */
function anyOf(offers) {
  const skills = offers.filter(offer => offer.type === 'use-skill')
  const options = skills.length > 0 ? skills : offers.filter(offer => offer.type !== 'surrender')
  return options[Math.floor(Math.random() * options.length)]
}

/** A guest who queues and plays. The other fields describe the battle since the last `join`. */
export class Player extends Guest {
  /** The battle messages by sequence number, as `[type, data]`. */
  story = new Map()
  /** What the opponent calls this player, once `match` has learnt it. `story` and `end` have it in place of a secret id. */
  publicId
  /** The choices that were acknowledged. */
  chosen = []
  /** The player's view, patched with each delta. */
  state = {}
  sequence = -1
  /** @type {string | undefined} */
  room
  /** The data of `BATTLE_END`. */
  end
  isClosed = false
  #isBuiltIn
  #isQueued = false
  /** Whether the player has reconnected, and has not been sent the state yet. */
  #isReturning = false
  /** `maybe` means that the player may have chosen already. @type {'yes' | 'maybe' | 'no'} */
  #asked = 'no'
  #requests = 0

  /** @param {string} id @param {Options['team']} team */
  constructor(id, team) {
    super(id)
    this.#isBuiltIn = typeof team === 'number'
    /** The payload of `joinMatchmaking`. */
    this.team = this.#isBuiltIn ? teamOf(team, id) : { id, team }
  }

  /** @param {string} name @param {any} argument */
  notice(name, argument) {
    super.notice(name)
    if (name === 'connect') this.#isReturning = this.connections > 1
    if (name === 'matchSuccess') [this.room, this.#isQueued] = [argument.data.roomId, false]
    if (name === 'roomClosed') this.isClosed ||= argument.roomId === this.room
    if (name === 'battleEvent') this.#hear(argument)
    // With scripted rules, the state counts whenever it arrives.
    if (name === 'battleReconnect' && argument.roomId === this.room && (this.#isReturning || !this.#isBuiltIn)) {
      this.state = structuredClone(argument.fullBattleState)
      this.sequence = this.state.sequenceId ?? -1
      // A prompt that was sent meanwhile is not repeated.
      this.#asked = 'maybe'
      this.#isReturning = false
    }
  }

  #hear({ type, data, sequenceId, stateDelta }) {
    // After a reconnect the server repeats these messages. The end may also be that of the previous battle.
    const mayRepeat = this.#isReturning && ['SKILL_USE_END', 'BATTLE_END'].includes(type)
    if (mayRepeat && (type === 'SKILL_USE_END' || this.#isQueued || this.end)) return
    if (!mayRepeat) assert.equal(sequenceId, this.sequence + 1, 'no number is missing')
    if (!mayRepeat) this.#isReturning = false
    const told = data && JSON.parse(JSON.stringify(data).replaceAll(this.id, this.publicId ?? this.id))
    this.story.set(sequenceId, [type, told])
    if (stateDelta) this.state = patch(this.state, structuredClone(stateDelta))
    this.state.sequenceId = this.sequence = sequenceId
    if (type === 'TURN_ACTION') this.#asked = 'no'
    if (['TURN_ACTION', 'FORCED_SWITCH', 'FAINT_SWITCH'].includes(type) && [data.player].flat().includes(this.id)) this.#asked = 'yes'
    if (type === 'BATTLE_END') this.end = told
  }

  /** The further arguments of a request. With an id, a request that is sent again counts once. */
  #key() {
    return this.resends ? [{ requestId: `request-${(this.#requests += 1)}` }] : []
  }

  /** Forgets the previous battle, and queues. */
  async join(payload = this.team) {
    Object.assign(this, { story: new Map(), chosen: [], state: {}, sequence: -1, room: undefined, end: undefined, isClosed: false })
    ;[this.#isQueued, this.#asked] = [true, 'no']
    assert.deepEqual(await this.ok('joinMatchmaking', payload, ...this.#key()), { status: 'QUEUED' })
  }

  /** Waits for the match, and returns its data. */
  async matched() {
    await this.until('match', () => this.room)
    const { status, data } = this.heard('matchSuccess').at(-1)
    assert.equal(status, 'SUCCESS')
    return data
  }

  async ready() {
    await this.matched()
    assert.deepEqual(await this.ok('ready'), { status: 'READY' })
  }

  /** Waits until there may be something to choose, or the battle is over. */
  prompted() {
    return this.until('prompt or end', () => this.#asked !== 'no' || this.end || this.isClosed)
  }

  /** Compares the patched state with the server's. */
  async checkState() {
    const state = await this.ok('getState')
    await this.until(`message ${state.sequenceId}`, () => this.sequence >= (state.sequenceId ?? -1))
    // Otherwise the other player's choice came in between.
    if (this.sequence === state.sequenceId) assert.deepEqual(this.state, state, `after message ${this.sequence}`)
  }

  /** Chooses whenever asked, until it has done so this many times or the battle is over. */
  async play(times = Infinity, pick = anyOf) {
    for (let made = 0; made < times; ) {
      await this.prompted()
      if (this.end || this.isClosed) return
      const mayHaveChosen = this.#isBuiltIn && this.#asked === 'maybe'
      this.#asked = 'no'
      if (this.#isBuiltIn && (mayHaveChosen || !this.resends)) await this.checkState()
      const offers = await this.ok('getAvailableSelection')
      const choice = offers.length > 0 ? pick(offers) : undefined
      assert.ok(choice !== undefined || this.resends || mayHaveChosen, `asked to choose, but there is only ${JSON.stringify(offers)}`)
      if (choice === undefined) continue
      await this.choose(choice, mayHaveChosen)
      // A prompt that came meanwhile may be the one that this choice has answered.
      if (mayHaveChosen && this.#asked === 'yes') this.#asked = 'maybe'
      made += 1
    }
  }

  /** @param {unknown} choice @param {boolean} mayBeLate It may replace a choice whose turn has ended meanwhile. */
  async choose(choice, mayBeLate = false) {
    const answer = await this.ask('submitPlayerSelection', choice, ...this.#key())
    if (mayBeLate && answer.details === 'INVALID_SELECTION') return
    assert.deepEqual(answer, { status: 'SUCCESS', data: { status: 'ACTION_ACCEPTED' } }, `${JSON.stringify(choice)}: ${JSON.stringify(answer)}`)
    this.chosen.push(choice)
  }
}

/**
 * Connects two players.
 * @param {(string | string[])[]} urls For each player, or one for both.
 * @param {Options & { teams?: Options['team'][] }} [options]
 * @returns {Promise<Player[]>}
 */
export async function twoPlayers([first, second = first], { teams = [0, 1], ...options } = {}) {
  return [await Player.create(first, { ...options, team: teams[0] }), await Player.create(second, { ...options, team: teams[1] })]
}

/** Queues two players in this order, and checks that they are matched with each other. @param {Player[]} pair */
export async function match(pair) {
  for (const player of pair) await player.join()
  const [first, second] = await Promise.all(pair.map(player => player.matched()))
  assert.equal(first.roomId, second.roomId)
  ;[pair[0].publicId, pair[1].publicId] = [second.opponent.id, first.opponent.id]
  for (const { id, publicId } of pair) assert.ok(id === publicId || id.startsWith('sk_'), `${id} is called ${publicId}`)
  return pair
}

/** Like `match`, and both send `ready`. @param {Player[]} pair */
export async function begin(pair) {
  await Promise.all((await match(pair)).map(player => player.ready()))
  return pair
}

/** Both play to the end, and must have received the same wherever both were connected. @param {Player[]} pair */
export async function fought([a, b]) {
  await Promise.all([a, b].map(player => player.ready().then(() => player.play())))
  for (const { end, events } of [a, b]) {
    assert.ok(end, `a player is not told the end: ${events.slice(-12).map(([name, argument]) => argument?.type ?? name).join(', ')}`)
  }
  assert.equal(a.sequence, b.sequence)
  for (const [number, message] of a.story) assert.deepEqual(b.story.get(number) ?? message, message, `message ${number}`)
}
