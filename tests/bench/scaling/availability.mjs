// Measures how many moves reach all players within a second, while nodes behind HAProxy are killed and restarted.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { startBalancer } from '../../js/balancer.mjs'
import { children } from '../../js/programs.mjs'
import { UNLIMITED } from '../../js/server.mjs'
import { eventually, until, within } from '../../js/wait.mjs'
import { withClusters } from './clusters.mjs'
import { fixed, percentile, range, sum, table } from './figures.mjs'
import { loopsFor, pilePack } from './pile.mjs'
import { Regulars, SEATS } from './regulars.mjs'

/**
 * @typedef {import('./clusters.mjs').Node} Node
 * @typedef {import('./regulars.mjs').Move} Move
 * @typedef {{ name: string, from: number, to: number }} Fault
 */

const LATE_MS = 1_000
/** `RestartSec` in packaging/serverv2.service. */
const RESTART_MS = 2_000
/** A fault lasts until all nodes have been ready for this long. */
const AFTERMATH_MS = 3_000
/** The share of an interval that precedes its fault. */
const CALM_SHARE = 0.25
/** How long an interval's row waits for the moves that are under way. */
const STRAGGLERS_MS = 5_000
const DEFAULT_LIMITS = Object.fromEntries(Object.keys(UNLIMITED).map(name => [name, undefined]))

/** @param {Node} node */
async function start(node) {
  await node.start()
  await eventually('a node to serve again', () => node.cli('ready').then(() => true))
}

/** @param {Node} node */
async function crash(node) {
  await node.kill()
  await sleep(RESTART_MS)
  await start(node)
}

/** @type {[string, (nodes: Node[], sockets: number[]) => Promise<void>][]} */
const FAULTS = [
  ['kill -9 leader', async nodes => crash(nodes[(await nodes[0].leader()) - 1])],
  ['kill -9 follower', async (nodes, sockets) => {
    // The follower that was restarted last may have no players.
    const ofFollowers = sockets.with((await nodes[0].leader()) - 1, -1)
    await crash(nodes[ofFollowers.indexOf(Math.max(...ofFollowers))])
  }],
  ['rolling restart', async nodes => {
    for (const node of nodes) {
      const code = await within('end of a drain', node.terminate())
      if (code !== 0) throw new Error(`a node stopped with code ${code}:\n${node.tail}`)
      await start(node)
    }
  }],
]

/** The proportional set size of a node and its rules processes, in MiB. @param {Node} node */
const memoryOf = node => sum([node, ...children(node.pid)].map(({ pid }) => {
  try {
    return Number(/^Pss: +(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))[1]) / 1_024
  } catch {
    // A rules process has just exited.
    return 0
  }
}))

/** The allocated size of a directory, in MiB. @param {string} dir */
const diskOf = dir => sum(readdirSync(dir, { recursive: true }).map(name => statSync(join(dir, name), { throwIfNoEntry: false })?.blocks ?? 0)) / 2_048

/** @param {Move[]} moves */
const late = moves => moves.filter(it => it.wait > LATE_MS)

/** @param {Move[]} moves @param {...number} percents */
const waits = (moves, ...percents) => percents.map(it => percentile(moves.map(move => move.wait), it)).map(ms => (ms === Infinity ? 'never' : fixed(1, ms)[0]))

/** Whether a move was under way during a fault. @param {Move} move @param {Fault} fault */
const meets = ({ at, wait }, { from, to }) => at <= to && at + (wait === Infinity ? LATE_MS : wait) >= from

/**
 * Causes one fault in each interval, and prints a row at the interval's end.
 * @param {Node[]} nodes @param {Awaited<ReturnType<typeof startBalancer>>} balancer
 * @param {Regulars} players @param {number} count @param {number} interval In seconds.
 */
async function causeFaults(nodes, balancer, players, count, interval) {
  const row = table(`Three nodes behind HAProxy, with a fault every ${interval} s`, [
    'Minute', 'Fault'.padEnd(16), 'Sockets before', 'Moves', 'Late', 'Clicked, s after the fault', 'Longest wait in fault / interval, ms',
    'Games lost', 'Memory per node, MiB', 'Data per node, MiB', 'Of that, the Raft log',
  ])
  /** @type {Fault[]} */
  const faults = []
  const began = performance.now()
  const reach = (/** @type {number} */ intervals) => sleep(Math.max(0, began + 1_000 * interval * intervals - performance.now()))
  let [counted, lost] = [0, 0]
  for (const at of range(count)) {
    await reach(at + CALM_SHARE)
    const sockets = Object.values(await balancer.servers()).map(it => it.current)
    const [[name, cause], from] = [FAULTS[at % FAULTS.length], performance.now()]
    await cause(nodes, sockets)
    await sleep(AFTERMATH_MS)
    faults.push({ name, from, to: performance.now() })
    await reach(at + 1)
    const moves = players.moves.slice(counted)
    await until('the last moves', () => moves.every(it => it.hasFailed || it.wait < Infinity), STRAGGLERS_MS).catch(() => {})
    const clicks = fixed(1, ...late(moves).map(it => (it.at - from) / 1_000))
    row(
      ...fixed(1, (performance.now() - began) / 60_000), name, sockets.join(' / '),
      moves.length, clicks.length, clicks.length > 0 ? `${clicks[0]} to ${clicks.at(-1)}` : '-',
      [moves.filter(it => meets(it, faults[at])), moves].flatMap(it => waits(it, 100)).join(' / '), players.lost.size - lost,
      fixed(0, ...nodes.map(memoryOf)).join(' / '),
      ...['', 'wal'].map(part => fixed(1, ...nodes.map(it => diskOf(join(it.dir, part)))).join(' / ')),
    )
    ;[counted, lost] = [counted + moves.length, players.lost.size]
  }
  return faults
}

/** @param {Regulars} players @param {Fault[]} faults */
function summarise({ moves, completed, lost, errors }, faults) {
  const row = table('\nFrom a click until all players have the move', ['When'.padEnd(16), 'Moves', 'Late', 'Within 1 s, %', 'p50, ms', 'p99', 'p99.9', 'Longest'])
  const report = (/** @type {string} */ when, /** @type {Move[]} */ some) =>
    row(when, some.length, late(some).length, ...fixed(3, 100 * (1 - late(some).length / some.length)), ...waits(some, 50, 99, 99.9, 100))
  report('whole run', moves)
  report('outside faults', moves.filter(move => !faults.some(it => meets(move, it))))
  for (const [name] of FAULTS) report(name, moves.filter(move => faults.some(it => it.name === name && meets(move, it))))
  console.log(`\n${completed} games were ended by their rules, and ${lost.size} were lost to the server.`)
  for (const [id, reason] of lost) console.log(`Lost ${id}: ${reason}`)
  for (const [error, count] of errors) console.log(`Clients reported ${count} times: ${error}`)
}

/** @param {import('./options.mjs').Options} options */
export async function availability({ modes = ['choices'], seconds = 3_600, interval = 300, battles = 30, step }) {
  const loops = step ? await loopsFor(step) : 0
  for (const mode of modes) {
    const env = { ...DEFAULT_LIMITS, TRUST_PROXY: '127.0.0.1', PACKS_DIR: pilePack(mode, loops, { ends: true }) }
    await withClusters([{ env }], async ([nodes]) => {
      const [balancer, players] = [await startBalancer(nodes, { asWritten: true }), new Regulars()]
      try {
        for (const at of range(SEATS * battles * nodes.length)) await within('connection', players.enter(balancer.url, { hasCookie: at % 2 === 0 }))
        const faults = await causeFaults(nodes, balancer, players, Math.ceil(seconds / interval), interval)
        await players.finish()
        summarise(players, faults)
      } finally {
        players.close()
        await balancer.stop()
      }
    })
  }
}
