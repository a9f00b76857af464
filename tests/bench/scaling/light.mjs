// Compares a two-seat move of rules that do almost nothing with a move of the built-in game. Each game has three nodes,
// and makes one move at a time, so that no moves share an entry.

import { setTimeout as sleep } from 'node:timers/promises'

import { PATIENT } from '../../js/server.mjs'
import { cpu } from '../moves.mjs'
import { Battle } from './battles.mjs'
import { withClusters } from './clusters.mjs'
import { fixed, percentile, range, sum, table } from './figures.mjs'
import { pilePack } from './pile.mjs'

/**
 * @typedef {import('./clusters.mjs').Node} Node
 * @typedef {{ battle: Battle, isBetweenFollowers: boolean, times: number[] }[]} Game
 */

const ROUND_TRIP_MS = 2
/** Time for all nodes to finish a move before the next begins. */
const PAUSE_MS = 3
const IDLE_MS = 5_000
const WARM_UP_MOVES = 2

/** @param {Node[]} nodes @param {number} battlesPerNode @param {boolean} isBuiltIn @returns {Promise<Game>} */
async function start(nodes, battlesPerNode, isBuiltIn) {
  const first = (await nodes[0].leader()) - 1
  // Every pair of nodes is equally frequent, as by chance. A random sample would favour some games' leaders.
  const places = range(3 * battlesPerNode).map(at => [at, Math.floor(at / 3)].map(it => nodes[(first + it) % 3]))
  const battles = await Battle.startAll(places, { isBuiltIn })
  for (const battle of battles) for (const _ of range(WARM_UP_MOVES)) await battle.move()
  return battles.map((battle, at) => ({ battle, isBetweenFollowers: new Set([nodes[first], ...places[at]]).size === 3, times: [] }))
}

/** Returns the duration of `work` and each cluster's CPU time. @param {Node[][]} clusters @param {() => Promise<unknown>} work */
async function cpuDuring(clusters, work) {
  const totals = () => clusters.map(nodes => sum(cpu(nodes).map(it => it.all)))
  const [before, began] = [totals(), performance.now()]
  await work()
  return { used: totals().map((it, at) => it - before[at]), ms: performance.now() - began }
}

/**
 * Returns each game's CPU time per move, without and with that of an idle cluster. The games move at the same time.
 * @param {Game[]} games @param {number} moves Per battle. @param {Node[][]} clusters
 */
async function costs(games, moves, clusters) {
  const order = range(moves).flatMap(() => range(games[0].length))
  const busy = await cpuDuring(clusters, async () => {
    for (const at of order) await Promise.all(games.map(game => game[at].battle.move())).then(() => sleep(PAUSE_MS))
  })
  const idle = await cpuDuring(clusters, () => sleep(IDLE_MS))
  return busy.used.map((used, at) => [used - (idle.used[at] * busy.ms) / idle.ms, used].map(it => it / order.length))
}

/**
 * Returns each game's median latency, of all battles and of those between two followers. The games take turns.
 * @param {Game[]} games @param {number} moves Per battle.
 */
async function latencies(games, moves) {
  const round = games[0].flatMap((_, at) => games.map(game => game[at]))
  for (const { battle, times } of range(moves).flatMap(() => round)) {
    const ms = await battle.move()
    if (ms !== undefined) times.push(ms)
    await sleep(PAUSE_MS)
  }
  return games.map(game => [game, game.filter(it => it.isBetweenFollowers)].map(some => percentile(some.flatMap(it => it.times), 50)))
}

/** @param {import('./options.mjs').Options} options */
export async function light({ modes = ['choices', 'state'], battles = 9, moves = 30 }) {
  const settings = [PATIENT, ...modes.map(mode => ({ ...PATIENT, PACKS_DIR: pilePack(mode) }))]
  /** @param {typeof costs} measure @param {number} [roundTripMs] */
  const run = (measure, roundTripMs) => withClusters(settings.map(env => ({ env, roundTripMs })), async clusters =>
    measure(await Promise.all(clusters.map((nodes, at) => start(nodes, battles, at === 0))), moves, clusters))
  const [used, waited] = [await run(costs), await run(latencies, ROUND_TRIP_MS)]
  const results = used.map((it, at) => [...it, ...waited[at]])
  const row = table(`A light two-seat move in ms (and against the built-in game); latency with a round trip of ${ROUND_TRIP_MS} ms between nodes`, [
    'Game', 'CPU beyond idle', 'CPU with idle', 'Median latency', 'Between followers',
  ])
  for (const [at, name] of ['builtin', ...modes].entries()) {
    row(name, ...results[at].map((ms, column) => `${fixed(2, ms)} (${fixed(2, ms / results[0][column])})`))
  }
}
