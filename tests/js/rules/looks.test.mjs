// What a look can do in its frame on /play/.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { nextFit, UNSCALED } from '../../../web/game/scale.js'
import { startCluster } from '../server.mjs'
import { until, within } from '../wait.mjs'
import { friends, packWith } from './friends.mjs'
import { STEADY } from './letters.mjs'
import { DESKTOP, look, openTab, press } from './pages.mjs'

const { serve, profile, open, pair } = friends()

const dot = width => `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="1"/>`

test('a look gets the height of its content, or the whole space if it asks for that in any way', async () => {
  const page = await open(`${(await serve()).url}/play/`, 'Ann')
  const sizeOf = code => page.evaluate(async code => {
    const { Look } = await import('../web/game/look.js')
    const place = document.body.appendChild(document.createElement('div'))
    const shown = new Look(place, { code, teams: [], title: 'Look' }, { changed() {} })
    shown.draw({ language: 'en' })
    window.read = () => [place.firstChild.classList.contains('tall') ? 'tall' : place.firstChild.offsetHeight, shown.isWide]
  }, code)
  const styled = style => `export default ({ h }) => h('div', { style: ${style} }, 'board')`
  for (const [code, ...expected] of [
    [styled('"height: 200px"'), 201, false],
    [styled('"height: 200px; width: 3000px"'), 201, true],
    [`export const css = '.unused { height: 100vh } div { background: url(data:,3vh) }'; ${styled('"height: 200px; max-width: 100vw"')}`, 201, false],
    [styled('"position: absolute; top: 40px; height: 300px"'), 340, false],
    [styled('"height: 80vh"'), 'tall', false],
    [styled('"height: 100vh"'), 'tall', true],
    [styled('"position: absolute; inset: 0"'), 'tall', true],
    [styled('"height:" + innerHeight + "px"'), 'tall', true],
    [`export const css = 'html, body { height: 100% }'; ${styled('""')}`, 'tall', true],
  ]) {
    await sizeOf(code)
    let size
    await until(() => `${expected} instead of ${size} for ${code}`, async () => String((size = await page.evaluate(() => window.read()))) === String(expected))
  }
})

test('a look with `fit` is scaled down, unless no scale helps or the player wants its size', async () => {
  const code = `export const fit = true
    export const css = 'body { margin: 0; padding: 0 }'
    export default ({ h, choose }) => h('div', { style: 'width: 2000px; height: calc(100vh + 30px); text-align: right' }, h('button', { onclick: () => choose('win') }, 'Win'))`
  const { ann } = await pair(await serve({ 'look.js': code }))
  const excess = () => ann.frames()[1].evaluate(({ scrollWidth, clientWidth } = document.documentElement) => scrollWidth - clientWidth)
  await press(ann, 'Actual size')
  await until('the whole width', async () => (await excess()) > 900)
  await press(ann, 'Fit')
  await until('a board that fits', async () => (await excess()) <= 2 && (await ann.frames()[1].evaluate(() => innerWidth)) < 2_050)
  const [box, point] = [await ann.locator('.look').boundingBox(), await look(ann).getByText('Win').evaluate(it => [it.offsetLeft + 9, it.offsetTop + 9, innerWidth])]
  await ann.mouse.click(box.x + (point[0] * box.width) / point[2], box.y + (point[1] * box.width) / point[2])
  await ann.locator('#end').waitFor()
  await press(ann, 'Actual size')
  await until('the whole width below the result', async () => (await excess()) > 900)
})

test('a scaled look grows with the window, and for the next battle', async () => {
  const code = `export const fit = true
    export const offersChoices = false
    export default ({ h, end }) => h('div', { style: 'height: ' + (end ? 1200 : 800) + 'px' }, 'board')`
  const { ann, bob } = await pair(await serve({ 'look.js': code }))
  const scale = () => ann.locator('#look').evaluate(it => Number(it.style.getPropertyValue('--scale') || 1))
  await ann.setViewportSize({ ...DESKTOP, height: 700 })
  await until('a smaller board', async () => (await scale()) < 0.8)
  await ann.setViewportSize({ ...DESKTOP, height: 1_100 })
  await until('the whole board', async () => (await scale()) === 1)
  await press(ann, 'win')
  await until('a smaller board after the end', async () => (await scale()) < 1)
  for (const page of [ann, bob]) await press(page, 'Play again')
  await until('the whole board in the rematch', async () => (await scale()) === 1)
})

test('a look is scaled to fit a window that shrinks between two steps', () => {
  const measured = frame => [{ content: 500, frame: 500 }, { content: 800, frame }]
  const first = nextFit({ ...UNSCALED, scale: 1 }, measured(780))
  assert.equal(nextFit(first, measured(600 / first.scale)).scale.toFixed(3), '0.750')
})

test('a board that grows with the width is scaled until it fits, unless it has no greatest width', () => {
  const fitOf = widthMax => {
    for (let fit = { ...UNSCALED, scale: 1 }; ; ) {
      const [width, height] = [320 / fit.scale, 246 / fit.scale]
      const next = nextFit(fit, [{ content: width, frame: width }, { content: Math.max(height, Math.min(width, widthMax)), frame: height }])
      if (next === fit) return [fit.scale.toFixed(2), fit.scrolling]
      fit = next
    }
  }
  assert.deepEqual([fitOf(430), fitOf(Infinity)], [['0.57', []], ['1.00', [1]]])
})

/** Loads one asset in each way, and counts its visits. */
const LOADER = `const image = src => new Promise((onload, onerror) => Object.assign(new Image(), { onload, onerror, src })).then(({ target }) => target.naturalWidth)
const request = url => new Promise((resolve, onerror) => {
  const it = Object.assign(new XMLHttpRequest(), { onload: () => resolve(it.status === 200 && it.response), onerror })
  it.open('GET', url)
  it.responseType = 'blob'
  it.send()
})
const worker = url => new Promise(resolve => {
  const code = 'onmessage = async ({ data }) => postMessage(await fetch(data).then(it => it.text(), () => "blocked"))'
  Object.assign(new Worker(URL.createObjectURL(new Blob([code]))), { onmessage: ({ data }) => resolve(data) }).postMessage(new URL(url, document.baseURI).href)
})
localStorage.visits = Number(localStorage.getItem('visits')) + 1
document.cookie = 'name=Ann; path=/'
let loaded = []
export default ({ redraw, h }) => {
  if (loaded.length === 0) Promise.all([
    image('assets/flaky-1.svg'),
    request('assets/flaky-2.svg').then(URL.createObjectURL).then(image),
    fetch(new URL('assets/flaky-3.json', import.meta.url)).then(it => it.json()),
    worker('assets/läufer.txt'),
    worker('/health'),
    image('assets/missing.png').catch(() => 'missing'),
  ]).then(all => loaded.length === 0 && redraw(loaded = all))
  return h('p', null, [...loaded, localStorage.visits, document.cookie].join(' '))
}`

test('a look loads its assets in every way, also after a failed request, and has storage', async () => {
  const files = { 'art/flaky-1.svg': dot(1), 'art/flaky-2.svg': dot(2), 'art/flaky-3.json': '3', ['art/läufer.txt'.normalize('NFD')]: 'text' }
  const node = await serve({ 'look.js': LOADER, ...files })
  const [anns, failed] = [await profile(), new Set()]
  await anns.route(/flaky|inside\.js/, route => (failed.has(route.request().url()) ? route.continue() : failed.add(route.request().url()) && route.abort()))
  const { ann } = await pair(node, { ann: await openTab(anns, `${node.url}/play/`, 'Ann') })
  await look(ann).getByText('1 2 3 text blocked missing 1 name=Ann').waitFor()
  await ann.reload()
  await look(ann).getByText('missing 2 name=Ann').waitFor()
})

const FRAGILE = `const root = Object.assign(document.createElement('div'), { textContent: 'board' })
const fail = () => { throw new Error('it fails on purpose') }
export default ({ view: { said }, forms, choose, h }) => said.includes('break')
  ? (setTimeout(() => root.firstChild && (root.replaceChildren(), fail())), root)
  : [
    h('button', { onclick: fail }, 'Fail'),
    forms.length > 0 && h('form', { onsubmit: ({ target }) => choose(target[0].value) }, h('input')),
    h('p', null, 'Said: ' + said),
  ]`

test('a look survives a lesser error and keeps the focus, but gives way when it is blank', async () => {
  const { ann, bob } = await pair(await serve({ 'look.js': FRAGILE }))
  await look(ann).getByText('Fail').click()
  await look(ann).getByRole('textbox').click()
  const field = await look(ann).getByRole('textbox').elementHandle()
  await ann.keyboard.type('again\n')
  await until('an empty field', async () => (await field.inputValue()) === '')
  assert.ok(await field.evaluate(it => it === document.activeElement), 'the field has never left the page')
  await ann.keyboard.type('one\n')
  await look(bob).getByRole('textbox').fill('two')
  await bob.keyboard.press('Enter')
  await look(ann).locator('input:focus').waitFor()
  await ann.keyboard.type('break\n')
  await bob.locator('#view', { hasText: 'it fails on purpose' }).waitFor()
  await press(bob, 'left')
  await ann.locator('#view', { hasText: /on purpose.*left/s }).waitFor()
})

const LOOPING = `const canvas = document.body.appendChild(document.createElement('canvas'))
document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href: 'assets/board.css' }))
let said = []
const frame = () => {
  if (said.includes('left')) throw new Error('it fails on purpose')
  requestAnimationFrame(frame)
}
requestAnimationFrame(frame)
export const offersChoices = false
export default ({ view }) => void (said = view.said)`

test('a canvas that a library adds stays, fills the frame, and gives way when its loop ends or the player asks', async () => {
  const { ann } = await pair(await serve({ 'look.js': LOOPING, 'art/board.css': 'canvas { display: block; height: 100vh }' }))
  await ann.locator('.look.tall').waitFor()
  await press(ann, 'Text view')
  await ann.locator('#view', { hasText: 'Has spoken' }).waitFor()
  await press(ann, 'Board view')
  await look(ann).locator('canvas').waitFor()
  await press(ann, 'left')
  await ann.locator('#view', { hasText: 'it fails on purpose' }).waitFor()
})

test('assets come from another node when the one that served the page dies', async t => {
  const code = `export const offersChoices = false
    export default ({ view, h }) => h('img', { key: view.said.length, src: 'assets/' + view.said.length + '.svg' })`
  const PACKS_DIR = packWith({ 'look.js': code, 'art/0.svg': dot(10), 'art/1.svg': dot(11) })
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR, PLAY_PAGE: 'true', CLUSTER_INSTANCE_HOST: '127.0.0.1' })
  t.after(stop)
  const policy = async () => (await fetch(`${nodes[0].url}/play/`)).headers.get('content-security-policy')
  await until('the other nodes', () => policy().then(text => nodes.every(({ url }) => text.includes(new URL(url).host))))
  const ann = await open(`${nodes[0].url}/play/`, 'Ann', DESKTOP)
  const another = ann.waitForResponse(async it => it.url().endsWith('/assign') && !nodes[0].url.endsWith(`:${(await it.json()).data.port}`))
  await pair(nodes[0], { ann })
  await within('another node', another)
  await nodes[0].kill()
  await press(ann, 'left')
  await until('the next picture', async () => (await ann.frames()[1]?.evaluate(() => document.images[0]?.naturalWidth).catch(() => 0)) === 11)
})
