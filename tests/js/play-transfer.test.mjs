// The bytes that /play/ takes to load, and that no cache keeps an outdated file.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { after, before, test } from 'node:test'

import { transformSync } from 'esbuild'

import { startBrowser } from './browser.mjs'
import { deploy } from './rules/assets.mjs'
import { lettersPack } from './rules/letters.mjs'
import { devNode, writeFiles } from './server.mjs'

const WEB = new URL('../../web/', import.meta.url)
const pack = lettersPack()
/** Gives the pack a look that is too large for a later visit. @param {string} title */
function writeLook(title) {
  const numbers = Array.from({ length: 4_000 }, (_, at) => at * at)
  const manifest = { ...JSON.parse(readFileSync(`${pack}/pack.json`, 'utf8')), look: 'look.js' }
  writeFiles({ 'pack.json': JSON.stringify(manifest), 'look.js': `export const title = '${title}'\nexport default () => '${numbers}'` }, pack)
}

let node
before(async () => {
  writeLook('First')
  node = await devNode({ PACKS_DIR: pack }).start()
})
after(() => node?.stop())

test('a first visit takes at most 200 KB and a second under 5 KB, and a new look arrives at once', async t => {
  let received = 0
  const proxy = createServer(client => {
    const server = connect(Number(new URL(node.url).port), '127.0.0.1')
    server.on('data', bytes => (received += bytes.length))
    for (const [from, to] of [[client, server], [server, client]]) from.on('error', () => to.destroy()).pipe(to)
  })
  await new Promise(resolve => proxy.listen(0, '127.0.0.1', resolve))
  const browser = await startBrowser()
  t.after(() => (proxy.close(), browser.close()))
  const context = await browser.newContext({ locale: 'en-US' })
  /** Returns the bytes that the server sends, with headers, until the page shows the look's title. @param {string} title */
  const visit = async title => {
    const [page, earlier] = [await context.newPage(), received]
    await page.goto(`http://127.0.0.1:${proxy.address().port}/play/`)
    await page.locator('#title', { hasText: title }).waitFor()
    await page.close()
    return received - earlier
  }
  const [first, second] = [await visit('First'), await visit('First')]
  t.diagnostic(`${first} bytes, then ${second}`)
  assert.ok(first <= 200_000 && second < 5_000, `${first} bytes, then ${second}`)
  writeLook('Second')
  await deploy(node)
  await visit('Second')
})

test('a script is served with its code and its lines', async () => {
  const dirs = ['', 'client/', 'console/', 'game/', 'look/', 'play/', 'rules/']
  for (const path of dirs.flatMap(dir => readdirSync(new URL(dir, WEB)).map(name => dir + name)).filter(it => it.endsWith('.js'))) {
    const served = await (await fetch(`${node.url}/${/^(console|play|rules)\//.test(path) ? '' : 'web/'}${path}`)).text()
    const [sent, source] = [served, readFileSync(new URL(path, WEB), 'utf8')].map(it => [
      transformSync(it, { minifyWhitespace: true }).code,
      it.split('\n').length,
    ])
    assert.deepEqual(sent, source, path)
  }
})
