// Decides which tests cannot run because a program is missing.
//
// A JavaScript suite is left out as a whole if its sources use the program. A Rust suite always runs, because few of its
// tests need one, and those name it when they fail.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

import { ROOT } from './suites.mjs'

/** @typedef {import('./execute.mjs').Outcome} Outcome */
/** @typedef {Map<string, string>} Missing The Debian package of each missing program. */

/** The helpers that start a program. Any other use has the program's name in quotes. */
const HELPERS = { chromium: 'startBrowser', initdb: 'startPostgres', 'redis-server': 'startRedis', venv: 'startRelay' }

/** @returns {Missing} */
export function missingPrograms() {
  const list = execFileSync('bash', ['tests/setup/debian.sh', '--list'], { cwd: ROOT, encoding: 'utf8' })
  return new Map(list.split(/\s+/).filter(Boolean).map(it => it.split(':')))
}

/** Returns the text of a module and of those that it imports. @param {string} path @returns {string} */
function sources(path, seen = new Set()) {
  if (seen.has(path) || !existsSync(path)) return ''
  seen.add(path)
  const text = readFileSync(path, 'utf8')
  return text + [...text.matchAll(/ from '(\..*\.mjs)'/g)].map(([, it]) => sources(resolve(dirname(path), it), seen)).join('')
}

/**
 * Returns the packages without which a suite cannot start.
 * @param {import('./suites.mjs').Suite} suite
 * @param {Missing} missing
 * @returns {string[]}
 */
export function packagesFor({ name, command = [] }, missing) {
  const isUsed = program => {
    if (name === 'python') return program === 'venv'
    const use = new RegExp(HELPERS[program] ? `(?<!function )${HELPERS[program]}\\(` : `[([]'${program}',`)
    return command.some(word => word.endsWith('.mjs') && use.test(sources(resolve(ROOT, word))))
  }
  return [...missing.keys()].filter(isUsed).map(program => missing.get(program))
}

/**
 * Marks the Rust tests that failed for lack of a program as not run, and their suite too if no other test failed.
 * @param {Outcome} outcome
 * @param {Missing} missing
 * @returns {Outcome}
 */
export function withoutMissing(outcome, missing) {
  let { output } = outcome
  const packages = []
  for (const section of output.split(/^(?=---- \S+ stdout ----$|failures:$)/m)) {
    const [, test, program] = section.match(/^---- (\S+)[\s\S]*\nmissing program: (\S+)/) ?? []
    if (!missing.has(program)) continue
    packages.push(missing.get(program))
    output = output.replace(section, '').replace(`test ${test} ... FAILED`, `test ${test} ... ignored`)
  }
  if (packages.length === 0) return outcome
  const status = output.includes(` passed; ${packages.length} failed;`) ? 'NOT RUN' : 'FAILED'
  return { ...outcome, status, output, packages: [...new Set(packages)], testsNotRun: packages.length }
}
