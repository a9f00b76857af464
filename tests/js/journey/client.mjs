// What both client generations have in common: a browser tab with a connection, and a picture of the queue and the
// battle that is built only from what the tab was sent.

import { patch } from 'jsondiffpatch'

import { Finding } from './finding.mjs'
import { Link } from './link.mjs'
import { outlasting, PATIENCE_MS } from './timing.mjs'

/**
 * @typedef {object} Battle the battle page
 * @property {string} [roomId]
 * @property {boolean} isSeated false for a spectator
 * @property {boolean} isLoading the page has not sent `ready` yet
 * @property {any} state BattleState without `sequenceId`
 * @property {number} sequence
 * @property {boolean} [isFrozen] the page plays no messages
 * @property {boolean} [isOver] a frozen page has had `BATTLE_END`, but still shows the last turn
 * @property {boolean} [isOpponentAway]
 * @property {number} [deafUntil] the page ignores `battleReconnect` until then
 */

/** Answers that mean that the cluster has no quorum at the moment. */
const UNAVAILABLE = /TEMP_UNAVAILABLE|CLUSTER_UNAVAILABLE|Failed to add to matchmaking queue/

export class Client {
  /** `hidden` means that the session may have a ticket which the page does not show. @type {'yes' | 'no' | 'hidden'} */
  searching = 'no'
  /** @type {Battle | undefined} */
  battle
  /** The private room, as PrivateRoomInfo. */
  room = null
  /** @type {string | undefined} */
  session
  /** Whether the connection was lost without the player's doing, so that the client reconnects by itself. */
  isReconnecting = false
  /** Whether the tab is gone, because the player closed it or the server dismissed it. */
  isClosed = false
  /** Whether the operator has told the server to dismiss this tab. */
  isExpelled = false
  /** The current time without a connection. @type {import('./world.mjs').Absence | undefined} */
  absence
  /** Pushes that the entitlement check has not seen yet. @type {{name: string, arg: any}[]} */
  inbox = []
  /** Number of requests that the client has made by itself and that are not answered yet. */
  busy = 0
  /** @type {Link | undefined} */
  link

  /**
   * @param {string} name
   * @param {import('./world.mjs').Player} player
   * @param {import('./world.mjs').World} world
   */
  constructor(name, player, world) {
    Object.assign(this, { name, player, world, node: player.node })
  }

  get isOnline() {
    return this.link?.isOpen ?? false
  }

  get isSeated() {
    return this.battle?.isSeated ?? false
  }

  /**
   * Connects to a node. A previous connection is cut only afterwards.
   *
   * @param {number} [node]
   * @returns {Promise<boolean>} false if the player is banned
   */
  async connect(node = this.node) {
    const previous = this.link
    const query = { playerId: this.player.id, ...(this.session && { sessionId: this.session }) }
    const handlers = { push: (name, arg) => this.#receive(name, arg), lost: reason => this.#lose(reason) }
    const attempt = async () => {
      this.link = new Link(this.world.site.url(node), query, this.player.transport, handlers)
      const rejection = await this.link.rejection
      if (rejection !== undefined) this.link.cut()
      return rejection === 'BANNED' && this.player.isBanned ? undefined : rejection
    }
    this.world.trace(this.name, `connects to ${this.world.site.url(node)}`)
    const rejection = await outlasting(attempt, PATIENCE_MS)
    previous?.cut()
    if (rejection) throw new Finding('protocol', 'rejected', `${this.name} cannot connect: ${rejection}`)
    if (this.player.isBanned) {
      if (this.isOnline) throw new Finding('entitlement', 'banned', `${this.name} is banned, but connects`)
      this.isClosed = true
      return false
    }
    if (this.absence && this.session) this.absence.to = performance.now()
    Object.assign(this, { node, absence: undefined, isReconnecting: false })
    this.player.connections += 1
    return true
  }

  /** Loses the connection. The page stays open. */
  drop() {
    this.link?.cut()
    this.link = undefined
    this.isReconnecting = false
    if (this.absence) return
    this.absence = { from: performance.now(), to: Infinity }
    this.player.absences.push(this.absence)
  }

  close() {
    this.drop()
    this.isClosed = true
  }

  #lose(reason) {
    this.world.trace(this.name, `is disconnected: ${reason}`)
    this.drop()
    if (reason !== 'io server disconnect') {
      this.isReconnecting = true
      return
    }
    this.isClosed = true
    if (this.isExpelled) return
    this.world.fail(new Finding('protocol', 'dismissed', `${this.name} is dismissed for no reason`))
  }

  #receive(name, arg) {
    if (['updateState', 'timerSnapshot', 'reconnectTest'].includes(name)) return
    this.world.trace(this.name, `gets ${name}`, arg)
    this.inbox.push({ name, arg })
    this.notice(name, arg)
  }

  /**
   * Sends a request, and repeats it while the cluster is unavailable.
   *
   * @param {string} name
   * @param {any} [payload]
   * @param {(data: any) => void} [onSuccess] runs before any later push is handled
   * @returns {Promise<import('./link.mjs').Answer>}
   */
  async ask(name, payload, onSuccess) {
    const { link } = this
    let answer = { status: 'LOST' }
    const onAnswer = got => {
      this.world.trace(this.name, `${name}: ${got.code ?? got.status} ${got.details ?? ''}`, got.data)
      if (got.status !== 'ERROR') onSuccess?.(got.data)
    }
    const attempt = async () => {
      answer = await link.ask(name, payload, onAnswer)
      return UNAVAILABLE.exec(answer.details ?? '') ?? undefined
    }
    if (link) await outlasting(attempt, PATIENCE_MS)
    return answer
  }

  /** Runs something that the client does by itself. @param {Promise<unknown>} work */
  meanwhile(work) {
    this.busy += 1
    work.catch(error => this.world.fail(error)).finally(() => (this.busy -= 1))
  }

  /** Handles a push. @param {string} name @param {any} arg */
  notice(name, arg) {
    if (name === 'matchSuccess') this.matched(arg.data.roomId)
    if (name === 'battleEvent') this.hear(arg)
    // Clients ignore the room's id.
    if (name === 'roomClosed' && !this.battle?.isOver) this.battle = undefined
  }

  /** @param {string} roomId */
  matched(roomId) {
    this.searching = 'no'
    this.enter(roomId, true)
    this.meanwhile(this.fetchState())
  }

  /** Opens the battle page. @param {string | undefined} roomId @param {boolean} isSeated */
  enter(roomId, isSeated) {
    this.battle = { roomId, isSeated, isLoading: isSeated, state: {}, sequence: -1 }
  }

  /** Asks for the state. Any error, and a battle that has ended, lead to the lobby. */
  async fetchState() {
    const { battle } = this
    const answer = await this.ask('getState', undefined, state => this.battle === battle && this.show(state))
    if (answer.status === 'ERROR' && this.battle === battle) this.battle = undefined
  }

  /** Replaces the state of the battle page. */
  show({ sequenceId = -1, ...state }) {
    if (state.status === 'Ended') this.battle = undefined
    else Object.assign(this.battle, { state: structuredClone(state), sequence: sequenceId })
  }

  /** Plays a battle message. Clients ignore which battle it belongs to. */
  hear({ type, sequenceId, stateDelta }) {
    const { battle } = this
    if (type === 'BATTLE_END') this.battle = undefined
    if (!this.battle || sequenceId <= battle.sequence) return
    battle.sequence = sequenceId ?? battle.sequence
    try {
      if (stateDelta) battle.state = patch(battle.state, structuredClone(stateDelta))
    } catch (error) {
      battle.state = { unpatchable: error.message }
    }
  }

  /** The battle page has loaded. */
  async ready() {
    const { battle } = this
    const record = this.world.ledger.battle(battle.roomId)
    battle.isLoading = false
    record.readySent.add(this.player)
    const answer = await this.ask('ready', undefined, () => record.readyAcked.add(this.player))
    if (answer.status === 'ERROR' && this.battle === battle) this.battle = undefined
  }

  /**
   * Makes a choice of this type if there is one, and otherwise the first that is not a surrender.
   *
   * @param {string} type
   * @returns {Promise<boolean>} whether there was something to choose
   */
  async choose(type) {
    const { data: offered = [] } = await this.ask('getAvailableSelection')
    const choice = offered.find(it => it.type === type) ?? offered.find(it => it.type !== 'surrender')
    if (choice) await this.ask('submitPlayerSelection', choice)
    return choice !== undefined
  }

  /** Leaves the battle page, which sends a surrender. */
  async surrender() {
    this.world.ledger.battle(this.battle.roomId).surrendered.add(this.player)
    this.battle = undefined
    await this.ask('submitPlayerSelection', { type: 'surrender', player: this.player.id })
  }

  async cancel() {
    await this.ask('cancelMatchmaking', undefined, () => (this.searching = 'no'))
  }
}
