// The clients and lobby calls of six versions of boardgame.io, against their own server and ours. SEED=N varies the moves.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { compared, lobby, play, withoutLobby } from './script.mjs'
import { Site, synced } from './site.mjs'

const OUTCOMES = ['moves.bid taken', 'moves.bid refused', 'moves.say taken', 'moves.fail refused', 'moves.polish refused', 'events.endTurn taken', 'undo taken', 'undo refused']

for (const minor of [39, 42, 44, 45, 49, 50]) {
  test(`version 0.${minor} differs from its own server only as listed`, async t => {
    await compared(t, minor, async pair => {
      await lobby(pair)
      await withoutLobby(pair)
      let outcomes = new Set()
      for (let match = 0; match < 3 || OUTCOMES.some(it => !outcomes.has(it)); match++) {
        assert.ok(match < 12, `the matches had only ${[...outcomes]}`)
        outcomes = outcomes.union(await play(pair, 2 + (match % 3), 1_000 * Number(process.env.SEED ?? 1) + 20 * minor + match))
      }
    })
  })
}

for (const minor of [44, 50]) {
  test(`clients of 0.${minor} keep their connection through a minute of silence, on each transport`, async t => {
    const site = await Site.create(minor, { Talk: './games.js' })
    t.after(() => site.stop())
    const { url, stop } = await startServer(await site.settings())
    t.after(stop)
    const seats = await site.seats(url, 'default')
    const clients = await Promise.all(['polling', 'websocket'].map((name, at) => synced(site.tapped(url, 'default', seats[at], { transports: [name] }))))
    const beats = [0, 0]
    for (const [at, { transport }] of clients.entries()) transport.socket.io.engine.on('packet', ({ type }) => (beats[at] += /^p[io]ng$/.test(type)))
    await until(() => `six heartbeats, not ${beats}`, () => beats.every(count => count >= 6))
    clients[0].moves.say('awake')
    await until('the move', () => clients[1].heard.update.length > 0)
    assert.deepEqual(clients.map(({ heard }) => heard.sync.length), [1, 1])
  })
}
