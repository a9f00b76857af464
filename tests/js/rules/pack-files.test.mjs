// A pack holds what its author wrote, on any system, or its build and its test say what is wrong.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'

import { createElement } from 'react'
import { renderToStaticMarkup } from 'react-dom/server'

import { run } from '../programs.mjs'
import { serverv2, startServer, writeFiles } from '../server.mjs'
import { built, localBattle, project } from './boardgame-io/projects.mjs'

const POINTER = `version https://git-lfs.github.com/spec/v1\noid sha256:${'ab'.repeat(32)}\nsize 20480\n`
const RULES = `export default {
  start: () => ({ moves: 0 }),
  choices: ({ moves }, seat) => (moves % 2 === seat ? ['go'] : []),
  choose(state) { state.moves++ },
  end: ({ moves }) => moves > 1 && { winner: 0 },
  hidden: () => [],
}\n`
const manifest = (/** @type {object} */ more) => JSON.stringify({ id: 'game', rules: 'rules.js', look: 'look.js', assets: 'art', ...more }, null, 2)
const PACK = { 'pack.json': manifest({}), 'rules.js': RULES, 'look.js': 'export default () => null\n', 'art/bär/ace.svg': '<svg/>' }
const testOf = (/** @type {string} */ dir) => serverv2('rules', 'test', dir, '--battles', '10', '--jobs', '1', '--seed', '1')
const buildOf = (/** @type {string} */ dir) => run(process.execPath, [join(dir, 'build.mjs')])
const gameWith = (/** @type {string} */ G) => `export default { setup: () => (${G}), moves: {} }`

test('import.meta.glob gives what it gives in Vite', async () => {
  const G = `{
    // import.meta.glob(pattern) needs literals.
    route: \`\${1}/*\`,
    named: import.meta
      .glob('/cards/*.json', { // It's eager.
        eager: true, import: 'default' }),
    whole: import.meta.glob(['../cards/**/*.(json|js)', '!**/red.json'], { eager: true }),
    raw: import.meta.glob('../cards/*.txt', { eager: true, query: '?raw', import: 'default' }),
  }`
  const files = { 'cards/red.json': '[3]', [`cards/more/${'bär'.normalize('NFD')}.json`]: '\ufeff{"n": 1}', 'cards/._red.json': '\0', 'cards/a.js': 'export const n = 2', 'cards/a.txt': 'ace' }
  const { battle } = await localBattle(await built(project(gameWith(`JSON.parse(JSON.stringify(${G}))`), files)))
  assert.deepEqual(battle.views[0].G, {
    route: '1/*',
    named: { '/cards/red.json': [3] },
    whole: { '../cards/a.js': { n: 2 }, '../cards/more/bär.json': { n: 1, default: { n: 1 } } },
    raw: { '../cards/a.txt': 'ace' },
  })
})

test('the build names a glob that it cannot read, and a placeholder of Git LFS', async () => {
  for (const [source, message] of [
    [`\n${gameWith('import.meta.glob(pattern)')}`, /game\.js:2: cannot read import\.meta\.glob: its arguments must be literals/],
    [gameWith("import.meta.glob('./*.js', { exhaustive: true })"), /`exhaustive` is not supported/],
    [`const slashes = /[/*]/\n${gameWith("import.meta.glob('./**/*.js')")}`, /cannot read import\.meta\.glob: move it/],
    [`import ace from './ace.png'\n${gameWith('{ ace }')}`, /ace\.png is only a placeholder of Git LFS/],
    [`import deck from './deck.json'\n${gameWith('{ deck }')}`, /deck\.json is only a placeholder of Git LFS/],
  ]) await assert.rejects(buildOf(project(source, { 'src/ace.png': POINTER, 'src/deck.json': POINTER })), ({ stderr }) => (assert.match(stderr, message), true))
})

test('next/image is a plain picture', async () => {
  const files = { 'pack.json': manifest({ assets: undefined }), 'package.json': '{"type": "module"}', 'src/look.js': "export { default } from 'next/image'" }
  const { default: Image } = await import(pathToFileURL(join(await built(project(gameWith('{}'), files)), 'look.js')).href)
  const markup = renderToStaticMarkup(createElement(Image, { src: '/pawn.png', alt: 'Pawn', width: 24, priority: true, quality: 80 }))
  assert.match(markup, /<img alt="Pawn" width="24" src="\/pawn.png"( style="")?\/>/)
})

test('a co-operative game passes its test beside the rule set of a new project', async () => {
  const game = `export default {
    setup: () => ({ sum: 0 }),
    moves: { add({ G, events }, more) { G.sum += more; events.endTurn() } },
    endIf: ({ G, ctx }) => G.sum >= 4 && { winners: G.sum === 4 ? ctx.playOrder : [] },
    ai: { enumerate: () => [2, 3].map(more => ({ move: 'add', args: [more] })) },
  }`
  const files = {
    'pack.json': JSON.stringify({ id: 'game', rules: 'rules.js', seats: { min: 2, max: 2 } }),
    'rulesets/together.toml': 'id = "together"\ndefault = true\ncooperative = true',
    'rulesets/friends.toml': readFileSync(new URL('../../../examples/boardgame-io/rulesets/friends.toml', import.meta.url)),
  }
  assert.match((await testOf(await built(project(game, files)))).stdout, /10 battles/)
})

test('a placeholder of Git LFS fails the test, and a node names it and does not serve it', async t => {
  const PACKS_DIR = writeFiles({ ...PACK, 'art/king.png': POINTER })
  await assert.rejects(testOf(PACKS_DIR), ({ stderr }) => /"king\.png".*git lfs pull/.test(stderr))
  const { url, node, stop } = await startServer({ PACKS_DIR })
  t.after(stop)
  const { digest } = await (await fetch(`${url}/play/api/game`)).json()
  const statusOf = async (/** @type {string} */ name) => (await fetch(`${url}/web/packs/${digest}/assets/${name}`)).status
  assert.deepEqual([await statusOf('king.png'), await statusOf('bär/ace.svg')], [404, 200])
  assert.match(node.lines('king.png')[0], /Git LFS/)
})

test('a pack from Windows or macOS is the same version, and passes its test without a warning', async t => {
  const own = { ...PACK, 'pack.json': manifest({ rules: 'out/règles.js' }), 'out/règles.js': RULES, 'rulesets/a.toml': 'id = "a"\n' }
  const foreign = Object.entries({ ...own, 'pack.json': manifest({ rules: 'out\\règles.js' }) }).map(([name, text]) => [
    name.normalize('NFD'),
    name.startsWith('art/') ? text : `\ufeff${text.replaceAll('\n', '\r\n')}`,
  ])
  const litter = ['.DS_Store', 'art/.DS_Store', 'art/._a.svg', 'art/Thumbs.db', 'art/__MACOSX/a.svg', 'rulesets/._a.toml', 'recorded-battles/._battle-1.json']
  const dirs = [writeFiles(own), writeFiles(Object.fromEntries([...foreign, ...litter.map(name => [name, '\0\x05'])]))]
  const digests = dirs.map(async PACKS_DIR => {
    const { url, stop } = await startServer({ PACKS_DIR })
    t.after(stop)
    return (await (await fetch(`${url}/play/api/game`)).json()).digest
  })
  assert.equal(...(await Promise.all(digests)))
  const { stdout, stderr } = await testOf(dirs[1])
  assert.doesNotMatch(stderr, /warning/)
  assert.match(stdout, /`hidden` has never listed anything/)
})
