// Three nodes with the default settings at 60 % of their capacity, to which a crowd comes, or of which one becomes slow.

import { setTimeout as sleep } from 'node:timers/promises'

import { writeFiles } from '../../js/server.mjs'
import { confine, createAllowance } from './allowance.mjs'
import { atRandom, Battle, Viewer } from './battles.mjs'
import { saturate } from './capacity.mjs'
import { metric, withClusters } from './clusters.mjs'
import { fixed, percentile, range, table } from './figures.mjs'
import { loopsFor, pilePack } from './pile.mjs'

/** @typedef {import('./clusters.mjs').Node} Node */

/** A player thinks for 2.5 to 7.5 s, and loses after 8 s. */
const THINK_MS = 5_000
const BLITZ = 'id = "blitz"\nseats = 2\n[clocks]\nturn = 8\ntimeout = "lose"\n'
const [USUAL_LOAD, SLOW_SHARE] = [0.6, 0.2]
const [PROBE_SECONDS, ARRIVAL_MS, SETTLE_MS] = [6, 10_000, 10_000]
/** A match that takes longer has been held back. */
const PROMPT_MATCH_MS = 1_000

/** Answers a prompt that the player may have missed. @param {Viewer} player */
async function moveAtOnce(player) {
  const [choice] = await player.ok('getAvailableSelection')
  if (choice) await player.ask('submitPlayerSelection', choice)
}

/** Players who queue, think and move by themselves. */
class Crowd {
  /** The milliseconds from each click until the opponent had their choices. @type {number[]} */
  waits = []
  /** The battles that were lost on time. @type {Set<string>} */
  lost = new Set()
  /** The time of each battle's last click. @type {Map<string, number>} */
  #clicks = new Map()
  #pairs = 0

  /** @param {Node[]} nodes */
  constructor(nodes) {
    this.nodes = nodes
  }

  /** Queues two players. */
  enter() {
    const at = this.#pairs++
    return Promise.all([at, at + Math.floor(at / 3)].map(async place => {
      const player = await Viewer.on(this.nodes[place % 3], this.nodes.filter((_, other) => other !== place % 3))
      player.socket.on('matchSuccess', () => player.ask('ready').catch(() => {}))
      player.socket.on('battleEvent', message => this.#answer(player, message).catch(() => {}))
      player.socket.on('battleReconnect', () => moveAtOnce(player).catch(() => {}))
      await player.ok('joinMatchmaking', { team: null, ruleSetId: 'blitz' })
      return player
    }))
  }

  /** Queues two players, and returns one of them with the milliseconds until their match. */
  async match() {
    const [[player], queued] = [await this.enter(), performance.now()]
    await player.hears('matchSuccess')
    return { player, ms: performance.now() - queued }
  }

  /** Calls `arrive` so many times, spread evenly. @template T @param {number} count @param {() => Promise<T>} arrive */
  static arrive(count, arrive) {
    return Promise.all(range(Math.round(count)).map(at => sleep((ARRIVAL_MS * at) / count).then(arrive)))
  }

  /** @param {Viewer} player @param {{ type: string, battleId: string, data: any }} message */
  async #answer(player, { type, battleId, data }) {
    if (type === 'BATTLE_END' && /time/.test(data.reason)) this.lost.add(battleId)
    if (type !== 'TURN_ACTION' || !data.player.includes(player.id)) return
    const thinking = sleep(THINK_MS * (0.5 + Math.random()))
    const [choice] = await player.ok('getAvailableSelection')
    if (this.#clicks.has(battleId)) this.waits.push(performance.now() - this.#clicks.get(battleId))
    await thinking
    this.#clicks.set(battleId, performance.now())
    await player.ask('submitPlayerSelection', choice, { requestId: `move-${player.events.length}` })
  }

  /** Returns the moves per second and their median wait. @param {number} seconds */
  async measure(seconds) {
    this.waits = []
    await sleep(1_000 * seconds)
    return [this.waits.length / seconds, percentile(this.waits, 50)]
  }
}

/** @param {Viewer} player */
const leave = player => player.ask('cancelMatchmaking').then(() => player.ask('submitPlayerSelection', { type: 'surrender' }))

/** @param {import('./options.mjs').Options} options @returns {Promise<import('./plot.mjs').Series[]>} */
export async function pressure(options) {
  const { modes = ['choices', 'state'], times = [3, 10], seconds = 20, step = 30, allowance = 0.25 } = options
  const loops = await loopsFor(step)
  const row = table(`Three nodes under pressure, with ${allowance} cores each and steps of ${step} ms`, [
    'Mode', 'Load'.padEnd(12), 'Moves against capacity', 'Median wait, ms', 'Lost on time', 'Held back', 'Recovery, s', 'Elections',
  ])
  const run = async (/** @type {string} */ mode, /** @type {Node[]} */ nodes) => {
    const probes = await Battle.startAll(atRandom(nodes, 2, 6))
    for (const node of nodes) confine(node, createAllowance(allowance, options.cgroup))
    const { rate: capacity } = await saturate(nodes, probes, PROBE_SECONDS)
    await Promise.all(probes.map(it => leave(it.players[0])))
    await sleep(SETTLE_MS)
    const [crowd, full] = [new Crowd(nodes), (capacity * THINK_MS) / 1_000]
    let term = await metric([nodes[0]], 'raft_term')
    const report = async (/** @type {string} */ load, /** @type {number[]} */ [rate, wait], held = NaN, recovery = NaN) => {
      const before = term
      term = await metric([nodes[0]], 'raft_term')
      row(mode, load, ...fixed(2, rate / capacity), ...fixed(0, wait, crowd.lost.size, held), ...fixed(1, recovery / 1_000), term - before)
      crowd.lost.clear()
    }
    const regulars = await Crowd.arrive(USUAL_LOAD * full, () => crowd.match())
    await sleep(SETTLE_MS)
    const replacing = Crowd.arrive(ARRIVAL_MS / 1_000, () => crowd.match().finally(() => leave(regulars.shift().player)))
    const usual = await crowd.measure(ARRIVAL_MS / 1_000)
    const points = [[USUAL_LOAD, usual[0] / capacity]]
    await report('60 %', usual, (await replacing).filter(it => it.ms > PROMPT_MATCH_MS).length)
    for (const factor of times) {
      const newcomers = (await Crowd.arrive((factor - USUAL_LOAD) * full, () => crowd.enter())).flat()
      await sleep(SETTLE_MS)
      const [measured, waiting] = [await crowd.measure(seconds), newcomers.filter(it => it.heard('matchSuccess').length === 0)]
      for (const players of [waiting, newcomers]) await Promise.all(players.map(leave))
      for (const it of newcomers) it.close()
      const left = performance.now()
      await crowd.match()
      while (!((await crowd.measure(1))[1] < 1_000));
      await report(`${factor} times`, measured, waiting.length / 2, performance.now() - left)
      points.push([factor, measured[0] / capacity])
    }
    const leader = await nodes[0].leader()
    confine(nodes[options.kill === 'follower' ? leader % 3 : leader - 1], createAllowance(allowance * SLOW_SHARE, options.cgroup))
    await report('a slow node', await crowd.measure(2 * seconds))
    return { name: mode, points }
  }
  const series = []
  // One cluster runs at a time, so that the players have the CPU time to be prompt.
  for (const mode of modes) {
    const env = { PACKS_DIR: writeFiles({ 'rulesets/blitz.toml': BLITZ }, pilePack(mode, loops)) }
    series.push(await withClusters([{ env }], ([nodes]) => run(mode, nodes)))
  }
  return series
}
