// How assets are uploaded and stored: once, in few bytes of memory, and in backups.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'

import { launch, temporary } from '../programs.mjs'
import { memberSettings, Node, serverv2, writeFiles } from '../server.mjs'
import { deploy, MIB, privateMib, stalledDownloads, withAssets } from './assets.mjs'
import { lettersPack } from './letters.mjs'

/** Starts a single node, which ends with the test. @param {import('node:test').TestContext} t @param {Record<string, string>} env */
function start(t, env, dir = temporary()) {
  const { JWT_SECRET } = memberSettings(1, '', [])
  const node = new Node(['run', '--port', '0', '--data-dir', dir], { JWT_SECRET, BIND_HOST: '127.0.0.1', PLAY_PAGE: 'true', ...env })
  t.after(() => node.kill())
  return node.start()
}

/** @param {Node} node @param {string} digest @param {string} name @param {Buffer} expected */
async function assertServes({ url }, digest, name, expected) {
  const response = await fetch(`${url}/web/packs/${digest}/assets/${name}`)
  assert.ok(expected.equals(Buffer.from(await response.arrayBuffer())), `${name}: ${response.status}`)
}

test('a deployment uploads only new assets, and a backup has those of every version', async t => {
  const [PACKS_DIR, film, card] = [lettersPack(), randomBytes(MIB), randomBytes(50_000)]
  const node = await start(t, { PACKS_DIR })
  withAssets({ 'art/film.webm': film, 'art/copy.webm': film }, PACKS_DIR)
  const first = await deploy(node)
  withAssets({}, lettersPack({ version: 2, dir: PACKS_DIR }))
  const second = await deploy(node)
  writeFiles({ 'art/card.png': card }, PACKS_DIR)
  const third = await deploy(node)
  // The rest is the rules.
  assert.deepEqual([first.uploaded - MIB, second.uploaded, third.uploaded - card.length].map(bytes => Math.floor(bytes / 2_000)), [0, 0, 0])

  const [backup, dir] = [join(temporary(), 'backup'), join(temporary(), 'data')]
  await node.cli('backup', '--to', backup)
  await serverv2('restore', '--from', backup, '--data-dir', dir)
  const restored = await start(t, {}, dir)
  await assertServes(restored, first.digest, 'copy.webm', film)
  await assertServes(restored, third.digest, 'card.png', card)
  assert.equal((await fetch(`${restored.url}/web/packs/${second.digest}/assets/card.png`)).status, 404)
})

test('slow downloads of an asset or a look hold no copy of it', async t => {
  const look = `export default () => "${'♥\\n'.repeat(600_000)}"`
  const PACKS_DIR = lettersPack()
  const node = await start(t, { PACKS_DIR })
  withAssets({ 'art/music.mp3': randomBytes(2 * MIB), 'look.js': look }, PACKS_DIR)
  const { digest } = await deploy(node)
  assert.ok((await (await fetch(`${node.url}/web/packs/${digest}/look.js`)).text()) === look)
  for (const path of [`/web/packs/${digest}/assets/music.mp3`, `/web/packs/${digest}/look.js`]) {
    const before = privateMib(node.pid)
    const sockets = await stalledDownloads(node, path, 60)
    const added = privateMib(node.pid) - before
    for (const socket of sockets) socket.destroy()
    assert.ok(added < 32, `${path} added ${added} MiB`)
  }
})

test('an upload shows its progress, and resumes after the node was killed', async t => {
  const [PACKS_DIR, film] = [lettersPack(), randomBytes(24 * MIB)]
  const node = await start(t, { PACKS_DIR })
  withAssets({ 'art/film.webm': film }, PACKS_DIR)
  const command = launch([process.env.SERVERV2_BIN, 'cluster', 'activate-pack', 'letters', '--data-dir', node.dir, '--timeout', '120'])
  await command.logged(/upload: [1-9]\d* % of 24 MiB/)
  await node.kill()
  assert.equal(await command.ended, 1)
  await node.start()
  const { digest, uploaded } = await deploy(node)
  assert.ok(uploaded < film.length, `${uploaded} bytes`)
  await assertServes(node, digest, 'film.webm', film)
})
