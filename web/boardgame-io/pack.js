// Keeps a game's state as text, which the interpreter copies, stores and loads much faster than a tree of objects.
//
// boardgame.io's own server keeps a state in memory, with all that JSON lacks. The text therefore lists those values beside
// the JSON. What it cannot restore is refused.

/** @import { Edit } from './module-data.js' */

import { arrayOf, dataOf, instanceOf, isDense, isObject, isWhole } from './instances.js'
import { applyEdits, currentEdits, nameAt, numberOf, prototypes, valueAt } from './module-data.js'

/** Values in one state. It keeps a move such as `G.cells[1e6] = 1` from making every later move slow. */
const VALUES_MAX = 50_000

/**
 * @typedef {[path: (string | number)[], code: string]} Special A value that JSON lacks. It follows all that it holds.
 * The code is `undefined`, a number, `nBIGINT`, `@TIME`, `&N` for module data, `?NAME` for what could not be stored in a
 * variable, `[` for an array with holes or named members, `#CLASS`, `+` for a shared object, or `=N` for the Nth `#` or `+`.
 */

/** @param {string} reason */
const unstorable = reason => new TypeError(`the state cannot be stored, because ${reason}`)

/** Whether a prototype adds members to those of an object. @param {object | null} prototype @returns {boolean} */
const hasMembers = prototype =>
  prototype !== Object.prototype &&
  (prototype === null || Reflect.ownKeys(prototype).some(key => key !== 'constructor') || hasMembers(Object.getPrototypeOf(prototype)))

/**
 * Returns JSON's part of a value, and the rest.
 * @param {object} root
 * @param {() => Edit[]} editsOf
 * @param {boolean} isOutside Whether the root is no part of G.
 * @param {Set<object>} shared The plain objects that it has in several places. If this finds more, it begins again.
 * @returns {[unknown, Special[]]}
 */
function encode(root, editsOf, isOutside = false, shared = new Set()) {
  const [sharedBefore, wasOutside] = [shared.size, isOutside]
  let left = VALUES_MAX
  let numbered = 0
  /** @type {Special[]} */
  const special = []
  /** @type {Special[0]} */
  const path = []
  /** The objects so far. One on the path has `null`, and one without a number its size. @type {Map<object, { number: number, size: number } | number | null>} */
  const seen = new Map()
  /** @type {Edit[]} */
  let edits = []
  /** @param {number} values */
  function count(values) {
    if ((left -= values) >= 0) return
    const edit = path[0] === 'edits' && edits[Number(path[1])]
    const cause = edit ? `, with what the match has put in ${nameAt(edit[0])}. If that is a cache, fill it as the game loads` : ''
    throw new RangeError(`the state has more than ${VALUES_MAX} values${cause}`)
  }
  /** Returns the placeholder, without which a key would lose its place among the others. @param {string} code */
  function note(code) {
    special.push([[...path], code])
    return null
  }
  /** Returns an object itself, or a copy with placeholders. @param {any} parent @returns {any} */
  function members(parent) {
    const isArray = Array.isArray(parent)
    if (isArray && (parent.length > left || !isDense(parent))) {
      count(parent.length)
      const data = members({ ...parent, length: parent.length })
      return note('[') ?? data
    }
    const keys = isArray ? null : Object.keys(parent)
    const { length } = keys ?? parent
    count(length)
    let copy = parent
    for (let at = 0; at < length; at++) {
      const key = keys === null ? at : keys[at]
      const value = parent[key]
      const type = typeof value
      if (type === 'string' || type === 'boolean' || value === null) continue
      if (type === 'number' && (value === 0 ? 1 / value > 0 : value - value === 0)) continue
      path.push(key)
      const stored = type === 'object' && !isOutside ? object(value) : other(value)
      path.pop()
      if (stored === value) continue
      if (copy === parent) copy = dataOf(parent)
      copy[key] = stored
    }
    return copy
  }
  /** @param {any} value */
  function other(value) {
    const type = typeof value
    if (type === 'number' || type === 'undefined') return note(value === 0 ? '-0' : String(value))
    if (type === 'bigint') return note(`n${value}`)
    const number = numberOf(value, isOutside)
    if (number !== undefined) return note(`&${number}`)
    // Games leave a move's `G` or `ctx` in a variable, and never read it again.
    if (edits.length > 0 && path.length === 4 && !textOf(value)) return note(`?${nameAt(edits[Number(path[1])][0])}`)
    if (isObject(value)) return object(value)
    throw unstorable(`"${path.at(-1)}" is a ${type} that was not made while the game loaded. Define it at the top level of a file`)
  }
  /** @param {any} value */
  function object(value) {
    const number = numberOf(value)
    if (number !== undefined) return note(`&${number}`)
    const earlier = seen.get(value)
    if (earlier === null) throw unstorable(`"${path.at(-1)}" contains itself`)
    if (earlier !== undefined) {
      // A view's JSON repeats an object in each of its places, so each counts.
      count(typeof earlier === 'number' ? earlier : earlier.size)
      if (typeof earlier === 'number') shared.add(value)
      return typeof earlier === 'number' ? null : note(`=${earlier.number}`)
    }
    seen.set(value, null)
    const [before, prototype] = [left, Object.getPrototypeOf(value)]
    const isPlain = prototype === Object.prototype || prototype === Array.prototype
    const known = isPlain ? -1 : prototypes.indexOf(prototype)
    const isInstance = known >= 0 || prototype === null
    let stored = null
    if (isPlain) stored = members(value)
    else if (value instanceof Date) note(`@${value.getTime()}`)
    else if (!isInstance && hasMembers(prototype))
      throw unstorable(`"${path.at(-1)}" has a prototype of its own, or its class has private fields or is not at the top level of a file`)
    else if (!isWhole(value)) throw unstorable(`"${path.at(-1)}" has a getter of its own, or a field that JSON leaves out`)
    else stored = members(dataOf(value))
    const isNumbered = isInstance || shared.has(value)
    if (isNumbered) note(isInstance ? `#${known}` : '+')
    seen.set(value, isNumbered ? { number: numbered++, size: before - left } : before - left)
    return stored
  }
  let stored = members(root)
  edits = editsOf()
  isOutside = true
  if (edits.length > 0)
    stored = { ...stored, ...members({ edits: edits.map(it => it.map(part => (isObject(part) ? dataOf(part) : part))) }) }
  return shared.size > sharedBefore ? encode(root, editsOf, wasOutside, shared) : [stored, special]
}

/** Returns a variable's value as text, if it can be stored. @param {unknown} value */
export function textOf(value) {
  try {
    return JSON.stringify(encode([value], () => [], true))
  } catch {
    return undefined
  }
}

/** Returns a value that throws on any use. @param {string} name */
function missingFrom(name) {
  function fail() {
    throw unstorable(`an earlier move has left a closure, or something else that cannot be kept, in ${name}. Keep its data in G`)
  }
  return new Proxy(fail, new Proxy({}, { get: () => fail }))
}

/** Returns a position as text, with its edits of the module data. Throws if something cannot be kept. @param {object} root */
export const pack = root => JSON.stringify(encode(root, currentEdits))

/** Returns a new copy of a packed position. It replaces the edits of the module data, so first pack what the game has changed. @param {string} text @returns {any} */
export function unpack(text) {
  const [root, special] = /** @type {[any, Special[]]} */ (JSON.parse(text))
  /** @type {object[]} */
  const numbered = []
  /** @type {number[]} */
  const referred = []
  for (const [path, code] of special) {
    let parent = root
    for (let at = 0; at < path.length - 1; at++) parent = parent[path[at]]
    const [key, kind, rest] = [path[path.length - 1], code[0], code.slice(1)]
    if (kind === '&') {
      referred.push(Number(rest))
      parent[key] = valueAt(Number(rest))
    } else if (kind === '#') {
      const prototype = prototypes[Number(rest)] ?? null
      // An instance leads to the static fields of its class.
      numberOf(prototype, true)
      numbered.push((parent[key] = instanceOf(prototype, parent[key])))
    } else if (kind === '+') numbered.push(parent[key])
    else if (kind === '=') parent[key] = numbered[Number(rest)]
    else if (kind === '[') parent[key] = arrayOf(parent[key])
    else if (kind === '@') parent[key] = new Date(Number(rest))
    else if (kind === 'n') parent[key] = BigInt(rest)
    else if (kind === '?') parent[key] = missingFrom(rest)
    else parent[key] = code === 'undefined' ? undefined : Number(code)
  }
  const { edits = [], ...position } = root
  applyEdits(edits, referred)
  return position
}
