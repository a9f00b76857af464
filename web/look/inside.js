// Runs a pack's look inside its frame. This file can import nothing.

const BASE =
  'body { display: flow-root; overflow-wrap: anywhere; background: none } input, select, textarea { min-height: 2.5rem; max-width: 100%; padding: .4rem .75rem; border: 1px solid var(--line); border-radius: .6rem; background: var(--card); color: var(--ink); font: inherit }'
/** For a look that was written for a blank page. */
const BLANK = ':root { color-scheme: light } body { display: flow-root; margin: 0; padding: 8px }'

/**
 * @param {{dom: string, theme: string, code: string, teams: unknown[]}} files
 * @param {MessagePort} port
 * @param {(code: string, name: string) => Promise<any>} load
 */
export async function start({ dom, theme, code, teams }, port, load) {
  let hasFailed = false
  const fail = (/** @type {any} */ error) => {
    hasFailed = true
    const where = /look\.js:\d+/.exec(error?.stack ?? '')
    port.postMessage({ type: 'error', error: `${error}${where ? ` (${where[0]})` : ''}` })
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
  const look = await load(code, 'look.js')
  if (typeof look.default !== 'function') throw new TypeError('a look must have a function as its default export')
  document.head.append(h('style', null, look.theme === false ? BLANK : [theme, BASE]), h('style', null, look.css))
  const { title, about, cover, offersChoices, offersOptional } = look
  port.postMessage({
    type: 'about',
    title,
    about,
    cover,
    offersChoices,
    offersOptional,
    teams: teams.map(team => team !== null && look.teamName?.(team)),
  })

  const measure = () => port.postMessage({ type: 'height', height: Math.ceil(document.body.getBoundingClientRect().height) })
  new ResizeObserver(measure).observe(document.body)
  /** The choices that the page has not answered yet, by their numbers. @type {Map<number, (isAccepted: boolean) => void>} */
  const unanswered = new Map()
  let count = 0
  const choose = (/** @type {unknown} */ choice) => {
    hasChosen = true
    count += 1
    port.postMessage({ type: 'choose', json: JSON.stringify(choice ?? null), turn: picture?.turn, number: count })
    return new Promise(resolve => unanswered.set(count, resolve))
  }
  /** @type {any} */
  let picture
  /** @type {unknown[]} */
  let clocks = []
  /** Only a look that reads the clocks is drawn again each second. */
  let showsClocks = false
  const redraw = () => {
    document.documentElement.lang = picture.language
    render(document.body, () =>
      look.default({
        ...picture,
        choose,
        redraw,
        h,
        svg,
        get clocks() {
          return (showsClocks = true) && clocks
        },
      }),
    )
    measure()
    if (hasFailed) port.postMessage({ type: 'error', error: '' })
    hasFailed = false
  }
  port.onmessage = ({ data }) => {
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
    if (before?.turn !== picture.turn) for (const form of document.forms) form.reset()
    redraw()
  }
}
