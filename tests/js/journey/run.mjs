// Runs journeys from the command line. SERVERV2_BIN names the server. Exits with 1 if there is a finding.
//
//   node run.mjs --for 1h [--seed N]   journeys with the seeds N, N + 1, …, until one fails or the time is over
//   node run.mjs --seed N              one journey
//   node run.mjs --replay FILE         a script, with everything that the clients send and receive
//
//   --browsers     people who use /play/ and the npm client, instead of the existing game's clients
//   --correspondence   correspondence players, while days pass; needs a server with failpoints
//   --shrink 5m    time for shrinking a failure; with --replay the default is 0
//   --keep-going   continue after a finding, and shrink only the first of each kind; with --browsers, ignore the others
//   --trace        print what the clients send and receive

import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

import { startCorrespondents } from './correspondents.mjs'
import { startPeople } from './people/journeys.mjs'
import { report } from './report.mjs'
import { parse } from './script.mjs'
import { startClients } from './travel.mjs'

const UNITS = { '': 1_000, s: 1_000, m: 60_000, h: 3_600_000 }

/** @param {string} text such as `90`, `90s`, `10m` or `1h` */
function milliseconds(text) {
  const [, number, unit] = /^(\d+)([smh]?)$/.exec(text) ?? []
  if (number === undefined) throw new Error(`${text} is not a duration such as 90s, 10m or 1h`)
  return Number(number) * UNITS[unit]
}

const started = performance.now()
const elapsed = () => (performance.now() - started) / 1_000

function printTrace(who, what, data) {
  const state = data?.fullBattleState ?? data
  const parts = [data?.type, data?.roomId, data?.data?.roomId, state?.status, data?.data?.status, state?.sequenceId]
  console.log(elapsed().toFixed(3).padStart(8), who.padEnd(5), what, ...parts.filter(part => part !== undefined))
}

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }]
const options = { for: text, seed: text, replay: text, shrink: text, 'keep-going': flag, trace: flag, browsers: flag, correspondence: flag }
const { values } = parseArgs({ options })
const first = values.seed === undefined ? randomInt(1_000_000) : Number(values.seed)
if (!Number.isInteger(first) || first < 0) throw new Error(`the seed must be a natural number, not ${values.seed}`)
const deadline = started + milliseconds(values.for ?? '0')
const shrinkMs = milliseconds(values.shrink ?? (values.replay ? '0' : '5m'))
const source = values.replay && readFileSync(values.replay, 'utf8')
const trace = values.trace || source ? printTrace : undefined

const journeys = await (values.browsers ? startPeople() : values.correspondence ? startCorrespondents() : startClients())
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => journeys.stop().finally(() => process.exit(130)))
const kinds = new Set()
const total = { journeys: 0, steps: 0, battles: 0, findings: 0 }
try {
  do {
    const seed = first + total.journeys
    const name = source ? values.replay : `seed ${seed}`
    const outcome = await journeys.travel(source ? parse(source, journeys.actions) : journeys.generate(seed), { trace, known: kinds }).catch(error => {
      throw new Error(`${name} could not be completed`, { cause: error })
    })
    const { finding, taken, battles } = outcome
    total.journeys += 1
    total.steps += taken.length
    total.battles += battles
    const verdict = finding?.message ?? 'ok'
    console.log(`${elapsed().toFixed(0)} s: ${name}, ${taken.length} steps, ${battles} battles: ${verdict}`)
    if (!finding) continue
    total.findings += 1
    console.log(`\n${await report(journeys, outcome, kinds.has(finding.kind) ? 0 : shrinkMs)}`)
    kinds.add(finding.kind)
  } while (performance.now() < deadline && (total.findings === 0 || values['keep-going']))
} finally {
  await journeys.stop()
}
const counts = Object.entries(total).map(([what, count]) => `${count} ${what}`)
console.log(`${counts.join(', ')} in ${elapsed().toFixed(0)} s`)
process.exitCode = total.findings > 0 ? 1 : 0
