// Stand-ins for storage and cookies, which a sandboxed frame lacks. This file can import nothing.

/** @param {[string, string][]} entries @param {number} charsMax @param {(entries: [string, string][]) => void} [changed] */
function storageOf(entries, charsMax, changed) {
  const items = new Map(entries)
  const methods = {
    get length() {
      return items.size
    },
    key: (/** @type {number} */ at) => [...items.keys()][at] ?? null,
    getItem: (/** @type {unknown} */ key) => items.get(String(key)) ?? null,
    /** @param {unknown} key @param {unknown} value */
    setItem(key, value) {
      const size = JSON.stringify([...new Map(items).set(String(key), String(value))]).length
      if (size > charsMax) throw new DOMException(`A look can store ${charsMax} characters.`, 'QuotaExceededError')
      items.set(String(key), String(value))
      changed?.([...items])
    },
    removeItem: (/** @type {unknown} */ key) => void (items.delete(String(key)) && changed?.([...items])),
    clear() {
      items.clear()
      changed?.([])
    },
  }
  // Items are properties too.
  return new Proxy(methods, {
    get: (_, key) => (key in methods ? Reflect.get(methods, key) : items.get(String(key))),
    set: (_, key, value) => methods.setItem(key, value) ?? true,
    deleteProperty: (_, key) => methods.removeItem(key) ?? true,
    has: (_, key) => key in methods || items.has(String(key)),
    ownKeys: () => [...items.keys()],
    getOwnPropertyDescriptor: (_, key) =>
      items.has(String(key)) ? { value: items.get(String(key)), configurable: true, enumerable: true, writable: true } : undefined,
  })
}

/**
 * @param {{items: [string, string][], charsMax: number}} stored What the page has kept of `localStorage`.
 * @param {(entries: [string, string][]) => void} save
 */
export function provideStorage({ items, charsMax }, save) {
  const define = (/** @type {object} */ owner, /** @type {string} */ name, /** @type {PropertyDescriptor} */ property) =>
    Object.defineProperty(owner, name, { configurable: true, ...property })
  define(window, 'localStorage', { value: storageOf(items, charsMax, save) })
  define(window, 'sessionStorage', { value: storageOf([], charsMax) })
  // Libraries take its absence for an answer, but not an exception.
  define(window, 'indexedDB', { value: undefined })

  /** @type {Map<string, string>} */
  const cookies = new Map()
  /** @param {unknown} text */
  const set = text => {
    const [pair, ...attributes] = String(text).split(/\s*;\s*/)
    const [name] = pair.split('=')
    const isOver = (/** @type {string} */ it) =>
      /^max-age=(0|-)/i.test(it) || (/^expires=/i.test(it) && Date.parse(it.slice(8)) <= Date.now())
    if (attributes.some(isOver)) cookies.delete(name)
    else cookies.set(name, pair)
  }
  define(document, 'cookie', { get: () => [...cookies.values()].join('; '), set })
}
