// The player of a browser profile, and its client. It is a guest, unless it has a login.

import { io } from '../web/vendor/socket.io.esm.min.js'
import { BattleClient, BattleError, createGuest, logOut, rename } from '../web/client/client.js'
import { ignore } from '../web/client/util.js'
import { SERVER } from './server.js'
import { profile, tab } from './storage.js'
import { language } from './words.js'

/** @typedef {{ playerId: string, sessionId?: string, name: string, token?: string, refreshToken?: string, email?: string, isExternal?: boolean }} Stored */

/** Errors with which the server refuses a stored player. That may be a mistake in its settings, which someone corrects. */
const REFUSED = /^(PLAYER_NOT_FOUND|INVALID_TOKEN|TOKEN_.*|.*_TOKEN_MISMATCH)$/
const KEY = 'player'
/** The guest whom a login has replaced, and who returns after the logout. */
const REPLACED_KEY = 'guest'
/** Other players that this profile has been. Nothing else could bring a guest back. */
const EARLIER_KEY = 'earlier'
/** With this many of them, the page offers no further new guest. */
export const EARLIER_MAX = 100
/** All tabs and devices use this session, so the newest of them replaces the others. */
const SESSION_ID = 'play'

/** @param {Stored | undefined} player */
export const hasLogin = player => Boolean(player?.email || player?.isExternal)

/** Returns the page's error for a code with which the server refuses a player, if it is one. @param {string | undefined} code @param {Stored | undefined} player */
export const refusalOf = (code, player) =>
  REFUSED.test(code ?? '')
    ? new BattleError('The server refuses the player', hasLogin(player) ? 'LOGIN_ENDED' : 'GUEST_REFUSED')
    : undefined

/** @param {string | undefined} json */
function parsed(json) {
  try {
    return JSON.parse(json ?? 'null') ?? undefined
  } catch {
    return undefined
  }
}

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
    // Version 0.3.0 kept a guest in its tab.
    return parsed(profile.get(KEY) ?? tab.get(KEY))
  }

  /** The players to which this profile can return. @returns {Stored[]} */
  get earlier() {
    return parsed(profile.get(EARLIER_KEY)) ?? []
  }

  /** Connects, if this profile has a guest. */
  async resume() {
    if (this.stored) await this.#connect(this.stored)
  }

  /** Connects as a guest of this name, who is created if necessary. @param {string} name @returns {Promise<BattleClient<any>>} */
  async connectAs(name) {
    const guest = this.stored ?? (await createGuest(SERVER, name))
    // Connecting renews the token, so it comes first.
    const client = await this.#connect(guest)
    if (name && guest.name !== name) {
      await rename(SERVER, { playerId: guest.playerId, name, token: client.token })
      this.#store({ name })
    }
    return client
  }

  /** Disconnects, and logs in. Without a player, it logs out and becomes the guest from before. @param {Stored | undefined} player */
  become(player) {
    const [before, replaced] = [this.stored, parsed(profile.get(REPLACED_KEY))]
    if (before?.token && !player) logOut(SERVER, { token: before.token }).catch(ignore)
    if (!player) profile.set(REPLACED_KEY, '')
    else if (before && !hasLogin(before) && before.playerId !== player.playerId) {
      // Version 0.4.0 left a copy of the guest who had returned.
      if (replaced?.playerId !== before.playerId) this.#keep(replaced)
      profile.set(REPLACED_KEY, JSON.stringify(before))
    }
    this.#replace(player ?? (replaced?.playerId === before?.playerId ? undefined : replaced))
  }

  /** Disconnects, and adds the player to `earlier`. Goes on as one of those, or else as a new guest. @param {Stored} [player] */
  switchTo(player) {
    this.#keep(this.stored)
    this.#replace(player)
  }

  /** @param {Stored | undefined} player */
  #keep(player) {
    if (player) profile.set(EARLIER_KEY, JSON.stringify([player, ...this.earlier.filter(it => it.playerId !== player.playerId)]))
  }

  /** @param {Stored | undefined} player */
  #replace(player) {
    this.client?.close()
    this.client = undefined
    profile.set(KEY, JSON.stringify(player ?? null))
    profile.set(EARLIER_KEY, JSON.stringify(this.earlier.filter(it => it.playerId !== player?.playerId)))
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
      this.client = new BattleClient(io, {
        sessionId: SESSION_ID,
        ...guest,
        takeOver: true,
        yields: true,
        url: SERVER,
        language: language(),
      })
      this.client.on('tokens', tokens => void (this.stored?.playerId === guest.playerId && this.#store(tokens)))
      this.#attach(this.client)
    }
    const { client } = this
    this.#store(guest)
    await client.connect().catch(error => {
      throw (error instanceof BattleError && refusalOf(error.code, guest)) || error
    })
    if (!client.status.correspondence) client.correspondence.list().catch(ignore)
    return client
  }

  /** @param {Partial<Stored>} changes */
  #store(changes) {
    profile.set(KEY, JSON.stringify({ ...this.stored, ...changes }))
  }
}
