// Two guests fight a whole battle: node example.mjs http://127.0.0.1:8102

import { BattleClient, createGuest } from 'serverv2-client'

const url = process.argv[2] ?? 'http://127.0.0.1:8102'
const all = (/** @type {number} */ value) => ({ hp: value, atk: value, def: value, spa: value, spd: value, spe: value })

/** Returns a pet at the maximum level, with evenly spread stats. */
const pet = (/** @type {string} */ species, /** @type {string[]} */ ...skills) =>
  ({ name: species, species, skills, level: 100, nature: /** @type {const} */ ('Hardy'), evs: all(85), ivs: all(31) })

/** Plays one battle. */
async function play(/** @type {string} */ name, /** @type {ReturnType<typeof pet>[]} */ team) {
  const { playerId, token } = await createGuest(url, name)
  const client = new BattleClient({ url, playerId, token })
  client.on('choose', choices => client.choose(choices[0]))
  client.on('state', (state, message) => {
    if (message?.type === 'TURN_END') console.log(`${name} after turn ${message.data.turn}:`, lives(state, playerId))
  })
  const ended = new Promise(resolve => client.on('end', resolve))
  await client.connect()
  await client.join({ name, team })
  const { winner, reason } = await ended
  client.close()
  console.log(winner === playerId ? `${name} has won: ${reason}` : `${name} has not won`)
}

/** Returns the remaining HP of the player's pets. */
function lives(/** @type {import('serverv2-client').BattleView} */ { players }, /** @type {string} */ id) {
  return players.find(player => player.id === id)?.team.map(pet => `${pet.currentHp} of ${pet.maxHp}`).join(', ')
}

await Promise.all([
  play('Ann', [pet('pet_brandlet', 'skill_kiln_breath', 'skill_cinder_flick'), pet('pet_mosskin', 'skill_twig_rap')]),
  play('Bob', [pet('pet_pondril', 'skill_spout_jet', 'skill_brook_slap'), pet('pet_gravelo', 'skill_pebble_kick')]),
])
