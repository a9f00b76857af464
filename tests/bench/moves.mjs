// Plays whole battles of any game at a fixed rate of moves, and measures the nodes' CPU time. Linux only.

import assert from 'node:assert/strict'
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'

import { open } from '../js/player.mjs'
import { temporary } from '../js/programs.mjs'
import { bundle } from '../js/rules/bundles.mjs'
import { createGuest, OWN_ENGINE, PATIENT, writeFiles } from '../js/server.mjs'
import { teamOf } from '../js/teams.mjs'
import { DEADLINE_MS, until, within } from '../js/wait.mjs'

/**
 * @typedef {import('../js/server.mjs').Node} Node
 * @typedef {{ id: string, url: string, socket: import('socket.io-client').Socket }} Player
 * @typedef {(view: any, seat: number, draw: number) => unknown} Strategy Returns a choice, or nothing to give up.
 * @typedef {{ all: number, rules: number, workers: number, log: number }} Cpu CPU time in milliseconds, and three parts of it.
 * @typedef {{ rate: number, entries: number, cpu: Cpu[] }} Measurement Moves, Raft log entries and each node's CPU time, per second.
 */

/** Moves per second that leave a 2-core host some idle time. */
export const RATES = { builtin: 240, pets: 160, harbour: 200, words: 240, decisions: 200, showdown: 36 }
const OWN_PACK_RATE = 12
/** A multiple of each cluster size, so that all nodes get as many players. */
export const PAIRS = 24
/** A battle of two is given up after this many moves, and a larger one after as many for each player. */
const MOVES_MAX = 40
const BATTLES_PER_READ_REPORT = 10
/** The pause after all players of a battle have been asked, and none could move. */
const RETRY_MS = 100
const MS_PER_TICK = 10
const [WORKER_THREADS, LOG_THREADS] = [/^(battles|replays|reports)/, /^(raft|log-writer|applier)/]

/** @param {string} url */
const get = async url => (await fetch(url)).json()
/** @param {Player} player @param {string} name */
const next = ({ socket }, name) => new Promise(resolve => socket.once(name, resolve))
/** @param {Player} player @param {...unknown} event */
const ask = ({ socket }, ...event) => socket.timeout(DEADLINE_MS).emitWithAck(...event)

/**
 * Returns a game's highest rate and its nodes' settings. Rules that list no choices need a `strategy.mjs` in their
 * directory, whose default export is a `Strategy`.
 * @param {string} name An example, or a pack's directory.
 */
export async function game(name) {
  const env = { ...PATIENT, PLAY_PAGE: 'true' }
  if (name === 'builtin') return { rate: RATES.builtin, env }
  if (!Object.hasOwn(RATES, name)) {
    const file = resolve(name, 'strategy.mjs')
    const strategy = existsSync(file) ? (await import(pathToFileURL(file).href)).default : undefined
    return { rate: OWN_PACK_RATE, env: { ...env, PACKS_DIR: resolve(name) }, strategy }
  }
  const example = fileURLToPath(new URL(`../../examples/${name}`, import.meta.url))
  const pack = existsSync(`${example}/adapter.js`) ? temporary() : example
  if (pack !== example) await bundle(name, pack)
  return { rate: RATES[name], env: { ...env, PACKS_DIR: pack } }
}

/**
 * Returns the settings for a copy of a game's pack whose rules run in this Node.
 * @param {{ PACKS_DIR: string }} env
 */
export function inNodejs(env) {
  const dir = temporary()
  cpSync(env.PACKS_DIR, dir, { recursive: true, dereference: true, filter: path => basename(path) !== 'node_modules' })
  const manifest = JSON.parse(readFileSync(`${dir}/pack.json`, 'utf8'))
  writeFiles({ 'pack.json': JSON.stringify({ ...manifest, engine: OWN_ENGINE }) }, dir)
  return { ...env, PACKS_DIR: dir, NODEJS_PATHS: process.execPath }
}

/** Returns the processes or threads in a directory of /proc. @param {string} dir */
function tasks(dir) {
  return readdirSync(dir).filter(name => /^\d+$/.test(name)).flatMap(id => {
    try {
      const [, name, rest] = /\((.*)\) (.*)/.exec(readFileSync(`${dir}/${id}/stat`, 'utf8'))
      const fields = rest.split(' ').map(Number)
      return { id: Number(id), name, parent: fields[1], own: fields[11] + fields[12], reaped: fields[13] + fields[14] }
    } catch {
      // It has exited since it was listed.
      return []
    }
  })
}

/** Returns each node's CPU time so far, including that of its rules processes. @param {{ pid: number }[]} nodes @returns {Cpu[]} */
export function cpu(nodes) {
  const processes = tasks('/proc')
  const sum = list => MS_PER_TICK * list.reduce((total, it) => total + it.own, 0)
  return nodes.map(({ pid }) => {
    const { own, reaped } = processes.find(it => it.id === pid)
    const rules = MS_PER_TICK * reaped + sum(processes.filter(it => it.parent === pid))
    const threads = tasks(`/proc/${pid}/task`)
    // Workers often replace their helper threads, so the threads that have exited count as theirs.
    const workers = MS_PER_TICK * own - sum(threads.filter(it => !WORKER_THREADS.test(it.name)))
    const log = sum(threads.filter(it => LOG_THREADS.test(it.name)))
    return { all: MS_PER_TICK * own + rules, rules, workers, log }
  })
}

/** @param {Node[]} nodes */
const entriesApplied = async ([node]) => Number(/^serverv2_raft_entries_applied\S* (\S+)/m.exec(await node.metrics())[1])

/** Picks a listed choice other than surrendering, or else a form's lowest number. @param {any[]} offers @param {number} draw */
function pick(offers, draw) {
  const skills = offers.filter(it => it.type === 'use-skill')
  const listed = skills.length > 0 ? skills : offers.filter(it => !it.$form && it.type !== 'surrender')
  return listed[draw % listed.length] ?? offers.find(it => it.$form)?.$form.minimum
}

/** Pairs or larger groups of players who battle until they are stopped. A late move does not postpone the following ones. */
export class Load {
  #intervalMs = 0
  #moves = 0
  #battles = 0
  #isStopped = false
  /** @type {Set<number>} */
  #begun = new Set()
  /** Pairs queue one at a time, so that each player meets their partner. */
  #queue = Promise.resolve()
  /** @type {Promise<unknown> | undefined} */
  #playing
  /** @type {unknown[] | undefined} */
  #teams
  /** @type {Strategy | undefined} */
  #strategy
  /** @type {string | undefined} */
  #ruleSetId

  /**
   * Connects the players. Opponents share a node about as often as by chance.
   * @param {Node[]} nodes @param {Strategy} [strategy] @param {{ seats?: number, ruleSetId?: string, battles?: number }} [table]
   */
  static async connect(nodes, strategy, { seats = 2, ruleSetId, battles = PAIRS } = {}) {
    const player = async number => {
      const { url } = nodes[number % nodes.length]
      const id = (await createGuest(url)).playerId
      const socket = open(url, { playerId: id, sessionId: `js-${id}`, ...(ruleSetId && { seats }) })
      await within('connection', next({ socket }, 'connect'))
      return { id, url, socket }
    }
    const pair = (_, at) => Promise.all(Array.from({ length: seats }, (_, seat) => player(at + seat * (1 + Math.floor(at / nodes.length)) + Math.floor(seat / 2))))
    const load = new Load(await Promise.all(Array.from({ length: battles }, pair)))
    const { species, teams } = await get(`${nodes[0].url}/play/api/game`)
    if (!species) load.#teams = teams
    load.#strategy = strategy
    load.#ruleSetId = ruleSetId
    return load
  }

  /** @param {Player[][]} pairs */
  constructor(pairs) {
    this.pairs = pairs
  }

  /**
   * Plays at this rate for a warm-up, and then for the measurement.
   * @param {Node[]} nodes @param {number} rate @param {number} warmUpMs @param {number} ms
   * @returns {Promise<Measurement>}
   */
  async measure(nodes, rate, warmUpMs, ms) {
    await this.#playFor(warmUpMs, rate)
    const [entries, before, moves, started] = [await entriesApplied(nodes), cpu(nodes), this.#moves, performance.now()]
    await this.#playFor(ms, rate)
    const seconds = (performance.now() - started) / 1_000
    const perSecond = (after, at) => Object.fromEntries(Object.keys(after).map(part => [part, (after[part] - before[at][part]) / seconds]))
    const measurement = { rate: (this.#moves - moves) / seconds, cpu: cpu(nodes).map(perSecond), entries: ((await entriesApplied(nodes)) - entries) / seconds }
    if (measurement.rate < 0.9 * rate) console.error(`only ${measurement.rate.toFixed(0)} of ${rate} moves per second: the host is saturated`)
    return measurement
  }

  /** Plays until each pair has begun, and this many moves have been made. @param {number} moves @param {number} rate */
  async playUntil(moves, rate) {
    while (this.#begun.size < this.pairs.length || this.#moves < moves) await this.#playFor(100, rate)
  }

  /** @param {number} ms @param {number} rate */
  #playFor(ms, rate) {
    this.#intervalMs = (1_000 * this.pairs.length) / rate
    this.#playing ??= Promise.all(this.pairs.map((pair, at) => this.#play(pair, at)))
    return Promise.race([this.#playing, sleep(ms)])
  }

  async stop() {
    this.#isStopped = true
    await this.#playing?.catch(error => console.error(`the load had stopped: ${error.message}`))
    for (const { socket } of this.pairs.flat()) socket.close()
  }

  /** @param {Player[]} pair @param {number} at */
  async #play(pair, at) {
    let due = performance.now() + (this.#intervalMs * at) / this.pairs.length
    // Choices do not depend on timing, so rules with a fixed seed play the same battles in every run.
    let draw = at
    // The first battles differ in length, so that battles start and end at an even rate.
    const length = (MOVES_MAX * pair.length) / 2
    for (let moves = Math.ceil((length * (at + 1)) / this.pairs.length); !this.#isStopped; moves = length) {
      let isOver = false
      const closed = next(pair.at(-1), 'roomClosed').then(() => (isOver = true))
      await this.#start(pair, at)
      this.#begun.add(at)
      for (let seat = 0, attempts = 0; moves > 0 && !isOver && !this.#isStopped; seat = (seat + 1) % pair.length) {
        const isStalled = attempts > 0 && attempts % pair.length === 0
        await sleep(Math.max(isStalled ? RETRY_MS : 0, due - performance.now()))
        attempts += 1
        const { data = [] } = await ask(pair[seat], 'getAvailableSelection')
        const asksStrategy = this.#strategy && data.length > 0
        const choice = asksStrategy ? this.#strategy((await ask(pair[seat], 'getState')).data, seat, draw) : pick(data, draw)
        if (asksStrategy && choice === undefined) break
        if (choice === undefined || (await ask(pair[seat], 'submitPlayerSelection', choice)).status !== 'SUCCESS') continue
        attempts = 0
        ;[due, moves, draw, this.#moves] = [due + this.#intervalMs, moves - 1, (75 * draw + 74) % 65_537, this.#moves + 1]
      }
      for (const player of pair.slice(0, -1)) if (!isOver) await ask(player, 'submitPlayerSelection', { type: 'surrender', player: player.id })
      await within('the end of the battle', closed)
      if (++this.#battles % BATTLES_PER_READ_REPORT === 0 && !this.#isStopped) await this.#readReport(pair[0])
    }
  }

  /** @param {Player[]} pair @param {number} at */
  async #start(pair, at) {
    const begun = Promise.all(pair.map(player => next(player, 'battleEvent')))
    this.#queue = this.#queue.then(async () => {
      const matched = Promise.all(pair.map(player => next(player, 'matchSuccess')))
      for (const [seat, player] of pair.entries()) {
        const teams = this.#teams
        const payload = teams ? { id: player.id, team: teams[(at + seat) % teams.length] ?? null, ruleSetId: this.#ruleSetId } : teamOf(seat, player.id)
        const ack = await ask(player, 'joinMatchmaking', payload)
        assert.equal(ack.status, 'SUCCESS', JSON.stringify(ack))
      }
      await within('a match', matched)
    })
    await this.#queue
    // An overloaded node asks for a retry.
    const beReady = (/** @type {Player} */ player) => until('ready', async () => (await ask(player, 'ready')).details !== 'BATTLE_OWNER_TEMP_UNAVAILABLE')
    await Promise.all([...pair.map(beReady), within('the start', begun)])
  }

  /** @param {Player} player */
  async #readReport({ id, url }) {
    const [battle] = (await get(`${url}/api/v1/players/${id}/battles?limit=1`)).data
    const report = await (await fetch(`${url}/api/v1/battles/${battle.id}`)).text()
    assert.doesNotMatch(report, /"battleMessages":"missing/)
  }
}
