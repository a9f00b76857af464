// Plays the same JavaScript rules on ServerV2 and on the durable servers that a studio would write by hand, one after the
// other. Servers and clients share the host, so keep it quiet.
//
//   make bench
//   SERVERV2_BIN=… node tests/bench/rivals.mjs [one | three | one-nodejs | workerd | postgres | light | large]… [--seconds=8]

import { parseArgs } from 'node:util'

import { within } from '../js/wait.mjs'
import { GAMES } from './rivals/games.mjs'
import { measure } from './rivals/measure.mjs'
import { OURS, RIVALS } from './rivals/servers.mjs'
import { fixed, range, table } from './scaling/figures.mjs'

/** @typedef {{ game: string, name: string } & Record<keyof typeof LOADS, import('./rivals/measure.mjs').Measurement>} Result */

const BATTLES = 256
/** Moves per second. */
const LOADS = { steady: 200, saturated: Infinity }
const SERVERS = { ...OURS, ...RIVALS }

const { values, positionals } = parseArgs({ options: { seconds: { type: 'string', default: '8' } }, allowPositionals: true })
const unknown = positionals.find(it => !Object.hasOwn({ ...GAMES, ...SERVERS }, it))
if (unknown) throw new Error(`"${unknown}" is no server and no game`)

/** Returns the entries that the command line names, or else all. @template T @param {Record<string, T>} all */
function selected(all) {
  const named = Object.entries(all).filter(([name]) => positionals.includes(name))
  return named.length > 0 ? named : Object.entries(all)
}

/** @type {Result[]} */
const results = []
const row = table('Per move', ['game', 'server    ', 'load     ', 'moves/s', 'CPU ms', 'p50 ms', 'p99 ms', 'switches', 'entries'])
for (const [game, rules] of selected(GAMES)) {
  for (const [name, start] of selected(SERVERS)) {
    const [server, battles, result] = [await start(rules), [], { game, name }]
    for (const number of range(BATTLES)) {
      battles.push(await server.battle(number))
      await within('the start of a battle', battles[number].turn.promise)
    }
    for (const [load, offered] of Object.entries(LOADS)) {
      const { rate, cpuMs, p50, p99, switches, entries } = (result[load] = await measure(server, battles, offered, Number(values.seconds)))
      row(game, name, load, ...fixed(0, rate), ...fixed(2, cpuMs), ...fixed(1, p50, p99, switches), ...fixed(2, entries))
    }
    for (const battle of battles) battle.close()
    await server.stop()
    results.push(result)
  }
}

const ratios = table('\nRatios to the better rival', ['game', 'server    ', 'moves/s, saturated', 'CPU, saturated', 'CPU, steady'])
for (const own of results.filter(it => it.name in OURS)) {
  const rivals = results.filter(it => it.game === own.game && it.name in RIVALS)
  const ratio = (best, load, figure) => own[load][figure] / best(...rivals.map(it => it[load][figure]))
  if (rivals.length === 0) continue
  ratios(own.game, own.name, ...fixed(2, ratio(Math.max, 'saturated', 'rate'), ratio(Math.min, 'saturated', 'cpuMs'), ratio(Math.min, 'steady', 'cpuMs')))
}
