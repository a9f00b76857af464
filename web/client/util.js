// Small helpers of this package.

/** @import { Form } from './game.js' */

/**
 * @template Value
 * @typedef {object} Deferred
 * @property {Promise<Value>} promise
 * @property {(value: Value) => void} resolve
 * @property {(error: Error) => void} reject
 * @property {boolean} done
 */

/**
 * Returns a promise together with its `resolve` and `reject`.
 * @template Value
 * @returns {Deferred<Value>}
 */
export function deferred() {
  const made = /** @type {Deferred<Value>} */ ({ done: false })
  made.promise = new Promise((resolve, reject) => {
    made.resolve = value => ((made.done = true), resolve(value))
    made.reject = error => ((made.done = true), reject(error))
  })
  made.promise.catch(ignore)
  return made
}

/** Discards an error that is reported elsewhere. */
export const ignore = () => {}

/** Calls a listener. Its exception is logged, and interrupts neither the client nor the program. @param {() => unknown} call */
export function isolated(call) {
  try {
    const result = call()
    if (result instanceof Promise) result.catch(report)
  } catch (error) {
    report(error)
  }
}

/** @param {unknown} error */
function report(error) {
  // Outside a browser, an uncaught exception would end the process.
  if (!('document' in globalThis)) return console.error(error)
  queueMicrotask(() => {
    throw error
  })
}

/** @param {any} value */
export const isObject = value => Object(value) === value && !Array.isArray(value)

/**
 * Whether an entry of the `choose` event is a form, whose `$form` is the JSON Schema of the values that it accepts.
 * @param {unknown} entry
 * @returns {entry is Form}
 */
export function isForm(entry) {
  return isObject(entry) && String(Object.keys(/** @type {object} */ (entry))) === '$form'
}

/** Returns a team under the key `team`. In the built-in game it is already there, beside the player's name. @param {any} team */
export const wrapped = team => (isObject(team) && 'team' in team ? team : { team: team ?? null })

/** Returns a team as private rooms and correspondence requests take it. @param {unknown} team */
export const bareTeam = team => wrapped(team).team ?? undefined

/** @param {number} ms */
export const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

/** Returns a random ID in the server's format. */
export function randomId() {
  const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-'
  const bytes = crypto.getRandomValues(new Uint8Array(21))
  return Array.from(bytes, byte => letters[byte % letters.length]).join('')
}

/** @param {string} playerId */
export const isBot = playerId => playerId.startsWith('serverv2_bot_')

/** Whether a name shows something, and has no characters that the server refuses. @param {string} name */
export const isUsableName = name =>
  /[^\s\p{Default_Ignorable_Code_Point}\p{M}\u2800\ufff9-\ufffc]/u.test(name) && !/[\p{Cc}\u2028-\u202e\u2066-\u2069]/u.test(name)
