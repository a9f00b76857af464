// Compares any project's game on both servers. DIR is a pack that `serverv2 rules new` has written.
//
//   SERVERV2_BIN=… node tests/js/rules/boardgame-io/differential/main.mjs DIR [--seats 2] [--seed 1] [--steps 200]

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'

import { compare } from './compare.mjs'

const number = fallback => ({ type: 'string', default: String(fallback) })
const { values, positionals } = parseArgs({ allowPositionals: true, options: { seats: number(2), seed: number(1), steps: number(200) } })
const [seats, seed, steps] = [values.seats, values.seed, values.steps].map(Number)
if (positionals.length !== 1 || ![seats, seed, steps].every(it => Number.isInteger(it) && it > 0)) {
  console.error('pass one directory, and whole numbers from 1 for --seats, --seed and --steps')
  process.exit(2)
}
process.env.NODE_ENV = 'production'
// Games print a lot, and boardgame.io reports every refusal.
const { log, error } = console
console.log = () => {}
console.error = text => String(text).startsWith('cannot build') && error(text)
const counts = await compare(resolve(positionals[0]), { seats, seed, steps, deadlineMs: 15_000 })
if (!Object.keys(counts).some(kind => kind.startsWith('moves.'))) {
  error('the game accepted no move: pass `enumerate` to toRules(), or try more steps')
  process.exit(1)
}
log('no difference:', JSON.stringify(counts))
