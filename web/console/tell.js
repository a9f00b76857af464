// A battle's messages as sentences.

import { h } from '../web/dom.js'
import { label, short } from '../web/game/json.js'
import { plain } from '../web/words.js'

/** @typedef {import('./types.js').Message} Message */
/** @typedef {import('./types.js').BattleState} BattleState */
/** @typedef {import('../web/dom.js').Child} Child */
/** @typedef {{pet: (id: string) => Child, player: (id: string) => Child}} Names */
/** The players of a battle, by seat. @typedef {{id: string, name: string}[]} Seats */

/** The raw message has the rest. */
const CHARS_MAX = 400

/** Messages that only carry numbers, which the figures of the players show. */
const QUIET = new Set(['RAGE_CHANGE', 'SKILL_USE_END', 'TURN_START', 'TURN_END'])

/** @param {Message} message */
export const isQuiet = message => QUIET.has(message.type)

/** @type {Record<string, string>} */
const FAILURES = { no_rage: 'not enough rage', invalid_target: 'the target has fainted', faint: 'it has fainted' }

/** @type {Record<string, string>} */
const ENDS = {
  all_pet_fainted: 'all of one side’s pets fainted',
  surrender: 'the opponent surrendered or left',
  timeout: 'the opponent ran out of time',
  total_time_timeout: 'the opponent ran out of time',
  disconnect: 'a player left',
  expired: 'the battle expired',
  banned: 'a player was banned',
  erased: 'a player was erased',
  rules_failed: 'the rules failed',
  aborted: 'the battle was aborted',
  abandoned: 'the battle was abandoned',
}

/** Words the reason for a battle's end. One of the rules' own stays as it is. @param {string} reason */
export const endReason = reason => (Object.hasOwn(ENDS, reason) ? ENDS[reason] : reason)

/** @type {Record<string, (data: Record<string, any>, names: Names) => Child>} */
const SENTENCES = {
  BATTLE_START: () => 'The battle starts',
  TURN_START: ({ turn }) => `Turn ${turn} starts`,
  TURN_END: ({ turn }) => `Turn ${turn} ends`,
  TURN_ACTION: () => 'Both players choose',
  FORCED_SWITCH: ({ player }, names) => [both(player, names), ' must send out another pet'],
  FAINT_SWITCH: ({ player }, names) => [names.player(player), ' may switch after the knockout'],
  PET_SWITCH: ({ player, fromPet, toPet }, names) => [
    names.player(player),
    ' recalls ',
    names.pet(fromPet),
    ' and sends out ',
    names.pet(toPet),
  ],
  PET_DEFEATED: ({ pet }, names) => [names.pet(pet), ' faints'],
  SKILL_USE: ({ user, baseSkill, rage }, names) => [
    names.pet(user),
    ' uses ',
    h('i', null, plain(String(baseSkill))),
    rage > 0 && h('span', { class: 'soft' }, ` for ${rage} rage`),
  ],
  SKILL_USE_FAIL: ({ user, reason }, names) => [names.pet(user), ' can’t act: ', FAILURES[reason] ?? String(reason)],
  SKILL_MISS: ({ target }, names) => ['It misses ', names.pet(target)],
  SKILL_USE_END: ({ user }, names) => [names.pet(user), ' finishes its move'],
  DAMAGE: ({ target, damage, currentHp, maxHp, isCrit, effectiveness }, names) => [
    names.pet(target),
    ` loses ${damage} HP`,
    h(
      'span',
      { class: 'soft' },
      `, ${currentHp} of ${maxHp} left`,
      isCrit && ', critical',
      effectiveness > 1 && ', very effective',
      effectiveness < 1 && ', not very effective',
    ),
  ],
  RAGE_CHANGE: ({ player, before, after }, names) => [names.player(player), `: rage ${before} → ${after}`],
  BATTLE_END: ({ winner, reason }, names) =>
    winner ? [names.player(winner), ' wins: ', endReason(String(reason))] : 'The battle ends without a winner',
}

/** @param {string | string[]} players @param {Names} names */
const both = (players, names) => [players].flat().map((player, at) => [at > 0 && ' and ', names.player(player)])

/** @param {any} value @param {string[]} keys */
const hasTexts = (value, ...keys) => keys.every(key => typeof value?.[key] === 'string')
/** @param {any} list @param {(item: any) => boolean} fits */
const isListOf = (list, fits) => Array.isArray(list) && list.length > 0 && list.every(fits)
/** @param {any} pet */
const isPet = pet => hasTexts(pet, 'id', 'name', 'speciesID', 'element') && [pet.currentHp, pet.maxHp].every(Number.isFinite)
/** @param {any} player */
const isFighter = player =>
  hasTexts(player, 'id', 'name') && [player.rage, player.maxRage].every(Number.isFinite) && isListOf(player.team, isPet)

/** Returns the players of a state in the built-in game's format, and none for any other JSON. @param {any} state @returns {import('./types.js').Fighter[]} */
export const fightersOf = state => (isListOf(state?.players, isFighter) ? state.players : [])

/** One line for any JSON, with names for the players' ids. @param {unknown} value @param {Seats} seats */
export function inWords(value, seats) {
  /** @param {any} part @returns {any} */
  const withNames = part => {
    if (Array.isArray(part)) return part.map(withNames)
    if (part?.constructor === Object) return Object.fromEntries(Object.entries(part).map(withNames))
    return seats.find(({ id }) => id === part)?.name ?? part
  }
  return short(label(withNames(value ?? null)), CHARS_MAX)
}

/** What the server says in any scripted battle. @type {typeof SENTENCES} */
const SCRIPTED = {
  BATTLE_START: SENTENCES.BATTLE_START,
  TURN_ACTION: ({ player, isHidden }, names) => (isHidden || !player ? 'Waiting for a choice' : ['Waiting for ', both(player, names)]),
  BATTLE_END: (data, names) => {
    const winners = [data.places ?? []].flat().filter(it => it?.result === 'won')
    const ids = winners.map(it => it.playerId)
    return ids.length > 1 ? [both(ids, names), ' win: ', endReason(String(data.reason))] : SENTENCES.BATTLE_END(data, names)
  },
}

/** Returns a sentence for a message that the server words, and otherwise its type and data. @param {Message} message @param {BattleState} state @param {Seats} seats */
export function tell({ type, data }, state, seats) {
  const sentences = fightersOf(state).length > 0 ? SENTENCES : SCRIPTED
  if (Object.hasOwn(sentences, type) && data?.constructor === Object) return sentences[type](data, namesOf(state, seats))
  return [plain(type.toLowerCase()), JSON.stringify(data) !== '{}' && h('span', { class: 'soft' }, ' ', inWords(data, seats))]
}

/** The rules are told `disconnect` of a ban and an erasure, too. @type {Record<string, string>} */
const LEAVES = { surrender: ' gives up', disconnect: ' leaves or is removed' }

/** Says what a player of a scripted battle has done. @param {import('./types.js').Call} call @param {Seats} seats @returns {Child} */
export function tellCall({ seat, choose, timeout, leave, reason = 'surrender' }, seats) {
  const who = named(seats[seat]?.name ?? `Seat ${seat}`, seat)
  if (timeout) return [who, ' runs out of time']
  if (leave) return [who, LEAVES[reason] ?? ` leaves: ${plain(reason)}`]
  const optional = choose?.$optional
  return [who, ' chooses ', h('b', null, h('bdi', null, inWords(optional ?? choose, seats))), optional !== undefined && ' (optional)']
}

/** Names by id, marked with the side that they are on. @param {BattleState} state @param {Seats} seats @returns {Names} */
function namesOf(state, seats) {
  /** @type {Map<string, Child>} */
  const known = new Map(seats.map(({ id, name }, seat) => [id, named(name, seat)]))
  for (const [side, { id, name, team }] of fightersOf(state).entries()) {
    known.set(id, named(name, side))
    for (const pet of team) known.set(pet.id, named(pet.name || plain(pet.speciesID), side))
  }
  /** @param {string} id */
  const find = id => {
    const element = known.get(id)
    return element instanceof Node ? element.cloneNode(true) : String(id)
  }
  return { pet: find, player: find }
}

/** @param {string} name @param {number} side */
const named = (name, side) => h('bdi', { class: `side-${side}` }, name)
