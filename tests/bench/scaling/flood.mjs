// The built-in game beyond its capacity, and then thousands of clients that reconnect at once. Three nodes, default timeouts.

import { Guest } from '../../js/player.mjs'
import { repeat } from '../../js/server.mjs'
import { confine, createAllowance } from './allowance.mjs'
import { atRandom, Battle } from './battles.mjs'
import { metric, withClusters } from './clusters.mjs'
import { fixed, range, table } from './figures.mjs'

const CLIENTS = 10_000
const MEMORY_INTERVAL_MS = 1_000

/** @param {import('./options.mjs').Options} options */
export async function flood({ battles = 100, moves = 30, allowance = 0.25, cgroup }) {
  const row = table('Three nodes in a flood', ['Load'.padEnd(28), 'Seconds', 'Memory per node before / at most, MiB', 'Elections'])
  /** @param {string} load @param {import('./clusters.mjs').Node[]} nodes @param {() => Promise<unknown>} work */
  const measure = async (load, nodes, work) => {
    const memory = async () => (await metric(nodes, 'process_resident_memory_bytes')) / nodes.length / 2 ** 20
    const [term, samples, began] = [await metric([nodes[0]], 'raft_term'), [await memory()], performance.now()]
    const timer = setInterval(() => samples.push(memory().catch(() => 0)), MEMORY_INTERVAL_MS)
    await work().finally(() => clearInterval(timer))
    const [seconds, most] = [(performance.now() - began) / 1_000, Math.max(...(await Promise.all(samples)))]
    row(load, ...fixed(0, seconds), fixed(0, samples[0], most).join(' / '), (await metric([nodes[0]], 'raft_term')) - term)
  }
  await withClusters([{ env: { TURN_TIME_LIMIT: '600' } }], async ([nodes]) => {
    const started = await Battle.startAll(atRandom(nodes, 2, battles), { isBuiltIn: true })
    for (const node of nodes) confine(node, createAllowance(allowance, cgroup))
    await measure(`${started.length} battles without a pause`, nodes, () => Promise.all(started.map(it => repeat(moves, 1, () => it.move()))))
  })
  await withClusters([{ env: {} }], async ([nodes]) => {
    const [guests, left] = [[], range(CLIENTS)]
    await repeat(CLIENTS, 64, async () => guests.push(await Guest.create(Array(2).fill(nodes[left.pop() % nodes.length].url))))
    await measure(`${CLIENTS} reconnects`, nodes, () => Promise.all(guests.map(guest => {
      const { connections } = guest
      guest.socket.io.engine.close()
      return guest.until('a reconnect', () => guest.connections > connections)
    })))
  })
}
