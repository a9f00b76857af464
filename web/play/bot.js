// A second guest in the same tab, who plays by himself.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Game } from './game.js' */

import { split } from '../web/game/form.js'
import { pick, sample } from '../web/game/sample.js'
import { usesCreatures } from './game.js'
import { Seat } from './guest.js'
import { drawTeam, joining, schemaOf } from './pack.js'

/** So long he thinks, at least and at most. */
const THINKS_MS = [300, 900]
/** How many values it tries for a form. After that, it takes a listed choice or lets its time run out. */
const ATTEMPTS_MAX = 200
const ATTEMPTS_BESIDE_LIST = 10

let matched = false

/** @type {Seat} */
const seat = new Seat('bot', client => {
  client.on('matchSuccess', () => (matched = true))
  client.on('choose', async choices => {
    await new Promise(resolve => setTimeout(resolve, THINKS_MS[0] + Math.random() * (THINKS_MS[1] - THINKS_MS[0])))
    await answer(client, choices)
  })
  client.on('end', () => {
    matched = false
    client.close()
  })
})

/** @param {BattleClient<any>} client @param {any[]} offered */
async function answer(client, offered) {
  const choose = (/** @type {any} */ choice) => client.choose(choice)
  const { choices, forms } = split(offered)
  const ofType = (/** @type {(type: unknown) => boolean} */ fits) => choices.filter((/** @type {any} */ choice) => fits(choice?.type ?? choice))
  const listed = [ofType(type => type === 'use-skill'), ofType(type => type !== 'surrender' && type !== 'resign')].find(some => some.length > 0)
  const attempts = forms.length === 0 ? 0 : listed ? ATTEMPTS_BESIDE_LIST : ATTEMPTS_MAX
  for (let attempt = 0; attempt < attempts; attempt += 1) {
    const error = await choose(sample(pick(forms))).then(() => undefined, error => error)
    if (error?.code !== 'CHOICE_REFUSED') return
  }
  // The battle may be over by now.
  if (listed) await choose(pick(listed)).catch(() => {})
}

/** Goes on in his battle after the page was loaded anew. */
export async function resumeBot() {
  await seat.resume()
  if (!seat.client?.fighting) seat.client?.close()
}

/** Joins the queue and returns the player's id. @param {string} name @param {Game} game @param {Game['ruleSets'][number]} ruleSet */
export async function sendBot(name, game, ruleSet) {
  /** @type {BattleClient<any>} */
  const client = await seat.take(name)
  await client.join(...joining(game, name, usesCreatures(game) ? schemaOf(drawTeam()) : (pick(game.teams) ?? undefined), ruleSet))
  return client.playerId
}

/** Goes home, unless he has found somebody to fight. */
export async function recallBot() {
  await seat.client?.cancel().catch(() => {})
  if (!matched) seat.client?.close()
}
