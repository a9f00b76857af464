// Runs suites in parallel, under one limit on their weights. The Rust tests are compiled meanwhile, at idle priority.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'

import { CAPACITY, EXTRA, Slots, whileIdle } from './slots.mjs'
import { ROOT } from './suites.mjs'

/** A suite that takes longer is assumed to hang. */
const TIMEOUT_MS = 30 * 60_000
/** Compiling gets only the CPU time that the suites leave, so it can last as long as all of them. */
const COMPILE_TIMEOUT_MS = 4 * 60 * 60_000

/** @typedef {import('./suites.mjs').Suite} Suite */
/**
 * @typedef {object} Outcome
 * @property {string} name
 * @property {'passed' | 'FAILED' | 'NOT RUN'} status
 * @property {number} seconds
 * @property {string} output
 * @property {string} [log] The file that holds the output.
 * @property {string[]} [packages] What must be installed to run all of its tests.
 * @property {number} [testsNotRun] The number of tests that need those packages, if the others have run.
 */

/**
 * Runs a command with its output in a file.
 * @param {Pick<Suite, 'name' | 'command' | 'cwd' | 'env'>} suite
 * @param {string} logs The directory for that file.
 * @param {number} [timeoutMs]
 * @returns {Promise<Outcome>}
 */
async function run({ name, command: [program, ...args], cwd = '.', env }, logs, timeoutMs = TIMEOUT_MS) {
  const [log, start] = [`${logs}/${name.replaceAll('/', '-')}.log`, performance.now()]
  const file = openSync(log, 'w')
  const options = { cwd: new URL(cwd, `file://${ROOT}`), env: { ...process.env, ...env } }
  const child = spawn(program, args, { ...options, stdio: ['ignore', file, file] })
  closeSync(file)
  const timeout = setTimeout(() => child.kill(), timeoutMs)
  const failure = await new Promise(resolve => {
    child.once('error', error => resolve(`error: ${error.message}`))
    child.once('exit', (code, signal) => {
      if (child.killed) resolve(`error: ${program} timed out after ${timeoutMs / 60_000} minutes`)
      else resolve(code === 0 ? '' : `error: ${program} ended with ${signal ?? `code ${code}`}`)
    })
  })
  clearTimeout(timeout)
  const seconds = (performance.now() - start) / 1_000
  return { name, status: failure ? 'FAILED' : 'passed', seconds, log, output: `${readFileSync(log, 'utf8')}${failure}` }
}

/**
 * Compiles the Rust test binaries, and returns the path of each by its main source file.
 * @param {string} name
 * @param {Suite[]} suites
 * @param {string} logs
 * @returns {Promise<[Outcome, Map<string, string>]>}
 */
async function compile(name, suites, logs) {
  const idle = spawnSync('chrt', ['--idle', '0', 'true']).status === 0 ? ['chrt', '--idle', '0'] : ['nice', '-n', '19']
  const cargo = ['cargo', 'test', '--locked', '--workspace', '--exclude=serverv2-raft-simulated', '--no-run']
  const flags = ['--message-format=json-render-diagnostics', ...new Set(suites.map(suite => suite.rust.flag))]
  const outcome = await run({ name, command: [...idle, ...cargo, ...flags] }, logs, COMPILE_TIMEOUT_MS)
  const lines = outcome.output.split('\n')
  const isMessage = line => line.startsWith('{"reason":')
  const messages = lines.filter(isMessage).map(line => JSON.parse(line))
  const binaries = messages.filter(message => message.executable && message.profile.test)
  outcome.output = lines.filter(line => !isMessage(line)).join('\n')
  return [outcome, new Map(binaries.map(({ target, executable }) => [target.src_path, executable]))]
}

/**
 * Returns a Rust suite with its command.
 * @param {Suite} suite
 * @param {string | undefined} binary
 * @returns {Suite}
 */
function withBinary(suite, binary) {
  if (!binary) throw new Error('it was not compiled')
  const { only = [], skip = [], weight, cwd } = suite
  const listed = execFileSync(binary, ['--list'], { encoding: 'utf8' }).split('\n')
  const unknown = [...only, ...skip].filter(test => !listed.includes(`${test}: test`))
  if (unknown.length > 0) throw new Error(`tests/slow.txt lists tests that do not exist: ${unknown.join(' ')}`)
  const flags = ['-Zunstable-options', '--report-time', `--test-threads=${weight}`, '--exact']
  // A stable toolchain prints the time of each test only with RUSTC_BOOTSTRAP.
  const env = { ...suite.env, RUSTC_BOOTSTRAP: '1', CARGO_MANIFEST_DIR: cwd }
  return { ...suite, env, command: [binary, ...flags, ...only, ...skip.map(test => `--skip=${test}`)] }
}

/**
 * Returns a JavaScript suite whose command selects its tests.
 * @param {Suite} suite
 * @returns {Suite}
 */
function withSelection(suite) {
  const { file, only, skip, command } = suite
  if (!file || !(only ?? skip)) return suite
  const names = (only ?? skip).map(RegExp.escape).join('|')
  return { ...suite, command: [...command.slice(0, -1), `--test-${only ? 'name' : 'skip'}-pattern=^(${names})$`, file] }
}

/**
 * Runs all of the suites, whether or not some fail.
 * @param {Suite[]} suites
 * @param {string} logs The directory for their output.
 * @param {(outcome: Outcome) => void} onOutcome
 */
export async function execute(suites, logs, onOutcome) {
  const slots = new Slots(CAPACITY)
  const start = async suite => {
    if (suite.needsRoot && process.getuid() !== 0) {
      return onOutcome({ name: suite.name, status: 'NOT RUN', seconds: 0, output: 'error: it needs root' })
    }
    const weight = Math.min(suite.weight, CAPACITY)
    // The suites that call cargo run one after another, so they go first. Rust binaries go before files of equal weight.
    const release = await slots.take(weight, suite.compiles ? CAPACITY : weight + (suite.rust ? 0.5 : 0))
    onOutcome(await run(withSelection(suite), logs).finally(release))
  }
  const [alone, others] = [true, false].map(is => suites.filter(({ rust, weight }) => (!rust && weight >= CAPACITY) === is))
  const withCargo = async () => {
    const tests = []
    // The tests with real processes take longest, so they do not wait until the others are compiled.
    for (const name of ['compile-it', 'compile']) {
      const [rust, ready] = [others.filter(({ rust }) => rust && (rust.flag === '--test=it') === (name === 'compile-it')), []]
      if (rust.length === 0) continue
      const [outcome, binaries] = await compile(name, rust, logs)
      onOutcome(outcome)
      for (const suite of rust) {
        try {
          ready.push(withBinary(suite, binaries.get(suite.rust.path)))
        } catch (error) {
          onOutcome({ name: suite.name, status: 'FAILED', seconds: 0, output: `error: ${error.message}` })
        }
      }
      tests.push(...ready.map(start))
    }
    for (const suite of others.filter(suite => suite.compiles)) await start(suite)
    await Promise.all(tests)
  }
  const stop = whileIdle(() => slots.admit(EXTRA))
  await Promise.all([...others.filter(suite => !suite.rust && !suite.compiles).map(start), withCargo()]).finally(stop)
  for (const suite of alone) await start(suite)
}
