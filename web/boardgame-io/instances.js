// Takes an object, an array, a `Map` or a `Set` apart, and puts it together again.

/** @param {unknown} object */
const isCollection = object => object instanceof Map || object instanceof Set || Array.isArray(object)

/** Returns its contents as a plain object or array. @param {any} instance @returns {any} */
export const dataOf = instance => (isCollection(instance) ? [...instance] : { ...instance })

/** Returns its keys and values in one list. @param {any} object @returns {unknown[]} */
export const partsOf = object =>
  object instanceof Map ? [...object].flat() : isCollection(object) ? [...object] : Object.entries(object).flat()

/** Whether `dataOf` has all of its own values. @param {any} object */
export function isWhole(object) {
  if (isCollection(object)) return Object.keys(object).length <= (Array.isArray(object) ? object.length : 0)
  return Object.values(Object.getOwnPropertyDescriptors(object)).every(
    ({ get, enumerable, value }) => !get && (enumerable || typeof value === 'function'),
  )
}

/** The inverse of `dataOf`. @param {any} prototype @param {any} data */
export function instanceOf(prototype, data) {
  const Collection = /** @type {any[]} */ ([Map, Set]).find(it => prototype === it.prototype || prototype instanceof it)
  return Object.setPrototypeOf(Collection ? new Collection(data) : data, prototype)
}

/** Replaces its contents with a result of `partsOf`. It calls no method that a subclass may override. @param {any} object @param {any[]} parts */
export function fill(object, parts) {
  if (Array.isArray(object)) return void Object.assign(object, parts, { length: parts.length })
  if (object instanceof Set) {
    Set.prototype.clear.call(object)
    for (const part of parts) Set.prototype.add.call(object, part)
    return
  }
  if (object instanceof Map) Map.prototype.clear.call(object)
  else for (const key of Object.keys(object)) Reflect.deleteProperty(object, key)
  for (let at = 0; at < parts.length; at += 2) {
    if (object instanceof Map) Map.prototype.set.call(object, parts[at], parts[at + 1])
    else object[parts[at]] = parts[at + 1]
  }
}
