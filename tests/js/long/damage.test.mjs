// A node verifies its records after it is ready. It must still never answer from damaged ones.

import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'

import { createGuests, devNode } from '../server.mjs'

/** More than a node verifies before it is ready, and more entries than it keeps. */
const [GUESTS, AT_ONCE] = [9_000, 24]
const ENV = { RATE_LIMIT_AUTH: '0', RAFT_SNAPSHOT_ENTRIES: '100', RAFT_KEEP_ENTRIES: '100' }

/**
 * Fills a node, stops it, and damages one stored account. Returns the node, and ways to read that account.
 * @param {import('node:test').TestContext} t
 * @param {Record<string, string>} env
 */
async function withDamagedAccount(t, env) {
  const node = await devNode(env).start()
  t.after(() => node.kill())
  const [guest] = await createGuests(node.url, GUESTS, AT_ONCE)
  const read = () => fetch(`${node.url}/api/v1/auth/check-player/${guest.playerId}`)
  const assertIntact = async () => assert.equal((await (await read()).json()).data.playerName, guest.playerName)
  await node.kill()
  await node.start()
  await assertIntact()
  await node.kill()

  const tables = join(node.dir, 'records', '0', 'tables')
  let damaged = 0
  for (const path of (await readdir(tables)).map(name => join(tables, name))) {
    const bytes = await readFile(path)
    for (let at; (at = bytes.indexOf(guest.playerId)) >= 0; damaged++) bytes[at] ^= 1
    await writeFile(path, bytes)
  }
  assert.ok(damaged > 0, 'the account is on disk')
  return { node, read, assertIntact }
}

test('a damaged account is never served, and stops the node', { timeout: 600_000 }, async t => {
  const { node, read } = await withDamagedAccount(t, ENV)
  node.log = ''
  if (await node.launch().ready()) {
    const answer = await read().catch(() => undefined)
    assert.ok(!answer || answer.status >= 500, `answered with ${answer?.status}`)
  }
  assert.notEqual(await node.ended, 0)
  assert.match(node.log, /the data directory is damaged/)

  node.log = ''
  assert.equal(await node.launch().ready(), undefined, 'known damage prevents the next start')
  assert.match(node.log, /the data directory is damaged.*the node cannot repair this/)
})

test('the advised restart repairs a damaged account from the whole Raft log', { timeout: 600_000 }, async t => {
  const { node, read, assertIntact } = await withDamagedAccount(t, { ...ENV, RAFT_KEEP_ENTRIES: '1000000' })
  node.log = ''
  const isReady = await node.launch().ready()
  // A node that finds the damage while it opens the directory repairs it at once.
  if (!isReady || !(await read().catch(() => undefined))?.ok) {
    assert.notEqual(await node.ended, 0)
    assert.match(node.log, /the data directory is damaged.*; restart the node/)
    await node.start()
  }
  await assertIntact()
})

for (const signal of ['SIGTERM', 'SIGKILL']) {
  test(`few changed records are left to replay after ${signal}`, { timeout: 600_000 }, async t => {
    const node = await devNode({ RATE_LIMIT_AUTH: '0' }).start()
    t.after(() => node.kill())
    // Too few for a checkpoint because of their size or number.
    const guests = await createGuests(node.url, 600, AT_ONCE)
    // A running node takes one after a few seconds, and a graceful shutdown at once.
    if (signal === 'SIGKILL') await node.logged(/saved a snapshot/)
    await node.stop(signal)
    node.log = ''
    await node.start()
    await node.logged(/raft\.snapshot=[1-9]/)
    const { data } = await (await fetch(`${node.url}/api/v1/auth/check-player/${guests.at(-1).playerId}`)).json()
    assert.equal(data.playerName, guests.at(-1).playerName)
  })
}
