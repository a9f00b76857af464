// Compares an empty node with one that stores many idle correspondence battles. Linux only.
//
//   SERVERV2_BIN=target/release/serverv2 node tests/bench/idle.mjs [battles]

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'

import { closeAll } from '../js/player.mjs'
import { temporary } from '../js/programs.mjs'
import { chessPack } from '../js/rules/bundles.mjs'
import { invite, lettersPack, meet, writers } from '../js/rules/letters.mjs'
import { devNode, repeat, UNLIMITED } from '../js/server.mjs'

const { Chess } = createRequire(new URL('../js/', import.meta.url))('chess.js')

const BATTLES = Number(process.argv[2] ?? 200_000)
const [BATTLES_PER_PAIR, CHESS_BATTLES, CHESS_MOVES, STARTS, LIVE_MOVES] = [100, 100, 80, 5, 1_500]
/** A new battle stays in memory for 10 s, so filling is paced. */
const LOADED_MAX = 4_000
const ENV = { ...UNLIMITED, RATE_LIMIT_AUTH: '0', PLAYER_EVENTS_PER_SECOND: '0', LOG_LEVEL: 'warn' }
/** Memory is measured after this time, so that it includes the verification of the records in the background. */
const SETTLE_MS = 15_000
/** Time between the last battle becoming idle and the kill. Until the next snapshot, a start would load it again. */
const QUIET_MS = 10_000

/** @typedef {import('../js/server.mjs').Node} Node */

/** @param {number[]} values @param {number} share */
const percentile = (values, share) => values.toSorted((a, b) => a - b)[Math.ceil(share * values.length) - 1]

/** @param {Node} node */
function cpuMs({ pid }) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13).map(Number)
  return 10 * (user + system)
}

/** Waits until at most this many battles are in memory. @param {Node} node */
async function settle({ url }, most = 0) {
  const loaded = async () => Number(/capacity_used\{.*resource="rooms"\} (\d+)/.exec(await (await fetch(`${url}/metrics`)).text())[1])
  while ((await loaded()) > most) await sleep(100)
}

/** Starts a node on a copy of a killed node's directory. @param {Node} node @param {string} pack */
async function startCopy({ dir }, pack) {
  const copy = temporary()
  await cp(dir, copy, { recursive: true, filter: path => !path.endsWith('.sock') })
  execFileSync('sync', ['--file-system', copy])
  return await devNode({ ...ENV, PACKS_DIR: pack }, copy).start()
}

/** Fills a node with idle battles and kills it. Returns a restarted copy and its figures. @param {number} battles */
async function prepare(battles) {
  const pack = lettersPack()
  const filled = await devNode({ ...ENV, PACKS_DIR: pack }).start()
  await repeat(Math.ceil(battles / BATTLES_PER_PAIR), 12, async () => {
    await settle(filled, LOADED_MAX)
    const pair = await writers(filled, filled)
    for (let count = 0; count < BATTLES_PER_PAIR; count++) await invite(...pair)
    for (const player of pair) player.close()
  })
  await settle(filled)
  await sleep(QUIET_MS)
  await filled.kill()
  const starts = []
  for (;;) {
    const node = await startCopy(filled, pack)
    if (starts.push(cpuMs(node)) < STARTS) {
      await node.kill()
      continue
    }
    await sleep(SETTLE_MS)
    const mib = Number(readFileSync(`/proc/${node.pid}/status`, 'utf8').match(/RssAnon:\s*(\d+)/)[1]) / 1024
    return { node, battles, mib, startMs: percentile(starts, 0.5), moves: [], pair: [] }
  }
}

/** Returns the moves of a game of chess that has not ended. */
function chessMoves() {
  for (;;) {
    const chess = new Chess()
    const moves = []
    while (moves.length < CHESS_MOVES && !chess.isGameOver()) {
      const all = chess.moves()
      const { from, to, promotion } = chess.move(all[Math.floor(Math.random() * all.length)])
      moves.push({ from, to, promotion })
    }
    if (!chess.isGameOver()) return moves
  }
}

/** Opens a battle, and waits for its state. @param {import('../js/rules/letters.mjs').Writer} player @param {string} roomId */
async function open(player, roomId) {
  const state = new Promise(resolve => player.socket.once('battleReconnect', resolve))
  await Promise.all([state, player.ok('openBattle', { roomId })])
}

/** Returns the times for opening idle battles of chess. @param {Node} stopped */
async function openChess(stopped) {
  const node = await startCopy(stopped, await chessPack())
  const [pair, moves, rooms] = [await writers(node, node), chessMoves(), []]
  while (rooms.length < CHESS_BATTLES) {
    rooms.push(await invite(...pair, 'correspondence'))
    for (const player of pair) await open(player, rooms.at(-1))
    for (const [at, move] of moves.entries()) await pair[at % 2].choose(move)
  }
  for (const player of pair) await player.ok('closeBattle')
  await settle(node)
  const times = []
  for (const roomId of rooms) {
    const start = performance.now()
    await open(pair[0], roomId)
    times.push(performance.now() - start)
  }
  await node.kill()
  return times
}

const sides = [await prepare(0), await prepare(BATTLES)]
// The two nodes get their moves in turns, so that a change in the host's speed affects both alike.
for (let move = 0; move < LIVE_MOVES; move++) {
  for (const side of sides) {
    if (move % 50 === 0) {
      side.pair = await writers(side.node, side.node)
      await meet(side.pair)
    }
    const start = performance.now()
    await side.pair[move % 2].choose(move % 50 === 49 ? 'win' : 'pass')
    side.moves.push(performance.now() - start)
  }
}
closeAll()
for (const { node } of sides) await node.kill()

console.log('| Idle battles | Private memory, MiB | CPU time until ready, ms | Live move to ack, p50 / p99, ms | Opening chess, p50 / p99, ms |')
console.log('|---|---|---|---|---|')
for (const { node, battles, mib, startMs, moves } of sides) {
  const spread = (/** @type {number[]} */ times) => [0.5, 0.99].map(share => percentile(times, share).toFixed(1)).join(' / ')
  console.log(`| ${battles} | ${mib.toFixed(0)} | ${startMs} | ${spread(moves)} | ${spread(await openChess(node))} |`)
}
closeAll()
