// A step of a scripted battle on the wire, for a client that asks for steps and for one that does not.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { startServer } from '../server.mjs'
import { lettersPack, STEADY, Writer } from './letters.mjs'

let server
before(async () => (server = await startServer({ ...STEADY, PACKS_DIR: lettersPack() })))
after(() => (closeAll(), server?.stop()))

/** Returns a list that gets the name of each frame about the battle that a player receives. @param {Writer} player */
function framesOf({ socket }) {
  const frames = []
  socket.io.on('packet', ({ id, data }) => ['ping', 'updateState'].includes(data[0]) || frames.push(id === undefined ? data[0] : 'ack'))
  return frames
}

test('a step is one event before the ack for a client that asks, and the older events for its opponent', async () => {
  const [ann, bob] = [await Writer.at(server, undefined, { steps: 'true' }), await Writer.at(server)]
  for (const player of [ann, bob]) await player.ok('joinMatchmaking', { team: null })
  await Promise.all([ann, bob].map(player => player.hears('matchSuccess').then(() => player.ok('ready'))))
  const start = await ann.hears('battleStep')
  const { data, prompt, optional } = await ann.ask('getAvailableSelection')
  assert.deepEqual([start.choices, start.prompt, start.optional], [data, prompt, optional])
  const { snapshots } = await bob.hears('timerSnapshot')
  assert.deepEqual(...[start.clocks, snapshots].map(clocks => clocks.map(({ playerId, config }) => [playerId, config])))

  const [hers, his] = [ann, bob].map(framesOf)
  await ann.ok('submitPlayerSelection', 'one', { prompt })
  await bob.choose('two')
  await ann.until('her turn', () => ann.heard('battleStep').length === 3)
  await bob.until('his clocks', () => bob.heard('timerSnapshot').length === 3)
  assert.deepEqual(hers, ['battleStep', 'ack', 'battleStep'])
  assert.deepEqual(his, ['battleEvent', 'timerSnapshot', 'battleEvent', 'ack', 'timerSnapshot'])

  const steps = ann.heard('battleStep')
  assert.deepEqual(steps.flatMap(it => it.messages), bob.heard('battleEvent'))
  assert.deepEqual([steps[1].choices, steps[1].prompt, steps[2].prompt > prompt], [[], undefined, true])
  const { timestamp, remainingTurnTime, remainingTotalTime } = bob.heard('timerSnapshot')[2].snapshots[0]
  assert.deepEqual([steps[2].timestamp, steps[2].clocks[0]], [timestamp, { state: 'running', remainingTurnTime, remainingTotalTime }])
})
