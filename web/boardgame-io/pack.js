// Keeps a game's state as text, which the interpreter copies, stores and loads much faster than a tree of objects.
//
// Games keep `undefined`, `NaN`, `Infinity` and dates in G, and boardgame.io's own server preserves them in memory. The text
// therefore lists them beside the JSON.

import { constantOf, numbering, revertConstants, setConstants } from './constants.js'
import { dataOf, instanceOf, isWhole } from './instances.js'

/** Values in one state. It keeps a move such as `G.cells[1e6] = 1` from making every later move slow. */
const VALUES_MAX = 50_000

/** @typedef {[path: (string | number)[], value: string]} Special A value that JSON lacks: `@TIME`, `#CLASS`, `=N` for the Nth of those again, or `!N` for a constant. */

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
 * @param {object[]} made The instances that the game has made while it loaded.
 * @param {(text: string) => void} report
 */
export function keepInstances(classes, made, report) {
  prototypes = [Object, Array, Map, Set, ...classes].map(it => it.prototype).filter(it => it && !(it instanceof Date))
  classOf = new Map(prototypes.map((it, at) => [it, at]))
  setConstants(made, prototype => classOf.has(prototype))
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

/** Returns a value as text. Throws if it contains something that cannot be kept. @param {object} root @returns {string} */
export function pack(root) {
  let left = VALUES_MAX
  /** @type {Special[]} */
  const special = []
  /** @type {Special[0]} */
  const path = []
  /** @type {Map<object, { number: number, size: number }> | undefined} */
  let instances
  /** The instances on the path. A move changes what they hold in place, so its identity matters too. @type {object[]} */
  const holders = []
  /** @type {ReturnType<typeof numbering> | undefined} */
  let numberOf
  /** @param {number} values */
  function count(values) {
    if ((left -= values) < 0) throw new RangeError(`the state has more than ${VALUES_MAX} values`)
  }
  /** Returns how to restore an instance, or an object inside one. @param {object} object @param {number} known */
  function visitKept(object, known) {
    instances ??= new Map()
    numberOf ??= numbering()
    const [earlier, constant, before] = [instances.get(object), numberOf(object), left]
    if (constant !== undefined) return `!${constant}`
    // JSON repeats an object in each of its places, so each counts.
    if (earlier) return count(earlier.size) ?? `=${earlier.number}`
    if (holders.includes(object)) lose(`"${path.at(-1)}" contains itself`, true)
    if (!isWhole(object)) lose(`"${path.at(-1)}" has a getter of its own, or a field that JSON leaves out`, true)
    holders.push(object)
    visit(dataOf(object))
    holders.pop()
    instances.set(object, { number: instances.size, size: before - left })
    return `#${known}`
  }
  /** @param {any} object @param {object | null} prototype */
  function visitInstance(object, prototype) {
    if (object instanceof Date) return void special.push([[...path], `@${object.getTime()}`])
    const known = prototype === null ? undefined : classOf.get(prototype)
    if (known !== undefined) return void special.push([[...path], visitKept(object, known)])
    const lost = Array.isArray(object) ? [] : membersOf(prototype)
    if (lost.length > 0) {
      const isSilent = lost.some(([name, { get }]) => get || name === 'valueOf')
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
        if (holders.length === 0 && (prototype === Object.prototype || prototype === Array.prototype)) visit(value)
        else visitInstance(value, prototype)
      } else if (type === 'number' || type === 'undefined') special.push([[...path], value === 0 ? '-0' : String(value)])
      else lose(`"${key}" is a ${type}`, false)
      path.pop()
    }
  }
  /** Without a placeholder, a key whose value is `undefined` would lose its place among the others. @this {any} @param {string} key @param {unknown} value */
  function storedValue(key, value) {
    const held = this[key]
    if (typeof held !== 'object' || held === null || !classOf.has(Object.getPrototypeOf(held))) return value ?? null
    return numberOf?.(held) === undefined ? dataOf(held) : null
  }
  visit(root)
  const needsReplacer = instances || special.some(([, value]) => value === 'undefined')
  return JSON.stringify([root, special], needsReplacer ? storedValue : undefined)
}

/** Returns a new copy of a packed value. It reverts the constants, so first pack what the game has changed. @param {string} text @returns {any} */
export function unpack(text) {
  const [root, special] = /** @type {[any, Special[]]} */ (JSON.parse(text))
  /** @type {object[]} */
  const instances = []
  /** @type {object[]} */
  const constants = []
  // An instance comes after all that it holds.
  for (const [path, value] of special) {
    const [parent, key] = [path.slice(0, -1).reduce((object, key) => object[key], root), path[path.length - 1]]
    const number = Number(value.slice(1))
    if (value[0] === '#') instances.push((parent[key] = instanceOf(prototypes[number], parent[key])))
    else if (value[0] === '=') parent[key] = instances[number]
    else if (value[0] === '!') constants.push((parent[key] = constantOf(number)))
    else parent[key] = value === 'undefined' ? undefined : value[0] === '@' ? new Date(number) : Number(value)
  }
  revertConstants(constants)
  return root
}

/** Returns a copy of a value. @param {unknown} value */
export const copyOf = value => unpack(pack({ G: value })).G
