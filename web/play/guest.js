// Guests who keep their place while the tab lives, also when it is loaded anew.

import { io } from '../web/vendor/socket.io.esm.min.js'
import { BattleClient, BattleError, createGuest, rename } from '../web/client/client.js'
import { language } from './words.js'

/** Where the server is; a proxy may have put it below a path. */
export const SERVER = new URL('..', location.href).href

/** @typedef {{ playerId: string, sessionId?: string, name: string, token?: string, refreshToken?: string }} Guest */

/** Errors after which a stored guest is of no use: the server has forgotten it, or does not accept its token. */
const GUEST_LOST = /^(PLAYER_NOT_FOUND|INVALID_TOKEN|TOKEN_.*|.*_TOKEN_MISMATCH)$/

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
    this.#key = `play.${key}`
    this.#attach = attach
  }

  /** @returns {Guest | undefined} */
  get guest() {
    return JSON.parse(sessionStorage.getItem(this.#key) ?? 'null') ?? undefined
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
      this.leave()
      return await this.take(name)
    }
  }

  /** Forgets this guest. */
  leave() {
    this.client?.close()
    this.client = undefined
    sessionStorage.removeItem(this.#key)
  }

  /** @param {Guest} guest */
  async #connect(guest) {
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
    sessionStorage.setItem(this.#key, JSON.stringify({ ...this.guest, ...changes }))
  }
}
