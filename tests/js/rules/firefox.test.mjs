// A whole game on /play/ in the installed Firefox, with the look of the example Bullseye. Playwright needs its own build
// of Firefox, so Puppeteer drives this one.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { test } from 'node:test'

import { launch } from 'puppeteer-core'

import { onPath, temporary } from '../programs.mjs'
import { startServer, writeFiles } from '../server.mjs'
import { DEADLINE_MS, until } from '../wait.mjs'
import { STEADY } from './letters.mjs'

/** @import { Frame, Page } from 'puppeteer-core' */

/** Waits for a visible element with this text, and returns it. @param {Page | Frame} place @param {string} selector @param {RegExp} text */
function shown(place, selector, text) {
  const find = (selector, source) => [...document.querySelectorAll(selector)].find(it => it.checkVisibility() && new RegExp(source).test(it.textContent))
  return place.waitForFunction(find, { polling: 100 }, selector, text.source)
}

/** Firefox hardly draws a window that is behind another. @param {Page} page @param {() => Promise<any>} find */
async function click(page, find) {
  await page.bringToFront()
  await (await find()).click()
}

/** @param {Page} page @param {RegExp} text */
const press = (page, text) => click(page, () => shown(page, 'button', text))

/** @param {Page} page @param {string} selector @param {string} text */
async function retype(page, selector, text) {
  await page.waitForSelector(selector, { visible: true })
  await page.$eval(selector, it => (it.focus(), it.select()))
  await page.keyboard.type(text)
  await page.keyboard.press('Tab')
}

/** Waits until the look shows this round, and returns its frame. @param {Page} page @param {number} round */
function lookAt(page, round) {
  const shows = frame => frame?.evaluate(text => document.body.textContent.includes(text), `Round ${round} of 3`).catch(() => false)
  return until(`round ${round}`, async () => {
    const [frame] = page.mainFrame().childFrames()
    return (await shows(frame)) && frame
  })
}

test('two friends play a game to its end in Firefox, through a reload, and start a rematch', async t => {
  const dir = temporary()
  cpSync(new URL('../../../examples/bullseye', import.meta.url), dir, { recursive: true })
  writeFiles({ 'rulesets/classic.toml': readFileSync(`${dir}/rulesets/classic.toml`, 'utf8').replace('30s', '10m') }, dir)
  const { url, stop } = await startServer({ ...STEADY, PACKS_DIR: dir })
  t.after(stop)
  const browser = await launch({
    browser: 'firefox',
    executablePath: onPath('firefox-esr', 'firefox'),
    timeout: DEADLINE_MS,
    defaultViewport: { width: 1200, height: 900 },
    // Neither the browser nor a page can reach another host by its name.
    extraPrefsFirefox: { 'network.dns.disabled': true, 'intl.accept_languages': 'en' },
  })
  t.after(() => browser.close())
  const complaints = []
  const open = async (link, name) => {
    const page = await (await browser.createBrowserContext()).newPage()
    page.setDefaultTimeout(DEADLINE_MS)
    page.on('pageerror', error => complaints.push(String(error)))
    await page.goto(link)
    await retype(page, '#name', name)
    return page
  }

  const ann = await open(`${url}/play/`, 'Ann')
  await click(ann, () => shown(ann, 'summary', /Options for a private game/))
  await retype(ann, '#terms input[type=number]', '3')
  await press(ann, /^Invite a friend/)
  await shown(ann, 'button', /^Copy link/)
  const bob = await open(await ann.$eval('#link', it => it.value), 'Bob')
  await press(bob, /^Join the game/)
  await press(ann, /^Start with 2 players/)
  for (const round of [1, 2, 3]) {
    if (round === 2) await bob.reload()
    for (const page of [ann, bob]) await click(page, async () => (await lookAt(page, round)).waitForSelector('.number:enabled'))
  }
  for (const page of [ann, bob]) await shown(page, '#result', /You have won|You have lost|Draw|You came|You share/)
  for (const page of [ann, bob]) await press(page, /^Play again/)
  for (const page of [ann, bob]) await lookAt(page, 1)
  assert.deepEqual(complaints, [])
})
