// Finds out what size a look needs: that of its content, or all that the page can give. This file can import nothing.

/** Styles that ask for the whole window, and others that depend on its height. */
const WHOLE = /\b100[dsl]?v(h|w|min)\b|(^|[\s,])(html|:root)\b[^{}]*{[^}]*[\s;{](min-)?height: 100%/
const RELATIVE = /\d[dsl]?v(h|min|max)\b/
/** A body that is lower has its content outside the flow. */
const EMPTY_PX = 64
const SETTLE_MS = 30

/** @typedef {{height: number, isTall: boolean, isWide: boolean}} Size The frame of a tall or wide look gets all free space in that direction. */

/**
 * Reports the size whenever it changes. Returns a function that measures at once, and one that asks for the whole space.
 * @param {{width: number, height: number}} expected The free space, for a look that asks while its frame is hidden.
 * @param {(size: Size) => void} report
 */
export function watchSize(expected, report) {
  const { body, documentElement: root } = document
  // Neither is ever taken back: the look would then change its size, and be measured again without end.
  const size = { height: 0, isTall: false, isWide: false }
  let [reported, ruleCount, isScheduled] = ['', 0, false]

  function readStyles() {
    const rules = [...document.styleSheets].flatMap(sheet => (sheet.href ? [] : [...sheet.cssRules]))
    const inline = [...document.querySelectorAll('html[style], [style*=vh], [style*=vw], [style*=vm]')]
    const texts = [
      ...(rules.length === ruleCount ? [] : rules.map(rule => rule.cssText)),
      ...inline.map(it => `${it.localName} { ${it.getAttribute('style')} }`),
    ]
    ruleCount = rules.length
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
      size.height = Math.ceil(root.getBoundingClientRect().height) + 1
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
      const isSettled = name === 'innerWidth' || size.isTall
      if (!isSettled) fill()
      return (isSettled && own?.get?.call(window)) || otherwise
    }
    Object.defineProperty(window, name, { ...own, get })
  }
  new ResizeObserver(measure).observe(body)
  new MutationObserver(schedule).observe(root, { subtree: true, childList: true, attributeFilter: ['class', 'style', 'open'] })
  addEventListener('resize', schedule)
  return { measure, fill }
}
