// 3.4: the application's own heartbeat (row 8).

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Frames } from '../support/engine.mjs'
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
    test(`3.4 a client that ignores the ping event stays connected, by ${transports} (ours)`, async () => {
      const { playerId } = await guest()
      const connection = await Connection.open({ query: { playerId }, transports, silent: true })
      await connection.seen('fourth ping', () => connection.count('ping') >= 4 || connection.count('disconnect') > 0)
      assert.equal(connection.count('disconnect'), 0)
      connection.close()
    })
  }

  test('3.4 a client that sends nothing is closed between 10 and 16 s (row 8)', async () => {
    const { playerId } = await guest()
    // The server counts from when it has accepted, which is after this.
    const { took, lag } = await timed(nodes, async () => {
      const frames = new Frames(`playerId=${playerId}&EIO=4&transport=websocket`)
      await frames.next('0')
      frames.socket.removeAllListeners('message')
      frames.say('40')
      await frames.next('closed')
    })
    assert.ok(took > 10_000 && took < 16_000 + lag, `closed after ${took} ms`)
  })
}
