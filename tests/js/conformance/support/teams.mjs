// Teams: those that newer clients allow, and small ones whose battles can be foretold, with one skill without effects, no
// marks, and life as wanted.

import { teamOf } from '../../teams.mjs'
import { nanoid } from './players.mjs'

const STATS = ['hp', 'atk', 'def', 'spa', 'spd', 'spe']
const all = value => Object.fromEntries(STATS.map(stat => [stat, value]))
/** Always hit, cost 10, and have no effect. */
const KINDS = {
  quick: {
    species: 'pet_voltwick',
    gender: 'Male',
    skills: ['skill_static_nip'],
    evs: { ...all(0), spe: 252 },
    ivs: all(31),
  },
  slow: {
    species: 'pet_brandlet',
    gender: 'Male',
    skills: ['skill_cinder_flick'],
    evs: all(0),
    ivs: { ...all(31), spe: 0 },
  },
}

/** A team of pets of one kind with these lives: `quick` ones act before `slow` ones. */
export function plain(kind, ...lives) {
  return owner => ({
    name: `Tester ${owner.slice(0, 6)}`,
    id: owner,
    team: lives.map((maxHp, slot) => ({
      ...KINDS[kind],
      name: `${kind} ${slot}`,
      id: nanoid(),
      level: 100,
      nature: 'Hardy',
      maxHp,
    })),
  })
}

export const LONG_LIFE = 100_000

/** Teams for two players whose battle does not end by itself. */
export const steady = { a: { team: plain('quick', LONG_LIFE) }, b: { team: plain('slow', LONG_LIFE) } }

const TEAMS = 5

/** Three pets that suit all rule sets: each has a gender. */
export const fitting = number => owner => {
  const { team, ...rest } = teamOf(number % TEAMS, owner)
  return { ...rest, team: team.map(pet => ({ gender: 'Female', ...pet })) }
}

/** Six different ones, as competitive rules want them. */
export const complete = number => owner => {
  const [{ team, ...rest }, other] = [fitting(number)(owner), fitting(number + 1)(owner)]
  return {
    ...rest,
    team: [...team, ...other.team].map((pet, slot) => ({ ...pet, name: `secret ${slot} of ${owner}` })),
  }
}
