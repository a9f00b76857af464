// Players who run out of time together, and players whom no node can admit. Chaos checks the clocks under faults.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import { backend, battle, SECRETS, start } from '../backend.mjs'
import { begin, closeAll, twoPlayers } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { startCluster, startServer, writeFiles } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { eventually, until } from '../wait.mjs'
import { byMail, invite, lettersPack, meet, rest, Writer, writers } from './letters.mjs'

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

/** Here, the first timeout that is played ends the battle against its seat. */
const STRICT_AUCTION = AUCTION.replace(/end: .*/, `timeout: (state, seat) => void (state.late = seat),
  end: ({ isDone, late }) => late >= 0 && { winners: [...isDone.keys()].filter(seat => seat !== late) },`)

/** @param {import('node:test').TestContext} t @param {string} rules @param {string} timeout */
async function idleAuctions(t, rules, timeout) {
  const PACKS_DIR = writeFiles({
    'pack.json': JSON.stringify({ id: 'auction', rules: 'rules.js', seats: { min: 2, max: 4 } }),
    'rules.js': rules,
    'rulesets/any.toml': `id = "any"\ndefault = true\n[clocks]\nturn = 2\ntimeout = "${timeout}"\n`,
  })
  const { node, stop } = await startServer({ ...SECRETS, PACKS_DIR })
  t.after(stop)
  const play = async count => {
    const players = await Promise.all(Array.from({ length: count }, () => Writer.at(node, undefined, { seats: '4' })))
    const roomId = await start(node, players, 'any')
    await Promise.all(players.map(async it => (await it.hears('matchSuccess'), it.ok('ready'))))
    await Promise.all(players.slice(2).map(async it => (await it.hears('TURN_ACTION'), it.choose('bid'))))
    const { result } = await battle(node, roomId, it => it.result)
    assert.deepEqual(result.seats[0].rating, result.seats[1].rating)
    return result.isAborted ? 'aborted' : result.seats.map(({ status }, at) => `${result.places[at].place} ${status}`).join(', ')
  }
  return await Promise.all([2, 3, 4].map(play))
}

test('players who run out of time together share a place, and nobody wins if none remains', async t => {
  assert.deepEqual(await idleAuctions(t, AUCTION, 'lose'), [
    'aborted',
    '2 timed_out, 2 timed_out, 1 played',
    '3 timed_out, 3 timed_out, 2 played, 1 played',
  ])
})

test('the order in which simultaneous timeouts are played decides nothing', async t => {
  const places = (await idleAuctions(t, STRICT_AUCTION, 'choose')).map(it => it.replace(/ [a-z_]+/g, ''))
  assert.deepEqual(places, ['aborted', '2, 2, 1', '3, 3, 1, 1'])
})

test('players whom simultaneous timeouts eliminate share a place', async t => {
  const rules = AUCTION.replace(/end: .*/, `timeout(state, seat) { state.isDone[seat] = true; state.out = [...(state.out ?? []), seat] },
    out: ({ out = [] }, seat) => out.includes(seat),
    end: ({ isDone, out = [] }) => out.length >= Math.min(2, isDone.length - 1) && { places: isDone.map((_, seat) => (out.includes(seat) ? 4 - out.indexOf(seat) : 1)) },`)
  const places = (await idleAuctions(t, rules, 'choose')).map(it => it.replace(/ [a-z_]+/g, ''))
  assert.deepEqual(places, ['aborted', '2, 2, 1', '3, 3, 1, 1'])
})

test('a correspondence player whose node fails in their last minute gets their time back', async t => {
  const { nodes: [one, two], stop } = await startCluster({ PACKS_DIR: lettersPack({ ruleSets: { short: byMail('turn = "50s"') } }) })
  t.after(stop)
  const [ann, bob] = await writers(two, one)
  const roomId = await invite(ann, bob, 'short')
  await ann.open(roomId)
  const { msLeft } = await bob.listed(roomId, it => it.msLeft < 47_000)
  await two.kill()
  await bob.listed(roomId, it => it.msLeft > msLeft)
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

test('a seated player with a token returns within a short grace period while the database is down', async t => {
  const database = await startPostgres()
  t.after(() => database.server.stop())
  const { node, stop } = await startServer({ ...database.env, PACKS_DIR: lettersPack({ ruleSets: { short: '[clocks]\nturn = 60\ngrace = 2' } }) })
  t.after(stop)
  const [ann, bob] = await writers(node, node)
  await meet([ann, bob], 'short')
  await database.server.stop()
  ann.close()
  const back = await Writer.at(node, ann.account, { takeOver: 'true' })
  await back.choose('hello')
  await bob.sees('hello')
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
