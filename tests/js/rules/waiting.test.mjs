// The battle of a new boardgame.io project, which has no clocks, while its players are away. It needs a server with failpoints.

import assert from 'node:assert/strict'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { temporary } from '../programs.mjs'
import { startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { built, pair, pathOf, project } from './boardgame-io/projects.mjs'
import { rest, STEADY } from './letters.mjs'

const GAME = `export default {
  setup: () => ({ steps: 0 }),
  moves: { step({ G, events }) { G.steps++; events.endTurn() } },
  endIf: ({ G }) => G.steps > 3 && { winner: '1' },
}`

/** @param {import('node:test').TestContext} t */
async function begin(t) {
  const file = join(temporary(), 'skip')
  const PACKS_DIR = await built(project(GAME, { 'rulesets/friends.toml': readFileSync(pathOf('examples/boardgame-io/rulesets/friends.toml')) }))
  const { url, node, stop } = await startServer({ ...STEADY, PACKS_DIR, FAILPOINTS: `skip=return(${file})` })
  t.after(() => (closeClients(), stop()))
  /** @param {number} minutes */
  async function pass(minutes) {
    writeFileSync(`${file}.new`, String(minutes * 60_000))
    renameSync(`${file}.new`, file)
    await until('the clock to advance', () => !existsSync(file))
    await Client.create(url)
  }
  const players = await pair(url)
  return { node, players, pass, roomId: players[0].status.battle.id }
}

/** @param {Client} player */
const step = player => until('a move', () => player.status.choices.length > 0 && player.choose({ action: 'moves.step', args: '[]' }))

test('nobody loses by being away, and the battle goes on days after both have left', async t => {
  const { node, players, pass, roomId } = await begin(t)
  const [ann, bob] = players
  await step(ann)
  bob.goOffline()
  await until('the notice', () => ann.status.players[1].awayUntil)
  await pass(20)
  assert.equal(ann.status.result, undefined)

  ann.goOffline()
  await until('an idle battle', async () => (await pass(16), !(await node.cli('room', 'list', '--json')).includes(roomId)))
  await pass(3 * 24 * 60)
  const again = await Client.create(node.url, { playerId: bob.playerId, token: bob.token })
  await until('the turn in the list', async () => (await again.correspondence.list(), again.status.correspondence.battles[0].isYourTurn))
  await again.correspondence.open(roomId)
  await step(again)
  // A client that was only offline finds the battle by itself.
  ann.goOnline()
  await step(ann)
  await step(again)
  await until('the end', () => ann.status.result)
  assert.equal(ann.status.result.winner, bob.playerId)
  await until('the report', async () => (await rest(node, '/battles')).data?.[0]?.winner_id === bob.playerId)

  await ann.correspondence.request(undefined, { rematchOf: roomId })
  assert.ok((await again.correspondence.request(undefined, { rematchOf: roomId })).roomId)
})

test('players who stay connected play on after four hours', async t => {
  const { players, pass } = await begin(t)
  await step(players[0])
  await pass(4 * 60)
  await until('the battle to be opened again', () => players.every(({ status }) => status.isCorrespondence && status.view))
  for (const seat of [1, 0, 1]) await step(players[seat])
  await until('the end', () => players[0].status.result)
  assert.deepEqual(players[0].ends.map(({ winner }) => winner), [players[1].playerId])
})
