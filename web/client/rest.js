// Requests to the REST API, and the lookups that need no token.

/** @import { Leaderboard, LiveBattle, RatedBattle, Rating, RuleSet } from './resources.js' */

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
 * @param {LanguageOption & { query?: Record<string, number | boolean | undefined>, init?: RequestInit, timeout?: number }} options
 *   `timeout` is for each node. Without it, the last one can take any time.
 * @returns {Promise<any>}
 */
export async function request(url, path, { language = userLanguage(), query, init, timeout }) {
  const given = Object.entries({ ...query, lang: language }).filter(([, value]) => value !== undefined)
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
 * @param {LanguageOption & { token?: string, headers?: Record<string, string>, timeout?: number }} options
 */
export function send(url, method, path, body, { language, token, headers, timeout }) {
  const all = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...headers }
  return request(url, path, { language, timeout, init: { method, headers: all, body: JSON.stringify(body) } })
}

/**
 * Lists the rule sets of the active pack. Pass the `id` of one to `join` or `createRoom`.
 * @param {Urls} url
 * @param {LanguageOption} [options]
 * @returns {Promise<RuleSet[]>}
 */
export async function ruleSets(url, { language } = {}) {
  return await request(url, 'rulesets', { language })
}

/**
 * Gets one rule set, with its rules as sentences.
 * @param {Urls} url
 * @param {string} id
 * @param {LanguageOption} [options]
 * @returns {Promise<RuleSet & { isEloEnabled: boolean, rules: string[] }>}
 */
export async function ruleSet(url, id, { language } = {}) {
  return await request(url, `rulesets/${encodeURIComponent(id)}`, { language })
}

/**
 * Lists a player's ratings, highest first: one for each rule set in which they have finished a battle from the queue.
 * @param {Urls} url
 * @param {string} playerId
 * @param {LanguageOption} [options]
 * @returns {Promise<Rating[]>}
 */
export async function ratings(url, playerId, { language } = {}) {
  return await request(url, `elo/player/${encodeURIComponent(playerId)}`, { language })
}

/**
 * Lists a player's latest rated battles in a rule set, newest first.
 * @param {Urls} url
 * @param {string} playerId
 * @param {string} ruleSetId
 * @param {LanguageOption & { limit?: number, token?: string }} [options] `limit` is at most 100, and defaults to 20.
 *   Without the player's `token`, an unlisted battle has no `battle_id`.
 * @returns {Promise<RatedBattle[]>}
 */
export async function ratingHistory(url, playerId, ruleSetId, { language, limit, token } = {}) {
  const path = `elo/player/${encodeURIComponent(playerId)}/${encodeURIComponent(ruleSetId)}/history`
  return await request(url, path, {
    language,
    query: { limit },
    init: token ? { headers: { authorization: `Bearer ${token}` } } : undefined,
  })
}

/**
 * Gets a page of a rule set's leaderboard.
 * @param {Urls} url
 * @param {string} ruleSetId
 * @param {LanguageOption & { limit?: number, offset?: number }} [options] `limit` is at most 100, and defaults to 50.
 * @returns {Promise<Leaderboard>}
 */
export async function leaderboard(url, ruleSetId, { language, limit, offset } = {}) {
  return await request(url, `elo/leaderboard/${encodeURIComponent(ruleSetId)}`, { language, query: { limit, offset } })
}

/**
 * Lists up to 100 running battles that anyone may `watch`.
 * @param {Urls} url
 * @param {LanguageOption} [options]
 * @returns {Promise<LiveBattle[]>}
 */
export async function liveBattles(url, { language } = {}) {
  return await request(url, 'live-battles', { language, query: { scripted: true } })
}
