// Decides whether a move's arguments would tell other viewers, through the log, something that `playerView` hides.
//
// A board may read the arguments of any move, so they stay where the move has done nothing out of sight, or has only moved
// hidden values about while it did something in the open, as in playing a card and drawing the next.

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

/** @param {unknown} view @returns {(leaf: Leaf) => boolean} */
const isShownIn = view => leaf => leaf.path.reduce(memberOf, view) === leaf.value

/** Returns the values that one list has more often than another. @param {Leaf[]} leaves @param {Leaf[]} others */
function surplusOf(leaves, others) {
  const groups = Map.groupBy(others, it => it.value)
  return leaves.filter(({ value }) => !groups.get(value)?.pop()).map(it => it.value)
}

/**
 * @param {unknown[]} args
 * @param {Changes} changes What the move has done.
 * @param {() => unknown} viewBefore Of one viewer.
 * @param {() => unknown} viewAfter
 */
export function isSecretFrom(args, { lost, gained }, viewBefore, viewAfter) {
  const { false: hiddenNow = [], true: shownNow = [] } = Object.groupBy(gained, it => String(isShownIn(viewAfter())(it)))
  const paths = new Set(gained.map(it => String(it.path)))
  if (hiddenNow.length === 0 && lost.every(it => paths.has(String(it.path)))) return false
  const hiddenBefore = lost.filter(it => !isShownIn(viewBefore())(it))
  if (hiddenNow.length + hiddenBefore.length === 0) return false
  // An empty place is no value.
  if (surplusOf(hiddenNow, hiddenBefore).some(value => value !== null)) return true
  const given = changesOf([], args).gained.map(it => it.value)
  const isSeen = (/** @type {unknown} */ arg) => shownNow.some(({ path, value }) => value === arg || path.includes(String(arg)))
  if (given.every(isSeen)) return false
  const turnedUp = surplusOf(hiddenBefore, hiddenNow).filter(value => shownNow.some(it => it.value === value))
  return turnedUp.length === 0 || given.some(arg => typeof arg === 'string' && !isSeen(arg) && hiddenNow.some(it => it.value === arg))
}
