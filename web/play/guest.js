// The player of a browser profile, and its client. It is a guest, unless it has a login.

import { io } from '../web/vendor/socket.io.esm.min.js'
import { BattleClient, BattleError, createGuest, logOut, rename } from '../web/client/client.js'
import { ignore } from '../web/client/util.js'
import { profile, tab } from './storage.js'
import { language } from './words.js'

/** Where the server is; a proxy may have put it below a path. */
export const SERVER = new URL('..', location.href).href

/** @typedef {{ playerId: string, sessionId?: string, name: string, token?: string, refreshToken?: string, email?: string, isExternal?: boolean }} Stored */

/** Errors after which a stored guest is of no use: the server has forgotten it, or does not accept its token. */
const GUEST_LOST = /^(PLAYER_NOT_FOUND|INVALID_TOKEN|TOKEN_.*|.*_TOKEN_MISMATCH)$/
const KEY = 'player'
/** The guest whom a login has replaced. Nothing else could bring that guest back. */
const REPLACED_KEY = 'guest'
/** All tabs and devices use this session, so the newest of them replaces the others. */
const SESSION_ID = 'play'

/** @param {Stored | undefined} player */
export const hasLogin = player => Boolean(player?.email || player?.isExternal)

/** @param {unknown} error */
const isLost = error => error instanceof BattleError && GUEST_LOST.test(error.code)

export class Guest {
  /** @type {BattleClient<any> | undefined} */
  client
  #attach
  #isRetired = false

  /** @param {(client: BattleClient<any>) => void} attach Adds the listeners to a new client. */
  constructor(attach) {
    this.#attach = attach
  }

  /** @returns {Stored | undefined} */
  get stored() {
    try {
      // Version 0.3.0 kept a guest in its tab.
      return JSON.parse(profile.get(KEY) ?? tab.get(KEY) ?? 'null') ?? undefined
    } catch {
      return undefined
    }
  }

  /** Connects, if this profile has a guest. */
  async resume() {
    if (this.stored) await this.#connect(this.stored)
  }

  /** Connects as a guest of this name, who is created if necessary. @param {string} name @returns {Promise<BattleClient<any>>} */
  async connectAs(name) {
    const known = this.stored
    const guest = known ?? (await createGuest(SERVER, name))
    try {
      // Connecting renews the token, so it comes first.
      const client = await this.#connect(guest)
      if (name && guest.name !== name) {
        await rename(SERVER, { playerId: guest.playerId, name, token: client.token })
        this.#store({ name })
      }
      return client
    } catch (error) {
      if (!known || !isLost(error)) throw error
      this.client?.close()
      profile.set(KEY, 'null')
      return await this.connectAs(name)
    }
  }

  /** Disconnects, and becomes another player. Without one, it logs out and becomes the earlier guest. @param {Stored | undefined} player */
  become(player) {
    const before = this.stored
    this.client?.close()
    this.client = undefined
    if (before?.token && !player) logOut(SERVER, { token: before.token }).catch(ignore)
    if (before && player && !hasLogin(before)) profile.set(REPLACED_KEY, before.playerId === player.playerId ? '' : JSON.stringify(before))
    profile.set(KEY, player ? JSON.stringify(player) : (profile.get(REPLACED_KEY) ?? 'null'))
  }

  /** Disconnects for good, because another tab has taken over. */
  retire() {
    this.#isRetired = true
    this.client?.close({ keepQueue: true })
  }

  /** @param {Stored} guest */
  async #connect(guest) {
    if (this.#isRetired) throw new BattleError('The player is in another tab', 'CLOSED')
    if (this.client?.playerId !== guest.playerId) {
      this.client = new BattleClient(io, { sessionId: SESSION_ID, ...guest, takeOver: true, url: SERVER, language: language() })
      this.client.on('tokens', tokens => this.#store(tokens))
      this.#attach(this.client)
    }
    const { client } = this
    this.#store(guest)
    await client.connect().catch(error => {
      if (!hasLogin(guest) || !isLost(error)) throw error
      this.become(undefined)
      throw new BattleError('The login has ended', 'LOGIN_ENDED')
    })
    if (!client.status.correspondence) client.correspondence.list().catch(ignore)
    return client
  }

  /** @param {Partial<Stored>} changes */
  #store(changes) {
    profile.set(KEY, JSON.stringify({ ...this.stored, ...changes }))
  }
}
