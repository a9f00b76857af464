// Finds out what size a look needs: that of its content, or all that the page can give. This file can import nothing.

/** Styles that ask for the whole window, and others that depend on its height. */
const WHOLE = /\b100[dsl]?v(h|min)\b|(^|[\s,])(html|:root)\b[^{}]*{[^}]*[\s;{](min-)?height: 100%/
const RELATIVE = /\d[dsl]?v(h|min|max)\b/
/** A body that is lower has its content outside the flow. */
const EMPTY_PX = 64
const SETTLE_MS = 30
/** Content that grows with the frame this often in a row is sized by the window, in a style sheet that cannot be read. */
const GROWTHS_MAX = 3

/** Returns the style rules of a sheet or a group of rules. @param {CSSRuleList} rules @returns {CSSStyleRule[]} */
const styleRulesOf = rules =>
  [...rules].flatMap(rule => (rule instanceof CSSStyleRule ? [rule] : rule instanceof CSSGroupingRule ? styleRulesOf(rule.cssRules) : []))

/** An embedded picture may contain anything. @param {string} css */
const withoutUrls = css => css.replace(/url\([^)]*\)/g, '')

/** A library's style sheet has many rules that a look never uses. @param {string} selector */
function isUsed(selector) {
  try {
    return document.querySelector(selector) !== null
  } catch {
    return false
  }
}

/** @typedef {{height: number, isTall: boolean, isWide: boolean, extents: {content: number, frame: number}[]}} Size
 *   The frame of a tall or wide look gets all free space in that direction. `extents` has the width and the height. */

/**
 * Reports the size whenever it changes. Returns a function that measures at once, and one that asks for the whole space.
 * @param {{width: number, height: number}} expected The free space, for a look that asks while its frame is hidden.
 * @param {(size: Size) => void} report
 */
export function watchSize(expected, report) {
  const { body, documentElement: root } = document
  // Neither is ever taken back: the look would then change its size, and be measured again without end.
  /** @type {Size} */
  const size = { height: 0, isTall: false, isWide: false, extents: [] }
  let [reported, ruleCount, isScheduled] = ['', 0, false]

  /** The rules that depend on the window. @type {{selector: string, text: string}[]} */
  let relative = []
  let [last, growths, isTouched] = [{ frame: 0, excess: 0 }, 0, false]

  /** The lowest point that content outside the flow, such as a menu, has reached. */
  let lowest = 0

  function readStyles() {
    const sheets = [...document.styleSheets].filter(sheet => !sheet.href)
    const count = sheets.reduce((sum, sheet) => sum + sheet.cssRules.length, 0)
    if (count !== ruleCount) {
      const rules = sheets.flatMap(sheet => styleRulesOf(sheet.cssRules))
      relative = rules
        .map(rule => ({ selector: rule.selectorText, text: withoutUrls(rule.cssText) }))
        .filter(({ text }) => WHOLE.test(text) || RELATIVE.test(text))
    }
    ruleCount = count
    const inline = [...document.querySelectorAll('html[style], [style*=vh], [style*=vm]')]
    const texts = [
      ...relative.filter(({ selector }) => isUsed(selector)).map(({ text }) => text),
      ...inline.map(it => withoutUrls(`${it.localName} { ${it.getAttribute('style')} }`)),
    ]
    if (texts.some(text => WHOLE.test(text))) fill()
    size.isTall ||= texts.some(text => RELATIVE.test(text))
  }

  function measure() {
    if (!size.isTall || !size.isWide) readStyles()
    if (root.clientWidth > 0) {
      const { height, bottom } = body.getBoundingClientRect()
      // The frame is one pixel higher than the body, and whatever is found there is placed against the window.
      const isBelow = (/** @type {number} */ part) =>
        (document.elementFromPoint(part * root.clientWidth, Math.ceil(bottom)) ?? root) !== root
      if (!size.isTall && scrollY === 0 && [0.1, 0.5, 0.9].some(isBelow)) height < EMPTY_PX ? fill() : (size.isTall = true)
      size.isWide ||= root.scrollWidth > root.clientWidth
      const inFlow = Math.ceil(root.getBoundingClientRect().height) + 1
      if (root.scrollHeight > Math.max(inFlow, root.clientHeight)) lowest = root.scrollHeight
      size.height = Math.max(inFlow, lowest)
      size.extents = [
        { content: root.scrollWidth, frame: root.clientWidth },
        { content: root.scrollHeight, frame: root.clientHeight },
      ]
      const now = { frame: root.clientHeight, excess: size.height - root.clientHeight }
      if (now.frame !== last.frame) growths = now.frame > last.frame && now.excess > 0 && now.excess === last.excess ? growths + 1 : 0
      last = now
      if (growths >= GROWTHS_MAX) fill()
    }
    if (JSON.stringify(size) !== reported) report(size)
    reported = JSON.stringify(size)
  }

  function schedule() {
    if (isScheduled) return
    isScheduled = true
    setTimeout(() => {
      isScheduled = false
      measure()
    }, SETTLE_MS)
  }

  function fill() {
    if (root.classList.contains('fills')) return
    Object.assign(size, { isTall: true, isWide: true })
    root.classList.add('fills')
    schedule()
  }

  for (const [name, otherwise] of /** @type {const} */ ([
    ['innerWidth', expected.width],
    ['innerHeight', expected.height],
  ])) {
    const own = Object.getOwnPropertyDescriptor(window, name)
    const get = () => {
      // Libraries for dragging and tooltips also read the height, and a board must not grow under the player's hand.
      const isSettled = name === 'innerWidth' || isTouched || (size.isTall && size.isWide)
      if (!isSettled) fill()
      return (isSettled && own?.get?.call(window)) || otherwise
    }
    Object.defineProperty(window, name, { ...own, get })
  }
  new ResizeObserver(measure).observe(body)
  new MutationObserver(schedule).observe(root, { subtree: true, childList: true, attributeFilter: ['class', 'style', 'open'] })
  addEventListener('resize', schedule)
  for (const event of ['pointerover', 'keydown']) addEventListener(event, () => (isTouched = true), true)
  return { measure, fill }
}
