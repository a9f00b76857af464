// A person who plays on /play/ in a browser profile of their own.

import { outOfSight } from '../../browser.mjs'
import { DEADLINE_MS } from '../../wait.mjs'

/** @typedef {import('playwright-core').Page} Tab */
/**
 * @typedef {object} Screen what a person sees
 * @property {'pause' | 'lobby' | 'looking' | 'busy' | 'room' | 'battle' | 'end' | undefined} name
 * @property {string} text
 * @property {string[]} buttons
 * @property {string} [board] the round, and who has bid
 * @property {boolean} [isAsked]
 * @property {number} [clocks] how many are in sight
 * @property {string[]} [unseen] the news that is out of sight
 * @property {string} [link]
 * @property {string} [title]
 * @property {string} [typed]
 * @property {number} [canvas] the round that the look's canvas shows
 */

/** A button that has not appeared by then is gone. */
const CLICK_MS = 3_000

function readPage() {
  const isShown = selector => [...document.querySelectorAll(selector)].some(it => it.checkVisibility())
  const names = { end: '#end', battle: '#battle', looking: '#looking', busy: '#busy', room: '#room', lobby: '#start', pause: '#pause' }
  const isInSight = element => element.checkVisibility() && element.getBoundingClientRect().top >= 0 && element.getBoundingClientRect().bottom <= innerHeight
  return {
    name: Object.keys(names).find(name => isShown(names[name])),
    // biome-ignore lint/performance/useDomNodeTextContent: only the visible text counts
    text: document.body.innerText,
    buttons: [...document.querySelectorAll('main button')].filter(it => it.checkVisibility()).map(it => it.textContent),
    isAsked: isShown('#choices .form'),
    clocks: [...document.querySelectorAll('[role=timer]')].filter(isInSight).length,
    link: isShown('#link') ? document.querySelector('#link').value : undefined,
    title: document.title,
    typed: document.querySelector('#choices .form input')?.value,
  }
}

const readLook = () => ({ board: document.querySelector('#round')?.textContent, canvas: document.querySelector('canvas')?.getContext('2d').getImageData(0, 0, 1, 1).data[0] })

export class Visitor {
  /** The last one is in front. @type {Tab[]} */
  tabs = []
  #debugger

  /** @param {import('playwright-core').Browser} browser @param {string} url @param {string} name @param {object} viewport @param {string} game */
  static async create(browser, url, name, viewport, game) {
    const visitor = Object.assign(new Visitor(), { browser, url, name, game, errors: [], contexts: [] })
    await visitor.#addDevice({ viewport })
    return visitor
  }

  /** @param {import('playwright-core').BrowserContextOptions} options */
  async #addDevice(options) {
    this.context = await this.browser.newContext({ locale: 'en-US', reducedMotion: 'reduce', ...options })
    this.contexts.push(this.context)
    this.context.setDefaultTimeout(DEADLINE_MS)
    this.context.on('weberror', error => this.errors.push(String(error.error().stack)))
    await this.context.addInitScript(() => {
      const now = Date.now
      Date.now = () => now() + (window.clockOffset ?? 0)
    })
  }

  /** Goes on with the same player on a device of the other size. The first one sleeps meanwhile, and then wakes up. */
  async changeDevice() {
    const [before, isPhone] = [this.context, this.tab.viewportSize().width < 500]
    const storageState = await before.storageState()
    await before.setOffline(true)
    await this.#addDevice({ storageState, viewport: isPhone ? { width: 1366, height: 657 } : { width: 390, height: 664 } })
    await this.open()
    await this.tab.locator('#lobby:visible, #battle:visible').waitFor().catch(() => {})
    await before.setOffline(false)
  }

  /** Makes the next request for one of the page's routes, or for a part of the look, fail. @param {'api' | 'look'} kind */
  async failOnce(kind) {
    await this.context.route(`**/${kind}/*`, route => route.abort(), { times: 1 })
  }

  get tab() {
    return this.tabs.at(-1)
  }

  /** Whether the person is looking at a running tab. */
  get isThere() {
    return this.tabs.length > 0 && !this.#debugger
  }

  /** @param {string} [link] It may name another node, for which the browser would have other storage. */
  async open(link) {
    this.tabs.push(await this.context.newPage())
    await this.tab.goto(`${this.url}/play/${link ? new URL(link).search : `?game=${this.game}`}`)
  }

  /** Copies the tab with its `sessionStorage`, as browsers do. */
  async duplicate() {
    const [copy] = await Promise.all([this.context.waitForEvent('page'), this.tab.evaluate(() => void window.open(location.href))])
    this.tabs.push(copy)
    await copy.waitForLoadState()
  }

  async close() {
    this.#debugger = undefined
    for (const tab of this.tabs.splice(0)) await tab.close()
  }

  /** Turns to the oldest tab. */
  async turn() {
    this.tabs.push(this.tabs.shift())
    this.context = this.tab.context()
    await this.tab.bringToFront()
    await this.press('Play here')
  }

  async reload() {
    await this.tab.reload()
  }

  async backAndForward() {
    await this.tab.goto(`${this.url}/health`)
    await this.tab.goBack()
    await this.tab.goForward()
    await this.tab.goBack()
  }

  /** Stops the tab's scripts, as a phone does in the background. */
  async freeze() {
    this.#debugger = await this.context.newCDPSession(this.tab)
    await this.#debugger.send('Debugger.enable')
    await this.#debugger.send('Debugger.pause')
  }

  async thaw() {
    if (!this.#debugger) return false
    await this.#debugger.detach()
    this.#debugger = undefined
  }

  /** @param {number} hours */
  async setClock(hours) {
    await this.tab.evaluate(offset => (window.clockOffset = offset), hours * 3_600_000)
  }

  /** @param {string} label @param {number} [clickCount] @returns {Promise<boolean>} whether there was such a button */
  async press(label, clickCount = 1) {
    const isInLook = ['Pass', 'Help'].includes(label)
    const place = isInLook ? this.tab.frameLocator('#look iframe') : this.tab
    const button = place.getByRole(label === 'Help' ? 'link' : 'button', { name: label, exact: true }).first()
    if (!(await button.isVisible())) return false
    // The screen can change at any moment.
    if (await this.tab.isVisible('#name')) await this.tab.fill('#name', this.name, { timeout: CLICK_MS }).catch(() => {})
    return await button.click({ clickCount, delay: clickCount > 1 ? 150 : 0, timeout: CLICK_MS }).then(() => true, () => false)
  }

  /** @param {string} text @param {boolean} isSent */
  async bid(text, isSent) {
    const field = this.tab.getByLabel('Bid')
    await field.fill(text, { timeout: CLICK_MS }).catch(() => {})
    if (isSent) await field.press('Enter', { timeout: CLICK_MS }).catch(() => {})
  }

  /** @param {Tab} tab @returns {Promise<Screen>} */
  async screen(tab = this.tab) {
    // The tab may be loading.
    const page = await tab.evaluate(readPage).catch(() => ({ text: '', buttons: [] }))
    const look = await tab.frames()[1]?.evaluate(readLook).catch(() => {})
    return { ...page, ...look, unseen: await tab.evaluate(outOfSight).catch(() => []) }
  }

  async dispose() {
    for (const context of this.contexts) await context.close()
  }
}
