// Adds latency to the links between nodes, with a proxy in this process.

import { connect, createServer } from 'node:net'

import { freePorts } from '../js/programs.mjs'

/** Forwards connections from one port to another, with this delay each way. @param {number} from @param {number} to @param {number} ms */
function proxy(from, to, ms) {
  const later = (/** @type {() => void} */ action) => setTimeout(action, ms)
  return createServer({ noDelay: true }, caller => {
    const called = connect({ host: '127.0.0.1', port: to, noDelay: true })
    for (const [source, sink] of [[caller, called], [called, caller]]) {
      source.on('data', bytes => later(() => sink.write(bytes))).on('close', () => later(() => sink.destroy())).on('error', () => {})
    }
  }).listen(from, '127.0.0.1')
}

/**
 * Puts a proxy at the peer address of each node, and returns the proxies.
 * @param {import('../js/server.mjs').Node[]} nodes They have not been launched.
 * @param {number} roundTripMs An even number, because timers count whole milliseconds.
 */
export async function delayPeers(nodes, roundTripMs) {
  const ports = await freePorts(nodes.length)
  return nodes.map(({ env }, at) => {
    const known = Number(env.PEER_BIND.split(':')[1])
    env.PEER_BIND = `127.0.0.1:${ports[at]}`
    return proxy(known, ports[at], roundTripMs / 2)
  })
}
