// Compares the CPU time of two builds, as the two followers of one cluster. Both get the same entries and as many players
// at the same time, so a change in the host's speed affects both alike. The leader's work is not compared.
//
//   make bench AGAINST=path/to/serverv2
//   SERVERV2_BIN=… node tests/bench/followers.mjs OTHER_BUILD [EXAMPLE | PACK_DIRECTORY]

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'

import { temporary } from '../js/programs.mjs'
import { clusterNodes } from '../js/server.mjs'
import { game, Load } from './moves.mjs'

const [other, name = 'builtin'] = process.argv.slice(2)
/** The builds swap places after each round. */
const ROUNDS = 4
const [WARM_UP_MS, MEASURE_MS] = [3_000, 14_000]
/** Only the first node starts an election during a round. */
const NEVER_LEADS = { RAFT_ELECTION_MIN_MS: '8000', RAFT_ELECTION_MAX_MS: '9000' }

/** Returns this build's CPU time divided by the other's. @param {number} own The index of this build's follower. */
async function round(own) {
  const { rate, env } = await game(name)
  const nodes = await clusterNodes(env)
  for (const [at, node] of nodes.entries()) {
    // Nodes that share an executable share its pages in the CPU's caches, which skews the ratio by 9 %.
    node.command[0] = join(temporary(), 'serverv2')
    copyFileSync(at === 0 || at === own ? process.env.SERVERV2_BIN : other, node.command[0])
    if (at > 0) Object.assign(node.env, NEVER_LEADS)
  }
  let load
  try {
    await Promise.all(nodes.map(node => node.start()))
    if ((await nodes[0].leader()) !== 1) throw new Error('node 1 is not the leader')
    load = await Load.connect(nodes)
    const { cpu } = await load.measure(nodes, rate, WARM_UP_MS, MEASURE_MS)
    return cpu[own].all / cpu[3 - own].all
  } finally {
    await load?.stop()
    await Promise.all(nodes.map(node => node.kill()))
  }
}

const ratios = []
for (let at = 0; at < ROUNDS; at++) ratios.push(await round(1 + (at % 2)))
const mean = ratios.reduce((a, b) => a * b) ** (1 / ROUNDS)
console.log(`${name}: this build uses ${mean.toFixed(3)} times the other's CPU time (rounds: ${ratios.map(it => it.toFixed(3)).join(', ')})`)
