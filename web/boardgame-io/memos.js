// Takes back the results that a game's functions remember during a move, so that no match stores them. lazy.js finds their tables.

import { isObject } from './instances.js'
import { hasChangedBesides } from './module-data.js'
import { textOf } from './pack.js'

/** @param {any} table @returns {[any, unknown][]} */
const entriesOf = table => (table instanceof Map ? [...table] : Object.entries(table))

/** Runs the game, and then removes the new results that it can compute again. @template T @param {() => T} run @returns {T} */
export function withoutMemos(run) {
  /** @type {{ memos: (() => any)[], remember?: (result: object) => void } | undefined} */
  const lists = Reflect.get(globalThis, 'serverv2Module')
  if (!lists?.memos.length) return run()
  const tables = lists.memos.map(get => get()).filter(isObject)
  const earlier = tables.map(table => new Map(entriesOf(table)))
  /** The new results, as they were at first. @type {Map<object, string | undefined>} */
  const texts = new Map()
  lists.remember = result => void texts.set(result, textOf(result))
  let outcome
  try {
    outcome = run()
  } finally {
    lists.remember = undefined
  }
  // A result that the game has changed is data of the match. So is any, if computing it may have changed something.
  const isUnchanged = (/** @type {unknown} */ it) => !isObject(it) || (texts.get(it) !== undefined && texts.get(it) === textOf(it))
  const added = tables.map((table, at) => entriesOf(table).filter(([key, result]) => !earlier[at].has(key) && isUnchanged(result)))
  if (added.every(it => it.length === 0) || hasChangedBesides(tables)) return outcome
  for (const [at, table] of tables.entries()) for (const [key] of added[at]) table instanceof Map ? table.delete(key) : delete table[key]
  return outcome
}
