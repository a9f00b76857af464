// The processes and files of one scenario, and the services that a node can use.

import { execFile, execFileSync, spawn } from 'node:child_process'
import { chmod, chown, mkdir, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'

import { freePorts } from '../server.mjs'

export const run = promisify(execFile)
const DEADLINE_MS = 240_000

/** @type {Set<Process>} */
const running = new Set()
process.once('exit', () => running.forEach(it => it.signal(it.endSignal)))

/**
 * Polls until `check` returns a truthy value. An exception counts as "not yet".
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} check
 * @returns {Promise<T>}
 */
export async function eventually(what, check) {
  let last = ''
  for (const end = Date.now() + DEADLINE_MS; Date.now() < end; await pause(250)) {
    try {
      const found = await check()
      if (found) return found
    } catch (error) {
      last = `: ${error.message}`
    }
  }
  throw new Error(`timed out waiting for ${what}${last}`)
}

/** A child process that can be stopped and started again. */
export class Process {
  /** The end of its output. */
  output = ''

  /**
   * @param {string[]} command
   * @param {import('node:child_process').SpawnOptions} options
   * @param {NodeJS.Signals} endSignal ends it at once, with its children
   */
  constructor(command, options = {}, endSignal = 'SIGKILL') {
    Object.assign(this, { command, options, endSignal })
  }

  start() {
    this.child = spawn(this.command[0], this.command.slice(1), { ...this.options, stdio: ['ignore', 'pipe', 'pipe'] })
    running.add(this)
    const keep = text => (this.output = (this.output + text).slice(-3_000))
    for (const stream of [this.child.stdout, this.child.stderr]) stream.on('data', keep)
    this.exited = new Promise(resolve => this.child.once('exit', resolve).once('error', error => resolve(keep(error))))
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    this.child?.kill(signal)
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal = this.endSignal) {
    this.signal(signal)
    await this.exited
    this.child?.stderr?.destroy()
    running.delete(this)
  }
}

/** Owns a temporary directory and everything that has to be closed when a scenario ends. */
export class Sandbox {
  /** @type {Process[]} */
  processes = []
  /** @type {(() => unknown)[]} */
  cleanups = []

  async open() {
    this.dir = await mkdtemp(join(tmpdir(), 'serverv2-alerts-'))
    // PostgreSQL may run as another user.
    await chmod(this.dir, 0o711)
  }

  async close() {
    for (const cleanup of this.cleanups) await cleanup()
    await Promise.all(this.processes.map(it => it.stop()))
    await rm(this.dir, { recursive: true, force: true, maxRetries: 5 })
  }

  /**
   * @template {Process} P
   * @param {P} child
   */
  start(child) {
    this.processes.push(child)
    child.start()
    return child
  }

  /** Starts Redis. `env` has the settings for a node. */
  async redis() {
    const port = String((await freePorts(1))[0])
    const server = this.start(new Process(['redis-server', '--port', port, '--bind', '127.0.0.1', '--save', ''], { cwd: this.dir }))
    const call = (...args) => run('redis-cli', ['-p', port, ...args])
    await eventually('Redis', () => call('ping'))
    return { server, call, env: { REDIS_URL: `redis://127.0.0.1:${port}` } }
  }

  /** Starts PostgreSQL, which refuses to run as root. `env` has the settings for a node. */
  async postgres() {
    const [port, data] = [String((await freePorts(1))[0]), join(this.dir, 'postgres')]
    const [version] = await readdir('/usr/lib/postgresql').catch(() => [])
    const program = name => (version ? `/usr/lib/postgresql/${version}/bin/${name}` : name)
    const id = flag => Number(execFileSync('id', [flag, 'postgres']))
    const options = { cwd: data, ...(process.getuid() === 0 && { uid: id('-u'), gid: id('-g') }) }
    await mkdir(data, { mode: 0o700 })
    if (options.uid) await chown(data, options.uid, options.gid)
    await run(program('initdb'), ['--no-sync', '--encoding=UTF8', '--locale=C', '--auth=trust', '--username=owner', data], options)
    const command = [program('postgres'), '-D', data, '-p', port, '-k', '', '-h', '127.0.0.1', '-F']
    const server = this.start(new Process(command, options, 'SIGQUIT'))
    await eventually('PostgreSQL', () => run(program('pg_isready'), ['-h', '127.0.0.1', '-p', port]))
    return { server, env: { DATABASE_URL: `postgres://owner@127.0.0.1:${port}/postgres` } }
  }
}
