// Runs a group of test suites and prints one summary. The Makefile calls it.
//
// Usage: SERVERV2_BIN=… node main.mjs test|share|test+share|all LOG_DIRECTORY [SUITE]…
// A SUITE is the beginning of a name. SEED chooses the share, and seeds the randomised suites. A share also has the
// slow tests that the changes since the commit BASE affect.

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'

import { affectedBy } from './changes.mjs'
import { execute } from './execute.mjs'
import { missingPrograms, packagesFor, withoutMissing } from './missing.mjs'
import { allSuites, ROOT, SHARES, share } from './suites.mjs'
import { summary, times } from './summary.mjs'

/** @param {string} message */
function refuse(message) {
  console.error(message)
  process.exit(2)
}

const [selection, logs, ...wanted] = process.argv.slice(2)
const hasShare = ['share', 'test+share'].includes(selection)
const seed = Number(process.env.SEED || Math.floor(Math.random() * 1e6))
if (!Number.isSafeInteger(seed) || seed < 0) refuse(`SEED must be a whole number, and is "${process.env.SEED}"`)
// The suites must not inherit the variables and job server of the calling make.
for (const name of ['MAKEFLAGS', 'MFLAGS', 'MAKELEVEL', ...(hasShare ? ['SEED', 'SHARE'] : [])]) delete process.env[name]

/** @returns {string[]} */
function changedPaths() {
  const [base = '', options] = [process.env.BASE, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }]
  try {
    return execFileSync('bash', ['tests/setup/changed.sh', base], options).split('\n').filter(Boolean)
  } catch {
    return refuse(`BASE must name a commit of this repository, and is "${base}"`)
  }
}

const changed = hasShare ? changedPaths() : []
const all = allSuites(seed, hasShare)
const [usual, slow] = [all.filter(suite => suite.group === 'test'), share(all, seed, affectedBy(changed, ROOT))]
const group = { test: usual, share: slow, 'test+share': [...slow, ...usual], all }[selection]
if (!group || !logs) refuse('usage: main.mjs test|share|test+share|all LOG_DIRECTORY [SUITE]…')
const unknown = wanted.filter(start => !group.some(({ name }) => name.startsWith(start)))
if (unknown.length > 0) refuse(`no suite begins with ${unknown.join(' or ')}. The suites are:\n${group.map(({ name }) => name).join('\n')}`)
const suites = group.filter(({ name }) => wanted.length === 0 || wanted.some(start => name.startsWith(start)))

console.log(`=== running ${suites.length} suites; their output is in ${logs}`)
if (hasShare) {
  console.log(`=== share ${(seed % SHARES) + 1} of ${SHARES}, from SEED=${seed}, and what ${changed.length} changed paths affect. Left to \`make test-all\`:`)
  for (const { name, only } of all.filter(suite => suite.group !== 'test')) {
    const chosen = suites.find(suite => suite.name === name)
    const left = only ? only.filter(test => !chosen?.only.includes(test)).map(test => ` ${test}`) : chosen ? [] : ['']
    for (const test of left) console.log(`  ${name}${test}`)
  }
}

mkdirSync(logs, { recursive: true })
const outcomes = []
const report = outcome => {
  outcomes.push(outcome)
  console.log(`${outcome.status.padEnd(7)} ${outcome.seconds.toFixed(0).padStart(4)} s  ${outcome.name}`)
}
const [missing, runnable] = [missingPrograms(), []]
for (const suite of suites) {
  const packages = packagesFor(suite, missing)
  if (packages.length > 0) report({ name: suite.name, status: 'NOT RUN', seconds: 0, output: '', packages })
  else runnable.push(suite)
}
await execute(runnable, logs, outcome => report(withoutMissing(outcome, missing)))
writeFileSync(`${logs}/times.txt`, times(outcomes).map(line => `${line}\n`).join(''))
console.log(summary(outcomes, process.uptime(), [...missing.values()]))
// `make test-all` promises every check. CI may lack root, but no program.
const isAcceptable = ({ status, packages }) =>
  status === 'passed' || (status === 'NOT RUN' && selection !== 'all' && !(packages && process.env.CI))
process.exitCode = outcomes.every(isAcceptable) ? 0 : 1
