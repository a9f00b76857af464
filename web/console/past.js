// The last 24 hours as the serving node has seen them, asked for once and then only continued.

import { ask } from './api.js'

/** @type {import('./types.js').Past} */
export const past = { everyMs: 10_000, samples: [], events: [] }
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const SHORTEST_MS = 5 * 60_000
let askedAt = 0

/** Asks for what is new, if there can be something. @param {AbortSignal} signal */
export async function follow(signal) {
  if (Date.now() - askedAt < past.everyMs / 2) return
  const last = past.samples.at(-1)?.at ?? 0
  /** @type {import('./types.js').Past} */
  const answer = await ask(last ? `history?since=${last}` : 'history', { signal })
  askedAt = Date.now()
  past.everyMs = answer.everyMs
  past.samples = joined(past.samples, answer.samples, sample => sample.at)
  past.events = joined(past.events, answer.events, event => Date.parse(event.at))
}

/** Where plots of so many hours begin: not long before the first sample, or a young node would have none. @param {number} to @param {number} hours */
export const start = (to, hours) => Math.max(to - hours * HOUR_MS, Math.min(past.samples[0]?.at ?? to, to - SHORTEST_MS))

export function forgetPast() {
  askedAt = 0
  past.samples = []
  past.events = []
}

/**
 * What was known, up to where the answer begins, and the answer.
 * @template T
 * @param {T[]} known
 * @param {T[]} answer
 * @param {(row: T) => number} at
 */
function joined(known, answer, at) {
  if (answer.length === 0) return known
  const from = at(answer[0])
  const oldest = at(answer[answer.length - 1]) - DAY_MS
  return [...known.filter(row => at(row) < from && at(row) > oldest), ...answer]
}
