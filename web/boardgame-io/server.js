// `node server.js FILE… --out DIR`: the builder behind `serverv2 dev FILE` and `serverv2 deploy FILE`.
//
// It prints one line of JSON once it has built the packs. With --watch, it builds them again on every save, until its
// input ends.

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'

import { buildServers } from './matches.js'

const POLL_MS = 300

/** @param {string} names @param {object} option */
const flags = (names, option) => Object.fromEntries(names.split(' ').map(name => [name, option]))
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: /** @type {any} */ ({
    ...flags('out site keep match-ids engine port api-port', { type: 'string' }),
    ...flags('game origin sources', { type: 'string', multiple: true }),
    ...flags('watch production no-site ignore-auth open-hands spectators', { type: 'boolean' }),
  }),
})
const options = /** @type {any} */ (values)

/** @param {string} path */
function stampOf(path) {
  try {
    return statSync(path).mtimeMs
  } catch {
    return undefined
  }
}

/** The time of each file when the build read it. @type {Map<string, number | undefined>} */
const stamps = new Map()
/** @type {Set<string>} */
const said = new Set()
const say = (/** @type {string} */ text) => void (said.has(text) || (said.add(text), console.warn(text)))

async function build() {
  const warn = (/** @type {string} */ text) => say(`warning: ${text}`)
  const watch = (/** @type {string} */ path) => void (stamps.has(path) || stamps.set(path, stampOf(path)))
  try {
    const built = await buildServers(positionals, resolve(options.out), options, { warn, watch })
    for (const note of built.notes) say(`note: ${note}`)
    return built
  } catch (error) {
    for (const line of String(/** @type {Error} */ (error)?.message ?? error).split('\n')) console.error(`error: ${line}`)
    return undefined
  }
}

const first = await build()
if (!first) process.exit(1)
console.log(JSON.stringify(first))
if (options.watch) process.stdin.on('end', () => process.exit()).resume()
while (options.watch) {
  await setTimeout(POLL_MS)
  if ([...stamps].every(([path, stamp]) => stampOf(path) === stamp)) continue
  for (const path of stamps.keys()) stamps.set(path, stampOf(path))
  const built = await build()
  const [now, before] = [built ?? first, first].map(({ packs, port, apiPort }) => JSON.stringify([packs, port, apiPort]))
  if (now !== before) console.warn('warning: the games or the ports have changed: start this command again')
  else console.warn(built ? `built ${built.games.join(', ')} for new matches` : 'new matches keep the earlier rules')
}
