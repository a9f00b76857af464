// Runs journeys from the command line. SERVERV2_BIN names the server. Exits with 1 if there is a finding.
//
//   node run.mjs --for 1h [--seed N]   journeys with the seeds N, N + 1, …, until one fails or the time is over
//   node run.mjs --seed N              one journey of each kind
//   node run.mjs --replay FILE         a script, with everything that the clients send and receive
//
//   --tables       only tables of two to eight on the npm client; by default they get the first half of the time
//   --clients      only the existing game's clients, which get the second half
//   --browsers     people who use /play/ and the npm client
//   --correspondence   tables that play by correspondence, while days pass; needs a server with failpoints
//   --shrink 5m    time for shrinking a failure; with --replay the default is 0
//   --keep-going   continue after a finding, and shrink only the first of each kind; with --browsers, ignore the others
//   --trace        print what the clients send and receive

import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

import { ACTIONS } from './actions.mjs'
import { startPeople } from './people/journeys.mjs'
import { report, summary } from './report.mjs'
import { parse } from './script.mjs'
import { startTables } from './tables/journeys.mjs'
import { startClients } from './travel.mjs'

/** After this many journeys, a kind of start that has never happened is a finding. */
const LONG_RUN = 50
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
const options = { for: text, seed: text, replay: text, shrink: text, 'keep-going': flag, trace: flag, tables: flag, clients: flag, browsers: flag, correspondence: flag }
const { values } = parseArgs({ options })
const first = values.seed === undefined ? randomInt(1_000_000) : Number(values.seed)
if (!Number.isInteger(first) || first < 0) throw new Error(`the seed must be a natural number, not ${values.seed}`)
const durationMs = milliseconds(values.for ?? '0')
const shrinkMs = milliseconds(values.shrink ?? (values.replay ? '0' : '5m'))
const source = values.replay && readFileSync(values.replay, 'utf8')
const trace = values.trace || source ? printTrace : undefined

/** Returns the functions that start the selected kinds of journey. A script's actions show which of the default two it is. */
function selection() {
  if (values.browsers) return [startPeople]
  if (values.correspondence || values.tables) return [() => startTables(values.correspondence)]
  if (values.clients || (source && parse(source).every(([action]) => action in ACTIONS || action === 'finish'))) return [startClients]
  return source ? [startTables] : [startTables, startClients]
}

const kinds = new Set()
const total = { journeys: 0, steps: 0, battles: 0, findings: 0 }
const goesOn = () => total.findings === 0 || values['keep-going']

/** @param {import('./report.mjs').Journeys} journeys @param {number} deadline */
async function run(journeys, deadline) {
  const [happened, { expected = [] }] = [[], journeys]
  let seed = first
  do {
    const name = source ? values.replay : `seed ${seed}`
    const outcome = await journeys.travel(source ? parse(source, journeys.actions) : journeys.generate(seed), { trace, known: kinds }).catch(error => {
      throw new Error(`${name} could not be completed`, { cause: error })
    })
    const { finding, taken, battles } = outcome
    seed += 1
    happened.push(...(outcome.happened ?? []))
    total.journeys += 1
    total.steps += taken.length
    total.battles += battles
    const verdict = finding?.message ?? 'ok'
    console.log(`${elapsed().toFixed(0)} s: ${name}, ${taken.length} steps, ${battles} battles: ${verdict}`)
    if (!finding) continue
    total.findings += 1
    console.log(`\n${await report(journeys, outcome, kinds.has(finding.kind) ? 0 : shrinkMs)}`)
    kinds.add(finding.kind)
  } while (performance.now() < deadline && goesOn())
  for (const line of summary(happened, expected)) console.log(line)
  for (const event of expected.filter(it => seed - first >= LONG_RUN && !happened.includes(it))) {
    total.findings += 1
    console.log(`never happened: ${event}`)
  }
}

let current
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => Promise.resolve(current?.stop()).finally(() => process.exit(130)))
const starts = selection()
for (const [at, start] of starts.entries()) {
  if (!goesOn()) break
  current = await start()
  await run(current, started + (durationMs * (at + 1)) / starts.length).finally(current.stop)
}
const counts = Object.entries(total).map(([what, count]) => `${count} ${what}`)
console.log(`${counts.join(', ')} in ${elapsed().toFixed(0)} s`)
process.exitCode = total.findings > 0 ? 1 : 0
