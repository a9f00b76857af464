// Teams for the built-in game.

import { readFileSync } from 'node:fs'

const teams = JSON.parse(readFileSync(new URL('../teams.json', import.meta.url), 'utf8'))

/** The team of this number, as `joinMatchmaking` wants it. */
export function teamOf(number, owner) {
  const all = value => Object.fromEntries(['hp', 'atk', 'def', 'spa', 'spd', 'spe'].map(key => [key, value]))
  const team = teams[number].map((pet, slot) => ({
    ...pet,
    name: `secret ${slot} of ${owner}`,
    level: 100,
    evs: all(85),
    ivs: all(31),
  }))
  return { name: `Tester ${owner.slice(0, 6)}`, id: owner, team }
}
