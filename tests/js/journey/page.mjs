// The web page of the newer clients, with its quirks:
//
// * After a reconnect it plays no more messages, and changes only through `battleReconnect`. The same happens after a
//   reload in a private room's battle, although it then sends `ready`.
// * While the battle page loads, it misses every message.
// * It ignores a `battleReconnect` that comes soon after the previous one, which may have opened the battle page.
// * It listens for `matchSuccess` only once it has itself been told `QUEUED`, and never queues again by itself.
// * Any `BATTLE_END` or `roomClosed` ends its battle, and any `roomClosed` ends its search.
// * A spectator keeps playing messages after a reconnect, and asks for nothing. In a private room it ignores
//   `roomClosed`.

import { randomUUID } from 'node:crypto'

import { Client } from './client.mjs'
import { ABSENCE_MS, GRACE_MS } from './timing.mjs'

/** The real page is deaf for 1 s. The rest of that second allows for delays on a busy host. */
const DEAF_MS = 500

export class Page extends Client {
  isLegacy = false
  session = randomUUID()
  /** The matchmade battle that this session has asked to watch. @type {string | undefined} */
  watches
  /** Whether the session has been away for so long since then that it may no longer be a spectator. */
  mayHaveExpired = false
  /** The end that the session missed, and must be told. @type {Set<string> | undefined} */
  owed
  #listensForMatch = false
  /** The private room's battle that the page has already opened. */
  #followed

  get #watchesOwnRoom() {
    return this.battle?.isSeated === false && this.#followed !== undefined && this.battle.roomId === this.#followed
  }

  /** Loads or reloads the page. @param {number} [node] */
  async load(node) {
    const { battle } = this
    if (this.link) this.drop()
    Object.assign(this, { battle: undefined, room: null, searching: this.searching === 'no' ? 'no' : 'hidden' })
    this.#listensForMatch = false
    this.#followed = undefined
    if (!(await this.#return(node, battle))) return
    await this.ask('getCurrentPrivateRoom', undefined, room => {
      this.showRoom(room)
      if (this.isSeated && this.battle.roomId === room?.battleRoomId) this.battle.isFrozen = true
    })
  }

  /** Connects again while the page stays open. @param {number} [node] */
  async reconnect(node) {
    const { battle } = this
    if (battle?.isSeated && !battle.isLoading) battle.isFrozen = true
    if (!(await this.#return(node, battle))) return
    if (battle?.isSeated && this.battle === battle) await this.fetchState()
    if (this.room) await this.#poll(this.room.config.roomCode)
  }

  /** Connects, and notes what the session may expect after its absence. */
  async #return(node, battle) {
    const since = this.absence?.from ?? performance.now()
    const end = battle?.isSeated && !battle.isOver && this.world.ledger.battle(battle.roomId).end
    // Another tab of the player may have taken the seat, and been told instead.
    if (end && this.player.tabs === 1 && this.searching === 'no') {
      this.owed = new Set(end.isAborted ? ['roomClosed'] : ['BATTLE_END', 'roomClosed'])
    }
    const isConnected = await this.connect(node)
    const away = performance.now() - since
    if (away >= GRACE_MS) this.owed = undefined
    if (away >= ABSENCE_MS) this.mayHaveExpired = true
    return isConnected
  }

  notice(name, arg) {
    this.owed?.delete(name === 'battleEvent' ? arg.type : name)
    if (name === 'roomClosed' && this.searching === 'yes') {
      // The end of a real battle hides the search. Any other id is how the server says that the ticket is gone.
      this.searching = this.world.ledger.has(arg.roomId) ? 'hidden' : 'no'
    }
    if (name === 'battleReconnect') this.#resume(arg)
    if (name === 'privateRoomEvent') this.#roomEvent(arg)
    if (name === 'opponentDisconnected' && this.battle) this.battle.isOpponentAway = true
    if (name === 'opponentReconnected' && this.battle) this.battle.isOpponentAway = false
    if (name === 'matchSuccess' && !this.#listensForMatch) return
    if (name === 'roomClosed' && this.#watchesOwnRoom) return
    super.notice(name, arg)
  }

  enter(roomId, isSeated) {
    if (roomId !== this.watches) this.watches = undefined
    const isOpponentAway = this.battle?.roomId === roomId && this.battle?.isOpponentAway
    super.enter(roomId, isSeated)
    this.battle.isOpponentAway = isOpponentAway
  }

  #resume({ roomId, fullBattleState }) {
    if (!this.isSeated) {
      if (fullBattleState.status === 'Ended') return
      this.enter(roomId, true)
    } else if (performance.now() < this.battle.deafUntil) {
      return
    }
    this.battle.deafUntil = performance.now() + DEAF_MS
    this.show(fullBattleState)
  }

  hear(message) {
    const { battle } = this
    if (message.type === 'BATTLE_START' && message.data.players) {
      // A spectator's first message has the whole state.
      if (!battle) this.enter(this.watches, false)
      this.show(message.data)
    } else if (message.type === 'BATTLE_END') {
      if (battle?.isFrozen && !battle.isLoading) battle.isOver = true
      else super.hear(message)
    } else if (!battle?.isFrozen && !battle?.isLoading) {
      super.hear(message)
    }
  }

  /** @param {string} ruleSetId */
  queue(ruleSetId) {
    return this.ask('joinMatchmaking', { playerSchema: this.player.schema, ruleSetId }, () => {
      this.searching = 'yes'
      this.#listensForMatch = true
    })
  }

  /** @param {string} battleRoomId */
  async watch(battleRoomId) {
    Object.assign(this, { watches: battleRoomId, mayHaveExpired: false })
    const { status } = await this.ask('joinSpectateBattle', { battleRoomId })
    if (status === 'ERROR') this.watches = undefined
  }

  /** Returns to the lobby, from where a private room that has started opens its battle again. */
  async stopWatching() {
    await this.ask('leaveSpectateBattle', {}, () => Object.assign(this, { battle: undefined, watches: undefined }))
    this.#followed = undefined
    this.showRoom(this.room)
  }

  /** Goes from the lobby to the page of a private room. @param {string} roomCode */
  visit(roomCode) {
    this.searching = 'no'
    return this.#poll(roomCode)
  }

  /** The real page polls every 1.5 s. This one polls only when it must, so that missing pushes are noticed. */
  async #poll(roomCode) {
    await this.ask('getPrivateRoomInfo', { roomCode }, room => this.showRoom(room))
  }

  #roomEvent({ type, data }) {
    if (type === 'roomUpdate') this.showRoom(data)
    if (type === 'roomClosed' || (type === 'playerKicked' && data.playerId === this.player.id)) this.showRoom(null)
    // During a battle no `roomUpdate` follows a change, because the page would start the battle again.
    const isChange = ['playerKicked', 'playerLeft', 'hostTransferred'].includes(type)
    if (isChange && this.room?.status === 'started') this.meanwhile(this.#poll(this.room.config.roomCode))
  }

  /** Shows a private room, or none, and opens the room's battle if it has started. */
  showRoom(room) {
    const isIn = members => members.some(({ sessionId }) => sessionId === this.session)
    const members = room ? [...room.players, ...room.spectators] : []
    const isInOtherTab = !isIn(members) && members.some(({ playerId }) => playerId === this.player.id)
    this.room = isInOtherTab ? null : room
    if (!this.room && this.#watchesOwnRoom) this.battle = undefined
    if (this.room?.status !== 'started' || room.battleRoomId === this.#followed) return
    this.#followed = room.battleRoomId
    this.world.ledger.battle(room.battleRoomId).roomCode = room.config.roomCode
    if (this.battle?.roomId === room.battleRoomId) return
    const isSeated = isIn(room.players)
    this.enter(room.battleRoomId, isSeated)
    // A guest's page sends this whenever it leaves the room's page.
    if (isSeated && room.config.hostPlayerId !== this.player.id) this.meanwhile(this.ask('togglePrivateRoomReady', {}))
    this.meanwhile(this.fetchState())
  }
}
