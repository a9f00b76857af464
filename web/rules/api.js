// Questions to the server, and what it is told.

/** The server keeps a question for 25 s when there is nothing new. */
const DEADLINE_MS = 35_000

/** The directories of the packs that have rules, and the one that `?game=` names. */
export const games = { names: /** @type {string[]} */ ([]), at: 0 }

/** Finds the pack that the page is about. An unknown name gets the first one. */
export async function findGame() {
  games.names = /** @type {any} */ (await ask('games').catch(() => []))
  games.at = Math.max(games.names.indexOf(new URLSearchParams(location.search).get('game') ?? ''), 0)
}

/** The server says no; its message is for people. */
export class Refusal extends Error {}

/**
 * Asks, or with a `body` tells. Throws a `Refusal`, or another error when there is no answer.
 * @param {string} path below `api/`
 * @param {{body?: unknown, signal?: AbortSignal}} [options]
 * @returns {Promise<import('./types.js').Scene>} for a `moment` only its Sight, and for a `look-fault` only its `fault`
 */
export async function ask(path, { body, signal } = {}) {
  const deadline = AbortSignal.timeout(DEADLINE_MS)
  /** @type {RequestInit} */
  const request = { cache: 'no-store', signal: signal ? AbortSignal.any([signal, deadline]) : deadline }
  if (body !== undefined)
    Object.assign(request, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })
  let status = 0
  let answer
  try {
    const response = await fetch(games.at ? `api/${games.at}/${path}` : `api/${path}`, request)
    status = response.status
    answer = await response.json()
  } catch {
    throw new Error(
      status
        ? `Unexpected response, possibly from a proxy (HTTP ${status}).`
        : deadline.aborted
          ? 'The request timed out.'
          : 'The connection failed.',
    )
  }
  if (status >= 400) throw new Refusal(answer.error ?? `The server returned HTTP ${status}.`)
  return answer
}
