// Guests and their tokens: how they are created, stored and renewed.

/** @import { LanguageOption, Urls } from './rest.js' */

import { BattleError, hasCode } from './error.js'
import { send } from './rest.js'
import { pause, randomId } from './util.js'

/** @typedef {{ token: string, refreshToken?: string }} Tokens */

/** Timeout and number of attempts for a request for tokens. */
const TOKENS_MS = 5_000
const TOKENS_ATTEMPTS = 3
const RETRY_MS = 200
/** Number of guests that are remembered in memory and in `localStorage`. The least recently used is forgotten first. */
const GUESTS_IN_MEMORY_MAX = 10_000
const GUESTS_STORED_MAX = 200
const STORAGE_KEY = 'serverv2.guests'
export const STORE_TOKENS = 'Store `token` and `refreshToken` with the player ID, and pass them to BattleClient.'

/** Keeps the tokens of one client up to date. */
export class Login {
  #player
  #options
  #hasWarnedOfClaim = false
  /** The access token that the server has rejected as invalid or expired. @type {string | undefined} */
  #rejectedToken
  /** The refresh token that cannot help: it was refused, or came with a rejected access token. @type {string | undefined} */
  #uselessRefreshToken
  /** Seconds by which the server's clock is ahead of this device's. It is known after a renewal. */
  #clockOffset = 0

  /**
   * @param {{ playerId: string } & Partial<Tokens>} player Its tokens are replaced in place.
   * @param {{ protect: boolean, language: string, isHeard: (event: string) => boolean, emit: (event: string, argument: unknown) => void }} options
   */
  constructor(player, options) {
    this.#player = player
    this.#options = options
  }

  /** Notes that the server has accepted the access token. */
  accepted() {
    this.#uselessRefreshToken = undefined
  }

  /** Notes that the server has rejected the access token. Returns whether the refresh token may help. */
  rejected() {
    const { token, refreshToken } = this.#player
    this.#rejectedToken = token
    return Boolean(refreshToken) && refreshToken !== this.#uselessRefreshToken
  }

  /** Brings the tokens up to date before a handshake. If that fails, the handshake reports the cause. @param {string} url */
  async update(url) {
    const isHeard = this.#options.isHeard('tokens')
    const known = recall(this.#player.playerId)
    // Another tab may have renewed them, and the server revokes a login whose old refresh token is used again.
    if (
      known?.token &&
      (!this.#player.token || known.token === this.#player.token || claimsOf(known.token).iat > claimsOf(this.#player.token).iat)
    ) {
      if (!this.#player.token && !isHeard && !storage()) warnOfLoss()
      remember(this.#player.playerId, known)
      this.#setTokens({ token: known.token, refreshToken: known.refreshToken })
    }
    const { token, refreshToken } = this.#player
    if (!token) {
      // A token that nobody stores would lock the guest out.
      if (!this.#options.protect || known?.isOpen || !(isHeard || storage())) return
      const claiming = claimGuest(url, this.#player.playerId, { language: this.#options.language })
      return this.#setTokens(await claiming.catch(error => void this.#reportClaim(error)))
    }
    const isRemembered = known?.token === token
    const { iat, exp } = claimsOf(token)
    // Only the server says that a token has expired. The device's clock merely suggests an early renewal, which uses up
    // the refresh token and so needs a place to store the new one.
    const isRejected = token === this.#rejectedToken
    const isEarly = (isHeard || (isRemembered && storage())) && Date.now() / 1_000 + this.#clockOffset >= (iat + exp) / 2
    if (!refreshToken || !(isRejected || isEarly)) return
    try {
      const renewed = tokensOf(await requestTokens(url, 'refresh', { refreshToken }, this.#options.language))
      this.#clockOffset = claimsOf(renewed.token).iat - Date.now() / 1_000
      if (isRejected) this.#uselessRefreshToken = renewed.refreshToken
      if (isRemembered) remember(this.#player.playerId, renewed)
      this.#setTokens(renewed)
    } catch (error) {
      if (!isUnknown(error) && !hasCode(error, 'RATE_LIMIT_EXCEEDED')) this.#uselessRefreshToken = refreshToken
    }
  }

  /** Reports a refused claim. The handshake reports an unreachable server. @param {unknown} error */
  #reportClaim(error) {
    if (!(error instanceof BattleError) || error.code === 'UNREACHABLE') return
    if (this.#options.isHeard('claimError')) return this.#options.emit('claimError', error)
    const text = `the guest could not be protected (${error.message}). The next connection tries again.`
    if (!this.#hasWarnedOfClaim) console.warn(`serverv2-client: ${text}`)
    this.#hasWarnedOfClaim = true
  }

  /** @param {Tokens | undefined} tokens */
  #setTokens(tokens) {
    if (!tokens) return
    const isNew = tokens.token !== this.#player.token
    this.#player.token = tokens.token
    this.#player.refreshToken = tokens.refreshToken
    if (isNew) this.#options.emit('tokens', tokens)
  }
}

/** Whether a failed request may have taken effect, or may succeed if it is repeated. @param {unknown} error */
const isUnknown = error => !(error instanceof BattleError) || /_UNAVAILABLE$|^UNREACHABLE$|^HTTP (200|5)/.test(error.code)

/**
 * What this package remembers of its guests, least recently used first: their tokens, the idempotency key of a claim in
 * progress, or that they were created without protection.
 * @type {Map<string, Partial<Tokens> & { claimKey?: string, isOpen?: boolean }>}
 */
const guests = new Map()
let hasWarned = false

/** Returns the browser's `localStorage`, if it is available. */
function storage() {
  try {
    return globalThis.window?.localStorage ?? undefined
  } catch {
    return undefined
  }
}

/** @returns {typeof guests} */
function storedGuests() {
  try {
    return new Map(JSON.parse(storage()?.getItem(STORAGE_KEY) ?? '[]'))
  } catch {
    return new Map()
  }
}

/** Returns what this package remembers of a player. @param {string} playerId */
export const recall = playerId => storedGuests().get(playerId) ?? guests.get(playerId)

/**
 * @param {string} playerId
 * @param {NonNullable<ReturnType<typeof recall>>} guest
 */
export function remember(playerId, guest) {
  /** @param {typeof guests} all @param {number} max */
  const put = (all, max) => {
    all.delete(playerId)
    all.set(playerId, guest)
    const [oldest] = all.keys()
    if (all.size > max) all.delete(oldest)
    return all
  }
  put(guests, GUESTS_IN_MEMORY_MAX)
  try {
    storage()?.setItem(STORAGE_KEY, JSON.stringify([...put(storedGuests(), GUESTS_STORED_MAX)]))
  } catch {
    warnOfLoss()
  }
}

/** Warns once that a guest's token is only in memory. */
function warnOfLoss() {
  const text = `this guest's token is only in memory, and the guest cannot connect without it. ${STORE_TOKENS}`
  if (!hasWarned) console.warn(`serverv2-client: ${text} To do without tokens, pass { protect: false } to createGuest.`)
  hasWarned = true
}

/** Returns a token's times of issue and expiry in seconds, or NaN if it is malformed. @param {string} token */
function claimsOf(token) {
  try {
    const { iat, exp } = JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')))
    return { iat: Number(iat), exp: Number(exp) }
  } catch {
    return { iat: NaN, exp: NaN }
  }
}

/** @param {{ accessToken: string, refreshToken: string }} auth @returns {Tokens} */
export const tokensOf = ({ accessToken, refreshToken }) => ({ token: accessToken, refreshToken })

/**
 * Creates a guest player. Without a name, the server generates one. The guest cannot be used without its token, so
 * store the whole result.
 * @param {Urls} url
 * @param {string} [name] 1 to 30 characters, not all invisible.
 * @param {LanguageOption & { protect?: boolean }} [options] With `protect: false`, the guest's ID is a secret that
 *   is enough to act as the guest.
 * @returns {Promise<{ playerId: string, name: string, token?: string, refreshToken?: string }>} The tokens are absent if
 *   the server issued none.
 */
export async function createGuest(url, name, options) {
  const protect = options?.protect ?? true
  const language = options?.language
  const { playerId, playerName, auth } = await send(url, 'POST', 'auth/create-guest', protect ? { token: true } : {}, { language })
  const tokens = auth ? tokensOf(auth) : undefined
  if (tokens || !protect) remember(playerId, tokens ?? { isOpen: true })
  if (name) await rename(url, { playerId, name }, { language })
  return { playerId, name: name ?? playerName, token: undefined, ...tokens }
}

/**
 * Protects a guest that has no token: from now on, its ID alone is not enough. Store the result.
 * @param {Urls} url
 * @param {string} playerId
 * @param {LanguageOption} [options]
 * @returns {Promise<Tokens>}
 */
export async function claimGuest(url, playerId, options) {
  // A guest can be claimed only once. With the same key, a retry gets the same tokens, even after a reload.
  const known = recall(playerId)
  const claimKey = known?.claimKey ?? randomId()
  remember(playerId, { ...known, claimKey })
  const tokens = tokensOf((await requestTokens(url, 'claim-guest', { playerId }, options?.language, claimKey)).auth)
  remember(playerId, tokens)
  return tokens
}

/**
 * Sends a request for tokens, and repeats it while its outcome is unknown.
 * @param {Urls} url
 * @param {string} route
 * @param {object} body
 * @param {string | undefined} language
 * @param {string} [key] The idempotency key.
 */
export async function requestTokens(url, route, body, language, key) {
  const headers = key ? { 'idempotency-key': key } : undefined
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await send(url, 'POST', `auth/${route}`, body, { language, headers, timeout: TOKENS_MS })
    } catch (error) {
      if (!isUnknown(error) || attempt === TOKENS_ATTEMPTS) throw error
      await pause(RETRY_MS)
    }
  }
}

/**
 * Renames a player.
 * @param {Urls} url
 * @param {{ playerId: string, name: string, token?: string }} player
 * @param {LanguageOption} [options]
 */
export async function rename(url, { playerId, name, token = recall(playerId)?.token }, options) {
  await send(url, 'PUT', 'auth/update-player-name', { playerId, name }, { language: options?.language, token })
}
