// Reads the output of libtest, Node's test runner and Python's unittest, and summarises a run.

/** @typedef {import('./execute.mjs').Outcome} Outcome */

const SLOWEST = 20
const EXCERPT_LINES = 120

/**
 * Returns the tests in a suite's output. A suite that names none counts as one test.
 * @param {Outcome} outcome
 * @returns {{ name: string, failed: boolean, seconds: number }[]}
 */
export function testsOf({ name, status, seconds, output }) {
  const all = pattern => [...output.matchAll(pattern)]
  const test = (title, failed, time) => ({ name: `${name} ${title}`, failed, seconds: Number(time) })
  const groups = new Set(all(/^ *▶ (.*)$/gm).map(([, title]) => title))
  // Node lists the failed tests again at the end.
  const [node] = output.split('✖ failing tests:')
  const tests = [
    ...all(/^test (\S+).* \.\.\. (ok|FAILED) <([\d.]+)s>$/gm).map(([, title, result, s]) => test(title, result !== 'ok', s)),
    ...[...node.matchAll(/^ *([✔✖]) (.*) \(([\d.]+)ms\)$/gm)]
      .filter(([, , title]) => !groups.has(title))
      .map(([, mark, title, ms]) => test(title, mark === '✖', ms / 1_000)),
    ...all(/^(test_\w+) \(.*\)(?:\n.*)? \.\.\. (ok|FAIL|ERROR)$/gm).map(([, title, result]) => test(title, result !== 'ok', 0)),
  ]
  const failed = status === 'FAILED'
  const isExplained = failed ? tests.some(test => test.failed) : tests.length > 0 || status === 'NOT RUN'
  return isExplained ? tests : [...tests, { name, failed, seconds }]
}

/**
 * Returns the lines that explain a failure. Long server logs may follow them.
 * @param {string} output
 */
function excerpt(output) {
  const lines = output.split('\n')
  const isCause = line => /panicked at|^ *not ok|^ *✖|Error\b|^error|^FAIL/.test(line)
  const causes = lines.filter((_, at) => lines.slice(Math.max(0, at - 6), at + 1).some(isCause))
  const shown = [...causes.slice(0, EXCERPT_LINES), '…', ...lines.slice(-20)]
  return shown.map(line => `  ${line.slice(0, 300)}`).join('\n')
}

/**
 * Returns a line for each test, with its time, the slowest first.
 * @param {Outcome[]} outcomes
 */
export function times(outcomes) {
  const tests = outcomes.filter(({ name }) => !name.startsWith('compile')).flatMap(testsOf)
  return tests.sort((a, b) => b.seconds - a.seconds).map(({ name, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${name}`)
}

/**
 * Returns the text that ends a run: the causes of failures and their list, or else the slowest tests.
 * @param {Outcome[]} outcomes
 * @param {number} seconds
 * @param {string[]} [missing] All missing packages. A test names only the first one that it lacks.
 */
export function summary(outcomes, seconds, missing = []) {
  const problems = outcomes.filter(({ status }) => status !== 'passed')
  const tests = outcomes.flatMap(testsOf)
  const failed = tests.filter(test => test.failed)
  const notices = outcomes.flatMap(({ name, output }) => (output.match(/^.*NOT RUN.*$/gm) ?? []).map(line => `${name}: ${line}`))
  const notRun = ({ name, packages = ['root'], testsNotRun }) =>
    `NOT RUN: ${testsNotRun ? `${testsNotRun} of the tests in ` : ''}${name}, for lack of ${packages.join(', ')}`
  const toInstall = outcomes.some(it => it.packages) && missing.join(' ')
  return [
    ...problems.filter(({ status }) => status === 'FAILED').map(({ name, status, output, log }) => `\n=== ${name} ${status}${log ? `; see ${log}` : ''}\n${excerpt(output)}`),
    // A log that is cut to its end must still show the causes.
    ...(problems.length > 0 ? [] : ['\n=== slowest tests', ...times(outcomes).slice(0, SLOWEST)]),
    `\n=== ${outcomes.length - problems.length} of ${outcomes.length} suites passed in ${Math.round(seconds)} s`,
    ...notices,
    ...problems.filter(({ status, packages }) => status === 'NOT RUN' || packages).map(notRun),
    ...(toInstall ? [`Install these Debian packages, or their equivalents: ${toInstall}`] : []),
    ...failed.map(({ name }) => `FAILED: ${name}`),
    `${tests.length - failed.length} passed, ${failed.length} failed`,
  ].join('\n')
}
