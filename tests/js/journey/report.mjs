// Turns a failed journey into a short script that anyone can replay, and sums up a run.

import { format } from './script.mjs'
import { shrink } from './shrink.mjs'

/**
 * @typedef {object} Journeys one kind of journey, with its cluster
 * @property {string[]} actions
 * @property {string[]} [expected] what must happen in a long run
 * @property {(seed: number) => import('./script.mjs').Step[]} generate
 * @property {(steps: import('./script.mjs').Step[], options?: object) => Promise<import('./travel.mjs').Outcome>} travel
 * @property {() => Promise<void>} stop
 */

/** Every candidate that fails waits this long, so it is shorter than usual. The result is confirmed with the usual. */
const SHRINK_PATIENCE_MS = 3_000

/**
 * @param {Journeys} journeys
 * @param {import('./travel.mjs').Outcome} outcome with a finding
 * @param {number} budgetMs for shrinking
 * @returns {Promise<string>} a script whose comments describe the finding
 */
export async function report(journeys, outcome, budgetMs) {
  const retry = async (steps, patienceMs) => {
    const again = await journeys.travel(steps, { patienceMs, hasFinalCheck: outcome.isPastLastStep })
    return again.finding?.kind === outcome.finding.kind ? again : undefined
  }
  const short = await shrink(outcome.taken, async steps => (await retry(steps, SHRINK_PATIENCE_MS))?.taken, budgetMs)
  const confirmed = short === outcome.taken ? undefined : await retry(short)
  const { finding, taken } = confirmed ?? outcome
  const origin = confirmed ? `Shrunk from ${outcome.taken.length} steps.` : 'Not shrunk.'
  return `# ${finding.message}\n# ${origin}\n${format(taken)}\n`
}

/** Counts each kind of event, with one line per group. @param {string[]} happened @param {string[]} expected */
export function summary(happened, expected) {
  const groups = {}
  for (const event of [...new Set([...expected, ...happened])].sort()) {
    const [group, kind] = event.split(': ')
    groups[group] = [...(groups[group] ?? []), `${kind} (${happened.filter(it => it === event).length})`]
  }
  return Object.entries(groups).map(([group, counts]) => `${group}: ${counts.join(', ')}`)
}
