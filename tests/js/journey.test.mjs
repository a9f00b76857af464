// A few fixed journeys of random players and an operator, with each engine. `make journey` runs more of them.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { generate } from './journey/generate.mjs'
import { report } from './journey/report.mjs'
import { format, parse } from './journey/script.mjs'
import { shrink } from './journey/shrink.mjs'
import { startTables } from './journey/tables/journeys.mjs'
import { startClients } from './journey/travel.mjs'

/** Between them they contain every kind of action, and none waits out the grace period after an outage. */
const SEEDS = [4, 523, 1294]
/** Between them they make all that is expected happen, and kill a node during a move. */
const TABLE_SEEDS = [60, 71, 72, 97]
const SHRINK_MS = 60_000
const skip = !process.env.SERVERV2_BIN && Boolean(process.env.SERVERV2_URL) && 'needs SERVERV2_BIN, because it stops and starts nodes'

let journeys
before(async () => {
  if (!skip) journeys = await startClients()
})
after(() => journeys?.stop())

for (const seed of SEEDS) {
  test(`journey ${seed} keeps all invariants`, { skip }, async () => {
    const outcome = await journeys.travel(generate(seed))
    if (outcome.finding) assert.fail(await report(journeys, outcome, SHRINK_MS))
    assert.ok(outcome.battles > 0, 'the journey has a battle')
  })
}

test('a player who is erased before the start loses as one who leaves', { skip }, async () => {
  const { finding, battles } = await journeys.travel(parse('queue cy; queue lou; erase lou'))
  assert.deepEqual([finding, battles], [undefined, 1])
})

test('tables start in every way, with two to eight seats in both replication modes and several games', { skip }, async t => {
  const [tables, happened] = [await startTables(), []]
  t.after(tables.stop)
  for (const seed of TABLE_SEEDS) {
    const outcome = await tables.travel(tables.generate(seed))
    if (outcome.finding) assert.fail(await report(tables, outcome, SHRINK_MS))
    happened.push(...outcome.happened)
  }
  assert.deepEqual(tables.expected.filter(it => !happened.includes(it)), [])
})

test('a spectator who opens an ended battle of their own gets its result', { skip }, async t => {
  const tables = await startTables()
  t.after(tables.stop)
  const script = ['invite bob 2 5', 'accept fay bob', 'resign bob', 'assign days 5 rated eve dee', 'watch fay eve', 'review fay']
  const { finding, battles } = await tables.travel(parse(script.join('\n')))
  assert.deepEqual([finding, battles], [undefined, 2])
})

test('a block declines the rematch that a third player has offered', { skip }, async t => {
  const tables = await startTables()
  t.after(tables.stop)
  const script = ['assign live 5 rated gus ann bob', 'win gus', 'again gus', 'host ann live 5', 'enter bob ann']
  const { finding, battles } = await tables.travel(parse(script.join('\n')))
  assert.deepEqual([finding, battles], [undefined, 1])
})

test('a seed determines a script, which survives being printed', () => {
  assert.deepEqual(parse(`# a comment\n${format(generate(1))}`), generate(1))
  assert.notDeepEqual(generate(1), generate(3))
})

test('shrinking keeps only the steps that a failure needs', async () => {
  const needed = parse('queue ann2; drop ann2; back ann2')
  const steps = generate(1).flatMap((step, at) => [step, ...needed.filter((_, place) => at === 5 * place)])
  const fails = async candidate => (needed.every(step => candidate.includes(step)) ? candidate : undefined)
  assert.deepEqual(await shrink(steps, fails, SHRINK_MS), needed)
})
