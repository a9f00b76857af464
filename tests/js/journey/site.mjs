// The cluster of a journey as its operator sees it: three nodes, and their control sockets.

import { request } from 'node:http'
import { join } from 'node:path'

import { temporary } from '../programs.mjs'
import { PATIENT, startCluster } from '../server.mjs'
import { DEADLINE_MS } from '../wait.mjs'
import { outlasting } from './timing.mjs'

const SETTINGS = {
  DRAIN_NOTICE: '0',
  DRAIN_PERIOD: '0',
  // A busy host must cause no election.
  RAFT_ELECTION_MIN_MS: PATIENT.RAFT_ELECTION_MIN_MS,
  RAFT_ELECTION_MAX_MS: PATIENT.RAFT_ELECTION_MAX_MS,
  // The checks query the server much more often than a player does.
  SOCKET_EVENTS_PER_SECOND: '1000',
  SOCKET_EVENTS_BURST: '1000',
  LOG_LEVEL: 'warn',
}

export class Site {
  /** Number of the node that is stopped. At most one is, so that the cluster keeps its quorum. */
  down = undefined
  #cluster

  /** @param {(packs: string) => Promise<void>} writePacks @param {Record<string, string>} [settings] */
  static async start(writePacks, settings) {
    const [site, packs] = [new Site(), temporary()]
    await writePacks(packs)
    site.#cluster = await startCluster({ ...SETTINGS, ...settings, PACKS_DIR: packs })
    return site
  }

  /** Stops the nodes. Throws if one of them has panicked. */
  async stop() {
    await this.#cluster.stop()
  }

  assertNoPanic() {
    for (const node of this.#cluster.nodes) node.assertNoPanic()
  }

  /** The node with this number from 1 to 3, or the next one if it is stopped. */
  #node(number = 1) {
    return this.#cluster.nodes[number === this.down ? number % 3 : number - 1]
  }

  /** @param {number} [number] */
  url(number) {
    return this.#node(number).url
  }

  /**
   * @param {number} number
   * @param {'kill' | 'terminate' | 'drain'} how
   */
  async stopNode(number, how) {
    await this.restartNode()
    const node = this.#node(number)
    if (how === 'terminate') await node.terminate()
    if (how === 'drain') {
      await control(node, '/v1/drain', {})
      const isRunning = () => control(node, '/v1/node').then(Boolean, () => undefined)
      if (await outlasting(isRunning, DEADLINE_MS)) throw new Error(`node ${number} does not finish draining`)
    }
    await node.kill()
    this.down = number
  }

  async restartNode() {
    if (this.down === undefined) return
    await this.#cluster.nodes[this.down - 1].start()
    this.down = undefined
  }

  /** Makes a pack of the nodes' directory the default game. @param {string} pack */
  activate(pack) {
    return this.command('cluster', 'activate-pack', pack)
  }

  /** Runs a command that is safe to repeat, until it succeeds. @param {...string} args */
  async command(...args) {
    const attempt = () => this.#node().cli(...args).then(() => undefined, error => error.message)
    const failure = await outlasting(attempt, DEADLINE_MS)
    if (failure) throw new Error(failure)
  }

  /**
   * Sends an operator's request, as a POST if it has a body. It is retried while it fails, as it does during an
   * election.
   *
   * @param {string} path
   * @param {object} [body]
   */
  async operate(path, body) {
    let answer
    const attempt = async () => {
      answer = await control(this.#node(), path, body)
      return answer.status === 200 || answer.status === 404 ? undefined : `${path}: ${JSON.stringify(answer)}`
    }
    const failure = await outlasting(attempt, DEADLINE_MS)
    if (failure) throw new Error(failure)
    return answer.status === 200 ? answer.body : undefined
  }

  /**
   * Waits until the answer of every running node to an operator's query satisfies a condition.
   *
   * @param {string} path
   * @param {(body: any) => boolean} holds
   */
  async everyNode(path, holds) {
    const lagging = async () => {
      const answers = await Promise.all([1, 2, 3].map(number => control(this.#node(number), path)))
      return answers.find(({ body }) => !holds(body))
    }
    const answer = await outlasting(lagging, DEADLINE_MS)
    if (answer) throw new Error(`${path}: a node still answers ${JSON.stringify(answer)}`)
  }

  /**
   * Returns the `data` of a public route, or nothing if it fails.
   *
   * @param {string} path
   * @param {number} [number] of the node
   */
  async get(path, number) {
    const answer = await fetch(`${this.url(number)}/api/v1${path}`, { signal: AbortSignal.timeout(DEADLINE_MS) })
    return (await answer.json()).data
  }
}

/** @returns {Promise<{status: number, body: any}>} */
function control(node, path, body) {
  const socketPath = join(node.dir, 'control.sock')
  const headers = { 'content-type': 'application/json' }
  const options = { socketPath, path, headers, method: body ? 'POST' : 'GET', agent: false }
  return new Promise((resolve, reject) => {
    const sent = request({ ...options, signal: AbortSignal.timeout(DEADLINE_MS) }, response => {
      const read = async () => {
        const chunks = []
        for await (const chunk of response) chunks.push(chunk)
        return { status: response.statusCode, body: JSON.parse(Buffer.concat(chunks).toString()) }
      }
      read().then(resolve, reject)
    })
    sent.on('error', reject).end(body && JSON.stringify(body))
  })
}
