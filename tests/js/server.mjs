// Private servers for a test file: the real binary on free ports with temporary folders.
//
// SERVERV2_URL names a running one instead; else SERVERV2_BIN must name the binary.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { children, freePorts, Program, remove, run, temporary } from './programs.mjs'
import { eventually } from './wait.mjs'

/** @typedef {Record<string, string>} Env */

/** Settings under which a busy host causes no election, no dead node and no choice by the clock. */
export const PATIENT = {
  RAFT_ELECTION_MIN_MS: '1500',
  RAFT_ELECTION_MAX_MS: '2000',
  NODE_GONE_AFTER_MS: '10000',
  TURN_TIME_LIMIT: '600',
}
/** Settings for players who are not paced. */
export const UNLIMITED = { SOCKET_EVENTS_PER_SECOND: '10000', SOCKET_EVENTS_BURST: '10000' }

/** What `pack.json` says to run rules in this Node. */
export const OWN_ENGINE = `node-${Number.parseInt(process.versions.node, 10)}`
/** Whether the packs of `writeFiles` do so, in place of QuickJS. */
const RUNS_IN_NODE = process.env.TEST_ENGINE === 'nodejs'

/** A node serves the same metrics page for 200 ms. */
export const PAGE_AGE_MS = 220

function binary() {
  if (!process.env.SERVERV2_BIN) throw new Error('set SERVERV2_BIN to the server binary, or SERVERV2_URL to a running server')
  return process.env.SERVERV2_BIN
}

/** Runs a command of the server binary. Rejects if it fails. @param {...string} args */
export const serverv2 = (...args) => run(binary(), args)

/** Journeys and benchmarks keep the default. In other tests, their neighbours' load would hold battles back or move them. */
const LOAD_CONTROL = /\/tests\/(bench\/|js\/journey)/.test(process.argv[1]) ? {} : { LOAD_CONTROL: 'false' }

/** A server process. */
export class Node extends Program {
  /** Known once it is ready. @type {string | undefined} */
  url

  /**
   * @param {string[]} args
   * @param {Env} [env]
   * @param {import('node:child_process').SpawnOptions} [options]
   */
  constructor(args, env, options) {
    // Most tests name a guest by the id that it was created with, also in what others see.
    super([binary(), ...args], { env: { ...LOAD_CONTROL, GUEST_AUTH: 'open', ...(RUNS_IN_NODE && { NODEJS_PATHS: process.execPath }), ...env }, ...options })
    this.dir = args.includes('--data-dir') ? args[args.indexOf('--data-dir') + 1] : undefined
  }

  /** Returns its READY line, or nothing if it has ended without one. */
  async ready() {
    const line = await this.line('READY ')
    const ready = line && JSON.parse(line)
    if (ready) this.url = ready.http
    return ready
  }

  /** Launches it, and waits until it is ready. */
  async start() {
    if (!(await this.launch().ready())) throw new Error(`the server did not start:\n${this.tail}`)
    return this
  }

  /** Asks it to stop, and waits until it has; gives its exit code. */
  terminate() {
    return this.stop('SIGTERM')
  }

  /** Ends it as a power cut would. */
  kill() {
    return this.stop('SIGKILL')
  }

  /** Kills its rules processes, as a host does that is short of memory. */
  killRules(signal = 'SIGKILL') {
    for (const { pid } of children(this.pid)) {
      try {
        process.kill(pid, signal)
      } catch {
        // It has exited by itself.
      }
    }
  }

  /** Runs an operator's command through this node, and returns its output. @param {...(string | number)} args */
  async cli(...args) {
    return (await serverv2(...args.map(String), '--data-dir', this.dir)).stdout
  }

  /** Like `cli`, with JSON output. @param {...(string | number)} args */
  async operate(...args) {
    return JSON.parse(await this.cli(...args, '--json'))
  }

  /** Returns its metrics page, which may be 200 ms old. */
  async metrics() {
    return await (await fetch(`${this.url}/metrics`)).text()
  }

  /** Returns a metrics page that counts everything that happened before this call. */
  async freshMetrics() {
    await pause(PAGE_AGE_MS)
    return await this.metrics()
  }

  /** Returns the id of the leader, once this node knows one. @returns {Promise<number>} */
  leader() {
    return eventually('a leader', async () => (await (await fetch(`${this.url}/cluster/status`)).json()).raft.leader)
  }

  /** A panic is a defect, also where a client notices nothing. */
  assertNoPanic() {
    const [told] = this.lines('panicked')
    if (told) throw new Error(`the server panicked: ${told}`)
  }
}

/**
 * Returns a single node that has not been launched.
 * @param {Env} [env]
 * @param {string} [dir]
 * @param {import('node:child_process').SpawnOptions} [options]
 */
export const devNode = (env, dir = temporary(), options = {}) => new Node(['dev', '--port', '0', '--data-dir', dir], env, options)

/**
 * Returns the settings of a member of a cluster.
 * @param {number} id
 * @param {string} address Its peer address.
 * @param {string[]} peers Each as `id=address`.
 * @returns {Env}
 */
export const memberSettings = (id, address, peers) => ({
  NODE_ID: String(id),
  PEERS: peers.join(),
  PEER_BIND: address,
  BIND_HOST: '127.0.0.1',
  JWT_SECRET: 'a secret for tokens',
  CLUSTER_SECRET: 'a secret of all the nodes',
  // All clients of a test have one address.
  RATE_LIMIT_AUTH: '0',
})

/**
 * Returns three nodes of one cluster that have not been launched. `agent` is a node's port for HAProxy's agent checks.
 * @param {Env} [env]
 */
export async function clusterNodes(env = {}) {
  const [folder, ports] = [temporary(), await freePorts(9)]
  const address = id => `127.0.0.1:${ports[id - 1]}`
  const peers = [1, 2, 3].map(id => `${id}=${address(id)}`)
  return [1, 2, 3].map(id => {
    // Its clients come back to the address they know, so the port stays the same.
    const args = ['run', '--port', String(ports[id + 2]), '--data-dir', join(folder, `node-${id}`)]
    const agent = ports[id + 5]
    return Object.assign(new Node(args, { ...memberSettings(id, address(id), peers), AGENT_BIND: `127.0.0.1:${agent}`, ...env }), { agent })
  })
}

/** Starts nodes, and returns a function that ends them and those added since. @param {Node[]} nodes */
async function startAll(nodes) {
  const stop = async () => {
    await Promise.all(nodes.map(node => node.kill()))
    for (const node of nodes) remove(node.dir)
    for (const node of nodes) node.assertNoPanic()
  }
  await Promise.all(nodes.map(node => node.start())).catch(error => stop().then(() => Promise.reject(error)))
  return stop
}

/** Returns the contents of all files in a node's data directory. Throws if one is deleted meanwhile. @param {Node} node */
export function storedIn(node) {
  const files = readdirSync(node.dir, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
  return files.map(file => readFileSync(join(file.parentPath, file.name), 'latin1')).join('\n')
}

/** Starts a server; gives its URL and a function that ends it. */
export async function startServer(env = {}) {
  if (process.env.SERVERV2_URL) return { url: process.env.SERVERV2_URL, stop: async () => {} }
  const node = devNode(env)
  const stop = await startAll([node])
  return { url: node.url, node, stop }
}

/** Starts three nodes of one cluster; gives them and a function that ends them. */
export async function startCluster(env = {}) {
  const nodes = await clusterNodes(env)
  return { nodes, stop: await startAll(nodes) }
}

/** Adds a learner to the nodes of `startCluster`, and returns it. @param {Node[]} nodes */
export async function addLearner(nodes) {
  const id = nodes.length + 1
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const { AGENT_BIND: _, ...shared } = nodes[0].env
  const env = { ...shared, ...memberSettings(id, address, [shared.PEERS, `${id}=${address}`]) }
  const node = new Node(['run', '--port', '0', '--data-dir', temporary()], env)
  nodes.push(node)
  // The new node may not be listening yet.
  await Promise.all([node.start(), eventually(`node ${id} to be added`, () => nodes[0].cli('cluster', 'add', `${id}=${address}`))])
  return node
}

/**
 * Writes files, and returns their directory.
 * @param {Record<string, string | Buffer>} files By relative path.
 */
export function writeFiles(files, dir = temporary()) {
  for (const [name, contents] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true })
    const choosesEngine = RUNS_IN_NODE && name.endsWith('pack.json')
    writeFileSync(join(dir, name), choosesEngine ? JSON.stringify({ ...JSON.parse(contents), engine: OWN_ENGINE }) : contents)
  }
  return dir
}

/**
 * Writes a pack with scripted rules, and returns its directory.
 * @param {string} id
 * @param {string} rules
 * @param {string} [parent]
 */
export const writePack = (id, rules, parent = temporary()) =>
  writeFiles({ 'pack.json': JSON.stringify({ id, version: '1.0.0', rules: 'rules.js' }), 'rules.js': rules }, join(parent, id))

/** Makes a guest through REST. */
export async function createGuest(url) {
  const answer = await fetch(`${url}/api/v1/auth/create-guest`, { method: 'POST' })
  const text = await answer.text()
  const body = text.startsWith('{') ? JSON.parse(text) : { status: answer.status, text }
  if (!body.success) throw new Error(`no guest: ${JSON.stringify(body)}`)
  return body.data
}

/**
 * Calls `work` this many times, with at most `atOnce` calls in progress.
 * @param {number} count
 * @param {number} atOnce
 * @param {() => Promise<unknown>} work
 */
export async function repeat(count, atOnce, work) {
  let left = count
  const worker = async () => {
    while (left-- > 0) await work()
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
}

/**
 * Creates guests, and returns them in the order of their acknowledgements.
 * @param {string} url
 * @param {number} count
 * @param {number} atOnce
 * @returns {Promise<{playerId: string, playerName: string}[]>}
 */
export async function createGuests(url, count, atOnce) {
  const guests = []
  await repeat(count, atOnce, async () => {
    const { playerId, playerName } = await createGuest(url)
    guests.push({ playerId, playerName })
  })
  return guests
}
