// Helpers for the tests of /play/. SCREENSHOTS names a directory for pictures of the pages.

import { join } from 'node:path'

import axe from 'axe-core'

import { outOfSight } from '../browser.mjs'
import { DEADLINE_MS, until } from '../wait.mjs'

/** @import { Browser, BrowserContext, Frame, Page } from 'playwright-core' */

/** Time for a look to adapt to the window before a screenshot. */
const SETTLE_MS = 400
export const DESKTOP = { width: 1200, height: 900 }
export const PHONE = { width: 360, height: 664 }

/**
 * Returns a browser profile of its own.
 * @param {Browser} browser
 * @param {typeof PHONE} viewport
 * @param {string[]} complaints Gets the errors and dialogs of its pages.
 */
export async function newProfile(browser, viewport, complaints) {
  const profile = await browser.newContext({ locale: 'en-US', viewport, reducedMotion: 'reduce' })
  profile.setDefaultTimeout(DEADLINE_MS)
  profile.on('page', page => {
    page.on('pageerror', error => error.message.includes('on purpose') || complaints.push(String(error.stack)))
    page.on('dialog', dialog => (complaints.push(`a dialog: ${dialog.type()}`), dialog.dismiss()))
  })
  return profile
}

/** @param {BrowserContext} profile @param {string} url @param {string} [name] The player's. */
export async function openTab(profile, url, name) {
  const page = await profile.newPage()
  await page.goto(url)
  if (name) await page.locator('#start').getByLabel('Your name').fill(name)
  return page
}

/** Checks that the page fits a desktop and a phone, with a battle's news in sight. @param {Page} page @param {string} name */
export async function picture(page, name) {
  const own = page.viewportSize() ?? DESKTOP
  for (const [device, viewport] of Object.entries({ desktop: DESKTOP, phone: PHONE })) {
    await page.setViewportSize(viewport)
    await page.waitForFunction(width => innerWidth === width && document.documentElement.scrollWidth <= width, viewport.width)
    let hidden
    await until(() => `${hidden} in sight on the ${device}`, async () => (hidden = await page.evaluate(outOfSight)).length === 0)
    if (!process.env.SCREENSHOTS) continue
    // Chromium does not draw a look that is outside the window.
    await page.waitForTimeout(SETTLE_MS)
    await page.setViewportSize({ ...viewport, height: await page.evaluate(() => document.documentElement.scrollHeight) })
    await page.waitForTimeout(SETTLE_MS)
    await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${device}.png`) })
  }
  await page.setViewportSize(own)
}

/**
 * Fails if axe-core finds something serious in a page or a frame, without the frames inside it. It misjudges what changes
 * while it runs, such as a button that becomes enabled, so only a finding that lasts counts.
 * @param {Page | Frame} frame
 * @param {string} name
 */
export async function assertAccessible(frame, name) {
  if (!(await frame.evaluate(() => 'axe' in window))) await frame.evaluate(axe.source)
  let found
  await until(() => `${name} to be free of ${found.join('; ')}`, async () => {
    const { violations } = await frame.evaluate(() => window.axe.run({ iframes: false, resultTypes: ['violations'] }))
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')
    found = serious.map(({ id, nodes }) => `${id}: ${nodes.map(it => it.target)}`)
    return found.length === 0
  })
}

/** Checks a screen at both sizes, and with axe-core. @param {Page} page @param {string} name */
export async function inspect(page, name) {
  await picture(page, name)
  await assertAccessible(page, name)
}

/** @param {Page} page @param {string} name */
export const press = (page, name) => page.getByRole('button', { name, exact: true }).click()
/** @param {Page} page */
export const look = page => page.frameLocator('#look iframe')
/** @param {Page} page @param {string} text */
export const result = (page, text) => page.locator('#end:not([hidden]) #result', { hasText: text }).waitFor()

/** Returns the link for a friend. @param {Page} host */
export async function invite(host) {
  await press(host, 'Invite a friend')
  return await host.getByLabel('Invitation link').locator('visible=true').first().inputValue()
}

/** @param {Page} page */
export async function giveUp(page) {
  await press(page, 'Give up')
  await press(page, 'Really give up?')
}
