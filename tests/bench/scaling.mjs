// Puts the same load on 3, 6 and 12 nodes (three voters, the rest learners), and prints the busiest node's CPU time,
// including that of its rules processes. `docs/scaling.md` explains the results.
//
//   make scaling
//   SERVERV2_BIN=… node tests/bench/scaling.mjs [builtin] [showdown] [NODES…]

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { open } from '../js/player.mjs'
import { temporary } from '../js/programs.mjs'
import { bundle } from '../js/rules/bundles.mjs'
import { addLearner, createGuest, startCluster } from '../js/server.mjs'
import { teamOf } from '../js/teams.mjs'
import { DEADLINE_MS, within } from '../js/wait.mjs'

/**
 * @typedef {import('../js/server.mjs').Node} Node
 * @typedef {{ battles: number, turns: number, turnMs: number, join: (id: string, seat: number) => object }} Game
 * @typedef {{ id: string, url: string, socket: import('socket.io-client').Socket }} Player
 * @typedef {{ total: number[], idle: number[], leader: number, choices: number, seconds: number }} Result
 */

/** @type {Record<string, Game>} The loads fit two cores, and the numbers of battles divide evenly among the nodes. */
const GAMES = {
  builtin: { battles: 120, turns: 12, turnMs: 600, join: (id, seat) => teamOf(seat, id) },
  showdown: { battles: 36, turns: 8, turnMs: 2_400, join: id => ({ id, team: null }) },
}
const SIZES = [3, 6, 12]
const VOTERS = 3
/** How many times the load of 3 nodes 12 nodes should carry, with Showdown. */
const WANTED = 3
const IDLE_MS = 3_000
const POLL_MS = 500
/** Kernel clock ticks per second in CPU accounting. */
const TICKS_PER_SECOND = 100

const get = async url => (await fetch(url)).json()

/** Returns the CPU seconds of each node and its descendants, living or not. @param {Node[]} nodes */
function cpuSeconds(nodes) {
  const processes = readdirSync('/proc').filter(name => /^\d+$/.test(name)).flatMap(pid => {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ').map(Number)
      return { pid: Number(pid), parent: fields[1], ticks: fields[11] + fields[12] + fields[13] + fields[14] }
    } catch {
      // It has exited since it was listed.
      return []
    }
  })
  const ticks = ({ pid, ticks: own }) => processes.filter(it => it.parent === pid).reduce((sum, child) => sum + ticks(child), own)
  return nodes.map(({ pid }) => ticks(processes.find(it => it.pid === pid)) / TICKS_PER_SECOND)
}

/** @param {Node[]} nodes @param {() => Promise<unknown>} work */
async function measure(nodes, work) {
  const [before, started] = [cpuSeconds(nodes), performance.now()]
  await work()
  return { cpu: cpuSeconds(nodes).map((after, at) => after - before[at]), seconds: (performance.now() - started) / 1_000 }
}

/** @param {Player} player @param {string} name */
const next = ({ socket }, name) => new Promise(resolve => socket.once(name, resolve))
/** @param {Player} player @param {...unknown} event */
const ask = ({ socket }, ...event) => socket.timeout(DEADLINE_MS).emitWithAck(...event)

/**
 * Connects the players of each battle. Every node gets as many, and opponents share a node no more often than by chance.
 * @param {Node[]} nodes @param {number} battles @returns {Promise<Player[][]>}
 */
function connect(nodes, battles) {
  const player = async number => {
    const { url } = nodes[number % nodes.length]
    const id = (await createGuest(url)).playerId
    const socket = open(url, { playerId: id, sessionId: `js-${id}` })
    await within('connection', next({ socket }, 'connect'))
    return { id, url, socket }
  }
  const pair = (_, at) => Promise.all([at, at + 1 + Math.floor(at / nodes.length)].map(player))
  return Promise.all(Array.from({ length: battles }, pair))
}

/** Plays a matched battle, surrenders and waits for the report. @param {Player[]} pair @param {Game} game */
async function play(pair, { turns, turnMs }) {
  let isOver = false
  let choices = 0
  const closed = next(pair[0], 'roomClosed').then(() => (isOver = true))
  const begun = pair.map(player => next(player, 'battleEvent'))
  await Promise.all([...pair.map(player => ask(player, 'ready')), within('start', Promise.all(begun), DEADLINE_MS)])
  for (let turn = 0; turn < turns && !isOver; turn++) {
    const paused = sleep(turnMs)
    const offers = await Promise.all(pair.map(player => ask(player, 'getAvailableSelection')))
    for (const [seat, player] of pair.entries()) {
      const choice = offers[seat].data?.find(({ type }) => type !== 'surrender')
      if (choice && (await ask(player, 'submitPlayerSelection', choice)).status === 'SUCCESS') choices++
    }
    await paused
  }
  if (!isOver) await ask(pair[0], 'submitPlayerSelection', { type: 'surrender', player: pair[0].id })
  await within('end of the battle', closed, DEADLINE_MS)
  await reported(pair[0])
  return choices
}

/** Waits until the player's battle has a complete report. @param {Player} player */
async function reported({ id, url }) {
  for (const started = Date.now(); Date.now() - started < DEADLINE_MS; ) {
    await sleep(POLL_MS)
    const [battle] = (await get(`${url}/api/v1/players/${id}/battles`)).data ?? []
    const report = battle && (await get(`${url}/api/v1/battles/${battle.id}`))
    if (report?.ended_at && report.metadata.battleMessages !== 'pending') return
  }
  throw new Error(`no complete report within ${DEADLINE_MS} ms`)
}

/** Matches the pairs, evenly spread over one turn, and plays. Returns the number of choices. @param {Player[][]} pairs @param {Game} game */
async function playAll(pairs, game) {
  const battles = []
  for (const pair of pairs) {
    const paused = sleep(game.turnMs / pairs.length)
    const matched = Promise.all(pair.map(player => next(player, 'matchSuccess')))
    for (const [seat, player] of pair.entries()) {
      const ack = await ask(player, 'joinMatchmaking', game.join(player.id, seat))
      assert.equal(ack.status, 'SUCCESS', JSON.stringify(ack))
    }
    battles.push(within('match', matched).then(() => play(pair, game)))
    await paused
  }
  return (await Promise.all(battles)).reduce((a, b) => a + b)
}

/** @param {string} name @param {number} size @returns {Promise<Result>} */
async function run(name, size) {
  const game = GAMES[name]
  const packs = temporary()
  if (name !== 'builtin') await bundle(name, join(packs, name))
  const cluster = await startCluster(name === 'builtin' ? {} : { PACKS_DIR: packs })
  const nodes = cluster.nodes
  const pairs = []
  try {
    if (name !== 'builtin') await nodes[0].cli('cluster', 'activate-pack', name)
    while (nodes.length < size) await addLearner(nodes)
    // Every node loads the rules before the measurement.
    pairs.push(...(await connect(nodes, size)))
    await playAll(pairs, { ...game, turns: 1, turnMs: 0 })
    for (const { socket } of pairs.splice(0).flat()) socket.close()

    pairs.push(...(await connect(nodes, game.battles)))
    const idle = await measure(nodes, () => sleep(IDLE_MS))
    let choices
    const { cpu, seconds } = await measure(nodes, async () => (choices = await playAll(pairs, game)))
    const leader = (await get(`${nodes[0].url}/cluster/status`)).raft.leader - 1
    return { total: cpu, idle: idle.cpu.map(used => (used * seconds) / idle.seconds), leader, choices, seconds }
  } finally {
    for (const { socket } of pairs.flat()) socket.close()
    await cluster.stop()
  }
}

/** @param {(string | number)[]} cells */
const print = cells => console.log(cells.map(cell => String(cell).padStart(10)).join(''))

const selected = process.argv.slice(2)
const [names, sizes] = [selected.filter(it => it in GAMES), selected.map(Number).filter(it => it >= VOTERS)]
assert.equal(names.length + sizes.length, selected.length, `arguments: ${Object.keys(GAMES).join(', ')}, or numbers of nodes from ${VOTERS}`)

console.log('CPU time per choice, ms. "carries" is the first row\'s busiest node divided by this row\'s.')
console.log('"net" columns exclude what the same nodes use while idle.')
for (const name of names.length > 0 ? names : Object.keys(GAMES)) {
  console.log(`\n${name}`)
  print(['nodes', 'choices', 'seconds', 'busiest', 'leader', 'mean', 'carries', 'net', 'net carr.'])
  let first
  for (const size of sizes.length > 0 ? sizes : SIZES) {
    const { total, idle, leader, choices, seconds } = await run(name, size)
    const perChoice = used => (used * 1_000) / choices
    const busiest = perChoice(Math.max(...total))
    const net = perChoice(Math.max(...total.map((used, at) => used - idle[at])))
    const mean = perChoice(total.reduce((a, b) => a + b) / size)
    first ??= { size, busiest, net }
    const carries = first.busiest / busiest
    const figures = [seconds, busiest, perChoice(total[leader]), mean, carries, net, first.net / net]
    print([size, choices, ...figures.map(figure => figure.toFixed(2))])
    if (name === 'showdown' && first.size === 3 && size === 12) {
      console.log(`12 nodes carry ${carries.toFixed(2)} times what 3 do; wanted ≥ ${WANTED}: ${carries >= WANTED ? 'met' : 'NOT MET'}`)
    }
  }
}
