// What a choice costs on three nodes, in Raft entries, peer messages and syncs.
//
// Background work, retries and elections only ever add to these counts. Each test therefore repeats its load until one
// attempt is within the limits: a slow host needs more attempts, and a regression fails all of them.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

import { begin, closeAll, twoPlayers } from './player.mjs'
import { addLearner, PAGE_AGE_MS, PATIENT, startCluster, UNLIMITED } from './server.mjs'
import { DEADLINE_MS, until } from './wait.mjs'

/** @import { Player } from './player.mjs' */
/** @typedef {Record<'entries' | 'syncs' | 'messages' | 'append' | 'heartbeat' | 'forward', number>} Counts */

const NODES = 3
const FOLLOWERS = NODES - 1
/** @type {Counts} Upper bounds on what timers cause. A slow host does less per second, never more. */
const IDLE_PER_SECOND = { entries: 3, syncs: 15, messages: 212, append: 6, heartbeat: 80, forward: 3 }
const LONE_TURNS = 15
const BURST_PAIRS = 18

let cluster

before(async () => (cluster = await startCluster({ ...PATIENT, ...UNLIMITED, PLAYER_EVENTS_PER_SECOND: '10000' })))
after(() => (closeAll(), cluster?.stop()))

/** Starts a battle between players on neighbouring nodes. @param {number} number @returns {Promise<Player[]>} */
async function startBattle(number) {
  const urls = [0, 1].map(seat => cluster.nodes[(number + seat) % NODES].url)
  const pair = await begin(await twoPlayers(urls, { paced: false }))
  await Promise.all(pair.map(player => player.prompted()))
  return pair
}

/**
 * Plays one turn in each battle. Everybody switches pets, so that no battle ends.
 * @param {Player[]} fighters @param {'together' | 'one by one'} how @returns {Promise<number>} the number of choices
 */
async function playTurn(fighters, how) {
  const offers = await Promise.all(fighters.map(fighter => fighter.ask('getAvailableSelection')))
  const from = fighters.map(fighter => fighter.events.length)
  const acks = []
  for (const [at, fighter] of fighters.entries()) {
    acks.push(fighter.ask('submitPlayerSelection', offers[at].data?.find(({ type }) => type === 'switch-pet')))
    if (how === 'one by one') await acks[at]
  }
  if ((await Promise.all(acks)).some(({ status }) => status !== 'SUCCESS')) throw new Interrupted()
  await Promise.all(fighters.map((fighter, at) => fighter.hears('TURN_ACTION', from[at])))
  return fighters.length
}

/** A choice was rejected, for example during an election. */
class Interrupted extends Error {}

/** Returns the cluster's totals, once every node has applied the same entries. @returns {Promise<Counts>} */
async function totals() {
  for (const started = Date.now(); Date.now() - started < DEADLINE_MS; ) {
    await sleep(PAGE_AGE_MS)
    const pages = await Promise.all(cluster.nodes.map(node => node.metrics()))
    const lines = pages.flatMap(page => page.split('\n'))
    const values = (name, label = '') =>
      lines.filter(line => line.startsWith(`serverv2_${name}{`) && line.includes(label)).map(line => Number(line.split(' ').at(-1)))
    const sum = (name, label) => values(name, label).reduce((a, b) => a + b, 0)
    const applied = values('raft_index', 'upto="applied"')
    if (new Set(applied).size > 1) continue
    const sent = kind => sum('peer_messages_sent_total', `kind="${kind}"`)
    return {
      entries: applied[0],
      syncs: sum('log_sync_duration_seconds_count'),
      messages: sum('peer_messages_sent_total'),
      append: sent('append'),
      heartbeat: sent('heartbeat'),
      forward: sent('forward'),
    }
  }
  throw new Error('the nodes never applied the same entries')
}

/**
 * Repeats a load until its counts per choice are within the limits.
 * @param {import('node:test').TestContext} t @param {number} battles @param {Partial<Counts>} limits
 * @param {(fighters: Player[]) => Promise<number>} load returns its number of choices
 */
async function assertPerChoice(t, battles, limits, load) {
  let fighters
  let last
  const started = Date.now()
  for (let attempt = 1; attempt <= 5 || Date.now() - started < DEADLINE_MS; attempt++) {
    if (!fighters) {
      fighters = []
      for (let number = 0; number < battles; number++) fighters.push(...(await startBattle(number)))
    }
    const since = performance.now()
    const before = await totals()
    const choices = await load(fighters).catch(error => assert.ok(error instanceof Interrupted, error))
    if (!choices) {
      fighters = undefined
      continue
    }
    const after = await totals()
    const seconds = (performance.now() - since - PAGE_AGE_MS) / 1_000
    last = {}
    for (const name of Object.keys(limits)) {
      assert.ok(after[name] > before[name], `the count of ${name} does not grow`)
      last[name] = (after[name] - before[name] - IDLE_PER_SECOND[name] * seconds) / choices
    }
    if (Object.keys(limits).every(name => last[name] <= limits[name])) return t.diagnostic(`attempt ${attempt}: ${JSON.stringify(last)}`)
  }
  assert.fail(`per choice: ${JSON.stringify(last)}; allowed: ${JSON.stringify(limits)}`)
}

test('a lone choice costs one entry, one sync per node and one append per follower', async t => {
  // The margin is for a few retries.
  const entries = 1.1
  const limits = {
    entries,
    syncs: NODES * entries,
    append: FOLLOWERS * entries,
    // Empty appends announce the commit.
    heartbeat: FOLLOWERS * entries,
    forward: entries,
    messages: 10 * entries,
  }
  await assertPerChoice(t, 1, limits, async pair => {
    let choices = 0
    for (let turn = 0; turn < LONE_TURNS; turn++) choices += await playTurn(pair, 'one by one')
    return choices
  })
})

test('a burst of choices shares entries, syncs and peer messages', async t => {
  // Most bursts need far fewer, but how many share an entry depends on scheduling.
  const entries = 0.5
  const limits = { entries, syncs: NODES * entries, append: FOLLOWERS * entries, messages: 12 * entries }
  await assertPerChoice(t, BURST_PAIRS, limits, fighters => playTurn(fighters, 'together'))
})

test('a learner gets few heartbeats, however often the nodes confirm the leader', async t => {
  // The other tests' battles would add entries.
  const { nodes, stop } = await startCluster(PATIENT)
  t.after(stop)
  const learner = await addLearner(nodes)
  const responses = () => until('a response', async () => Number(/^serverv2_peer_messages_sent_total\{.*kind="response".* (\d+)$/m.exec(await learner.metrics())?.[1]))
  // Heartbeats are at least 100 ms apart. The leader's timer and the four nodes' reads would cause 35 per second.
  const perSecondMax = 18
  let perSecond
  for (const started = Date.now(); Date.now() - started < DEADLINE_MS; ) {
    const [since, before] = [performance.now(), await responses()]
    await sleep(2_000)
    perSecond = ((await responses()) - before) / ((performance.now() - since) / 1_000)
    if (perSecond > 0 && perSecond <= perSecondMax) return t.diagnostic(`${perSecond} responses per second`)
  }
  assert.fail(`${perSecond} responses per second`)
})
