// Measures what assets cost: memory and bytes per deployment, memory per download, opening a battle of an old version,
// and an upload to distant nodes. Linux only.
//
//   SERVERV2_BIN=target/release/serverv2 node tests/bench/assets.mjs

import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { closeAll } from '../js/player.mjs'
import { temporary } from '../js/programs.mjs'
import { deploy, MIB, privateMib, stalledDownloads, withAssets } from '../js/rules/assets.mjs'
import { invite, lettersPack, STEADY, unloaded, Writer, writers } from '../js/rules/letters.mjs'
import { clusterNodes, memberSettings, Node } from '../js/server.mjs'
import { delayPeers } from './delay.mjs'

const [VERSIONS, OLD_VERSIONS, ROUND_TRIP_MS] = [20, 5, 200]
const DOWNLOADS = [60, 240]
/** Unused rules are unloaded after 10 s. */
const SETTLE_MS = 12_000

/** @param {string} what @param {string} result */
const row = (what, result) => console.log(`| ${what} | ${result} |`)

/** Returns 24 MiB of new assets: 8 MiB of music, and 16 pictures. */
const art = () => ({
  'art/music.mp3': randomBytes(8 * MIB),
  ...Object.fromEntries(Array.from({ length: 16 }, (_, at) => [`art/${at}.png`, randomBytes(MIB)])),
})

/** Starts a single node with rules that have no look. */
function start() {
  const { JWT_SECRET, RATE_LIMIT_AUTH } = memberSettings(1, '', [])
  const settings = { JWT_SECRET, RATE_LIMIT_AUTH, BIND_HOST: '127.0.0.1', PLAY_PAGE: 'true', PACKS_DIR: lettersPack({ version: 0 }) }
  return new Node(['run', '--port', '0', '--data-dir', temporary()], settings).start()
}

/** Returns the private memory of a node and its interpreters. @param {Node} node */
function memory({ pid }) {
  const children = readdirSync(`/proc/${pid}/task`).flatMap(task => orElse([], () => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g)))
  // A child shares the node's memory until it has become an interpreter.
  const interpreters = children.filter(child => orElse('', () => readFileSync(`/proc/${child}/cmdline`, 'utf8')).includes('rules-runner'))
  return [pid, ...interpreters].reduce((sum, it) => sum + orElse(0, () => privateMib(it)), 0)
}

/** Reads something about a thread or process that may have ended. @template T @param {T} otherwise @param {() => T} read */
function orElse(otherwise, read) {
  try {
    return read() ?? otherwise
  } catch {
    return otherwise
  }
}

/** Returns the most memory that `work` added to one of the nodes, and what is left later. @param {Node[]} nodes @param {() => Promise<unknown>} work */
async function added(nodes, work, settleMs = SETTLE_MS) {
  // A node's memory still grows just after its start.
  await sleep(2_000)
  const before = nodes.map(memory)
  const now = () => Math.max(...nodes.map((node, at) => memory(node) - before[at]))
  let peak = 0
  const sampler = setInterval(() => (peak = Math.max(peak, now())), 50)
  await work()
  await sleep(settleMs)
  clearInterval(sampler)
  return `${peak.toFixed(0)} MiB at most, ${now().toFixed(0)} MiB in the end`
}

async function deployments() {
  const node = await start()
  const [dir, deployed] = [node.env.PACKS_DIR, []]
  const grown = await added([node], async () => {
    for (let version = 1; version <= VERSIONS; version++) {
      withAssets(version === 1 ? art() : {}, lettersPack({ version, dir }))
      deployed.push(await deploy(node))
    }
  })
  row(`${VERSIONS} deployments with the same 24 MiB of assets`, grown)
  row(`uploaded by the first and by the last`, `${deployed[0].uploaded} and ${deployed.at(-1).uploaded} bytes`)
  for (const count of DOWNLOADS) {
    // A restart returns the memory that the downloads could otherwise reuse.
    await node.terminate()
    await node.start()
    let sockets
    const download = async () => (sockets = await stalledDownloads(node, `/web/packs/${deployed.at(-2).digest}/assets/music.mp3`, count))
    row(`${count} stalled downloads of 8 MiB`, await added([node], download, 8_000))
    for (const socket of sockets) socket.destroy()
  }
  await node.kill()
}

/** Returns the median time to open a battle whose version is not loaded. @param {Record<string, Buffer>} files */
async function openOld(files) {
  const node = await start()
  const [pair, rooms, times] = [await writers(node, node), [], []]
  for (let version = 1; version <= OLD_VERSIONS + 1; version++) {
    withAssets({ 'art/dot.png': '.', ...files }, lettersPack({ version, dir: node.env.PACKS_DIR }))
    await deploy(node)
    rooms.push(await invite(...pair))
  }
  for (const player of pair) player.close()
  for (const roomId of rooms) await unloaded(node, roomId)
  await node.terminate()
  await node.start()
  const player = await Writer.at(node, pair[0].account)
  for (const roomId of rooms.slice(0, -1)) {
    const began = performance.now()
    await player.open(roomId)
    times.push(performance.now() - began)
  }
  closeAll()
  await node.kill()
  return times.toSorted((a, b) => a - b)[OLD_VERSIONS >> 1].toFixed(0)
}

async function distant() {
  const nodes = await clusterNodes({ ...STEADY, PACKS_DIR: lettersPack() })
  const proxies = await delayPeers(nodes, ROUND_TRIP_MS)
  await Promise.all(nodes.map(node => node.start()))
  const leader = await nodes[0].leader()
  const times = []
  const grown = await added(nodes, async () => {
    for (const node of [nodes[leader - 1], nodes[leader % nodes.length]]) {
      withAssets(art(), node.env.PACKS_DIR)
      const began = performance.now()
      await deploy(node)
      times.push(((performance.now() - began) / 1000).toFixed(1))
    }
  })
  row(`24 MiB at a round trip of ${ROUND_TRIP_MS} ms, on the leader and on a follower`, `${times.join(' and ')} s; ${grown}`)
  await Promise.all(nodes.map(node => node.kill()))
  for (const proxy of proxies) proxy.close()
}

console.log('| Measurement | Result |\n|---|---|')
await deployments()
const { 'art/0.png': _, ...large } = art()
row('opening a battle of an old version, with 1 byte and with 23 MiB of assets', `${await openOld({})} and ${await openOld(large)} ms`)
await distant()
