// Keeps a game's state as text, which the interpreter copies, stores and loads much faster than a tree of objects.
//
// Games keep `undefined`, `NaN`, `Infinity` and dates in G, and boardgame.io's own server preserves them in memory. The text
// therefore lists them beside the JSON.

/** Values in one state. It keeps a move such as `G.cells[1e6] = 1` from making every later move slow. */
const VALUES_MAX = 50_000

/** @typedef {[path: (string | number)[], value: string]} Special A value that JSON lacks. */

/** @type {(text: string) => void} */
let onLoss = text => {
  throw new TypeError(`the state must be plain data, but ${text}`)
}

/** Makes `pack` leave out functions and methods, as a database does, and report them. @param {(text: string) => void} report */
export function tolerateLosses(report) {
  onLoss = report
}

/** Whether an object is fully described by its own properties. @param {object} object */
function isData(object) {
  const prototype = Object.getPrototypeOf(object)
  return prototype === Object.prototype || prototype === null || Object.getOwnPropertyNames(prototype).length === 1
}

/** Returns a value as text. Throws if it contains something that is not plain data. @param {object} root @returns {string} */
export function pack(root) {
  let left = VALUES_MAX
  /** @type {Special[]} */
  const special = []
  /** @type {Special[0]} */
  const path = []
  /** @param {any} parent */
  function visit(parent) {
    const keys = Array.isArray(parent) ? null : Object.keys(parent)
    const { length } = keys ?? parent
    if ((left -= length) < 0) throw new RangeError(`the state has more than ${VALUES_MAX} values`)
    if (keys !== null && !isData(parent)) {
      if (parent instanceof Date) return void special.push([[...path], `@${parent.getTime()}`])
      onLoss(`"${path.at(-1)}" is an instance of ${parent.constructor?.name}`)
      // The paths of its members may not be those of its JSON.
      if (parent.toJSON) return
    }
    for (let at = 0; at < length; at++) {
      const key = keys === null ? at : keys[at]
      const value = parent[key]
      const type = typeof value
      if (type === 'string' || type === 'boolean' || value === null) continue
      if (type === 'number' && (value === 0 ? 1 / value > 0 : value - value === 0)) continue
      path.push(key)
      if (type === 'object') visit(value)
      else if (type === 'number' || type === 'undefined') special.push([[...path], value === 0 ? '-0' : String(value)])
      else onLoss(`"${key}" is a ${type}`)
      path.pop()
    }
  }
  visit(root)
  // Without a placeholder, a key whose value is `undefined` would lose its place among the others.
  const hasUndefined = special.some(([, value]) => value === 'undefined')
  return JSON.stringify([root, special], hasUndefined ? (_key, value) => value ?? null : undefined)
}

/** Returns a new copy of a packed value. @param {string} text @returns {any} */
export function unpack(text) {
  const [root, special] = /** @type {[any, Special[]]} */ (JSON.parse(text))
  for (const [path, value] of special) {
    const parent = path.slice(0, -1).reduce((object, key) => object[key], root)
    parent[path[path.length - 1]] = value === 'undefined' ? undefined : value[0] === '@' ? new Date(Number(value.slice(1))) : Number(value)
  }
  return root
}
