// The npm client in games of a studio's own.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { Client, closeClients, withoutRecord } from '../npm-client.mjs'
import { run } from '../programs.mjs'
import { PATIENT, startServer, writePack } from '../server.mjs'
import { within } from '../wait.mjs'
import { sail } from './captain.mjs'

const here = fileURLToPath(new URL('.', import.meta.url))
const HARBOUR = join(here, '../../../examples/harbour')
/** The players who answer at once must be in time on a busy host too. */
const TURN_S = 5

/**
 * Both show a number, again and again: 1 is always what may be chosen first, and what is seen is no object. A `surrender`
 * gives up one round.
 */
const FINGERS = `export default {
  start: () => ({ shown: [0, 0], points: [0, 0] }),
  choices: ({ shown }, seat) => (shown[seat] ? [] : [1, 2, { type: 'surrender' }]),
  choose({ shown, points }, seat, choice) {
    shown[seat] = choice
    if (shown.includes(0)) return
    const quitter = shown.findIndex(it => it.type === 'surrender')
    points[quitter >= 0 ? 1 - quitter : shown[0] === shown[1] ? 0 : 1] += 1
    shown.fill(0)
  },
  end: ({ points }) => (points.includes(3) ? { winner: points.indexOf(3), reason: 'three points' } : null),
  view: ({ points }) => points,
}`

const PACKS_DIR = writePack('fingers', FINGERS)
let fingers
before(async () => (fingers = await startServer({ ...PATIENT, PACKS_DIR })))
afterEach(closeClients)
after(() => fingers?.stop())

/** Plays a battle of fingers: the two do this whenever they are asked. Gives them, and how it ended for each. */
async function play(acts, { url = fingers.url, tap } = {}) {
  const players = [await Client.create(url, { tap }), await Client.create(url)]
  const ends = players.map(player => new Promise(resolve => player.on('end', resolve)).then(withoutRecord))
  for (const [seat, player] of players.entries()) {
    player.asked = 0
    player.on('choose', choices => acts[seat](player, choices, (player.asked += 1)))
    await player.join()
  }
  return { players, ends: await within('end of the battle', Promise.all(ends)) }
}

const first = async (client, [choice]) => assert.equal(await client.choose(choice), true)

test('the types of a client are those of its game', async () => {
  const tsc = join(here, '../node_modules/.bin/tsc')
  await run(tsc, ['-p', join(here, 'tsconfig.client.json')]).catch(({ stdout }) => assert.fail(stdout))
})

test('two clients play a whole battle of the harbour, and each is asked once for each ship', async () => {
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: HARBOUR })
  try {
    const sailing = Promise.all([sail(await Client.create(url), 'lookout', 0), sail(await Client.create(url), 'smuggler', 50)])
    const captains = await within('end of the battle', sailing)
    const [{ end, taken, arrived }, other] = captains
    assert.deepEqual([other.end, other.taken, other.arrived], [end, taken, arrived])
    assert.notEqual(taken.length, 0)
    for (const { asked, late } of captains) assert.deepEqual([asked, late], [arrived, 0])
    if (end.reason === 'monopoly') return
    const [winner, loser] = captains.sort((a, b) => b.worth - a.worth)
    const expected = winner.worth === loser.worth ? [null, 'equal_cargo'] : [winner.playerId, 'richer_cargo']
    assert.deepEqual([end.winner, end.reason], expected)
  } finally {
    await stop()
  }
})

test('who lets his time pass is asked anew, though he may choose the same', async t => {
  const { url, stop } = await startServer({ PACKS_DIR, TURN_TIME_LIMIT: String(TURN_S) })
  t.after(stop)
  const slow = async (client, choices, count) => count === 2 || (await first(client, choices))
  const { players, ends } = await play([first, slow], { url })
  const [ann, bob] = players
  assert.deepEqual(ends[0], { winner: ann.playerId, reason: 'three points' })
  assert.deepEqual(ends[1], ends[0])
  assert.deepEqual([ann.asked, bob.asked], [3, 3])
})

test('a choice whose answer was lost counts once, and a list is brought up to date, too', async () => {
  let broken = 0
  const breaking = socket => {
    socket.onAnyOutgoing(name => {
      // It is on its way; nobody will hear the answer.
      if (name === 'submitPlayerSelection' && broken++ === 0) setImmediate(() => socket.io.engine.close())
    })
  }
  const { players, ends } = await play([(client, [choice]) => client.choose(choice), first], { tap: breaking })
  assert.equal(broken > 1, true)
  assert.deepEqual(ends[1], ends[0])
  for (const { state } of players) assert.deepEqual(state, [3, 0])
  assert.equal(players[1].asked, 3)
})

test('a spectator follows a view that is a list', async () => {
  const watcher = await Client.create(fingers.url)
  const ended = new Promise(resolve => watcher.on('end', resolve))
  const players = [await Client.create(fingers.url), await Client.create(fingers.url)]
  const watching = new Promise(resolve => players[0].on('battle', ({ id }) => resolve(watcher.watch(id))))
  for (const player of players) {
    player.on('choose', ([choice]) => watching.then(() => player.choose(choice)))
    await player.join()
  }
  assert.deepEqual(await within('end of the battle', ended), { winner: players[0].playerId, reason: 'three points' })
  assert.deepEqual(watcher.state, [3, 0])
})

test('a player may give up while the other one thinks', async () => {
  const leave = async (client, choices) => {
    await first(client, choices)
    assert.equal(await client.choose(choices[0]), false, 'it is not his turn')
    await client.surrender()
  }
  const { players, ends } = await play([leave, () => {}])
  assert.deepEqual(ends, Array(2).fill({ winner: players[1].playerId, reason: 'surrender' }))
})

test('a choice of type surrender that the rules offer keeps its meaning', async () => {
  const { players, ends } = await play([(client, choices) => client.choose(choices.at(-1)), first])
  assert.deepEqual(ends, Array(2).fill({ winner: players[1].playerId, reason: 'three points' }))
})
