// A stand-in for a rules process: a built game with globals of its own, whose random numbers and clock the caller sets.

/** @import { Engine } from './match.js' */

import { constants, createContext, Script } from 'node:vm'

/** @typedef {{ engine: Engine, game: any, parse: (json: string) => any, reset: (seed: number, now: number) => void }} Process */

/** Returns a generator of numbers from 0 to 1, Mulberry32. @param {number} seed */
export function generatorOf(seed) {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) | 0
    const mixed = Math.imul(state ^ (state >>> 15), state | 1)
    const word = mixed ^ (mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61))
    return ((word ^ (word >>> 14)) >>> 0) / 2 ** 32
  }
}

/** Runs inside the context, so that what it makes has that context's prototypes. @param {(seed: number) => () => number} generatorOf */
function installGlobals(generatorOf) {
  let [random, now] = [generatorOf(0), 0]
  const byte = () => Math.floor(random() * 256)
  /** @param {any} value @returns {any} */
  function clone(value, copies = new Map()) {
    if (typeof value !== 'object' || value === null || copies.has(value)) return copies.get(value) ?? value
    if (value instanceof Date || ArrayBuffer.isView(value)) return Reflect.construct(value.constructor, [value])
    if (value instanceof Map || value instanceof Set) return Reflect.construct(value.constructor, [clone([...value], copies)])
    const copy = Array.isArray(value) ? new Array(value.length) : {}
    copies.set(value, copy)
    for (const key of Object.keys(value)) Reflect.set(copy, key, clone(value[key], copies))
    return copy
  }
  Math.random = () => random()
  Date.now = () => now
  Object.assign(globalThis, {
    Date: new Proxy(Date, { construct: (own, args, made) => Reflect.construct(own, args.length > 0 ? args : [now], made) }),
    console: new Proxy({}, { get: () => () => {} }),
    performance: { now: () => now },
    structuredClone: (/** @type {unknown} */ value) => clone(value),
    crypto: {
      getRandomValues: (/** @type {Uint8Array} */ array) => (array.set(array.map(byte)), array),
      randomUUID: () => '00000000-0000-4000-8000-000000000000'.replace(/0/g, () => (byte() % 16).toString(16)),
    },
  })
  Object.defineProperty(globalThis, 'Date', { enumerable: false })
  return {
    parse: JSON.parse,
    reset: (/** @type {number} */ seed, /** @type {number} */ time) => ([random, now] = [generatorOf(seed), time]),
  }
}

const GLOBALS = new Script(`(${installGlobals})(${generatorOf})`)

/** @param {Script} script @param {string} seed That of boardgame.io's `random`, unless the game has its own. @returns {Process} */
export function load(script, seed) {
  /** @type {any} */
  let inspected
  const module = { exports: {} }
  const serverv2Inspect = (/** @type {unknown} */ it) => void (inspected = it)
  const context = Object.assign(createContext(constants.DONT_CONTEXTIFY), {
    module,
    exports: module.exports,
    TextEncoder,
    TextDecoder,
    serverv2Inspect,
  })
  const controls = GLOBALS.runInContext(context)
  script.runInContext(context)
  inspected.engine.game.seed ??= seed
  return { ...inspected, ...controls }
}
