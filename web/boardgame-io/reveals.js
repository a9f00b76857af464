// Finds out whether an action has shown a player something that `playerView` hid from them.
//
// Comparing the views is not enough: a wrong guess changes nothing, and still tells its player something. So the action is
// played again, to see whether the game reads what is hidden.

import { CreateGameReducer } from 'boardgame.io/internal'

import { TAKES_CONTEXT } from './version.js'

/** @typedef {unknown[] | { [key: string]: Hidden }} Hidden A value and what the view has instead, or the parts that have such values. */

/** The members of a game whose functions run in an action. */
const RUNNING = ['moves', 'phases', 'turn', 'endIf', 'onEnd']

/** @param {unknown} value @returns {value is Record<string, any>} */
const isObject = value => typeof value === 'object' && value !== null

/** Returns the places at which a view differs from the state. @param {unknown} real @param {unknown} shown @returns {Hidden | undefined} */
export function hiddenOf(real, shown) {
  // A count hides only the items.
  const view = Array.isArray(real) && shown === real.length ? [] : shown
  if (!isObject(real) || !isObject(view)) return Object.is(real, view) ? undefined : [real, view]
  const parts = Object.keys({ ...real, ...view }).map(key => [key, hiddenOf(real[key], view[key])])
  const hidden = parts.filter(([, part]) => part)
  return hidden.length > 0 ? Object.fromEntries(hidden) : undefined
}

/** Calls `onUse` when a hidden place of a value is read or written. @param {unknown} value @param {Hidden} hidden @param {() => void} onUse */
function watch(value, hidden, onUse) {
  if (Array.isArray(hidden)) return onUse()
  if (!isObject(value)) return
  for (const [key, part] of Object.entries(hidden)) {
    if (!Array.isArray(part)) watch(value[key], part, onUse)
    else if (Object.hasOwn(value, key)) Object.defineProperty(value, key, { get: onUse, set: onUse })
  }
}

/**
 * Returns a function that says whether an action uses a hidden part of G.
 * @param {any} game Before boardgame.io has processed it.
 * @returns {(state: object, action: object, hidden: Hidden) => boolean}
 */
export function watcherOf(game) {
  /** @type {Hidden} */
  let watched = {}
  let isUsed = false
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
      const G = JSON.parse(JSON.stringify((TAKES_CONTEXT ? first.G : first) ?? null))
      watch(G, watched, stop)
      part(TAKES_CONTEXT ? { ...first, G } : G, ...rest)
      return part(first, ...rest)
    }
  }
  const parts = RUNNING.filter(name => game[name]).map(name => [name, wrapped(game[name])])
  const reduce = CreateGameReducer({ game: { ...game, ...Object.fromEntries(parts) } })
  return (state, action, hidden) => {
    watched = hidden
    isUsed = false
    try {
      reduce(/** @type {any} */ (state), /** @type {any} */ (action))
    } catch {
      return true
    }
    return isUsed
  }
}
