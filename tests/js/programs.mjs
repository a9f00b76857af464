// Child processes, temporary directories and ports. None of them outlives this process.

import { execFile, spawn } from 'node:child_process'
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'

import { until, within } from './wait.mjs'

/** Hands out ports that must be known before anybody listens on them. */
const PORTS = new URL('../setup/ports.sh', import.meta.url).pathname
/** How long to read the output of a program that has exited, if a child of it keeps the pipes open. */
const LAST_OUTPUT_MS = 5_000

/** @type {Set<Program>} */
const running = new Set()
/** @type {string[]} */
const directories = []
process.once('exit', () => {
  for (const program of running) program.signal(program.endSignal)
  directories.forEach(remove)
})

/** Runs a command to its end. Rejects if it fails. */
export const run = promisify(execFile)

/** Returns the first of these programs that is on the path. @param {...string} names */
export const onPath = (...names) => names.flatMap(name => process.env.PATH.split(':').map(dir => join(dir, name))).find(existsSync)

/** @param {string} path */
export const remove = path => rmSync(path, { recursive: true, force: true, maxRetries: 10 })

/** Creates a temporary directory. */
export function temporary() {
  const path = realpathSync(mkdtempSync(join(tmpdir(), 'serverv2-js-')))
  // Some programs run as another user.
  chmodSync(path, 0o711)
  directories.push(path)
  return path
}

/**
 * The processes that this one has started.
 * @param {number} parent
 */
export function children(parent) {
  return readdirSync('/proc').flatMap(name => {
    try {
      const fields = readFileSync(`/proc/${name}/stat`, 'utf8').split(') ').at(-1).split(' ')
      return Number(fields[1]) === parent ? [{ pid: Number(name), group: Number(fields[2]), threads: Number(fields[17]) }] : []
    } catch {
      return []
    }
  })
}

/** A child process that can be stopped and launched again. Its environment has only `PATH` and what is given. */
export class Program {
  /** The output of all its launches. */
  log = ''
  /** The standard output of its last launch. */
  stdout = ''
  hasEnded = true
  /** Resolves to the exit code. @type {Promise<number | null> | undefined} */
  ended

  /**
   * @param {string[]} command
   * @param {import('node:child_process').SpawnOptions & { endSignal?: NodeJS.Signals }} [options] `endSignal` must end
   *   it at once, with its children.
   */
  constructor(command, { env = {}, endSignal = 'SIGKILL', ...options } = {}) {
    Object.assign(this, { command, env, endSignal, options })
  }

  launch() {
    // Debian keeps servers out of the path of ordinary users.
    const env = { PATH: `${process.env.PATH}:/usr/sbin`, ...this.env }
    const child = spawn(this.command[0], this.command.slice(1), { ...this.options, env })
    Object.assign(this, { child, stdout: '', hasEnded: false })
    running.add(this)
    const outputs = [child.stdout, child.stderr]
    for (const stream of outputs) stream.setEncoding('utf8').on('data', text => (this.log += text))
    child.stdout.on('data', text => (this.stdout += text))
    child.stdin.on('error', () => {})
    child.on('error', error => (this.log += `${error}\n`))
    child.once('exit', () => setTimeout(() => outputs.forEach(stream => stream.destroy()), LAST_OUTPUT_MS).unref())
    this.ended = new Promise(resolve => child.once('close', resolve)).finally(() => {
      this.hasEnded = true
      running.delete(this)
    })
    return this
  }

  get pid() {
    return this.child.pid
  }

  /** The end of its output. */
  get tail() {
    return this.log.slice(-6_000)
  }

  /** Returns the lines of its output that contain this text. @param {string} text */
  lines(text) {
    return this.log.split('\n').filter(line => line.includes(text))
  }

  /**
   * Waits for a line of standard output that starts with a prefix.
   * @param {string} prefix
   * @returns {Promise<string | undefined>} The rest of the line, or nothing if the program has ended without it.
   */
  async line(prefix) {
    const find = () => this.stdout.split('\n').slice(0, -1).find(line => line.startsWith(prefix))?.slice(prefix.length)
    let look
    const printed = new Promise(resolve => this.child.stdout.on('data', (look = () => find() === undefined || resolve())))
    look()
    await within(`line "${prefix}"`, Promise.race([printed, this.ended]))
      .catch(error => Promise.reject(new Error(`${error.message}:\n${this.tail}`)))
      .finally(() => this.child.stdout.off('data', look))
    return find()
  }

  /** Waits until its output matches. @param {RegExp} pattern */
  logged(pattern) {
    return until(() => `${pattern} in the output:\n${this.tail}`, () => pattern.exec(this.log))
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    this.child?.kill(signal)
  }

  /** Sends the signal, and returns the exit code. @param {NodeJS.Signals} [signal] */
  async stop(signal = this.endSignal) {
    this.signal(signal)
    return await this.ended
  }
}

/** @param {ConstructorParameters<typeof Program>} args */
export const launch = (...args) => new Program(...args).launch()

/** Ports that nobody listens on, and that no other run takes while this process lives. */
export async function freePorts(count) {
  const found = []
  while (found.length < count) {
    const port = await lockedPort()
    const probe = createServer()
    const free = new Promise(resolve => {
      probe.once('error', () => resolve(false))
      probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)))
    })
    if (await free) found.push(port)
  }
  return found
}

/** Holds the locks, since Node can lock no file; it ends with this process. */
let locks
let asking = Promise.resolve()

function lockedPort() {
  // One after the other: each waits for a line of its own.
  asking = asking.then(async () => {
    if (!locks) {
      const child = spawn('bash', [PORTS], { stdio: ['pipe', 'pipe', 'inherit'] })
      locks = { child, lines: createInterface({ input: child.stdout })[Symbol.asyncIterator]() }
    }
    // Only while it is asked is it a reason to stay.
    const { child, lines } = locks
    const parts = [child, child.stdin, child.stdout]
    parts.forEach(part => part.ref())
    child.stdin.write('\n')
    const { value, done } = await lines.next()
    parts.forEach(part => part.unref())
    if (done) throw new Error('no port was handed out')
    return Number(value)
  })
  return asking
}
