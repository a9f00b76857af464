// Measures the CPU time per move of any pack on three nodes, in whole battles with their reports. Another build can play
// at the same time.

import { basename, resolve } from 'node:path'

import { game, inNodejs, Load, PAIRS } from '../moves.mjs'
import { withClusters } from './clusters.mjs'
import { fixed, sum, table } from './figures.mjs'

/** @param {import('../moves.mjs').Measurement} measurement @param {keyof import('../moves.mjs').Cpu} part */
const perMove = ({ cpu, rate }, part) => sum(cpu.map(it => it[part])) / rate

/**
 * @param {import('./clusters.mjs').Node[][]} clusters
 * @param {{ strategy?: import('../moves.mjs').Strategy, battles: number, rate: number, seconds: number }} load
 */
async function measure(clusters, { strategy, battles, rate, seconds }) {
  /** Starts battles on each cluster, and gives them up after `play`. @template T @param {(load: Load, at: number) => T} play */
  async function onEach(play) {
    const loads = await Promise.all(clusters.map(nodes => Load.connect(nodes, strategy, { battles: battles * nodes.length })))
    try {
      await Promise.all(loads.map(it => it.playUntil(0, rate)))
      return await Promise.all(loads.map(play))
    } finally {
      await Promise.all(loads.map(it => it.stop()))
    }
  }
  // A version's first 20 battles are all replayed as a check, and only a sample of the later ones. These end at once.
  await onEach(() => {})
  return await onEach((load, at) => load.measure(clusters[at], rate, (1_000 * seconds) / 2, 1_000 * seconds))
}

/** @param {import('./options.mjs').Options} options */
export async function pack({ packs = ['showdown'], engines = ['quickjs', 'nodejs'], battles = PAIRS / 3, seconds = 20, rate, against }) {
  const binaries = against ? [undefined, resolve(against)] : [undefined]
  const row = table(`CPU time per move on three nodes in ms, with Node.js ${process.versions.node}`, [
    'Pack', 'Engine', 'Build', 'Moves/s', 'Entries', 'CPU', 'Rules', 'Workers', 'Raft', 'Against the other',
  ])
  for (const name of packs) {
    const { env, strategy, rate: usual } = await game(name)
    for (const engine of name === 'builtin' ? ['-'] : engines) {
      const plans = binaries.map(binary => ({ binary, env: engine === 'nodejs' ? inNodejs(env) : env }))
      const results = await withClusters(plans, clusters => measure(clusters, { strategy, battles, seconds, rate: rate ?? usual / plans.length }))
      for (const [at, result] of results.entries()) {
        const costs = ['all', 'rules', 'workers', 'log'].map(part => perMove(result, part))
        const ratio = against ? costs[0] / perMove(results[1], 'all') : NaN
        row(basename(name), engine, at === 0 ? 'this' : 'other', ...fixed(1, result.rate), ...fixed(2, result.entries / result.rate, ...costs, ratio))
      }
    }
  }
}
