// A card game whose steps can be made as costly as a large engine's. Players take turns to lay a card,
// and each sees their own hand and the pile.

import { PATIENT, writeFiles } from '../../js/server.mjs'
import { Battle } from './battles.mjs'
import { metric, withClusters } from './clusters.mjs'
import { percentile, range, sum } from './figures.mjs'

/** @typedef {'choices' | 'save' | 'state'} Mode What is replicated. `save` is `choices` with checkpoints. */

/** A step costs as much as this many views. */
const VIEWS_PER_STEP = 20
const [TRIALS, TRIAL_LOOPS, TRIAL_MOVES] = [7, 600_000, 10]
const RUN_LINE = 'a step ran'

export const END_REASON = 'low_card'
const END = `({ pile, moves }) => (moves >= 60 || (moves >= 10 && pile[0] < 3) ? { winner: moves % 2, reason: '${END_REASON}' } : null)`

/** The setting with which `runs` works. */
export const LOG_RUNS = { LOG_LEVEL: 'info,console=debug' }

/** Returns how often the nodes have run a step that has loops. Call it after a move. @param {import('./clusters.mjs').Node[]} nodes */
export function runs(nodes) {
  const count = sum(nodes.map(node => node.lines(RUN_LINE).length))
  if (count === 0) throw new Error(`no node has logged "${RUN_LINE}" with LOG_LEVEL=${LOG_RUNS.LOG_LEVEL}`)
  return count
}

/**
 * Writes the pack, with the rule sets `of_2` to `of_8`, and returns its directory.
 * @param {Mode} mode @param {number} [loops] Per step.
 * @param {{ ends?: boolean }} [game] Whether a battle ends after 10 to 60 moves. By default, it never does.
 */
export const pilePack = (mode, loops = 0, { ends = false } = {}) => writeFiles({
  'pack.json': JSON.stringify({ id: 'pile', version: '1', rules: 'rules.js', seats: { min: 2, max: 8 } }),
  ...Object.fromEntries(range(9).slice(2).map(seats => [`rulesets/of_${seats}.toml`, `id = "of_${seats}"\nseats = ${seats}\n`])),
  'rules.js': `const draw = () => Math.floor(Math.random() * 52)
function work(loops) {
  let hash = 1
  for (let left = loops; left > 0; left--) hash = (hash * 31 + left) & 65535
  return hash
}
export default {
  ${mode === 'save' ? 'save: state => state, load: saved => saved' : `replicate: '${mode}'`},
  start: players => ({ hands: players.map(() => [draw(), draw(), draw(), draw(), draw()]), pile: [], moves: 0 }),
  choices: ({ hands, moves }, seat) => (seat === moves % hands.length ? hands[seat].map((card, at) => ({ card, at })) : []),
  choose(state, seat, { card, at }, tell) {
    ${loops > 0 ? `work(${loops}); console.log('${RUN_LINE}')` : ''}
    state.hands[seat][at] = draw()
    state.pile = [card, ...state.pile.slice(0, 4)]
    state.moves += 1
    tell('all', 'laid', { seat, card })
  },
  end: ${ends ? END : '() => null'},
  view({ hands, pile, moves }, viewer) {
    work(${Math.round(loops / VIEWS_PER_STEP)})
    return { hand: hands[viewer] ?? [], pile, moves }
  },
}`,
})

/** @type {number | undefined} */
let loopsPerMs

/** Returns the loops that take this much CPU time on this host. Rules cannot time themselves. @param {number} ms */
export async function loopsFor(ms) {
  loopsPerMs ??= await withClusters([{ size: 1, env: { ...PATIENT, PACKS_DIR: pilePack('choices', TRIAL_LOOPS) } }], async ([[node]]) => {
    const [battle] = await Battle.startAll([[node, node]])
    const usedMs = async () => 1_000 * (await metric([node], 'rules_cpu_seconds_total'))
    const trials = []
    while (trials.length < TRIALS) {
      const before = await usedMs()
      for (const _ of range(TRIAL_MOVES)) await battle.move()
      trials.push((await usedMs()) - before)
    }
    return (TRIAL_MOVES * TRIAL_LOOPS * (1 + battle.players.length / VIEWS_PER_STEP)) / percentile(trials, 50)
  })
  return Math.round(ms * loopsPerMs)
}
