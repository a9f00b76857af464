// Runs a pack's look inside its frame. This file can import nothing.

const BASE =
  'body { display: flow-root; overflow-wrap: anywhere; background: none } input, select, textarea { min-height: 2.5rem; max-width: 100%; padding: .4rem .75rem; border: 1px solid var(--line); border-radius: .6rem; background: var(--card); color: var(--ink); font: inherit }'
/** For a look that was written for a blank page. */
const BLANK = ':root { color-scheme: light } body { display: flow-root; margin: 0; padding: 8px }'

/** A look that fills its frame places its own margins. */
const FILLS = '.fills body { margin: 0; padding: 0 }'
/** Libraries such as React draw, and give up, a little after they are called. */
const DRAWN_MS = 100
/** How long a first drawing waits for the frame to be shown and sized, and how often it asks the page for that size. */
const [SIZED_MS_MAX, SIZE_POLL_MS] = [2_000, 20]
const SCROLL_BAR_PX = 20
/** The page cuts a longer error, which would lose its place. */
const MESSAGE_CHARS_MAX = 450

/** The most elements that a look may have around a library's mount point, and still be blank. */
const WRAPPERS_MAX = 3

/** Whether the document shows nothing but, at most, the elements in which a library was mounted. */
const isBlank = ({ body } = document) =>
  !body.textContent?.trim() && !body.querySelector(':not(div)') && body.querySelectorAll('div').length <= WRAPPERS_MAX

/** Returns a function that tells whether an error has ended an animation loop, which leaves a canvas frozen. */
function watchLoops() {
  const request = requestAnimationFrame.bind(window)
  const [called, requested] = [new WeakSet(), new WeakSet()]
  /** @type {FrameRequestCallback | undefined} */
  let failed
  window.requestAnimationFrame = callback => {
    requested.add(callback)
    if (callback === failed) failed = undefined
    return request(time => {
      requested.delete(callback)
      try {
        callback(time)
      } catch (error) {
        if (called.has(callback) && !requested.has(callback)) failed = callback
        throw error
      } finally {
        called.add(callback)
      }
    })
  }
  return () => failed !== undefined
}

/** Returns a function that gives the focus back to a control which a drawing has removed and a later one has again. */
function keepFocus() {
  const nameOf = (/** @type {Element} */ it) =>
    String([it.localName, ...['id', 'name', 'type', 'data-key', 'aria-label'].map(key => it.getAttribute(key))])
  const alike = (/** @type {string} */ name) =>
    [...document.querySelectorAll('input, textarea, select, button, a, [tabindex]')].filter(it => nameOf(it) === name)
  /** @type {{element: Element, name: string, at: number} | undefined} */
  let last
  addEventListener('focusin', ({ target }) => {
    const element = /** @type {Element} */ (target)
    last = { element, name: nameOf(element), at: alike(nameOf(element)).indexOf(element) }
  })
  addEventListener('pointerdown', ({ target }) => target === last?.element || (last = undefined), true)
  // A control that is still usable has lost the focus on purpose. A browser reports a removal before it is done.
  const isLeft = (/** @type {Element} */ it) => it !== document.activeElement && it.getClientRects().length > 0 && !it.matches(':disabled')
  addEventListener('focusout', () => queueMicrotask(() => last && isLeft(last.element) && (last = undefined)))
  return () => {
    if (!last || !document.hasFocus() || document.activeElement !== document.body) return
    // Another button in the same place may mean another move.
    const again = last.element.isConnected ? last.element : last.element.matches('input, textarea, select') && alike(last.name)[last.at]
    if (again instanceof HTMLElement) again.focus({ preventScroll: true })
  }
}

/**
 * @param {Record<'dom' | 'theme' | 'assets' | 'size' | 'storage' | 'code', string> & {teams: unknown[], stored: object, space: object}} files
 * @param {MessagePort} port
 * @param {(code: string, name: string) => Promise<any>} load
 */
export async function start({ dom, theme, code, teams, ...files }, port, load) {
  port.postMessage({ type: 'started' })
  /** @type {any} */
  let picture
  /** Set while drawing waits for the frame's size, because many boards measure themselves only once. */
  let waitsUntil = 0
  /** The last error, and whether it came from loading or calling the look. */
  let failure = { text: '', isFatal: false }
  let reported = ''
  const isFrozen = watchLoops()
  const judge = () => {
    if (!failure.isFatal && picture && !isBlank() && !isFrozen()) failure.text = ''
    const error = failure.isFatal || (picture && !waitsUntil) ? failure.text : ''
    if (error !== reported) port.postMessage({ type: 'error', error })
    reported = error
  }
  // Bundlers resolve assets against the module's URL, which is a `data:` URL. Line numbers stay as they are.
  const prefix = `import.meta.url = ${JSON.stringify(new URL('look.js', location.href))};`
  // The browser logs the error.
  const fail = (/** @type {any} */ error, isFatal = false) => {
    const [, line, column] = /look\.js:(\d+):(\d+)/.exec(error?.stack ?? '') ?? []
    const where = line ? ` (look.js:${line}:${Number(column) - (line === '1' ? prefix.length : 0)})` : ''
    if (isFatal || !failure.isFatal) failure = { text: `${error}`.slice(0, MESSAGE_CHARS_MAX) + where, isFatal }
    port.postMessage({ type: 'warning', warning: failure.text })
    setTimeout(judge, isFatal ? 0 : DRAWN_MS)
  }
  /** @param {unknown} error */
  const cannotDraw = error => {
    console.error(error)
    fail(error, true)
  }
  addEventListener('error', ({ error }) => error && fail(error))
  addEventListener('unhandledrejection', ({ reason }) => fail(reason))
  addEventListener('submit', event => event.preventDefault())

  // Following a link would replace the look.
  addEventListener('click', event => {
    const link = /** @type {Element} */ (event.target).closest?.('a[href]')?.getAttribute('href')
    if (typeof link !== 'string' || event.defaultPrevented) return
    event.preventDefault()
    if (link.startsWith('#')) document.getElementById(link.slice(1))?.scrollIntoView()
    else port.postMessage({ type: 'open', link })
  })
  // No content security policy covers WebRTC.
  for (const name of ['RTCPeerConnection', 'webkitRTCPeerConnection']) Reflect.deleteProperty(globalThis, name)

  const { h, svg, render, ignoreDoubleClicks } = await load(dom, 'dom.js')
  let hasChosen = false
  addEventListener('click', ({ detail }) => detail < 2 && (hasChosen = false), true)
  ignoreDoubleClicks(() => hasChosen)
  const [{ retryAssets }, { watchSize }, { provideStorage }] = await Promise.all(
    /** @type {const} */ (['assets', 'size', 'storage']).map(name => load(files[name], `${name}.js`)),
  )
  retryAssets(() => port.postMessage({ type: 'unreachable' }))
  provideStorage(files.stored, (/** @type {unknown} */ items) => port.postMessage({ type: 'store', json: JSON.stringify(items) }))
  const { measure, fill } = watchSize(files.space, (/** @type {object} */ size) => port.postMessage({ type: 'size', ...size }))
  const restoreFocus = keepFocus()
  document.body.replaceChildren()
  new MutationObserver(() => {
    restoreFocus()
    if (reported) setTimeout(judge, DRAWN_MS)
  }).observe(document.body, { subtree: true, childList: true, attributeFilter: ['disabled', 'hidden'] })

  /** @type {any} */
  let look
  try {
    look = await load(prefix + code.replace(/^\uFEFF?#!/, '//'), 'look.js')
    if (typeof look.default !== 'function') throw new TypeError('a look must have a function as its default export')
    document.head.append(
      h('style', null, look.theme === false ? BLANK : [theme, BASE]),
      h('style', null, look.css),
      h('style', null, FILLS),
    )
    if (look.fill === true) {
      fill()
      measure()
    }
    const { title, about, cover, offersChoices, offersOptional } = look
    const names = teams.map(team => team !== null && look.teamName?.(team))
    port.postMessage({ type: 'about', title, about, cover, offersChoices, offersOptional, teams: names, fit: look.fit === true })
  } catch (error) {
    return cannotDraw(error)
  }

  /** The choices that the page has not answered yet, by their numbers. @type {Map<number, (isAccepted: boolean) => void>} */
  const unanswered = new Map()
  let count = 0
  const choose = (/** @type {unknown} */ choice) => {
    hasChosen = true
    count += 1
    port.postMessage({ type: 'choose', json: JSON.stringify(choice ?? null), turn: picture?.turn, number: count })
    return new Promise(resolve => unanswered.set(count, resolve))
  }
  /** @type {unknown[]} */
  let clocks = []
  /** Only a look that reads the clocks is drawn again each second. */
  let showsClocks = false
  /** Libraries add dialogs and canvases of their own to the body. @type {Node[]} */
  let shown = []
  const redraw = () => {
    if (!picture || waitsUntil) return
    document.documentElement.lang = picture.language
    const given = {
      ...picture,
      choose,
      sendPostBattleChat: (/** @type {unknown} */ text) => port.postMessage({ type: 'chat', text: String(text) }),
      redraw,
      h,
      svg,
      get clocks() {
        return (showsClocks = true) && clocks
      },
    }
    try {
      shown = render(document.body, () => look.default(given), shown)
    } catch (error) {
      return cannotDraw(error)
    }
    if (failure.isFatal) failure = { text: '', isFatal: false }
    measure()
    if (failure.text || reported) setTimeout(judge, DRAWN_MS)
  }
  const askForSize = () => port.postMessage({ type: 'frame' })
  /** A frame learns its size later than the page does. @param {number[]} size What the page has given it. */
  const drawIfSized = ([width, height]) => {
    const { clientWidth, clientHeight } = document.documentElement
    const gap = Math.max(Math.abs(width - clientWidth), look.fill === true ? Math.abs(height - clientHeight) : 0)
    if ((width === 0 || gap > SCROLL_BAR_PX) && performance.now() < waitsUntil) return void setTimeout(askForSize, SIZE_POLL_MS)
    waitsUntil = 0
    redraw()
  }
  port.onmessage = ({ data }) => {
    if (data.frame) return drawIfSized(data.frame)
    if (typeof data !== 'string') {
      unanswered.get(data.number)?.(data.isAccepted)
      return void unanswered.delete(data.number)
    }
    const [before, sent] = [picture, JSON.parse(data)]
    if (Array.isArray(sent)) {
      clocks = sent
      return void (showsClocks && redraw())
    }
    picture = sent
    if (!waitsUntil && !reported && (!before || document.documentElement.clientWidth === 0)) {
      waitsUntil = performance.now() + SIZED_MS_MAX
      askForSize()
    }
    if (before?.turn !== picture.turn) for (const form of document.forms) form.reset()
    redraw()
  }
}
