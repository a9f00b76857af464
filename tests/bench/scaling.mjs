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
const [WARM_UP_MS, SETTLE_MS, MEASURE_MS] = [8_000, 2_000, Number(process.env.SECONDS_PER_LEVEL ?? 20) * 1_000]
const SECONDS_PER_MOVE = 10

/** @param {number[]} values */
const sum = values => values.reduce((a, b) => a + b)
/** @param {(string | number)[]} cells */
const print = cells => console.log(cells.map(cell => String(cell).padStart(10)).join(''))

/** Returns the measurements at both levels, and the leader's index. @param {string} name @param {number} size */
async function run(name, size) {
  const { rate, env } = await game(name)
  const database = process.argv.includes('postgres') ? await startPostgres() : undefined
  const { nodes, stop } = await startCluster({ ...env, ...database?.env })
  let load
  try {
    while (nodes.length < size) await addLearner(nodes)
    load = await Load.connect(nodes)
    const high = await load.measure(nodes, rate, WARM_UP_MS, MEASURE_MS)
    const low = await load.measure(nodes, rate * LOW, SETTLE_MS, MEASURE_MS)
    return { high, low, leader: (await nodes[0].leader()) - 1 }
  } finally {
    await load?.stop()
    await stop()
    await database?.server.stop()
  }
}

const selected = process.argv.slice(2).filter(it => it !== 'postgres')
const [names, sizes] = [selected.filter(it => !/^\d+$/.test(it)), selected.filter(it => /^\d+$/.test(it)).map(Number)]

console.log(`Measured at the higher load, in CPU ms per move on all nodes: all, of which rules and battle workers.
Derived from both loads: the CPU ms of one more move on all nodes and on the busiest, of which the Raft log; the busiest
node's fixed cost, in % of a core; players per core at a move every ${SECONDS_PER_MOVE} s; and how many times the first row's load the
cluster carries, with and without the Raft log's part.`)
for (const name of names.length > 0 ? names : GAMES) {
  console.log(`\n${name}`)
  print(['nodes', 'moves/s', 'all', 'rules', 'workers', 'one more', 'busiest', 'its log', 'fixed %', 'players', 'carries', 'sans log'])
  let first
  for (const size of sizes.length > 0 ? sizes : SIZES) {
    const { high, low, leader } = await run(name, size)
    const perMove = part => sum(high.cpu.map(it => it[part])) / high.rate
    /** @param {(level: Measurement) => number} used */
    const marginal = used => (used(high) - used(low)) / (high.rate - low.rate)
    const all = marginal(({ cpu }) => sum(cpu.map(it => it.all)))
    // Battles differ in cost, so the busiest node is the leader with an average share of all but the Raft log.
    const log = ({ cpu }) => cpu[leader].log
    const rest = ({ cpu }) => sum(cpu.map(it => it.all - it.log)) / size
    const busiest = marginal(log) + marginal(rest)
    const fixed = (log(low) + rest(low) - busiest * low.rate) / 10
    first ??= { busiest, rest: marginal(rest) }
    const costs = [perMove('all'), perMove('rules'), perMove('workers'), all, busiest, marginal(log), fixed]
    const carries = [first.busiest / busiest, first.rest / marginal(rest)]
    const players = ((1_000 * SECONDS_PER_MOVE) / all).toFixed(0)
    print([size, high.rate.toFixed(0), ...costs.map(it => it.toFixed(2)), players, ...carries.map(it => it.toFixed(2))])
  }
}
