// The limits on the bytes of matches, and an operator's removal of many.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { request, Site, synced } from './site.mjs'

const LARGE = 'x'.repeat(60_000)

test('visitors are refused at the limits for an address and a game, others play on, and an operator clears their matches', async t => {
  const site = await Site.create(50, { Hands: './hands.js', Other: './hands.js' })
  t.after(() => site.stop())
  // The default is an eighth of the disk. With this, a game has 8 MiB, and an address 2 MiB.
  const { url, node, stop } = await startServer({ ...(await site.settings()), TRUST_PROXY: '127.0.0.1', MATCH_BYTES_MAX: String(16 << 20) })
  t.after(stop)
  const from = visitor => ({ 'x-forwarded-for': `192.0.2.${visitor}` })
  const create = (visitor, game = 'hands') => request(`${url}/games/${game}/create`, { setupData: LARGE }, from(visitor))
  const fill = async visitor => {
    for (let count = 0; ; count++) {
      const { status, body } = await create(visitor)
      if (status !== 200) return `${count} ${status} ${body}`
    }
  }
  const seats = await site.seats(url, 'hands')
  const [ann, eve] = await Promise.all([{}, from(1)].map((extraHeaders, at) => synced(site.tapped(url, 'hands', seats[at], { transports: ['websocket'], extraHeaders }))))

  assert.match(await fill(1), /^32 400 .* 2097152 bytes .*MATCH_BYTES_PER_ADDRESS/)
  eve.moves.note(LARGE)
  await until('the refusal', () => eve.heard.sync.length === 2 && node.log.includes('MATCH_BYTES_PER_ADDRESS'))
  for (const visitor of [2, 3]) await fill(visitor)
  assert.match(await fill(4), /^0 400 this game's .* 8388608 bytes .*MATCH_BYTES_MAX/)
  assert.equal((await create(4, 'other')).status, 200)
  ann.moves.note('x'.repeat(10_000))
  await until('the move', () => ann.heard.update.length === 1)

  const remove = async (...flags) => Number(/: (\d+)/.exec(await node.cli('matches', 'remove', 'hands', ...flags))[1])
  for (const flags of [[], ['--dry-run'], ['--all', '--ended'], ['id', '--ended']]) await assert.rejects(node.cli('matches', 'remove', 'hands', ...flags))
  assert.deepEqual([await remove('--ended'), await remove('--idle', '1h'), await remove('--all', '--dry-run')], [0, 0, 96])
  assert.equal(await remove('--address', '192.0.2.1'), 32)
  assert.equal((await create(1)).status, 200)
  assert.equal(await remove('--min-bytes', '50000', '--created-within', '1h'), 64)
  const { total, bytes } = await node.operate('matches', 'list')
  assert.deepEqual([total, bytes], [2, 12_288 + 65_536])
})
