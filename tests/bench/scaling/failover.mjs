// Kills one of three nodes, and measures the time until the next move of each battle that it owned is acknowledged.

import { PATIENT, repeat } from '../../js/server.mjs'
import { atRandom, Battle } from './battles.mjs'
import { metric, withClusters } from './clusters.mjs'
import { fixed, percentile, range, table } from './figures.mjs'
import { loopsFor, pilePack } from './pile.mjs'

/** @typedef {import('./clusters.mjs').Node} Node */

/** Battles have this many different lengths, so that their checkpoints differ in age. */
const LENGTHS = 6
const MOVES_IN_FLIGHT = 4
/** The most rooms that `room list` shows. */
const ROWS_MAX = 200

/** Starts the battles, and returns each with its owner. @param {Node[]} nodes @param {Node[][]} places */
async function start(nodes, places) {
  /** @type {Map<Battle, Node>} */
  const owners = new Map()
  while (owners.size < places.length) {
    const battles = await Battle.startAll(places.slice(owners.size, owners.size + ROWS_MAX))
    const { rooms } = await battles.at(-1).mover.node.operate('room', 'list', '--limit', ROWS_MAX)
    for (const battle of battles) owners.set(battle, nodes[rooms.find(it => it.roomId === battle.roomId).home - 1])
  }
  return owners
}

/** @param {Node} owner @param {Map<Battle, Node>} owners @param {number} moves The least that a battle has before the kill. */
async function measure(owner, owners, moves) {
  const battles = [...owners.keys()]
  const owned = battles.filter(it => owners.get(it) === owner)
  // With an uneven load, battles would move away before the kill.
  const left = [...battles]
  await repeat(battles.length, MOVES_IN_FLIGHT, async () => {
    const battle = left.pop()
    for (const _ of range(moves + (owned.includes(battle) ? owned.indexOf(battle) : left.length) % LENGTHS)) await battle.move()
  })
  if ((await metric([owner], 'home_rooms')) !== owned.length) throw new Error('battles changed their owner before the kill')
  // All clients share one thread, so the reconnects of other battles' players would delay those that are measured.
  const bystanders = battles.filter(it => !owned.includes(it)).flatMap(it => it.players).filter(it => it.node === owner)
  for (const player of bystanders) player.socket.once('disconnect', () => player.close())
  const killedAt = performance.now()
  owner.signal('SIGKILL')
  return await Promise.all(owned.map(async battle => {
    const hasStayed = battle.mover.node !== owner
    await battle.choose()
    return { hasStayed, seconds: (performance.now() - killedAt) / 1_000 }
  }))
}

/** @param {import('./options.mjs').Options} options */
export async function failover({ modes = ['save', 'state'], seats = [2, 8], battles = 100, moves = 8, step = 8, kill = 'follower' }) {
  const loops = await loopsFor(step)
  const row = table(`Seconds from kill -9 of an owner (a ${kill}) to the ack of the next move, with steps of ${step} ms`, [
    'Mode', 'Seats', 'Battles', 'First', 'p50', 'p99', 'p99 of players on other nodes',
  ])
  for (const mode of modes) {
    // The timers that detect a lost node keep their defaults.
    const env = { TURN_TIME_LIMIT: PATIENT.TURN_TIME_LIMIT, PACKS_DIR: pilePack(mode, loops) }
    for (const count of seats) {
      const waits = await withClusters([{ env }], async ([nodes]) => {
        const owners = await start(nodes, atRandom(nodes, count, battles))
        const leader = await nodes[0].leader()
        return await measure(nodes[kill === 'leader' ? leader - 1 : leader % nodes.length], owners, moves)
      })
      const [all, stayed] = [waits, waits.filter(it => it.hasStayed)].map(some => some.map(it => it.seconds))
      row(mode, count, all.length, ...fixed(2, Math.min(...all), percentile(all, 50), percentile(all, 99), percentile(stayed, 99)))
    }
  }
}
