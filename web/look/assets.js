// Repeats a look's requests for assets that have failed, however it has made them. This file can import nothing.

/** The waits before further attempts, in milliseconds. */
const WAITS = [200, 500, 1_000, 2_000, 4_000, 8_000, 15_000, 30_000]

/** @param {() => void} unreachable Called after a failure, so that the page can look for another node. */
export function retryAssets(unreachable) {
  const [base, send] = [new URL('assets/', location.href).href, fetch.bind(window)]
  /** @param {unknown} url */
  const isAsset = url => {
    try {
      return new URL(String(url), location.href).href.startsWith(base)
    } catch {
      return false
    }
  }

  /** @param {RequestInfo | URL} request @param {RequestInit} [options] */
  async function fetchAsset(request, options) {
    for (const wait of WAITS) {
      // A download can also be cut after its headers.
      const whole = send(request, options).then(response =>
        response
          .clone()
          .blob()
          .then(() => response),
      )
      const response = await whole.catch(error => (error.name === 'TypeError' ? undefined : Promise.reject(error)))
      if (response && response.status < 500 && response.status !== 429) return response
      unreachable()
      await new Promise(resolve => setTimeout(resolve, wait))
    }
    return await send(request, options)
  }
  window.fetch = (request, options) => (isAsset(request instanceof Request ? request.url : request) ? fetchAsset : send)(request, options)

  /** The asset that each request was opened for. @type {WeakMap<XMLHttpRequest, string | URL>} */
  const opened = new WeakMap()
  window.XMLHttpRequest = class extends XMLHttpRequest {
    /** @param {[method: string, url: string | URL, isAsync?: boolean]} given */
    open(...given) {
      const [method, url, isAsync = true] = given
      if (isAsync && method.toUpperCase() === 'GET' && isAsset(url)) opened.set(this, url)
      else opened.delete(this)
      super.open(method, url, isAsync)
    }

    /** A request cannot be repeated once its listeners have heard of the failure, so it only reads what has been fetched. @param {XMLHttpRequestBodyInit | null} [body] */
    async send(body) {
      const url = opened.get(this)
      const response = url ? await fetchAsset(url).catch(() => undefined) : undefined
      const blob = response?.ok && (await response.blob().catch(() => undefined))
      if (opened.get(this) !== url) return
      const copy = blob ? URL.createObjectURL(blob) : ''
      if (copy) super.open('GET', copy)
      super.send(body)
      URL.revokeObjectURL(copy)
    }

    abort() {
      opened.delete(this)
      super.abort()
    }
  }

  /** The URL that each element has tried again. @type {WeakMap<EventTarget, string>} */
  const retried = new WeakMap()
  /** Keeps an element's failure from the look until the asset has proved to be missing or damaged. @param {Event} event */
  async function retry(event) {
    const element = event.target
    if (!(element instanceof Element)) return
    const name = element.hasAttribute('src') ? 'src' : 'href'
    const url = element.getAttribute(name)
    if (!url || !isAsset(url) || retried.get(element) === url) return
    event.stopImmediatePropagation()
    retried.set(element, url)
    await fetchAsset(url).catch(() => {})
    if (element.getAttribute(name) !== url) return
    element.setAttribute(name, url)
    if (element.parentElement instanceof HTMLMediaElement) element.parentElement.load()
  }
  addEventListener('error', retry, true)
  // The events of an element that is not in the document do not reach the window.
  for (const { prototype } of [HTMLImageElement, HTMLMediaElement]) {
    const source = Object.getOwnPropertyDescriptor(prototype, 'src')
    Object.defineProperty(prototype, 'src', {
      ...source,
      set(url) {
        this.addEventListener('error', retry, true)
        // The frame has an origin of its own, so a canvas could otherwise not be read after the picture is drawn on it.
        if (isAsset(url)) this.crossOrigin ??= 'anonymous'
        source?.set?.call(this, url)
      },
    })
  }
}
