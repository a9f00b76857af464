// An erased player of a scripted game: what they brought and typed is in no response, file or log line of any node.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { begin, closeAll, Player } from '../player.mjs'
import { createGuest, PATIENT, startCluster, storedIn, UNLIMITED, writePack } from '../server.mjs'
import { eventually, until } from '../wait.mjs'

const [NAME, DECK, TYPED] = ['Planted Name', 'planted-deck', 'planted-text']

/** Seat 0 plays alone. The rules repeat everything that they learn about the players. */
const RULES = `export default {
  start: players => ({ players, said: [] }),
  choices: (state, seat) => (seat === 0 ? ['stop', 'fail', { $form: { type: 'string', maxLength: 50 } }] : []),
  choose(state, seat, choice, tell) {
    if (choice === 'fail') throw new Error('a planned failure')
    state.said.push(choice)
    tell('all', 'SAID', state)
  },
  end: ({ said }) => said.at(-1) === 'stop' && { winner: 0, reason: 'had enough' },
}`

let cluster
before(async () => (cluster = await startCluster({ ...PATIENT, ...UNLIMITED, PACKS_DIR: writePack('talk', RULES) })))
after(() => (closeAll(), cluster?.stop()))

/** Returns everything that a node shows to the public and to operators about these battles, without logging in. */
async function shown(node, opponent, rooms) {
  const get = async path => (await fetch(`${node.url}/api/v1/${path}`)).text()
  const cli = (...args) => node.cli(...args, '--json').catch(error => error.stderr)
  const reports = JSON.parse(await get('battles')).data.map(({ id }) => id)
  const texts = await Promise.all([
    ...['battles', 'leaderboard', `players/${opponent}/battles`, ...reports.map(id => `battles/${id}`)].map(get),
    ...['player', 'room', 'battle', 'queue'].map(noun => cli(noun, 'list')),
    ...rooms.flatMap(room => [cli('room', 'show', room), cli('battle', 'show', room)]),
    cli('player', 'export', opponent, '--id', '--output', '-'),
    node.freshMetrics(),
  ])
  return texts.join('\n')
}

test('an erasure removes a player from finished, failed and running battles', async () => {
  const [first, second] = cluster.nodes
  const { playerId } = await createGuest(first.url)
  const renamed = await fetch(`${first.url}/api/v1/auth/update-player-name`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ playerId, name: NAME }),
  })
  assert.equal(renamed.status, 200)
  const [rooms, bob] = [[], await createGuest(second.url)]
  for (const last of ['stop', 'fail', undefined]) {
    const connect = (node, id, team) => Player.create(node.url, { query: { playerId: id, sessionId: `session-${last}` }, team })
    const pair = [await connect(first, playerId, { team: { deck: DECK } }), await connect(second, bob.playerId, { team: {} })]
    const [ann] = await begin(pair)
    rooms.push(ann.room)
    await ann.play(1, () => TYPED)
    if (last) await ann.play(1, () => last).then(() => ann.until('the end', () => ann.end || ann.isClosed))
  }
  const planted = [NAME, DECK, TYPED, playerId]
  const found = text => planted.filter(value => text.includes(value))
  for (const node of cluster.nodes) {
    await until('all planted values', async () => found(await shown(node, bob.playerId, rooms)).length === planted.length)
  }

  await first.cli('player', 'erase', playerId, '--id', '--yes')
  await first.cli('erasure', 'scrub')
  for (const node of cluster.nodes) {
    assert.deepEqual(found(await shown(node, bob.playerId, rooms)), [], 'responses')
    assert.deepEqual(found(await eventually('the files', () => storedIn(node))), [], 'files')
    assert.deepEqual(found(node.log.replaceAll(playerId, '')), [], 'log lines')
  }
})
