// The packs of a journey, and the players' teams. Each engine has a calm pack, whose clocks never run out and so
// cannot hide a stuck page, and a hasty one, whose clocks do run out and which rejects teams of level 100.

import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { teamOf } from '../teams.mjs'
import { READY_MS } from './timing.mjs'

const SOURCES = { builtin: '../../../crates/battle/src/arcadia/packs/starter', scripted: '../../../examples/pets' }
const PACES = { calm: { turn: 600, total: 3_600, level: 100 }, hasty: { turn: 2, total: 7, level: 99 } }

export const ENGINES = Object.keys(SOURCES)
export const PACKS = ENGINES.flatMap(engine => Object.keys(PACES).map(pace => `${engine}-${pace}`))
export const RULE_SETS = { casual: 'casual_standard_ruleset', ranked: 'competitive_ruleset' }

/** @param {string} folder becomes `PACKS_DIR` */
export async function writePacks(folder) {
  for (const id of PACKS) {
    const [engine, pace] = id.split('-')
    const { turn, total, level } = PACES[pace]
    const pack = join(folder, id)
    await cp(fileURLToPath(new URL(SOURCES[engine], import.meta.url)), pack, { recursive: true })
    const manifest = JSON.parse(await readFile(join(pack, 'pack.json'), 'utf8'))
    await writeFile(join(pack, 'pack.json'), JSON.stringify({ ...manifest, id }))
    const common = `[clocks]\nturn = ${turn}\ntotal = ${total}\nready = ${READY_MS / 1_000}\n[team]\nlevels = [1, ${level}]\n`
    const casual = `id = "${RULE_SETS.casual}"\ndefault = true\n${common}`
    const pairing = '[pairing]\nby = "rating"\ndifference = 400\n'
    const ranked = `id = "${RULE_SETS.ranked}"\nbattles_at_once = 1\n${common}${pairing}`
    await mkdir(join(pack, 'rulesets'), { recursive: true })
    await writeFile(join(pack, 'rulesets', 'casual.toml'), casual)
    await writeFile(join(pack, 'rulesets', 'competitive.toml'), ranked)
  }
}

/**
 * Two pets that faint after a hit or two, as a PlayerSchema.
 *
 * @param {string} owner
 * @param {number} number selects the species
 * @param {number} level
 */
export function smallTeam(owner, number, level) {
  const { team, ...schema } = teamOf(number, owner)
  const pet = full => ({ gender: 'Female', ...full, level, maxHp: 60, skills: full.skills.slice(0, 1) })
  return { ...schema, team: team.slice(0, 2).map(pet) }
}
