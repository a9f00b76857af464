// A small pet game for the clients of the Node server (`wire: 'battle'`). The server runs this file as it is.
// Numbers such as 5.7 are paragraphs of docs/protocol/battle-messages.md.

/** @import { Choice, PetRules, Pet, Seat, Settings, Side, Skill, SkillData } from './types.d.ts' */
/** @import { Species, Stat, State, TeamPet, Tell, Viewer } from './types.d.ts' */

// Game data

const STARTING_RAGE = 20;
const MAX_RAGE = 100;
const RAGE_PER_TURN = 15;
const RAGE_PER_HIT = 15;
/** Rage for losing all HP at once; less damage gives a share of it. */
const RAGE_PER_LIFE = 49;
const CRIT_PERCENT = 7;

/**
 * Every species learns one skill of each kind, in its own element.
 * @type {(Partial<SkillData> & { level: number })[]}
 */
const SKILL_KINDS = [
  { level: 1, power: 45, rage: 10 },
  { level: 8, power: 65, rage: 25, accuracy: 95, category: 'Special' },
  { level: 14, power: 0, rage: 10, category: 'Status', target: 'self' },
  { level: 22, power: 18, rage: 20, priority: 1, multihit: [2, 5] },
  { level: 30, power: 100, rage: 50, accuracy: 85 },
  { level: 60, power: 140, rage: 90, category: 'Climax', sureHit: true },
];

/**
 * Name, element, base stats (hp, atk, def, spa, spd, spe), and skills in the order of SKILL_KINDS.
 * @type {[string, string, number[], string][]}
 */
const ROSTER = [
  ['brandlet', 'Fire', [78, 96, 70, 92, 70, 94],
    'cinder_flick kiln_breath warm_up spark_volley furnace_charge hearth_unbound'],
  ['pondril', 'Water', [95, 70, 92, 88, 95, 65],
    'brook_slap spout_jet calm_pool rain_needles cataract_drop tide_of_ages'],
  ['mosskin', 'Grass', [92, 82, 96, 80, 90, 62],
    'twig_rap pollen_gust take_root seed_salvo trunk_swing wildwood_rising'],
  ['voltwick', 'Electric', [70, 74, 66, 104, 74, 112],
    'static_nip arc_lash overhum quick_jolt capacitor_burst storm_cathedral'],
  ['gravelo', 'Ground', [100, 108, 112, 50, 76, 46],
    'pebble_kick silt_wave dig_in twin_boulders quarry_fall bedrock_verdict'],
  ['rimeling', 'Ice', [84, 66, 80, 98, 92, 78],
    'sleet_jab hoar_mist thin_ice shard_fan glacier_shove winter_without_end'],
  ['gustine', 'Wind', [76, 88, 70, 90, 76, 100],
    'draft_cut whirl_ring fair_breeze first_gust squall_hammer eye_of_the_gale'],
  ['skirrow', 'Flying', [74, 100, 74, 66, 74, 110],
    'wing_tip thermal_dive spread_wings peck_flurry skyfall_stoop horizon_breaker'],
  ['musefin', 'Psychic', [82, 54, 78, 110, 96, 82],
    'stray_thought mind_ripple hush foreseen_blow dream_weight thousandfold_eye'],
  ['knucklo', 'Fighting', [86, 114, 84, 50, 78, 86],
    'palm_check guard_breaker deep_breath one_two full_body_throw last_round_bell'],
  ['lumenette', 'Light', [88, 60, 80, 104, 98, 76],
    'glint beam_weave soft_glow unerring_ray noon_lance first_dawn'],
  ['duskit', 'Shadow', [80, 92, 72, 92, 72, 98],
    'gloom_scratch umbra_coil long_shadow from_behind midnight_press moonless_hour'],
  ['drakelin', 'Dragon', [92, 100, 88, 92, 84, 78],
    'scale_graze ember_roar old_pride claw_pair elder_tail crown_of_wyrms'],
  ['plainpaw', 'Normal', [96, 86, 84, 72, 86, 80],
    'plain_bump loud_call short_rest head_start headlong_rush everything_at_once'],
  ['chitter', 'Bug', [72, 94, 98, 60, 82, 92],
    'mandible_snap wing_hum harden_shell hundred_feet shell_ram swarm_chorus'],
];

/** @type {Map<string, Species>} */
const SPECIES = new Map();
/** @type {Map<string, SkillData>} */
const SKILLS = new Map();
for (const [name, element, [hp, atk, def, spa, spd, spe], skills] of ROSTER) {
  /** @type {Species['learns']} */
  const learns = new Map();
  for (const [index, skill] of skills.split(' ').entries()) {
    const { level, ...kind } = SKILL_KINDS[index];
    const baseId = `skill_${skill}`;
    SKILLS.set(baseId, { ...blankSkill(), accuracy: 100, ...kind, baseId, element });
    learns.set(baseId, level);
  }
  SPECIES.set(`pet_${name}`, { element, base: { hp, atk, def, spa, spd, spe }, learns });
}

const MARKS = new Set([
  ...['ember_heart', 'loose_spark', 'tail_breeze', 'old_blood'].map((name) => `mark_ability_${name}`),
  ...['ripple', 'boulder', 'feather', 'torch'].map((name) => `mark_emblem_${name}`),
]);

/**
 * Damage factors by the skill's element, then the target's. A missing one is 1.
 * @type {Record<string, Record<string, number> | undefined>}
 */
const EFFECTIVENESS = {
  Fire: { Grass: 2, Ice: 2, Bug: 2, Water: 0.5, Fire: 0.5 },
  Water: { Fire: 2, Ground: 2, Grass: 0.5, Water: 0.5 },
  Grass: { Water: 2, Light: 2, Fire: 0.5, Grass: 0.5 },
  Electric: { Water: 2, Flying: 2, Grass: 0.5, Electric: 0.5 },
};

/** A nature's row is the stat that it raises, and its column the one that it lowers: atk, def, spe, spa, spd. */
const NATURES = [
  ['Hardy', 'Lonely', 'Brave', 'Adamant', 'Naughty'],
  ['Bold', 'Docile', 'Relaxed', 'Impish', 'Lax'],
  ['Timid', 'Hasty', 'Serious', 'Jolly', 'Naive'],
  ['Modest', 'Mild', 'Quiet', 'Bashful', 'Rash'],
  ['Calm', 'Gentle', 'Sassy', 'Careful', 'Quirky'],
];

/**
 * The default values of a skill, which are also the placeholder for a hidden one (5.5).
 * @returns {SkillData}
 */
function blankSkill() {
  const values = { power: 0, rage: 0, accuracy: 0, priority: 0, multihit: 1, sureHit: false };
  return { baseId: '', category: 'Physical', element: 'Normal', target: 'opponent', tag: [], ...values };
}

// Helpers

/** @type {Seat[]} */
const SEATS = [0, 1];

/** @type {<T>(value: T | undefined) => T} */
const required = (value) => {
  if (value === undefined) throw new Error('an id refers to nothing');
  return value;
};
const other = (/** @type {Seat} */ seat) => SEATS[1 - seat];
const dataOf = (/** @type {Skill} */ skill) => required(SKILLS.get(skill.baseId));
const activePet = (/** @type {Side} */ side) => side.team[side.active];
const living = (/** @type {Side} */ side) => side.team.filter((pet) => pet.hp > 0);
const bench = (/** @type {Side} */ side) => living(side).filter((pet) => pet !== activePet(side));
const skillOf = (/** @type {Side} */ side, /** @type {string} */ id) =>
  required(activePet(side).skills.find((skill) => skill.id === id));
const roll = (/** @type {number} */ min, /** @type {number} */ max) =>
  min + Math.floor(Math.random() * (max - min + 1));

// Teams

/**
 * Builds a pet (5.9). No id is random, so the state that clients get before the start has the battle's real ids.
 * @param {TeamPet} spec
 * @param {string} id
 * @returns {Pet}
 */
function createPet(spec, id) {
  const { name, species, level, ivs, evs, nature, height = 1, weight = 10 } = spec;
  const { element, base } = required(SPECIES.get(species));
  const grown = (/** @type {Stat} */ stat) =>
    Math.floor(((2 * base[stat] + ivs[stat] + Math.floor(evs[stat] / 4)) * level) / 100);
  const raised = NATURES.findIndex((row) => row.includes(nature));
  const lowered = NATURES[raised].indexOf(nature);
  const [atk, def, spe, spa, spd] = /** @type {const} */ (['atk', 'def', 'spe', 'spa', 'spd']).map((stat, index) => {
    const factor = 1 + (Number(index === raised) - Number(index === lowered)) / 10;
    return (grown(stat) + 5) * factor;
  });
  const maxHp = spec.maxHp ?? grown('hp') + level + 10;
  const isClimax = (/** @type {string} */ baseId) => Number(SKILLS.get(baseId)?.category === 'Climax');
  const skills = spec.skills
    .toSorted((a, b) => isClimax(a) - isClimax(b))
    .map((baseId, index) => ({ id: `${id}-skill-${index}`, baseId, used: false }));
  const stats = { maxHp, atk, def, spa, spd, spe, height, weight };
  return { id, name, species, element, level, hp: maxHp, stats, skills, marks: marksOf(spec), appeared: false };
}

/**
 * The wanted id, or another one if it is missing or taken. The server makes ids unique only within a team.
 * @param {string | undefined} wanted
 * @param {Set<string>} taken
 */
function claimId(wanted, taken) {
  let id = wanted;
  // Clients expect a nanoid, which has 21 characters.
  for (let number = 0; id === undefined || taken.has(id); number += 1) id = String(number).padStart(21, 'p');
  taken.add(id);
  return id;
}

const marksOf = (/** @type {TeamPet} */ { ability, emblem }) => [ability, emblem].filter((mark) => mark !== undefined);

const isInGameData = (/** @type {TeamPet} */ pet) =>
  SPECIES.has(pet.species) && pet.skills.every((id) => SKILLS.has(id)) && marksOf(pet).every((id) => MARKS.has(id));

/**
 * Why a rule set with `strict_teams` refuses this pet, if it does.
 * @param {TeamPet} pet
 */
function strictProblem({ name, species, level, skills, gender }) {
  const { learns } = required(SPECIES.get(species));
  const unlearned = skills.find((id) => level < (learns.get(id) ?? Infinity));
  if (unlearned) return `${name} has not learned ${unlearned}`;
  if (gender !== 'Male' && gender !== 'Female') return `${name} can't have the gender ${gender ?? '(none)'}`;
  return undefined;
}

/**
 * A ready-made team: three consecutive species of the roster, each with all skills but the status skill.
 * @param {number} number
 * @returns {TeamPet[]}
 */
function readyMadeTeam(number) {
  const all = (/** @type {number} */ n) => ({ hp: n, atk: n, def: n, spa: n, spd: n, spe: n });
  return [...SPECIES].slice(3 * number, 3 * number + 3).map(([species, { learns }]) => {
    const skills = [...learns.keys()].filter((id) => SKILLS.get(id)?.category !== 'Status');
    const name = species.replace('pet_', '');
    return { name, species, skills, level: 100, evs: all(85), ivs: all(31), nature: 'Hardy', gender: 'Female' };
  });
}

// The flow of a battle (5.7). Always change the state first, then tell: `changes` reads the state inside `tell`.

/** @param {State} state @param {Tell} tell */
function askForActions(state, tell) {
  state.phase = 'SELECTION_PHASE';
  for (const side of state.sides) side.asked = 'action';
  tell('all', 'TURN_ACTION', { player: state.sides.map((side) => side.id) });
}

/**
 * Carries out the stored choices, once everyone who was asked has chosen.
 * @param {State} state @param {Tell} tell
 */
function resolve(state, tell) {
  const isTurn = state.phase === 'SELECTION_PHASE';
  if (isTurn) {
    state.phase = 'EXECUTION_PHASE';
    state.turn += 1;
    tell('all', 'TURN_START', { turn: state.turn });
  }
  const quitter = SEATS.find((seat) => state.sides[seat].chosen?.type === 'surrender');
  if (quitter !== undefined) return finish(state, other(quitter), 'surrender', tell);

  const [a, b] = state.sides;
  const bFirst = isTurn ? actsBefore(b, a) : a.asked === 'free-switch';
  for (const [side, opponent] of bFirst ? [[b, a], [a, b]] : [[a, b], [b, a]]) {
    if (side.chosen?.type === 'switch-pet') switchPet(side, side.chosen.pet, tell);
    if (side.chosen?.type === 'use-skill') useSkill(side, opponent, skillOf(side, side.chosen.skill), tell);
    side.asked = null;
    side.chosen = null;
  }
  if (isTurn) {
    for (const side of state.sides) addRage(side, RAGE_PER_TURN, 'turn', tell);
    tell('all', 'TURN_END', { turn: state.turn });
  }
  askNext(state, tell);
}

/**
 * Switches come first, then skills by priority, then by speed.
 * @param {Side} side @param {Side} opponent
 */
function actsBefore(side, opponent) {
  if (side.chosen?.type === 'switch-pet') return true;
  if (side.chosen?.type !== 'use-skill' || opponent.chosen?.type !== 'use-skill') return false;
  const own = dataOf(skillOf(side, side.chosen.skill)).priority;
  const theirs = dataOf(skillOf(opponent, opponent.chosen.skill)).priority;
  return own === theirs ? activePet(side).stats.spe > activePet(opponent).stats.spe : own > theirs;
}

/**
 * Ends the battle, or asks for a replacement, or for the next turn. At most one pet faints in a turn.
 * @param {State} state @param {Tell} tell
 */
function askNext(state, tell) {
  const fainted = SEATS.find((seat) => activePet(state.sides[seat]).hp === 0);
  if (fainted === undefined) return askForActions(state, tell);
  const [loser, scorer] = [state.sides[fainted], state.sides[other(fainted)]];
  if (living(loser).length === 0) return finish(state, other(fainted), 'all_pet_fainted', tell);
  state.phase = 'SWITCH_PHASE';
  loser.asked = 'replacement';
  tell('all', 'FORCED_SWITCH', { player: [loser.id] });
  if (bench(scorer).length > 0) {
    scorer.asked = 'free-switch';
    tell('all', 'FAINT_SWITCH', { player: scorer.id });
  }
}

/** @param {State} state @param {Seat} winner @param {string} reason @param {Tell} tell */
function finish(state, winner, reason, tell) {
  state.phase = 'ENDED';
  state.result = { winner, reason };
  tell('all', 'BATTLE_END', { winner: state.sides[winner].id, reason });
}

/** @param {Side} side @param {string} toPet @param {Tell} tell */
function switchPet(side, toPet, tell) {
  const fromPet = activePet(side).id;
  side.active = side.team.findIndex((pet) => pet.id === toPet);
  side.rage = Math.floor((side.rage * 8) / 10);
  activePet(side).appeared = true;
  tell('all', 'PET_SWITCH', { player: side.id, fromPet, toPet, currentHp: activePet(side).hp });
}

/** @param {Side} side @param {number} amount @param {string} reason @param {Tell} tell */
function addRage(side, amount, reason, tell) {
  const before = side.rage;
  side.rage = Math.min(before + amount, MAX_RAGE);
  tell('all', 'RAGE_CHANGE', { player: side.id, pet: activePet(side).id, before, after: side.rage, reason });
}

/** @param {Side} side @param {Side} opponent @param {Skill} skill @param {Tell} tell */
function useSkill(side, opponent, skill, tell) {
  const { id: user, hp } = activePet(side);
  if (hp === 0) return tell('all', 'SKILL_USE_FAIL', { user, skill: skill.id, reason: 'faint' });
  const data = dataOf(skill);
  skill.used = true;
  tell('all', 'SKILL_USE', { user, target: data.target, skill: skill.id, baseSkill: data.baseId, rage: data.rage });
  addRage(side, -data.rage, 'skill', tell);
  if (!data.sureHit && roll(1, 100) > data.accuracy) {
    tell('all', 'SKILL_MISS', { user, target: activePet(opponent).id, skill: skill.id, reason: 'accuracy' });
  } else if (data.category !== 'Status') {
    attack(side, opponent, data, tell);
  }
  tell('all', 'SKILL_USE_END', { user });
}

/**
 * Deals every hit of a skill (5.9).
 * @param {Side} side @param {Side} opponent @param {SkillData} skill @param {Tell} tell
 */
function attack(side, opponent, { category, element, power, multihit }, tell) {
  const [user, target] = [activePet(side), activePet(opponent)];
  const isPhysical = category === 'Climax' ? user.stats.atk >= user.stats.spa : category === 'Physical';
  const ratio = isPhysical ? user.stats.atk / target.stats.def : user.stats.spa / target.stats.spd;
  const base = Math.floor((((2 * target.level) / 5 + 2) * power * ratio) / 50 + 2);
  const effectiveness = EFFECTIVENESS[element]?.[target.element] ?? 1;
  const { maxHp } = target.stats;
  const hits = typeof multihit === 'number' ? multihit : roll(...multihit);
  for (let hit = 0; hit < hits && target.hp > 0; hit += 1) {
    const isCrit = roll(1, 100) <= CRIT_PERCENT;
    const full = Math.floor(base * effectiveness * (element === user.element ? 1.5 : 1) * (isCrit ? 2 : 1));
    const damage = Math.max(1, Math.floor((full * roll(85, 100)) / 100));
    target.hp = Math.max(0, target.hp - damage);
    tell('all', 'DAMAGE', {
      source: user.id,
      target: target.id,
      damage,
      currentHp: target.hp,
      maxHp,
      isCrit,
      effectiveness,
      damageType: isPhysical ? 'Physical' : 'Special',
    });
    addRage(opponent, Math.floor((damage * RAGE_PER_LIFE) / maxHp), 'damage', tell);
  }
  addRage(side, RAGE_PER_HIT, 'skillHit', tell);
  if (target.hp === 0) tell('all', 'PET_DEFEATED', { pet: target.id, killer: user.id });
}

// Views (5.4, 5.5). `isOwn` says whether the viewer may see this side's secrets.

const NO_MODIFIERS = { modifierState: { attributes: [], hasModifiers: false } };
const FIXED_STATS = { accuracy: 100, evasion: 0, critRate: CRIT_PERCENT, ragePerTurn: RAGE_PER_TURN };
const HIDDEN_PET = { name: '', speciesID: '', element: 'Normal', level: 0, currentHp: 0, maxHp: 0, marks: [] };

const seesSecrets = (/** @type {Viewer} */ viewer, /** @type {number} */ seat) =>
  viewer === seat || viewer === 'report';

/** @param {Skill} skill @param {boolean} isOwn */
function skillView(skill, isOwn) {
  if (!isOwn && !skill.used) return { isUnknown: true, id: skill.id, ...blankSkill() };
  return { isUnknown: false, id: skill.id, ...dataOf(skill), ...(isOwn && NO_MODIFIERS) };
}

/** @param {Pet} pet @param {boolean} isOwn */
function petView({ id, name, species, element, level, hp, stats, skills, marks, appeared }, isOwn) {
  if (!isOwn && !appeared) return { isUnknown: true, id, ...HIDDEN_PET };
  return {
    isUnknown: false,
    id,
    name,
    speciesID: species,
    element,
    level,
    currentHp: hp,
    maxHp: stats.maxHp,
    marks: marks.map((baseId, index) => markView(`${id}-mark-${index}`, baseId)),
    skills: skills.map((skill) => skillView(skill, isOwn)),
    ...(isOwn && { stats: { ...stats, ...FIXED_STATS }, ...NO_MODIFIERS }),
  };
}

/** @param {string} id @param {string} baseId */
function markView(id, baseId) {
  return { id, baseId, stack: 1, duration: -1, isActive: true, config: {} };
}

/** @param {Side} side @param {boolean} isOwn */
function sideView(side, isOwn) {
  return {
    id: side.id,
    name: side.name,
    rage: side.rage,
    maxRage: MAX_RAGE,
    activePet: activePet(side).id,
    teamAlives: living(side).length,
    team: side.team.map((pet) => petView(pet, isOwn)),
    ...(isOwn && NO_MODIFIERS),
  };
}

// What the server calls

/** @type {PetRules} */
export default {
  wire: 'battle',
  teams: [0, 1, 2, 3, 4].map(readyMadeTeam),

  // The server has already checked the team's shape and the rule set's [team] table.
  checkTeam(team, ruleSet) {
    const pets = /** @type {TeamPet[]} */ (team);
    const { strict_teams } = /** @type {Settings} */ (ruleSet.settings);
    // Both texts have the form that clients know from the Node server.
    if (!pets.every(isInGameData)) return 'Failed to validate player data';
    const problem = strict_teams && pets.map(strictProblem).find(Boolean);
    return problem ? `TEAM_VALIDATION_FAILED: ${problem}` : undefined;
  },

  start(players, tell, ruleSet) {
    const { starting_rage: rage = STARTING_RAGE } = /** @type {Settings} */ (ruleSet.settings);
    /** @type {Set<string>} */
    const taken = new Set();
    const sides = players.map(({ id, name, team: specs }) => {
      const team = specs.map((spec) => createPet(spec, claimId(spec.id, taken)));
      team[0].appeared = true;
      return { id, name, rage, team, active: 0, asked: null, chosen: null };
    });
    /** @type {State} */
    const state = { phase: 'SELECTION_PHASE', turn: 0, sides, result: null };
    tell('all', 'BATTLE_START', {});
    askForActions(state, tell);
    return state;
  },

  // In the order of 5.3. When a player's turn time is up, the server takes the first one.
  choices(state, seat) {
    const side = state.sides[seat];
    // A player's clock runs for as long as they have choices.
    if (!side.asked || side.chosen) return [];
    const player = side.id;
    /** @type {Choice[]} */
    const switches = bench(side).map((pet) => ({ type: 'switch-pet', player, pet: pet.id }));
    /** @type {Choice[]} */
    const [pass, surrender] = [{ type: 'do-nothing', player }, { type: 'surrender', player }];
    if (side.asked === 'replacement') return [...switches, surrender];
    if (side.asked === 'free-switch') return [pass, ...switches, surrender];
    /** @type {Choice[]} */
    const skills = activePet(side)
      .skills.filter((skill) => dataOf(skill).rage <= side.rage)
      .map((skill) => ({ type: 'use-skill', player, skill: skill.id, target: dataOf(skill).target }));
    return skills.length > 0 ? [...skills, ...switches, surrender] : [...switches, pass, surrender];
  },

  choose(state, seat, choice, tell) {
    state.sides[seat].chosen = choice;
    if (state.sides.every((side) => !side.asked || side.chosen)) resolve(state, tell);
  },

  // The server sends this BATTLE_END. Clients know no reason `disconnect`; reports get it from the server.
  leave(state, seat, _tell, reason) {
    state.phase = 'ENDED';
    state.result = { winner: other(seat), reason: reason === 'disconnect' ? 'surrender' : reason };
  },

  end: (state) => state.result,

  view: (state, viewer) => ({
    status: state.result ? 'Ended' : 'On',
    currentPhase: state.phase,
    currentTurn: state.turn,
    marks: [],
    players: state.sides.map((side, seat) => sideView(side, seesSecrets(viewer, seat))),
  }),

  // Clients animate each message from its own delta. Naming what changed is much cheaper than a view for each message.
  changes(state, viewer, { type, data }) {
    const seatOf = (/** @type {string} */ pet) => state.sides.findIndex((side) => activePet(side).id === pet);
    switch (type) {
      case 'TURN_START':
      case 'TURN_ACTION':
      case 'FORCED_SWITCH':
        return [
          [['currentPhase'], state.phase],
          [['currentTurn'], state.turn],
        ];
      case 'RAGE_CHANGE':
        return [[['players', seatOf(data.pet), 'rage'], data.after]];
      case 'DAMAGE': {
        const seat = seatOf(data.target);
        const side = state.sides[seat];
        return [
          [['players', seat, 'team', side.active, 'currentHp'], data.currentHp],
          [['players', seat, 'teamAlives'], living(side).length],
        ];
      }
      case 'SKILL_USE': {
        const seat = seatOf(data.user);
        if (seesSecrets(viewer, seat)) return false;
        const side = state.sides[seat];
        const skill = skillOf(side, data.skill);
        const path = ['players', seat, 'team', side.active, 'skills', activePet(side).skills.indexOf(skill)];
        return [[path, skillView(skill, false)]];
      }
      // These are rare and change a lot, so the server takes a whole view.
      case 'BATTLE_START':
      case 'PET_SWITCH':
      case 'BATTLE_END':
        return true;
      default:
        return false;
    }
  },

  // Checkpoints spare a node that takes over a battle from replaying all of it. This state is already plain JSON.
  // `replicate: 'state'` would store the result of `changes` for every message and viewer in the Raft log.
  save: (state) => state,
  load: (saved) => /** @type {State} */ (saved),

  // The last two are only for `serverv2 rules test`.
  invariant: ({ sides }) => sides.every(({ rage }) => rage >= 0 && rage <= MAX_RAGE) || 'rage is out of range',

  hidden: ({ sides }, seat) =>
    sides[other(seat)].team.flatMap((pet) => (pet.appeared ? [] : pet.skills.map(({ id }) => id))),
};
