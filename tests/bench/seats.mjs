// Compares the CPU time of a move in battles of eight and of two, with one game on one cluster of three nodes.
//
//   SERVERV2_BIN=… node tests/bench/seats.mjs

import { clusterNodes, writeFiles } from '../js/server.mjs'
import { game, Load } from './moves.mjs'

const [RATE, WARM_UP_MS, MEASURE_MS] = [120, 3_000, 10_000]
/** The order cancels a steady change in the host's speed. */
const SIZES = [2, 8, 8, 2]

/** Players take turns to lay a card. Each sees their own hand and the pile. */
const RULES = `const draw = () => Math.floor(Math.random() * 52)
export default {
  start: players => ({ hands: players.map(() => [draw(), draw(), draw(), draw(), draw()]), pile: [], moves: 0 }),
  choices: ({ hands, moves }, seat) => (seat === moves % hands.length ? hands[seat].map((card, at) => ({ card, at })) : []),
  choose(state, seat, { card, at }, tell) {
    state.hands[seat][at] = draw()
    state.pile = [card, ...state.pile.slice(0, 4)]
    state.moves += 1
    tell('all', 'laid', { seat, card })
  },
  end: () => null,
  view: ({ hands, pile, moves }, viewer) => ({ hand: hands[viewer] ?? [], pile, moves }),
}`

const dir = writeFiles({
  'pack.json': JSON.stringify({ id: 'pile', rules: 'rules.js', seats: { min: 2, max: 8 } }),
  'rules.js': RULES,
  ...Object.fromEntries(SIZES.map(seats => [`rulesets/of_${seats}.toml`, `id = "of_${seats}"\nseats = ${seats}\n`])),
})
const nodes = await clusterNodes((await game(dir)).env)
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
