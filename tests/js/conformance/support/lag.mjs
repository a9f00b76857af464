// Upper bounds on time that hold on a busy host too.

import { guest } from './players.mjs'
import { pause } from './socket.mjs'

const PROBE_MS = 200
/** What a test times takes the server a few steps, each of which can be delayed. */
const STEPS = 3

/**
 * Runs `work`, and meanwhile measures how late this process and the nodes are with small writes. `lag` is the sum of the
 * longest delays, which a test adds to its bound. On an idle host it is a few milliseconds.
 * @template T
 * @param {string[]} among
 * @param {() => Promise<T>} work
 * @returns {Promise<{ value: T, took: number, lag: number }>}
 */
export async function timed(among, work) {
  const began = performance.now()
  const delays = []
  let took
  const working = work().finally(() => (took = performance.now() - began))
  const probing = async () => {
    while (took === undefined) {
      const due = performance.now() + PROBE_MS
      await Promise.race([pause(PROBE_MS), working])
      if (performance.now() < due - 1 && took !== undefined) return
      await Promise.all(among.map(node => guest({ node })))
      delays.push(Math.max(performance.now() - due, 0))
    }
  }
  const [value] = await Promise.all([working, probing()])
  return { value, took, lag: delays.sort((a, b) => b - a).slice(0, STEPS).reduce((a, b) => a + b, 0) }
}
