// What the gateway and the rules add to the start of a battle and to a table of friends. The state machine's own rules are
// in machine/tests/tables.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { backend, battle, SECRETS, start } from '../backend.mjs'
import { Client, closeClients } from '../npm-client.mjs'
import { clusterNodes, serverv2, startCluster, startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { eventually, until } from '../wait.mjs'
import { rest, STEADY } from './letters.mjs'

/** Seats 0 and 1 are wolves. Only the first has a choice, with which they win. */
const RULES = `export default {
  turns: 'hidden',
  teams: [1],
  checkTeam: (cost, { settings }) => (cost > settings.budget ? 'over the budget' : undefined),
  start: (players, tell, { settings }) => ({ seats: [...players.keys()], budget: settings.budget.toFixed(), isOver: false }),
  choices: (state, seat) => (seat === 0 ? ['bite'] : []),
  choose(state) { state.isOver = true },
  end: ({ seats, isOver }) => isOver && { places: seats.map(it => (it < 2 ? 1 : 2)), sides: [seats.slice(0, 2), seats.slice(2)] },
  hidden: () => ['a secret'],
}`
const OPEN_RULES = RULES.replace("turns: 'hidden',", '')
const TERMS = 'seats = 3\noptions.budget = { type = "integer", minimum = 1, maximum = 50, default = 10 }'

/** @param {string} [rules] @param {string} [more] of the default rule set */
const pack = (rules = RULES, more = '') =>
  writeFiles({
    'pack.json': JSON.stringify({ id: 'wolves', rules: 'rules.js', seats: { min: 3, max: 8 } }),
    'rules.js': rules,
    'rulesets/live.toml': `id = "live"\ndefault = true\n${TERMS}\n${more}`,
    'rulesets/days.toml': `id = "days"\ncorrespondence = true\nabort_unplayed = false\n${TERMS}`,
  })
const ENV = { ...UNLIMITED, BACKEND_SECRET: SECRETS.BACKEND_SECRET, PLAY_PAGE: 'true', SPECTATOR_DELAY: '0' }

let server
before(async () => (server = await startServer({ ...ENV, PACKS_DIR: pack() })))
afterEach(closeClients)
after(() => server?.stop())

/** Connects players to the nodes in turn. @param {{ url: string }[]} [nodes] */
const connect = (nodes = [server.node], count = 3) => Promise.all(Array.from({ length: count }, (_, at) => Client.create(nodes[at % nodes.length].url)))
/** @param {Client} client @param {(status: any) => unknown} wanted */
const sees = (client, wanted) => until(() => `${wanted} in ${JSON.stringify(client.status)}`, () => wanted(client.status))
/** @param {Client} client @returns {Promise<string>} */
const runningId = client => sees(client, it => !it.result && it.view && it.battle?.id)
/** @param {Client} client @param {string} name */
const ask = async (client, name) => (await client.network.socket.emitWithAck(name)).data

/** Lets the first wolf bite, and waits until all have the result. @param {Client[]} clients */
async function finish(clients) {
  await Promise.all(clients.map(runningId))
  await (await until('a prompt', () => clients.find(it => it.status.choices.length > 0))).choose('bite')
  await Promise.all(clients.map(client => sees(client, it => it.result && it.room?.status !== 'started')))
}

/** Each starts a battle, in which all have the same team. @type {Record<string, (clients: Client[], options?: object, team?: number) => Promise<unknown>>} */
const WAYS = {
  async room([host, ...guests], options, team = 1) {
    const { roomCode } = (await host.createRoom({ options })).config
    for (const guest of guests) await guest.joinRoom(roomCode).then(() => guest.setReady(team))
    await sees(host, it => it.room.players.filter(({ isReady }) => isReady).length === guests.length)
    await host.startBattle(team)
  },
  async invitation([host, ...guests], options, team = 1) {
    const { invitation } = await host.correspondence.invite(1, { options })
    await guests[0].correspondence.accept(invitation, team)
    const { roomId } = await guests[1].correspondence.accept(invitation, team)
    for (const client of [host, ...guests]) await client.correspondence.open(roomId)
  },
  async backend(clients, options, team = 1) {
    const { status, message } = await backend(clients[0], '/battles', { players: clients.map(it => ({ id: it.playerId, team })), ruleSetId: 'live', options })
    if (status !== 200) throw Object.assign(new Error(message), { details: message })
  },
  async rematch(clients, options, team = 1) {
    await WAYS.backend(clients, options)
    await finish(clients)
    const rematchOf = clients[0].status.battle.id
    for (const client of clients) await client.join(team, { rematchOf })
  },
}
/** @param {Client[]} clients @param {string} [ruleSetId] */
const queue = (clients, ruleSetId) => Promise.all(clients.map(it => it.join(1, { ruleSetId })))

for (const [way, begin] of Object.entries(WAYS)) {
  test(`checkTeam gets the options of the battle: ${way}`, async () => {
    await assert.rejects(begin(await connect(), { budget: 3 }, 9), { details: /over the budget/ })
    const clients = await connect()
    await begin(clients, { budget: 30 }, 20)
    await sees(clients[0], it => !it.result && it.view?.budget === '30')
  })
}

test("a built-in rule set has the seats and options of the pack's default, and rules test points out public turns", async () => {
  const clients = await connect()
  await queue(clients, 'competitive_ruleset')
  await sees(clients[0], it => it.view?.budget === '10')
  assert.match(JSON.stringify(await serverv2('rules', 'test', pack(OPEN_RULES), '--battles', '12', '--seed', '1')), /sees whose turn it is/)
})

test('hidden turns look the same for every seat, and the end has the sides', async () => {
  const [watcher, ...clients] = await connect(undefined, 4)
  const frames = []
  for (const client of [watcher, clients[2]]) {
    client.network.socket.onAny((name, data) => frames.push({ name, ...data }))
    client.on('timerSnapshot', data => frames.push(data))
  }
  await WAYS.invitation(clients)
  await watcher.watch(await runningId(clients[0]))
  await sees(clients[0], it => it.clocks[0]?.running && it.correspondence.battles[0]?.isYourTurn)
  assert.equal((await clients[2].correspondence.list()).battles[0].deadline, null)
  const clocks = [await ask(clients[2], 'getAllPlayerTimerStates'), ...frames.flatMap(it => (it.snapshots ? [it.snapshots] : []))]
  for (const [wolf, other] of clocks) assert.deepEqual({ ...wolf, playerId: '' }, { ...other, playerId: '' })
  assert.ok(clocks.length > 2 && !JSON.stringify(frames).includes('running'))

  await finish(clients)
  const ids = clients.map(it => it.playerId)
  const data = type => clients[2].status.messages.find(it => it.type === type).data
  assert.deepEqual([data('TURN_ACTION').player, data('BATTLE_END').sides], [ids, [ids.slice(0, 2), ids.slice(2)]])
  assert.deepEqual((await clients[2].correspondence.list()).battles[0].result.sides, data('BATTLE_END').sides)
})

test('a member who returns to a battle of the backend learns that they have left their room', async () => {
  const [host, guest, ...others] = await connect(undefined, 4)
  await guest.joinRoom((await host.createRoom({ autoStart: true })).config.roomCode)
  guest.close()
  await sees(host, it => it.room.players.some(({ connectionStatus }) => connectionStatus !== 'online'))
  await WAYS.backend([...others, guest])
  await sees(await guest.reload(), it => it.view && !it.room)
})

test("a reload shows the room's next correspondence battle, although the last one has only just ended", async () => {
  const [host, ...guests] = await connect()
  const { roomCode } = (await host.createRoom({ ruleSetId: 'days', autoStart: true })).config
  for (const guest of guests) await guest.joinRoom(roomCode)
  const getReady = () => Promise.all([host.setHostReady(1), ...guests.map(it => it.setReady(1))])
  await getReady()
  await finish([host, ...guests])
  await getReady()
  const next = await runningId(guests[0])
  guests[0].close()
  await sees(host, it => it.room.players.some(({ connectionStatus }) => connectionStatus !== 'online'))
  assert.equal(await runningId(await guests[0].reload()), next)
})

test("a bot whose team new options refuse plays with the host's", async () => {
  const [host] = await connect(undefined, 1)
  await host.createRoom({ autoStart: true })
  for (const _ of [1, 2]) await host.addBot(9)
  await host.configureRoom({ options: { budget: 3 } })
  await host.setHostReady(1)
  await sees(host, it => it.view?.budget === '3')
})

test('the wolves are rated as a side', async () => {
  const clients = await connect()
  await WAYS.backend(clients)
  await finish(clients)
  // A draw against the other wolf would halve the gain.
  assert.equal((await rest(server.node, `/elo/player/${clients[1].playerId}/live`)).data.elo_rating, 1216)
})

for (const store of ['the cluster', 'PostgreSQL']) {
  test(`private reports are in no public list, and a battle outlasts an erasure, with reports in ${store}`, async t => {
    const database = store === 'PostgreSQL' ? await startPostgres() : undefined
    const { node, stop } = await startServer({ ...ENV, ...database?.env, PACKS_DIR: pack() })
    t.after(() => stop().then(() => database?.server.stop()))
    const [ann, bob, cy] = await connect([node])
    const unlisted = all => start(node, all.map(it => ({ id: it.playerId })), 'live', { isListed: false })
    for (const begin of [queue, unlisted, WAYS.invitation]) await begin([ann, bob, cy]).then(() => finish([ann, bob, cy]))
    await WAYS.room([ann, bob, cy])
    const { reportId } = await battle(node, await runningId(ann), it => it.reportId)
    const own = `/players/${ann.playerId}/battles`
    const count = async (path, token) => (await rest(node, path, { token })).data.length
    await until('all reports', async () => (await count(own, ann.token)) === 4)
    assert.deepEqual([await count('/battles'), await count(own), await count(own, bob.token), await count('/battles', SECRETS.BACKEND_SECRET)], [1, 1, 1, 4])
    const history = async token => (await rest(node, `/elo/player/${ann.playerId}/live/history`, { token })).data.map(it => it.battle_id !== null)
    assert.deepEqual([await history(), await history(ann.token)], [[false, true], [true, true]])

    await node.cli('player', 'erase', cy.playerId, '--id', '--yes')
    assert.equal((await rest(node, `/players/${cy.playerId}`)).status, 404)
    await until('the waiting erasure', async () => (await node.operate('erasure', 'status')).waitingForBattles)
    await finish([ann, bob])
    await until('its end', () => node.operate('erasure', 'status').then(it => it.unfinished === 0 && !it.waitingForBattles))
    const report = await rest(node, `/battles/${reportId}`)
    assert.deepEqual([report.players.map(it => it.place), JSON.stringify(report).includes(cy.playerId), await count('/battles')], [[1, 1, 3], false, 1])
  })
}

test('an operator finishes an erasure by aborting the battle', async () => {
  const [ann, bob, cy] = await connect()
  await WAYS.backend([ann, bob, cy])
  await runningId(ann)
  await server.node.cli('player', 'erase', cy.playerId, '--id', '--yes')
  await assert.rejects(server.node.cli('erasure', 'finish', ann.playerId, '--yes'), { stderr: /no erasure of that id/ })
  await server.node.cli('erasure', 'finish', cy.playerId, '--yes')
  assert.equal((await sees(ann, it => it.result)).reason, 'given_up')
})

test("the operator's grace period comes first, then the rule set's, and friends have the clock", async t => {
  for (const [env, more, begin, seconds] of [
    [{ DISCONNECT_GRACE_PERIOD_TTL: '45' }, 'clocks.grace = "Clock"', WAYS.room, 45],
    [{}, 'clocks.grace = "5m"', WAYS.room, 300],
    [{}, '', WAYS.room, 900],
    [{}, '', queue, 60],
  ]) {
    const own = more && (await startServer({ ...env, PACKS_DIR: pack(RULES, more) }))
    if (own) t.after(own.stop)
    const clients = await connect([(own || server).node])
    await begin(clients).then(() => runningId(clients[0]))
    let notice
    clients[0].network.socket.on('opponentDisconnected', it => (notice = it))
    clients[1].goOffline()
    assert.equal((await until('the notice', () => notice)).graceTimeRemaining, seconds * 1_000)
  }
})

test('the players on all nodes learn once why their room waits, and it starts when the cause has gone', async t => {
  const { nodes, stop } = await startCluster({ ...ENV, ...STEADY, PACKS_DIR: pack(RULES, 'battles_at_once = 1') })
  t.after(stop)
  const [host, ...guests] = await connect(nodes)
  const elsewhere = [await Client.create(host.url, { playerId: host.playerId, token: host.token, takeOver: false }), ...(await connect(nodes, 2))]
  await queue(elsewhere)
  await runningId(elsewhere[0])
  const told = []
  for (const client of [host, ...guests]) client.on('matchmakingError', () => told.push(client.playerId))
  const { roomCode } = (await host.createRoom({ autoStart: true })).config
  for (const guest of guests) await guest.joinRoom(roomCode).then(() => guest.setReady(1))
  await host.setHostReady(1)
  await until('the reason for everybody', () => new Set(told).size === 3)
  await finish(elsewhere)
  await Promise.all([host, ...guests].map(runningId))
  assert.equal(told.length, 3)
})

test('a room keeps its bots and starts by itself, also after the loss of their node', async t => {
  const { nodes, stop } = await startCluster({ ...ENV, ...STEADY, PACKS_DIR: pack() })
  t.after(stop)
  const ann = await Client.create(nodes.map(it => it.url))
  await ann.createRoom({ autoStart: true })
  for (const _ of [1, 2]) await ann.addBot(1)
  for (const seat of [1, 0]) await ann.chooseSeat(seat)
  await ann.configureRoom({ options: { budget: 5 } })
  await ann.setHostReady(1)
  await finish([ann])
  await nodes.find(it => ann.network.socket.io.uri.startsWith(it.url)).kill()
  await eventually('a new leader', () => ann.setHostReady(1).then(() => true))
  await finish([ann])
  assert.deepEqual([ann.ends.length, ann.status.view.budget], [2, '5'])
})

test('battles start in every way during a rolling upgrade and after the raise of the level', async t => {
  const previous = process.env.SERVERV2_PREVIOUS
  const nodes = await clusterNodes({ ...ENV, ...STEADY, PACKS_DIR: pack(OPEN_RULES) })
  t.after(() => Promise.all(nodes.map(it => it.kill())))
  const [old, current] = [nodes[0], nodes[0].command[0]]
  old.command[0] = previous ?? current
  old.env.SERVERV2_PRETEND_LEVEL = previous ? '' : '15'
  await Promise.all(nodes.map(it => it.start()))
  const startAll = async at => {
    const tables = []
    for (const begin of [queue, ...Object.values(WAYS)]) {
      tables.push(await connect(at))
      await begin(tables.at(-1))
      await Promise.all(tables.at(-1).map(runningId))
    }
    return tables
  }
  for (const order of [nodes, nodes.toReversed()]) for (const table of await startAll(order)) await finish(table)
  const running = await startAll(nodes.slice(1))
  await old.terminate()
  old.command[0] = current
  old.env.SERVERV2_PRETEND_LEVEL = ''
  await old.start()
  await eventually('the upgrade', () => old.cli('cluster', 'upgrade'))
  for (const table of [...running, ...(await startAll(nodes))]) await finish(table)
})
