// Whole battles with the official client, over each way of transport.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { begin, closeAll, match, twoPlayers } from './player.mjs'
import { PATIENT, startServer } from './server.mjs'

let server
before(async () => (server = await startServer({ ...PATIENT, GUEST_AUTH: '' })))
afterEach(closeAll)
after(async () => server?.stop())

const transports = {
  websocket: ['websocket'],
  polling: ['polling'],
  'polling, then websocket': ['polling', 'websocket'],
}

for (const [name, list] of Object.entries(transports)) {
  test(`two players fight a whole battle by ${name}`, async () => {
    const [a, b] = await match(await twoPlayers([server.url], { transports: list }))
    for (const player of [a, b]) {
      const state = await player.ok('getState')
      assert.equal(state.status, 'Unstarted')
      assert.deepEqual(await player.ok('getAvailableSelection'), [])
    }
    // The later client waits for this acknowledgement, the seed client gives no callback.
    await a.ready()
    b.socket.emit('ready')
    await Promise.all([a.play(), b.play()])
    assert.deepEqual(a.end, b.end)
    assert.equal(a.end.reason, 'all_pet_fainted')
    assert.ok([a.publicId, b.publicId, null].includes(a.end.winner))
    for (const player of [a, b]) {
      assert.deepEqual(await player.hears('roomClosed'), { roomId: a.room })
      assert.equal(player.heard('BATTLE_END').length, 1, 'exactly one BATTLE_END')
      const closed = player.events.findIndex(([name]) => name === 'roomClosed')
      assert.deepEqual(player.heard('BATTLE_END', closed), [], 'BATTLE_END precedes roomClosed')
    }
    assert.deepEqual([...a.story], [...b.story])
    assert.ok(a.story.has(0))
    const used = a.socket.io.engine.transport.name
    assert.equal(used, list.at(-1), 'the battle ended on the transport it was to end on')
  })
}

test('a client whose connection broke goes on in its battle', async () => {
  const [a, b] = await begin(await twoPlayers([server.url]))
  const playing = b.play()
  await a.play(2)
  await a.prompted()
  a.socket.io.engine.close()
  await a.hears('battleReconnect')
  await Promise.all([a.play(), playing])
  assert.deepEqual(a.end, b.end)
  assert.equal(a.sequence, b.sequence)
})
