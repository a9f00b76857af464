// Requests to the REST API, and the lookups that need no token.

/** @import { Game, Leaderboard, LiveBattle, RatedBattle, Rating, RuleSet } from './resources.js' */

import { BattleError } from './error.js'
import { nodesOf, noteOutcome } from './nodes.js'
import { ignore } from './util.js'

/** How long a node has to answer, if there is another one to try. */
const ANSWER_MS = 10_000
/** The statuses of a node that is starting or cut off, and of a proxy without a node. */
const NOT_SERVED = [502, 503, 504]

/** @typedef {string | string[]} Urls The server's URL, including any path prefix, or the URLs of its nodes. */

/**
 * @typedef {object} LanguageOption
 * @property {string} [language] A language tag for the server's texts and guest names: Chinese for `zh`, and otherwise
 *   English. Defaults to the user's language.
 */

/** @typedef {LanguageOption & { game?: string }} GameOptions Without `game`, the server's default game is meant. */

/** Returns the language of the browser or the process. */
export const userLanguage = () => globalThis.navigator?.language ?? new Intl.DateTimeFormat().resolvedOptions().locale

/**
 * Runs a request with a signal that aborts it after this time.
 * @template Result
 * @param {number} ms
 * @param {(signal: AbortSignal) => Promise<Result>} send
 */
export async function withTimeout(ms, send) {
  const controller = new AbortController()
  const timer = setTimeout(() => controller.abort(), ms)
  try {
    return await send(controller.signal)
  } finally {
    clearTimeout(timer)
  }
}

/**
 * Sends a request, and resolves to the `data` of its response, or to the whole response if it has none. If a node cannot
 * serve it, the next one gets it.
 * @param {Urls} url
 * @param {string} path The path below `/api/v1/`.
 * @param {GameOptions & { query?: Record<string, number | boolean | undefined>, init?: RequestInit, timeout?: number }} options
 *   `timeout` is for each node. Without it, the last one can take any time.
 * @returns {Promise<any>}
 */
export async function request(url, path, { language = userLanguage(), game, query, init, timeout }) {
  const given = Object.entries({ ...query, ...(game && { game }), lang: language }).filter(([, value]) => value !== undefined)
  const [nodes, what] = [nodesOf(url), path.replace(/^auth\//, '')]
  /** @type {BattleError | undefined} */
  let refusal
  let cause
  for (const [at, node] of nodes.entries()) {
    const attempt = async (/** @type {AbortSignal | undefined} */ signal) => {
      const answer = await fetch(`${node}/api/v1/${path}?${new URLSearchParams(given)}`, { ...init, signal })
      return { status: answer.status, body: (await answer.json().catch(ignore)) ?? {} }
    }
    const ms = timeout ?? (at < nodes.length - 1 ? ANSWER_MS : undefined)
    const answer = await (ms ? withTimeout(ms, attempt) : attempt(undefined)).catch(error => void (cause = error))
    const hasServed = answer !== undefined && !NOT_SERVED.includes(answer.status) && !(answer.status === 200 && !answer.body.success)
    noteOutcome(node, hasServed)
    if (!answer) continue
    const { success, data = answer.body, code, message, error } = answer.body
    if (success) return data
    refusal = new BattleError(what, code ?? `HTTP ${answer.status}`, message ?? error)
    if (hasServed) break
  }
  throw refusal ?? Object.assign(new BattleError(what, 'UNREACHABLE', 'The server cannot be reached.'), { cause })
}

/**
 * Like `request`, with a JSON body.
 * @param {Urls} url
 * @param {string} method
 * @param {string} path
 * @param {object} body
 * @param {GameOptions & { token?: string, headers?: Record<string, string>, timeout?: number }} options
 */
export function send(url, method, path, body, { language, game, token, headers, timeout }) {
  const all = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...headers }
  return request(url, path, { language, game, timeout, init: { method, headers: all, body: JSON.stringify(body) } })
}

/**
 * Lists the server's games. Pass the `id` of one as the option `game`.
 * @param {Urls} url
 * @param {LanguageOption} [options]
 * @returns {Promise<Game[]>}
 */
export async function games(url, { language } = {}) {
  return await request(url, 'games', { language })
}

/**
 * Lists a game's rule sets. Pass the `id` of one to `join` or `createRoom`.
 * @param {Urls} url
 * @param {GameOptions} [options]
 * @returns {Promise<RuleSet[]>}
 */
export async function ruleSets(url, { language, game } = {}) {
  return await request(url, 'rulesets', { language, game })
}

/**
 * Gets one rule set, with its rules as sentences.
 * @param {Urls} url
 * @param {string} id
 * @param {GameOptions} [options]
 * @returns {Promise<RuleSet & { isEloEnabled: boolean, rules: string[] }>}
 */
export async function ruleSet(url, id, { language, game } = {}) {
  return await request(url, `rulesets/${encodeURIComponent(id)}`, { language, game })
}

/**
 * Lists a player's ratings, highest first: one for each rule set in which they have finished a battle from the queue.
 * @param {Urls} url
 * @param {string} playerId
 * @param {GameOptions} [options]
 * @returns {Promise<Rating[]>}
 */
export async function ratings(url, playerId, { language, game } = {}) {
  return await request(url, `elo/player/${encodeURIComponent(playerId)}`, { language, game })
}

/**
 * Lists a player's latest rated battles in a rule set, newest first.
 * @param {Urls} url
 * @param {string} playerId
 * @param {string} ruleSetId
 * @param {GameOptions & { limit?: number, token?: string }} [options] `limit` is at most 100, and defaults to 20.
 *   Without the player's `token`, an unlisted battle has no `battle_id`.
 * @returns {Promise<RatedBattle[]>}
 */
export async function ratingHistory(url, playerId, ruleSetId, { language, game, limit, token } = {}) {
  const path = `elo/player/${encodeURIComponent(playerId)}/${encodeURIComponent(ruleSetId)}/history`
  return await request(url, path, {
    language,
    game,
    query: { limit },
    init: token ? { headers: { authorization: `Bearer ${token}` } } : undefined,
  })
}

/**
 * Gets a page of a rule set's leaderboard.
 * @param {Urls} url
 * @param {string} ruleSetId
 * @param {GameOptions & { limit?: number, offset?: number }} [options] `limit` is at most 100, and defaults to 50.
 * @returns {Promise<Leaderboard>}
 */
export async function leaderboard(url, ruleSetId, { language, game, limit, offset } = {}) {
  return await request(url, `elo/leaderboard/${encodeURIComponent(ruleSetId)}`, { language, game, query: { limit, offset } })
}

/**
 * Lists up to 100 running battles that anyone may `watch`.
 * @param {Urls} url
 * @param {GameOptions} [options]
 * @returns {Promise<LiveBattle[]>}
 */
export async function liveBattles(url, { language, game } = {}) {
  return await request(url, 'live-battles', { language, game, query: { scripted: true } })
}
