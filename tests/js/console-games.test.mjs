// The console of a cluster with several games, and the operator's routes behind it.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'

import { startBrowser } from './browser.mjs'
import { openConsole, visit } from './console-page.mjs'
import { closeAll } from './player.mjs'
import { temporary } from './programs.mjs'
import { lettersPack, meet, Writer } from './rules/letters.mjs'
import { startServer, writeFiles } from './server.mjs'
import { until } from './wait.mjs'

let browser
before(async () => (browser = await startBrowser()))
afterEach(closeAll)
after(() => browser?.close())

/** Waits until some columns of a table have these rows. @param {import('playwright-core').Page} page @param {string} name @param {string[]} columns @param {string[]} wanted */
function lists(page, name, columns, wanted) {
  let rows
  const read = (/** @type {Element[]} */ all, /** @type {string[]} */ names) =>
    all.map(row => names.map(it => row.querySelector(`[data-name="${it}"]`)?.textContent ?? 'none').join(' '))
  return until(() => `${wanted} instead of ${rows} in ${name}`, async () => {
    rows = await page.getByRole('table', { name, exact: true }).locator('tbody tr').evaluateAll(read, columns)
    return isDeepStrictEqual(rows.sort(), wanted)
  })
}

test('the console names and filters games only if there are several', async t => {
  const PACKS_DIR = temporary()
  const ruleSets = { live: 'default = true\nrating = "elo"\n[clocks]\nturn = "10m"' }
  const write = (/** @type {string} */ id, version = 1) =>
    writeFiles({ 'pack.json': JSON.stringify({ id, rules: 'rules.js' }) }, lettersPack({ ruleSets, version, dir: join(PACKS_DIR, id) }))
  write('acorns')
  const { node, stop } = await startServer({ PACKS_DIR, RATE_LIMIT_AUTH: '0' })
  t.after(stop)
  const page = await openConsole(t, browser, node)
  const filter = page.getByRole('combobox', { name: 'Game' })
  const pairIn = (/** @type {string} */ game, /** @type {Writer[]} */ like = []) =>
    Promise.all([0, 1].map(at => Writer.at(node, like[at]?.account, { game })))
  const play = async (/** @type {Writer[]} */ pair) => {
    await meet(pair)
    await pair[0].choose('win')
    await Promise.all(pair.map(player => player.hears('roomClosed')))
  }

  const first = await pairIn('acorns')
  await play(first)
  await page.getByRole('table', { name: 'Nodes' }).waitFor()
  assert.equal(await page.getByRole('table', { name: 'Games' }).count(), 0)
  await visit(page, 'battles')
  await lists(page, 'Battle reports', ['Game'], ['none'])
  assert.equal(await filter.count(), 0)

  await node.cli('deploy', write('beetles', 2), write('crows', 3))
  const second = await pairIn('beetles', first)
  await play(second)
  const room = await meet(await pairIn('crows'))
  await meet(await pairIn('beetles'))
  await node.cli('games', 'retire', 'crows')
  await second[0].ok('joinMatchmaking', { team: null })
  await first[1].ok('joinMatchmaking', { team: null })

  await visit(page, '')
  await lists(page, 'Games', ['Game', 'State', 'Battles', 'In the queue'], ['acorns default 0 1', 'beetles offered 1 1', 'crows retired 1 0'])
  const versions = await page.locator('[data-name="Version"]').allTextContents()
  assert.equal(new Set(versions.filter(it => /@[0-9a-f]{12}$/.test(it))).size, 3, `${versions}`)
  await page.getByRole('row', { name: /crows/ }).getByRole('link').first().click()
  await lists(page, 'Running battles', ['Game'], ['crows'])
  assert.equal(await filter.inputValue(), 'crows')
  await filter.selectOption('')
  await lists(page, 'Running battles', ['Game'], ['beetles', 'crows'])
  await visit(page, `rooms/${room}`)
  await page.getByText('Game: crows').waitFor()

  const own = `players/${first[0].id}`
  const both = ['acorns', 'beetles']
  const tables = { Queue: 'queue', 'Battle reports': 'battles', Ratings: own, 'Recent battles': own }
  for (const [name, path] of Object.entries(tables)) {
    await visit(page, path)
    await lists(page, name, ['Game'], path === 'battles' ? [...both, 'beetles', 'crows'] : both)
    await filter.selectOption('acorns')
    await lists(page, name, ['Game'], ['acorns'])
    await filter.selectOption('')
  }
  await page.getByRole('link', { name: 'In the queue of beetles' }).waitFor()

  for (const path of ['rooms', 'queue']) {
    const ask = (/** @type {string} */ it) => import('./api.js').then(({ ask }) => ask(it)).catch(error => [error.status, error.code])
    assert.deepEqual(await page.evaluate(ask, `${path}?game=chess`), [404, 'GAME_UNKNOWN'])
  }
})
