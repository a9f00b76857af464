// Limits how many suites run at once.

import { cpus } from 'node:os'

/** The sum of the weights of the suites that run at once. One unit is about one test with a cluster. */
export const CAPACITY = Number(process.env.TEST_THREADS || 6)
/** Further slots, which are taken only while the CPU is partly idle. */
export const EXTRA = process.env.TEST_THREADS ? 0 : 4
const IDLE_SHARE_MIN = 0.25
const SAMPLE_MS = 1_000

/** @typedef {{ weight: number, rank: number, resolve: (release: () => void) => void }} Request */

/** @param {number[]} numbers */
const sum = numbers => numbers.reduce((a, b) => a + b, 0)

/** A weighted semaphore. Requests are served by rank, the highest first, and then in order of arrival. */
export class Slots {
  #capacity
  /** @type {Request[]} */
  #running = []
  /** @type {Request[]} */
  #waiting = []

  /** @param {number} capacity */
  constructor(capacity) {
    this.#capacity = capacity
  }

  /**
   * Waits for free slots, and returns the function that releases them.
   * @param {number} weight At most the capacity.
   * @param {number} [rank]
   * @returns {Promise<() => void>}
   */
  take(weight, rank = weight) {
    return new Promise(resolve => {
      this.#waiting.push({ weight, rank, resolve })
      this.#waiting.sort((a, b) => b.rank - a.rank)
      this.#admitAll()
    })
  }

  /**
   * Admits one request, and returns whether there was one that fits.
   * @param {number} [extra] The number of slots that it may take beyond the capacity.
   */
  admit(extra = 0) {
    const [[first], limit] = [this.#waiting, this.#capacity + extra]
    const used = isCounted => sum(this.#running.map(it => it.weight).filter(isCounted))
    // A request may overtake the first one, unless that would then have to wait for a lighter suite to end.
    const isInTurn = it => it === first || used(weight => weight < first.weight) + it.weight + first.weight <= limit
    // Two heavy suites together would overload the host for minutes, however idle it is now.
    const isHeavy = weight => weight > this.#capacity / 2
    const fits = ({ weight }) => used(() => true) + weight <= limit && !(isHeavy(weight) && used(isHeavy) > 0)
    const request = this.#waiting.find(it => fits(it) && isInTurn(it))
    if (!request) return false
    this.#waiting = this.#waiting.filter(it => it !== request)
    this.#running.push(request)
    request.resolve(() => {
      this.#running = this.#running.filter(it => it !== request)
      this.#admitAll()
    })
    return true
  }

  #admitAll() {
    while (this.admit());
  }
}

/**
 * Calls `onIdle` after each second in which the CPU was partly idle. Returns the function that stops this.
 * @param {() => void} onIdle
 * @returns {() => void}
 */
export function whileIdle(onIdle) {
  const sample = () => {
    const times = cpus().map(cpu => cpu.times)
    return { idle: sum(times.map(it => it.idle)), all: sum(times.flatMap(Object.values)) }
  }
  let before = sample()
  const timer = setInterval(() => {
    const now = sample()
    if (now.idle - before.idle > IDLE_SHARE_MIN * (now.all - before.all)) onIdle()
    before = now
  }, SAMPLE_MS)
  return () => clearInterval(timer)
}
