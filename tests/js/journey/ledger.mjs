// What happened in each battle of a journey: what its players did, and what the operator's routes said about it.

/** @typedef {import('./world.mjs').Player} Player */

export class BattleRecord {
  /** Both players, once the battle's report has been seen. @type {Player[]} */
  players = []
  /** A time before the battle was created. */
  since = 0
  /** The id in the battle's messages. @type {string | undefined} */
  battleId
  /** The code of the private room, unless the battle is matchmade. @type {string | undefined} */
  roomCode
  /** @type {Set<Player>} */
  readySent = new Set()
  /** @type {Set<Player>} */
  readyAcked = new Set()
  /** @type {Set<Player>} */
  surrendered = new Set()
  /** Each player's number of connections when the server last had both seats empty. @type {number[] | undefined} */
  desertedAt
  /** @type {{isAborted: boolean, winner?: Player, reason: string} | undefined} */
  end

  /** @param {string} roomId */
  constructor(roomId) {
    this.roomId = roomId
  }

  get isPrivate() {
    return this.roomCode !== undefined
  }

  toString() {
    return `the battle of ${this.players.map(({ name }) => name).join(' and ')}`
  }
}

export class Ledger {
  /** @type {Map<string, BattleRecord>} */
  #battles = new Map()

  get battles() {
    return [...this.#battles.values()]
  }

  /** @param {string} roomId */
  has(roomId) {
    return this.#battles.has(roomId)
  }

  /** @param {string} roomId */
  battle(roomId) {
    if (!this.has(roomId)) this.#battles.set(roomId, new BattleRecord(roomId))
    return this.#battles.get(roomId)
  }

  /**
   * Reads the queue and the running battles, and records the battles that have started or ended.
   *
   * @param {import('./world.mjs').World} world
   * @returns {Promise<{tickets: any[], rooms: any[]}>} the rows of the operator's routes
   */
  async observe(world) {
    const { site } = world
    const paths = ['/v1/queue', '/v1/rooms?state=live', '/v1/battles?limit=30']
    const [{ tickets }, { rooms }, { battles: reports }] = await Promise.all(paths.map(path => site.operate(path)))
    for (const { roomId, players } of [...rooms, ...reports]) {
      const known = players.map(({ playerId }) => world.playerById(playerId))
      if (known.includes(undefined) || this.battle(roomId).players.length > 0) continue
      Object.assign(this.battle(roomId), { players: known, since: world.previousStepAt })
    }
    for (const { roomId, winner, reason } of reports) {
      if (reason === 'running' || !this.has(roomId)) continue
      // The report of an aborted battle has one of these reasons, and no winner.
      const isAborted = !winner && ['disconnect', 'timeout', 'aborted', 'expired'].includes(reason)
      this.battle(roomId).end ??= { isAborted, winner: world.playerById(winner), reason }
    }
    for (const room of rooms.filter(({ roomId }) => this.has(roomId))) {
      const record = this.battle(room.roomId)
      const isDeserted = room.players.every(({ state }) => state === 'lost')
      if (isDeserted && record.players.every(player => world.onlineTabsOf(player).length === 0)) {
        record.desertedAt = record.players.map(({ connections }) => connections)
      }
      if (room.state !== 'active') continue
      record.battleId ??= (await site.operate(`/v1/rooms/${room.roomId}`))?.messages[0]?.battleId
    }
    return { tickets, rooms }
  }
}
