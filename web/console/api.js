// Questions to the node that serves this page, and the token that they carry.

const KEY = 'serverv2-console-token'
/** A node that takes longer than this is as good as dead for whoever waits for its answer. */
const DEADLINE_MS = 8_000

/** What a header can carry. With anything else, a request fails as if the node were silent. */
const TOKEN = /^[!-~]{1,4096}$/

/** An answer that says no. */
export class Refusal extends Error {
  /** @param {number} status @param {string} code @param {string} message */
  constructor(status, code, message) {
    super(message)
    this.status = status
    this.code = code
  }
}

/** There is no answer: the node is dead or can't be reached, or a proxy speaks in its place. */
export class Silence extends Error {}

/** Takes the token out of the page's address, where it would be seen and kept. */
export function takeToken() {
  const found = /[#&]token=([^&]+)/.exec(location.hash)
  if (!found) return
  keepToken(found[1])
  history.replaceState(null, '', location.pathname + location.search)
}

/** The token lives as long as this tab. */
export const token = () => sessionStorage.getItem(KEY)
/** @param {string} text */
export const keepToken = text => sessionStorage.setItem(KEY, text)
export const forgetToken = () => sessionStorage.removeItem(KEY)

/** Refers to a player by id alone, because another player may have that id as their name. @param {string} id */
export const byId = id => `id:${id}`

/**
 * Asks, or with a `body` tells. Throws a `Refusal` or `Silence`.
 * @param {string} path below `api/v1/`
 * @param {{body?: unknown, signal?: AbortSignal}} [options]
 * @returns {Promise<any>}
 */
export async function ask(path, { body, signal } = {}) {
  if (!TOKEN.test(token() ?? '')) {
    throw new Refusal(401, 'TOKEN_INVALID', 'This is not a whole token. Copy the whole URL again: it has no “…” and no spaces.')
  }
  const deadline = AbortSignal.timeout(DEADLINE_MS)
  /** @type {RequestInit} */
  const request = {
    headers: { authorization: `Bearer ${token()}` },
    cache: 'no-store',
    signal: signal ? AbortSignal.any([signal, deadline]) : deadline,
  }
  if (body !== undefined) {
    request.method = 'POST'
    request.headers = { ...request.headers, 'content-type': 'application/json' }
    request.body = JSON.stringify(body)
  }
  let status = 0
  let answer
  try {
    const response = await fetch(`api/v1/${path}`, request)
    status = response.status
    answer = await response.json()
  } catch (error) {
    if (signal?.aborted) throw error
    const why = status
      ? `unexpected response, possibly from a proxy (HTTP ${status})`
      : deadline.aborted
        ? 'request timed out'
        : 'connection failed'
    throw new Silence(why)
  }
  if (status >= 400) throw new Refusal(status, answer.code ?? '', answer.message ?? `HTTP ${status}`)
  return answer
}
