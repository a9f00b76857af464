// The guests of a browser profile. All tabs use the same session, so each of them can continue what another has begun.

import { io } from '../web/vendor/socket.io.esm.min.js'
import { BattleClient, BattleError, createGuest, rename } from '../web/client/client.js'
import { profile, tab } from './storage.js'
import { language } from './words.js'

/** Where the server is; a proxy may have put it below a path. */
export const SERVER = new URL('..', location.href).href

/** @typedef {{ playerId: string, sessionId?: string, name: string, token?: string, refreshToken?: string }} Guest */

/** Errors after which a stored guest is of no use: the server has forgotten it, or does not accept its token. */
const GUEST_LOST = /^(PLAYER_NOT_FOUND|INVALID_TOKEN|TOKEN_.*|.*_TOKEN_MISMATCH)$/

/** @type {Seat[]} */
const seats = []
let isRetired = false

/** Disconnects all guests of this tab for good, because another tab has taken over. */
export function retireSeats() {
  isRetired = true
  for (const seat of seats) seat.disconnect()
}

export class Seat {
  /** @type {BattleClient | undefined} */
  client
  #key
  #attach

  /**
   * @param {string} key Where this guest is kept.
   * @param {(client: BattleClient) => void} attach Adds the listeners to a new client.
   */
  constructor(key, attach) {
    this.#key = key
    this.#attach = attach
    seats.push(this)
  }

  /** @returns {Guest | undefined} */
  get guest() {
    try {
      // Version 0.3.0 kept a guest in its tab.
      return JSON.parse(profile.get(this.#key) ?? tab.get(this.#key) ?? 'null') ?? undefined
    } catch {
      return undefined
    }
  }

  /** Goes back to where this guest was before the page was loaded. */
  async resume() {
    if (this.guest) await this.#connect(this.guest)
  }

  /** Connects as a guest of this name. @param {string} name @returns {Promise<BattleClient>} */
  async take(name) {
    const known = this.guest
    const guest = known ?? (await createGuest(SERVER, name))
    try {
      // Connecting renews the token, so it comes first.
      const client = await this.#connect(guest)
      if (guest.name !== name) await rename(SERVER, { playerId: guest.playerId, name, token: client.token })
      this.#store({ name })
      return client
    } catch (error) {
      if (!known || !(error instanceof BattleError) || !GUEST_LOST.test(error.code)) throw error
      this.disconnect()
      profile.set(this.#key, 'null')
      return await this.take(name)
    }
  }

  /** Closes the client. The next one reports the guest's room and battle from the beginning. */
  disconnect() {
    const { client } = this
    this.client = undefined
    client?.close()
  }

  /** @param {Guest} guest */
  async #connect(guest) {
    if (isRetired) throw new BattleError('The player is in another tab', 'CLOSED')
    if (this.client?.playerId !== guest.playerId) {
      this.client = new BattleClient(io, { ...guest, url: SERVER, language: language() })
      this.client.on('tokens', tokens => this.#store(tokens))
      this.#attach(this.client)
    }
    const { client } = this
    this.#store({ ...guest, sessionId: client.sessionId })
    await client.connect()
    return client
  }

  /** @param {Partial<Guest>} changes */
  #store(changes) {
    profile.set(this.#key, JSON.stringify({ ...this.guest, ...changes }))
  }
}
