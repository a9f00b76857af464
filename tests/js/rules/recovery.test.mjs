// Scripted battles on three nodes when they have to be rebuilt, are watched, and are reported.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { closeAll, Guest, twoPlayers } from '../player.mjs'
import { Node, PATIENT, startCluster, startServer, UNLIMITED, writeFiles, writePack } from '../server.mjs'
import { until } from '../wait.mjs'
import { unloaded } from './letters.mjs'

const TURNS = 24
/** Checkpoints and pauses depend on CPU time, and V8 needs more work for the same. */
const WORK_FACTOR = process.env.TEST_ENGINE === 'nodejs' ? 10 : 1

/** Seat 0 plays alone. Its team says how much a turn computes, and whether the battle can be saved. */
const RULES = `export default {
  start: (players, tell, ruleSet) => ({ ...players[0].team, turn: 0, sum: 0, stake: ruleSet.settings.stake }),
  choices: (state, seat) => (seat === 0 ? ['go', 'stop'] : []),
  choose(state, seat, choice, tell) {
    for (let at = 0; at < state.work * ${WORK_FACTOR}; at += 1) state.sum = (state.sum + at) % 1009
    state.turn += 1
    state.isOver = choice === 'stop'
    tell(0, 'SECRET', {})
    tell('all', 'WENT', { roll: Math.random(), stake: state.stake })
  },
  end: state => state.isOver && { winner: 0, reason: 'had enough' },
  view: ({ turn }, viewer) => ({ turn, viewer }),
  save: state => (state.saves ? state : undefined),
  load: saved => saved,
}`

const soloPack = () => writeFiles({ 'rulesets/cup.toml': 'id = "cup"\n[settings]\nstake = 7\n' }, writePack('solo', RULES))

let cluster
before(async () => {
  cluster = await startCluster({ ...PATIENT, ...UNLIMITED, PACKS_DIR: soloPack(), DISCONNECT_GRACE_PERIOD_TTL: '1' })
})
afterEach(closeAll)
after(() => cluster?.stop())

/** A battle at this node after so many turns. */
async function battle(node, team, turns) {
  const pair = await twoPlayers([node.url], { teams: [], resends: true, paced: false })
  for (const player of pair) await player.join({ team, ruleSetId: 'cup' })
  await Promise.all(pair.map(player => player.ready()))
  await pair[0].play(turns, () => 'go')
  return pair
}

/** Opens a second socket of the player's session at another node, which has to build the battle. */
const move = (player, node) => Guest.create(node.url, { query: player.query })

const calls = async node => Number(/^serverv2_rules_calls_total\S* (\d+)/m.exec(await node.freshMetrics())[1])

/** The report of a room, once it has its messages. */
function report(node, room) {
  return until('the report', async () => {
    const { data } = await (await fetch(`${node.url}/api/v1/battles`)).json()
    const row = data.find(it => it.metadata.battleId === room && it.ended_at)
    const whole = row && (await (await fetch(`${node.url}/api/v1/battles/${row.id}`)).json())
    assert.doesNotMatch(whole?.metadata.battleMessages ?? '', /missing/)
    return whole?.battle_messages.length > 0 && whole
  })
}

test('a report is rendered when it is first read, also after its rules have been replaced', async t => {
  const pack = soloPack()
  const { node, stop } = await startServer({ ...PATIENT, ...UNLIMITED, PACKS_DIR: pack })
  t.after(stop)
  const [ann] = await battle(node, { work: 0 }, TURNS)
  await ann.choose('stop')
  await until('the deferred report', async () => /reports_total\S*"stored"\S* 1/.test(await node.metrics()))
  await node.kill()
  writeFiles({ 'rules.js': RULES.replace('WENT', 'MOVED') }, pack)
  await node.start()
  await node.cli('cluster', 'activate-pack', 'solo')
  const before = await calls(node)
  const [first, second] = await Promise.all([report(node, ann.room), report(node, ann.room)])
  assert.equal(first.battle_messages.filter(it => it.type === 'WENT' && it.data.stake === 7).length, TURNS + 1)
  assert.deepEqual([first.final_state.viewer, first.metadata.battleMessages, second], ['spectator', undefined, first])
  const replayed = await calls(node)
  assert.ok(replayed - before > TURNS, 'the battle is replayed')
  assert.deepEqual([await report(node, ann.room), await calls(node)], [first, replayed])
})

test('a report that is not deferred comes from a recording, with the reason that the rules gave', async t => {
  const { node, stop } = await startServer({ ...PATIENT, ...UNLIMITED, PACKS_DIR: soloPack(), DEFER_BATTLE_REPORTS: 'false' })
  t.after(stop)
  const [ann] = await battle(node, { work: 0 }, TURNS)
  const played = await calls(node)
  await ann.choose('stop')
  const { end_reason, metadata, battle_messages, final_state } = await report(node, ann.room)
  await until('the audit', async () => (await calls(node)) - played > TURNS)
  assert.ok((await calls(node)) - played < 2 * TURNS, 'only the audit replays the battle')
  assert.deepEqual([end_reason, metadata.endReason], ['had enough', 'had enough'])
  assert.equal(battle_messages.filter(it => it.type === 'WENT' && it.data.stake === 7).length, TURNS + 1)
  assert.equal(final_state.viewer, 'spectator')
  assert.match(await node.cli('battle', 'list'), /had enough/)
})

test('a player who does not return loses by disconnect', async () => {
  const [ann, bob] = await battle(cluster.nodes[0], { work: 0 }, 1)
  bob.close()
  await ann.until('the end', () => ann.end)
  assert.deepEqual(ann.end, { winner: ann.id, reason: 'disconnect' })
  assert.equal((await report(cluster.nodes[1], ann.room)).end_reason, 'disconnect')
})

test('a rebuild pauses its own clocks and holds up no other battle', async t => {
  const { node, stop } = await startServer({ ...PATIENT, ...UNLIMITED, PACKS_DIR: soloPack() })
  t.after(stop)
  const [ann, bob] = await battle(node, { work: 1_000_000 }, TURNS)
  const pauses = []
  bob.socket.on('timerSnapshot', ({ snapshots }) => pauses.push(snapshots[0].hasActiveAnimations))
  node.killRules()
  const [bystander] = await battle(node, { work: 0 }, 0)
  // Only a step needs the rules: the node still has the views.
  const chosen = ann.choose('go')
  await bystander.choose('go')
  assert.equal(ann.chosen.length, TURNS, 'the bystander is answered during the rebuild')
  await chosen
  assert.equal((await ann.ask('getState')).data.turn, TURNS + 1)
  await until('the pause and its end', () => pauses.includes(true) && pauses.at(-1) === false)
})

test('the end of a battle whose room is gone is replayed from the checkpoint', async () => {
  const [home, second] = cluster.nodes
  const [ann] = await battle(home, { work: 250_000, saves: true }, TURNS)
  const { room, query } = ann
  await ann.ok('submitPlayerSelection', 'stop')
  await unloaded(second, room)
  const before = await calls(second)
  const back = await Guest.create(second.url, { query: { ...query, extended: 'true', resume: `${room}:0` } })
  await back.hears('BATTLE_END')
  assert.ok((await calls(second)) - before < TURNS)
  assert.equal(back.heard('missedMessages')[0].messages.filter(it => it.type === 'WENT').length, TURNS + 1)
})

test('players and spectators start from the checkpoint, also after the home is killed', async () => {
  const [home, second, third] = cluster.nodes
  const [ann] = await battle(home, { work: 250_000, saves: true }, TURNS)
  const atStart = [await calls(second), await calls(third)]
  const spectator = await Guest.create(third.url, { resends: true })
  await spectator.ok('joinSpectateBattle', { battleRoomId: ann.room })
  const moved = await move(ann, second)
  const [{ fullBattleState }, { data }] = [await moved.hears('battleReconnect'), await spectator.hears('battleEvent')]
  assert.deepEqual([fullBattleState.turn, data.turn, data.viewer], [TURNS, TURNS, 'spectator'])
  assert.ok((await calls(second)) - atStart[0] < TURNS, 'the player waits for no replay')
  assert.ok((await calls(third)) - atStart[1] < TURNS, 'the spectator waits for no replay')

  await home.kill()
  const stop = () => moved.ask('submitPlayerSelection', 'stop', { requestId: 'stop' })
  await until('the last choice', async () => (await stop()).status === 'SUCCESS')
  await spectator.hears('BATTLE_END')
  assert.deepEqual(spectator.heard('battleEvent').slice(1).map(it => it.type), ['WENT', 'BATTLE_END'])
  // A replay from the start, which must have the digest of the replica that started from the checkpoint.
  assert.equal((await report(second, ann.room)).end_reason, 'had enough')
})

test('rules test exits with its verdict when its output is closed', async () => {
  const broken = writePack('broken', RULES.replace('state.turn += 1', 'throw new Error("broken")'))
  const command = new Node(['rules', 'test', broken]).launch()
  command.child.stdout.destroy()
  assert.equal(await command.ended, 1)
})
