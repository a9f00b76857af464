// Every difference between the built-in engine and a `wire: 'battle'` rules pack that the suite tolerates. The tests
// concerned assert each engine's behaviour. docs/migrate.md gives the reasons, under the same titles.

import { pack } from './environment.mjs'

export const DIFFERENCES = {
  finalChoice: 'A choice is final',
  accountName: 'Players have the name of their account',
  optionalPlayerId: "The player's id may be left out",
  sameTeamCheck: 'Skills and genders are checked alike for all clients',
}

/**
 * Whether the server under test has this difference from the built-in engine.
 * @param {keyof typeof DIFFERENCES} name
 */
export function differs(name) {
  if (!Object.hasOwn(DIFFERENCES, name)) throw new Error(`${name} is not in the table of differences`)
  return pack === 'pets'
}
