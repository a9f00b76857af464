// Operator commands on a test cluster, and adding learners to it.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

import { freePorts, Node } from './server.mjs'

const RETRY_MS = 500

/** @param {Node} node */
const dataDir = node => node.args[node.args.indexOf('--data-dir') + 1]

/** Runs a command against a node. @param {Node} node @param {...string} args */
export const operate = (node, ...args) => promisify(execFile)(process.env.SERVERV2_BIN, [...args, '--data-dir', dataDir(node)])

/** Adds a learner to the nodes. @param {Node[]} nodes @param {string} folder */
export async function addLearner(nodes, folder) {
  const id = nodes.length + 1
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const { AGENT_BIND: _, ...shared } = nodes[0].env
  const env = { ...shared, NODE_ID: String(id), PEERS: `${shared.PEERS},${id}=${address}`, PEER_BIND: address }
  const node = new Node(['run', '--port', '0', '--data-dir', join(folder, `node-${id}`)], undefined, env)
  nodes.push(node)
  const add = async (attempts = 20) => {
    try {
      await operate(nodes[0], 'cluster', 'add', `${id}=${address}`)
    } catch (error) {
      // The new node may not be listening yet.
      if (attempts === 0) throw error
      await sleep(RETRY_MS)
      await add(attempts - 1)
    }
  }
  await Promise.all([node.start(), add()])
}
