// Makes `uniqueId` of lodash and Underscore count within the match. Their own counter belongs to one rules process, so two
// nodes would give one battle the same id twice. build.js makes them call the global function of this name.

export const NEXT_ID = 'serverv2NextId'

/**
 * Runs the game's code with a match's counter, and returns its result and the last id.
 * @template T
 * @param {number} lastId
 * @param {() => T} run
 * @returns {[T, number]}
 */
export function withIds(lastId, run) {
  // The library has counted the ids that the game took while it was loaded.
  Reflect.set(globalThis, NEXT_ID, (/** @type {number} */ taken) => (lastId = Math.max(lastId, taken) + 1))
  try {
    return [run(), lastId]
  } finally {
    Reflect.set(globalThis, NEXT_ID, undefined)
  }
}
