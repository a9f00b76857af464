// Finds out whether an action has shown a player something that `playerView` hid from them.
//
// Comparing the views is not enough: a wrong guess changes nothing, and still tells its player something. So the action is
// played again, to see whether the game reads what is hidden.

import { CreateGameReducer } from 'boardgame.io/internal'

import { copyOf, define, isObject, memberOf } from './instances.js'
import { isModuleData } from './module-data.js'
import { TAKES_CONTEXT } from './version.js'

/** @typedef {unknown[] | { [key: string]: Hidden }} Hidden A value and what the view has instead, or the parts that have such values. */

/**
 * @typedef {object} Sight What a player sees of G before an action.
 * @property {any} real
 * @property {any} shown
 * @property {any[]} others What the other players see.
 * @property {string} playerID
 * @property {(key: string, value: unknown) => any} shownWith What the player would see if a member had another value.
 */

const MARK = '$mark'
/** The members of a game whose functions run in an action. */
const RUNNING = ['moves', 'phases', 'turn', 'endIf', 'onEnd']
/** Maximum number of hidden values that are tried in a field. With more, the field counts as hidden. */
const TRIED_MAX = 16

/** Whether a client gets less of a value than it holds. @param {any} value */
const isOpaque = value => value instanceof Map || value instanceof Set || (typeof value?.toJSON === 'function' && !(value instanceof Date))

/** Its getters would read it unwatched. @param {object} value */
const isInstance = value => !Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype

/** @param {unknown} real @param {unknown} shown @returns {boolean} */
const isCountOf = (real, shown) => Array.isArray(real) && shown === real.length

/** Returns the places at which a view differs from the state. @param {unknown} real @param {unknown} shown @returns {Hidden | undefined} */
export function hiddenOf(real, shown) {
  if (isOpaque(real)) return [real, shown]
  // A count hides only the items.
  const view = isCountOf(real, shown) ? [] : shown
  if (!isObject(real) || !isObject(view)) return Object.is(real, view) ? undefined : [real, view]
  const parts = Object.keys({ ...real, ...view }).map(key => [key, hiddenOf(memberOf(real, key), memberOf(view, key))])
  const hidden = parts.filter(([, part]) => part)
  return hidden.length > 0 ? Object.fromEntries(hidden) : undefined
}

/** Returns a value of the same shape, in which nothing is empty or could be a mask. @param {unknown} value @returns {unknown} */
export function marked(value) {
  if (!isObject(value)) return MARK
  const parts = Object.entries(value).map(([key, part]) => [key, marked(part)])
  if (parts.length === 0) parts.push(['0', MARK])
  return Array.isArray(value) ? parts.map(([, part]) => part) : Object.fromEntries(parts)
}

/** Whether `playerView` hides something in a member of G, or would if it were not empty. @param {Sight} sight @param {string} key */
function isSecret({ real, shown, shownWith }, key) {
  if (hiddenOf(real[key], shown[key])) return true
  try {
    return hiddenOf(marked(real[key]), shownWith(key, marked(real[key]))[key]) !== undefined
  } catch {
    // It cannot work with the marks.
    return false
  }
}

/** Returns the hidden values of one type. For `object`, it returns all. @param {Hidden | undefined} hidden @param {string} type @returns {unknown[]} */
function valuesOf(hidden, type) {
  if (!Array.isArray(hidden)) return Object.values(hidden ?? {}).flatMap(part => valuesOf(part, type))
  return hidden[0] !== undefined && (type === 'object' || typeof hidden[0] === type) ? [hidden[0]] : []
}

/**
 * Whether a named field beside a secret is public: the view would show a mark in it, and each value that it hides nearby.
 * @param {Sight} sight Of the object that has the field.
 * @param {string} key
 * @param {Hidden | undefined} nearby
 */
function isPublicField({ real, shown, shownWith }, key, nearby) {
  const value = real[key]
  if (/^\d+$/.test(key) || hiddenOf(value, shown[key])) return false
  const hidden = new Set(valuesOf(nearby, value ? typeof value : 'object').map(it => JSON.stringify(it)))
  const tried = [marked(value), ...Array.from(hidden, it => JSON.parse(it))]
  try {
    return hidden.size <= TRIED_MAX && tried.every(other => !hiddenOf(other, shownWith(key, JSON.parse(JSON.stringify(other)))[key]))
  } catch {
    return false
  }
}

/**
 * Returns a stand-in for an object, which calls `stop` on any use that the functions do not allow.
 * @param {Record<string, any>} value
 * @param {() => never} stop
 * @param {{ isOpen(key: string): boolean, isPresent(key: string): boolean, hasKeys: boolean, partOf(key: string): unknown }} allowed
 * An open member may be used in any way. `partOf` reads another one.
 */
function standIn(value, stop, { isOpen, isPresent, hasKeys, partOf }) {
  const isFree = (/** @type {string | symbol} */ key) =>
    typeof key === 'symbol' || (key in value && !Object.hasOwn(value, key)) || isOpen(key)
  const isKnown = (/** @type {string | symbol} */ key) => isFree(key) || isPresent(String(key))
  return new Proxy(value, {
    get: (_, key) => (isFree(key) ? Reflect.get(value, key) : partOf(String(key))),
    has: (_, key) => (isKnown(key) ? key in value : stop()),
    getOwnPropertyDescriptor: (_, key) => (isKnown(key) ? Reflect.getOwnPropertyDescriptor(value, key) : stop()),
    ownKeys: () => (hasKeys ? Reflect.ownKeys(value) : stop()),
    set: (_, key, part) => (isFree(key) ? Reflect.set(value, key, part) : stop()),
    deleteProperty: (_, key) => (isFree(key) ? Reflect.deleteProperty(value, key) : stop()),
  })
}

/**
 * Watches a value that holds a secret. A part that equals the view's may only equal its mask, as an empty cell does. So
 * all of it is hidden, except the shape that the view shows, the player's own entry and the public fields.
 * @param {unknown} value
 * @param {Sight} sight Of this value.
 * @param {() => never} stop
 * @param {{ isPublic?: (key: string) => boolean, nearby?: Hidden }} member What is hidden in its member of G. For G itself, which members are public.
 * @returns {unknown}
 */
function watched(value, sight, stop, { isPublic, nearby }) {
  const { real, shown, others, playerID, shownWith } = sight
  const isCounted = isCountOf(real, shown)
  if (!isObject(value) || isInstance(value) || !isObject(real) || !(isCounted || isObject(shown))) return stop()
  /** @type {Record<string, any>} */
  const view = isCounted ? [] : shown
  const isPresent = (/** @type {string} */ key) => Object.hasOwn(real, key) && Object.hasOwn(view, key)
  const keys = Object.keys(real)
  const hasKeys = keys.length > 0 && keys.every(isPresent) && keys.length === Object.keys(view).length
  const hasOwnEntry =
    !hiddenOf(real[playerID], view[playerID]) && others.some(other => isObject(other) && hiddenOf(real[playerID], other[playerID]))
  /** @type {Map<string, unknown>} */
  const parts = new Map()
  /** @param {string} key */
  function partOf(key) {
    if (key === 'length' && Array.isArray(value) && (isCounted || hasKeys)) return value.length
    if (parts.has(key)) return parts.get(key)
    if (!isObject(real[key]) && isShown(key)) return Reflect.get(Object(value), key)
    /** @type {Sight['shownWith']} */
    const shownWithInner = (inner, other) => {
      const copy = copyOf(real[key])
      define(copy, inner, other)
      return shownWith(key, copy)[key]
    }
    const part = { real: real[key], shown: view[key], others: others.map(other => other?.[key]), playerID, shownWith: shownWithInner }
    parts.set(key, watched(Reflect.get(Object(value), key), part, stop, { nearby: nearby ?? hiddenOf(real[key], view[key]) }))
    return parts.get(key)
  }
  /** @type {Map<string, boolean>} */
  const fields = new Map()
  /** @param {string} key */
  function isShown(key) {
    if (!fields.has(key)) fields.set(key, !isPublic && !Array.isArray(real) && isPresent(key) && isPublicField(sight, key, nearby))
    return Boolean(fields.get(key))
  }
  // Any other field may be a flag that makes the view show its neighbours, so it can only be read.
  const isAmount = (/** @type {string} */ key) => typeof real[key] === 'number' || Array.isArray(real[key])
  const isOpen = (/** @type {string} */ key) => (hasOwnEntry && key === playerID) || (isAmount(key) && isShown(key))
  return standIn(value, stop, { isOpen: isPublic ?? isOpen, isPresent, hasKeys, partOf })
}

/**
 * Returns a function that says whether an action uses a hidden part of G.
 * @param {any} game Before boardgame.io has processed it.
 * @returns {(state: object, action: object, sight: Sight) => boolean}
 */
export function watcherOf(game) {
  /** @type {(G: unknown) => unknown} */
  let watch
  let isUsed = false
  /** @returns {never} */
  function stop() {
    // The game may catch the error.
    isUsed = true
    throw new Error('this part of G is hidden')
  }
  /** Makes each function run on a watched copy of G first. @param {any} part @returns {any} */
  function wrapped(part) {
    if (typeof part !== 'function') {
      const isPlain = isObject(part) && !Array.isArray(part)
      return isPlain ? Object.fromEntries(Object.entries(part).map(([key, value]) => [key, wrapped(value)])) : part
    }
    return (/** @type {any} */ first, /** @type {unknown[]} */ ...rest) => {
      const G = watch(copyOf(TAKES_CONTEXT ? first.G : first, isModuleData))
      part(TAKES_CONTEXT ? { ...first, G } : G, ...rest)
      return part(first, ...rest)
    }
  }
  const parts = RUNNING.filter(name => game[name]).map(name => [name, wrapped(game[name])])
  const reduce = CreateGameReducer({ game: { ...game, ...Object.fromEntries(parts) } })
  return (state, action, sight) => {
    /** @type {Map<string, boolean>} */
    const secrets = new Map()
    /** @param {string} key */
    function isPublic(key) {
      if (!secrets.has(key)) secrets.set(key, isSecret(sight, key))
      return !secrets.get(key)
    }
    const isRecord = isObject(sight.real) && !Array.isArray(sight.real)
    if (!isRecord && !hiddenOf(sight.real, sight.shown)) return false
    watch = G => watched(G, sight, stop, isRecord ? { isPublic } : { nearby: hiddenOf(sight.real, sight.shown) })
    isUsed = false
    try {
      reduce(/** @type {any} */ (state), /** @type {any} */ (action))
    } catch {
      return true
    }
    return isUsed
  }
}

/** Added to a number, to take it out of any range of sight. */
const FAR = 1e6

/** @param {unknown} value @param {string[]} path @returns {any} */
const partAt = (value, path) => path.reduce((part, key) => (isObject(part) ? part[key] : undefined), value)

/** Returns the paths of the values in an object that are no objects. @param {unknown} value @param {string[]} path @returns {string[][]} */
const leavesOf = (value, path = []) => (isObject(value) ? Object.keys(value).flatMap(key => leavesOf(value[key], [...path, key])) : [path])

/**
 * Whether a view that hides something has a member that G lacks. That may be a hint from a secret, which tells something
 * new after a move even if it stays the same. Only the length of a list beside it is known to be none.
 * @param {unknown} real
 * @param {unknown} shown
 * @param {(G: unknown) => unknown} see The player's view of a G.
 */
export function addsToState(real, shown, see) {
  if (valuesOf(hiddenOf(real, shown), 'object').length === 0) return false
  /** @param {string[]} path @param {string} key */
  function isCount(path, key) {
    const [parent, count] = [partAt(real, path), partAt(shown, [...path, key])]
    return Object.keys(parent).some(name => {
      if (!isCountOf(parent[name], count)) return false
      const G = copyOf(real)
      const list = partAt(G, [...path, name])
      list.push(list[0])
      try {
        return partAt(see(G), [...path, key]) === count + 1
      } catch {
        return false
      }
    })
  }
  /** @param {any} own @param {unknown} seen @param {string[]} path @returns {boolean} */
  const adds = (own, seen, path) =>
    isObject(own) &&
    isObject(seen) &&
    Object.keys(seen).some(key => (Object.hasOwn(own, key) ? adds(own[key], seen[key], [...path, key]) : !isCount(path, key)))
  return adds(real, shown, [])
}

/**
 * Whether an action has changed something by which `playerView` decides what to hide, such as a scout's position. Seeing
 * nothing there is a secret too, so the views are compared as if there were something everywhere.
 * @param {unknown} before G before the action.
 * @param {unknown} after
 * @param {(G: unknown) => unknown} see The player's view of a G.
 */
export function changesSight(before, after, see) {
  if (!isObject(before) || !isObject(after)) return false
  const leaves = leavesOf(after)
  const kept = leaves.filter(path => partAt(before, path) === partAt(after, path))
  const changed = leaves.filter(path => partAt(before, path) !== partAt(after, path))
  const newValues = changed.map(path => partAt(after, path))
  /** Returns which unchanged values the view shows, and what it has instead of the others, if they all equal `filler`. @param {unknown} position @param {unknown} filler @param {number} distance */
  function shownOf(position, filler, distance) {
    const G = copyOf(position)
    /** @param {string[]} path @param {unknown} value */
    const put = (path, value) => Reflect.set(partAt(G, path.slice(0, -1)), path[path.length - 1], value)
    const isLike = (/** @type {string[]} */ path) => filler === MARK || typeof partAt(G, path) === typeof filler
    const filled = kept.filter(isLike)
    for (const path of filled) put(path, filler)
    if (typeof filler === 'number') for (const path of changed.filter(isLike)) put(path, filler + distance)
    try {
      const view = see(copyOf(G))
      return JSON.stringify([filled.map(path => partAt(view, path) === filler), hiddenOf(G, view)])
    } catch {
      return null
    }
  }
  const fillers = [MARK, ...['number', 'string'].flatMap(type => newValues.find(it => typeof it === type) ?? [])]
  return fillers.some(filler => shownOf(before, filler, FAR) !== shownOf(after, filler, 0))
}
