// Correspondence battles: the player's list, requests for more, and the one that is open.

/** @import { BattleClient } from './client.js' */
/** @import { BuiltIn, Joining, Seating, SeatOf } from './game.js' */
/** @import { Correspondence as List } from './protocol.js' */

import { BattleError } from './error.js'
import { bareTeam, ignore } from './util.js'

/** The server does not open a battle again for a request that is repeated after a lost connection. */
const OPEN_ATTEMPTS = 3

/**
 * A player's correspondence battles. The first call of any method except `open` and `close` fills
 * `status.correspondence`, which the client then keeps up to date.
 * @template [Rules=BuiltIn]
 */
export class Correspondence {
  #client
  #host
  #isFollowing = false
  #isStale = false
  /** @type {Promise<List> | undefined} */
  #fetching
  /** The last call of `open` or `close`. Each waits for the one before. @type {Promise<unknown>} */
  #moving = Promise.resolve()

  /**
   * @param {Pick<BattleClient<any>, 'ask' | 'battle' | 'on' | 'status' | 'stopWatching' | 'subscribe'>} client
   * @param {object} host
   * @param {() => boolean} host.isOpening Whether the server has yet to announce the battle of `setOpening`.
   * @param {(roomId?: string) => void} host.setOpening
   * @param {(list: List) => void} host.listed
   * @param {() => void} host.leave
   */
  constructor(client, host) {
    this.#client = client
    this.#host = host
  }

  /** Fetches the player's battles and tickets. Those that wait for the player's move come first. @returns {Promise<List>} */
  list() {
    if (!this.#isFollowing) {
      this.#isFollowing = true
      this.#client.on('correspondenceChanged', () => void this.list().catch(ignore))
      this.#client.on('connection', state => void (state === 'online' && this.list().catch(ignore)))
    }
    this.#isStale = true
    return (this.#fetching ??= this.#fetch())
  }

  /**
   * Asks for any opponent, or for a rematch. The ticket waits while the player is offline. `roomId` is null unless the battle starts at once.
   * @param {Joining<Rules>} given The team and options. The rule set defaults to the first one for correspondence.
   */
  async request(...given) {
    const { ticketId, roomId } = await this.#post(given[0], { ...given[1] })
    return { ticketId, roomId }
  }

  /**
   * Creates an invitation, which friends can `accept` while the player is offline.
   * @param {Joining<Rules, { seats?: number, options?: Record<string, unknown> }>} given As for `request`, with the number
   *   of players and values for the rule set's options.
   */
  async invite(...given) {
    const { ticketId, invitation } = await this.#post(given[0], { ...given[1], invite: true })
    return { ticketId, invitation: /** @type {string} */ (invitation) }
  }

  /**
   * Accepts a friend's invitation. That starts the battle, unless more players have to accept: then `roomId` is null.
   * @param {string} invitation
   * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
   */
  async accept(invitation, ...given) {
    return {
      roomId: /** @type {unknown extends Rules ? string : number extends SeatOf<Rules> ? string | null : string} */ (
        (await this.#post(given[0], { invitation })).roomId
      ),
    }
  }

  /** Withdraws a ticket or an invitation. @param {string} ticketId */
  async cancel(ticketId) {
    await this.#client.ask('cancelCorrespondence', { ticketId })
    await this.list()
  }

  /**
   * Opens a battle in place of the one that is open, and resolves once `status` has its view or its result. It is then
   * played like any other, and stays open across reconnects.
   * @param {string} roomId
   */
  async open(roomId) {
    const [client, host] = [this.#client, this.#host]
    await this.#inTurn(async () => {
      if (client.battle?.id === roomId && client.battle.role === 'player') return
      host.setOpening(roomId)
      try {
        for (let attempt = 1; host.isOpening(); attempt += 1) {
          if (attempt > OPEN_ATTEMPTS) throw new BattleError('openBattle', 'LOST', 'The connection was lost.')
          await client.ask('openBattle', { roomId })
        }
      } finally {
        host.setOpening(undefined)
      }
      const isLoading = () => client.battle?.id === roomId && client.status.view === undefined && client.status.connection !== 'closed'
      while (isLoading()) await this.#nextStatus()
    })
  }

  /** Leaves the open battle for now, and removes it from `status`. The battle goes on, and no `end` is emitted. */
  async close() {
    const isOpen = () => this.#client.status.isCorrespondence && this.#client.status.battle?.role === 'player'
    await this.#inTurn(async () => {
      if (isOpen()) await this.#client.ask('closeBattle')
      if (isOpen()) this.#host.leave()
    })
  }

  /** @param {() => Promise<void>} move */
  #inTurn(move) {
    const done = this.#moving.then(move)
    this.#moving = done.catch(ignore)
    return done
  }

  #nextStatus() {
    return new Promise(resolve => {
      const stop = this.#client.subscribe(() => resolve(stop()))
    })
  }

  /** @param {unknown} team @param {{ game?: string, ruleSetId?: string, invite?: boolean, invitation?: string, rematchOf?: string }} request */
  async #post(team, request) {
    const posted = await this.#client.ask('requestCorrespondence', { ...request, team: bareTeam(team) })
    await this.list().catch(ignore)
    return posted
  }

  /** One request is under way at a time, however many changes the server reports. */
  async #fetch() {
    try {
      for (;;) {
        this.#isStale = false
        const list = await this.#client.ask('getCorrespondence')
        this.#host.listed(list)
        if (!this.#isStale) return list
      }
    } finally {
      this.#fetching = undefined
    }
  }
}
