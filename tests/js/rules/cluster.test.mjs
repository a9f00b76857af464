// Whole battles by a studio's own rules on three nodes: killed nodes, new rules and broken ones cost no other battle.

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { Battle, Runtime, seedOf } from '../../../rules/node.mjs'
import { startBalancer } from '../balancer.mjs'
import { begin, closeAll, open, twoPlayers } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { PATIENT, startCluster, UNLIMITED, writePack } from '../server.mjs'
import { until, within } from '../wait.mjs'
import { bundle } from './bundles.mjs'

// As the server has it.
process.env.TZ = 'UTC'

const HARBOUR = fileURLToPath(new URL('../../../examples/harbour/', import.meta.url))

const folder = temporary()
/** The rules of the example, changed so that a failover replays their choices. */
const harbour = `${await readFile(join(HARBOUR, 'rules.js'), 'utf8')}\nrules.replicate = 'choices'`
let cluster, balancer

before(async () => {
  writePack('harbour', harbour, folder)
  cluster = await startCluster({ ...PATIENT, ...UNLIMITED, PACKS_DIR: folder })
  balancer = await startBalancer(cluster.nodes)
})
afterEach(closeAll)
after(async () => {
  await balancer?.stop()
  await cluster?.stop()
})

const all = (pair, act) => Promise.all(pair.map(act))

/** Two players whose battle begins; the first one queued first. */
const paired = async (teams, { url } = balancer) => begin(await twoPlayers([url], { teams, resends: true, paced: false }))

/** Where the battle of these players is kept, and where they are connected: numbers of nodes. */
async function placed(pair) {
  const { rooms } = await cluster.nodes[0].operate('room', 'list')
  const { home, players } = rooms.find(({ roomId }) => roomId === pair[0].room)
  return { home, at: pair.map(({ id }) => players.find(({ playerId }) => playerId === id).node) }
}

/** Plays new battles with this pack. */
const activate = id => cluster.nodes[0].operate('cluster', 'activate-pack', id, '--timeout=100')

/** What this player sees in another tab, at this node. */
async function seenAt(node, player) {
  const tab = open(node.url, player.query)
  try {
    return (await within('answer', tab.emitWithAck('getState'))).data
  } finally {
    tab.close()
  }
}

/** The report of a player's last battle, as soon as nothing is missing that will come. */
async function report(url, { id, room }) {
  const get = async path => (await fetch(`${url}/api/v1/${path}`)).json()
  return await until('a complete report', async () => {
    const { data } = await get(`players/${id}/battles`)
    const found = data.length > 0 ? await get(`battles/${data[0].id}`) : undefined
    return found?.metadata.battleId === room && found.ended_at && found.metadata.battleMessages !== 'pending' && found
  })
}

/** Plays a recorded battle again in Node; gives all that the server had to tell, to whom, and the state at the end. */
async function replayed(source, { seed, players, start, steps }) {
  const battle = new Battle(new Runtime(source), 1, seed)
  const told = [{ to: 'all', type: 'BATTLE_START', data: {} }]
  const call = async (op, { draw, at }, more) => {
    const moment = { seed: seedOf(seed, draw), now: at, views: ['report'] }
    const { messages, choices, end } = await battle.call(op, { ...moment, ...more })
    const ids = players.map(({ id }) => id)
    const last = end
      ? { type: 'BATTLE_END', data: { winner: ids[end.winner] ?? null, reason: end.reason } }
      : { type: 'TURN_ACTION', data: { player: ids.filter((_, seat) => choices[seat].length > 0) } }
    told.push(...messages, { to: 'all', ...last })
  }
  await call('start', start, { players })
  for (const { seat, choose, ...moment } of steps) await call('choose', moment, { seat, choice: choose })
  return { told, last: battle.views.report }
}

/** Counter lines, each after its node's URL, that a test has caused on purpose. */
const plannedFaults = new Set()

/** Counters that say that this node has played a battle otherwise than another. */
async function replicaFaults(node) {
  const lines = (await node.freshMetrics()).split('\n')
  const counters = lines.filter(line => line.startsWith('serverv2_battle_replica_faults'))
  assert.notEqual(counters.length, 0)
  return counters.filter(line => !line.endsWith(' 0') && !plannedFaults.has(`${node.url} ${line}`))
}

/** The battle is over, and whoever tells of it tells the same: players, nodes, and these rules in Node. */
async function proven(pair, source) {
  const [one, ...others] = await all(cluster.nodes, ({ url }) => report(url, pair[0]))
  assert.deepEqual(await all(cluster.nodes, replicaFaults), [[], [], []])
  for (const other of others) assert.deepEqual(other, one)
  const { messages, state: { sequenceId, $record, ...state } } = await cluster.nodes[0].operate('battle', 'show', one.id)
  const record = await cluster.nodes[0].operate('battle', 'export', one.id, '--output', '-')
  const { told, last } = await replayed(source, record)
  assert.deepEqual([state, sequenceId], [last, told.length - 1])
  const said = ({ type, data }) => [type, data]
  assert.deepEqual(messages.map(said), told.map(said))
  assert.deepEqual(one.battle_messages.map(said), told.filter(({ to }) => to === 'all').map(said))
  for (const [seat, { story, chosen, end }] of pair.entries()) {
    const heard = told.filter(({ to }) => to === 'all' || to === seat).map(said)
    for (const [number, message] of story) assert.deepEqual(message, heard[number], `message ${number} to seat ${seat}`)
    assert.deepEqual(['BATTLE_END', end], heard.at(-1))
    const steps = record.steps.filter(step => step.seat === seat)
    assert.deepEqual(steps.map(({ choose }) => choose), chosen, 'what was acknowledged counts, once')
  }
}

/** Lets this node lead, and kills it while somebody does something. */
async function killLeader(number, meanwhile = () => {}) {
  const node = cluster.nodes[number - 1]
  await node.operate('cluster', 'transfer-leader', String(number))
  await Promise.all([meanwhile(), node.kill()])
  return node
}

for (const [part, chosen] of [
  ['keeps the battle', ({ home }) => home],
  ['holds the connection of one player', ({ home, at }) => at.find(node => node !== home)],
  ['has no part in the battle', ({ home, at }) => [1, 2, 3].find(node => node !== home && !at.includes(node))],
]) {
  test(`a battle goes on when the leader is killed, which ${part}`, async () => {
    const [ann, bob] = await paired(['lookout', 'smuggler'])
    await ann.play(1)
    const place = await placed([ann, bob])
    assert.notEqual(place.at[0], place.at[1], 'the players are at different nodes')
    const number = chosen(place)
    const killed = await killLeader(number, () => bob.play(1))
    await all([ann, bob], player => player.play(1))
    assert.deepEqual([ann, bob].map(({ connections }) => connections - 1), place.at.map(node => Number(node === number)))
    await killed.start()
    const seen = await seenAt(killed, ann)
    await ann.until(`message ${seen.sequenceId}`, () => ann.state.sequenceId >= seen.sequenceId)
    assert.deepEqual(seen, ann.state)
    await all([ann, bob], player => player.play())
    await proven([ann, bob], harbour)
  })
}

test('rules that throw end their own battle and no other', async () => {
  // Three turns each, unless somebody says "oops".
  writePack('turns', `export default {
    start: () => ({ turn: 0 }),
    choices: ({ turn }, seat) => (turn % 2 === seat ? ['go', 'oops'] : []),
    choose(state, seat, choice) {
      if (choice === 'oops') state.nothing.there = true
      state.turn += 1
    },
    end: ({ turn }) => (turn === 6 ? { winner: 1, reason: 'done' } : null),
  }`, folder)
  await activate('turns')
  const failing = await paired([null, null])
  const others = [await paired([null, null]), await paired([null, null])]
  const go = () => 'go'
  await all([failing, ...others].flat(), player => player.play(1, go))
  await failing[0].choose('oops')
  await all(failing, player => player.until('end of the room', () => player.isClosed))
  assert.deepEqual(failing.map(({ end }) => end), [undefined, undefined])
  await all(others.flat(), player => player.play(Infinity, go))
  for (const [, second] of others) assert.deepEqual(second.end, { winner: second.id, reason: 'done' })
  const { battle_result: result, winner_id: winner } = await report(cluster.nodes[0].url, failing[0])
  assert.deepEqual([result, winner], ['abandoned', null])
  // The alert BattleRulesFail depends on this counter.
  const faults = await all(cluster.nodes, replicaFaults)
  assert.match(faults.flat().join('\n'), /^serverv2_battle_replica_faults_total\{[^}]*fault="failed"[^}]*\} 1$/m)
  for (const [at, lines] of faults.entries()) {
    for (const line of lines.filter(it => it.includes('"failed"'))) plannedFaults.add(`${cluster.nodes[at].url} ${line}`)
  }
})

test('new rules are for new battles, and a running one ends by the old ones', async () => {
  await activate('harbour')
  const before = await paired(['boatswain', 'lookout'])
  await before[0].play(1)
  const larger = harbour.replace('captain === "boatswain" ? 7 : 6', '8')
  writePack('spring', larger, folder)
  await activate('spring')
  const after = await paired(['boatswain', 'lookout'])
  await all([...before, ...after], player => player.play(1))
  // With each ship one sailor leaves.
  const crews = ([{ state }]) => state.sides.map(({ crew, ships }) => crew.length + ships.length)
  assert.deepEqual([crews(before), crews(after)], [[7, 6], [8, 8]])
  await all([...before, ...after], player => player.play())
  await proven(before, harbour)
  await proven(after, larger)
})

test('a node without the pack takes the rules from the cluster', async () => {
  const [, , node] = cluster.nodes
  await node.kill()
  // For good: the next test goes on with such a node.
  delete node.env.PACKS_DIR
  await node.start()
  await activate('harbour')
  const pair = await paired(['smuggler', 'boatswain'], node)
  assert.deepEqual(await placed(pair), { home: 3, at: [3, 3] })
  await all(pair, player => player.play())
  await proven(pair, harbour)
})

test('an engine that was written for other servers survives the leader, too', async () => {
  const rules = await readFile(await bundle('showdown', join(folder, 'showdown')), 'utf8')
  await activate('showdown')
  const pair = await paired([null, null])
  const further = player => {
    const count = player.chosen.length + 5
    return player.until(`choice ${count}`, () => player.chosen.length >= count)
  }
  const killing = async () => {
    await all(pair, further)
    const killed = await killLeader((await placed(pair)).home)
    await all(pair, further)
    await killed.start()
  }
  await Promise.all([killing(), ...pair.map(player => player.play())])
  await proven(pair, rules)
})
