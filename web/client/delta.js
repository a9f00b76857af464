/** @import { StateDelta } from './protocol.js' */

/**
 * Applies a `stateDelta` and returns the new state, without mutating the old one. Supports the subset of the
 * jsondiffpatch format that the server sends: no text diffs and no array moves.
 * @template State
 * @param {State} old
 * @param {StateDelta} delta
 * @returns {State}
 */
export function patched(old, delta) {
  return changed(old, delta)
}

/**
 * @param {any} old
 * @param {any} delta
 * @returns {any}
 */
function changed(old, delta) {
  // [new], [old, new] or [old, 0, 0]
  if (Array.isArray(delta)) return delta.length === 3 ? undefined : delta[delta.length - 1]
  if (delta._t === 'a') return changedList(old, delta)
  // Unlike an object, a map takes any text as a key, also `__proto__`.
  const next = new Map(Object.entries(old ?? {}))
  for (const [key, change] of Object.entries(delta)) {
    const value = changed(next.get(key), change)
    // The server adds a member again to move it to the end.
    if (value === undefined || (Array.isArray(change) && change.length === 1)) next.delete(key)
    if (value !== undefined) next.set(key, value)
  }
  return Object.fromEntries(next)
}

/**
 * @param {any[]} old
 * @param {Record<string, any>} delta
 */
function changedList(old, { _t, ...delta }) {
  // `_1` is a place in the old list, `1` one in the new; entries come in the order of the latter.
  const list = old.filter((_, at) => !(`_${at}` in delta))
  for (const [key, change] of Object.entries(delta)) {
    if (key.startsWith('_')) continue
    const at = Number(key)
    if (Array.isArray(change) && change.length === 1) list.splice(at, 0, change[0])
    else list[at] = changed(list[at], change)
  }
  return list
}
