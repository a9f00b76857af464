// Clients that need sticky sessions: they start by polling, and return no cookie, like a page on another origin.

import { closeAll, Guest } from '../player.mjs'
import { createGuest } from '../server.mjs'
import { eventually } from '../wait.mjs'

/**
 * Connects several, with and without a `sessionId`, and checks that each upgrades to WebSocket.
 * @param {import('node:test').TestContext} t
 * @param {string} url The balancer's.
 */
export async function pollAndUpgrade(t, url) {
  t.after(closeAll)
  const { origin, pathname: path } = new URL(`${url}/socket.io/`)
  // A browser sends cookies with a WebSocket even to another origin.
  const transportOptions = { websocket: { extraHeaders: { cookie: 'NODE=node-1' } } }
  for (let at = 0; at < 6; at += 1) {
    const query = { playerId: (await createGuest(url)).playerId, ...(at % 2 === 0 && { sessionId: 'tab' }) }
    const guest = await Guest.create(origin, { query, path, transports: ['polling', 'websocket'], transportOptions, reconnection: false })
    await eventually('the upgrade', () => guest.socket.io.engine.transport.name === 'websocket')
    await guest.ok('getServerState')
  }
}
