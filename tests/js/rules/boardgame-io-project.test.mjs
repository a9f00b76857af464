// An existing project, built in place and played in a real browser; and the React app of the docs, built with Vite.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'

import * as esbuild from 'esbuild'

import { build } from '../../../web/boardgame-io/build.js'
import { surroundingsOf } from '../../../web/boardgame-io/styles.js'
import { Client, closeClients } from '../npm-client.mjs'
import { run } from '../programs.mjs'
import { PATIENT, serverv2, startServer, writeFiles } from '../server.mjs'
import { built, installOthers, link, localBattle, pathOf, project } from './boardgame-io/projects.mjs'
import { friends } from './friends.mjs'
import { press } from './pages.mjs'

const packageOf = await installOthers()
const { open } = friends()
const packages = (...names) => Object.fromEntries(names.map(name => [name, packageOf(name)]))
const DOT = size => `<svg xmlns="http://www.w3.org/2000/svg" width="${size}" height="${size}"><circle r="4"/></svg>`

/** As react-scripts had it, for boardgame.io 0.39 and React 16.13. */
const RELAY = {
  'package.json': '{"name": "relay"}',
  'jsconfig.json': '{"compilerOptions": {"baseUrl": "src"}}',
  '.env': '\uFEFFREACT_APP_GREETING="Run!"\r\nDATABASE_URL=hunter2\r\n',
  'postcss.config.js': "module.exports = { plugins: [{ postcssPlugin: 'brand', Declaration: it => void (it.value = it.value.replace('brand', 'rgb(0, 0, 9)')) }] }",
  'public/index.html': '<link rel="stylesheet" href="https://fonts.example/a.css"><body class="arena"><div id="root"></div><img id="baton" src="%PUBLIC_URL%/art/baton.svg"></body>',
  'public/art/baton.svg': DOT(11),
  'src/index.js': "import './words'\nimport App from './App'\nthrow new Error(App)",
  'src/words.js': "window.cheer = require('old-echo')(process.title)",
  'node_modules/old-echo/index.js': 'module.exports = function (text) { return arguments.callee && text }',
  'node_modules/node-libs-browser/index.js': "exports.process = require.resolve('./process')",
  'node_modules/node-libs-browser/process.js': "exports.title = 'Hooray'",
  'src/App.js': "import './app.scss'\nexport default 'the app must not run'",
  'src/app.scss': '$size: 20px;\n.arena > #root { font-size: $size + 1; color: brand }',
  'src/board.module.scss': '.lane { width: 77px; --picture: url("") }',
  'src/medals/gold.svg': DOT(12),
  'src/flag.svg': DOT(13),
  'src/Game.js': `export const LAPS = 1
    export const Relay = {
      events: { endTurn: true },
      minPlayers: 3,
      maxPlayers: 4,
      setup: () => ({ runners: [], metres: 0 }),
      turn: { activePlayers: { all: 'running' } },
      moves: { join: (G, ctx) => void G.runners.push(ctx.playerID), run: G => void (G.metres += 1) },
      endIf: G => (G.metres === 2 ? { winnerIDs: ['0', '2'] } : undefined),
    }`,
  'src/Board.js': `import React, { useEffect } from 'react'
    import styles from 'board.module.scss'
    import { REMOVED } from './Game'
    import { ReactComponent as Flag } from './flag.svg'
    const baton = document.getElementById('baton')
    const medals = require.context('./medals', false, /svg$/)
    export function Board({ G, moves, gameMetadata, chatMessages, sendChatMessage }) {
      useEffect(() => void moves.join(), [moves, gameMetadata])
      return <div className={styles.lane}>
        <p>{process.env.REACT_APP_GREETING} {window.cheer} {G.runners.length} of {gameMetadata.length} at {G.metres} {baton.id}</p>
        <img src={'/static/art/' + 'baton.svg'} /><img src={medals(medals.keys()[0])} /><Flag />
        <button onClick={() => moves.run()}>Run</button><button onClick={() => sendChatMessage({ text: 'Go' })}>Shout</button>
        <output>{chatMessages.map(it => it.sender + it.payload.text)}</output>
      </div>
    }`,
}

test('an old project for three is built where it is, and played with its own page, styles and chat', async t => {
  const root = link(writeFiles(RELAY), { 'boardgame.io': packageOf('boardgame.io-0.39'), ...packages('react', 'react-dom') })
  const [dir, file] = [join(root, 'serverv2'), name => join(root, 'src', name)]
  await assert.rejects(serverv2('rules', 'new', dir, '--game', file('Game.js')), ({ stderr }) => /Game.js#NAME.*LAPS, Relay/.test(stderr))
  await serverv2('rules', 'new', dir, '--game', file('Game.js#Relay'), '--board', file('Board.js'))
  link(dir, { 'serverv2-boardgame-io': pathOf('web/boardgame-io'), ...packages('sass', 'postcss', 'postcss-load-config') }, ['@babel', 'esbuild'])
  const look = join(dir, 'src/look.js')
  writeFileSync(look, readFileSync(look, 'utf8').replace('toLook(Board', 'toLook(props => <Board {...props} />'))
  const { stderr } = await run(process.execPath, [join(dir, 'build.mjs')])
  for (const warning of [/fonts.example/, /pass `isAwaited`/]) assert.match(stderr, warning)
  assert.deepEqual(JSON.parse(readFileSync(join(dir, 'pack.json'), 'utf8')).seats, { min: 3, max: 4 })
  assert.doesNotMatch(readFileSync(join(dir, 'look.js'), 'utf8'), /hunter2/)
  await assert.rejects(serverv2('rules', 'test', dir, '--battles', '1', '--seed', '1'), ({ stdout }) => /No move was made[\s\S]*Save as test/.test(stdout))

  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: dir })
  t.after(stop)
  const author = await open(`${url}/rules/`)
  const board = seat => author.frameLocator(`#look-${seat} iframe`)
  await board(0).getByText('Run! Hooray 3 of 3 at 0 baton').waitFor()
  const lane = await board(0).locator('.bgio-client > div').evaluate(async it => {
    await Promise.all([...document.images].map(image => image.decode()))
    const { width, fontSize, color } = getComputedStyle(it)
    return [width, fontSize, color, it.querySelector('svg').clientWidth, ...[...document.images].map(image => image.naturalWidth)]
  })
  assert.deepEqual(lane, ['77px', '21px', 'rgb(0, 0, 9)', 13, 11, 12, 11])
  await press(board(1), 'Shout')
  await board(2).getByText('1Go').waitFor()
  for (const metres of [0, 1]) {
    await board(metres).getByText(`at ${metres}`).waitFor()
    await press(board(metres), 'Run')
  }
  await author.locator('#where', { hasText: 'Ann, Cy have won' }).waitFor()
  await press(author, 'Save as test')
  await author.getByText('Saved to recorded-battles/battle-1.json').waitFor()
  assert.match((await serverv2('rules', 'test', dir, '--battles', '1', '--seed', '1')).stdout, /Replayed 1 recorded battle[\s\S]*Random players made no move[\s\S]*never chosen:\s+events.endTurn/)
})

test("a Vite project's aliases, variables and globs are built", async () => {
  const root = link(
    writeFiles({
      'package.json': '{"type": "module"}',
      'vite.config.js': "export default { resolve: { alias: { '@': import.meta.dirname + '/src' } }, define: { __SIZE__: 7 } }",
      '.env': 'VITE_MAP=isle',
      'src/cards/ace.json': '{"rank": 1}',
      'src/cards.js': "export default import.meta.glob('./cards/*.json', { eager: true, import: 'rank' })",
      'src/game.js': "import cards from '@/cards'\nexport default { setup: () => ({ cards, size: __SIZE__, map: import.meta.env.VITE_MAP }), moves: {} }",
    }),
    packages('vite'),
  )
  const dir = join(root, 'pack')
  await serverv2('rules', 'new', dir, '--game', join(root, 'src/game.js'))
  await run(process.execPath, [join(link(dir, { 'serverv2-boardgame-io': pathOf('web/boardgame-io'), '@babel/parser': pathOf('tests/js/node_modules/@babel/parser') }, []), 'build.mjs')])
  assert.deepEqual((await localBattle(dir)).battle.views[0].G, { cards: { './cards/ace.json': 1 }, size: 7, map: 'isle' })
})

test("the classes of CSS modules have the names that Vite's localsConvention gives them", async () => {
  for (const [convention, name] of [['camelCaseOnly', 'topRowCell'], ['dashes', 'topRow_cell']]) {
    const dir = project('export default { moves: {} }', {
      'package.json': '{"type": "module"}',
      'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js' }),
      'vite.config.js': `export default { resolve: { alias: { '@': import.meta.dirname + '/src' } }, css: { modules: { localsConvention: '${convention}' } } }`,
      'src/a.module.css': '.top-row_cell { color: red }',
      'src/look.js': `import all from './a.module.css'\nimport { ${name} } from '@/a.module.css'\nexport default [all.${name}, ${name}]`,
    }, packages('vite'))
    // This plugin leaves out the page, which needs a browser.
    assert.ok(await build({ dir, project: '.', esbuild: { plugins: [{ name: 'no-page', setup: it => it.onLoad({ filter: /^look:page$/ }, () => ({ contents: '' })) }] } }))
    const { default: classes, css } = await import(join(dir, 'look.js'))
    assert.deepEqual(classes, Array(2).fill(/\.(\w+)\{color:red/.exec(css)[1]))
  }
})

test("an app's worker does not hide its styles", async () => {
  const root = writeFiles({ 'main.js': "import Worker from './work.js?worker'\nimport './site.css'\nnew Worker()", 'work.js': 'export {}', 'site.css': '' })
  const app = { root, entry: join(root, 'main.js'), sheets: [] }
  assert.deepEqual(await surroundingsOf(esbuild, app, { bundle: true, write: false }, assert.fail), [join(root, 'site.css')])
})

test("styled-jsx and macros are compiled, with the project's configuration of Babel if it has one", async () => {
  const files = {
    'package.json': '{}',
    'src/year.macro.js': "module.exports = require('babel-plugin-macros').createMacro(({ references, babel }) => references.default[0].replaceWith(babel.types.numericLiteral(1887)))",
    'src/game.ts': "import year from './year.macro'\nexport default { setup: (): object => ({ year }), moves: {} }",
    'src/board.jsx': 'export default () => <p>Hello<style jsx>{"p { color: brand }"}</style></p>',
  }
  const configured = {
    'src/game.ts': 'export default { moves: {} }',
    'brand.js': "module.exports = css => css.replace('brand', 'teal')",
    'babel.config.js': "module.exports = { plugins: [['styled-jsx/babel', { plugins: [__dirname + '/brand.js'] }]] }",
  }
  async function make(files, names) {
    const root = link(writeFiles(files), packages(...names))
    const dir = join(root, 'pack')
    await serverv2('rules', 'new', dir, '--game', join(root, 'src/game.ts'), '--board', join(root, 'src/board.jsx'))
    await run(process.execPath, [join(link(dir, { 'serverv2-boardgame-io': pathOf('web/boardgame-io'), '@babel/parser': pathOf('tests/js/node_modules/@babel/parser') }, []), 'build.mjs')])
    return { dir, look: readFileSync(join(dir, 'look.js'), 'utf8') }
  }
  const plain = await make(files, ['@babel', 'styled-jsx', 'babel-plugin-macros'])
  assert.match(plain.look, /p\.jsx-\w+\{color:brand/)
  assert.deepEqual((await localBattle(plain.dir)).battle.views[0].G, { year: 1887 })
  assert.match((await make({ ...files, ...configured }, ['@babel', 'styled-jsx'])).look, /p\.jsx-\w+\{color:teal/)
  await assert.rejects(make(files, []), ({ stderr }) => /board.jsx needs the package @babel\/core/.test(stderr))
})

test("the React app of the docs builds with Vite's defaults, and keeps its seat across a reload", async t => {
  let dist
  const site = createServer(({ url }, response) => {
    const isScript = url.endsWith('.js')
    response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html').end(readFileSync(join(dist, isScript ? url : 'index.html')))
  }).listen(0, '127.0.0.1')
  t.after(() => site.close())
  await once(site, 'listening')
  const origin = `http://127.0.0.1:${site.address().port}`
  const pack = await built(project('export default { moves: {} }'))
  const { url, stop } = await startServer({ ...PATIENT, CORS_ORIGIN: origin, PACKS_DIR: pack })
  t.after(() => (closeClients(), stop()))

  const [, app] = /```tsx\n([\s\S]*?)```/.exec(readFileSync(pathOf('docs/boardgame-io.md'), 'utf8'))
  const dir = writeFiles({
    'index.html': '<main></main><script type="module" src="/main.tsx"></script>',
    'app.tsx': app.replace('http://127.0.0.1:8102', url),
    'board.tsx': 'export default ({ playerID }) => <p>Seat {playerID}</p>',
    'main.tsx': "import { createRoot } from 'react-dom/client'\nimport { App } from './app'\ncreateRoot(document.querySelector('main')).render(<App />)",
  })
  link(dir, {})
  for (const name of ['boardgame-io', 'client']) cpSync(pathOf(`web/${name}`), join(dir, `node_modules/serverv2-${name}`), { recursive: true })
  await run(process.execPath, [join(packageOf('vite'), 'bin/vite.js'), 'build'], { cwd: dir })
  dist = join(dir, 'dist')

  const rival = await Client.create(url)
  await rival.join()
  const page = await open(origin)
  await press(page, 'Play')
  await page.getByText('Seat 1').waitFor()
  await page.reload()
  await page.getByText('Seat 1').waitFor()
})
