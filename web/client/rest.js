// Requests to the REST API, and the lookups that need no token.

/** @import { Leaderboard, LiveBattle, RatedBattle, Rating, RuleSet } from './resources.js' */

import { BattleError } from './error.js'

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
 * Sends a request, and resolves to the `data` of its response, or to the whole response if it has none.
 * @param {string} url
 * @param {string} path The path below `/api/v1/`.
 * @param {LanguageOption & { query?: Record<string, number | boolean | undefined>, init?: RequestInit }} options
 * @returns {Promise<any>}
 */
export async function request(url, path, { language = userLanguage(), query, init }) {
  const given = Object.entries({ ...query, lang: language }).filter(([, value]) => value !== undefined)
  const answer = await fetch(`${url.replace(/\/$/, '')}/api/v1/${path}?${new URLSearchParams(given)}`, init)
  const body = (await answer.json().catch(() => undefined)) ?? {}
  const { success, data = body, code, message, error } = body
  if (!success) throw new BattleError(path.replace(/^auth\//, ''), code ?? `HTTP ${answer.status}`, message ?? error)
  return data
}

/**
 * Like `request`, with a JSON body.
 * @param {string} url
 * @param {string} method
 * @param {string} path
 * @param {object} body
 * @param {LanguageOption & { token?: string, headers?: Record<string, string>, signal?: AbortSignal }} options
 */
export function send(url, method, path, body, { language, token, headers, signal }) {
  const all = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...headers }
  return request(url, path, { language, init: { method, headers: all, body: JSON.stringify(body), signal } })
}

/**
 * Lists the rule sets of the active pack. Pass the `id` of one to `join` or `createRoom`.
 * @param {string} url
 * @param {LanguageOption} [options]
 * @returns {Promise<RuleSet[]>}
 */
export async function ruleSets(url, { language } = {}) {
  return await request(url, 'rulesets', { language })
}

/**
 * Gets one rule set, with its rules as sentences.
 * @param {string} url
 * @param {string} id
 * @param {LanguageOption} [options]
 * @returns {Promise<RuleSet & { isEloEnabled: boolean, rules: string[] }>}
 */
export async function ruleSet(url, id, { language } = {}) {
  return await request(url, `rulesets/${encodeURIComponent(id)}`, { language })
}

/**
 * Lists a player's ratings, highest first: one for each rule set in which they have finished a battle from the queue.
 * @param {string} url
 * @param {string} playerId
 * @param {LanguageOption} [options]
 * @returns {Promise<Rating[]>}
 */
export async function ratings(url, playerId, { language } = {}) {
  return await request(url, `elo/player/${encodeURIComponent(playerId)}`, { language })
}

/**
 * Lists a player's latest rated battles in a rule set, newest first.
 * @param {string} url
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
 * @param {string} url
 * @param {string} ruleSetId
 * @param {LanguageOption & { limit?: number, offset?: number }} [options] `limit` is at most 100, and defaults to 50.
 * @returns {Promise<Leaderboard>}
 */
export async function leaderboard(url, ruleSetId, { language, limit, offset } = {}) {
  return await request(url, `elo/leaderboard/${encodeURIComponent(ruleSetId)}`, { language, query: { limit, offset } })
}

/**
 * Lists up to 100 running battles that anyone may `watch`.
 * @param {string} url
 * @param {LanguageOption} [options]
 * @returns {Promise<LiveBattle[]>}
 */
export async function liveBattles(url, { language } = {}) {
  return await request(url, 'live-battles', { language, query: { scripted: true } })
}
