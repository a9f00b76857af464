// `make alerts`: a real Prometheus scrapes real nodes while each alert's cause is produced.
//
// Usage: SERVERV2_BIN=… node run.mjs [SCENARIO or ALERT]… JOBS scenarios run at once.

import assert from 'node:assert/strict'

import { load } from 'js-yaml'

import { Cluster } from './cluster.mjs'
import { readWatchFile } from './prometheus.mjs'
import { SCENARIOS } from './scenarios.mjs'

/** @param {string} message */
function refuse(message) {
  console.error(message)
  process.exit(2)
}

/**
 * Returns whether the scenario passed.
 * @param {import('./scenarios.mjs').Scenario} scenario
 */
async function passes({ name, fires, mayFire = [], run }) {
  const [cluster, start] = [new Cluster(), Date.now()]
  const report = result => console.log(`${result} ${name} (${Math.round((Date.now() - start) / 1_000)} s)`)
  try {
    await run(cluster)
    await cluster.prometheus.isQuiet()
    const fired = (await cluster.prometheus.fired()).filter(alert => !mayFire.includes(alert))
    assert.deepEqual(fired, [...fires].sort(), `the alerts that fired: ${fired.join(', ')}`)
    report('ok    ')
    return true
  } catch (error) {
    report('FAILED')
    console.log(error.stack)
    for (const { id, tail } of cluster.nodes) console.log(`--- end of the output of node ${id}\n${tail}`)
    return false
  } finally {
    await cluster.close()
  }
}

if (!process.env.SERVERV2_BIN) refuse('set SERVERV2_BIN to the server binary')
for (const { alert } of load(await readWatchFile('alerts.yml')).groups.flatMap(group => group.rules)) {
  if (!SCENARIOS.some(({ fires }) => fires.includes(alert))) refuse(`${alert} has no scenario: add one to tests/js/alerts/faults.mjs`)
}
const words = process.argv.slice(2)
const matches = ({ name, fires }, word) => name === word || fires.includes(word)
for (const word of words) {
  if (!SCENARIOS.some(it => matches(it, word))) refuse(`${word} is neither an alert nor one of: ${SCENARIOS.map(it => it.name).join(', ')}`)
}
const jobs = Number(process.env.JOBS || 4)
if (!Number.isInteger(jobs) || jobs < 1) refuse('JOBS must be a positive integer')
// Exiting ends the child processes.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))

const waiting = SCENARIOS.filter(it => words.length === 0 || words.some(word => matches(it, word)))
const [total, failed] = [waiting.length, []]
const work = async () => {
  for (let next = waiting.shift(); next; next = waiting.shift()) if (!(await passes(next))) failed.push(next.name)
}
await Promise.all(Array.from({ length: jobs }, work))
console.log(`${total - failed.length} of ${total} scenarios passed${failed.length > 0 ? `; failed: ${failed.join(' ')}` : ''}`)
process.exit(failed.length > 0 ? 1 : 0)
