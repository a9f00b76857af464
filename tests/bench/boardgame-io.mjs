// Compares this server with boardgame.io's own, one after the other, with the same stock clients and games. CPU time
// includes the rules processes and PostgreSQL, which syncs as this server does. `brief` only shows that it runs.
//
//   SERVERV2_BIN=… node tests/bench/boardgame-io.mjs [brief]

import { setTimeout as sleep } from 'node:timers/promises'

import { Site, synced } from '../js/boardgame/site.mjs'
import { temporary } from '../js/programs.mjs'
import { installOthers } from '../js/rules/boardgame-io/projects.mjs'
import { startCluster, startServer } from '../js/server.mjs'
import { startPostgres } from '../js/services.mjs'
import { within } from '../js/wait.mjs'
import { cpu, PAIRS } from './moves.mjs'

/** @typedef {{ urls: string[], processes: { pid: number }[], stop: () => Promise<unknown> }} Server */

const IS_BRIEF = process.argv.includes('brief')
const [RATE, WARM_UP_MS, MEASURE_MS] = IS_BRIEF ? [20, 300, 1_500] : [150, 20_000, 30_000]
/** The early cost is that of the first 40 moves of many matches, and the late one of as many moves around `LATE`. */
const [LATE, LONG_MATCHES, ROUNDS, EARLY_MOVES] = IS_BRIEF ? [60, 2, 1, 40] : [2_000, 8, 6, 40]
const TABLES = IS_BRIEF ? 3 : PAIRS
const ROWS = 6

const site = await Site.create(50, { FourInARow: './four.js', Count: './games.js' })
const inQuickJs = await site.settings()
const settings = { ...(await site.settings('--engine', `node-${Number.parseInt(process.versions.node, 10)}`)), NODEJS_PATHS: process.execPath }

/** @param {Record<string, string>} env @returns {Promise<Server>} */
const single = env => startServer(env).then(({ url, node, stop }) => ({ urls: [url], processes: [node], stop }))

/** @param {string[]} store @param {import('../js/programs.mjs').Program[]} others @returns {Promise<Server>} */
async function original(store, others = []) {
  const server = await site.startOriginal(...store)
  return { urls: [server.url], processes: [server, ...others], stop: () => Promise.all([server, ...others].map(it => it.stop())) }
}

/** @type {Record<string, () => Promise<Server>>} */
const SERVERS = {
  'one node': () => single(settings),
  'one, in QuickJS': () => single(inQuickJs),
  'three nodes': () => startCluster(settings).then(({ nodes, stop }) => ({ urls: nodes.map(it => it.url), processes: nodes, stop })),
  FlatFile: () => original([temporary()]),
  async 'bgio-postgres'() {
    const { server, env } = await startPostgres({ isEmpty: true, syncs: true })
    return await original([env.DATABASE_URL, (await installOthers())('bgio-postgres')], [server])
  },
  'in memory': () => original([]),
}

/** Creates a match through the lobby. Its players are on different nodes, if there are several. @param {Server} server @param {string} name @param {number} at */
async function startMatch({ urls }, name, at) {
  const players = []
  for (const seat of await site.seats(urls[at % urls.length], name)) {
    players.push(await synced(site.client(urls[at++ % urls.length], name, seat, { transports: ['websocket'] })))
  }
  const confirmed = players.map(player => player.getState()._stateID)
  let heard = () => {}
  for (const [seat, player] of players.entries()) player.transport.socket.on('update', (_, state) => ((confirmed[seat] = state._stateID), heard()))
  return {
    state: () => players[0].getState(),
    /** Resolves when the server has sent the move to both. @param {string} move @param {number} value */
    play(move, value) {
      const { ctx, _stateID } = players[0].getState()
      players[ctx.currentPlayer].moves[move](value)
      return within('answer to a move', new Promise(resolve => (heard = () => confirmed.every(id => id > _stateID) && resolve())))
    },
    close: () => site.stop(players),
  }
}

/** @param {Server} server */
const cpuMs = server => cpu(server.processes).reduce((sum, { all }) => sum + all, 0)

/** Plays whole matches, with their starts, and returns the CPU time per move. @param {Server} server @param {number} rate */
async function atRate(server, rate) {
  let [moves, isStopped] = [0, false]
  const intervalMs = (1_000 * TABLES) / rate
  const playing = Promise.all(Array.from({ length: TABLES }, async (_, at) => {
    let [due, draw] = [performance.now() + (intervalMs * at) / TABLES, at]
    while (!isStopped) {
      const match = await startMatch(server, 'four-in-a-row', at)
      while (!isStopped && !match.state().ctx.gameover) {
        if (due > performance.now()) await sleep(due - performance.now())
        const { columns } = match.state().G
        const open = [...columns.keys()].filter(column => columns[column].length < ROWS)
        ;[due, draw] = [due + intervalMs, (75 * draw + 74) % 65_537]
        await match.play('drop', open[draw % open.length])
        moves += 1
      }
      match.close()
    }
  }))
  await Promise.race([playing, sleep(WARM_UP_MS)])
  const [before, movesBefore] = [cpuMs(server), moves]
  await Promise.race([playing, sleep(MEASURE_MS)])
  const [ms, count] = [cpuMs(server) - before, moves - movesBefore]
  isStopped = true
  await playing
  if (rate < Infinity && count < (0.9 * rate * MEASURE_MS) / 1_000) console.error(`only ${count} moves: the host is saturated`)
  return ms / count
}

/** Returns the CPU time of late moves, divided by that of early ones. @param {Server} server */
async function growth(server) {
  const start = () => Promise.all(Array.from({ length: LONG_MATCHES }, (_, at) => startMatch(server, 'count', at)))
  async function cost(matches, moves) {
    const before = cpuMs(server)
    await Promise.all(matches.map(async match => {
      for (let move = 0; move < moves; move++) await match.play('add', 1)
    }))
    return cpuMs(server) - before
  }
  // The long matches come first, so that the early moves find the server as warm.
  const [long, measured] = [await start(), ROUNDS * EARLY_MOVES]
  await cost(long, LATE - measured / 2)
  const late = await cost(long, measured)
  let early = 0
  for (let round = 0; round < ROUNDS; round++) early += await cost(await start(), EARLY_MOVES)
  return late / early
}

const results = {}
for (const [name, start] of Object.entries(SERVERS)) {
  const server = await start()
  try {
    results[name] = { paced: await atRate(server, RATE), saturated: 1_000 / (await atRate(server, Infinity)), growth: await growth(server) }
  } finally {
    site.stop()
    await server.stop()
  }
}

const better = Math.max(results.FlatFile.saturated, results['bgio-postgres'].saturated)
const ROWS_OF_TABLE = {
  [`CPU per move at ${RATE} moves per second, ms`]: it => it.paced.toFixed(2),
  'the same, against `FlatFile`': it => (it.paced / results.FlatFile.paced).toFixed(2),
  'moves per CPU second when saturated': it => it.saturated.toFixed(0),
  'the same, against the better of `FlatFile` and `bgio-postgres`': it => (it.saturated / better).toFixed(2),
  [`CPU per move at move ${LATE.toLocaleString('en')} of a match, against move ${EARLY_MOVES / 2}`]: it => it.growth.toFixed(2),
}
console.log(`| | ${Object.keys(results).join(' | ')} |\n|---|${'---|'.repeat(Object.keys(results).length)}`)
for (const [name, cell] of Object.entries(ROWS_OF_TABLE)) console.log(`| ${name} | ${Object.values(results).map(cell).join(' | ')} |`)
