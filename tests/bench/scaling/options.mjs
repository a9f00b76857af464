// The command line of `scaling.mjs`. Each part has its own defaults.

import { parseArgs } from 'node:util'

/**
 * @typedef {object} Options
 * @property {import('./pile.mjs').Mode[]} [modes]
 * @property {number[]} [seats]
 * @property {number[]} [nodes] Cluster sizes.
 * @property {number} [battles] Battles per node.
 * @property {number} [moves] Moves per battle.
 * @property {number} [seconds] Length of a measurement.
 * @property {number} [step] CPU time of a step, in milliseconds.
 * @property {number} [allowance] Cores per node.
 * @property {string} [cgroup] Directory in which the nodes' cgroups are created.
 * @property {'follower' | 'leader'} [kill]
 * @property {string[]} [packs] Examples, pack directories or `builtin`.
 * @property {('quickjs' | 'nodejs')[]} [engines]
 * @property {number} [rate] Moves per second.
 * @property {number[]} [times] Loads, as multiples of the capacity.
 * @property {string} [against] Another build of the server.
 * @property {number} [interval] Seconds between faults.
 * @property {string} [plot] The SVG file to write.
 */

/** @param {string} text */
function positive(text) {
  if (!(Number(text) > 0)) throw new Error(`"${text}" is not a positive number`)
  return Number(text)
}

/** @param {...string} allowed @returns {(text: string) => string} */
const oneOf = (...allowed) => text => {
  if (!allowed.includes(text)) throw new Error(`"${text}" is not one of ${allowed.join(', ')}`)
  return text
}

/** @template T @param {(text: string) => T} parse @returns {(text: string) => T[]} */
const listOf = parse => text => text.split(',').map(parse)

const PARSERS = {
  modes: listOf(oneOf('choices', 'save', 'state')),
  seats: listOf(positive),
  nodes: listOf(positive),
  battles: positive,
  moves: positive,
  seconds: positive,
  step: positive,
  allowance: positive,
  cgroup: String,
  kill: oneOf('follower', 'leader'),
  packs: listOf(String),
  engines: listOf(oneOf('quickjs', 'nodejs')),
  rate: positive,
  times: listOf(positive),
  against: String,
  interval: positive,
  plot: String,
}

/** Returns the selected parts, or else the usual ones. @param {string[]} all @param {string[]} usual @returns {{ parts: string[], options: Options }} */
export function commandLine(all, usual) {
  const options = Object.fromEntries(Object.keys(PARSERS).map(name => [name, { type: 'string' }]))
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  return {
    parts: positionals.length > 0 ? positionals.map(oneOf(...all)) : usual,
    options: Object.fromEntries(Object.entries(values).map(([name, text]) => [name, PARSERS[name](text)])),
  }
}
