// What 0.7.0 stored of several games and of a match opens and goes on. See tests/released/README.md.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { io } from 'socket.io-client'

import { closeAll, Guest } from './player.mjs'
import { run, temporary } from './programs.mjs'
import { rest, STEADY, Writer } from './rules/letters.mjs'
import { Node, serverv2 } from './server.mjs'
import { until } from './wait.mjs'

afterEach(closeAll)

const STORED = fileURLToPath(new URL('../released/117f915-games', import.meta.url))
const expected = JSON.parse(readFileSync(join(STORED, 'games.json'), 'utf8'))
const SETTINGS = {
  ...STEADY,
  CLUSTER_ENABLED: 'false',
  BIND_HOST: '127.0.0.1',
  CONSOLE: 'false',
  GUEST_AUTH: '',
  JWT_SECRET: '5d1c7e0b93a84f26b7c1e9d3a05f48726c3b9e1d7a4f0c58',
  BATTLE_REPORT_RETENTION: '36500d',
}
const SOURCES = {
  'data directory': dir => run('tar', ['--strip-components=2', '-xzf', join(STORED, 'data.tar.gz'), '-C', dir]),
  backup: dir => serverv2('restore', '--from', join(STORED, 'backup.bin'), '--data-dir', dir),
}

/** Checks the match's state and log, and adds to its total. */
async function continueMatch(t, node, { stateID, total }) {
  const { matchID, playerID, credentials } = expected.seat
  const [socket, heard] = [io(`${node.url}/count`, { transports: ['websocket'], forceNew: true }), {}]
  t.after(() => socket.close())
  socket.onAny((name, _, argument) => (heard[name] = argument))
  socket.emit('sync', matchID, playerID, credentials, 2)
  const { state, log } = await until('a sync', () => heard.sync)
  assert.deepEqual([state.G, log.length], [{ total }, stateID])
  socket.emit('update', { type: 'MAKE_MOVE', payload: { type: 'add', args: [1], playerID, credentials } }, stateID, matchID, playerID)
  assert.deepEqual((await until('an update', () => heard.update)).G, { total: total + 1 })
}

for (const [source, unpack] of Object.entries(SOURCES)) {
  test(`the games, the battle and the match in a ${source} of 0.7.0 go on`, async t => {
    const dir = temporary()
    await unpack(dir)
    const node = new Node(['run', '--port', '0', '--data-dir', dir], SETTINGS)
    t.after(() => node.kill())
    await node.start()
    await continueMatch(t, node, { stateID: 2, total: expected.G.total })
    await node.cli('cluster', 'upgrade')
    await continueMatch(t, node, { stateID: 3, total: expected.G.total + 1 })
    assert.equal(await (await fetch(node.url)).text(), '<h1>count</h1>')

    const ratingIn = async query => (await rest(node, `/elo/player/${expected.players[0].playerId}${query}`)).data[0].elo_rating
    assert.deepEqual([await ratingIn(''), await ratingIn('?game=first'), await ratingIn('?game=second')], [1216, 1216, 1184])

    const pair = await Promise.all(expected.players.map(it => Writer.at(node, it)))
    for (const player of pair) assert.deepEqual(await player.until('the view', () => player.view?.cells), expected.view.cells)
    await pair[1].choose('take')
    assert.equal((await pair[0].hears('BATTLE_END')).data.winner, pair[1].id)

    const guest = await Guest.create(node.url, { query: { playerId: expected.secretId, sessionId: 'a-session' } })
    await guest.ok('joinPrivateRoom', { roomCode: expected.roomCode })
  })
}
