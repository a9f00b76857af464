// Three nodes, killed at random and started again; the players hardly notice.

import { after, before, test } from 'node:test'

import { closeAll, fought, match, twoPlayers } from './player.mjs'
import { startCluster } from './server.mjs'

const KILLS = 8
const PAIRS = 2
const MOMENT_MS = [300, 1_200]

let cluster
before(async () => (cluster = await startCluster({ TURN_TIME_LIMIT: '600' })))
after(() => (closeAll(), cluster?.stop()))

/** Numbers in [0, 1) from a seed that is printed: a failure names its plan. */
function random(seed) {
  return () => ((seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0), seed / 2 ** 32)
}

test('battles between players on different nodes go on while nodes are killed at random', async t => {
  const seed = process.env.SEED ? Number(process.env.SEED) : Math.floor(Math.random() * 2 ** 32)
  t.diagnostic(`SEED=${seed}`)
  const next = random(seed)
  const moment = () => new Promise(resolve => setTimeout(resolve, MOMENT_MS[0] + next() * (MOMENT_MS[1] - MOMENT_MS[0])))
  let kills = 0
  let over = false
  // One at a time: two of three must live.
  const killing = (async () => {
    while (!over) {
      await moment()
      const node = cluster.nodes[Math.floor(next() * cluster.nodes.length)]
      await node.kill()
      kills += 1
      await moment()
      await node.start()
    }
  })()
  let battles = 0
  let moves = 0
  const playing = async () => {
    while (kills < KILLS) {
      const pairs = []
      for (let pair = 0; pair < PAIRS; pair += 1) {
        const urls = [0, 1].map(seat => [0, 1, 2].map(step => cluster.nodes[(pair + seat + step) % 3].url))
        pairs.push(await match(await twoPlayers(urls, { resends: true })))
      }
      await Promise.all(pairs.map(fought))
      closeAll()
      battles += PAIRS
      moves += pairs.flat().reduce((sum, player) => sum + player.connections - 1, 0)
    }
  }
  try {
    await Promise.race([playing(), killing])
  } finally {
    over = true
    await killing
  }
  t.diagnostic(`${battles} battles, ${kills} nodes killed, ${moves} times a player went elsewhere`)
})
