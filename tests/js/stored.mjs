// A single node whose data directory outlives its processes, for tests and benchmarks of restarts.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

import { createGuest } from './server.mjs'

/**
 * @typedef {object} Started
 * @property {string | undefined} url Undefined if the process ended before it was ready.
 * @property {number} pid
 * @property {string[]} log
 * @property {Promise<number | null>} ended The exit code.
 * @property {(signal: NodeJS.Signals) => Promise<number | null>} stop
 */

/**
 * Starts SERVERV2_BIN on a data directory, and waits until it is ready or has ended.
 * @param {string} dir
 * @param {Record<string, string>} env
 * @returns {Promise<Started>}
 */
export async function startOn(dir, env = {}) {
  const binary = process.env.SERVERV2_BIN
  if (!binary) throw new Error('set SERVERV2_BIN to the server binary')
  const child = spawn(binary, ['dev', '--port', '0', '--data-dir', dir], {
    env: { PATH: process.env.PATH, RATE_LIMIT_AUTH: '0', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const kill = () => child.kill('SIGKILL')
  process.once('exit', kill)
  const ended = new Promise(resolve => child.once('close', resolve)).finally(() => process.off('exit', kill))
  const log = []
  const ready = new Promise(resolve => {
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', line => {
        log.push(line)
        if (line.startsWith('READY ')) resolve(JSON.parse(line.slice('READY '.length)).http)
      })
    }
  })
  const url = await Promise.race([ready, ended.then(() => undefined)])
  const stop = signal => {
    child.kill(signal)
    return ended
  }
  return { url, pid: child.pid, log, ended, stop }
}

/**
 * Calls `work` this many times, with at most `atOnce` calls in progress.
 * @param {number} count
 * @param {number} atOnce
 * @param {() => Promise<unknown>} work
 */
export async function repeat(count, atOnce, work) {
  let left = count
  const worker = async () => {
    while (left-- > 0) await work()
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
}

/**
 * Creates guests, and returns them in the order of their acknowledgements.
 * @param {string} url
 * @param {number} count
 * @param {number} atOnce
 * @returns {Promise<{playerId: string, playerName: string}[]>}
 */
export async function createGuests(url, count, atOnce) {
  const guests = []
  await repeat(count, atOnce, async () => {
    const { playerId, playerName } = await createGuest(url)
    guests.push({ playerId, playerName })
  })
  return guests
}
