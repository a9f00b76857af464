// Scripted battles on three nodes when they have to be rebuilt, are watched, and are reported.

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'

import { io } from 'socket.io-client'

import { startCluster } from '../server.mjs'
import { Player } from './player.mjs'

const DEADLINE_MS = 60_000
const TURNS = 24

/** Seat 0 plays alone. Its team says how much a turn computes, and whether the battle can be saved. */
const RULES = `export default {
  start: (players, tell, ruleSet) => ({ ...players[0].team, turn: 0, sum: 0, stake: ruleSet.settings.stake }),
  choices: (state, seat) => (seat === 0 ? ['go', 'stop'] : []),
  choose(state, seat, choice, tell) {
    for (let at = 0; at < state.work; at += 1) state.sum = (state.sum + at) % 1009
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

let cluster, directory
const everybody = []

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'serverv2-recovery-'))
  await mkdir(join(directory, 'rulesets'))
  await writeFile(join(directory, 'pack.json'), '{"id": "solo", "version": "1", "rules": "rules.js"}')
  await writeFile(join(directory, 'rules.js'), RULES)
  await writeFile(join(directory, 'rulesets/cup.toml'), 'id = "cup"\n[settings]\nstake = 7\n')
  const limits = { SOCKET_EVENTS_PER_SECOND: '10000', SOCKET_EVENTS_BURST: '10000', TURN_TIME_LIMIT: '600' }
  cluster = await startCluster({ PACKS_DIR: directory, DISCONNECT_GRACE_PERIOD_TTL: '1', ...limits })
})
afterEach(() => {
  for (const player of everybody.splice(0)) player.close()
})
after(async () => {
  await cluster?.stop()
  await rm(directory, { recursive: true, force: true })
})

async function eventually(what, find) {
  for (const end = Date.now() + DEADLINE_MS; Date.now() < end; await pause(50)) {
    const found = await find()
    if (found) return found
  }
  assert.fail(`timed out waiting for ${what}`)
}

async function connect(node) {
  const player = await Player.create(node.url)
  everybody.push(player)
  return player
}

/** A battle at this node after so many turns. */
async function battle(node, team, turns) {
  const pair = [await connect(node), await connect(node)]
  for (const player of pair) await player.ask('joinMatchmaking', { team, ruleSetId: 'cup' })
  await Promise.all(pair.map(player => player.ready()))
  await pair[0].play(turns, () => 'go')
  return pair
}

/** Opens a second socket of the player's session at another node, which has to build the battle. */
async function move(player, node) {
  const socket = io(node.url, { query: player.query, transports: ['websocket'], forceNew: true })
  const moved = { socket, close: () => socket.close(), state: undefined }
  everybody.push(moved)
  socket.on('ping', () => socket.emit('pong'))
  socket.on('battleReconnect', ({ fullBattleState }) => Object.assign(moved, { state: fullBattleState }))
  await once(socket, 'connect')
  return moved
}

async function calls(node) {
  const page = await (await fetch(`${node.url}/metrics`)).text()
  return Number(/^serverv2_rules_calls_total\S* (\d+)/m.exec(page)[1])
}

/** The report of a room, once it has its messages. */
function report(node, room) {
  return eventually('the report', async () => {
    const { data } = await (await fetch(`${node.url}/api/v1/battles`)).json()
    const row = data.find(it => it.metadata.battleId === room && it.ended_at)
    const whole = row && (await (await fetch(`${node.url}/api/v1/battles/${row.id}`)).json())
    assert.doesNotMatch(whole?.metadata.battleMessages ?? '', /missing/)
    return whole?.battle_messages.length > 0 && whole
  })
}

test('a battle is reported from its recording, with the reason that the rules gave', async () => {
  const [node] = cluster.nodes
  const [ann] = await battle(node, { work: 0 }, TURNS)
  const played = await calls(node)
  await ann.choose('stop')
  const { end_reason, metadata, battle_messages, final_state } = await report(node, ann.room)
  assert.ok((await calls(node)) - played < TURNS, 'the battle is not replayed')
  assert.deepEqual([end_reason, metadata.endReason], ['had enough', 'had enough'])
  assert.equal(battle_messages.filter(it => it.type === 'WENT' && it.data.stake === 7).length, TURNS + 1)
  assert.equal(final_state.viewer, 'report')
  const data = node.args[node.args.indexOf('--data-dir') + 1]
  const { stdout } = await promisify(execFile)(process.env.SERVERV2_BIN, ['battle', 'list', '--data-dir', data])
  assert.match(stdout, /had enough/)
})

test('a player who does not return loses by disconnect', async () => {
  const [ann, bob] = await battle(cluster.nodes[0], { work: 0 }, 1)
  bob.close()
  await ann.until('the end', () => ann.end)
  assert.deepEqual(ann.end, { winner: ann.id, reason: 'disconnect' })
  assert.equal((await report(cluster.nodes[1], ann.room)).end_reason, 'disconnect')
})

test('a rebuild pauses its own clocks and holds up no other battle', async () => {
  const [home, other] = cluster.nodes
  const [ann, bob] = await battle(home, { work: 1_000_000 }, TURNS)
  const [bystander] = await battle(other, { work: 0 }, 0)
  const pauses = []
  bob.socket.on('timerSnapshot', ({ snapshots }) => pauses.push(snapshots[0].hasActiveAnimations))
  const moved = await move(ann, other)
  const answer = moved.socket.emitWithAck('getState')
  await eventually('the pause', () => pauses.includes(true))
  await bystander.choose('go')
  assert.equal(moved.state, undefined, 'the bystander is answered during the rebuild')
  assert.equal((await answer).data.turn, TURNS)
  await eventually('the end of the pause', () => pauses.at(-1) === false)
})

test('players and spectators start from the checkpoint, also after the home is killed', async () => {
  const [home, second, third] = cluster.nodes
  const [ann] = await battle(home, { work: 1_000_000, saves: true }, TURNS)
  const atStart = [await calls(second), await calls(third)]
  const spectator = await connect(third)
  const heard = []
  spectator.socket.off('battleEvent').on('battleEvent', message => heard.push(message))
  await spectator.ask('joinSpectateBattle', { battleRoomId: ann.room })
  const moved = await move(ann, second)
  await eventually('the return', () => moved.state)
  assert.deepEqual([moved.state.turn, heard[0].data.turn, heard[0].data.viewer], [TURNS, TURNS, 'spectator'])
  assert.ok((await calls(second)) - atStart[0] < TURNS, 'the player waits for no replay')
  assert.ok((await calls(third)) - atStart[1] < TURNS, 'the spectator waits for no replay')

  await home.kill()
  const stop = () => moved.socket.emitWithAck('submitPlayerSelection', 'stop', { requestId: 'stop' })
  await eventually('the last choice', async () => (await stop()).status === 'SUCCESS')
  await eventually('the end', () => heard.at(-1).type === 'BATTLE_END')
  assert.deepEqual(heard.slice(1).map(it => it.type), ['WENT', 'BATTLE_END'])
  // A replay from the start, which must have the digest of the replica that started from the checkpoint.
  assert.equal((await report(second, ann.room)).end_reason, 'had enough')
})

test('rules test exits with its verdict when its output is closed', async () => {
  const broken = join(directory, 'broken')
  await mkdir(broken)
  await writeFile(join(broken, 'pack.json'), '{"id": "broken", "version": "1", "rules": "rules.js"}')
  await writeFile(join(broken, 'rules.js'), RULES.replace('state.turn += 1', 'throw new Error("broken")'))
  const child = spawn(process.env.SERVERV2_BIN, ['rules', 'test', broken], { stdio: ['ignore', 'pipe', 'ignore'] })
  child.stdout.destroy()
  assert.deepEqual(await once(child, 'exit'), [1, null])
})
