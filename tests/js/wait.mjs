// Waiting for a named condition. The deadline only ends a test that hangs, so it is long enough for a busy host.

import { setTimeout as pause } from 'node:timers/promises'

export const DEADLINE_MS = 120_000
const POLL_MIN_MS = 10
const POLL_MAX_MS = 200

/**
 * Returns the promise's value, or fails with its name.
 * @template T
 * @param {string} what
 * @param {Promise<T>} promise
 * @returns {Promise<T>}
 */
export async function within(what, promise, ms = DEADLINE_MS) {
  let timer
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no ${what} within ${ms} ms`)), ms)
  })
  return await Promise.race([promise, late]).finally(() => clearTimeout(timer))
}

/**
 * Polls until `find` returns a truthy value, and returns that. An exception ends the wait.
 * @template T
 * @param {string | (() => string)} what A function is called on failure, so that it can describe the last state.
 * @param {() => T | Promise<T>} find
 * @returns {Promise<T>}
 */
export async function until(what, find, ms = DEADLINE_MS) {
  const deadline = performance.now() + ms
  for (let interval = POLL_MIN_MS; ; interval = Math.min(1.5 * interval, POLL_MAX_MS)) {
    // The last poll starts after the deadline, so a stall of this process cannot cause a failure by itself.
    const isLast = performance.now() > deadline
    const found = await within('end of a poll', Promise.resolve(find()), Math.max(ms, DEADLINE_MS))
    if (found) return found
    if (isLast) throw new Error(`timed out waiting for ${typeof what === 'string' ? what : what()}`)
    await pause(interval)
  }
}

/**
 * Like `until`, but an exception counts as "not yet".
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} find
 * @returns {Promise<T>}
 */
export function eventually(what, find, ms = 2 * DEADLINE_MS) {
  let last = ''
  const attempt = async () => await find()
  return until(() => `${what}${last}`, () => attempt().catch(error => void (last = `: ${error.message}`)), ms)
}
