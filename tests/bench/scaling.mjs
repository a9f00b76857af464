// Measures what one more move costs on 3, 6 and 12 nodes (three voters, the rest learners), from two levels of load.
// `docs/scaling.md` explains the results.
//
//   make scaling
//   SERVERV2_BIN=… node tests/bench/scaling.mjs [EXAMPLE | builtin | PACK_DIRECTORY]… [NODES]… [postgres]

import { addLearner, startCluster } from '../js/server.mjs'
import { startPostgres } from '../js/services.mjs'
import { game, Load } from './moves.mjs'

/** @typedef {import('./moves.mjs').Measurement} Measurement */

const [GAMES, SIZES] = [['builtin', 'showdown'], [3, 6, 12]]
/** The lower level of load, as a share of the higher. */
const LOW = 1 / 4
const [WARM_UP_MS, SETTLE_MS, MEASURE_MS] = [15_000, 2_000, Number(process.env.SECONDS_PER_LEVEL ?? 20) * 1_000]
const SECONDS_PER_MOVE = 10
/** The size of the nodes for which the capacity is derived. */
const CORES = 4
/** Raft log entries per second of a busy cluster: see `BUSY_INTERVAL` in `raft/src/consensus/sequencer.rs`. */
const ENTRIES_MAX = 500
/** No capacity is derived for cheaper rules: the sockets' work per move counts as per entry, and would distort it. */
const HEAVY_MOVE_MS = 10

/** @param {number[]} values */
const sum = values => values.reduce((a, b) => a + b)
/** @param {number} digits @param {...number} values */
const format = (digits, ...values) => values.map(it => (Number.isNaN(it) ? '-' : it.toFixed(digits)))
/** @param {(string | number)[]} cells */
const print = cells => console.log(cells.map(cell => String(cell).padStart(10)).join(''))

/**
 * Runs clusters of these sizes at the same time, so that a change in the host's speed affects them alike. They share the
 * game's rate. Returns each one's measurements at both levels, and its leader's index.
 * @param {string} name @param {number[]} sizes
 */
async function run(name, sizes) {
  const { rate, env, strategy } = await game(name)
  const [clusters, stops] = [[], []]
  try {
    for (const size of sizes) {
      const database = process.argv.includes('postgres') ? await startPostgres() : undefined
      if (database) stops.push(() => database.server.stop())
      const { nodes, stop } = await startCluster({ ...env, ...database?.env })
      stops.push(stop)
      while (nodes.length < size) await addLearner(nodes)
      const load = await Load.connect(nodes, strategy)
      stops.push(() => load.stop())
      clusters.push({ nodes, load })
    }
    return await Promise.all(clusters.map(async ({ nodes, load }) => ({
      high: await load.measure(nodes, rate / sizes.length, WARM_UP_MS, MEASURE_MS * sizes.length),
      low: await load.measure(nodes, (rate * LOW) / sizes.length, SETTLE_MS * sizes.length, MEASURE_MS * sizes.length),
      leader: (await nodes[0].leader()) - 1,
    })))
  } finally {
    for (const stop of stops.reverse()) await stop()
  }
}

/** Returns a cluster's capacity and the other cells of its row. @param {{ high: Measurement, low: Measurement, leader: number }} cluster */
function derive({ high, low, leader }) {
  const size = high.cpu.length
  const perMove = part => sum(high.cpu.map(it => it[part])) / high.rate
  /** @param {(level: Measurement) => number} used */
  const marginal = used => (used(high) - used(low)) / (high.rate - low.rate)
  const all = marginal(({ cpu }) => sum(cpu.map(it => it.all)))
  // Battles differ in cost, so the leader counts with an average share of all but the Raft log.
  const onLeader = ({ cpu }) => cpu[leader].log + sum(cpu.map(it => it.all - it.log)) / size
  const move = marginal(onLeader)
  const battle = marginal(({ cpu }) => sum(cpu.map(it => it.rules + it.workers)) / size)
  const entry = (move - battle) / marginal(it => it.entries)
  const fixed = onLeader(low) - move * low.rate
  const spare = CORES * 1_000 - fixed
  const capacity = battle * size < HEAVY_MOVE_MS ? NaN : Math.max(spare / move, (spare - entry * ENTRIES_MAX) / battle)
  const costs = format(2, perMove('all'), perMove('rules'), perMove('workers'), all)
  const players = (1_000 * SECONDS_PER_MOVE) / all
  return { capacity, cells: [...format(0, size, high.rate), ...costs, ...format(0, players), ...format(2, fixed / 10, move, battle, entry)] }
}

const selected = process.argv.slice(2).filter(it => it !== 'postgres')
const [names, sizes] = [selected.filter(it => !/^\d+$/.test(it)), selected.filter(it => /^\d+$/.test(it)).map(Number)]

console.log(`Measured at the higher load, in CPU ms per move on all nodes: all, of which rules and battle workers.
Derived from both loads: the CPU ms of one more move on all nodes, and players per core at a move every ${SECONDS_PER_MOVE} s.
Derived for the leader: its fixed cost in % of a core; the CPU ms of one more move, of which its battle; the rest per Raft
log entry; the moves per second of nodes with ${CORES} cores; and how many times that of the smallest cluster, which runs beside it.`)
for (const name of names.length > 0 ? names : GAMES) {
  console.log(`\n${name}`)
  print(['nodes', 'moves/s', 'all', 'rules', 'workers', 'one more', 'players', 'fixed %', 'leader', 'battle', 'entry', 'capacity', 'times'])
  const [smallest, ...larger] = sizes.length > 0 ? sizes : SIZES
  for (const together of larger.length > 0 ? larger.map(size => [smallest, size]) : [[smallest]]) {
    const rows = (await run(name, together)).map(derive)
    for (const { capacity, cells } of rows) print([...cells, ...format(0, capacity), ...format(2, capacity / rows[0].capacity)])
  }
}
