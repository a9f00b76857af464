// Counts the Raft log entries and the runs of the rules per move, with a spectator of each battle on every node.

import { PATIENT } from '../../js/server.mjs'
import { atRandom, Battle, Viewer } from './battles.mjs'
import { metric, withClusters } from './clusters.mjs'
import { fixed, range, table } from './figures.mjs'
import { LOG_RUNS, loopsFor, pilePack, runs } from './pile.mjs'

/** @typedef {import('./clusters.mjs').Node} Node */

const DELAYS_SECONDS = [0, 1]

/** @param {Battle} battle @param {Node} node */
async function watch(battle, node) {
  const spectator = await Viewer.on(node)
  await spectator.ok('joinSpectateBattle', { battleRoomId: battle.roomId })
  await spectator.hears('BATTLE_START')
  return { battle, spectator }
}

/** Returns the entries, runs and calls per move. @param {Node[]} nodes @param {Battle[]} battles @param {number} moves Per battle. */
async function measure(nodes, battles, moves) {
  const watching = await Promise.all(battles.flatMap(battle => nodes.map(node => watch(battle, node))))
  const totalsAfter = async (/** @type {number} */ rounds) => {
    // Moves at the same time would share entries.
    for (const _ of range(rounds)) for (const battle of battles) await battle.move()
    await Promise.all(watching.map(({ battle, spectator }) => spectator.reaches(battle.sequenceId)))
    const [entries, calls] = await Promise.all([metric([nodes[0]], 'raft_entries_applied_total'), metric(nodes, 'rules_calls_total')])
    return [entries, runs(nodes), calls]
  }
  const [before, after] = [await totalsAfter(1), await totalsAfter(moves)]
  return after.map((it, at) => (it - before[at]) / (moves * battles.length))
}

/** @param {import('./options.mjs').Options} options */
export async function counts({ modes = ['choices', 'state'], seats = [2, 8], nodes: sizes = [9], battles = 1, moves = 8, step = 30 }) {
  const [size, loops] = [Math.max(...sizes), await loopsFor(step)]
  const row = table(`Per move on ${size} nodes, with spectators on each`, ['Mode', 'Seats', 'Delay, s', 'Entries', 'Runs', 'All calls to the rules'])
  for (const mode of modes) {
    for (const delay of DELAYS_SECONDS) {
      const env = { ...PATIENT, ...LOG_RUNS, PACKS_DIR: pilePack(mode, loops), SPECTATOR_DELAY: String(delay) }
      await withClusters([{ size, env }], async ([nodes]) => {
        for (const count of seats) {
          const started = await Battle.startAll(atRandom(nodes, count, battles))
          row(mode, count, delay, ...fixed(2, ...(await measure(nodes, started, moves))))
        }
      })
    }
  }
}
