// Compares a node with little stored data and one with 100 times as much, after kill -9 under load. Linux only.
//
//   SERVERV2_BIN=target/release/serverv2 node tests/bench/growth.mjs [guests …]

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

import { ruleSets } from '../../web/client/client.js'
import { Client, closeClients } from '../js/npm-client.mjs'
import { remove, temporary } from '../js/programs.mjs'
import { devNode, repeat } from '../js/server.mjs'

const SIZES = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [2_000, 200_000]
const [GUESTS_PER_BATTLE, GUESTS_PER_RENEWAL] = [200, 4]
/** The node is killed this many times, at even intervals during the last fifth of the guests. */
const CRASHES = 5
const ENV = { RATE_LIMIT_AUTH: '0' }
/** Memory is measured after this time, so that it includes the verification of the records in the background. */
const SETTLE_MS = 15_000
/** With a state machine above 2 MiB, every snapshot starts during a batch, and none can be measured. */
const BATCHES_MAX = 12
const agent = new Agent({ keepAlive: true })

/**
 * Sends a request for tokens. `fetch` would take more CPU time than the server.
 * @param {string} url
 * @param {string} route
 * @param {object} body
 */
async function post(url, route, body) {
  const options = { agent, method: 'POST', headers: { 'content-type': 'application/json' } }
  const answer = await new Promise((resolve, reject) => {
    request(`${url}/api/v1/auth/${route}`, options, resolve).on('error', reject).end(JSON.stringify(body))
  }).then(json)
  assert.ok(answer.success, JSON.stringify(answer))
  return answer.data
}

/** Creates guests with tokens, as the npm client does. @param {string} url @param {number} count */
async function createGuests(url, count) {
  let created = 0
  await repeat(count, 128, async () => {
    const { auth } = await post(url, 'create-guest', { token: true })
    if (++created % GUESTS_PER_RENEWAL === 0) await post(url, 'refresh', { refreshToken: auth.refreshToken })
  })
}

/** Plays short rated battles with the npm client. Each leaves a report. @param {string} url @param {number} count */
async function playBattles(url, count) {
  const [{ id: ruleSetId }] = await ruleSets(url)
  for (let left = count; left > 0; left -= 25) {
    const players = await Promise.all(Array.from({ length: 2 * Math.min(left, 25) }, () => Client.create(url)))
    await Promise.all(players.flatMap(player => [player.next('choose'), player.join(player.team, { ruleSetId })]))
    const firstSeats = players.filter(({ state, playerId }) => state.players[0].id === playerId)
    await Promise.all([...players.map(player => player.next('end')), ...firstSeats.map(player => player.surrender())])
    closeClients()
  }
}

/** Returns the CPU time of a process's threads with this name, in milliseconds. @param {number} pid @param {string} name */
function threadsMs(pid, name) {
  const read = (task, file) => readFileSync(`/proc/${pid}/task/${task}/${file}`, 'utf8')
  const nanoseconds = readdirSync(`/proc/${pid}/task`).map(task => {
    try {
      return read(task, 'comm').trim() === name ? Number.parseInt(read(task, 'schedstat'), 10) : 0
    } catch {
      return 0 // The thread has exited.
    }
  })
  return nanoseconds.reduce((sum, time) => sum + time) / 1e6
}

/** Returns the consensus threads' CPU time around the next snapshot of an idle node. @param {import('../js/server.mjs').Node} node */
async function snapshotMs(node) {
  // One batch may get its snapshot at once. The snapshot of the next follows a few seconds later.
  for (let batch = 0; batch < BATCHES_MAX; batch++) {
    await createGuests(node.url, 400)
    node.log = ''
    const samples = []
    while (!node.log.includes('saved a snapshot') && samples.length < 200) {
      samples.push(threadsMs(node.pid, 'raft'))
      await sleep(50)
    }
    const took = node.lines('saved a snapshot')[0]?.match(/\bms\W+(\d+)/)?.[1]
    const before = samples.at(-2 - Math.ceil(Number(took) / 50))
    if (!took || before === undefined) continue
    await sleep(50)
    return threadsMs(node.pid, 'raft') - before
  }
  return Number.NaN
}

/**
 * Starts a node on a copy of a data directory, and returns its CPU time until it is ready.
 * @param {string} dir
 * @param {boolean} isLast Whether to measure its memory and a snapshot too.
 */
async function measure(dir, isLast) {
  const copy = temporary()
  await cp(dir, copy, { recursive: true, filter: path => !path.endsWith('.sock') })
  execFileSync('sync', ['--file-system', copy])
  const node = await devNode(ENV, copy).start()
  const [user, system] = readFileSync(`/proc/${node.pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13).map(Number)
  const result = { readyMs: 10 * (user + system), mib: 0, snapshotMs: 0 }
  if (isLast) {
    await sleep(SETTLE_MS)
    result.mib = Number(readFileSync(`/proc/${node.pid}/status`, 'utf8').match(/RssAnon:\s*(\d+)/)[1]) / 1024
    result.snapshotMs = await snapshotMs(node)
  }
  await node.kill()
  remove(copy)
  return result
}

console.log('| Guests | Battles | CPU time until ready, ms: median (range) | Ratio | Private memory, MiB | Consensus per snapshot, ms |')
console.log('|---|---|---|---|---|---|')
let baseline
for (const guests of SIZES) {
  const [node, runs] = [await devNode(ENV).start(), []]
  const [battles, step] = [Math.ceil(guests / GUESTS_PER_BATTLE), Math.ceil(guests / 5 / CRASHES)]
  await playBattles(node.url, battles)
  await createGuests(node.url, guests - CRASHES * step)
  for (let crash = 1; crash <= CRASHES; crash++) {
    await createGuests(node.url, step)
    await node.kill()
    runs.push(await measure(node.dir, crash === CRASHES))
    if (crash < CRASHES) await node.start()
  }
  remove(node.dir)
  const times = runs.map(run => run.readyMs).sort((a, b) => a - b)
  const [median, last] = [times[Math.floor(CRASHES / 2)], runs.at(-1)]
  baseline ??= median
  const cells = [`${median} (${times[0]} to ${times.at(-1)})`, (median / baseline).toFixed(1), last.mib.toFixed(0), last.snapshotMs.toFixed(1)]
  console.log(`| ${guests} | ${battles} | ${cells.join(' | ')} |`)
}
agent.destroy()
