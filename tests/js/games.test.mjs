// Several games on one cluster: how a request finds its game, new versions, retirement, upgrades and restarts.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { closeAll } from './player.mjs'
import { temporary } from './programs.mjs'
import { rest, STEADY, Writer, writers } from './rules/letters.mjs'
import { Node, UNLIMITED, writeFiles } from './server.mjs'
import { until } from './wait.mjs'

afterEach(closeAll)

const STARTER = fileURLToPath(new URL('../../crates/battle/src/arcadia/packs/starter', import.meta.url))

/**
 * Writes a game whose first choice wins. Its view shows its name and its rule set.
 * @param {string} packs
 * @param {string} id
 * @param {{ name?: string, more?: string }} [options] `more` has further members of the rules.
 */
const writeGame = (packs, id, { name = id, more = '' } = {}) => writeFiles({
  'pack.json': JSON.stringify({ id, rules: 'rules.js' }),
  'rulesets/live.toml': 'id = "live"\ndefault = true\nrating = "elo"\n',
  'rulesets/days.toml': 'id = "days"\ncorrespondence = true\n',
  'rulesets/own.toml': `id = "only-${name}"\n`,
  'rules.js': `export default {
    start: (players, tell, ruleSet) => ({ name: '${name}', ruleSet: ruleSet.id, words: [], isOver: false }),
    choices: (state, seat) => (seat === 0 ? ['win'] : []),
    choose(state) { state.isOver = true },
    end: ({ isOver }) => isOver && { winner: 0, reason: 'done' },
    view: state => state,
    ${more}
  }`,
}, join(packs, id))

/** Writes a copy of the starter pack. @param {string} packs @param {string} id */
function writeDataPack(packs, id) {
  const dir = join(packs, id)
  cpSync(STARTER, dir, { recursive: true })
  const read = (/** @type {string} */ name) => readFileSync(join(dir, name), 'utf8')
  writeFiles({ 'pack.json': read('pack.json').replace('"starter"', `"${id}"`), 'skills.yaml': `${read('skills.yaml')}# ${id}\n` }, dir)
}

/** Returns a packs directory with these games. @param {...string} ids */
function packsOf(...ids) {
  const packs = temporary()
  for (const id of ids) writeGame(packs, id)
  return packs
}

/** Starts a single node. @param {import('node:test').TestContext} t @param {Record<string, string>} env */
async function start(t, env, mode = 'run') {
  const settings = { ...STEADY, ...UNLIMITED, CLUSTER_ENABLED: 'false', BIND_HOST: '127.0.0.1', RATE_LIMIT_AUTH: '0', ...env }
  const node = new Node([mode, '--port', '0', '--data-dir', temporary()], settings)
  t.after(() => node.kill())
  return await node.start()
}

/** @param {Node} node @param {Record<string, string>} env */
async function restart(node, env) {
  closeAll()
  await node.terminate()
  node.env = { ...node.env, ...env }
  await node.start()
}

/** Returns the ids of the games, the default one with a star. @param {Node} node */
const games = async node => (await rest(node, '/games')).data.map((/** @type {any} */ it) => it.id + (it.isDefault ? '*' : ''))

/** Waits for a player's battle to begin, and returns its view. @param {Writer} player */
async function begun(player, from = 0) {
  await player.hears('battleDetails', from)
  await player.ok('ready')
  return await player.until('the view', () => player.view.name && player.view)
}

/** Queues two players, and returns the first one's view. @param {Writer[]} pair @param {object} [payload] */
async function meet(pair, payload) {
  const from = pair.map(player => player.events.length)
  for (const player of pair) await player.ok('joinMatchmaking', { team: null, ...payload })
  return (await Promise.all(pair.map((player, at) => begun(player, from[at]))))[0]
}

/** Lets the first player win. @param {Writer[]} pair */
async function finish(pair) {
  const from = pair.map(player => player.events.length)
  await pair[0].choose('win')
  await Promise.all(pair.map((player, at) => player.hears('roomClosed', from[at])))
}

test('a request gets the game that it or its connection names, and never another', async t => {
  const node = await start(t, { PACKS_DIR: packsOf('acorns', 'beetles') })
  assert.deepEqual(await games(node), ['acorns*', 'beetles'])
  const [ann, cat, dan] = await writers(node, node, node)
  const bob = await Writer.at(node, undefined, { game: 'beetles' })
  for (const [event, payload] of [['joinMatchmaking', { team: null }], ['createPrivateRoom', {}], ['requestCorrespondence', {}]]) {
    for (const game of ['chess', 7]) {
      const { code, details } = await ann.ask(event, { ...payload, game, config: {} })
      assert.deepEqual([code, details], ['GAME_UNKNOWN', 'The server has no such game. Its games: acorns, beetles'], event)
    }
    const ruleSetId = 'only-beetles'
    assert.equal((await ann.ask(event, { ...payload, ruleSetId, config: { ruleSetId } })).code, 'INVALID_RULESET', event)
  }

  await cat.ok('joinMatchmaking', { team: null })
  await ann.ok('joinMatchmaking', { team: null, game: 'beetles' })
  await bob.ok('joinMatchmaking', { team: null })
  const [view] = await Promise.all([begun(ann), begun(bob)])
  const { roomId, game } = ann.heard('matchSuccess')[0].data
  assert.deepEqual([view.name, game, cat.heard('matchSuccess')], ['beetles', 'beetles', []])
  await cat.ok('cancelMatchmaking')
  await finish([ann, bob])

  await bob.ok('joinMatchmaking', { team: null, rematchOf: roomId, game: 'acorns' })
  assert.deepEqual((await ann.hears('rematchOffers')).offers.map((/** @type {any} */ it) => [it.game, it.ruleSetId]), [['beetles', 'live']])
  assert.equal((await meet([bob, ann], { rematchOf: roomId })).name, 'beetles')
  const { name, ruleSet } = await meet([cat, dan], { game: 'beetles', ruleSetId: 'only-beetles' })
  assert.deepEqual([name, ruleSet], ['beetles', 'only-beetles'])
})

test('a room and an invitation keep their game when another becomes the default', async t => {
  const node = await start(t, { PACKS_DIR: packsOf('acorns', 'beetles', 'crows') })
  const [ann, bob, cat, dan] = await writers(node, node, node, node)
  const { roomCode } = await ann.ok('createPrivateRoom', { game: 'beetles', config: {} })
  const { invitation } = await cat.ok('requestCorrespondence', { invite: true })
  await node.cli('cluster', 'activate-pack', 'crows')
  assert.deepEqual(await games(node), ['acorns', 'beetles', 'crows*'])

  await bob.ok('joinPrivateRoom', { roomCode })
  await ann.ok('updatePrivateRoomConfig', { game: 'crows', ruleSetId: 'only-beetles' })
  const { config } = await bob.ok('getCurrentPrivateRoom')
  assert.deepEqual([config.game, config.ruleSetId], ['beetles', 'only-beetles'])
  await bob.ok('togglePrivateRoomReady', { ready: true })
  await ann.ok('startPrivateRoomBattle', {})
  assert.equal((await Promise.all([begun(ann), begun(bob)]))[0].name, 'beetles')

  const { roomId } = await dan.ok('requestCorrespondence', { invitation })
  const { game, ruleSetId } = await dan.listed(roomId)
  assert.deepEqual([game, ruleSetId, (await cat.open(roomId)).name], ['acorns', 'days', 'acorns'])
})

test('a new version checks only the players who wait for its game', async t => {
  const PACKS_DIR = packsOf('acorns', 'beetles')
  const node = await start(t, { PACKS_DIR })
  const [ann, bob, cat, dan] = await writers(node, node, node, node)
  await ann.ok('joinMatchmaking', { team: null, ruleSetId: 'only-acorns' })
  await bob.ok('joinMatchmaking', { team: null, game: 'beetles', ruleSetId: 'only-beetles' })
  await cat.ok('joinMatchmaking', { team: null, game: 'beetles' })
  await node.cli('deploy', writeGame(PACKS_DIR, 'beetles', { name: 'bugs' }))
  assert.equal((await bob.hears('matchmakingError')).details, 'The rule set only-beetles no longer exists')
  await bob.ok('joinMatchmaking', { team: null, game: 'beetles' })
  await dan.ok('joinMatchmaking', { team: null, ruleSetId: 'only-acorns' })
  const views = await Promise.all([ann, dan, bob, cat].map(player => begun(player)))
  assert.deepEqual(views.map(view => view.name), ['acorns', 'acorns', 'bugs', 'bugs'])
})

test('a retired game tells its waiting players, and finishes its battles', async t => {
  const node = await start(t, { PACKS_DIR: packsOf('acorns', 'beetles') })
  const [ann, bob, cat, dan] = await writers(node, node, node, node)
  const game = 'beetles'
  await meet([ann, bob], { game })
  await cat.ok('joinMatchmaking', { team: null, game })
  await dan.ok('requestCorrespondence', { game, invite: true })
  await dan.ok('createPrivateRoom', { config: { game } })
  await node.cli('games', 'retire', game)

  const text = 'This game is no longer offered.'
  assert.equal((await cat.hears('matchmakingError')).details, text)
  assert.equal((await dan.hears('roomClosed')).data.reason, text)
  await until('the end of the invitation', async () => (await dan.ok('getCorrespondence')).tickets.length === 0)
  await finish([ann, bob])
  const rematchOf = ann.heard('matchSuccess')[0].data.roomId
  for (const payload of [{ game }, { rematchOf }]) {
    assert.equal((await ann.ask('joinMatchmaking', { team: null, ...payload })).code, 'GAME_UNKNOWN')
  }
})

test('bots come to a game although a player has waited longer in one that they cannot play', async t => {
  const PACKS_DIR = packsOf('beetles')
  writeGame(PACKS_DIR, 'acorns', { more: 'hasBots: false' })
  const node = await start(t, { PACKS_DIR, BOTS: '1', BOTS_AFTER: '0' })
  const [ann, bob] = await writers(node, node)
  await ann.ok('joinMatchmaking', { team: null })
  await bob.ok('joinMatchmaking', { team: null, game: 'beetles' })
  assert.deepEqual([(await begun(bob)).name, ann.heard('matchSuccess')], ['beetles', []])
})

test('data packs are versions of one game, which a single node replaces when its pack is gone', async t => {
  const PACKS_DIR = packsOf('crows')
  for (const id of ['autumn', 'spring']) writeDataPack(PACKS_DIR, id)
  const node = await start(t, { PACKS_DIR })
  const pack = async () => (await rest(node, '/../../play/api/game')).name
  await node.cli('cluster', 'activate-pack', 'spring')
  assert.deepEqual(await games(node), ['autumn*', 'crows'])

  const later = temporary()
  writeDataPack(later, 'winter')
  await restart(node, { PACKS_DIR: later, PLAY_PAGE: 'true' })
  assert.deepEqual([await games(node), await pack()], [['autumn*', 'crows'], 'winter'])
  await restart(node, { PACKS_DIR: packsOf('acorns') })
  assert.deepEqual(await games(node), ['acorns*', 'crows'])
  assert.equal((await meet(await writers(node, node), { game: 'crows' })).name, 'crows')
})

test('dev offers the games that its settings name, even if two have the same rules', async t => {
  const node = await start(t, {}, 'dev')
  assert.deepEqual(await games(node), ['starter*'])
  const PACKS_DIR = packsOf('acorns')
  writeGame(PACKS_DIR, 'beetles', { name: 'acorns' })
  await restart(node, { PACKS_DIR })
  assert.deepEqual(await games(node), ['acorns*', 'beetles'])
  await node.cli('cluster', 'activate-pack', 'beetles')
  assert.deepEqual(await games(node), ['acorns', 'beetles*'])
  await restart(node, { PACKS_DIR: '' })
  assert.deepEqual(await games(node), ['starter*'])
})

test('a pack with any id gets a valid game', async t => {
  const PACKS_DIR = temporary()
  for (const id of ['my game', '象棋', '围棋', 'z'.repeat(65)]) writeGame(PACKS_DIR, id, { name: 'any' })
  const node = await start(t, { PACKS_DIR })
  assert.match((await games(node)).join(), /^[0-9a-f]{8},[0-9a-f]{8},my-game-[0-9a-f]{8}\*,z{56}[0-9a-f]{8}$/)
})
