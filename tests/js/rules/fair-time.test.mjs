// Players who run out of time together, and players whom no node can admit. Chaos checks the clocks under faults.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import { backend, battle, SECRETS, start } from '../backend.mjs'
import { begin, closeAll, twoPlayers } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { startServer, writeFiles } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { eventually, until } from '../wait.mjs'
import { lettersPack, meet, rest, Writer } from './letters.mjs'

afterEach(closeAll)

/** All players bid at once, and the last seat wins the round. */
const AUCTION = `export default {
  start: players => ({ isDone: players.map(() => false) }),
  choices: ({ isDone }, seat) => (isDone[seat] ? [] : ['bid']),
  choose: ({ isDone }, seat) => void (isDone[seat] = true),
  leave: ({ isDone }, seat) => void (isDone[seat] = true),
  end: ({ isDone }) => isDone.every(Boolean) && { winner: isDone.length - 1 },
  view: () => ({}),
}`

test('players who run out of time together share a place, and nobody wins if none remains', async t => {
  const PACKS_DIR = writeFiles({
    'pack.json': JSON.stringify({ id: 'auction', rules: 'rules.js', seats: { min: 2, max: 4 } }),
    'rules.js': AUCTION,
    'rulesets/any.toml': 'id = "any"\ndefault = true\n[clocks]\nturn = 2\ntimeout = "lose"\n',
  })
  const { node, stop } = await startServer({ ...SECRETS, PACKS_DIR })
  t.after(stop)
  const play = async count => {
    const players = await Promise.all(Array.from({ length: count }, () => Writer.at(node, undefined, { seats: '4' })))
    const roomId = await start(node, players, 'any')
    await Promise.all(players.map(async it => (await it.hears('matchSuccess'), it.ok('ready'))))
    await Promise.all(players.slice(2).map(async it => (await it.hears('TURN_ACTION'), it.choose('bid'))))
    const { result } = await battle(node, roomId, it => it.result)
    return result.isAborted ? 'aborted' : result.seats.map(({ status }, at) => `${result.places[at].place} ${status}`).join(', ')
  }
  assert.deepEqual(await Promise.all([2, 3, 4].map(play)), [
    'aborted',
    '2 timed_out, 2 timed_out, 1 played',
    '3 timed_out, 3 timed_out, 2 played, 1 played',
  ])
})

test("the report of a built-in battle is replayed with its rule set's clocks", async t => {
  const dir = temporary()
  cpSync(new URL('../../../crates/battle/src/arcadia/packs/starter', import.meta.url), dir, { recursive: true })
  const PACKS_DIR = writeFiles({
    'pack.json': readFileSync(`${dir}/pack.json`, 'utf8').replace('"starter"', '"own"'),
    'rulesets/strict.toml': 'id = "strict"\n[clocks]\nturn = 3\ntimeout = "lose"\n',
  }, dir)
  const { node, stop } = await startServer({ ...SECRETS, PACKS_DIR })
  t.after(stop)
  const pair = await twoPlayers([node.url])
  for (const it of pair) it.team = { playerSchema: it.team, ruleSetId: 'strict' }
  const [ann] = await begin(pair)
  await ann.play(1)
  assert.equal((await ann.hears('BATTLE_END')).data.reason, 'total_time_timeout')
  await until('the messages', async () => JSON.stringify(await backend(node, `/battles/${ann.room}/report`)).includes('BATTLE_END'))
})

test('an absent guest without a token keeps their seat and their time while the database is down', async t => {
  const database = await startPostgres()
  t.after(() => database.server.stop())
  const PACKS_DIR = lettersPack({ ruleSets: { short: '[clocks]\nturn = 60\ngrace = 5' } })
  const { node, stop } = await startServer({ ...database.env, PACKS_DIR })
  t.after(stop)
  const query = { playerId: (await rest(node, '/auth/create-guest', { json: {} })).data.playerId, sessionId: 'ann', extended: 'true' }
  const connect = () => Writer.create(node.url, { query, reconnection: false })
  const [ann, bob] = [await connect(), await Writer.at(node)]
  await meet([ann, bob], 'short')
  await database.server.stop()
  ann.close()
  const left = Date.now()
  const clock = async () => (await bob.ok('getAllPlayerTimerStates'))[0]
  await until('a hold', async () => (await clock()).state === 'paused')
  const { remainingTurnTime } = await clock()
  await until('the end of the grace period', () => Date.now() > left + 5500)
  assert.equal((await clock()).remainingTurnTime, remainingTurnTime)
  database.server.launch()
  const back = await eventually('a login', connect)
  await until('a running clock', async () => (await clock()).state === 'running')
  await back.choose('hello')
  await bob.sees('hello')
})
