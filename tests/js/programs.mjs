// Other programs that a test runs beside the server, and waiting for what they do.

import { spawn } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'

const DEADLINE_MS = 120_000

/**
 * Polls until `find` gives something, and returns that. An exception counts as nothing.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} find
 * @returns {Promise<T>}
 */
export async function eventually(what, find) {
  let last = ''
  for (const end = Date.now() + DEADLINE_MS; Date.now() < end; await pause(100)) {
    try {
      const found = await find()
      if (found) return found
    } catch (error) {
      last = `: ${error.message}`
    }
  }
  throw new Error(`timed out waiting for ${what}${last}`)
}

/**
 * Starts a program, which ends with this process at the latest.
 * @param {string} program
 * @param {string[]} args
 * @param {import('node:child_process').SpawnOptions} [options]
 */
export function launch(program, args, options = {}) {
  // Debian keeps servers out of the path of ordinary users.
  const env = { PATH: `${process.env.PATH}:/usr/sbin`, ...options.env }
  const child = spawn(program, args, { ...options, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const kill = () => child.kill('SIGKILL')
  process.once('exit', kill)
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => (log += text))
  const ended = new Promise(resolve => {
    child.once('error', error => resolve((log += error)))
    child.once('exit', resolve)
  }).finally(() => process.off('exit', kill))
  return {
    ended,
    log: () => log,
    /** Sends the signal, and gives the exit code. */
    stop: (signal = 'SIGKILL') => (child.kill(signal), ended),
  }
}
