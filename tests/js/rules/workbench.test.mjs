// The mistakes that /rules/ shows, in new projects whose authors edit the sources while the watcher runs.

import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'

import { build } from 'esbuild'

import { startBrowser } from '../browser.mjs'
import { launch, temporary } from '../programs.mjs'
import { PATIENT, serverv2, startServer, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { link, pathOf } from './boardgame-io/projects.mjs'
import { DESKTOP, newProfile, openTab, picture, press } from './pages.mjs'

/** @import { Locator } from 'playwright-core' */

let browser
before(async () => (browser = await startBrowser()))
after(() => browser?.close())
afterEach(() => Promise.all(browser.contexts().map(context => context.close())))

/** Serves a pack, and opens its workbench. @param {import('node:test').TestContext} t @param {string} dir */
async function open(t, dir) {
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: dir })
  t.after(stop)
  const page = await openTab(await newProfile(browser, DESKTOP, []), `${url}/rules/`)
  await page.locator('#steps').waitFor()

  /** Makes a mistake, and returns the number of its line and a function that mends it. */
  function edit(file, from, to) {
    const before = readFileSync(join(dir, file), 'utf8')
    assert.ok(before.includes(from), from)
    writeFileSync(join(dir, file), before.replace(from, to))
    async function mend() {
      writeFileSync(join(dir, file), before)
      await until('no error', async () => (await page.locator('.notice.bad:visible').count()) === 0)
    }
    return { line: before.slice(0, before.indexOf(from)).split('\n').length, mend }
  }
  return { page, edit, problem: page.locator('.problem'), fault: page.locator('#fault'), lookError: page.locator('#look-error') }
}

/** Creates a project, and starts its watcher. @param {import('node:test').TestContext} t @param {string} template */
async function watched(t, template) {
  const dir = join(temporary(), 'game')
  await serverv2('rules', 'new', dir, '--template', template)
  link(dir)
  const watcher = launch([process.execPath, join(dir, 'build.mjs'), '--watch'])
  t.after(() => watcher.stop('SIGTERM'))
  await until('the first build', () => /build finished|built rules/.test(watcher.tail))
  return dir
}

/** Waits for an error at a place, whose marked line has this text. @param {Locator} notice @param {string} place @param {string} text */
async function shows(notice, place, text) {
  await notice.locator('code', { hasText: new RegExp(`^${place}(:\\d+)*$`) }).waitFor()
  await notice.locator('.here', { hasText: text }).waitFor()
}

/** Writes the word game of the tutorial. */
function wordGame() {
  const [, rules, look] = readFileSync(pathOf('docs/tutorial.md'), 'utf8').split('```js\n').map(text => text.split('```')[0])
  return writeFiles({ 'pack.json': '{"id": "secret",\n"rules": "rules.js", "look": "look.js"}', 'rules.js': rules, 'look.js': look })
}

test('a leak, a broken invariant and an error of the build have their place in the TypeScript source', async t => {
  const dir = await watched(t, 'harbour')
  const { page, edit, problem, fault } = await open(t, dir)
  const leak = edit('src/rules.ts', "const knows = viewer === seat || viewer === 'report'", 'const knows = true')
  await shows(problem, 'src/rules.ts', 'view({')
  await press(page, 'Play to end')
  await page.locator('#where', { hasText: /has won|A draw/ }).waitFor()
  assert.match(await problem.textContent(), /Player 0 sees what is hidden.* is in their view at sides\[1\]\.crew\[0\]\.name/)
  await press(page, 'Save as test')
  await page.getByText('The battle was not saved').waitFor()
  assert.equal(existsSync(join(dir, 'recorded-battles')), false)
  await picture(page, 'workbench-leak')
  await assert.rejects(serverv2('rules', 'test', dir, '--battles', '1'), { stdout: /sides\[1\]\.crew\[0\]\.name\n +see src\/rules\.ts:\d+/ })
  await leak.mend()

  const invariant = edit('src/rules.ts', 'crew.length + ships.length', 'crew.length + 2 * ships.length')
  await shows(problem, 'src/rules.ts', 'invariant:')
  assert.match(await problem.textContent(), /would fail at step \d+.*one sailor leaves the crew/)
  await press(page, 'Show that step')
  await page.locator('#steps [aria-current]', { hasText: new RegExp(`^${/step (\d+)/.exec(await problem.textContent())[1]} `) }).waitFor()
  await invariant.mend()
  await press(page, 'Save as test')
  await page.getByText('Saved to recorded-battles').waitFor()

  const syntax = edit('src/rules.ts', 'state.sides[seat].choice = choice', 'state.sides[seat].choice = = choice')
  await shows(fault, `src/rules.ts:${syntax.line}`, '= = choice')
  assert.equal(await fault.locator('h2').textContent(), 'SyntaxError: Unexpected "="')
})

test('the word game shows its spectators, and each mistake with its line', async t => {
  const dir = wordGame()
  const { page, edit, problem, fault, lookError } = await open(t, dir)
  const typo = edit('rules.js', '.test(text)', '.test(txet)')
  await page.locator('#note', { hasText: 'Reloaded' }).waitFor()
  await page.getByLabel('Secret word').fill('word')
  await page.getByLabel('Secret word').press('Enter')
  await shows(fault, `rules.js:${typo.line}`, 'txet')
  await typo.mend()
  await page.getByLabel('Your guess').waitFor()
  await page.frameLocator('#look-spectator iframe').getByText('????', { exact: true }).waitFor()
  assert.match(await page.textContent('#spectator'), /length 4/)
  assert.doesNotMatch(await page.textContent('#spectator'), /WORD/)

  const shown = edit('rules.js', 'viewer === 0 ||', 'viewer !== 1 ||')
  await page.locator('#spectator', { hasText: 'not every player sees view.secret' }).waitFor()
  await page.locator('#look-spectator').waitFor({ state: 'hidden' })
  await shown.mend()

  const leak = edit('rules.js', 'viewer === 0 ||', 'true ||')
  await problem.getByText("'WORD' is in their view at secret").waitFor()
  await assert.rejects(serverv2('rules', 'test', dir, '--battles', '8', '--seed', '1'), { stdout: /Player 1 sees what is hidden/ })
  await leak.mend()

  const first = edit('rules.js', 'state.secret?.length', 'state.secret.length')
  await shows(fault.filter({ hasText: 'The battle can’t start' }), `rules.js:${first.line}`, 'state.secret.length')
  assert.equal(await page.textContent('#note'), '')
  await first.mend()
  await page.getByLabel('Your guess').waitFor()

  for (const [file, from, to, notice] of [
    ['look.js', 'const onsubmit =', 'const onsubmit = =', lookError],
    ['look.js', 'view.guesses.map', 'view.guessed.map', lookError],
    ['pack.json', '"rules": ', '"rules" ', fault],
  ]) {
    const { line, mend } = edit(file, from, to)
    await shows(notice, `${file}:${line}`, to.trim())
    await mend()
  }
})

test('a look without a default export is named by its file, also if it is bundled', async t => {
  const dir = wordGame()
  const { edit, lookError } = await open(t, dir)
  edit('look.js', 'export default', 'export')
  await lookError.getByText('The look can’t be loaded: look.js').waitFor()
  writeFiles({ 'entry.js': "import { one } from './part.js'\nexport const draw = () => one()", 'part.js': 'export const one = () => 1' }, dir)
  await build({ absWorkingDir: dir, entryPoints: ['entry.js'], outfile: 'look.js', bundle: true, format: 'esm', sourcemap: 'inline' })
  await lookError.getByText('The look can’t be loaded: entry.js').waitFor()
})

test('a look that does not load is shown although it is folded, and nothing says that all is well', async t => {
  const dir = wordGame()
  const { page, edit, lookError } = await open(t, dir)
  await press(page, 'Random step')
  await page.locator('#looks summary').click()
  const { mend } = edit('look.js', 'const onsubmit =', 'const onsubmit = =')
  await lookError.getByText('The look can’t be loaded').waitFor()
  assert.match(await page.title(), /^SyntaxError/)
  assert.equal(await page.textContent('#note'), '')
  await press(page, 'Save as test')
  await page.getByText('The battle was not saved').waitFor()
  assert.equal(existsSync(join(dir, 'recorded-battles')), false)

  await mend()
  const held = Promise.withResolvers()
  await page.route('**/api/save', route => held.promise.then(() => route.continue()))
  await press(page, 'Save as test')
  await page.getByRole('button', { name: 'Checking…' }).waitFor()
  held.resolve()
  await page.getByText('Saved to recorded-battles').waitFor()
})

test('the mistakes in a boardgame.io project have their place in its game or its board', async t => {
  const { page, edit, problem, fault, lookError } = await open(t, await watched(t, 'boardgame-io'))
  const move = edit('src/Game.js', '.push(playerID)', '.push(playerId)')
  await shows(problem.first(), `src/Game.js:${move.line}`, 'playerId')
  await press(page.frameLocator('#look-0 iframe'), 'Column 3')
  await shows(fault, `src/Game.js:${move.line}`, 'playerId')
  await move.mend()

  const leak = edit('src/rules.js', '=> []', '=> [G.columns]')
  await problem.getByText('is in their view at G.columns').first().waitFor()
  await leak.mend()

  for (const [file, from, to, notice] of [
    ['src/Game.js', 'maxPlayers: 2', 'maxPlayers: : 2', fault],
    ['src/Board.jsx', 'G.columns.map', 'G.colums.map', lookError],
    ['src/Board.jsx', 'G.columns.map', 'G.columns..map', lookError],
  ]) {
    const { line, mend } = edit(file, from, to)
    await shows(notice, `${file}:${line}`, to)
    await mend()
  }
  edit('src/look.js', 'export default', 'export const draw =')
  await lookError.getByText('The look can’t be loaded: src/look.js:1').waitFor()
})
