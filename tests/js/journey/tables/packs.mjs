// The packs of the table journeys: the same rules and rule sets in each game and replication mode.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

import { writeFiles } from '../../server.mjs'

/** The first one's stored ids differ from the other's, and it is the default at first. */
export const GAMES = ['acorns', 'beetles']
export const MODES = ['choices', 'state']
/** The packs of this mode also hide whose turn it is. */
export const HIDDEN_MODE = 'state'
export const SEATS = [2, 3, 4, 5, 6, 7, 8]
export const TURN_DAYS = 3

/** Without `seats`, a rule set takes any number. @type {Record<string, {isLive: boolean, seats?: number, sides?: number[][]}>} */
export const RULE_SETS = {
  live: { isLive: true },
  ...Object.fromEntries(SEATS.slice(1).map(seats => [`live${seats}`, { isLive: true, seats }])),
  pairs: { isLive: true, seats: 4, sides: [[0, 1], [2, 3]] },
  bots: { isLive: true, seats: 3 },
  days: { isLive: false },
  days2: { isLive: false, seats: 2 },
  days3: { isLive: false, seats: 3 },
}

const SOURCE = readFileSync(new URL('rules.mjs', import.meta.url), 'utf8').replaceAll(/^export /gm, '')

/**
 * Writes a version of a game, and returns its directory. No deadline of a live battle passes during a journey, and bots
 * join only their own queue.
 * @param {string} game @param {string} mode @param {number} version @param {string} [dir]
 */
export function writePack(game, mode, version, dir) {
  const files = {
    'pack.json': JSON.stringify({ id: game, rules: 'rules.js', seats: { min: 2, max: 8 } }),
    'rules.js': `${SOURCE}export default { ...rules, replicate: '${mode}', turns: '${mode === HIDDEN_MODE ? 'hidden' : 'public'}' }`,
  }
  for (const [id, { isLive, ...seating }] of Object.entries(RULE_SETS)) {
    const keys = { id, ...seating, correspondence: !isLive, fill_after: id === 'bots' ? 1 : 600 }
    // Bots would fill a queue of a fixed size without waiting for `fill_after`.
    if (/^live\d/.test(id)) keys.seats = [2, keys.seats]
    files[`rulesets/${id}.toml`] = [
      ...Object.entries(keys).map(([key, value]) => `${key} = ${JSON.stringify(value)}`),
      isLive ? 'clocks = { turn = "30m", ready = 3600, grace = "clock" }' : `clocks = { turn = "${TURN_DAYS} days", timeout = "lose" }`,
      `settings = { isLive = ${isLive}, pack = "${packName(game, mode, version)}" }`,
      'options.stake = { type = "integer", minimum = 1, maximum = 9, default = 1 }',
    ].join('\n')
  }
  return writeFiles(files, dir)
}

/** What the views of a pack's battles show. @param {string} game @param {string} mode @param {number} version */
export const packName = (game, mode, version) => `${game} ${mode} ${version}`

/** The other games come with a journey's first step. @param {string} dir becomes `PACKS_DIR` */
export const writePacks = async dir => void writePack(GAMES[0], MODES[0], 1, join(dir, GAMES[0]))
