// 3.4: the application's own heartbeat (row 8).

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { nodes } from '../support/environment.mjs'
import { timed } from '../support/lag.mjs'
import { guest } from '../support/players.mjs'
import { Connection } from '../support/socket.mjs'

const PERIOD_MS = 5_000
const SLACK_MS = 1_500

export function tests() {
  test('3.4 a ping every 5 s, the first 5 s after the connection; who answers stays (row 8)', async () => {
    const { playerId } = await guest()
    const { value: connection, lag } = await timed(nodes, async () => {
      const opened = await Connection.open({ query: { playerId } })
      await opened.seen('fourth ping', () => opened.count('ping') >= 4)
      return opened
    })
    for (const [before, { at, args }] of connection.events.filter(({ name }) => name === 'ping').slice(0, 4).entries()) {
      const after = at - connection.events[0].at
      assert.deepEqual(args, [])
      assert.ok(Math.abs(after - (before + 1) * PERIOD_MS) < SLACK_MS + lag, `ping ${before + 1} after ${after} ms`)
    }
    assert.ok(connection.socket.connected)
    assert.equal(connection.count('disconnect'), 0)
    connection.close()
  })

  for (const transports of [['websocket'], ['polling']]) {
    test(`3.4 who does not answer is closed between 10 and 16 s, by ${transports} (row 8)`, async () => {
      const { playerId } = await guest()
      // The server counts from when it has accepted, which is after this.
      const { value: { arg }, took, lag } = await timed(nodes, async () => {
        const connection = await Connection.open({ query: { playerId }, transports, silent: true })
        return await connection.push('disconnect')
      })
      // A polling client has nothing that can be cut: its next poll is told that its session is no more.
      const reasons = [
        'io server disconnect',
        'transport close',
        ...(transports[0] === 'polling' ? ['transport error'] : []),
      ]
      assert.ok(reasons.includes(arg), arg)
      assert.ok(took > 10_000 && took < 16_000 + lag, `closed after ${took} ms`)
    })
  }
}
