// The page /rules/ in a real browser, as an author has it open beside his editor.

import assert from 'node:assert/strict'
import { cp, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { startBrowser } from '../browser.mjs'
import { temporary } from '../programs.mjs'
import { startServer } from '../server.mjs'
import { DEADLINE_MS } from '../wait.mjs'

const HARBOUR = fileURLToPath(new URL('../../../examples/harbour/', import.meta.url))
const MARKUP = '<img src=x onerror="document.title=1">'
/** What can be chosen now. */
const OFFERS = '.asked .offers button'

let browser
let server
let rules
/** The rules as the example has them. */
let original
let page
let complaints

before(async () => {
  const folder = temporary()
  for (const name of ['rules.js', 'rules.js.map']) await cp(join(HARBOUR, name), join(folder, name))
  // A look loads late and moves the buttons below it. play.test.mjs covers looks.
  const manifest = JSON.parse(await readFile(join(HARBOUR, 'pack.json'), 'utf8'))
  await writeFile(join(folder, 'pack.json'), JSON.stringify({ ...manifest, look: undefined }))
  rules = join(folder, 'rules.js')
  original = await readFile(rules, 'utf8')
  ;[browser, server] = await Promise.all([startBrowser(), startServer({ PACKS_DIR: folder })])
})
after(async () => {
  await browser?.close()
  await server?.stop()
})

beforeEach(async () => {
  await page?.context().close()
  complaints = []
  page = await open()
  await save(original)
  await page.locator('#fault').waitFor({ state: 'detached' })
  const former = await page.inputValue('[name=seed]')
  await page.getByRole('button', { name: 'New battle' }).click()
  await page.waitForFunction(seed => document.querySelector('[name=seed]').value !== seed, former)
  await steps(1)
})

async function open(options = {}) {
  const context = await browser.newContext({ locale: 'en-US', viewport: { width: 1200, height: 900 }, ...options })
  const opened = await context.newPage()
  opened.setDefaultTimeout(DEADLINE_MS)
  opened.on('pageerror', error => complaints.push(error.stack))
  opened.on('console', message => message.type() === 'error' && complaints.push(message.text()))
  opened.on('request', request => new URL(request.url()).origin !== server.url && complaints.push(request.url()))
  await opened.goto(`${server.url}/rules/`)
  await opened.locator('#steps').waitFor()
  return opened
}

/** Saves the rules as editors do: all at once. */
async function save(text) {
  await writeFile(`${rules}.new`, text)
  await rename(`${rules}.new`, rules)
}

/** The rules with something done to them at the end of their file. */
const changed = code => `${original}\n{ const rules = module.exports.rules ?? module.exports.default; ${code} }\n`

/** Waits until the battle has so many steps; gives what they say. */
async function steps(count) {
  await page.waitForFunction(wanted => document.querySelectorAll('#steps li').length === wanted, count)
  return await page.locator('#steps li').allTextContents()
}

/** Clicks the last choice of whoever is asked first. */
async function play(times) {
  for (let left = times; left > 0; left -= 1) {
    const before = await page.locator('#steps li').count()
    await page.locator('.asked').first().locator('.offers button').last().click()
    await steps(before + 1)
  }
}

test('the same battle goes on by new rules as soon as they are saved', async () => {
  await play(4)
  const played = await steps(5)
  await save(changed(`const { view } = rules; rules.view = (state, viewer) => ({ tide: ${JSON.stringify(MARKUP)}, ...view(state, viewer) })`))
  const tide = page.locator('.seat .row', { hasText: 'tide' })
  await tide.first().waitFor()
  assert.deepEqual(await tide.locator('ins').allTextContents(), [MARKUP, MARKUP], 'both see it, as a text, marked as new')
  assert.match(await page.textContent('#note'), /^Reloaded at .*, 4 steps replayed in \d+\sms$/)
  assert.deepEqual(await steps(5), played)
  await play(1)
  assert.deepEqual(complaints, [])
})

test('a mistake is shown with its line, and the mended file plays on', async () => {
  await play(2)
  const played = await steps(3)
  const broken = original.replace(/\n {2}choose\(.*\{/, "$& console.log('so far'); null.oops;")
  assert.notEqual(broken, original)
  await save(broken)
  const fault = page.locator('#fault')
  await fault.waitFor()
  assert.match(await fault.locator('h2').textContent(), /^TypeError: /)
  assert.match(await fault.locator('code').textContent(), /src\/rules\.ts:\d+/)
  assert.equal(await fault.locator('.here').count(), 1)
  assert.match(await page.textContent('.console'), /so far$/)
  assert.match(await page.title(), /^TypeError/)
  await save(original)
  await fault.waitFor({ state: 'detached' })
  assert.deepEqual(await steps(3), played)
  await save('this is no JavaScript')
  await fault.filter({ hasText: 'can’t be loaded' }).waitFor()
  await save(original)
  await fault.waitFor({ state: 'detached' })
  assert.deepEqual(await steps(3), played)
  await play(1)
  assert.deepEqual(complaints, [])
})

test('a battle stands before the first choice that is no longer offered', async () => {
  await play(3)
  await save(changed('const { choices } = rules; rules.choices = (state, seat) => choices(state, seat).slice(0, 1)'))
  await page.locator('.notice', { hasText: 'no longer offer' }).waitFor()
  await steps(1)
  await play(1)
  assert.equal(await page.locator('.notice:visible').count(), 0)
  assert.deepEqual(complaints, [])
})

test('keys choose, look back without changing anything, and play on from there', async () => {
  await page.keyboard.press('1')
  await steps(2)
  await page.keyboard.press('2')
  const played = await steps(3)
  await page.keyboard.press('ArrowLeft')
  await page.keyboard.press('ArrowLeft')
  assert.equal(await page.getAttribute('#steps li:first-child button', 'aria-current'), 'step')
  assert.equal(await page.locator('.taken').count(), 1, 'what was chosen then is marked')
  assert.deepEqual(await steps(3), played)
  await page.keyboard.press('Enter')
  await steps(1)
  await page.getByRole('button', { name: 'Restore' }).click()
  assert.deepEqual(await steps(3), played)
  assert.deepEqual(complaints, [])
})

test('a battle played to its end can be looked at step by step, and begins anew with the same seed', async () => {
  const [view, seed] = [await page.locator('.view').first().textContent(), await page.inputValue('[name=seed]')]
  await page.getByRole('button', { name: 'Play to end' }).click()
  await page.locator('#where', { hasText: /has won|A draw/ }).waitFor()
  assert.equal(await page.locator(OFFERS).count(), 0)
  for (const key of ['r', 'e']) await page.keyboard.press(key)
  await page.locator('#steps button').nth(1).click()
  await page.locator(OFFERS).first().waitFor()
  await page.getByRole('button', { name: 'Restart' }).click()
  await steps(1)
  assert.equal(await page.inputValue('[name=seed]'), seed)
  assert.equal(await page.locator('.view').first().textContent(), view)
  assert.deepEqual(complaints, [])
})

test('the battle can be had back when a server that was away has begun another one', async () => {
  await play(3)
  const played = await steps(4)
  const other = await open()
  await page.route('**/rules/api/**', route => route.abort())
  await page.locator(OFFERS).first().click()
  await page.locator('.notice', { hasText: 'is not responding' }).waitFor()
  await other.getByRole('button', { name: 'New battle' }).click()
  await other.waitForFunction(() => document.querySelectorAll('#steps li').length === 1)
  await page.unroute('**/rules/api/**')
  await page.getByRole('button', { name: 'Restore' }).click()
  assert.deepEqual(await steps(4), played)
  await other.context().close()
})

test('earlier moments are shown by the present rules, also where nobody has seen them', async () => {
  await play(3)
  await save(changed('const { view } = rules; rules.view = (state, viewer) => ({ tide: state.coming.length, ...view(state, viewer) })'))
  const other = await open()
  const tide = other.locator('.seat .row', { hasText: 'tide' })
  await tide.first().waitFor()
  await other.locator('#steps button').nth(1).click()
  await other.locator('.taken').waitFor()
  assert.deepEqual(await tide.allTextContents(), ['tide 8', 'tide 8'])
  assert.equal(await other.locator('.seat ins').first().isVisible(), true, 'what the step changed is marked')
  await other.context().close()
  assert.deepEqual(complaints, [])
})

test('on a phone one player stands above the other, and nothing is wider than the screen', async () => {
  const phone = await open({ viewport: { width: 360, height: 740 } })
  await phone.locator(OFFERS).first().click()
  const [first, second] = await phone.locator('.seat').evaluateAll(seats => seats.map(seat => seat.getBoundingClientRect().toJSON()))
  assert.ok(second.top >= first.bottom)
  assert.equal(await phone.evaluate(() => document.documentElement.scrollWidth), 360)
  await phone.context().close()
  assert.deepEqual(complaints, [])
})
