// web/dom.js in a real browser: a redraw shows what is new, and keeps what the user has touched.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'

import { startBrowser } from './browser.mjs'

/** @type {import('playwright-core').Browser} */
let browser
/** @type {import('playwright-core').Page} */
let page
before(async () => {
  browser = await startBrowser()
  page = await browser.newPage()
  const source = readFileSync(new URL('../../web/dom.js', import.meta.url), 'utf8')
  await page.evaluate(async url => void (window.dom = await import(url)), `data:text/javascript,${encodeURIComponent(source)}`)
})
after(() => browser?.close())

/**
 * Empties the page, and returns a function that draws a view with a value. The view runs in the browser.
 * @param {(h: Function, value: any, own: object) => unknown} view `own` lasts from one drawing to the next.
 */
async function mount(view) {
  await page.evaluate(`document.body.replaceChildren(); window.own = {}; window.view = ${view}; 0`)
  return value => page.evaluate(value => window.dom.render(document.body, () => window.view(window.dom.h, value, window.own)), value)
}

test('a canvas shows its new picture', async () => {
  const draw = await mount((h, colour) => {
    const canvas = h('canvas')
    Object.assign(canvas.getContext('2d'), { fillStyle: colour }).fillRect(0, 0, 9, 9)
    return h('div', null, canvas)
  })
  for (const colour of ['red', 'blue']) await draw(colour)
  assert.deepEqual(await page.$eval('canvas', it => [...it.getContext('2d').getImageData(0, 0, 1, 1).data]), [0, 0, 255, 255])
})

test('a field keeps what was entered until it is drawn with another value', async () => {
  const draw = await mount((h, number) => [
    h('input', { id: 'line', value: number }),
    h('textarea', null, number),
    h('select', null, [1, 2, 3, 4].map(it => h('option', { selected: it === number }, it))),
    h('input', { type: 'checkbox', checked: number === 2 }),
  ])
  const shown = () => page.$$eval('input, textarea, select', all => all.map(it => (it.type === 'checkbox' ? it.checked : it.value)))
  await draw(1)
  await page.fill('#line', 'a')
  await page.fill('textarea', 'b')
  await page.selectOption('select', '4')
  await page.check('[type=checkbox]')
  await draw(1)
  assert.deepEqual(await shown(), ['a', 'b', '4', true])
  await draw(2)
  assert.deepEqual(await shown(), ['2', '2', '2', true])
  await page.fill('#line', 'half typed')
  await draw(3)
  assert.deepEqual(await shown(), ['half typed', '3', '3', false])
})

test('dialogs, details, lists and fields that the view follows show what it draws', async () => {
  const draw = await mount((h, isOn) => [
    h('dialog', { open: isOn }),
    h('details', { open: isOn }),
    h('select', { multiple: true }, [1, 2].map(it => h('option', { selected: isOn }, it))),
    h('input', { value: isOn ? 'a' : '', oninput: () => {} }),
  ])
  const shown = () => page.$$eval('body > *', ([dialog, details, list, field]) => [dialog.open, details.open, list.selectedOptions.length, field.value])
  await draw(true)
  await page.$eval('details', it => (it.open = false))
  await page.fill('input', 'typed')
  await draw(true)
  assert.deepEqual(await shown(), [true, false, 2, 'typed'])
  await draw(false)
  assert.deepEqual(await shown(), [false, false, 0, ''])
})

const PLACES = {
  'a field among siblings that come and go': (h, step) => h('div', null, step === 0 && h('p', null, 'hint'), h('form', null, h('input')), h('p', null, step)),
  'an element that the view keeps': (_, __, own) => (own.root ??= Object.assign(document.createElement('div'), { innerHTML: '<input>' })),
  'such an element inside new ones': (h, step, own) => h('main', null, step === 1 && h('div'), h('section', null, (own.root ??= h('div', null, h('input'))))),
}
for (const [name, view] of Object.entries(PLACES)) {
  test(`${name} is never taken out of the page`, async () => {
    const draw = await mount(view)
    await draw(0)
    await page.$eval('input', it => it.addEventListener('focus', () => (window.own.focuses = (window.own.focuses ?? 0) + 1)))
    await page.focus('input')
    for (const step of [1, 0, 2]) {
      await page.keyboard.type(String(step))
      await draw(step)
    }
    assert.deepEqual([await page.inputValue('input'), await page.evaluate(() => window.own.focuses)], ['102', 1])
  })
}

test('an element that the view keeps is not changed into another', async () => {
  const draw = await mount((h, isOwn, own) => (isOwn ? (own.root ??= Object.assign(document.createElement('div'), { textContent: 'own' })) : h('div', null, 'other')))
  for (const isOwn of [false, true, false, true, true, false, true]) {
    await draw(isOwn)
    assert.equal(await page.innerHTML('body'), `<div>${isOwn ? 'own' : 'other'}</div>`)
  }
})

for (const [way, translate] of Object.entries({
  'in `font` elements': text => text.replaceWith(Object.assign(document.createElement('font'), { textContent: text.data.toUpperCase() })),
  'in place': text => void (text.data = text.data.toUpperCase()),
})) {
  test(`a translation ${way} stays until its text changes`, async () => {
    const draw = await mount((h, [word, time]) => h('p', { title: word }, word, h('time', null, time)))
    const shown = () => page.$eval('p', it => [it.title, it.textContent])
    await draw(['mine', 9])
    await page.evaluate(`{ const p = document.querySelector('p'); (${translate})(p.firstChild); p.title = 'MINE' }`)
    for (const time of [8, 7]) await draw(['mine', time])
    assert.deepEqual(await shown(), ['MINE', 'MINE7'])
    await draw(['yours', 7])
    assert.deepEqual(await shown(), ['yours', 'yours7'])
  })
}
