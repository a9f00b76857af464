// Battles of one to eight players, through the npm client, the backend's routes and the stores.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { ruleSet } from '../../../web/client/rest.js'
import { backend, battle, start, startReceiver } from '../backend.mjs'
import { Client, closeClients } from '../npm-client.mjs'
import { closeAll, Guest } from '../player.mjs'
import { serverv2, startCluster, startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { startPostgres, startRedis } from '../services.mjs'
import { until } from '../wait.mjs'
import { rest, STEADY } from './letters.mjs'

/** The players move in a circle. Whoever says `end` wins, and the following seats rank after them. */
const RULES = `const secretOf = seat => 'secret of ' + seat
export default {
  start(players, tell, { settings }) {
    players.forEach((_, seat) => tell(seat, 'DEALT', secretOf(seat)))
    return { size: players.length, moves: 0, stake: settings.stake ?? 0, out: [], last: null }
  },
  choices: ({ size, moves }, seat) => (seat === moves % size ? [{ pass: secretOf(seat) }, 'end', 'out'] : []),
  choose(state, seat, choice, tell) {
    tell([seat], 'MOVED', secretOf(seat))
    if (choice === 'end') state.last = seat
    if (choice === 'out' && !state.out.includes(seat)) state.out.push(seat)
    state.moves += 1
  },
  out: ({ out }, seat) => out.includes(seat),
  end: ({ size, last }) => last !== null && (size === 1 ? { winners: [0] } : { places: Array.from({ length: size }, (_, seat) => 1 + (seat + size - last) % size) }),
  view: ({ moves, stake }, viewer) => ({ moves, stake, own: typeof viewer === 'number' ? secretOf(viewer) : null }),
  hidden: ({ size }, seat) => Array.from({ length: size }, (_, other) => other).filter(other => other !== seat).map(secretOf),
  save: state => state,
  load: state => state,
}`
const OPTIONS = '[options]\nstake = { type = "integer", minimum = 1, maximum = 9, default = 1 }\n'
const NO_CLOCKS = '[clocks]\nturn = "none"\ntotal = "none"\n'

const pack = (rules = RULES) =>
  writeFiles({
    'pack.json': JSON.stringify({ id: 'circle', rules: 'rules.js', seats: { min: 1, max: 8 } }),
    'rules.js': rules,
    'rulesets/any.toml': `id = "any"\ndefault = true\nrating = "elo"\n${NO_CLOCKS}${OPTIONS}`,
    'rulesets/four.toml': `id = "four"\nseats = 4\nrating = "elo"\n${NO_CLOCKS}`,
    'rulesets/two.toml': `id = "two"\nseats = 2\n${NO_CLOCKS}`,
    'rulesets/free.toml': `id = "free"\nseats = 2\nrating = "none"\n${NO_CLOCKS}`,
    'rulesets/bots.toml': `id = "bots"\nseats = [3, 5]\nfill_after = 1\n${NO_CLOCKS}`,
    'rulesets/quick.toml': 'id = "quick"\nseats = 3\n[clocks]\nturn = 3\ntimeout = "lose"\n',
    'rulesets/days.toml': `id = "days"\ncorrespondence = true\n[clocks]\nturn = "3d"\n${OPTIONS}`,
  })

let cluster, hooks
before(async () => {
  hooks = await startReceiver()
  cluster = await startCluster({ ...STEADY, ...UNLIMITED, ...hooks.env, PACKS_DIR: pack(), PLAY_PAGE: 'true' })
})
afterEach(() => (closeAll(), closeClients()))
after(() => (hooks?.stop(), cluster?.stop()))

/** Connects players to the nodes in turn. `frames` has all that their sockets receive, acks included. @param {number} count */
function connect(count, nodes = cluster.nodes) {
  const create = async (_, at) => {
    const frames = []
    const tap = socket => socket.io.on('packet', packet => frames.push(packet))
    return Object.assign(await Client.create(nodes[at % nodes.length].url, { tap }), { frames })
  }
  return Promise.all(Array.from({ length: count }, create))
}

/** Waits until a client's status meets a condition. @param {Client} client @param {(status: any) => unknown} wanted */
const sees = (client, wanted) => until(() => `${wanted} in ${JSON.stringify(client.status)}`, () => wanted(client.status))

/** @param {Client} client @param {string} [choice] By default, the player passes. */
async function move(client, choice) {
  await sees(client, it => it.choices.length > 0 && !it.isSending)
  assert.ok(await client.choose(choice ?? client.status.choices[0]))
}

/** Starts a live battle through the backend, and returns its id. @param {Client[]} clients */
async function seat(clients, ruleSetId = 'any', node = cluster.nodes[0]) {
  const roomId = await start(node, clients.map(it => ({ id: it.playerId })), ruleSetId)
  await Promise.all(clients.map(client => sees(client, it => it.battle?.id === roomId && it.view)))
  return roomId
}

/** @param {{ place: number, result: string }[]} places */
const standings = places => places.map(({ place, result }) => `${place} ${result}`).join(', ')
/** @param {Client} client */
const resultOf = async client => standings((await sees(client, it => it.result)).places)
/** Returns the seats whose secret is in a value. @param {unknown} value */
const secretsIn = value => [...new Set(JSON.stringify(value).match(/(?<=secret of )\d/g))].map(Number)

test('without clocks, only an unrated queue keeps the seat of a player who stays away', async () => {
  for (const [ruleSetId, keepsSeats] of /** @type {const} */ ([['two', false], ['free', true]])) {
    const players = await connect(2)
    for (const player of players) await player.join(undefined, { ruleSetId })
    await sees(players[0], it => it.view && it.players.length === 2)
    assert.equal(players[0].status.keepsSeats, keepsSeats, ruleSetId)
  }
})

test('each of eight seats gets its own secret, and nobody else does', async () => {
  const [watcher, ...players] = await connect(9)
  const roomId = await seat(players)
  await watcher.watch(roomId)
  for (const player of players.slice(0, 5)) await move(player)
  // These get the view and the messages that they have missed.
  for (const player of [players[3], players[6]]) player.goOffline()
  await move(players[5])
  await sees(players[0], it => it.players.filter(({ awayUntil }) => awayUntil).length === 2)
  players[6].goOnline()
  await move(players[6])
  await sees(players[0], it => it.players[3].awayUntil && !it.players[6].awayUntil)
  players[3].goOnline()
  await sees(players[3], it => it.view.moves === 7)
  const { reportId } = await battle(cluster.nodes[1], roomId, it => it.reportId)
  const running = [await rest(cluster.nodes[2], `/battles/${reportId}`), await backend(cluster.nodes[2], `/battles/${roomId}`)]
  await move(players[7], 'end')

  const expected = '2 lost, 3 lost, 4 lost, 5 lost, 6 lost, 7 lost, 8 lost, 1 won'
  for (const client of [watcher, ...players]) assert.equal(await resultOf(client), expected)
  assert.deepEqual(players.map(({ frames, status }) => [status.seat, ...secretsIn(frames)]), players.map((_, seat) => [seat, seat]))
  const ended = await hooks.next('battle.ended', roomId)
  assert.deepEqual([standings(ended.places), ended.winner.id], [expected, players[7].playerId])
  assert.deepEqual(secretsIn([watcher.frames, running, ended, hooks.all('battle.started', roomId)]), [])
})

test('a choice that waits for the connection is sent although another player has moved', async t => {
  const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: pack(RULES.replace('seat === moves % size', 'true')) })
  t.after(stop)
  const [ann, bob, cat] = await connect(3, [node])
  await seat([ann, bob, cat], 'any', node)
  await sees(ann, it => it.choices.length > 0)
  ann.goOffline()
  const choosing = ann.choose('end')
  await move(bob)
  ann.goOnline()
  assert.equal(await choosing, true)
  assert.equal(await resultOf(cat), '1 won, 2 lost, 3 lost')
})

test('a player who leaves is last and can queue again, and one who is eliminated keeps their place', async () => {
  const [ann, bob, cat, dan] = await connect(4)
  for (const client of [ann, bob, cat, dan]) await client.join(null, { ruleSetId: 'four' })
  await move(ann)
  await move(bob, 'out')
  await move(cat)
  await move(dan)
  await ann.surrender()
  await bob.surrender()
  assert.deepEqual(await sees(ann, it => it.result), { winner: null, reason: 'left' })
  await ann.join(null, { ruleSetId: 'four' })
  await sees(dan, it => it.players[0].hasLeft && it.players[1].hasLeft)
  await move(cat, 'end')
  assert.equal(await resultOf(dan), '4 lost, 3 lost, 1 won, 2 lost')
  assert.equal(ann.status.queue.ruleSetId, 'four')
  const { ratings } = await cluster.nodes[0].operate('player', 'show', '--id', ann.playerId)
  assert.deepEqual(ratings.map(({ rating }) => rating), [1184])
})

/** Whoever says `out` has finished, and the first to do so wins. */
const SHEDDING = `const isIn = ({ out, gone }, seat) => !out.includes(seat) && !gone.includes(seat)
export default {
  start: players => ({ seats: players.map((_, seat) => seat), out: [], gone: [] }),
  choices: (state, seat) => (isIn(state, seat) ? ['out'] : []),
  choose: (state, seat) => void state.out.push(seat),
  out: ({ out }, seat) => out.includes(seat),
  end: state => state.seats.filter(seat => isIn(state, seat)).length < 2 && { places: state.seats.map(seat => state.out.indexOf(seat) + 1 || 9) },
  save: state => state,
  load: state => state,
  /* more */
}`
const LEAVE = 'leave: (state, seat) => void state.gone.push(seat),'

for (const [name, more] of Object.entries({ 'without leave': '', 'with leave': LEAVE, 'with stored states': `${LEAVE} replicate: 'state',` })) {
  test(`a player who has finished first keeps that place when two others leave at once, ${name}`, async t => {
    const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: pack(SHEDDING.replace('/* more */', more)) })
    t.after(stop)
    const players = await connect(4, [node])
    await seat(players, 'four', node)
    await move(players[0], 'out')
    await Promise.all([players[1].surrender(), players[2].surrender()])
    assert.match(await resultOf(players[3]), /^1 won, [34] lost, [34] lost, 2 lost$/)
  })
}

for (const replicate of ['choices', 'state']) {
  test(`the others play on after a leave that throws, with replicate: '${replicate}'`, async t => {
    const rules = RULES.replace('  save:', `  replicate: '${replicate}', leave(state) { state.moves += 1; state.gnoe.push(1) },\n  save:`)
    const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: pack(rules) })
    t.after(stop)
    const players = await connect(3, [node])
    await seat(players, 'any', node)
    await move(players[0])
    await move(players[1])
    await players[2].surrender()
    await move(players[0], 'end')
    assert.equal(await resultOf(players[1]), '1 won, 2 lost, 3 lost')
  })
}

test('the last player standing can leave, and is not beaten by one who was eliminated', async t => {
  const rules = `export default {
    start: () => ({ turn: 0 }),
    choices: ({ turn }, seat) => (seat === [0, 2, 1][turn] ? ['go'] : []),
    choose: state => void (state.turn += 1),
    out: ({ turn }, seat) => turn > 0 && seat === 0,
    end: ({ turn }) => turn === 3 && { places: [3, 2, 1] },
  }`
  const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: pack(rules) })
  t.after(stop)
  const players = await connect(3, [node])
  const roomId = await seat(players, 'any', node)
  await move(players[0])
  for (const client of players) await client.surrender()
  assert.equal(standings((await battle(node, roomId, it => it.result)).result.places), '2 lost, 3 lost, 1 won')
})

test('a player who runs out of time is last, and watches the rest', async () => {
  const [ann, bob, cat] = await connect(3)
  await seat([ann, bob, cat], 'quick')
  await move(bob, 'end')
  assert.equal(await resultOf(ann), '3 lost, 1 won, 2 lost')
  assert.ok(ann.status.players[0].hasLeft)
})

test('a host sets options, which guests see, and starts with bots or alone', async () => {
  const [ann, bob] = await connect(2)
  await assert.rejects(ann.createRoom({ options: { stake: 10 } }), { code: 'INVALID_CONFIG', details: /stake/ })
  await assert.rejects(ann.createRoom({ options: { steak: 1 } }), { code: 'INVALID_CONFIG', details: /steak/ })
  await assert.rejects(ann.createRoom({ options: { stake: 'x'.repeat(1_024) } }), { details: /at most 1024 bytes/ })
  const { roomCode } = (await ann.createRoom({ options: { stake: 5 } })).config
  await ann.startBattle()
  await move(ann, 'end')
  assert.deepEqual([await resultOf(ann), ann.status.view.stake], ['1 won', 5])

  const { minPlayers, maxPlayers, options } = (await bob.findRoom(roomCode)).config
  assert.deepEqual([minPlayers, maxPlayers, options], [1, 8, { stake: 5 }])
  await bob.joinRoom(roomCode)
  await bob.setReady()
  await ann.configureRoom({ options: { stake: 7 } })
  await assert.rejects(ann.startBattle(), { code: 'INVALID_STATE' })
  await bob.setReady()
  for (const count of [3, 4]) await ann.addBot().then(() => sees(ann, it => it.room.players.filter(it => it.isReady).length === count - 1))
  await ann.startBattle()
  await sees(bob, it => it.players.length === 4 && it.view?.stake === 7)
})

test('a released client is refused any battle that may not have two players, and plays the others', async () => {
  const [old, [ann, dan, ...others]] = [await Guest.create(cluster.nodes[0].url), await connect(5)]
  const { roomCode } = (await ann.createRoom()).config
  const requests = [['joinMatchmaking', { team: null }], ['createPrivateRoom', { config: {} }], ['joinPrivateRoom', { roomCode }], ['joinPrivateRoomAsSpectator', { roomCode }]]
  requests.push(['joinSpectateBattle', { battleRoomId: await seat(others) }])
  for (const request of requests) assert.match((await old.ask(...request)).details, /This game is for (1 to 8|3) players, which this version of the client cannot show/)
  
  await old.ok('joinMatchmaking', { team: null, ruleSetId: 'two' })
  await dan.join(null, { ruleSetId: 'two' })
  assert.equal((await old.hears('matchSuccess')).data.opponent.id, dan.playerId)
})

test('an invitation starts when its seats are taken, and its battle goes on without a leaver', async () => {
  const [ann, bob, cat] = await connect(3)
  await assert.rejects(ann.correspondence.invite(null, { seats: 9 }), { code: 'INVALID_CONFIG' })
  const { invitation } = await ann.correspondence.invite(null, { seats: 3, options: { stake: 2 } })
  assert.equal((await bob.correspondence.accept(invitation)).roomId, null)
  await sees(ann, it => it.correspondence.tickets[0].missingPlayers === 1 && it.correspondence.tickets[0].accepted[0].id === bob.playerId)
  const { roomId } = await cat.correspondence.accept(invitation)
  // The battle counts although its third player has not moved.
  for (const client of [ann, bob]) await client.correspondence.open(roomId).then(() => move(client)).then(() => client.correspondence.close())
  await bob.correspondence.open(roomId)
  await bob.surrender()
  await sees(bob, it => it.players[1].hasLeft)
  await sees(cat, ({ correspondence: { battles: [row] } }) => row.isYourTurn && row.players[1].hasLeft)
  await cat.correspondence.open(roomId)
  await move(cat, 'end')
  assert.deepEqual([await resultOf(cat), cat.status.view.stake], ['2 lost, 3 lost, 1 won', 2])
  assert.equal(standings(await sees(bob, it => it.correspondence.battles[0].result?.places)), '2 lost, 3 lost, 1 won')
})

test('a co-operative side has the seats of its battle, and all of them win', async t => {
  const rules = `export default {
    start: (_, tell, { sides }) => (tell(sides[0], 'BRIEFED', sides), { winners: sides[0], isOver: false }),
    choices: (_, seat) => (seat === 0 ? ['end'] : []),
    choose: state => void (state.isOver = true),
    end: ({ winners, isOver }) => isOver && { winners },
  }`
  const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: writeFiles({ 'rulesets/crew.toml': 'id = "crew"\ncooperative = true' }, pack(rules)) })
  t.after(stop)
  const players = await connect(3, [node])
  await seat(players, 'crew', node)
  await players[2].surrender()
  await sees(players[0], it => it.players[2].hasLeft)
  await move(players[0], 'end')
  assert.equal(await resultOf(players[1]), '1 won, 1 won, 3 lost')
})

test('a rematch keeps the options after the ended room is gone', async t => {
  const { node, stop } = await startServer({ ...hooks.env, PACKS_DIR: pack() })
  t.after(stop)
  const players = await connect(3, [node])
  const roomId = await start(node, players.map(it => ({ id: it.playerId })), 'any', { options: { stake: 7 } })
  await move(players[0], 'end')
  await until('no room', async () => !/^serverv2_cluster_rooms\S* [1-9]/m.test(await node.freshMetrics()))
  for (const client of players) await client.join(null, { rematchOf: roomId })
  assert.equal((await sees(players[0], it => it.battle?.id !== roomId && it.view)).stake, 7)
})

test('the backend is told which numbers of players and which options a rule set has', async () => {
  const players = (await connect(3)).map(it => ({ id: it.playerId }))
  const { seats, options } = await ruleSet(cluster.nodes[0].url, 'any')
  assert.deepEqual([seats, options.stake.maximum], [{ min: 1, max: 8 }, 9])
  const refusal = async request => (await backend(cluster.nodes[0], '/battles', { players, ...request })).message
  assert.match(await refusal({ ruleSetId: 'four' }), /players: this rule set is for 4/)
  assert.match(await refusal({ ruleSetId: 'any', options: { stake: 'high' } }), /options: .*stake/)
})

test('bots fill a queue up to its smallest battle', async t => {
  const { node, stop } = await startServer({ PACKS_DIR: pack(), BOTS: '4', BOTS_AFTER: '1' })
  t.after(stop)
  const [ann] = await connect(1, [node])
  await ann.join(null, { ruleSetId: 'bots' })
  await sees(ann, it => it.players.length === 3 && it.view)
})

test('without the table of seats, two can play, and the printed SQL lets the other reports be stored', async t => {
  const database = await startPostgres()
  await database.sql('drop table serverv2.battle_seats')
  const { node, stop } = await startServer({ ...hooks.env, ...database.env, PACKS_DIR: pack() })
  t.after(() => stop().then(() => database.server.stop()))
  await node.logged(/lacks tables or privileges.*create table/)
  const stored = count => until('the report', async () => (await database.sql('select count(ended_at) from battle_records')) === count)
  for (const [count, id] of [[4, 'four'], [2, 'two']]) {
    const players = await connect(count, [node])
    await seat(players, id, node)
    await move(players[0], 'end')
  }
  await stored('1')
  const activate = async () => (await serverv2('cluster', 'activate-pack', 'circle', '--data-dir', node.dir)).stderr
  await database.sql((await activate()).split('owner of its tables:')[1])
  assert.doesNotMatch(await activate(), /warning/)
  await stored('2')
})

test('PostgreSQL and Redis have every seat, until its player is erased', async t => {
  const [database, redis] = [await startPostgres(), await startRedis()]
  const { node, stop } = await startServer({ ...hooks.env, ...database.env, ...redis.env, PACKS_DIR: pack() })
  t.after(() => stop().then(() => Promise.all([database.server.stop(), redis.server.stop()])))
  const players = await connect(4, [node])
  const last = players[3].playerId
  const roomId = await seat(players, 'four', node)
  await move(players[0], 'end')
  const expected = '1 won, 2 lost, 3 lost, 4 lost'
  const query = database.sql
  await until('the places', async () => (await query(`select string_agg(place || ' ' || result, ', ' order by seat) from serverv2.battle_seats`)) === expected)
  const [listed] = (await rest(node, `/players/${last}/battles`)).data
  assert.deepEqual([standings(listed.players), listed.is_winner, listed.opponent_id], [expected, false, players[0].playerId])
  assert.equal(await query(`select losses from player_stats where player_id = '${last}'`), '1')
  assert.equal(standings((await node.operate('battle', 'list')).battles[0].places), expected)
  const mirrored = async () => (await redis.call('hget', (await redis.call('keys', `*room:${roomId}`)).stdout.trim(), 'metadata')).stdout
  await until('the places in Redis', async () => (await mirrored()).includes('"place":4'))

  await seat(players.slice(3), 'any', node)
  await move(players[3], 'end')
  await until('the solo win', async () => (await query(`select wins from player_stats where player_id = '${last}'`)) === '1')
  await node.cli('player', 'erase', last, '--id', '--yes')
  await until('the erasure', async () => !(await query('select s::text from serverv2.battle_seats s union all select r::text from battle_records r')).includes(last))
  assert.equal(standings((await rest(node, `/battles/${listed.id}`)).players), expected)
})

test('rules test finds a secret that leaks to any one seat', async () => {
  const check = rules => serverv2('rules', 'test', pack(rules), '--battles', '40', '--seed', '1')
  await check(RULES)
  await assert.rejects(check(RULES.replace('own: typeof', 'leak: stake === 9 && secretOf(1), own: typeof')), { code: 1 })
  for (const seat of [0, 1, 2, 7]) {
    const leaky = RULES.replace('own: typeof', `leak: viewer === ${seat} ? secretOf(${seat === 0 ? 3 : 0}) : 0, own: typeof`)
    await assert.rejects(check(leaky), ({ stdout, stderr }) => assert.match(stdout + stderr, new RegExp(`player ${seat} .*secret of`, 'is')) ?? true)
  }
})
