// Compares a node's startup time and private memory with little stored data and with 100 times as much. Linux only.
//
//   SERVERV2_BIN=target/release/serverv2 node tests/bench/growth.mjs [guests] [reports]

import { execFileSync } from 'node:child_process'
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { createGuests, devNode, repeat } from '../js/server.mjs'

const [GUESTS, REPORTS] = [process.argv[2] ?? 200_000, process.argv[3] ?? 1_000].map(Number)
const RUNS = 3
const ENV = { RATE_LIMIT_AUTH: '0' }
/** Memory is measured after this time, so that it includes the verification of the records in the background. */
const SETTLE_MS = 15_000

/**
 * Plays whole battles, each of which leaves a report.
 * @param {string} url
 * @param {number} count
 */
async function playBattles(url, count) {
  const { fought, match, twoPlayers } = await import('../js/player.mjs')
  // Pairs join one at a time, so that the two players of a pair are matched.
  let paired = Promise.resolve()
  await repeat(count, 32, async () => {
    paired = paired.then(() => twoPlayers([url])).then(match)
    const pair = await paired
    await fought(pair)
    for (const player of pair) player.close()
  })
}

/**
 * Starts a node on a copy of a data directory. Every run is therefore the first start after the data was written.
 * @param {string} dir
 * @param {number} settleMs
 * @returns {Promise<{ms: number, mib: number}>}
 */
async function measure(dir, settleMs) {
  const copy = `${dir}-copy`
  await cp(dir, copy, { recursive: true, filter: path => !path.endsWith('.sock') })
  execFileSync('sync', ['--file-system', copy])
  const before = performance.now()
  const node = await devNode(ENV, copy).start()
  const ms = performance.now() - before
  await sleep(settleMs)
  const kib = Number((await readFile(`/proc/${node.pid}/status`, 'utf8')).match(/RssAnon:\s*(\d+)/)[1])
  await node.stop('SIGKILL')
  await rm(copy, { recursive: true })
  return { ms, mib: kib / 1024 }
}

const root = await mkdtemp(join(tmpdir(), 'serverv2-growth-'))
try {
  console.log('| Stopped by | Guests | Reports | Ready after | Ratio | Private memory |\n|---|---|---|---|---|---|')
  for (const signal of ['SIGTERM', 'SIGKILL']) {
    let baseline
    for (const divisor of [100, 1]) {
      const dir = join(root, `${signal}-${divisor}`)
      const [guests, reports] = [GUESTS, REPORTS].map(count => Math.ceil(count / divisor))
      const node = await devNode(ENV, dir).start()
      await createGuests(node.url, guests, 64)
      if (reports > 0) await playBattles(node.url, reports)
      await node.stop(signal)
      const runs = []
      for (let run = 0; run < RUNS; run++) runs.push(await measure(dir, run === 0 ? SETTLE_MS : 0))
      const ms = runs.map(run => run.ms).sort((a, b) => a - b)[Math.floor(RUNS / 2)]
      baseline ??= ms
      const cells = [guests, reports, `${ms.toFixed(0)} ms`, (ms / baseline).toFixed(1), `${runs[0].mib.toFixed(0)} MiB`]
      console.log(`| ${signal} | ${cells.join(' | ')} |`)
    }
  }
} finally {
  await rm(root, { recursive: true, force: true })
}
