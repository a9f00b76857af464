// Everything that tells of a battle, a rating or a queue names its game. Both games have the rated rule set `cup`.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'

import { backend, start, startReceiver } from '../backend.mjs'
import { closeAll } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { startServer, writeFiles } from '../server.mjs'
import { startPostgres, startRedis } from '../services.mjs'
import { eventually, until } from '../wait.mjs'
import { lettersPack, rest, writers } from './letters.mjs'

/** @import { Node } from '../server.mjs' */
/** @import { Writer } from './letters.mjs' */

/** Starts a node with the games `letters` and `notes`. @param {import('node:test').TestContext} t @param {Record<string, string>} [env] */
async function twoGames(t, env) {
  const [PACKS_DIR, hooks] = [temporary(), await startReceiver()]
  for (const id of ['letters', 'notes']) {
    const dir = lettersPack({ dir: join(PACKS_DIR, id), ruleSets: { cup: 'rating = "elo"', [`of_${id}`]: '' } })
    writeFiles({ 'pack.json': JSON.stringify({ id, rules: 'rules.js' }) }, dir)
  }
  const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR, ...env })
  t.after(() => (closeAll(), hooks.stop(), stop()))
  return { node, hooks }
}

/** Starts a battle in which the first player moves first, and returns its id. @param {Node} node @param {Writer[]} pair @param {string} [game] */
async function begin(node, pair, game) {
  const from = pair[0].events.length
  const roomId = await start(node, pair, 'cup', { game })
  await Promise.all(pair.map(player => eventually('a seat', () => player.ok('ready'))))
  await pair[0].hears('TURN_ACTION', from)
  return roomId
}

/** Lets the first player win. @param {Writer[]} pair */
async function win(pair) {
  const from = pair.map(player => player.events.length)
  await pair[0].choose('win')
  await Promise.all(pair.map((player, at) => player.hears('roomClosed', from[at])))
}

/** @param {Node} node @param {string} query */
const board = async (node, query) => (await rest(node, `/elo/leaderboard/cup${query}`)).data.data.map(row => [row.player_id, row.games_played])

test('routes read the game that a request names, and refuse an unknown one', async t => {
  const { node } = await twoGames(t, { EMAIL_PROVIDER: 'console' })
  const games = [{ id: 'letters', name: 'letters', isDefault: true }, { id: 'notes', name: 'notes', isDefault: false }]
  assert.deepEqual((await rest(node, '/games')).data, games)
  const own = async (/** @type {string} */ query) => (await rest(node, `/rulesets${query}`)).data.map(it => it.id).filter(id => id.startsWith('of_'))
  assert.deepEqual([await own(''), await own('?game='), await own('?game=notes')], [['of_letters'], ['of_letters'], ['of_notes']])

  const [ann, bob] = await writers(node, node)
  const roomId = await begin(node, [ann, bob], 'notes')
  const page = async (/** @type {string} */ query) => await (await fetch(`${node.url}/play/api/${query}`)).json()
  const [letters, notes, ofBattle] = [await page('game'), await page('game?game=notes'), await page(`game?battle=${roomId}&game=gone`)]
  assert.deepEqual([letters.id, letters.games, letters.battles], ['letters', games, []])
  assert.deepEqual([notes.id, ofBattle.id, notes.battles.map(it => [it.id, it.ruleSetId])], ['notes', 'notes', [[roomId, 'cup']]])
  for (const key of ['battle', 'game']) assert.partialDeepStrictEqual(await page(`link?${key}=${roomId}`), { battle: { game: 'notes', ruleSetId: 'cup' } })
  const live = async (/** @type {string} */ query) => (await rest(node, `/live-battles?${query}`)).data.map(it => [it.battleRoomId, it.ruleSetId])
  assert.deepEqual([await live('scripted=true'), await live('game=notes')], [[], [[roomId, 'cup']]])
  const running = async (/** @type {string} */ query) => (await backend(node, `/battles${query}`)).data.battles.map(it => it.game)
  assert.deepEqual([await running(''), await running('?game=notes'), await running('?game=letters')], [['notes'], ['notes'], []])

  const code = (/** @type {string} */ game) =>
    rest(node, `/email/send-verification-code?game=${game}`, { token: ann.token, json: { email: 'ann@example.com', purpose: 'bind', playerId: ann.id } })
  const refusals = [
    ...['/rulesets', '/rulesets/cup', '/live-battles', '/elo/leaderboard/cup', `/elo/player/${ann.id}`].map(path => rest(node, `${path}?game=chess`)),
    page('game?game=chess'),
    backend(node, '/battles?game=chess'),
    backend(node, '/battles', { game: 'chess', ruleSetId: 'cup', players: [{ id: ann.id }, { id: bob.id }] }),
    code('chess'),
  ]
  for (const refusal of await Promise.all(refusals)) assert.partialDeepStrictEqual(refusal, { code: 'GAME_UNKNOWN', games: ['letters', 'notes'] })
  await code('notes')
  await node.logged(/mail\.subject.*notes/)
})

test('ratings, results, reports, webhooks, exports and the operator name the game', async t => {
  const { node, hooks } = await twoGames(t)
  const [ann, bob, cy] = await writers(node, node, node)
  const first = await begin(node, [ann, bob])
  await win([ann, bob])
  const second = await begin(node, [bob, ann], 'notes')
  await cy.ok('joinMatchmaking', { game: 'notes', ruleSetId: 'cup', team: null })

  assert.partialDeepStrictEqual((await node.operate('queue', 'list')).tickets, [{ game: 'notes', ruleSetId: 'cup' }])
  assert.match(await node.cli('room', 'list'), new RegExp(`game\n${second} .* notes\n${first} .* letters`))
  const metrics = await node.freshMetrics()
  for (const name of ['rooms', 'queue_size']) {
    assert.deepEqual([...metrics.matchAll(new RegExp(`^serverv2_game_${name}\\{.*game="(\\w+)".*\\} (\\d+)`, 'gm'))].map(it => it.slice(1)), [['letters', '0'], ['notes', '1']])
  }
  await win([bob, ann])

  assert.deepEqual([await board(node, ''), await board(node, '?game=notes')], [[[ann.id, 1], [bob.id, 1]], [[bob.id, 1], [ann.id, 1]]])
  const ratings = async (/** @type {string} */ query) => (await rest(node, `/elo/player/${ann.id}${query}`)).data.map(it => [it.rule_set_id, it.wins])
  assert.deepEqual([await ratings(''), await ratings('?game=notes')], [[['cup', 1]], [['cup', 0]]])
  assert.deepEqual((await rest(node, `/elo/player/${ann.id}/cup/history?game=notes`)).data.map(it => it.result), ['loss'])
  assert.equal((await rest(node, `/elo/predict/${ann.id}/${bob.id}/cup?game=notes`)).data.eloDifference, -32)

  const both = [{ game: 'letters', ruleSetId: 'cup' }, { game: 'notes', ruleSetId: 'cup' }]
  assert.partialDeepStrictEqual((await backend(node, '/results')).data.battles, both)
  assert.partialDeepStrictEqual([await hooks.next('battle.started', first), await hooks.next('battle.ended', second)], both)
  assert.partialDeepStrictEqual((await node.operate('player', 'show', ann.id)).ratings, both)
  const newestFirst = [{ game: 'notes' }, { game: 'letters' }]
  for (const path of ['/battles', `/players/${ann.id}/battles`]) assert.partialDeepStrictEqual((await rest(node, path)).data, newestFirst)
  const exported = await rest(node, `/players/${ann.id}/data`, ann)
  assert.partialDeepStrictEqual(exported, { ratings: both, results: newestFirst.toReversed(), battles: newestFirst })
})

test('the database and Redis keep the games apart, and the first game keeps its rows', async t => {
  const [database, redis] = await Promise.all([startPostgres({ isEmpty: true }), startRedis()])
  const { node } = await twoGames(t, { ...database.env, ...redis.env })
  t.after(() => Promise.all([database.server.stop(), redis.server.stop()]))
  const [ann, bob] = await writers(node, node)
  await begin(node, [ann, bob])
  await win([ann, bob])
  const roomId = await begin(node, [bob, ann], 'notes')
  await until('the room in Redis', async () => (await redis.call('hget', `arcadia:room:${roomId}`, 'game')).stdout === 'notes\n')
  await win([bob, ann])

  const has = (/** @type {string} */ rows, /** @type {string} */ sql) => until(`the rows ${rows}`, async () => (await database.sql(sql)) === rows)
  await has('cup|1\nnotes/cup|0', `select rule_set_id, wins from player_elo_ratings where player_id = '${ann.id}' order by 1`)
  await has('-\nnotes', "select coalesce(metadata->>'game', '-') from battle_records where ended_at is not null order by started_at")
  assert.deepEqual((await rest(node, '/battles')).data.map(it => it.game), ['notes', 'letters'])

  // This rating is only in the database.
  await database.sql(`insert into players (id, name) values ('${'x'.repeat(21)}', 'Old');
    insert into player_elo_ratings (player_id, rule_set_id, elo_rating, highest_elo, wins, games_played) values ('${'x'.repeat(21)}', 'notes/cup', 1500, 1500, 9, 9)`)
  assert.deepEqual(await board(node, '?game=notes'), [['x'.repeat(21), 9], [bob.id, 1], [ann.id, 1]])
  assert.deepEqual(await board(node, ''), [[ann.id, 1], [bob.id, 1]])
  assert.deepEqual((await rest(node, `/elo/player/${'x'.repeat(21)}?game=notes`)).data.map(it => [it.rule_set_id, it.elo_rating]), [['cup', 1500]])
})
