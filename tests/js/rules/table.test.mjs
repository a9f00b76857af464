// What /play/ shows during and after a battle.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { outOfSight } from '../browser.mjs'
import { until } from '../wait.mjs'
import { friends } from './friends.mjs'
import { inspect, invite, openTab, PHONE, press, result } from './pages.mjs'

const { serve, profile, open, pair } = friends()

test('a rated battle is shown in words, and ends with its reason and the new rating', async () => {
  const { url } = await serve()
  const [ann, bob] = [await open(`${url}/play/`, 'Ann'), await open(`${url}/play/`, 'Bob')]
  await inspect(ann, 'lobby')
  await press(ann, 'Find an opponent')
  await ann.locator('#looking').waitFor()
  await inspect(ann, 'looking')
  await press(bob, 'Find an opponent')
  await press(ann, 'left')
  await until('the view', async () => /Has spoken\s+Ann: yes\s+Bob: no/.test(await bob.innerText('#view')))
  await inspect(bob, 'plain')
  await press(bob, 'win')
  await result(ann, 'You have lost')
  await ann.locator('#rating', { hasText: 'Your rating: 1184 (−16)' }).waitFor()
  assert.equal(await ann.textContent('#reason'), 'Bob wins (last word).')
  await inspect(ann, 'plain-end')
})

test('without a connection, a move is pending and the clocks are unknown', async () => {
  const { ann, bob } = await pair(await serve())
  await ann.context().setOffline(true)
  await ann.locator('#connection[data-state=lost]').waitFor({ state: 'attached' })
  await press(ann, 'left')
  await ann.getByText('Your move will be sent').waitFor()
  await ann.getByRole('button', { name: 'left', pressed: true }).waitFor()
  assert.doesNotMatch(await ann.innerText('#versus'), /\d/)
  await inspect(ann, 'offline')
  await ann.context().setOffline(false)
  await bob.locator('#view', { hasText: 'left' }).waitFor()
  await ann.locator('#versus', { hasText: /\d:\d\d/ }).waitFor()
})

test('a hidden tab says that a move is due, with a sound unless it is muted, and a notification on request', async () => {
  const node = await serve()
  const anns = await profile()
  // A browser without a window hides no tab, and shows no notification.
  await anns.addInitScript(() => {
    const signals = (window.signals = [])
    Object.defineProperty(document, 'hidden', { get: () => Boolean(window.isHidden) })
    window.OscillatorNode = new Proxy(OscillatorNode, { construct: (Tone, given) => (signals.push('tone'), new Tone(...given)) })
    window.Notification = class {
      static permission = 'granted'
      static requestPermission = async () => 'granted'
      constructor(title) {
        signals.push(title)
      }
      close() {}
    }
  })
  const { ann, bob } = await pair(node, { ann: await openTab(anns, `${node.url}/play/`, 'Ann') })
  const hide = isHidden => ann.evaluate(it => ((window.isHidden = it), document.dispatchEvent(new Event('visibilitychange'))), isHidden)
  const round = async () => {
    await press(ann, 'left')
    await ann.locator('#said', { hasText: 'Waiting for Bob' }).waitFor()
    await hide(true)
    const icon = await ann.getAttribute('#icon', 'href')
    assert.equal(await ann.title(), 'Talk')
    await press(bob, 'left')
    await until('the title', async () => (await ann.title()) === 'Your turn – Talk')
    assert.notEqual(await ann.getAttribute('#icon', 'href'), icon)
    await hide(false)
    return await ann.evaluate(() => [...new Set(window.signals.splice(0))])
  }
  assert.deepEqual(await round(), ['tone'])
  for (const name of ['Sound', 'Notification']) await press(ann, `${name} when a move is due`)
  assert.deepEqual(await round(), ['Your turn'])
})

test('a hidden tab says that the opponent has made an offer', async () => {
  const rules = `export default {
    start: () => ({}),
    choices: (_, seat) => (seat === 0 ? ['left'] : []),
    optional: ({ offer }, seat) => (offer === undefined ? ['offer'] : offer === seat ? [] : ['accept']),
    choose: (state, seat) => void (state.offer = seat),
    end: () => false,
  }`
  const { ann, bob } = await pair(await serve({ 'rules.js': rules }))
  await bob.getByRole('button', { name: 'offer' }).waitFor()
  await bob.evaluate(() => Object.defineProperty(document, 'hidden', { value: true }))
  await press(ann, 'offer')
  await until('the title', async () => (await bob.title()) === 'You have a new option – Talk')
})

test('the news stays in sight beside a tall look, and with eight players', async () => {
  const { ann, bob } = await pair(await serve({ 'look.js': `export default ({ h }) => h('div', { style: 'height: 900px' }, 'board')` }))
  await bob.close()
  await ann.locator('#versus li', { hasText: /Bob.*away/ }).waitFor()
  await inspect(ann, 'tall-look')
  await ann.setViewportSize(PHONE)
  const seats = await ann.evaluate(async check => {
    const { drawVersus } = await import('./versus.js')
    const players = Array.from({ length: 8 }, (_, at) => ({ id: String(at), name: `A rather long name ${at}` }))
    drawVersus({ connection: 'online', players, clocks: players.map(() => ({ running: false, total: 300 })), clocksAt: 0 })
    return [document.querySelectorAll('#versus li').length, (await import(check)).default()]
  }, await serveModule(ann, outOfSight))
  assert.deepEqual(seats, [8, []])
})

/** Returns the URL from which a page can import a function. @param {import('playwright-core').Page} page @param {Function} code */
async function serveModule(page, code) {
  await page.route('**/check.js', route => route.fulfill({ contentType: 'text/javascript', body: `export default ${code}` }))
  return './check.js'
}

test('"Your games" shows due moves beside an invitation and during a live battle', async () => {
  const { ann } = await pair(await serve(), { mode: 'Slow' })
  await ann.getByLabel('Mode').selectOption('Blitz')
  const link = await invite(ann)
  await inspect(ann, 'room-and-games')
  await ann.locator('#games .asked').click()
  await ann.locator('#view').waitFor()
  await press(await open(link, 'Cy'), 'Join the game')
  await ann.getByText('Cy is waiting for you').waitFor()
  await ann.click('#back')
  await ann.locator('#versus', { hasText: 'Cy' }).waitFor()
  await ann.locator('#back', { hasText: '1' }).click()
  await ann.locator('#games-over .asked', { hasText: 'Bob' }).waitFor()
  await inspect(ann, 'games-over')
})
