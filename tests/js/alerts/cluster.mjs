// Real nodes, the operator's commands, and players.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

import { Player } from '../player.mjs'
import { freePorts, remove, run, temporary } from '../programs.mjs'
import { memberSettings, Node } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { Prometheus } from './prometheus.mjs'

/** @typedef {Record<string, string>} Env */

/** A TCP proxy in front of a node's peer port. */
class Link {
  #sockets = new Set()
  #isCut = false

  /** @param {string} address of the peer port */
  static async open(address) {
    const link = new Link()
    link.server = createServer(client => {
      if (link.#isCut) return client.destroy()
      const ends = [client, connect(Number(address.split(':')[1]), '127.0.0.1')]
      for (const [at, end] of ends.entries()) {
        link.#sockets.add(end.setNoDelay())
        end.on('error', () => {}).on('close', () => (link.#sockets.delete(end), ends[1 - at].destroy()))
        end.pipe(ends[1 - at])
      }
    })
    await new Promise(resolve => link.server.listen(0, '127.0.0.1', resolve))
    return link
  }

  cut() {
    this.#isCut = true
    for (const socket of this.#sockets) socket.destroy()
  }

  restore() {
    this.#isCut = false
  }
}

class Member extends Node {
  /**
   * @param {number} id
   * @param {string} dir
   * @param {number[]} ports for clients and for peers
   */
  constructor(id, dir, [port, peerPort]) {
    super(['run', '--port', String(port), '--data-dir', dir])
    Object.assign(this, { id, port, target: `127.0.0.1:${port}`, url: `http://127.0.0.1:${port}` })
    this.peerAddress = `127.0.0.1:${peerPort}`
    this.peer = `${id}=${this.peerAddress}`
  }

  async isReady() {
    await eventually(`node ${this.id} to be ready`, () => this.cli('ready').then(() => true))
  }

  /** Starts a stopped node. */
  async resume() {
    this.launch()
    await this.isReady()
  }

  /**
   * Makes each sync take this much longer. The node must have been started with `slowDisks`.
   * @param {number} ms
   */
  async slowDisk(ms) {
    await writeFile(`${this.dir}.new`, `slow ${ms}`)
    await rename(`${this.dir}.new`, `${this.dir}.disk`)
  }
}

/** The cluster of one scenario, with its Prometheus. */
export class Cluster {
  dir = temporary()
  /** Run when the scenario ends. @type {(() => unknown)[]} */
  cleanups = []
  /** @type {import('../programs.mjs').Program[]} */
  #programs = []
  /** @type {Member[]} */
  nodes = []
  #backups = 0

  async close() {
    for (const cleanup of this.cleanups) await cleanup()
    await Promise.all(this.#programs.map(it => it.stop()))
    remove(this.dir)
  }

  /** Stops this program when the scenario ends. @param {import('../programs.mjs').Program} program */
  own(program) {
    this.#programs.push(program)
    return program
  }

  /** @param {typeof import('../services.mjs').startRedis | typeof import('../services.mjs').startPostgres} start */
  async service(start) {
    const service = await start()
    this.own(service.server)
    return service
  }

  /**
   * Forms a cluster, takes a backup unless told not to, and starts Prometheus.
   * @param {{ voters?: number, learners?: number, env?: Env, slowDisks?: boolean, links?: boolean, backup?: boolean, volume?: string } & Parameters<typeof Prometheus.start>[2]} options
   */
  async form({ voters = 1, learners = 0, env = {}, slowDisks = false, links = false, backup = true, volume = this.dir, ...options } = {}) {
    this.env = env
    this.volume = volume
    if (slowDisks) {
      this.library = join(this.dir, 'disk.so')
      await run('cc', ['-shared', '-fPIC', '-o', this.library, fileURLToPath(new URL('../../faults/disk.c', import.meta.url)), '-ldl'])
    }
    for (let id = 1; id <= voters; id += 1) this.nodes.push(await this.#node(id))
    for (const node of links ? this.nodes : []) {
      node.link = await Link.open(node.peerAddress)
      node.peer = `${node.id}=127.0.0.1:${node.link.server.address().port}`
      this.cleanups.push(() => node.link.server.close())
    }
    for (const node of this.nodes) this.#launch(node, this.nodes)
    for (const node of this.nodes) await node.isReady()
    for (let count = 0; count < learners; count += 1) await this.add(await this.newcomer())
    if (backup) await this.backup()
    this.prometheus = await Prometheus.start(this, this.nodes.map(node => node.target), options)
    return { nodes: [...this.nodes], prometheus: this.prometheus }
  }

  async #node(id) {
    const dir = join(this.volume, `node-${id}`)
    await mkdir(dir, { recursive: true })
    return new Member(id, dir, await freePorts(2))
  }

  #launch(node, peers) {
    node.env = {
      ...memberSettings(node.id, node.peerAddress, peers.map(it => it.peer)),
      // The scenarios share a few cores, which must not cause elections.
      RAFT_ELECTION_MIN_MS: '1000',
      RAFT_ELECTION_MAX_MS: '1500',
      ...(this.library && { LD_PRELOAD: this.library, DISK_DIR: node.dir, DISK_CONTROL: `${node.dir}.disk` }),
      ...this.env,
    }
    this.own(node).launch()
  }

  /**
   * Starts a node at new addresses, and has Prometheus scrape it. With the id of a stopped node, it moves that node.
   * @param {number} id
   */
  async newcomer(id = this.nodes.length + 1) {
    const node = await this.#node(id)
    this.#launch(node, [node, ...this.nodes.slice(0, 2)])
    this.nodes.push(node)
    // The peer port opens after the client port.
    await eventually(`node ${id} to listen for peers`, async () => {
      const socket = connect(Number(node.peerAddress.split(':')[1]), '127.0.0.1')
      return once(socket, 'connect').finally(() => socket.destroy())
    })
    await this.prometheus?.scrape(this.nodes.map(it => it.target))
    return node
  }

  /** @param {Member} node */
  async add(node) {
    await this.nodes[0].cli('cluster', 'add', node.peer)
    await node.isReady()
  }

  async backup(node = this.nodes[0]) {
    await node.cli('backup', '--to', join(this.dir, `backup-${(this.#backups += 1)}`))
  }

  /** @param {Member} node */
  async makeLeader(node) {
    await eventually(`node ${node.id} to lead`, () => node.cli('cluster', 'transfer-leader', node.id))
  }

  /**
   * Repeats an action until the returned function is called or the scenario ends. Failures are expected, and ignored.
   * @param {() => Promise<unknown>} action
   */
  repeat(action, pauseMs = 200) {
    let isStopped = false
    const loop = async () => {
      for (; !isStopped; await pause(pauseMs)) await action().catch(() => {})
    }
    loop()
    const stop = () => (isStopped = true)
    this.cleanups.push(stop)
    return stop
  }

  /**
   * Connects a new guest.
   * @param {Member} node
   */
  async player(node) {
    const player = await Player.create(node.url, { team: 0 })
    this.cleanups.push(() => player.close())
    return player
  }

  /**
   * Starts a battle between two connected players.
   * @param {Player[]} pair
   */
  async battle(pair, team = player => player.team) {
    for (const player of pair) await player.join(team(player))
    for (const player of pair) await player.ready()
    await pair[0].prompted()
  }

  /**
   * Plays a battle that one player surrenders.
   * @param {Player[]} pair
   */
  async shortBattle(pair) {
    await this.battle(pair)
    const surrender = (await pair[0].ok('getAvailableSelection')).find(choice => choice.type === 'surrender')
    assert.ok(surrender)
    await pair[0].ok('submitPlayerSelection', surrender)
    await pair[1].play(1).catch(() => {})
    for (const player of pair) await player.until('end', () => player.end)
  }

  /** Connects two new guests. */
  async pair(first = this.nodes[0], second = first) {
    return [await this.player(first), await this.player(second)]
  }
}
