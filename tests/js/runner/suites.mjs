// The test suites, and the group of each:
//
//   test     `make test`, the same on every commit
//   slow     `make test-all`; `.ci/run` runs those that a change affects (changes.mjs), and a share of the rest
//   release  only `make test-all`, because they need more programs or take many minutes
//
// Rust and JavaScript tests are found automatically. They belong to `test`, unless tests/slow.txt lists them.

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

import { CAPACITY } from './slots.mjs'

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

/**
 * @typedef {object} Suite
 * @property {string} name
 * @property {'test' | 'slow' | 'release'} group
 * @property {number} weight
 * @property {string[]} [command] Absent for a Rust test binary, which is built first.
 * @property {string} [cwd]
 * @property {Record<string, string>} [env]
 * @property {{ path: string, flag: string }} [rust] The binary's main source file, and the flag that builds it.
 * @property {string} [file] The file of JavaScript tests, which the command names last.
 * @property {string[]} [only] The tests to run; all if absent.
 * @property {string[]} [skip] The tests to leave out.
 * @property {boolean} [compiles] Whether it calls cargo. Such suites run one at a time, because cargo takes a lock.
 * @property {boolean} [needsRoot]
 */

/**
 * Returns a suite that runs a target of the Makefile.
 * @param {Suite['group']} group
 * @param {string} line The target and its variables.
 * @param {Partial<Suite>} more
 * @returns {Suite}
 */
function make(group, line, more) {
  const words = line.split(' ')
  return { name: words[0], group, weight: 2, command: ['make', '--no-print-directory', ...words], ...more }
}

/**
 * @param {Suite['group']} group
 * @param {number} nodes
 * @param {string} pack
 * @returns {Suite}
 */
function conformance(group, nodes, pack) {
  const env = { NODES: String(nodes), PACK: pack }
  return { name: `conformance/${nodes}-${pack}`, group, weight: 4, env, command: ['node', 'tests/js/conformance/run.mjs'] }
}

/**
 * Returns the suites that have their own commands, the longest first.
 * @param {number} seed
 * @param {boolean} isShare Whether this is a share, which tries only some of the planted bugs.
 * @returns {Suite[]}
 */
function commands(seed, isShare) {
  const python = `${ROOT}tests/py/.venv/bin/python`
  return [
    conformance('test', 3, 'builtin'),
    conformance('test', 1, 'pets'),
    { name: 'python', group: 'test', weight: 1, cwd: 'tests/py', command: [python, '-B', '-m', 'unittest', '-v'] },
    make('release', 'alerts', { weight: 4 }),
    make('release', 'kubernetes-test', { needsRoot: true }),
    make('release', 'proxy-test'),
    make('release', 'package-test', { needsRoot: true, env: { PACKAGE_BINARY: process.env.SERVERV2_BIN } }),
    conformance('slow', 3, 'pets'),
    conformance('slow', 1, 'builtin'),
    make('release', `journey FOR=180s SEED=${seed}`),
    make('slow', `journey BROWSERS=1 FOR=30s SEED=${seed}`, { name: 'journey-browsers', weight: 4 }),
    make('slow', `journey CORRESPONDENCE=1 FOR=20s SEED=${seed}`, { name: 'journey-correspondence' }),
    make('slow', 'test-damage'),
    make('slow', `sim SEEDS=${seed}..${seed + 100} SEED=`, { compiles: true, weight: 3 }),
    make('release', 'machine-bugs', { compiles: true }),
    make('release', 'properties', { compiles: true }),
    make('release', 'mixed', { compiles: true }),
    make('release', 'valkey-test', { compiles: true, weight: 3 }),
    make('release', 'compose-test', { compiles: true, needsRoot: true, env: { COMPOSE_TEST: 'processes' } }),
    make('release', 'soak', { compiles: true, weight: 3 }),
    make('release', 'fuzz FOR=10', { compiles: true, weight: 4 }),
    make('release', 'check', { compiles: true }),
    make('release', 'check-macos', { compiles: true }),
    make('release', 'demo', { compiles: true }),
    // These run alone, because a busy host makes them inconclusive.
    make('slow', 'bugs', { compiles: true, weight: CAPACITY, env: { BUGS: isShare ? `--rotate ${seed}` : '' } }),
    make('slow', `chaos-clocks SEED=${seed} UNKNOWN=fine`, { name: 'chaos-clocks', compiles: true, weight: CAPACITY }),
    make('slow', 'flood-test', { compiles: true, weight: CAPACITY }),
    make('slow', 'netns-test', { compiles: true, weight: CAPACITY, needsRoot: true }),
    make('release', 'outage', { compiles: true, weight: CAPACITY, env: { OUTAGE: '20 30 10' } }),
    make('release', `chaos-conclusive SEED=${seed}`, { name: 'chaos', compiles: true, weight: CAPACITY }),
    make('release', 'chaos-nodejs', { compiles: true, weight: CAPACITY }),
    make('release', `chaos-owner SEED=${seed}`, { compiles: true, weight: CAPACITY }),
  ]
}

/** The suites that run again with their rules in Node.js. */
const IN_BOTH_ENGINES = /^(rust\/rules\/(battles|cluster_calls|isolation|strict|workbench)|js\/rules\/(correspondence|forms-cluster|owner|recovery|rounds)\.test\.mjs)$/

/** Returns the packages of the Cargo workspace. */
export function packages() {
  const args = ['metadata', '--locked', '--no-deps', '--format-version=1']
  return JSON.parse(execFileSync('cargo', args, { cwd: ROOT, encoding: 'utf8' })).packages
}

/** @returns {Suite[]} */
function rustBinaries() {
  return packages().flatMap(({ name, manifest_path, targets }) =>
    targets
      .filter(target => target.test)
      .map(({ kind: [kind], name: target, src_path }) => ({
        name: `rust/${name.replace('serverv2-', '')}/${kind === 'test' ? target : kind}`,
        group: 'test',
        // Tests with real processes mostly wait. The others use a core each.
        weight: name === 'serverv2' && target === 'it' ? Math.max(1, CAPACITY - 2) : 2,
        cwd: dirname(manifest_path),
        rust: { path: src_path, flag: kind === 'lib' ? '--lib' : `--${kind}=${target}` },
      })),
  )
}

/** @returns {Suite[]} */
function nodeFiles() {
  const dirs = ['tests/js', 'tests/js/boardgame', 'tests/js/rules', 'tests/js/runner', 'examples/harbour/src']
  const paths = dirs.flatMap(dir => readdirSync(`${ROOT}${dir}`).map(file => `${dir}/${file}`))
  return paths
    .filter(path => path.endsWith('.test.mjs'))
    .map(path => ({
      name: path.replace(/^tests\//, ''),
      group: 'test',
      weight: 2,
      file: path,
      command: ['node', '--test', '--test-reporter=spec', path],
    }))
}

/** Whether a JavaScript suite has this test. The tests of a Rust suite are known once it is compiled. @param {Suite} suite @param {string} test */
const hasTest = ({ file }, test) => file && readFileSync(`${ROOT}${file}`, 'utf8').includes(`\ntest('${test}',`)

/**
 * Moves the suites and tests that a list names to the group `slow`.
 * @param {Suite[]} suites
 * @param {string} list The text of tests/slow.txt.
 * @returns {Suite[]}
 */
export function withSlow(suites, list) {
  const lines = list.split('\n').map(line => line.trim())
  const rows = lines.filter(line => line && !line.startsWith('#')).map(line => line.split(/\s+(.*)/))
  for (const [name, test] of rows) {
    const suite = suites.find(suite => suite.name === name)
    if (!suite || (test && !suite.rust && !hasTest(suite, test))) throw new Error(`tests/slow.txt: "${name} ${test ?? ''}" names no suite or test`)
  }
  return suites.flatMap(suite => {
    const tests = rows.filter(([name]) => name === suite.name).map(([, test]) => test)
    if (tests.length === 0) return [suite]
    if (tests.includes(undefined)) return [{ ...suite, group: 'slow' }]
    return [
      { ...suite, name: `${suite.name}-slow`, group: 'slow', only: tests },
      { ...suite, skip: tests },
    ]
  })
}

/**
 * Returns all suites.
 * @param {number} seed
 * @param {boolean} isShare
 */
export function allSuites(seed, isShare) {
  const found = [...rustBinaries(), ...nodeFiles()].sort((a, b) => b.weight - a.weight)
  const suites = withSlow([...commands(seed, isShare), ...found], readFileSync(`${ROOT}tests/slow.txt`, 'utf8'))
  const inNode = found.filter(it => IN_BOTH_ENGINES.test(it.name))
  suites.push(...inNode.map(it => ({ ...it, name: `${it.name}-nodejs`, group: 'slow', env: { TEST_ENGINE: 'nodejs' } })))
  // The state machine's properties take minutes each, so only `make properties` tries all of their cases.
  const changes = {
    'rust/machine/properties': { skip: ['pinned::other_logs_give_the_same_results'], env: { PROPTEST_CASES: '4' } },
    'rust/machine/properties-slow': { env: { PROPTEST_CASES: '32' } },
  }
  return suites.map(it => ({ ...it, ...changes[it.name] }))
}

/** The number of shares into which the slow suites are divided. */
export const SHARES = 12

/**
 * Returns the affected slow suites, and one share of the rest. The slow tests of a suite are dealt out one by one.
 * @param {Suite[]} suites
 * @param {number} seed
 * @param {(suite: Suite, test?: string) => boolean} [isAffected]
 * @returns {Suite[]}
 */
export function share(suites, seed, isAffected = () => false) {
  let dealt = 0
  const isChosen = (suite, test) => dealt++ % SHARES === seed % SHARES || isAffected(suite, test)
  return suites
    .filter(suite => suite.group === 'slow')
    .flatMap(suite => {
      if (!suite.only) return isChosen(suite) ? [suite] : []
      const only = suite.only.filter(test => isChosen(suite, test))
      return only.length > 0 ? [{ ...suite, only }] : []
    })
}
