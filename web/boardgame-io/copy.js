// Copies and saves a game's state without changing it.
//
// Games keep `undefined`, `NaN` and `Infinity` in G, and boardgame.io's own server preserves them in memory. A checkpoint
// has to preserve them too, or a node that loads it would play another game than the others.

/** Values in one copy. It keeps a move such as `G.cells[1e6] = 1` from making every later move slow. */
const VALUES_MAX = 50_000

/** Whether an object is fully described by its own properties. @param {object} object */
function isData(object) {
  const prototype = Object.getPrototypeOf(object)
  return prototype === Object.prototype || prototype === null || Object.getOwnPropertyNames(prototype).length === 1
}

/**
 * Returns a deep copy. Throws if the value contains something that a checkpoint cannot hold.
 * @template T
 * @param {T} root
 * @returns {T}
 */
export function copy(root) {
  let left = VALUES_MAX
  /** @param {any} value @param {string | number} key @returns {any} */
  function visit(value, key) {
    const type = typeof value
    if (type === 'function' || type === 'bigint' || type === 'symbol') throw new TypeError(`the state must be plain data, but "${key}" is a ${type}`)
    if (type !== 'object' || value === null) return value
    const keys = Array.isArray(value) ? null : Object.keys(value)
    if ((left -= (keys ?? value).length) < 0) throw new RangeError(`the state has more than ${VALUES_MAX} values`)
    if (keys === null) return Array.from(value, visit)
    if (!isData(value)) throw new TypeError(`the state must be plain data, but "${key}" is an instance of ${value.constructor?.name}`)
    /** @type {Record<string, unknown>} */
    const object = {}
    for (const name of keys) object[name] = visit(value[name], name)
    return object
  }
  return visit(root, 'state')
}

/** @typedef {{ state: any, special: [path: string[], value: string][] }} Saved */

/** Returns a state as JSON, and a list of the values that JSON lacks. @param {object} root @returns {Saved} */
export function save(root) {
  /** @type {Saved['special']} */
  const special = []
  /** @type {string[]} */
  const path = []
  /** @param {any} value @returns {any} */
  function visit(value) {
    if (typeof value === 'object' && value !== null) {
      const saved = /** @type {any} */ (Array.isArray(value) ? [] : {})
      for (const key of Object.keys(value)) {
        path.push(key)
        saved[key] = visit(value[key])
        path.pop()
      }
      return saved
    }
    const isMinusZero = Object.is(value, -0)
    if (value !== undefined && !isMinusZero && (typeof value !== 'number' || Number.isFinite(value))) return value
    special.push([[...path], isMinusZero ? '-0' : String(value)])
    return null
  }
  return { state: visit(root), special }
}

/** Undoes `save`. @param {Saved} saved */
export function load({ state, special }) {
  for (const [path, value] of special) {
    const parent = path.slice(0, -1).reduce((object, key) => object[key], state)
    parent[path[path.length - 1]] = value === 'undefined' ? undefined : Number(value)
  }
  return state
}
