// The creatures that this page brings: those of the starter pack, with the skills that do something, or else some of the
// active pack's.

/** @import { Element as Kind, Gender, PetSchema } from '../web/client/protocol.js' */

/** @type {Record<string, [Kind, ability: string, emblem: string, ...skills: string[]]>} */
const SPECIES = {
  brandlet: ['Fire', 'ember_heart', 'torch', 'cinder_flick', 'kiln_breath', 'spark_volley', 'furnace_charge', 'hearth_unbound'],
  pondril: ['Water', 'still_water', 'ripple', 'brook_slap', 'spout_jet', 'rain_needles', 'cataract_drop', 'tide_of_ages'],
  mosskin: ['Grass', 'deep_root', 'leaf', 'twig_rap', 'pollen_gust', 'seed_salvo', 'trunk_swing', 'wildwood_rising'],
  voltwick: ['Electric', 'loose_spark', 'coil', 'static_nip', 'arc_lash', 'quick_jolt', 'capacitor_burst', 'storm_cathedral'],
  gravelo: ['Ground', 'deep_root', 'boulder', 'pebble_kick', 'silt_wave', 'twin_boulders', 'quarry_fall', 'bedrock_verdict'],
  rimeling: ['Ice', 'still_water', 'frost', 'sleet_jab', 'hoar_mist', 'shard_fan', 'glacier_shove', 'winter_without_end'],
  gustine: ['Wind', 'tail_breeze', 'ripple', 'draft_cut', 'whirl_ring', 'first_gust', 'squall_hammer', 'eye_of_the_gale'],
  skirrow: ['Flying', 'tail_breeze', 'feather', 'wing_tip', 'thermal_dive', 'peck_flurry', 'skyfall_stoop', 'horizon_breaker'],
  musefin: ['Psychic', 'clear_mind', 'mirror', 'stray_thought', 'mind_ripple', 'foreseen_blow', 'dream_weight', 'thousandfold_eye'],
  knucklo: ['Fighting', 'ember_heart', 'boulder', 'palm_check', 'guard_breaker', 'one_two', 'full_body_throw', 'last_round_bell'],
  lumenette: ['Light', 'clear_mind', 'torch', 'glint', 'beam_weave', 'unerring_ray', 'noon_lance', 'first_dawn'],
  duskit: ['Shadow', 'quiet_step', 'mirror', 'gloom_scratch', 'umbra_coil', 'from_behind', 'midnight_press', 'moonless_hour'],
  drakelin: ['Dragon', 'old_blood', 'scale', 'scale_graze', 'ember_roar', 'claw_pair', 'elder_tail', 'crown_of_wyrms'],
  plainpaw: ['Normal', 'quiet_step', 'feather', 'plain_bump', 'loud_call', 'head_start', 'headlong_rush', 'everything_at_once'],
  chitter: ['Bug', 'loose_spark', 'leaf', 'mandible_snap', 'wing_hum', 'hundred_feet', 'shell_ram', 'swarm_chorus'],
  sandrift: ['Desert', 'old_blood', 'scale', 'grit_spit', 'mirage_wave', 'certain_thirst', 'dune_collapse', 'sea_of_glass'],
}

/** How many creatures fight on a side. */
const TEAM = 3

export const ALL = Object.keys(SPECIES).map(name => `pet_${name}`)

/** @typedef {{id: string, element: Kind, skills: string[], gender: Gender | null}} Species */

/** The species of a pack that lacks the starter's. @type {Map<string, Species> | undefined} */
let others
/** A valid gender for each species of the active pack. Rule sets require one. @type {Map<string, Gender | null>} */
let genders = new Map()

/** Draws teams from the active pack from now on. @param {Species[]} [species] */
export function useSpecies(species = []) {
  const isStarter = species.length === 0 || ALL.every(id => species.some(one => one.id === id))
  genders = new Map(species.map(({ id, gender }) => [id, gender]))
  others = isStarter ? undefined : new Map(species.map(one => [one.id, one]))
}

/** The species of a new team. */
export function drawTeam() {
  const rest = [...(others?.keys() ?? ALL)]
  return Array.from({ length: Math.min(TEAM, rest.length) }, () => rest.splice(Math.floor(Math.random() * rest.length), 1)[0])
}

/** @param {string} species */
export const known = species => others?.has(species) ?? ALL.includes(species)

/** @param {string} species */
export const elementOf = species => others?.get(species)?.element ?? SPECIES[species.slice(4)][0]

/**
 * The arguments of `join`. In the built-in game, naming no rule set gives the clocks of the server's settings.
 * @param {{id: string, species?: Species[]}} game
 * @param {string} name
 * @param {unknown} team
 * @param {{id: string, isDefault: boolean}} ruleSet
 * @returns {[any, any]}
 */
export const joining = (game, name, team, ruleSet) => [
  team === undefined ? undefined : { name, team },
  { game: game.id, ruleSetId: game.species && ruleSet.isDefault ? undefined : ruleSet.id },
]

/**
 * A team as `joinMatchmaking` takes it.
 * @param {string[]} team
 * @returns {PetSchema[]}
 */
export function schemaOf(team) {
  const all = (/** @type {number} */ value) => ({ hp: value, atk: value, def: value, spa: value, spd: value, spe: value })
  return team.map(species => {
    const pet = /** @type {const} */ ({
      name: species.slice(4),
      species,
      gender: genders.get(species) ?? 'Male',
      level: 100,
      nature: 'Hardy',
      evs: all(85),
      ivs: all(31),
    })
    const other = others?.get(species)
    if (other) return { ...pet, skills: other.skills }
    const [, ability, emblem, ...skills] = SPECIES[species.slice(4)]
    return { ...pet, skills: skills.map(skill => `skill_${skill}`), ability: `mark_ability_${ability}`, emblem: `mark_emblem_${emblem}` }
  })
}
