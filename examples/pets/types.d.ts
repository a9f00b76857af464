// The types of pets.js. The shapes that clients see are specified in docs/protocol/battle-messages.md.
import type { End, Rules, Tell as TellOf } from '../../rules/rules.d.ts';

export type { End, Seat, Viewer } from '../../rules/rules.d.ts';

export type Stat = 'hp' | 'atk' | 'def' | 'spa' | 'spd' | 'spe';

/** A pet in a player's team, after the server has parsed it. */
export interface TeamPet {
  /** Unique in its team. Only the ready-made `teams` have none. */
  id?: string;
  name: string;
  species: string;
  level: number;
  evs: Record<Stat, number>;
  ivs: Record<Stat, number>;
  nature: string;
  skills: string[];
  gender?: string;
  height?: number;
  weight?: number;
  maxHp?: number;
  ability?: string;
  emblem?: string;
}

/** The `[settings]` table of a rule set. */
export interface Settings {
  /** Pets need a gender, and may only have skills that they have learned. */
  strict_teams?: boolean;
  starting_rage?: number;
}

export interface SkillData {
  baseId: string;
  element: string;
  category: 'Physical' | 'Special' | 'Status' | 'Climax';
  target: 'self' | 'opponent';
  power: number;
  /** The cost. */
  rage: number;
  accuracy: number;
  priority: number;
  multihit: number | [number, number];
  sureHit: boolean;
  tag: string[];
}

export interface Species {
  element: string;
  base: Record<Stat, number>;
  /** The level at which each skill is learned. */
  learns: Map<string, number>;
}

export interface Skill {
  id: string;
  baseId: string;
  /** Once used, the opponent sees it. */
  used: boolean;
}

export interface Pet {
  id: string;
  name: string;
  species: string;
  element: string;
  level: number;
  hp: number;
  stats: Record<Exclude<Stat, 'hp'> | 'maxHp' | 'height' | 'weight', number>;
  skills: Skill[];
  /** Ability and emblem. They are shown and have no effect. */
  marks: string[];
  /** Once it has been in battle, the opponent sees it. */
  appeared: boolean;
}

export type Choice = { player: string } & (
  | { type: 'use-skill'; skill: string; target: SkillData['target'] }
  | { type: 'switch-pet'; pet: string }
  | { type: 'do-nothing' }
  | { type: 'surrender' }
);

export interface Side {
  id: string;
  name: string;
  rage: number;
  team: Pet[];
  /** Index into `team`. */
  active: number;
  /** What the player has to decide: an action, a fainted pet's replacement, or a free switch after a knockout. */
  asked: 'action' | 'replacement' | 'free-switch' | null;
  /** Secret until everyone who is asked has chosen. */
  chosen: Choice | null;
}

export interface State {
  phase: 'SELECTION_PHASE' | 'EXECUTION_PHASE' | 'SWITCH_PHASE' | 'ENDED';
  turn: number;
  sides: Side[];
  result: End | null;
}

export interface Messages {
  BATTLE_START: Record<string, never>;
  BATTLE_END: { winner: string; reason: string };
  TURN_ACTION: { player: string[] };
  TURN_START: { turn: number };
  TURN_END: { turn: number };
  FORCED_SWITCH: { player: string[] };
  FAINT_SWITCH: { player: string };
  PET_SWITCH: { player: string; fromPet: string; toPet: string; currentHp: number };
  PET_DEFEATED: { pet: string; killer: string };
  SKILL_USE: { user: string; target: SkillData['target']; skill: string; baseSkill: string; rage: number };
  SKILL_USE_FAIL: { user: string; skill: string; reason: 'faint' };
  SKILL_MISS: { user: string; target: string; skill: string; reason: 'accuracy' };
  SKILL_USE_END: { user: string };
  RAGE_CHANGE: { player: string; pet: string; before: number; after: number; reason: string };
  DAMAGE: {
    source: string;
    target: string;
    damage: number;
    currentHp: number;
    maxHp: number;
    isCrit: boolean;
    effectiveness: number;
    damageType: 'Physical' | 'Special';
  };
}

export type Tell = TellOf<Messages>;
export type PetRules = Rules<State, Choice, object, Messages, TeamPet[]>;
