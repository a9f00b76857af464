// Compares rules in this Node with the same rules in QuickJS. Both play at the same time, and make the same choices.
//
//   SERVERV2_BIN=… node tests/bench/engines.mjs [runner] [memory] [cluster] (EXAMPLE | PACK_DIRECTORY)…

import { readFileSync } from 'node:fs'

import { children } from '../js/programs.mjs'
import { chessPack } from '../js/rules/bundles.mjs'
import { startCluster, startServer } from '../js/server.mjs'
import { game, inNodejs, Load } from './moves.mjs'

/** @typedef {{ nodes: import('../js/server.mjs').Node[], load: Load }} Side */

/** Moves per second on a single node, and on a cluster. */
const [NODE_RATE, CLUSTER_RATE] = [40, 8]
const [COLD_MOVES, WARM_UP_MOVES, WARM_MOVES] = [200, 3_000, 1_000]
const [CLUSTER_WARM_UP_MS, CLUSTER_MS] = [60_000, 180_000]
const MANY_BATTLES = 256

/** @param {number[]} values */
const sum = values => values.reduce((a, b) => a + b, 0)
/** @param {number} moves */
const msFor = moves => (1_000 * moves) / NODE_RATE
/** @param {import('./moves.mjs').Measurement} measurement @param {'all' | 'rules' | 'workers' | 'log'} part */
const perMove = ({ cpu, rate }, part) => sum(cpu.map(it => it[part])) / rate
/** Shared pages count once for all processes. @param {{ pid: number }} process */
const mebibytesOf = ({ pid }) => Number(/^Pss: +(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))[1]) / 1_024

/** @type {Record<string, { size: number, battles?: number, measure: (side: Side) => Promise<Record<string, number>> }>} */
const MEASUREMENTS = {
  runner: {
    size: 1,
    // With more, QuickJS would start a spare process.
    battles: 20,
    measure: async ({ nodes, load }) => ({
      [`one runner, first ${COLD_MOVES} moves, ms per move`]: perMove(await load.measure(nodes, NODE_RATE, 0, msFor(COLD_MOVES)), 'rules'),
      'one warm runner, ms per move': perMove(await load.measure(nodes, NODE_RATE, msFor(WARM_UP_MOVES - COLD_MOVES), msFor(WARM_MOVES)), 'rules'),
    }),
  },
  memory: {
    size: 1,
    battles: MANY_BATTLES,
    async measure({ nodes, load }) {
      const size = () => sum(children(nodes[0].pid).map(mebibytesOf))
      await load.playUntil(0, CLUSTER_RATE)
      const atFirst = size()
      await load.playUntil(WARM_MOVES, CLUSTER_RATE)
      return { [`runners of ${MANY_BATTLES} new battles, MiB`]: atFirst, [`the same after ${WARM_MOVES} moves, MiB`]: size() }
    },
  },
  cluster: {
    size: 3,
    async measure({ nodes, load }) {
      const measured = await load.measure(nodes, CLUSTER_RATE, CLUSTER_WARM_UP_MS, CLUSTER_MS)
      return Object.fromEntries(['all', 'rules', 'workers', 'log'].map(part => [`three nodes, ${part}, ms per move`, perMove(measured, part)]))
    },
  },
}

/** @param {string} name @param {(typeof MEASUREMENTS)[string]} measurement */
async function compare(name, { size, battles, measure }) {
  const { env, strategy } = await game(name === 'chess' ? await chessPack() : name)
  const [sides, stops] = [[], []]
  try {
    for (const settings of [env, inNodejs(env)]) {
      const { node, nodes = [node], stop } = await (size === 1 ? startServer : startCluster)({ ...settings, RATE_LIMIT_AUTH: '0' })
      stops.push(stop)
      const load = await Load.connect(nodes, strategy, { battles })
      stops.push(() => load.stop())
      sides.push({ nodes, load })
    }
    const [quickjs, nodejs] = await Promise.all(sides.map(measure))
    for (const [label, value] of Object.entries(quickjs)) {
      console.log(label.padEnd(44), ...[value, nodejs[label], nodejs[label] / value].map(it => it.toFixed(2).padStart(10)))
    }
  } finally {
    for (const stop of stops.reverse()) await stop()
  }
}

const words = process.argv.slice(2)
const chosen = words.filter(it => Object.hasOwn(MEASUREMENTS, it))
for (const name of words.filter(it => !chosen.includes(it))) {
  console.log(name.padEnd(44), ...['QuickJS', process.version, 'ratio'].map(it => it.padStart(10)))
  for (const kind of chosen.length > 0 ? chosen : Object.keys(MEASUREMENTS)) await compare(name, MEASUREMENTS[kind])
}
