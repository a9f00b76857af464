// Every way into a battle checks teams alike, with both engines, and a new pack checks those who wait. On three nodes.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, describe, test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { closeAll, Guest } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { createGuest, PATIENT, startCluster, startServer, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'

const stats = value => Object.fromEntries(['hp', 'atk', 'def', 'spa', 'spd', 'spe'].map(key => [key, value]))
const pet = changes => ({ name: 'Rex', species: 'pet_ember', level: 50, evs: stats(0), ivs: stats(31), nature: 'Hardy', skills: ['skill_spark'], ...changes })
const FROST = [pet({ species: 'pet_frost' })]

/** `cup` is the default in every pack. */
const ruleSets = (turn, others) => ({
  'rulesets/cup.toml': `id = "cup"\ndefault = true\n[clocks]\nturn = ${turn}\n[team]\npets = 1\nlevels = [1, 50]\n`,
  ...Object.fromEntries(others.map(id => [`rulesets/${id}.toml`, `id = "${id}"\n[clocks]\nturn = 77\n`])),
})

/** A pack for the built-in engine with these species. */
const builtin = (id, species) => ({
  'pack.json': JSON.stringify({ id, version: '1', data: { species: ['species.yaml'], skills: ['skills.yaml'] } }),
  'species.yaml': JSON.stringify(species.map(id => ({ id, element: 'Fire', baseStats: stats(80) }))),
  'skills.yaml': JSON.stringify([{ id: 'skill_spark', element: 'Fire', category: 'Physical', target: 'opponent', power: 1, rage: 0, accuracy: 100 }]),
})

/** The same as a studio's rules. Everybody sees the teams as the rules got them. */
const scripted = (id, species) => ({
  'pack.json': JSON.stringify({ id, version: '1', rules: 'rules.js' }),
  'rules.js': `export default {
    wire: 'battle',
    checkTeam: team => (team.every(pet => ${JSON.stringify(species)}.includes(pet.species)) ? null : 'Failed to validate player data'),
    start(players, tell) {
      tell('all', 'BATTLE_START', {})
      tell('all', 'TURN_ACTION', { player: players.map(({ id }) => id) })
      return { players, end: null }
    },
    choices: ({ players }, seat) => ['do-nothing', 'surrender'].map(type => ({ type, player: players[seat].id })),
    choose(state, seat, { type }, tell) {
      if (type !== 'surrender') return
      state.end = { winner: 1 - seat, reason: 'surrender' }
      tell('all', 'BATTLE_END', { winner: state.players[1 - seat].id, reason: 'surrender' })
    },
    end: state => state.end,
    view: ({ players }) => ({ players }),
  }`,
})

const ENGINES = { builtin, scripted }
const folder = temporary()
let cluster

before(async () => {
  for (const [engine, files] of Object.entries(ENGINES)) {
    const write = (id, species, sets) => writeFiles({ ...files(id, species), ...sets }, join(folder, id))
    write(`${engine}-autumn`, ['pet_ember', 'pet_frost'], ruleSets(120, ['open', 'harvest']))
    write(`${engine}-winter`, ['pet_frost'], ruleSets(90, ['open']))
  }
  // The setting would override the clocks of the rule sets.
  cluster = await startCluster({ ...PATIENT, TURN_TIME_LIMIT: undefined, PACKS_DIR: folder })
})
afterEach(async () => {
  closeAll()
  closeClients()
  await until('an empty queue', async () => (await cluster.nodes[0].operate('queue', 'list')).tickets.length === 0)
})
after(() => cluster?.stop())

/** Returns when every node checks teams for this pack: a guest made through a node is behind it in the log. */
async function activate(pack) {
  await cluster.nodes[0].operate('cluster', 'activate-pack', pack)
  await Promise.all(cluster.nodes.map(({ url }) => createGuest(url)))
}

/** A guest who builds payloads of both shapes. */
class Entrant extends Guest {
  /** Gives the details of a refusal. */
  async refused(name, ...args) {
    const answer = await this.ask(name, ...args)
    assert.equal(answer.status, 'ERROR', name)
    return answer.details
  }

  has = name => this.heard(name).length > 0
  bare = (team, more) => ({ id: this.id, name: 'Ann', team, ...more })
  wrapped = (team, more) => ({ playerSchema: this.bare(team), ...more })
  started = () => this.until('start', () => this.events.some(([, event]) => event?.data?.status === 'started'))
}

/** A request without an id must not be sent again just because its ack is late. */
const guest = ({ url }) => Entrant.create(url, { resends: true, retries: 0 })
const guests = (...nodes) => Promise.all(nodes.map(at => guest(cluster.nodes[at])))

/** Begins the battle that they have, and gives its time for a turn. */
async function begin(pair) {
  await Promise.all(pair.map(it => it.ok('ready')))
  await Promise.all(pair.map(it => it.hears('TURN_ACTION')))
  return (await pair[0].ok('getTimerConfig')).turnTimeLimit
}

async function matched(pair) {
  const [first, second] = await Promise.all(pair.map(it => it.hears('matchSuccess')))
  assert.equal(first.data.roomId, second.data.roomId)
  return await begin(pair)
}

async function room(host, friend, config = {}) {
  const { roomCode } = await host.ok('createPrivateRoom', { config })
  await friend.ok('joinPrivateRoom', { roomCode })
}

for (const engine of Object.keys(ENGINES)) {
  const other = engine === 'builtin' ? 'scripted' : 'builtin'

  describe(`with the ${engine} engine`, () => {
    test('the queue applies the default rule set and a named one to every payload shape', async () => {
      await activate(`${engine}-autumn`)
      for (const [shape, otherShape] of [['bare', 'wrapped'], ['wrapped', 'bare']]) {
        const [ann, bob, cat, dan] = await guests(0, 1, 2, 0)
        const refusal = team => ann.refused('joinMatchmaking', ann[shape](team))
        assert.match(await refusal([pet({ level: 51 })]), /^TEAM_VALIDATION_FAILED: Rex has level 51/)
        assert.match(await refusal([pet({ level: 9999 })]), /^Invalid player data: Number must be less/)
        assert.match(await refusal(['one']), /^Invalid player data: Expected object/)
        assert.equal(await refusal([pet({ species: 'pet_other' })]), 'Failed to validate player data')

        await ann.ok('joinMatchmaking', ann[shape]([pet()]))
        await cat.ok('joinMatchmaking', cat[shape]([pet({ level: 100 })], { ruleSetId: 'open' }))
        await bob.ok('joinMatchmaking', bob[otherShape]([pet()]))
        await dan.ok('joinMatchmaking', dan[otherShape]([pet()], { ruleSetId: 'open' }))
        assert.deepEqual([await matched([ann, bob]), await matched([cat, dan])], [120, 77])
      }
    })

    test('a private room checks teams at ready, at the start, after a change of rule set and for a rematch', async () => {
      await activate(`${engine}-autumn`)
      const [ann, bob] = await guests(0, 1)
      await room(ann, bob)
      const refusesAll = async (who, event, key) => {
        for (const team of [[pet({ level: 51 })], [pet({ level: 9999 })], [pet({ species: 'pet_other' })]]) {
          await who.refused(event, { [key]: team })
        }
      }
      for (let battle = 0; battle < 2; battle += 1) {
        await refusesAll(bob, 'togglePrivateRoomReady', 'team')
        await bob.ok('togglePrivateRoomReady', { team: [pet()] })
        await ann.hears('playerReady')
        await refusesAll(ann, 'startPrivateRoomBattle', 'hostTeam')
        for (const it of [ann, bob]) it.events.length = 0
        await ann.ok('startPrivateRoomBattle', { hostTeam: [pet()] })
        await bob.started()
        assert.equal(await begin([ann, bob]), 120)
        await bob.ok('submitPlayerSelection', (await bob.ok('getAvailableSelection'))[0])
        await ann.ok('submitPlayerSelection', { type: 'surrender', player: ann.id })
        await Promise.all([ann, bob].map(it => it.hears('battleFinished')))
      }
      await ann.ok('updatePrivateRoomRuleSet', { ruleSetId: 'open' })
      await bob.hears('ruleSetChanged')
      await bob.ok('togglePrivateRoomReady', { team: [pet({ level: 100 })] })
      await ann.hears('playerReady')
      await ann.ok('updatePrivateRoomRuleSet', { ruleSetId: 'cup' })
      assert.match(await ann.refused('startPrivateRoomBattle', { hostTeam: [pet()] }), /has level 100/)
    })

    for (const next of [engine, other]) {
      test(`a new ${next} pack drops the tickets that no longer fit and keeps the others`, async () => {
        await activate(`${engine}-autumn`)
        const [unknownPet, goneSet, fits, newcomer] = await guests(1, 2, 1, 0)
        await unknownPet.ok('joinMatchmaking', unknownPet.wrapped([pet()], { ruleSetId: 'open' }))
        await goneSet.ok('joinMatchmaking', goneSet.wrapped(FROST, { ruleSetId: 'harvest' }))
        await fits.ok('joinMatchmaking', fits.bare(FROST))
        await activate(`${next}-winter`)
        await newcomer.ok('joinMatchmaking', newcomer.wrapped(FROST))

        assert.deepEqual(await unknownPet.hears('matchmakingError'), { status: 'ERROR', code: 'VALIDATION_ERROR', details: 'Failed to validate player data' })
        assert.equal((await goneSet.hears('matchmakingError')).details, 'The rule set harvest no longer exists')
        await Promise.all([unknownPet, goneSet].map(it => it.hears('roomClosed')))
        assert.equal(await matched([fits, newcomer]), 90, 'the clocks of the new pack')
        assert.equal((await fits.ok('getState')).players[0].id, fits.id, 'the older ticket has kept its place')
        assert.ok(![fits, newcomer].some(it => it.has('matchmakingError') || it.has('roomClosed')))
      })

      test(`a new ${next} pack takes back the readiness that no longer fits`, async () => {
        await activate(`${engine}-autumn`)
        const [ann, unknownPet, cat, goneSet, eve, fits] = await guests(0, 1, 1, 2, 2, 0)
        for (const [host, friend, ruleSetId, team] of [[ann, unknownPet, 'cup', [pet()]], [cat, goneSet, 'harvest', FROST], [eve, fits, 'cup', FROST]]) {
          await room(host, friend, { ruleSetId })
          await friend.ok('togglePrivateRoomReady', { team })
        }
        await activate(`${next}-winter`)

        assert.equal((await unknownPet.hears('matchmakingError')).details, 'Failed to validate player data')
        for (const it of [cat, goneSet]) assert.match((await it.hears('matchmakingError')).details, /harvest no longer exists/)
        for (const it of [unknownPet, goneSet]) assert.deepEqual((await it.hears('playerReady')).data, { playerId: it.id, isReady: false })
        assert.match(await goneSet.refused('togglePrivateRoomReady', { team: FROST }), /harvest no longer exists/)
        await ann.refused('startPrivateRoomBattle', { hostTeam: FROST })

        await eve.ok('startPrivateRoomBattle', { hostTeam: FROST })
        await fits.started()
        assert.equal(await begin([eve, fits]), 90)
        assert.ok(![ann, eve, fits].some(it => it.has('matchmakingError')))
      })
    }

    test('the npm client names a rule set, and hears when its team no longer fits', async () => {
      await activate(`${engine}-autumn`)
      const client = await Client.create(cluster.nodes[1].url, { assign: false })
      const strong = { name: 'Ann', team: [pet({ level: 100 })] }
      await assert.rejects(client.join(strong), /has level 100/)
      await client.join(strong, { ruleSetId: 'open' })
      const told = client.next('matchmakingError')
      await activate(`${engine}-winter`)
      assert.equal((await told).details, 'Failed to validate player data')
    })

    test('a bot joins the queue of each player who waits', async t => {
      const server = await startServer({ PACKS_DIR: join(folder, `${engine}-autumn`), BOTS: '2', BOTS_AFTER: '0' })
      t.after(server.stop)
      const [ann, bob] = [await guest(server), await guest(server)]
      await ann.ok('joinMatchmaking', ann.wrapped([pet({ level: 100 })], { ruleSetId: 'open' }))
      await bob.ok('joinMatchmaking', bob.bare([pet()]))
      for (const [player, turn] of [[ann, 77], [bob, 120]]) {
        assert.match((await player.hears('matchSuccess')).data.opponent.name, /\(bot\)$/)
        assert.equal(await begin([player]), turn)
      }
    })
  })
}

test('scripted rules get the pets with ids, and with the keys that the server does not know', async () => {
  await activate('scripted-autumn')
  const pair = await guests(0, 1)
  for (const it of pair) await it.ok('joinMatchmaking', it.wrapped([pet({ item: { uses: 2 } })]))
  await matched(pair)
  const [{ id, ...sent }] = (await pair[0].ok('getState')).players[0].team
  assert.deepEqual(sent, pet({ item: { uses: 2 } }))
  assert.match(id, /^[\w-]{21}$/)
})
