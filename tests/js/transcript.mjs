// Records what the server sends during some battles of the built-in game, for `durable.mjs` to replay. The players
// choose as those of `tests/bench/parts/player_pair.rs` do.
//
//   SERVERV2_BIN=… node transcript.mjs FILE

import { writeFile } from 'node:fs/promises'

import { closeAll, match, twoPlayers } from './player.mjs'
import { startServer } from './server.mjs'

/** @import { Player } from './player.mjs' */

/**
 * The result of one input (`ready` or a choice), for each seat: the events received, and the choices then on offer.
 * @typedef {{ events: [string, unknown][][], offers: { type: string }[][] }} Step
 */

const BATTLES = 16
/** As in `tests/it/harness/team.rs`. */
const STARTER_HP = 900
/** Events that no input causes. */
const UNRELATED = ['ping', 'updateState', 'matchSuccess']
const PREFERRED = ['use-skill', 'switch-pet', 'do-nothing']

/** @param {string} url @returns {Promise<Player[]>} */
async function matchedPair(url) {
  const pair = await twoPlayers([url])
  for (const player of pair) player.team.team[0].maxHp = STARTER_HP
  return await match(pair)
}

/** @param {Step['offers'][number]} offers */
function pick(offers) {
  const best = PREFERRED.map(type => offers.filter(offer => offer.type === type)).find(kind => kind.length > 0)
  return best?.[Math.floor(Math.random() * best.length)]
}

/** @param {Player[]} pair @returns {Promise<Step[]>} */
async function record(pair) {
  const steps = []
  const received = pair.map(({ socket }) => {
    const events = []
    socket.onAny((name, data) => UNRELATED.includes(name) || events.push([name, structuredClone(data)]))
    return events
  })
  const hasEnded = () => pair[0].end
  const input = async (seat, ...event) => {
    await pair[seat].ok(...event)
    // These acks follow the events of the input.
    const acks = await Promise.all(pair.map(fighter => fighter.ask('getAvailableSelection')))
    if (hasEnded()) await Promise.all(pair.map(fighter => fighter.hears('roomClosed')))
    steps.push({ events: received.map(events => events.splice(0)), offers: acks.map(ack => ack.data ?? []) })
  }
  for (const seat of [0, 1]) await input(seat, 'ready')
  while (!hasEnded()) {
    const choices = steps.at(-1).offers.map(pick)
    if (!choices.some(Boolean)) throw new Error('the battle is not over, but neither player can choose')
    for (const seat of [0, 1]) if (choices[seat]) await input(seat, 'submitPlayerSelection', choices[seat])
  }
  return steps
}

const server = await startServer()
const pairs = []
try {
  while (pairs.length < BATTLES) pairs.push(await matchedPair(server.url))
  await writeFile(process.argv[2], JSON.stringify(await Promise.all(pairs.map(record))))
} finally {
  closeAll()
  await server.stop()
}
