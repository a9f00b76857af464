// Plays battles for a while, and measures what a move costs their server. Linux only.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { children } from '../../js/programs.mjs'
import { cpu } from '../moves.mjs'
import { percentile, range, sum } from '../scaling/figures.mjs'

/**
 * @typedef {import('./battles.mjs').Battle} Battle
 * @typedef {{ rate: number, cpuMs: number, p50: number, p99: number, switches: number, entries: number }} Measurement
 *   `rate` is moves per second, and the rest is per move.
 */

const WARM_UP_MS = 3_000
const MOVES_IN_FLIGHT = 64

/** Returns the voluntary context switches of a process's threads. @param {{ pid: number }} process */
function switchesOf({ pid }) {
  try {
    const statuses = readdirSync(`/proc/${pid}/task`).map(id => readFileSync(`/proc/${pid}/task/${id}/status`, 'utf8'))
    return sum(statuses.map(it => Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(it)[1])))
  } catch {
    // A thread has exited since it was listed.
    return NaN
  }
}

/**
 * @param {import('./servers.mjs').Server} server
 * @param {Battle[]} battles
 * @param {number} rate Moves per second, of which a late one does not postpone the next. `Infinity` saturates the server.
 * @param {number} seconds
 * @returns {Promise<Measurement>}
 */
export async function measure({ processes, entries }, battles, rate, seconds) {
  const [waits, idle, began] = [[], [...battles], performance.now()]
  let isStopped = false
  const move = async (battle, clicked) => {
    await battle.move()
    waits.push(performance.now() - clicked)
  }
  const saturate = async () => {
    while (!isStopped) {
      const battle = idle.shift()
      await move(battle, performance.now())
      idle.push(battle)
    }
  }
  const pace = async (battle, at) => {
    for (let due = began + (1_000 * at) / rate; ; due += (1_000 * battles.length) / rate) {
      await sleep(Math.max(0, due - performance.now()))
      if (isStopped) return
      await move(battle, due)
    }
  }
  const playing = Promise.all(rate === Infinity ? range(MOVES_IN_FLIGHT).map(saturate) : battles.map(pace))
  const sampleAfter = async ms => {
    await Promise.race([playing, sleep(ms)])
    return {
      entries: await entries?.(),
      at: performance.now(),
      moves: waits.length,
      cpuMs: sum(cpu(processes).map(it => it.all)),
      switches: sum(processes.flatMap(it => [it, ...children(it.pid)]).map(switchesOf)),
    }
  }
  const [from, to] = [await sampleAfter(WARM_UP_MS), await sampleAfter(1_000 * seconds)]
  isStopped = true
  await playing
  const measured = waits.slice(from.moves, to.moves)
  const perMove = name => (to[name] - from[name]) / measured.length
  return {
    rate: 1_000 / perMove('at'),
    cpuMs: perMove('cpuMs'),
    p50: percentile(measured, 50),
    p99: percentile(measured, 99),
    switches: perMove('switches'),
    entries: perMove('entries'),
  }
}
