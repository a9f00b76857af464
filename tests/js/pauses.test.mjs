// No fixed pause lies on the path of a match, unless the client needs one. These tests read no clock.

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { after, before, test } from 'node:test'

import { closeAll, twoPlayers } from './player.mjs'
import { startServer } from './server.mjs'
import { within } from './wait.mjs'

const ROUNDS = 5
/** The gateway's and the battle host's part of the path from `joinMatchmaking` to `matchSuccess`, but the send queue. */
const MATCH_PATH = [
  'gateway/src/socketio/inbox.rs',
  'gateway/src/socketio/matchmaking.rs',
  'service/src/matchmaking.rs',
  'service/src/dispatcher.rs',
  'service/src/commit/acks.rs',
  'service/src/dispatcher/subscriptions.rs',
  'gateway/src/sockets/socket.rs',
  'battle/src/host.rs',
  'battle/src/host/mailbox.rs',
  'battle/src/host/worker.rs',
]

/** @type {Awaited<ReturnType<typeof startServer>>} */
let server
before(async () => (server = await startServer()))
after(() => (closeAll(), server?.stop()))

// The send queue holds events during a pause, but not acks. The ack of the next log entry would therefore overtake a
// delayed match, and can never overtake one that is sent at once.
for (const transport of ['websocket', 'polling']) {
  test(`the match of a bare join is sent before the ack of the next request, by ${transport}`, async () => {
    for (let round = 0; round < ROUNDS; round += 1) {
      const [waiting, joining] = await twoPlayers([server.url], { transports: [transport] })
      await waiting.join()
      /** @type {string[]} */
      const order = []
      joining.socket.on('matchSuccess', () => order.push('matchSuccess'))
      joining.socket.emit('joinMatchmaking', joining.team, () => order.push('QUEUED'))
      const cancelled = new Promise(resolve => {
        joining.socket.emit('cancelMatchmaking', () => resolve(order.push('CANCELED')))
      })
      await within('ack', cancelled)
      assert.deepEqual(order, ['QUEUED', 'matchSuccess', 'CANCELED'])
      closeAll()
    }
  })
}

test('no other code on the path of a match sleeps', async () => {
  for (const file of MATCH_PATH) {
    const source = await readFile(new URL(`../../crates/${file}`, import.meta.url), 'utf8')
    assert.equal(source.match(/\b(sleep|sleep_until|interval)\(.*/g), null, `${file} must wait for events, not for time`)
  }
})
