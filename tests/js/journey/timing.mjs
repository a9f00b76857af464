// The time limits of the server under test, and how long the test waits for it.

/** Grace period for reconnecting to a battle. */
export const GRACE_MS = 3_000
/** Deadline for `ready`. */
export const READY_MS = 6_000
/** How long an absent session keeps its ticket, its private room and the battle that it watches. Not configurable. */
export const ABSENCE_MS = 60_000
/** Minimum grace period for the players of a node that has stopped. Not configurable. */
export const OUTAGE_GRACE_MS = 60_000
/** How long a wrong picture may last. It exceeds the 10 s for which the queue avoids a rematch. */
export const PATIENCE_MS = 15_000

const POLL_MIN_MS = 10
const POLL_MAX_MS = 150

/** @param {number} ms */
export const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

/**
 * Polls until `problem` returns nothing. The last poll starts after the deadline, so a stall of this process cannot
 * cause a failure by itself.
 *
 * @template T
 * @param {() => Promise<T | undefined>} problem
 * @param {number} ms
 * @returns {Promise<T | undefined>} the problem that remained
 */
export async function outlasting(problem, ms) {
  const deadline = performance.now() + ms
  for (let interval = POLL_MIN_MS; ; interval = Math.min(2 * interval, POLL_MAX_MS)) {
    const isLast = performance.now() > deadline
    const found = await problem()
    if (found === undefined || isLast) return found
    await pause(interval)
  }
}
