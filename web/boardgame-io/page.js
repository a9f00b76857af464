// Gives a board the page that it was written for: the elements of its index.html, and the files of its public directory.

/** A picture on another site cannot be loaded, and a canvas would throw if it drew the broken one. */
const BLANK_PICTURE = 'data:image/svg+xml,%3Csvg xmlns=%22http://www.w3.org/2000/svg%22 width=%221%22 height=%221%22/%3E'
const URL_ATTRIBUTES = ['src', 'href', 'xlink:href', 'poster']

/** Replaces a method by one that changes an argument first. @param {any} owner @param {string} name @param {number} at @param {(value: any, first: any) => unknown} change */
function patch(owner, name, at, change) {
  const method = owner[name]
  owner[name] = function (/** @type {unknown[]} */ ...args) {
    if (at < args.length) args[at] = change(args[at], args[0])
    return method.apply(this, args)
  }
}

/**
 * Leads the URLs of the public files, which begin at the root of the board's own site, to the pack's assets.
 * @param {string[]} files
 * @param {string} base
 */
function redirect(files, base) {
  const known = new Set(files.map(file => new URL(`/${file}`, 'http://site').pathname))
  const locate = (/** @type {unknown} */ url) => {
    const path = typeof url === 'string' && !/^([a-z]+:|\/\/)/i.test(url) && new URL(url.normalize(), 'http://site').pathname
    // A site may serve its public directory below a name, such as /static.
    const found = path && [path, path.replace(/^\/[^/]+/, '')].find(it => known.has(it))
    return found ? base + found : url
  }
  const inCss = (/** @type {unknown} */ css) =>
    String(css).replace(/url\(\s*(["']?)(.*?)\1\s*\)/g, (whole, _, url) => (locate(url) === url ? whole : `url("${locate(url)}")`))

  const inAttribute = (/** @type {unknown} */ value, /** @type {string} */ name) => (URL_ATTRIBUTES.includes(name) ? locate(value) : value)
  patch(Element.prototype, 'setAttribute', 1, inAttribute)
  patch(Element.prototype, 'setAttributeNS', 2, locate)
  patch(window, 'fetch', 0, locate)
  patch(XMLHttpRequest.prototype, 'open', 1, locate)
  patch(CSSStyleSheet.prototype, 'insertRule', 0, inCss)
  window.Audio = new Proxy(Audio, { construct: (Own, args) => Reflect.construct(Own, args.map(locate)) })
  for (const { prototype } of [HTMLImageElement, HTMLMediaElement]) {
    const source = Object.getOwnPropertyDescriptor(prototype, 'src')
    Object.defineProperty(prototype, 'src', {
      ...source,
      set(url) {
        source?.set?.call(this, locate(url))
      },
    })
  }

  /** Styles and markup can be set in too many ways to patch them all. @param {Element} element */
  function repair(element) {
    for (const { name, value } of element.attributes) {
      const located = name === 'style' ? inCss(value) : inAttribute(value, name)
      if (located !== value) element.setAttribute(name, String(located))
    }
    const css = element.localName === 'style' && element.textContent
    if (css && inCss(css) !== css) element.textContent = inCss(css)
  }
  new MutationObserver(changes => {
    for (const { target, addedNodes } of changes) {
      const added = [...addedNodes].flatMap(node => (node instanceof Element ? [node, ...node.querySelectorAll('*')] : []))
      for (const element of target instanceof Element ? [target, ...added] : added) repair(element)
    }
  }).observe(document.documentElement, { subtree: true, childList: true, attributeFilter: ['style'] })
}

/** @param {{ html: string, files: string[], base: string }} page `base` is the URL of the public files. */
export function showPage({ html, files, base }) {
  if (files.length > 0) redirect(files, base)
  const page = new DOMParser().parseFromString(html, 'text/html')
  const scripts = [...page.querySelectorAll('script:not([src]):not([type]), script[type="text/javascript"]:not([src])')]
  for (const element of page.querySelectorAll('script, noscript, iframe, link')) element.remove()
  for (const picture of page.querySelectorAll('img[src*="//"]:not([src^="data:"])')) picture.setAttribute('src', BLANK_PICTURE)
  for (const part of /** @type {const} */ (['documentElement', 'body'])) {
    for (const { name, value } of page[part].attributes) document[part].setAttribute(name, value)
  }
  const root = page.querySelector('#root, #app, #__next') ?? page.querySelector('body [id]:is(div, main):empty')
  ;(root ?? page.body.appendChild(Object.assign(page.createElement('div'), { id: 'root' }))).setAttribute('data-board', '')
  document.head.append(...page.head.querySelectorAll('style'))
  document.body.append(...page.body.childNodes)
  for (const { textContent } of scripts) document.head.append(Object.assign(document.createElement('script'), { textContent }))
}
