// Compares the CPU time of a move in battles of eight and of two, with one game on one cluster of three nodes.
//
//   SERVERV2_BIN=… node tests/bench/seats.mjs

import { clusterNodes } from '../js/server.mjs'
import { game, Load } from './moves.mjs'
import { pilePack } from './scaling/pile.mjs'

const [RATE, WARM_UP_MS, MEASURE_MS] = [120, 3_000, 10_000]
/** The order cancels a steady change in the host's speed. */
const SIZES = [2, 8, 8, 2]

const nodes = await clusterNodes((await game(pilePack('choices'))).env)
const costs = { 2: { all: 0, server: 0 }, 8: { all: 0, server: 0 } }
try {
  await Promise.all(nodes.map(node => node.start()))
  for (const seats of SIZES) {
    const load = await Load.connect(nodes, undefined, { seats, ruleSetId: `of_${seats}` })
    const { rate, cpu } = await load.measure(nodes, RATE, WARM_UP_MS, MEASURE_MS).finally(() => load.stop())
    for (const { all, rules } of cpu) {
      costs[seats].all += all / rate / 2
      costs[seats].server += (all - rules) / rate / 2
    }
  }
} finally {
  await Promise.all(nodes.map(node => node.kill()))
}
const row = part => `${(costs[8][part] / costs[2][part]).toFixed(2)} times (${costs[8][part].toFixed(2)} ms against ${costs[2][part].toFixed(2)} ms)`
console.log(`a move with eight seats costs ${row('server')} without the rules' processes, and ${row('all')} with them`)
