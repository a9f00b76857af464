// The instances that a game makes while it loads, such as the members of an enumeration. Games compare them by identity, so
// a state refers to them by number.
//
// All matches of a process share them. So a match that changes one stores a copy of it, and the change is then reverted.

import { fill, isWhole, partsOf } from './instances.js'

/** @typedef {{ parts: unknown[], holders: object[] }} First What an object held after loading, and what held it. */

/** @type {object[]} */
let constants = []
/** Their places in that list. @type {Map<object, number>} */
let numbers = new Map()
/** The constants, and all that they hold. @type {Map<object, First>} */
const firsts = new Map()
/** The constants that a state has held since the last revert. @type {Set<object>} */
const used = new Set()

/** @param {unknown} value @returns {value is object} */
const isObject = value => typeof value === 'object' && value !== null
/** @param {object} object */
const firstOf = object => /** @type {First} */ (firsts.get(object))

/** Adds all that holds these objects, directly or not. @param {Set<object>} objects */
function withHolders(objects) {
  for (const object of objects) for (const holder of firstOf(object).holders) objects.add(holder)
  return objects
}

/** @param {object[]} instances In an order that is the same in each process. @param {(prototype: any) => boolean} isKnown */
export function setConstants(instances, isKnown) {
  /** A change of these would go unnoticed. @type {Set<object>} */
  const opaque = new Set()
  for (const instance of instances) firsts.set(instance, { parts: [], holders: [] })
  for (const [object, first] of firsts) {
    const prototype = Object.getPrototypeOf(object)
    if ((isKnown(prototype) || prototype === null) && isWhole(object)) first.parts = partsOf(object)
    else if (!(object instanceof RegExp)) opaque.add(object)
    for (const part of first.parts.filter(isObject)) {
      if (!firsts.has(part)) firsts.set(part, { parts: [], holders: [] })
      firstOf(part).holders.push(object)
    }
  }
  withHolders(opaque)
  constants = instances.filter(it => !opaque.has(it))
  numbers = new Map(constants.map((it, number) => [it, number]))
}

/** Returns the changed objects among these and all that they hold. @param {Iterable<object>} roots @param {Set<object>} seen These are skipped. */
function changedIn(roots, seen = new Set()) {
  const queue = [...roots]
  const changed = []
  for (const object of queue) {
    if (seen.has(object)) continue
    seen.add(object)
    const [now, { parts }] = [partsOf(object), firstOf(object)]
    if (now.length !== parts.length || now.some((part, at) => !Object.is(part, parts[at]))) changed.push(object)
    for (const part of parts) if (isObject(part)) queue.push(part)
  }
  return changed
}

/** Returns a function that gives the number of an unchanged constant. It is valid until the game runs again. @returns {(object: object) => number | undefined} */
export function numbering() {
  const [seen, changed] = [new Set(), new Set()]
  return object => {
    if (!numbers.has(object)) return undefined
    used.add(object)
    for (const holder of withHolders(new Set(changedIn([object], seen)))) changed.add(holder)
    return changed.has(object) ? undefined : numbers.get(object)
  }
}

/** Whether the game has changed a constant of a state. */
export const hasChangedConstants = () => used.size > 0 && changedIn(used).length > 0

/** @param {object} object */
function revert(object) {
  const first = firstOf(object)
  if (!Object.isFrozen(object) || numbers.has(object)) return fill(object, first.parts)
  // The reducer has frozen it, because a move has put it into G by itself.
  const other = object instanceof Map ? new Map() : object instanceof Set ? new Set() : Array.isArray(object) ? [] : {}
  fill(other, first.parts)
  firsts.set(other, first).delete(object)
  const replaced = (/** @type {any} */ it) => (it === object ? other : it)
  for (const part of first.parts.filter(isObject)) firstOf(part).holders = firstOf(part).holders.map(replaced)
  for (const holder of first.holders) firstOf(holder).parts = firstOf(holder).parts.map(replaced)
  for (const holder of first.holders) if (firsts.has(holder)) revert(holder)
}

/** Reverts the changes to the constants of earlier states, and to those of the next one. @param {object[]} next */
export function revertConstants(next = []) {
  if (used.size + next.length === 0) return
  for (const object of changedIn([...used, ...next])) if (firsts.has(object)) revert(object)
  used.clear()
  for (const object of next) used.add(object)
}

/** @param {number} number */
export const constantOf = number => constants[number]
