// Keeps a game's state as text, which the interpreter copies, stores and loads much faster than a tree of objects.
//
// Games keep `undefined`, `NaN`, `Infinity` and dates in G, and boardgame.io's own server preserves them in memory. The text
// therefore lists them beside the JSON.

/** Values in one state. It keeps a move such as `G.cells[1e6] = 1` from making every later move slow. */
const VALUES_MAX = 50_000

/** @typedef {[path: (string | number)[], value: string]} Special A value that JSON lacks: `@TIME`, `#CLASS`, or `=N` for the Nth instance again. */

/** The prototypes whose instances a state may hold. @type {object[]} */
let prototypes = []
/** Their places in that list. @type {Map<object, number>} */
let classOf = new Map()
/** @type {((text: string) => void) | undefined} */
let reportLoss

/**
 * Makes a state keep each `Map`, `Set` and instance of these classes. Functions and other methods are then left out and
 * reported: a move that calls one fails, but most games never do, because their clients get only JSON.
 * @param {Function[]} classes
 * @param {(text: string) => void} report
 */
export function keepInstances(classes, report) {
  prototypes = [Map, Set, ...classes].map(it => it.prototype).filter(it => it && !(it instanceof Date))
  classOf = new Map(prototypes.map((it, at) => [it, at]))
  reportLoss = report
}

/** @param {string} text @param {boolean} isSilent Whether the game would go on with a wrong value. */
function lose(text, isSilent) {
  if (!reportLoss || isSilent) throw new TypeError(`the state must be plain data, but ${text}`)
  reportLoss(text)
}

/** Returns the members that a prototype adds to those of an object. @param {object | null} prototype @returns {[string, PropertyDescriptor][]} */
function membersOf(prototype) {
  if (prototype === null || prototype === Object.prototype) return []
  const own = Object.entries(Object.getOwnPropertyDescriptors(prototype)).filter(([name]) => name !== 'constructor')
  return [...own, ...membersOf(Object.getPrototypeOf(prototype))]
}

/** @param {any} instance */
const dataOf = instance => (instance instanceof Map || instance instanceof Set || Array.isArray(instance) ? [...instance] : { ...instance })

/** @param {any} prototype @param {any} data */
function instanceOf(prototype, data) {
  const Collection = /** @type {any[]} */ ([Map, Set]).find(it => prototype === it.prototype || prototype instanceof it)
  return Object.setPrototypeOf(Collection ? new Collection(data) : data, prototype)
}

/** Without a placeholder, a key whose value is `undefined` would lose its place among the others. @this {any} @param {string} key @param {unknown} value */
function storedValue(key, value) {
  const held = this[key]
  return typeof held === 'object' && held !== null && classOf.has(Object.getPrototypeOf(held)) ? dataOf(held) : (value ?? null)
}

/** Returns a value as text. Throws if it contains something that cannot be kept. @param {object} root @returns {string} */
export function pack(root) {
  let left = VALUES_MAX
  /** @type {Special[]} */
  const special = []
  /** @type {Special[0]} */
  const path = []
  /** @type {Map<object, { number: number, size: number }> | undefined} */
  let instances
  /** @param {number} values */
  function count(values) {
    if ((left -= values) < 0) throw new RangeError(`the state has more than ${VALUES_MAX} values`)
  }
  /** @param {any} object @param {object | null} prototype */
  function visitInstance(object, prototype) {
    if (object instanceof Date) return void special.push([[...path], `@${object.getTime()}`])
    const known = prototype === null ? undefined : classOf.get(prototype)
    if (known !== undefined) {
      instances ??= new Map()
      const [earlier, before] = [instances.get(object), left]
      // JSON repeats an instance in each of its places, so each counts.
      if (earlier) count(earlier.size)
      else visit(dataOf(object))
      if (!earlier) instances.set(object, { number: instances.size, size: before - left })
      return void special.push([[...path], earlier ? `=${earlier.number}` : `#${known}`])
    }
    const members = Array.isArray(object) ? [] : membersOf(prototype)
    if (members.length > 0) {
      const isSilent = members.some(([name, { get }]) => get || name === 'valueOf')
      lose(`"${path.at(-1)}" is an instance of ${object.constructor?.name}`, isSilent)
      // The paths of its members may not be those of its JSON.
      if (object.toJSON) return
    }
    visit(object)
  }
  /** @param {any} parent */
  function visit(parent) {
    const keys = Array.isArray(parent) ? null : Object.keys(parent)
    const { length } = keys ?? parent
    count(length)
    for (let at = 0; at < length; at++) {
      const key = keys === null ? at : keys[at]
      const value = parent[key]
      const type = typeof value
      if (type === 'string' || type === 'boolean' || value === null) continue
      if (type === 'number' && (value === 0 ? 1 / value > 0 : value - value === 0)) continue
      path.push(key)
      if (type === 'object') {
        const prototype = Object.getPrototypeOf(value)
        if (prototype === Object.prototype || prototype === Array.prototype) visit(value)
        else visitInstance(value, prototype)
      } else if (type === 'number' || type === 'undefined') special.push([[...path], value === 0 ? '-0' : String(value)])
      else lose(`"${key}" is a ${type}`, false)
      path.pop()
    }
  }
  visit(root)
  const needsReplacer = instances || special.some(([, value]) => value === 'undefined')
  return JSON.stringify([root, special], needsReplacer ? storedValue : undefined)
}

/** Returns a new copy of a packed value. @param {string} text @returns {any} */
export function unpack(text) {
  const [root, special] = /** @type {[any, Special[]]} */ (JSON.parse(text))
  /** @type {object[]} */
  const instances = []
  // An instance comes after all that it holds.
  for (const [path, value] of special) {
    const [parent, key] = [path.slice(0, -1).reduce((object, key) => object[key], root), path[path.length - 1]]
    const number = Number(value.slice(1))
    if (value[0] === '#') instances.push((parent[key] = instanceOf(prototypes[number], parent[key])))
    else if (value[0] === '=') parent[key] = instances[number]
    else parent[key] = value === 'undefined' ? undefined : value[0] === '@' ? new Date(number) : Number(value)
  }
  return root
}
