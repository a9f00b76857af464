// Runs several clusters at once, so that a change in the host's speed affects all alike.

import { closeAll } from '../../js/player.mjs'
import { remove } from '../../js/programs.mjs'
import { addLearner, clusterNodes, UNLIMITED } from '../../js/server.mjs'
import { delayPeers } from '../delay.mjs'
import { sum } from './figures.mjs'

/**
 * @typedef {import('../../js/server.mjs').Node} Node
 * @typedef {{ env: import('../../js/server.mjs').Env, size?: number, roundTripMs?: number, binary?: string }} Plan
 *   Nodes after the third are learners. `roundTripMs` and `binary` apply only to voters.
 */

/**
 * Starts the clusters and runs `work`. Then it closes all guests and ends the nodes.
 * @template T
 * @param {Plan[]} plans @param {(clusters: Node[][]) => Promise<T>} work
 */
export async function withClusters(plans, work) {
  const [clusters, proxies] = [[], []]
  try {
    for (const { env, size = 3, roundTripMs, binary } of plans) {
      const nodes = (await clusterNodes({ ...UNLIMITED, ...env })).slice(0, size)
      clusters.push(nodes)
      for (const node of nodes) {
        node.env.PEERS = node.env.PEERS.split(',').slice(0, size).join()
        if (binary) node.command[0] = binary
      }
      if (roundTripMs) proxies.push(...(await delayPeers(nodes, roundTripMs)))
    }
    await Promise.all(clusters.map(async (nodes, at) => {
      await Promise.all(nodes.map(node => node.start()))
      while (nodes.length < plans[at].size) await addLearner(nodes)
    }))
    return await work(clusters)
  } finally {
    closeAll()
    const nodes = clusters.flat()
    await Promise.all(nodes.map(node => node.kill()))
    for (const proxy of proxies) proxy.close()
    for (const node of nodes) remove(node.dir)
    for (const node of nodes) node.assertNoPanic()
  }
}

/** Returns the sum of a metric that has one series per node. @param {Node[]} nodes @param {string} name Without `serverv2_`. */
export async function metric(nodes, name) {
  const pages = await Promise.all(nodes.map(node => node.freshMetrics()))
  return sum(pages.map(page => Number(new RegExp(`^(?:serverv2_)?${name}\\b\\S* (\\S+)`, 'm').exec(page)[1])))
}
