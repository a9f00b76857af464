// A node verifies its records after it is ready. It must still never answer from damaged ones.

import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

import { createGuests, startOn } from '../stored.mjs'

/** More than a node verifies before it is ready, and more entries than it keeps. */
const [GUESTS, AT_ONCE] = [9_000, 24]
const ENV = { RAFT_SNAPSHOT_ENTRIES: '100', RAFT_KEEP_ENTRIES: '100' }

test('a damaged account is never served, and stops the node', { timeout: 600_000 }, async t => {
  const dir = await mkdtemp(join(tmpdir(), 'serverv2-js-'))
  let node = await startOn(dir, ENV)
  t.after(async () => {
    await node.stop('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  })
  const [guest] = await createGuests(node.url, GUESTS, AT_ONCE)
  const read = () => fetch(`${node.url}/api/v1/auth/check-player/${guest.playerId}`)
  await node.stop('SIGKILL')
  node = await startOn(dir, ENV)
  assert.equal((await (await read()).json()).data.playerName, guest.playerName)
  await node.stop('SIGKILL')

  const path = join(dir, 'records', 'db')
  const bytes = await readFile(path)
  assert.ok(bytes.includes(guest.playerId), 'the account is on disk')
  for (let at = bytes.indexOf(guest.playerId); at >= 0; at = bytes.indexOf(guest.playerId, at)) bytes[at] ^= 1
  await writeFile(path, bytes)

  node = await startOn(dir, ENV)
  if (node.url) {
    const answer = await read().catch(() => undefined)
    assert.ok(!answer || answer.status >= 500, `answered with ${answer?.status}`)
  }
  assert.notEqual(await node.ended, 0)
  assert.match(node.log.join('\n'), /the data directory is damaged/)

  node = await startOn(dir, ENV)
  assert.equal(node.url, undefined, 'known damage prevents the next start')
  assert.match(node.log.join('\n'), /the data directory is damaged/)
})

for (const signal of ['SIGTERM', 'SIGKILL']) {
  test(`few changed records are left to replay after ${signal}`, { timeout: 600_000 }, async t => {
    const dir = await mkdtemp(join(tmpdir(), 'serverv2-js-'))
    let node = await startOn(dir)
    t.after(async () => {
      await node.stop('SIGKILL')
      await rm(dir, { recursive: true, force: true })
    })
    // Too few for a checkpoint because of their size or number.
    const guests = await createGuests(node.url, 600, AT_ONCE)
    // A running node takes one after a few seconds, and a graceful shutdown at once.
    while (signal === 'SIGKILL' && !node.log.some(line => line.includes('saved a snapshot'))) await sleep(100)
    await node.stop(signal)
    node = await startOn(dir)
    assert.match(node.log.join('\n'), /raft\.snapshot=[1-9]/)
    const { data } = await (await fetch(`${node.url}/api/v1/auth/check-player/${guests.at(-1).playerId}`)).json()
    assert.equal(data.playerName, guests.at(-1).playerName)
  })
}
