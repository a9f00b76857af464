// A game's module data: the variables, objects and functions that it has once it has loaded.
//
// They get the same numbers in every process, so a state refers to them by number. All matches of a process share them, so
// a match stores what it has changed in them. Those edits are put in place for that match, and reverted for any other.

/** @import { Parts } from './instances.js' */

import { fill, isCollection, isObject, partsOf } from './instances.js'

/** @typedef {[name: string, get: () => unknown, set?: (value: unknown) => void]} Variable Only one that is assigned to has `set`. */
/** @typedef {[number: number, ...Parts]} Edit */
/**
 * @typedef {object} Item An object, a function, a symbol or a variable.
 * @property {number} number
 * @property {any} value
 * @property {string} name Of the variable through which it was found.
 * @property {object | null} [prototype]
 * @property {() => Parts} read
 * @property {(parts: Parts) => void} write
 * @property {Parts} first After loading.
 * @property {Parts} now In the match whose edits are in place.
 * @property {Item[]} links What it leads to.
 * @property {number} [visit] The last search that has come by.
 * @property {boolean} [isOpaque] Whether it has contents whose change would go unnoticed.
 */

/** @type {Item[]} */
const items = []
/** @type {Map<unknown, Item>} */
const known = new Map()
/** All that the game's files or a state lead to. @type {Set<Item>} */
const reached = new Set()
/** Those of them that can change. @type {Set<Item>} */
const watched = new Set()
/** Those whose `now` is not their `first`. @type {Set<Item>} */
const edited = new Set()
/** The prototypes whose instances a state may hold. @type {object[]} */
export const prototypes = [Object, Array, Map, Set].map(it => it.prototype)
/** Whether any item may differ from its `now`. */
let isDirty = false
/** Those to which the last state has led, and which a view may have changed. @type {Item[]} */
let exposed = []
let visits = 0
let isListed = false

/** @param {unknown} value */
const hasIdentity = value => isObject(value) || typeof value === 'function' || typeof value === 'symbol'

/** Returns the objects of JavaScript itself, which the server freezes. */
function builtIns() {
  const globals = Object.values(Object.getOwnPropertyDescriptors(globalThis)).flatMap(it => (it.enumerable ? [] : [it.value]))
  return new Set([globalThis, console, globalThis.crypto, ...globals, ...globals.map(it => it?.prototype)])
}

/** Returns how to read and write an object without calling its getters. @param {any} object @returns {Pick<Item, 'read' | 'write'>} */
function accessTo(object) {
  if (typeof object === 'symbol') return { read: () => [null, []], write() {} }
  const isData = (/** @type {string} */ key) => !Object.getOwnPropertyDescriptor(object, key)?.get
  if (Array.isArray(object) || Object.keys(object).every(isData)) return { read: () => partsOf(object), write: it => fill(object, it) }
  const keysOf = () => Object.keys(object).filter(isData)
  return { read: () => [keysOf(), keysOf().map(key => object[key])], write: it => fill(object, it, keysOf()) }
}

/** @param {unknown} value @param {string} name @param {Pick<Item, 'read' | 'write'>} access */
function add(value, name, access) {
  const first = access.read()
  /** @type {Item} */
  const item = { number: items.length, value, name, ...access, first, now: first, links: [] }
  items.push(item)
  known.set(value, item)
  return item
}

/**
 * Numbers the module data, from the lists of classes.js. Call it before the game first runs.
 * @param {unknown[]} roots The game and its options.
 */
export function listModuleData(roots) {
  if (isListed) return
  isListed = true
  /** @type {{ classes: Function[], instances: object[], variables: Variable[] }} */
  const { classes, instances, variables } = Reflect.get(globalThis, 'serverv2Module') ?? { classes: [], instances: [], variables: [] }
  prototypes.push(...classes.map(it => it.prototype).filter(it => it && !(it instanceof Date)))
  const [foreign, transparent] = [builtIns(), new Set([...prototypes, null, RegExp.prototype])]
  /** @param {unknown} value @param {string} name @returns {Item[]} */
  const itemsFor = (value, name) =>
    hasIdentity(value) && !foreign.has(value) ? [known.get(value) ?? add(value, name, accessTo(value))] : []
  const own = variables.flatMap(variable => {
    const [name, get, set] = variable
    try {
      return set ? [add(variable, name, { read: () => [null, [get()]], write: ([, [value]]) => set(value) })] : itemsFor(get(), name)
    } catch {
      // Its function has returned before its declaration.
      return []
    }
  })
  const cells = new Set(variables)
  own.push(...roots.flatMap(it => itemsFor(it, 'the game')))
  for (const it of [...classes, ...instances]) itemsFor(it, 'a package')
  /** @type {Map<Item, Item[]>} */
  const holders = new Map()
  const opaque = new Set()
  for (const item of items) {
    const { value, name, first } = item
    item.links = [...(value instanceof Map ? (first[0] ?? []) : []), ...first[1]].flatMap(it => itemsFor(it, name))
    if (cells.has(value) || typeof value === 'symbol') continue
    item.prototype = Object.getPrototypeOf(value)
    if (typeof value === 'function') {
      // `read` does not see its prototype and its static methods.
      for (const [key, { enumerable, writable }] of Object.entries(Object.getOwnPropertyDescriptors(value)))
        if (writable && !enumerable) Reflect.defineProperty(value, key, { writable: false })
    } else {
      for (const link of item.links) (holders.get(link) ?? holders.set(link, []).get(link))?.push(item)
      if (!transparent.has(item.prototype ?? null) && !known.has(item.prototype)) opaque.add(item)
    }
    const related = typeof value === 'function' ? value.prototype : transparent.has(value) && value.constructor
    const isClass = (/** @type {any} */ it) => it && (transparent.has(it) || transparent.has(it.prototype))
    item.links.push(...[item.prototype, related].filter(isClass).flatMap(it => itemsFor(it, name)))
  }
  for (const item of opaque) {
    item.isOpaque = true
    for (const holder of holders.get(item) ?? []) opaque.add(holder)
  }
  // A game has hundreds of functions, and only a state leads a player to one.
  const isBare = (/** @type {Item} */ it) =>
    typeof it.value === 'function' && it.first[1].length === 0 && !transparent.has(it.value.prototype)
  for (const item of own) watch(item)
  for (const item of reached) if (isBare(item)) watched.delete(item)
  reached.clear()
}

/** Looks for changes of an item from now on, and of all that it leads to. @param {Item} root */
function watch(root) {
  const queue = [root]
  for (const item of queue) {
    if (reached.has(item)) continue
    reached.add(item)
    for (const link of item.links) queue.push(link)
    if (watched.has(item) || (Object.isFrozen(item.value) && !isCollection(item.value))) continue
    watched.add(item)
    isDirty = true
  }
}

/** @param {unknown[] | null} these @param {unknown[] | null} those */
function isSame(these, those) {
  if (these === null || those === null) return these === those
  if (these.length !== those.length) return false
  for (let at = 0; at < these.length; at++) if (these[at] !== those[at] && !Object.is(these[at], those[at])) return false
  return true
}

/** @param {Parts} these @param {Parts} those */
const areEqual = (these, those) => isSame(these[1], those[1]) && isSame(these[0], those[0])

/** Whether an item is as the current match has it. Most are plain, and need no lists for that. @param {Item} item */
function isCurrent(item) {
  const { value, prototype, now } = item
  const [keys, values] = now
  if (prototype !== Object.prototype || keys === null) return areEqual(item.read(), now)
  let at = 0
  for (const key in value) if (key !== keys[at] || value[key] !== values[at++]) return areEqual(item.read(), now)
  return at === keys.length
}

/** Returns the items that may have changed, and forgets them. @returns {Iterable<Item>} */
function takeSuspects() {
  const [queue, visit] = [isDirty ? [] : exposed, ++visits]
  /** @type {Item[]} */
  const suspects = []
  for (const item of queue) {
    if (item.visit === visit) continue
    item.visit = visit
    if (watched.has(item)) suspects.push(item)
    for (const link of item.links) queue.push(link)
  }
  const all = isDirty ? watched : suspects
  ;[isDirty, exposed] = [false, []]
  return all
}

/** @param {Item} item */
const hasOtherPrototype = ({ value, prototype }) => prototype !== undefined && Object.getPrototypeOf(value) !== prototype

/** Says that the game is about to run, or has run. */
export function mayChangeModuleData() {
  isDirty = true
}

/** Makes the game's latest changes edits of the current match. Returns whether there were any. */
export function keepChanges() {
  let hasChanged = false
  for (const item of takeSuspects()) {
    if (hasOtherPrototype(item)) {
      isDirty = true
      throw new TypeError(`the state cannot be stored, because an object in ${item.name} has got another prototype`)
    }
    if (isCurrent(item)) continue
    hasChanged = true
    item.now = item.read()
    if (areEqual(item.now, item.first)) edited.delete(item)
    else edited.add(item)
  }
  return hasChanged
}

/** Whether the game has just changed anything but these objects. @param {object[]} objects */
export const hasChangedBesides = objects => [...watched].some(it => !objects.includes(it.value) && !isCurrent(it))

/** Returns the edits of the current match. @returns {Edit[]} */
export function currentEdits() {
  keepChanges()
  return Array.from(edited, ({ number, now }) => /** @type {Edit} */ ([number, ...now])).sort(([a], [b]) => a - b)
}

/** Puts a match's edits in place of any others. @param {Edit[]} edits @param {number[]} referred What its state refers to. */
export function applyEdits(edits, referred) {
  for (const [number] of edits) watch(items[number])
  for (const item of edited) item.write((item.now = item.first))
  edited.clear()
  for (const item of takeSuspects()) {
    if (hasOtherPrototype(item)) Object.setPrototypeOf(item.value, item.prototype ?? null)
    if (!isCurrent(item)) item.write(item.first)
  }
  for (const [number, ...parts] of edits) {
    items[number].write((items[number].now = parts))
    edited.add(items[number])
  }
  exposed = referred.map(number => items[number])
}

/**
 * Returns the number by which a state refers to a value, if that is module data.
 * @param {unknown} value
 * @param {boolean} [mayBeOpaque] Whether the value is held outside G, where no player can reach it.
 */
export function numberOf(value, mayBeOpaque = false) {
  const item = known.get(value)
  if (item === undefined || (item.isOpaque && !mayBeOpaque)) return undefined
  if (!reached.has(item)) watch(item)
  return item.number
}

/** The inverse of `numberOf`. @param {number} number */
export function valueAt(number) {
  const item = items[number]
  if (!reached.has(item)) watch(item)
  return item.value
}

/** Returns the name of the variable that leads to an item. @param {number} number */
export const nameAt = number => items[number].name

/** @param {unknown} value */
export const isModuleData = value => known.has(value)
