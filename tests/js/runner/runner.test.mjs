// Every test belongs to a group, and the runner reports every failure.

import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { test } from 'node:test'

import { affectedBy, unusedPatterns } from './changes.mjs'
import { execute } from './execute.mjs'
import { packagesFor, withoutMissing } from './missing.mjs'
import { Slots } from './slots.mjs'
import { allSuites, packages, ROOT, SHARES, share, withSlow } from './suites.mjs'
import { summary, testsOf, times } from './summary.mjs'

/** Targets of the Makefile that are no suites. */
const OTHER_TARGETS = {
  tools: ['help', 'server', 'setup', 'prepare', 'fix', 'package', 'pin', 'screenshot'],
  'selections of suites': ['test', 'test-all', 'test-share', 'test-rust', 'test-clients', 'quick', 'check-source', 'conformance', 'chaos'],
  // They judge speed, so they need a release build and an idle host.
  benchmarks: ['bench', 'scaling', 'load', 'abuse'],
}

const read = path => readFileSync(`${ROOT}${path}`, 'utf8')
const suites = allSuites(0, false)
/** The Makefile's targets, each with its recipe. */
const recipes = new Map([...read('Makefile').matchAll(/^([a-z-]+):.*\n((?:(?:\t|if|endif).*\n)*)/gm)].map(([, name, text]) => [name, text]))
const names = list => list.flatMap(({ name, only = [''] }) => only.map(test => `${name} ${test}`)).sort()
const isSuite = target => suites.some(({ command }) => command?.[0] === 'make' && command.includes(target))

/**
 * Returns the repository's files whose names match.
 * @param {RegExp} pattern
 * @returns {string[]}
 */
function files(pattern, dir = '') {
  return readdirSync(`${ROOT}${dir}`, { withFileTypes: true }).flatMap(entry => {
    if (/^(\..*|node_modules|target)$/.test(entry.name)) return []
    if (entry.isDirectory()) return files(pattern, `${dir}${entry.name}/`)
    return pattern.test(entry.name) ? [`${dir}${entry.name}`] : []
  })
}

test('every target of the Makefile is a suite in a group, or is listed as something else', () => {
  const others = Object.values(OTHER_TARGETS).flat()
  assert.deepEqual([...recipes.keys()].filter(target => !isSuite(target)).sort(), others.sort())
})

test('every JavaScript and Python test file is run by a suite', () => {
  const commands = suites.flatMap(({ command }) => command ?? [])
  let text = commands.map(word => recipes.get(word) ?? word).join(' ')
  // Follow the scripts that those commands start.
  for (const script of new Set(text.match(/[\w/]*tests\/[\w/]+\/run\.(sh|mjs)/g))) text += read(script)
  const isRun = path => text.includes(path) || text.includes(`'${path.split('/').at(-1)}'`)
  const found = files(/\.test\.[cm]?[jt]s$/)
  assert.ok(found.length > 30)
  assert.deepEqual(found.filter(path => !isRun(path)), [])
  assert.deepEqual(files(/^test_.*\.py$/).filter(path => !/^tests\/py\/test_\w+\.py$/.test(path)), [])
})

test('every Rust test is run by a suite, and every benchmark by a target', () => {
  const targets = packages().flatMap(({ targets }) => targets)
  const makefile = [...recipes.values()].join()
  assert.deepEqual(targets.filter(target => target.doctest), [], 'the runner runs no doctests')
  assert.deepEqual(targets.filter(({ kind, name }) => kind[0] === 'bench' && !makefile.includes(`--bench ${name}`)), [])
  const ignored = files(/\.rs$/).flatMap(path => read(path).match(/^\s*#\[ignore.*/gm) ?? [])
  const isRun = target => isSuite(target) || OTHER_TARGETS.tools.includes(target)
  assert.deepEqual(ignored.filter(line => !isRun(line.match(/make ([a-z-]+)/)?.[1])), [], 'name its make target')
})

test('the shares together contain each slow suite and test once', () => {
  const shares = Array.from({ length: SHARES }, (_, seed) => share(suites, seed))
  assert.deepEqual(names(shares.flat()), names(suites.filter(suite => suite.group === 'slow')))
})

test('every share has the slow tests of the changed files, crates and areas', () => {
  const inEveryShare = (...paths) => {
    const [first, ...others] = Array.from({ length: SHARES }, (_, seed) => names(share(suites, seed, affectedBy(paths, ROOT))))
    return [...new Set(first.filter(name => others.every(it => it.includes(name))).map(name => name.replace(/::.*| (?!\w+::).*/, '')))]
  }
  assert.deepEqual(inEveryShare('README.md'), [])
  assert.deepEqual(inEveryShare('tests/js/migrate.test.mjs', 'tests/it/tabs.rs'), ['js/migrate.test.mjs', 'rust/serverv2/it-slow tabs'])
  const storage = inEveryShare('storage/src/wal.rs')
  for (const name of ['rust/storage/damage', 'rust/serverv2/it-slow powercut', 'test-damage']) assert.ok(storage.includes(name), name)
  assert.ok(!storage.includes('rust/serverv2/it-slow redis'))
  assert.deepEqual(unusedPatterns(files(/./), names(suites.filter(suite => suite.group === 'slow'))), [])
})

test('the list of slow tests cannot name an unknown suite or test', () => {
  assert.throws(() => withSlow(suites, 'js/play.test.mjs no such test'), /no such test/)
  assert.throws(() => withSlow(suites, 'js/gone.test.mjs\r\n'), /js\/gone\.test\.mjs/)
})

test('a JavaScript file runs either its slow tests or the others', async t => {
  const logs = mkdtempSync(`${tmpdir()}/serverv2-runner-`)
  t.after(() => rmSync(logs, { recursive: true }))
  const file = `${logs}/a.mjs`
  writeFileSync(file, "import { test } from 'node:test'; for (const name of ['a (b)', 'a (b) c', 'a b']) test(name, () => {})")
  const suite = { weight: 100, file, command: ['node', '--test-reporter=spec', file], env: { NODE_TEST_CONTEXT: undefined } }
  const outcomes = []
  await execute([{ ...suite, name: 'slow', only: ['a (b)'] }, { ...suite, name: 'fast', skip: ['a (b)'] }], logs, it => outcomes.push(it))
  assert.deepEqual(outcomes.flatMap(testsOf).map(({ name }) => name), ['slow a (b)', 'fast a (b) c', 'fast a b'])
})

test('light suites use the slots beside a heavy one, and never delay the next heavy one', async () => {
  const [slots, running] = [new Slots(6), new Map()]
  for (const [name, weight] of Object.entries({ A: 4, B: 4, a: 2, b: 2, c: 2, d: 2, e: 2 })) {
    slots.take(weight).then(release => running.set(name, release))
  }
  const after = async (...ended) => {
    for (const name of ended) {
      running.get(name)()
      running.delete(name)
    }
    await new Promise(setImmediate)
    return [...running.keys()].sort().join('')
  }
  assert.equal(await after(), 'Aa')
  assert.equal(await after('a'), 'Ab')
  assert.deepEqual([slots.admit(4), slots.admit(2)], [true, false])
  assert.equal(await after(), 'Abc', 'extra slots start no second heavy suite')
  assert.equal(await after('b'), 'Ac', 'an extra slot is not passed on')
  assert.equal(await after('A'), 'Bc')
  slots.take(4).then(release => running.set('C', release))
  assert.equal(await after('B'), 'Cc')
  assert.equal(await after('C'), 'cde')
  slots.take(4).then(release => running.set('D', release))
  slots.take(2).then(release => running.set('f', release))
  assert.equal(await after('c'), 'de')
  assert.equal(await after('d'), 'De')
})

test('a missing program excuses only the tests that need it, and the summary names its package', () => {
  const missing = new Map(Object.entries({ initdb: 'postgresql', haproxy: 'haproxy' }))
  const needs = file => packagesFor(suites.find(it => it.name === `js/${file}.test.mjs`), missing)
  assert.deepEqual(['rules/results-database', 'agent', 'redis-writes'].map(needs), [['postgresql'], ['haproxy'], []])
  const failing = (...panics) => {
    const lines = [...panics.map((_, at) => `test t${at} ... FAILED <0.1s>`), ...panics.map((it, at) => `---- t${at} stdout ----\n${it}`)]
    const output = [...lines, 'failures:', `test result: FAILED. 0 passed; ${panics.length} failed;`].join('\n')
    return withoutMissing({ name: 'it', status: 'FAILED', output }, missing)
  }
  assert.equal(failing('missing program: initdb').status, 'NOT RUN')
  const mixed = failing('a bug', 'missing program: initdb')
  assert.equal(mixed.status, 'FAILED')
  assert.match(summary([mixed], 1, ['postgresql']), /NOT RUN: 1 of the tests in it.*\nInstall .*: postgresql\nFAILED: it t0\n0 passed, 1 failed$/)
})

test('a failed suite stops no other, and the summary ends with the failures', async t => {
  const logs = mkdtempSync(`${tmpdir()}/serverv2-runner-`)
  t.after(() => rmSync(logs, { recursive: true }))
  const suite = (name, ...command) => ({ name, group: 'test', weight: 100, command })
  const libtest = 'echo "test a ... FAILED <0.1s>"; echo "test b ... ok <9.0s>"; exit 101'
  const outcomes = []
  const list = [suite('rust', 'sh', '-c', libtest), suite('absent', `${logs}/absent`), suite('last', 'true')]
  await execute(list, logs, outcome => outcomes.push(outcome))
  const text = summary(outcomes, 1)
  assert.equal(times(outcomes)[0], '    9.0 s  rust b')
  assert.deepEqual(text.split('\n').slice(-3), ['FAILED: rust a', 'FAILED: absent', '2 passed, 2 failed'])
})
