// The pictures, fonts and sounds of a look.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { addLearner, serverv2, startCluster, writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { MIB, withAssets } from './assets.mjs'
import { invite, lettersPack, STEADY, writers } from './letters.mjs'

const pack = withAssets({ 'art/cards/ace of ♥.svg': '<svg>1</svg>', 'art/tick.mp3': '0123456789', 'art/.hidden.png': 'x', 'outside.png': 'x' })

let cluster
before(async () => (cluster = await startCluster({ ...STEADY, PACKS_DIR: pack, PLAY_PAGE: 'true' })))
after(() => (closeAll(), cluster?.stop()))

/** Returns the digest of the active rules. */
async function active(node = cluster.nodes[0]) {
  const { digest, hasAssets } = await (await fetch(`${node.url}/play/api/game`)).json()
  assert.equal(hasAssets, true)
  return digest
}

/** Fetches an asset. A node answers 503 while it loads the pack. @param {{ url: string }} node @param {string} digest @param {string} name */
const asset = (node, digest, name, headers = {}) =>
  until(name, async () => {
    const response = await fetch(`${node.url}/web/packs/${digest}/assets/${name}`, { headers })
    return response.status !== 503 && response
  })

test('an asset is served with its type, long-lived caching and ranges', async () => {
  const [node, digest] = [cluster.nodes[1], await active()]
  const picture = await asset(node, digest, 'cards/ace of ♥.svg')
  assert.deepEqual(
    [await picture.text(), ...['content-type', 'cache-control'].map(name => picture.headers.get(name))],
    ['<svg>1</svg>', 'image/svg+xml', 'public, max-age=31536000, immutable'],
  )
  assert.match(picture.headers.get('content-security-policy'), /^sandbox;/)
  for (const [range, ...expected] of [
    ['2-4', 206, 'bytes 2-4/10', '234'],
    ['8-', 206, 'bytes 8-9/10', '89'],
    ['8-99', 206, 'bytes 8-9/10', '89'],
    ['-3', 206, 'bytes 7-9/10', '789'],
    ['10-', 416, 'bytes */10', ''],
    ['4-2', 200, null, '0123456789'],
    ['0-1,4-5', 200, null, '0123456789'],
  ]) {
    const part = await asset(node, digest, 'tick.mp3', { range: `bytes=${range}` })
    assert.deepEqual([part.status, part.headers.get('content-range'), await part.text()], expected, range)
  }
})

test('nothing but assets is served', async () => {
  const [node, digest] = [cluster.nodes[0], await active()]
  for (const name of ['missing.png', '.hidden.png', '..%2Foutside.png', '..%2Frules.js']) {
    assert.equal((await asset(node, digest, name)).status, 404, name)
  }
  assert.equal((await asset(node, '0'.repeat(digest.length), 'tick.mp3')).status, 404)
})

test('rules test fails for what is left out', async () => {
  const errors = dir => serverv2('rules', 'test', dir, '--battles', '1', '--seed', '1').then(() => 'it passes', it => it.stderr)
  assert.match(await errors(withAssets({ 'art/page.html': '', 'art/sheet.json': '{}' })), /missing:\n {2}the asset "page.html" is left out[^\n]*\n$/)
  assert.match(await errors(withAssets({ 'art/notes.txt': Buffer.alloc(25 * MIB) })), /the limit is 24 MiB/)
  const linked = withAssets({ 'art/card.png': 'x' })
  symlinkSync(join(linked, 'rules.js'), join(linked, 'art/link.png'))
  assert.match(await errors(linked), /"link.png" is left out/)
  const manifest = '{"id": "letters", "rules": "rules.js", "look": "look.js", "asset": "art"}'
  assert.match(await errors(writeFiles({ 'pack.json': manifest }, withAssets({}))), /"asset" is ignored: did you mean "assets"/)
})

test('assets outside the pack, or too many bytes of them, are rejected', async () => {
  const rejects = (dir, advice) => assert.rejects(serverv2('rules', 'test', dir, '--battles', '1', '--seed', '1'), ({ stdout, stderr }) => advice.test(stdout + stderr))
  await rejects(withAssets({}, lettersPack(), '../art'), /inside the pack directory/)
  await rejects(withAssets({ 'art/big.png': Buffer.alloc(25 * MIB) }), /25 MiB of assets, but the limit is 24 MiB/)
})

test('every node serves 20 MiB of new assets, and the old ones while a battle uses them', async () => {
  const [one, two, three] = cluster.nodes
  const old = await active()
  await invite(...(await writers(one, two)))
  const film = randomBytes(20 * MIB)
  withAssets({ 'art/film.webm': film, 'art/tick.mp3': 'new' }, pack)
  // On a busy host, an unoptimised server may need longer than the command waits.
  await eventually('the activation', () => one.cli('cluster', 'activate-pack', 'letters'))
  const digest = await active()
  // The node now has neither version in its files or its memory.
  rmSync(join(pack, 'art'), { recursive: true })
  await three.kill()
  one.env.PACKS_DIR = three.env.PACKS_DIR = lettersPack()
  await three.start()
  for (const node of [two, three, await addLearner(cluster.nodes)]) {
    assert.ok(film.equals(Buffer.from(await (await asset(node, digest, 'film.webm')).arrayBuffer())))
    assert.equal(await (await asset(node, old, 'tick.mp3')).text(), '0123456789')
  }
})
