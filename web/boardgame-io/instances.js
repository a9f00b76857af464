// Takes an object, an array, a `Map` or a `Set` apart, and puts it together again.

/** @typedef {[keys: any[] | null, values: unknown[]]} Parts What an object holds. A `Set` and an ordinary array have no keys. */

/** @param {unknown} value @returns {value is Record<string, any>} */
export const isObject = value => typeof value === 'object' && value !== null

/** Returns an own member, so that a key such as `constructor` is like any other. @param {any} object @param {string} key */
export const memberOf = (object, key) => (isObject(object) && Object.hasOwn(object, key) ? object[key] : undefined)

/** @param {unknown} object */
export const isCollection = object => object instanceof Map || object instanceof Set

/** Whether an array has neither holes nor named members. @param {unknown[]} array */
export function isDense(array) {
  const keys = Object.keys(array)
  return keys.length === array.length && (keys.length === 0 || keys[keys.length - 1] === String(keys.length - 1))
}

/** Returns its contents as a new plain object or array. @param {any} instance @returns {any} */
export function dataOf(instance) {
  if (!Array.isArray(instance)) return isCollection(instance) ? [...instance] : { ...instance }
  return isDense(instance) ? [...instance] : arrayOf({ ...instance, length: instance.length })
}

/** Returns an array with the members of an object. @param {{ length: number }} members */
export function arrayOf({ length, ...members }) {
  const array = new Array(length)
  for (const [key, value] of Object.entries(members)) define(array, key, value)
  return array
}

/** Whether `dataOf` has all of its own values. @param {any} object */
export function isWhole(object) {
  if (Array.isArray(object)) return true
  if (isCollection(object)) return Object.keys(object).length === 0
  return Object.values(Object.getOwnPropertyDescriptors(object)).every(({ get, enumerable }) => !get && enumerable)
}

/** The inverse of `dataOf`. @param {any} prototype @param {any} data */
export function instanceOf(prototype, data) {
  if (prototype === Object.prototype || prototype === Array.prototype) return data
  const Collection = /** @type {any[]} */ ([Map, Set]).find(it => prototype === it.prototype || prototype instanceof it)
  return Object.setPrototypeOf(Collection ? new Collection(data) : data, prototype)
}

/** Unlike an assignment, this takes any key, also `__proto__`. @param {any} object @param {string} key @param {unknown} value */
export function define(object, key, value) {
  if (Object.hasOwn(object, key)) object[key] = value
  else Reflect.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
}

/**
 * Returns a copy for a trial. As under boardgame.io's reducer, a change of a plain object does not reach its other places.
 * @template T
 * @param {T} root
 * @param {(instance: object) => boolean} [isKept] Whether an instance is the same in the copy.
 * @returns {T}
 */
export function copyOf(root, isKept = () => false) {
  const copies = new Map()
  /** @param {any} value @param {boolean} isHeld Whether an instance holds it, which a move changes in place. @returns {any} */
  function copy(value, isHeld) {
    if (!isObject(value)) return value
    if (value instanceof Date) return new Date(value.getTime())
    const prototype = Object.getPrototypeOf(value)
    const isShared = isHeld || (prototype !== Object.prototype && prototype !== Array.prototype)
    if (isShared && (isKept(value) || copies.has(value))) return copies.get(value) ?? value
    const data = dataOf(value)
    for (const key of Object.keys(data)) if (isObject(data[key])) data[key] = copy(data[key], isShared)
    const made = instanceOf(prototype, data)
    if (isShared) copies.set(value, made)
    return made
  }
  return copy(root, false)
}

/** @param {any} object @returns {Parts} */
export function partsOf(object) {
  if (object instanceof Map) return [[...Map.prototype.keys.call(object)], [...Map.prototype.values.call(object)]]
  if (object instanceof Set) return [null, [...Set.prototype.values.call(object)]]
  const values = Object.values(object)
  if (!Array.isArray(object)) return [Object.keys(object), values]
  // Listing the keys of a long array is slow.
  if (values.length === object.length && Object.is(values.at(-1), object[object.length - 1])) return [null, values]
  return [
    [...Object.keys(object), 'length'],
    [...values, object.length],
  ]
}

/** Replaces its contents. It calls no method that a subclass may override. @param {any} object @param {Parts} parts @param {string[]} [present] Its keys. */
export function fill(object, [keys, values], present = Object.keys(object)) {
  if (object instanceof Set) {
    Set.prototype.clear.call(object)
    for (const value of values) Set.prototype.add.call(object, value)
  } else if (object instanceof Map) {
    Map.prototype.clear.call(object)
    for (const [at, value] of values.entries()) Map.prototype.set.call(object, keys?.[at], value)
  } else {
    if (Array.isArray(object)) object.length = 0
    for (const key of present) Reflect.deleteProperty(object, key)
    for (const [at, value] of values.entries()) define(object, keys?.[at] ?? String(at), value)
  }
}
