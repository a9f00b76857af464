// On three nodes, the same two people play chess, a card game in Node.js and the built-in game at once, while the card game
// is deployed again and the leader is killed. All three call their rated rule set `ranked`.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { backend, startReceiver } from '../backend.mjs'
import { closeAll, Player } from '../player.mjs'
import { run, temporary } from '../programs.mjs'
import { createGuest, OWN_ENGINE, PATIENT, startCluster, writeFiles } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { chessPack } from './bundles.mjs'
import { rest } from './letters.mjs'

const DEPLOY_SECRET = 'the-deploy-secret-of-all-these-tests'
const RANKED = { 'rulesets/ranked.toml': 'id = "ranked"\nrating = "elo"\n[clocks]\nturn = "10m"\ntotal = "none"\n' }
/** The battles of each game. Their numbers differ, so that a rating of another game is noticed. */
const BATTLES = { starter: 2, bullseye: 3, chess: 4 }
const GAMES = Object.keys(BATTLES)
const MATE = [['f2f3', 'g2g4'], ['e7e5', 'd8h4']]

/** Copies a pack of this repository, and adds the rule set. @param {string} from @param {string} dir */
function copyOf(from, dir) {
  cpSync(new URL(`../../../${from}`, import.meta.url), dir, { recursive: true })
  return writeFiles(RANKED, dir)
}

/** Writes the card game, whose views show its version. @param {number} version @param {string} dir */
function cardGame(version, dir) {
  const read = (/** @type {string} */ name) => readFileSync(join(dir, name), 'utf8')
  copyOf('examples/bullseye', dir)
  const manifest = JSON.stringify({ ...JSON.parse(read('pack.json')), engine: OWN_ENGINE })
  const ranked = { 'rulesets/ranked.toml': `seats = 2\n${RANKED['rulesets/ranked.toml']}` }
  return writeFiles({ ...ranked, 'pack.json': manifest, 'bullseye.js': read('bullseye.js').replace('rounds: targets.length,', `$& version: ${version},`) }, dir)
}

/** One of a player's sessions, which must not use the same ids for their requests. */
class Session extends Player {
  /** @param {string} name @param {...any} args */
  ask(name, ...args) {
    return super.ask(name, ...args.map(it => (it?.requestId ? { requestId: `${this.query.sessionId}-${it.requestId}` } : it)))
  }
}

/** Two players of one game. */
class Table {
  /** The rooms so far. @type {string[]} */
  rooms = []

  /** @param {string} game @param {Player[]} pair */
  constructor(game, pair) {
    Object.assign(this, { game, pair })
  }

  async begin() {
    const { game, pair } = this
    for (const player of pair) await player.join({ game, ruleSetId: 'ranked', ...(game === 'starter' ? { playerSchema: player.team } : { team: null }) })
    await Promise.all(pair.map(player => player.ready()))
    assert.equal(pair[0].room, pair[1].room)
    this.rooms.push(pair[0].room)
  }

  /** Each player chooses so often, or until the end. */
  play(times = Infinity) {
    const next = (/** @type {Player} */ player, /** @type {number} */ seat) => (/** @type {any[]} */ offers) =>
      offers.find(({ from, to }) => from + to === MATE[seat][player.chosen.length])
    return Promise.all(this.pair.map((player, seat) => player.play(times, this.game === 'chess' ? next(player, seat) : undefined)))
  }

  /** Plays to the end, which must be that of this game. */
  async finish() {
    await this.play()
    const reason = { starter: 'all_pet_fainted', bullseye: 'closest', chess: 'checkmate' }[this.game]
    assert.deepEqual(this.pair.map(player => player.end?.reason), [reason, reason])
  }
}

test('three games are played through a deployment and the death of the leader, and nothing mixes', async t => {
  const [PACKS_DIR, hooks] = [temporary(), await startReceiver()]
  copyOf('crates/battle/src/arcadia/packs/starter', join(PACKS_DIR, 'a-starter'))
  cardGame(1, join(PACKS_DIR, 'bullseye'))
  writeFiles(RANKED, await chessPack(join(PACKS_DIR, 'chess')))
  const { nodes, stop } = await startCluster({ ...PATIENT, ...hooks.env, PACKS_DIR, DEPLOY_SECRET, NODEJS_PATHS: process.execPath })
  t.after(() => (closeAll(), hooks.stop(), stop()))
  const urls = nodes.map(node => node.url)
  const ids = [(await createGuest(urls[0])).playerId, (await createGuest(urls[0])).playerId]
  const tables = await Promise.all(GAMES.map(async (game, at) => {
    const connect = (/** @type {string} */ playerId, /** @type {number} */ seat) => {
      const own = urls.map((_, next) => urls[(at + seat + next) % urls.length])
      return eventually('a connection', () => Session.create(own, { query: { playerId, sessionId: game }, resends: true, team: game === 'starter' ? seat : null }))
    }
    return new Table(game, await Promise.all(ids.map(connect)))
  }))
  const cards = tables[GAMES.indexOf('bullseye')]

  await Promise.all(tables.map(table => table.begin().then(() => table.play(1))))
  const leader = nodes[(await nodes[0].leader()) - 1]
  const args = ['deploy', cardGame(2, temporary()), '--url', [leader.url, ...urls.filter(url => url !== leader.url)].join()]
  const deployed = run(process.env.SERVERV2_BIN, args, { env: { ...process.env, DEPLOY_SECRET } })
  // The deployment has reached the leader once that checks the new version.
  const loaded = leader.lines('loaded rules').length
  await Promise.race([deployed, eventually('the new version', () => leader.lines('loaded rules').length > loaded)])
  await leader.kill()
  await Promise.all([deployed, ...tables.map(table => table.finish())])
  assert.match(JSON.stringify(cards.pair[0].state), /"version":1/)

  await Promise.all(tables.map(async table => {
    while (table.rooms.length < BATTLES[table.game]) await table.begin().then(() => table.finish())
  }))
  assert.match(JSON.stringify(cards.pair[0].state), /"version":2/)

  for (const node of nodes.filter(it => it !== leader)) {
    for (const { game, rooms } of tables) {
      const results = []
      for (const room of rooms) {
        const battle = await eventually('a result', () => backend(node, `/battles/${room}`).then(({ data }) => data.result && data))
        const ended = await hooks.next('battle.ended', room)
        assert.deepEqual([battle.game, battle.ruleSetId, battle.result.isAborted, ended.game], [game, 'ranked', false, game])
        results.push(battle.result)
      }
      const board = (await rest(node, `/elo/leaderboard/ranked?game=${game}`)).data.data
      assert.equal(board.length, ids.length)
      for (const { player_id, elo_rating, games_played } of board) {
        // Each battle starts from the rating that the last one of the same game has left.
        const changes = results.map(({ seats }) => seats.find(seat => seat.playerId === player_id).rating)
        assert.deepEqual([...changes.map(it => it.before), elo_rating], [changes[0].before, ...changes.map(it => it.after)])
        assert.deepEqual([changes[0].before, games_played], [1200, rooms.length])
      }
    }
  }
})
