// The messages of a battle as sentences.

/** @import { BattleMessage, BattleView } from '../web/client/protocol.js' */

import { named, nameOf, words } from './words.js'

/**
 * What a message tells; nothing if there is nothing to tell.
 * @param {BattleMessage} message
 * @param {BattleView} state The battle after it.
 * @param {string} me The id of who reads it.
 * @returns {string | undefined}
 */
export function sentence({ type, data }, { players }, me) {
  const say = words()
  const rival = players.find(({ id }) => id !== me)?.name ?? ''
  const found = (/** @type {string} */ id) => players.flatMap(({ team }) => team).find(pet => pet.id === id)
  const plain = (/** @type {string} */ id) => {
    const pet = found(id)
    return pet ? nameOf(pet) : ''
  }
  const pet = (/** @type {string} */ id) => {
    const owner = players.find(({ team }) => team.some(pet => pet.id === id))
    return owner?.id === me ? say.yours(plain(id)) : say.theirs(owner?.name ?? rival, plain(id))
  }
  const skill = (/** @type {string} */ user, /** @type {string} */ id) => {
    const baseId = found(user)?.skills?.find(skill => skill.id === id)?.baseId
    return baseId ? named(baseId) : say.aSkill
  }
  switch (type) {
    case 'BATTLE_START':
      return players.some(({ id }) => id === me) ? say.begin(rival) : say.watching
    case 'SKILL_USE':
      return say.uses(pet(data.user), named(data.baseSkill))
    case 'SKILL_MISS':
      return say.misses(pet(data.target))
    case 'SKILL_USE_FAIL':
      if (data.reason === 'faint') return undefined
      return data.reason === 'no_rage' ? say.tired(pet(data.user), skill(data.user, data.skill)) : say.late(pet(data.user))
    case 'DAMAGE': {
      const factor = data.effectiveness > 1 ? say.strong : data.effectiveness < 1 ? say.weak : ''
      return [say.hurt(pet(data.target), data.damage), data.isCrit && say.critical, factor].filter(Boolean).join(' ')
    }
    case 'PET_SWITCH':
      return data.player === me
        ? say.youSend(plain(data.toPet))
        : say.sends(players.find(({ id }) => id === data.player)?.name ?? rival, plain(data.toPet))
    case 'PET_DEFEATED':
      return say.faints(pet(data.pet))
    default:
      return undefined
  }
}
