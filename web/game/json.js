// Any JSON in words, and what is new in it.

/** @typedef {null | boolean | number | string | Json[] | {[key: string]: Json}} Json */

/** What these say of a thing needs no key before it. */
export const SPEAKING = ['type', 'kind', 'action', 'op', 'name', 'title', 'label']
/** By one of these, things of a list are known again. */
const IDENTITIES = ['id', 'name', 'key']
/** Two lists of which the product of the lengths is more are compared place by place. */
const COMPARED_MAX = 100_000

/** @param {Json | undefined} value @returns {value is Json[] | {[key: string]: Json}} */
export const isTree = value => typeof value === 'object' && value !== null

/** @param {Json | undefined} value @returns {value is {[key: string]: Json}} */
export const isObject = value => isTree(value) && !Array.isArray(value)

/** `Object.hasOwn`, which Safari lacks before 15.4. @param {object} value @param {string} key */
export const hasOwn = (value, key) => Object.getOwnPropertyDescriptor(value, key) !== undefined

/** A text, number or the like. Texts have quotes only where they could be taken for something else. @param {Json} value */
export function word(value) {
  if (typeof value !== 'string') return String(value)
  return /^(|\s.*|.*\s|true|false|null|none|-?\d[\d.e+-]*)$/s.test(value) ? JSON.stringify(value) : value
}

/**
 * One line for any value: `{"type":"bid","card":7}` reads `bid · card 7`.
 * @param {Json} value
 * @param {number} [depth]
 * @returns {string}
 */
export function label(value, depth = 0) {
  if (!isTree(value)) return word(value)
  const nested = (/** @type {Json} */ part) => (isTree(part) && depth > 0 ? `(${label(part, depth + 1)})` : label(part, depth + 1))
  if (Array.isArray(value)) return value.map(nested).join(', ') || 'none'
  const entries = Object.entries(value)
  const speaks = (/** @type {[string, Json]} */ [key, part]) => SPEAKING.includes(key) && typeof part === 'string' && part !== ''
  const parts = [
    ...entries.filter(speaks).map(([, part]) => nested(part)),
    ...entries.filter(entry => !speaks(entry)).map(([key, part]) => (part === true ? key : `${key} ${nested(part)}`)),
  ]
  return parts.join(depth > 0 ? ', ' : ' · ') || 'nothing'
}

/** A text that is cut where it gets too long. @param {string} text @param {number} most */
export const short = (text, most) => (text.length > most ? `${text.slice(0, most - 1).trimEnd()}…` : text)

/** @param {Json | undefined} one @param {Json | undefined} other @returns {boolean} */
export function same(one, other) {
  if (one === other) return true
  if (!isTree(one) || !isTree(other) || Array.isArray(one) !== Array.isArray(other)) return false
  const keys = Object.keys(one)
  if (keys.length !== Object.keys(other).length) return false
  const [a, b] = /** @type {{[key: string]: Json}[]} */ ([one, other])
  return keys.every(key => hasOwn(b, key) && same(a[key], b[key]))
}

/** How many single values there are in it; counting ends at `most`. @param {Json} value @param {number} most @returns {number} */
export function weight(value, most) {
  if (!isTree(value)) return 1
  let sum = 1
  for (const part of Object.values(value)) {
    if (sum >= most) break
    sum += weight(part, most - sum)
  }
  return sum
}

/**
 * Both lists as one: what stayed, what came, and what went, where it was.
 * @param {Json[]} now
 * @param {Json[]} before
 * @returns {{value: Json, is: 'same' | 'new' | 'gone'}[]}
 */
export function merged(now, before) {
  if (now === before) return now.map(value => ({ value, is: 'same' }))
  const [a, b] = [now, before].map(list => list.map(value => JSON.stringify(value)))
  if (a.length * b.length > COMPARED_MAX) return now.map((value, at) => ({ value, is: a[at] === b[at] ? 'same' : 'new' }))
  // The longest common part of what is left from each pair of places on.
  const common = Array.from({ length: a.length + 1 }, () => new Uint32Array(b.length + 1))
  for (let i = a.length - 1; i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1])
    }
  }
  /** @type {{value: Json, is: 'same' | 'new' | 'gone'}[]} */
  const all = []
  let i = 0
  let j = 0
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) {
      all.push({ value: now[i], is: 'same' })
      i += 1
      j += 1
    } else if (j < b.length && (i === a.length || common[i][j + 1] >= common[i + 1][j])) {
      all.push({ value: before[j], is: 'gone' })
      j += 1
    } else {
      all.push({ value: now[i], is: 'new' })
      i += 1
    }
  }
  return all
}

/**
 * What each thing of a list was before; undefined: it is new.
 * @param {Json[]} now
 * @param {Json | undefined} before
 * @returns {(Json | undefined)[]}
 */
export function partners(now, before) {
  if (!Array.isArray(before)) return now.map(() => undefined)
  if (now === before) return now
  for (const key of IDENTITIES) {
    const known = new Map(before.map(thing => [isObject(thing) ? thing[key] : undefined, thing]))
    if (known.size === before.length && !known.has(undefined))
      return now.map(thing => (isObject(thing) ? known.get(thing[key]) : undefined))
  }
  if (now.length === before.length) return before
  const left = new Map(before.map(thing => [JSON.stringify(thing), thing]))
  return now.map(thing => left.get(JSON.stringify(thing)))
}
