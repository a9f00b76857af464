// Measures the moves per second of saturated clusters, whose nodes all have the same CPU allowance.

import { setTimeout as sleep } from 'node:timers/promises'

import { PATIENT } from '../../js/server.mjs'
import { cpu } from '../moves.mjs'
import { confine, createAllowance } from './allowance.mjs'
import { atRandom, Battle } from './battles.mjs'
import { withClusters } from './clusters.mjs'
import { fixed, range, sum, table } from './figures.mjs'
import { LOG_RUNS, loopsFor, pilePack, runs } from './pile.mjs'

/** A node with a tenth of a core is ten times slower, so its timers are too. */
const SLOW_TIMERS = { RAFT_HEARTBEAT_MS: '600', RAFT_ELECTION_MIN_MS: '2000', RAFT_ELECTION_MAX_MS: '4000', NODE_GONE_AFTER_MS: '30000' }
const MOVES_IN_FLIGHT_PER_NODE = 5
const WARM_UP_MS = 5_000
/** The share of its allowance that the busiest node must use. Otherwise something else has limited the cluster. */
const SATURATED = 0.9

/**
 * Moves in each battle in turn. No battle runs ahead of the others, so an unequal spread of the work lowers the rate.
 * @param {import('./clusters.mjs').Node[]} nodes @param {Battle[]} battles @param {number} seconds
 */
export async function saturate(nodes, battles, seconds) {
  /** @type {Promise<unknown>[]} */
  const lastMoves = battles.map(() => Promise.resolve())
  let [begun, moves, isStopped] = [0, 0, false]
  const playing = Promise.all(range(MOVES_IN_FLIGHT_PER_NODE * nodes.length).map(async () => {
    while (!isStopped) {
      const at = begun++ % battles.length
      await (lastMoves[at] = lastMoves[at].then(() => battles[at].move()))
      moves += 1
    }
  }))
  const sampleAfter = async (/** @type {number} */ ms) => {
    await Promise.race([playing, sleep(ms)])
    return { at: performance.now(), moves, used: cpu(nodes) }
  }
  const [from, to] = [await sampleAfter(WARM_UP_MS), await sampleAfter(1_000 * seconds)]
  isStopped = true
  await playing
  const coresOf = (/** @type {'all' | 'rules'} */ part) => to.used.map((it, at) => (it[part] - from.used[at][part]) / (to.at - from.at))
  return { rate: (1_000 * (to.moves - from.moves)) / (to.at - from.at), cores: coresOf('all'), rules: coresOf('rules'), moves }
}

/** @param {import('./options.mjs').Options} options @returns {Promise<import('./plot.mjs').Series[]>} */
export async function capacity(options) {
  const { modes = ['choices', 'state'], seats = [2, 8], nodes: sizes = [1, 3, 9], battles = 12, seconds = 90, step = 30, allowance = 0.1 } = options
  const groups = range(sum(sizes)).map(() => createAllowance(allowance, options.cgroup))
  const loops = await loopsFor(step)
  const row = table(`Capacity with ${allowance} cores per node and steps of ${step} ms`, [
    'Mode', 'Seats', 'Nodes', 'Moves/s', `Against ${sizes[0]}`, 'Allowance used, mean / most, %', 'CPU per move, ms', 'Rules, ms', 'Runs',
  ])
  const series = []
  let isSaturated = true
  for (const mode of modes) {
    const env = { ...PATIENT, ...SLOW_TIMERS, ...LOG_RUNS, PACKS_DIR: pilePack(mode, loops) }
    for (const count of seats) {
      const results = await withClusters(sizes.map(size => ({ size, env })), async clusters => {
        const started = await Promise.all(clusters.map(nodes => Battle.startAll(atRandom(nodes, count, battles))))
        for (const [at, node] of clusters.flat().entries()) confine(node, groups[at])
        const loads = await Promise.all(clusters.map((nodes, at) => saturate(nodes, started[at], seconds)))
        return loads.map((it, at) => ({ ...it, runsPerMove: runs(clusters[at]) / it.moves }))
      })
      series.push({ name: `${mode}, ${count} seats`, points: results.map((it, at) => [sizes[at], it.rate / results[0].rate]) })
      for (const { rate, cores, rules, runsPerMove } of results) {
        const [mean, most] = [sum(cores) / cores.length / allowance, Math.max(...cores) / allowance]
        const costs = fixed(1, (1_000 * sum(cores)) / rate, (1_000 * sum(rules)) / rate)
        row(mode, count, cores.length, ...fixed(2, rate, rate / results[0].rate), fixed(0, 100 * mean, 100 * most).join(' / '), ...costs, ...fixed(2, runsPerMove))
        isSaturated &&= most >= SATURATED
      }
    }
  }
  if (!isSaturated) console.log(`Discard the rows in which no node used ${100 * SATURATED} % of its allowance. The host may be too busy.`)
  return series
}
