// The client's socket: connects, fails over to another node, and repeats each request until it is answered.

/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { Login } from './guests.js' */
/** @import { SessionClosing } from './protocol.js' */
/** @import { Closed } from './status.js' */
/** @import { Deferred } from './util.js' */

import { BattleError } from './error.js'
import { STORE_TOKENS } from './guests.js'
import { askForSecondNode, nodesOf, withoutSlash } from './nodes.js'
import { StepReader } from './steps.js'
import { deferred, ignore, pause, randomId } from './util.js'

/**
 * @typedef {object} Owner
 * @property {(sockets: string[]) => Record<string, unknown>} handshake Returns the query of a handshake, given the last sockets' IDs.
 * @property {() => string | undefined} token
 * @property {() => void} connected
 * @property {(why: string) => void} dropped
 * @property {(error: BattleError) => void} refused The server does not want this client. The owner calls `close`.
 * @property {(name: string) => boolean} isEarly Whether this event must wait for code that awaits an ack.
 * @property {(name: string, args: any[]) => void} heard
 */

/**
 * @typedef {object} RequestOptions
 * @property {() => boolean} [wanted] Checked before each attempt. If it returns false, the request resolves to undefined.
 * @property {() => boolean} [mayRepeat] With this, a request that was sent and is no longer wanted is repeated for its
 * answer. If it returns false, the request rejects with `OUTCOME_UNKNOWN`.
 * @property {() => void} [check] With this, the request does not wait for `ready`. It throws to end the request.
 * @property {number} [prompt] The server's number for the prompt that the request answers.
 */

/** The server pings every 5 s. Engine.IO itself would notice a silent loss only after 85 s. */
const SILENCE_MS = 15_000
const CONNECT_MS = 8_000
const ANSWER_MS = 10_000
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

/** The server may not have heard of a socket that was lost at once, so the session can still have an earlier one. */
const SOCKETS_KEPT = 8

/** Transient errors. The request is retried with the same request ID. */
const TEMPORARY = ['BATTLE_OWNER_TEMP_UNAVAILABLE', 'CLUSTER_UNAVAILABLE', 'Failed to add to matchmaking queue', 'RATE_LIMIT_EXCEEDED']
/** The statuses of a successful ack. */
const SUCCEEDED = ['SUCCESS', 'LEFT_SPECTATE']
/** Events that the server does not acknowledge. */
const SILENT = ['pong', 'endAnimation', 'reportAnimationEnd']

export class Connection {
  /** The current socket, while it is connecting or connected. @type {Socket | undefined} */
  socket
  /** The owner resolves it once requests may be sent. It is rejected while the connection is closed. @type {Deferred<void>} */
  ready = deferred()
  #io
  #login
  #owner
  #urls
  /** Index of the URL in use. */
  #at = 0
  /** Whether a second node is still to be requested from the server. */
  #needsSecondNode
  #tries = 0
  /** Whether the last connection began as a WebSocket. */
  #hasUsedWebSocket = false
  /** The wait for the next ping, or for the next attempt. @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  /** What the server has said before it disconnects this socket. @type {SessionClosing | undefined} */
  #closing
  /** The IDs of the last sockets. @type {string[]} */
  #sockets = []
  #budget = { events: BURST, at: 0 }

  /**
   * @param {typeof Io} io
   * @param {{ url: string | string[], assign?: boolean, login: Login }} options
   * @param {Owner} owner
   */
  constructor(io, { url, assign, login }, owner) {
    this.#io = io
    this.#urls = [url].flat()
    this.#needsSecondNode = assign ?? this.#urls.length === 1
    this.#login = login
    this.#owner = owner
  }

  /** The URL in use. */
  get url() {
    return this.#urls[this.#at]
  }

  open() {
    if (this.ready.done) this.ready = deferred()
    if (this.#needsSecondNode) this.#followRequests()
    this.#connect()
  }

  /** Disconnects, and rejects all requests until `open` is called. @param {BattleError} error @returns {Closed} */
  close(error) {
    const closed = { code: error.code, ...this.#closing }
    this.#drop()
    this.#closing = undefined
    this.ready.reject(error)
    this.ready = deferred()
    this.ready.reject(error)
    return closed
  }

  /** Replaces the socket: first by one to the same node, then to the next. @param {string} why */
  reconnect(why) {
    if (!this.socket) return
    this.#drop()
    if (this.ready.done) this.ready = deferred()
    if (this.#tries > 0) this.#at = (this.#at + 1) % this.#urls.length
    if (this.#needsSecondNode) this.#followRequests()
    const wait = Math.min(RETRY_MS * 2 ** this.#tries, RETRY_MS_MAX) * (0.5 + Math.random() / 2)
    this.#tries += 1
    this.#timer = setTimeout(() => this.#connect(), wait)
    this.#owner.dropped(why)
  }

  /**
   * Sends an event until the server acknowledges it, and resolves to the ack.
   * @param {string} name
   * @param {unknown} [payload]
   * @param {RequestOptions} [options]
   * @returns {Promise<any>}
   */
  async request(name, payload, { wanted = () => true, mayRepeat, check, prompt } = {}) {
    // Socket.IO would send a typed array as binary data, which makes the server close the connection.
    const text = JSON.stringify(payload)
    // With the same ID, the server applies the request once and repeats its first answer.
    /** @type {any[]} */
    const args = [...(text === undefined ? [] : [JSON.parse(text)]), { requestId: randomId(), prompt }]
    const bytes = new TextEncoder().encode(text).length
    if (name === 'submitPlayerSelection' && bytes > CHOICE_BYTES_MAX)
      throw new BattleError(name, 'BATTLE_ACTION_ERROR', 'INVALID_SELECTION_DATA')
    if (bytes > MESSAGE_BYTES_MAX) throw new BattleError(name, 'PAYLOAD_TOO_LARGE', `${bytes} bytes`)
    let isSent = false
    const isOpen = () => wanted() || (isSent && mayRepeat?.())
    while (isOpen()) {
      const { ready } = this
      await (check ? check() : ready.promise)
      // A socket that has replaced the one that was ready may not be ready itself.
      const socket = check || ready === this.ready ? this.socket : undefined
      await this.#pace()
      if (!isOpen()) break
      if (SILENT.includes(name)) return void socket?.emit(name, ...args)
      isSent ||= Boolean(socket?.connected)
      // A socket that has just closed would keep the request until it times out.
      const answer = socket?.connected
        ? await socket
            .timeout(ANSWER_MS)
            .emitWithAck(name, ...args)
            .catch(ignore)
        : undefined
      if (SUCCEEDED.includes(answer?.status)) return answer
      // Waiting texts would use up the socket's rate, also in the next battle.
      const isFastChat = name === 'sendPostBattleChat' && answer?.details === 'RATE_LIMIT_EXCEEDED'
      if (answer && (isFastChat || !TEMPORARY.includes(answer.details)))
        throw new BattleError(name, answer.code, answer.details, answer.retryAfter)
      await pause(RETRY_MS)
    }
    if (isSent && mayRepeat) throw new BattleError(name, 'OUTCOME_UNKNOWN', 'The answer was lost, and another battle has begun.')
  }

  /** Waits as needed to stay below the server's event rate limit. */
  async #pace() {
    const at = performance.now()
    const events = Math.min(this.#budget.events + (at - this.#budget.at) / PACE_MS, BURST) - 1
    this.#budget = { events, at }
    if (events < 0) await pause(-events * PACE_MS)
  }

  #drop() {
    const { socket } = this
    clearTimeout(this.#timer)
    this.socket = undefined
    socket?.close()
  }

  /** @param {boolean} isPolling Whether to begin by polling, for a network that blocks WebSockets. */
  #connect(isPolling = false) {
    const { url } = this
    const { origin, pathname } = new URL(url)
    const authenticate = (/** @type {(auth: object) => void} */ send) => {
      const token = this.#owner.token()
      send(token ? { token } : {})
    }
    const socket = this.#io(origin, {
      path: `${pathname.replace(/\/$/, '')}/socket.io/`,
      query: this.#owner.handshake(this.#sockets),
      auth: send => void this.#login.update(url).finally(() => authenticate(send)),
      // Polling needs a load balancer that sends each request to the same node.
      transports: isPolling ? ['polling', 'websocket'] : ['websocket'],
      // The next attempt may go to another node.
      reconnection: false,
      forceNew: true,
      timeout: CONNECT_MS,
    })
    this.socket = socket
    this.#closing = undefined
    socket.on('connect', () => {
      if (socket !== this.socket) return
      this.#tries = 0
      this.#sockets = [...this.#sockets.slice(1 - SOCKETS_KEPT), String(socket.id)]
      this.#hasUsedWebSocket = !isPolling
      this.#login.accepted()
      this.#awaitPing()
      this.#findSecondNode()
      this.#owner.connected()
    })
    socket.on('connect_error', error => socket === this.socket && this.#failed(error, isPolling))
    socket.on('disconnect', reason => {
      if (socket !== this.socket) return
      if (reason !== 'io server disconnect') return this.reconnect(reason)
      this.#owner.refused(new BattleError('The server ended the session', 'DISCONNECTED', this.#closing?.message))
    })
    this.#listen(socket)
  }

  /** Handles a failed attempt to connect. @param {Error} error @param {boolean} isPolling */
  #failed(error, isPolling) {
    const [, message = error.message, details] = /^([A-Z_]+) ({.*})$/s.exec(error.message) ?? []
    if (details) this.#closing = JSON.parse(details)
    if (
      ['websocket error', 'timeout'].includes(message) &&
      !isPolling &&
      (!this.#hasUsedWebSocket || this.#tries >= TRIES_BEFORE_POLLING)
    ) {
      this.#drop()
      return this.#connect(true)
    }
    // The server's refusals are in capitals. `AUTHENTICATION_ERROR` means that it cannot decide now.
    const isFinal =
      /^[A-Z_]+$/.test(message) && message !== 'AUTHENTICATION_ERROR' && !(message === 'INVALID_TOKEN' && this.#login.rejected())
    if (!isFinal) return this.reconnect(message)
    const advice = message.startsWith('TOKEN_REQUIRED') ? `This player needs a token. ${STORE_TOKENS}` : this.#closing?.message
    this.#owner.refused(new BattleError('The server refused the connection', message, advice))
  }

  /** Passes a socket's events on in order, and handles those about the connection itself. @param {Socket} socket */
  #listen(socket) {
    let counts = 0
    /** @param {string} name @param {any[]} args */
    const handle = (name, args) => {
      if (name === 'ping') {
        socket.emit('pong')
        this.#awaitPing()
      } else if (name === 'updateState') {
        if (counts++ % COUNTS_UNTIL_ASSIGN === 0) this.#findSecondNode()
      } else if (name === 'sessionClosing') {
        this.#closing ??= args[0]
        if (args[0].reason === 'replaced') this.#owner.refused(new BattleError('Another tab or device has taken over', 'REPLACED'))
      }
      this.#owner.heard(name, args)
    }
    /** @type {[string, any[]][]} */
    const held = []
    const release = () => {
      for (const [name, args] of held.splice(0)) if (socket === this.socket) handle(name, args)
    }
    const steps = new StepReader()
    socket.onAny((name, ...args) => {
      const isWaiting = held.length > 0
      if (name === 'battleStep') held.push(...steps.eventsOf(args[0]))
      held.push([name, args])
      if (isWaiting) return
      // In Node, an event that arrives together with an ack is dispatched before the code that awaits the ack.
      if (this.#owner.isEarly(name)) setTimeout(release)
      else release()
    })
  }

  #awaitPing() {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.reconnect('silence'), SILENCE_MS)
  }

  /** Goes to the second node if requests to the REST API have had to. */
  #followRequests() {
    const [best] = nodesOf(this.url)
    if (this.#urls.some(url => withoutSlash(url) === best)) return
    this.#at = this.#urls.length
    this.#urls = [...this.#urls, best]
  }

  /** Requests a second node in advance, to fail over to. */
  async #findSecondNode() {
    if (!this.#needsSecondNode) return
    const there = await askForSecondNode(this.url)
    if (!there || this.#urls.some(url => new URL(url).host === new URL(there).host)) return
    this.#urls = [...this.#urls, there]
    this.#needsSecondNode = false
  }
}
