// A small game with optional choices and a correspondence rule set, for the tests of the client and the pages.

import { join } from 'node:path'

import { temporary } from '../programs.mjs'
import { writeFiles } from '../server.mjs'

/** The players take turns to add 1 or 2, and whoever reaches 5 wins. Each may wave once, and talk at any time. */
const RULES = `export default {
  start: () => ({ sum: 0, turn: 0, waved: [], said: [] }),
  choices: ({ turn }, seat) => (turn === seat ? [1, 2] : []),
  optional: ({ waved }, seat) => [...(waved.includes(seat) ? [] : ['wave']), { $form: { type: 'string', title: 'Chat', maxLength: 20 } }],
  validate: (state, seat, text) => (text === 'boo' ? 'Be nice.' : null),
  choose(state, seat, choice) {
    if (choice === 'wave') state.waved.push(seat)
    else if (typeof choice === 'string') state.said.push(choice)
    else Object.assign(state, { sum: state.sum + choice, turn: 1 - seat })
  },
  end: ({ sum, turn }) => (sum >= 5 ? { winner: 1 - turn, reason: 'five' } : null),
}`

/**
 * Writes the pack, and returns its directory.
 * @param {object} [manifest] Further fields of pack.json.
 * @param {Record<string, string | Buffer>} [files] Further files.
 */
export function writeTally(manifest = {}, files = {}) {
  const own = {
    'pack.json': JSON.stringify({ id: 'tally', version: '1.0.0', rules: 'rules.js', ...manifest }),
    'rules.js': RULES,
    'rulesets/live.toml': 'id = "live"\nname = "Live"\ndefault = true\n[clocks]\nturn = "1h"\ntotal = "2h"\nincrement = 5\n',
    'rulesets/days.toml': 'id = "days"\nname = "Days"\ncorrespondence = true\n',
    'rulesets/leisure.toml': 'id = "leisure"\nname = "Leisure"\ncorrespondence = true\n[clocks]\nturn = "none"\n',
  }
  return writeFiles({ ...own, ...files }, join(temporary(), 'tally'))
}
