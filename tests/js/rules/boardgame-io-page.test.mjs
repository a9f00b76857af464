// boardgame.io boards in a real browser: as a look on /play/, and in a React app with the hooks.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'

import { buildSync } from 'esbuild'

import { startBrowser } from '../browser.mjs'
import { Client, closeClients } from '../npm-client.mjs'
import { launch, temporary } from '../programs.mjs'
import { PATIENT, serverv2, startServer, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { built, link, pathOf, project, sourceOf } from './boardgame-io/projects.mjs'
import { DESKTOP, look, newProfile, openTab, picture, press, result } from './pages.mjs'

let browser
const complaints = []
before(async () => (browser = await startBrowser()))
after(() => browser?.close())
afterEach(async () => {
  await Promise.all(browser.contexts().map(context => context.close()))
  assert.deepEqual(complaints.splice(0), [])
})

const open = async (url, name) => await openTab(await newProfile(browser, DESKTOP, complaints), url, name)

/** Starts a battle on /play/, and returns its pages by seat. @param {string} url */
async function playOn(url) {
  const pages = [await open(`${url}/play/`, 'Ann'), await open(`${url}/play/`, 'Bob')]
  for (const page of pages) await press(page, 'Find an opponent')
  const first = await Promise.any(pages.map(page => look(page).locator('button:enabled').first().waitFor().then(() => page)))
  return [first, pages.find(page => page !== first)]
}

test('the template is played to a win with its own board, and reloads when it is saved', async t => {
  const dir = join(temporary(), 'discs')
  await serverv2('rules', 'new', dir, '--template', 'boardgame-io')
  link(dir)
  const watcher = launch([process.execPath, join(dir, 'build.mjs'), '--watch'])
  t.after(() => watcher.stop('SIGTERM'))
  await until('the first build', () => watcher.lines('built ').length === 2)
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: dir })
  t.after(stop)

  const [red, yellow] = await playOn(url)
  for (let disc = 0; disc < 7; disc++) await press(look(disc % 2 ? yellow : red), `Column ${3 + (disc % 2)}`)
  await Promise.all([result(red, 'You have won'), look(yellow).locator('.won').nth(3).waitFor()])
  await picture(red, 'four-in-a-row')
  await yellow.setViewportSize({ width: 664, height: 300 })
  await yellow.getByRole('button', { name: 'Actual size' }).waitFor()
  await until('the whole board on a sideways phone', () => look(yellow).locator('html').evaluate(it => it.scrollHeight <= innerHeight + 2))

  const workbench = await open(`${url}/rules/`)
  const change = (file, from, to) => writeFileSync(join(dir, file), readFileSync(join(dir, file), 'utf8').replace(from, to))
  change('src/Game.js', 'COLUMNS = 7', 'COLUMNS = 8')
  change('src/Board.jsx', 'You play', 'You are')
  await workbench.frameLocator('#look-0 iframe').getByText('You are red').waitFor()
  await workbench.frameLocator('#look-0 iframe').getByLabel('Column 8').waitFor()
  change('src/Game.js', "name: 'four-in-a-row',", 'minPlayers: 9,')
  await workbench.getByText('needs at least 9 players').first().waitFor()
})

test('a move shows before the server has it, and is taken back if the opponent was faster', async t => {
  const game = `export default {
    setup: () => ({ row: ['gem', 'curse', 'coin'], got: [[], []] }),
    turn: { activePlayers: { all: 'any' } },
    moves: { take: ({ G, playerID }, at) => void G.got[playerID].push(...G.row.splice(at, 1)) },
  }`
  const dir = project(game, {
    'pack.json': JSON.stringify({ id: 'row', rules: 'rules.js', look: 'look.js' }),
    'src/look.js': `import { toLook } from 'serverv2-boardgame-io/look'
      import game from './game.js'
      export default toLook(({ G, moves, playerID }) => <><button onClick={() => moves.take(0)}>{G.row[0]}</button><p>Got [{G.got[playerID]}]</p></>, { game })`,
  })
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: await built(dir) })
  t.after(stop)
  const [ann, bob] = await playOn(url)
  await bob.getByText('Your turn').first().waitFor()
  await bob.context().setOffline(true)
  await press(look(ann), 'gem')
  await press(look(bob), 'gem')
  await look(bob).getByText('Got [gem]').waitFor()
  await bob.context().setOffline(false)
  await bob.locator('#refusal', { hasText: 'changed before your move arrived' }).waitFor()
  await Promise.all([look(bob).getByText('Got []').waitFor(), look(ann).getByText('Got [gem]').waitFor()])
})

test('a board renders again after it has mounted, and a repeated drag that it does not show is outdated', async t => {
  const game = `export default {
    setup: () => ({ row: ['gem', 'curse', 'coin'], got: [] }),
    moves: { take: ({ G }) => void G.got.push(G.row.shift()), mark: { ignoreStaleStateID: true, move: ({ G }) => void G.got.push('|') } },
  }`
  const dir = project(game, {
    'pack.json': JSON.stringify({ id: 'row', rules: 'rules.js', look: 'look.js' }),
    'src/look.js': `import { useRef, useState } from 'react'
      import { toLook } from 'serverv2-boardgame-io/look'
      const Card = ({ name, moves, isActive }) => {
        const [drops, setDrops] = useState(0)
        const drop = () => setTimeout(() => (moves.take(), drops === 1 && moves.mark(), setDrops(drops + 1)))
        return <><button disabled={!isActive} onPointerUp={drop}>{name}</button><p>{drops} drops</p></>
      }
      export default toLook(({ G, ...props }) => {
        const got = useRef()
        return <>{got.current && <Card name={G.row[0]} {...props} />}<p ref={got}>Got [{G.got}]</p></>
      })`,
  })
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: await built(dir) })
  t.after(stop)
  const [ann] = await playOn(url)
  await ann.getByText('Your turn').first().waitFor()
  await ann.context().setOffline(true)
  for (const drops of [1, 2]) {
    await press(look(ann), 'gem')
    await look(ann).getByText(`${drops} drops`).waitFor()
  }
  await ann.context().setOffline(false)
  assert.equal(await look(ann).getByText('|').textContent(), 'Got [gem|]')
})

test('a board is mounted at its final size, and says who has stopped the game by leaving', async t => {
  const dir = project('export default { moves: { go() {} }, turn: { minMoves: 1 }, events: { pass: false } }', {
    'pack.json': JSON.stringify({ id: 'size', rules: 'rules.js', look: 'look.js', seats: { min: 3, max: 3 } }),
    'src/look.js': `import { toLook } from 'serverv2-boardgame-io/look'
      export const [theme, fill, fit] = [false, true, true]
      export default toLook(() => <p id="area" ref={it => void (it && (it.dataset.first ??= it.offsetWidth))}>Board</p>)`,
  })
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: await built(dir) })
  t.after(() => (closeClients(), stop()))
  const others = [await Client.create(url), await Client.create(url)]
  for (const other of others) await other.join()
  const page = await open(`${url}/play/`, 'Ann')
  await page.locator('#find').click()
  for (let load = 0; load < 4; load++) {
    if (load > 0) await page.reload()
    const first = await look(page).locator('#area').getAttribute('data-first')
    assert.equal(Number(first), await page.locator('.wide iframe.look').evaluate(it => it.clientWidth))
  }
  await others[0].surrender()
  await look(page).getByText('has left, and this game cannot go on').waitFor()
})

test('a board makes several moves in one click and hears of a refusal, as a look and with the hooks in strict mode', async t => {
  const dir = writeFiles({
    'pack.json': JSON.stringify({ id: 'tally', version: '1.0.0', rules: 'rules.js', look: 'look.js' }),
    'src/app.tsx': sourceOf('app.tsx'),
    'src/tally.tsx': sourceOf('tally.tsx'),
    'src/rules.js': "import { toRules } from 'serverv2-boardgame-io'; import { game } from './tally'; export default toRules(game)",
    'src/look.js': "import { toLook } from 'serverv2-boardgame-io/look'; import { Board } from './tally'; export default toLook(Board)",
  })
  link(dir, { 'serverv2-boardgame-io': pathOf('web/boardgame-io'), 'serverv2-client': pathOf('web/client') })
  // Strict mode does nothing in React's build for production.
  const define = { 'process.env.NODE_ENV': '"development"' }
  const [app] = buildSync({ entryPoints: [join(dir, 'src/app.tsx')], bundle: true, write: false, globalName: 'app', jsx: 'automatic', define, nodePaths: [join(dir, 'node_modules')] }).outputFiles
  const site = createServer((_, response) => response.end('<!doctype html><title>Studio</title>')).listen(0, '127.0.0.1')
  t.after(() => site.close())
  await once(site, 'listening')
  const origin = `http://127.0.0.1:${site.address().port}`
  const { url, stop } = await startServer({ ...PATIENT, CORS_ORIGIN: origin, PACKS_DIR: await built(dir) })
  t.after(stop)

  const page = await open(`${url}/play/`, 'Ann')
  await press(page, 'Find an opponent')
  await page.locator('#looking').waitFor()
  const studio = await open(origin)
  await studio.addScriptTag({ content: app.text })
  await studio.evaluate(url => app.start(url), url)

  const sides = [{ board: look(page), refusal: page.locator('#refusal') }, { board: studio, refusal: studio.locator('output') }]
  const first = await Promise.any(sides.map(side => side.board.locator('button:enabled').first().waitFor().then(() => side)))
  for (const { board, refusal } of [first, sides.find(side => side !== first)]) {
    await press(board, 'Nothing')
    await refusal.getByText('That move is not allowed.').waitFor()
    await press(board, 'Play')
  }
  await Promise.all([studio.getByText('Over at 6').waitFor(), look(page).getByText('Count 6').waitFor()])
})
