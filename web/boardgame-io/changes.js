// Lists the values by which two states differ.

import { dataOf, isCollection, isObject, memberOf } from './instances.js'

/** @typedef {{ path: string[], value: unknown }} Leaf A value that is no object. */
/** @typedef {{ lost: Leaf[], gained: Leaf[] }} Changes */

/** @param {any} value @returns {Record<string, unknown>} */
const membersOf = value => (isCollection(value) ? dataOf(value) : isObject(value) ? value : {})

/** Returns the leaves by which two values differ. @param {unknown} earlier @param {unknown} later @returns {Changes} */
export function changesOf(earlier, later) {
  /** @type {Changes} */
  const changes = { lost: [], gained: [] }
  /** @type {string[]} */
  const path = []
  /** Clients get neither `undefined` nor functions. @param {Leaf[]} list @param {unknown} value */
  const add = (list, value) =>
    isObject(value) || value === undefined || typeof value === 'function' || list.push({ path: [...path], value })
  /** @param {unknown} one @param {unknown} other */
  function compare(one, other) {
    add(changes.lost, one)
    add(changes.gained, other)
    const [these, those] = [membersOf(one), membersOf(other)]
    for (const key of [...Object.keys(these), ...Object.keys(those).filter(it => !Object.hasOwn(these, it))]) {
      const [before, after] = [memberOf(these, key), memberOf(those, key)]
      if (Object.is(before, after)) continue
      path.push(key)
      compare(before, after)
      path.pop()
    }
  }
  compare(earlier, later)
  return changes
}
