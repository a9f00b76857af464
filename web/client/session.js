// Holds the client's state, and runs the requests and timers that each new state asks for.

/** @import { io as Io } from 'socket.io-client' */
/** @import { Snapshot } from './battles.js' */
/** @import { RequestOptions } from './connection.js' */
/** @import { Login } from './guests.js' */
/** @import { Event } from './reducer.js' */
/** @import { Listing, State, Sync } from './state.js' */

import { bufferedEnd, isRunning, missedResult } from './battles.js'
import { Connection } from './connection.js'
import { BattleError, hasCode } from './error.js'
import { cursorOf } from './messages.js'
import { awaitsOffer, wasOffered } from './prompts.js'
import { admits, reduce, stepsOf } from './reducer.js'
import { initialState, isFighting, isSeated, isWatching } from './state.js'
import { ignore, isObject, pause } from './util.js'

/**
 * @typedef {object} Options
 * @property {string | string[]} url
 * @property {boolean} [assign]
 * @property {string} [game]
 * @property {boolean} takeOver
 * @property {boolean} yields
 * @property {string} language
 * @property {Login} login
 * @property {(before: State, after: State) => void} changed
 * @property {(name: string, args: any[]) => void} heard Gets each event of the server, after the state has changed.
 */

/** @typedef {(name: string, payload?: unknown) => Promise<any>} Ask */

/** How long to wait for the server to repeat the end of a battle that is over. */
const REPEATED_END_MS = 2_000
/** How long the end waits after `BATTLE_END` for `roomClosed`, which says that the result is committed. */
const COMMIT_MS = 5_000
/** The largest battle that the status can describe. */
const SEATS_MAX = 8
const NO_BATTLE = ['BATTLE_NOT_FOUND', 'NOT_IN_BATTLE', 'ROOM_NOT_FOUND']

/** @param {unknown} error */
export const isNotLegal = error => error instanceof BattleError && error.details === 'INVALID_SELECTION'

/** @param {BattleError} error */
function unlessNoBattle(error) {
  if (!NO_BATTLE.includes(error.details)) throw error
}

export class Session {
  state
  connection
  #changed
  #heard
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #endTimer
  /** Resolves when the last choice has been answered. @type {Promise<unknown> | undefined} */
  #choosing
  /** The server's number for the prompt of that choice. @type {number | undefined} */
  #answeredPrompt

  /**
   * @param {typeof Io} io
   * @param {{ playerId: string, sessionId: string, token?: string }} client Its `sessionId` is replaced after a takeover.
   * @param {Options} options
   */
  constructor(io, client, { game, takeOver, yields, language, changed, heard, ...options }) {
    this.state = initialState(client.playerId)
    this.#changed = changed
    this.#heard = heard
    this.connection = new Connection(io, options, {
      handshake: sockets => ({
        playerId: client.playerId,
        sessionId: client.sessionId,
        ...(game && { game }),
        lang: language,
        extended: true,
        steps: true,
        seats: SEATS_MAX,
        resume: cursorOf(this.state),
        takeOver: takeOver && !this.state.hasSession,
        ...(yields && this.state.hasSession && { replaces: String(sockets) }),
      }),
      token: () => client.token,
      connected: () => this.dispatch({ type: 'connected' }),
      dropped: why => this.dispatch({ type: 'lost', why }),
      refused: error => this.stop(error),
      isEarly: name => name === 'matchSuccess' && this.state.search.phase === 'joining',
      heard: (name, args) => {
        let [argument] = args
        if (name === 'sessionOpened') {
          argument = { ...argument, isTakenOver: argument.sessionId !== client.sessionId }
          client.sessionId = argument.sessionId
        }
        if (this.hear(name, argument)) heard(name, args)
      },
    })
  }

  /** Applies an event of the server, and returns whether it concerns this client. @param {string} name @param {unknown} argument */
  hear(name, argument) {
    if (!admits(this.state, name, argument)) return false
    for (const step of stepsOf(this.state, name, argument)) this.dispatch(step)
    return true
  }

  /** @param {Event} event */
  dispatch(event) {
    const before = this.state
    const after = (this.state = reduce(before, event, performance.now()))
    const { sync, prompt, battle } = after
    if (battle.phase !== before.battle.phase) {
      clearTimeout(this.#endTimer)
      const { phase, result } = battle
      if (phase === 'ending' && result) this.#endTimer = setTimeout(() => this.dispatch({ type: 'ended', result }), COMMIT_MS)
    }
    if (sync && sync.attempt !== before.sync?.attempt) this.#sync(sync.attempt)
    if (prompt.fetch && prompt.fetch !== before.prompt.fetch) this.#fetchChoices().catch(ignore)
    this.#changed(before, after)
  }

  /** Stops until `connecting` is dispatched. @param {BattleError} error @param {boolean} [keepQueue] */
  stop(error, keepQueue) {
    this.dispatch({ type: 'stopped', closed: this.connection.close(error), keepQueue })
  }

  /** Sends a request, and resolves to the data of its ack. @param {string} name @param {unknown} [payload] @param {RequestOptions} [options] */
  async ask(name, payload, options) {
    return (await this.connection.request(name, payload, options))?.data
  }

  /** @param {Ask} ask */
  async fetchRoom(ask) {
    const { updates } = this.state.room
    this.dispatch({ type: 'roomFetched', room: (await ask('getCurrentPrivateRoom')) ?? undefined, updates })
  }

  /**
   * Sends a choice, and resolves to false if it is no longer wanted before that. It may itself have ended the battle, so
   * a lost ack is fetched even then.
   * @param {unknown} choice
   * @param {RequestOptions} options
   */
  async submit(choice, options) {
    const battle = this.state.battle.current?.id
    // If the first attempt was lost, the server would play the choice in whichever battle the session has now.
    const mayRepeat = () => !this.state.seat.opening && (!isSeated(this.state) || this.state.battle.current?.id === battle)
    return (await this.ask('submitPlayerSelection', choice, { ...options, mayRepeat })) !== undefined
  }

  /** Submits a choice for the open prompt. Resolves to false if it is too late. @param {unknown} choice */
  async choose(choice) {
    // This throws for a value that cannot be sent, while the prompt is still open.
    const text = JSON.stringify(choice)
    const { offer, decision } = this.state.prompt
    const battle = this.state.battle.current?.id
    // Others may have moved during a lost connection. With the prompt's number, the server can tell whether it is still open.
    const isNumbered = () => offer !== undefined && isFighting(this.state) && this.state.battle.current?.id === battle
    const wanted = () => this.state.prompt.decision === decision || isNumbered()
    const choosing = this.submit(choice, { wanted, prompt: offer?.serverPrompt })
    this.#choosing = choosing.catch(ignore)
    this.#answeredPrompt = offer?.serverPrompt
    this.dispatch({ type: 'choosing' })
    let refusal
    try {
      return await choosing
    } catch (error) {
      if (this.state.connection === 'closed') return false
      refusal = { text, isLate: isNotLegal(error) && (Boolean(offer?.hasForm) || wasOffered(this.state, text)) }
      if (refusal.isLate) return false
      throw error
    } finally {
      this.dispatch({ type: 'chosen', entries: offer?.entries, refusal })
    }
  }

  /** Sends a surrender. The server rejects it only if the battle is over. */
  async surrender() {
    const surrender = { type: 'surrender', player: this.state.playerId }
    const id = this.state.battle.current?.id
    const wanted = () => isFighting(this.state) && (!id || this.state.battle.current?.id === id)
    await this.ask('submitPlayerSelection', surrender, { wanted }).catch(error => {
      if (!isNotLegal(error)) throw error
    })
  }

  /** Fetches what the client has missed, and then applies the messages that arrived meanwhile. @param {Sync['attempt']} attempt */
  async #sync(attempt) {
    const check = () => {
      if (this.state.sync?.attempt !== attempt) throw new BattleError('The request was superseded', 'LOST')
    }
    /** @type {Ask} */
    const ask = (name, payload) => this.ask(name, payload, { check }).finally(check)
    try {
      // The server resumes a ticket on connect, even if the player has left the queue meanwhile.
      if (this.state.search.phase === 'leaving') await ask('cancelMatchmaking').then(() => this.dispatch({ type: 'cancelled' }))
      if (!this.state.room.isFetched) await this.fetchRoom(ask)
      if (this.state.seat.awaited) await this.#reopen(this.state.seat.awaited, ask)
      const snapshot = await this.#fetchSnapshot(ask)
      const isOpened = await this.#openRoomBattle(snapshot, ask)
      await this.#resume(isOpened ? await this.#fetchSnapshot(ask) : snapshot, ask, check)
      check()
    } catch (error) {
      if (!(error instanceof BattleError)) throw error
      // The attempt that has superseded this one does all of it again.
      return void (error.code !== 'LOST' && this.stop(error))
    }
    const { buffer = [] } = this.state.sync ?? {}
    this.connection.ready.resolve()
    this.dispatch({ type: 'synced' })
    for (const argument of buffer) if (isFighting(this.state)) this.dispatch({ type: 'server', name: 'battleEvent', argument })
    this.dispatch({ type: 'caughtUp' })
  }

  /** Takes the seat of a correspondence battle again. @param {string} roomId @param {Ask} ask */
  async #reopen(roomId, ask) {
    this.dispatch({ type: 'reopen', isReopening: true })
    try {
      await ask('openBattle', { roomId })
    } catch (error) {
      if (!(error instanceof BattleError) || hasCode(error, 'LOST')) throw error
      // A new connection shows what the session is in instead.
      this.connection.reconnect(error.code)
      this.dispatch({ type: 'vacated' })
    } finally {
      this.dispatch({ type: 'reopen', isReopening: false })
    }
  }

  /** Opens the private room's battle, or one without clocks, if it is by correspondence now. A new session has no seat in it. @param {Snapshot} snapshot @param {Ask} ask */
  async #openRoomBattle({ view }, ask) {
    const { room, battle } = this.state
    const roomId = room.current?.battleRoomId ?? (battle.keepsSeats ? battle.current?.id : undefined)
    // For a few seconds after its end, the server sends the room's previous battle instead.
    const hasView = view !== undefined && (battle.detailsOf ?? roomId) === roomId
    if (hasView || !roomId || !isSeated(this.state) || roomId !== battle.current?.id) return false
    this.dispatch({ type: 'reopen', isReopening: true })
    try {
      await ask('openBattle', { roomId })
      return true
    } catch (error) {
      if (!(error instanceof BattleError) || hasCode(error, 'LOST')) throw error
      return false
    } finally {
      this.dispatch({ type: 'reopen', isReopening: false })
    }
  }

  /** @param {Ask} ask @returns {Promise<Snapshot>} */
  async #fetchSnapshot(ask) {
    const [buffered, { missed }] = [this.state.sync?.buffer, this.state.battle]
    const fetched = await ask('getState').catch(unlessNoBattle)
    // A spectator has been sent the view before this ack, unless the battle is over or they were away for too long.
    if (isWatching(this.state) && !this.state.battle.isStreamed) await this.#watchAgain(ask)
    const view = this.state.battle.isStreamed ? undefined : fetched
    const isNumbered = view === undefined || isObject(view)
    // A list has no field for the sequence ID, so that is known only if no message has arrived meanwhile.
    if (!isNumbered && this.state.sync?.buffer !== buffered) return await this.#fetchSnapshot(ask)
    const next = Math.max((buffered?.[buffered.length - 1]?.sequenceId ?? -1) + 1, missed?.next ?? 0)
    const sequence = isNumbered ? (view?.sequenceId ?? -1) : (next || NaN) - 1
    const hasStarted = view !== undefined && sequence !== -1
    const clock = hasStarted && (await ask('getPlayerTimerState', {}))
    const latest = this.state.battle.missed
    // Messages that the node has skipped meanwhile may be newer than the view.
    if (view !== undefined && latest !== missed && !((latest?.next ?? 0) <= sequence + 1)) return await this.#fetchSnapshot(ask)
    return { view, sequence, isStopped: hasStarted && (!clock || clock.state === 'stopped') }
  }

  /** Asks for the battle that the client was watching, or for its end. @param {Ask} ask */
  async #watchAgain(ask) {
    await ask('joinSpectateBattle', { battleRoomId: this.state.battle.current?.id }).catch(error => {
      if (!hasCode(error, 'JOIN_FAILED')) throw error
      if (isWatching(this.state) && !this.state.battle.isStreamed) this.dispatch({ type: 'ended', result: missedResult(this.state) })
    })
  }

  /** Resumes the battle, reports its end, or rejoins the queue. @param {Snapshot} snapshot @param {Ask} ask @param {() => void} check */
  async #resume(snapshot, ask, check) {
    check()
    const { sync, battle, search } = this.state
    if (isRunning(this.state, snapshot)) {
      this.dispatch({ type: 'resumed', ...snapshot })
      if (snapshot.sequence === -1) await ask('ready').catch(unlessNoBattle)
    } else if (isSeated(this.state)) {
      // A repeated end is followed by `roomClosed`, which supersedes this attempt.
      if (!bufferedEnd(this.state) && !sync?.attempt.roomClosed && !battle.result) await pause(REPEATED_END_MS).then(check)
      const result = missedResult(this.state, snapshot)
      // A leaver gets no view, or that of the room's previous battle.
      if (result.reason !== 'left') this.dispatch({ type: 'lastView', ...snapshot })
      this.dispatch({ type: 'ended', result })
    } else if (search.queue?.rematchOf && search.isDropped) {
      this.#endOffer('The offer was declined or has expired.')
    } else if (search.request) {
      await ask('joinMatchmaking', search.request).catch(error => {
        if (!hasCode(error, 'REMATCH_UNAVAILABLE')) throw error
        if (this.state.search.request === search.request) this.#endOffer(error.details)
      })
      this.dispatch({ type: 'joined', request: search.request })
      // The player has cancelled meanwhile, or has joined with another team.
      if (this.state.search.request !== search.request) await ask('cancelMatchmaking')
    }
  }

  /** Ends the offer of a rematch that has not survived a reconnect. @param {string | undefined} details */
  #endOffer(details) {
    const refusal = { status: 'ERROR', code: 'REMATCH_UNAVAILABLE', details }
    if (this.hear('matchmakingError', refusal)) this.#heard('matchmakingError', [refusal])
  }

  /** Fetches the choices of the current decision. After a sync, the player may already have chosen. */
  async #fetchChoices() {
    if (this.state.battle.isSurrendering) return await this.surrender()
    const { decision, fetch } = this.state.prompt
    const wanted = () => awaitsOffer(this.state, decision)
    // Until then, the server may still list the choices from before it.
    await this.#choosing
    /** @type {Listing} */
    const answer = (await this.#delivered(fetch)) ?? (await this.connection.request('getAvailableSelection', undefined, { wanted }))
    if (!wanted()) return
    /** Absent if the player is not prompted. @type {number | undefined} */
    const serverPrompt = answer.prompt ?? undefined
    const entries = serverPrompt === undefined ? [] : answer.data
    const isSamePrompt = serverPrompt === this.state.prompt.offer?.serverPrompt
    this.dispatch({ type: 'offered', decision, entries, optional: answer.optional, serverPrompt, isSamePrompt })
  }

  /** Returns the choices that a step has brought for this fetch, if it needs no request. @param {object | undefined} fetch */
  async #delivered(fetch) {
    const { delivered } = this.state.prompt
    if (!delivered || delivered.fetch !== fetch) return undefined
    // Another player's step may be from before this player's choice, whose own step need not have a prompt.
    if (delivered.listing.prompt !== undefined && delivered.listing.prompt === this.#answeredPrompt) return undefined
    // Code that awaits `choose` or a message runs first, and may only then listen for the next prompt.
    await pause(0)
    return delivered.listing
  }
}
