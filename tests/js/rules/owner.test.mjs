// A scripted battle on three nodes, while its owner dies, falls sick or is upgraded.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

import { patch } from 'jsondiffpatch'

import { closeAll } from '../player.mjs'
import { clusterNodes, startCluster, startServer, writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { invite, lettersPack, meet, STEADY, unloaded, Writer, writers } from './letters.mjs'

/** @import { Node } from '../server.mjs' */

afterEach(closeAll)

/** The rules take a moment to load, so that a process can be killed before its first call. @param {string} mode */
function settings(mode) {
  const dir = lettersPack()
  const rules = readFileSync(`${dir}/rules.js`, 'utf8').replace('export default {', `for (let at = 0; at < 3e6; at += 1);\nexport default { replicate: '${mode}',`)
  // No node is marked dead, so a battle moves only because its owner has exited or has given it up.
  return { ...STEADY, NODE_GONE_AFTER_MS: '600000', LOAD_CONTROL: 'false', PACKS_DIR: writeFiles({ 'rules.js': rules }, dir) }
}

/** @param {Node[]} nodes @param {Node} asked @param {string} room */
async function ownerOf(nodes, asked, room) {
  const row = (await asked.cli('room', 'list')).split('\n').find(line => line.startsWith(room))
  return nodes[Number(row.split(/\s{2,}/)[4]) - 1]
}

/** @param {Node} node @param {string} name A pattern. */
const metric = async (node, name) => Number(new RegExp(`^serverv2_${name}\\S* (\\d+)`, 'm').exec(await node.freshMetrics())[1])
/** @param {Node} node */
const calls = node => metric(node, 'rules_calls_total')

/** Kills a node's rules processes until the test ends or the result is called. @param {import('node:test').TestContext} t @param {Node} node */
function keepKillingRules(t, node) {
  const timer = setInterval(() => node.killRules(), 15)
  node.killRules()
  t.after(() => clearInterval(timer))
  return () => clearInterval(timer)
}

/** Writes the next word, and waits until all viewers see it. @param {Writer[]} viewers The players come first. @param {string[]} words */
async function write(viewers, words) {
  const [mover, word] = [viewers[words.length % 2], `w${words.length}`]
  await eventually('an ack', () => mover.ok('submitPlayerSelection', word, { requestId: word }))
  words.push(word)
  await Promise.all(viewers.map(it => it.sees(...words)))
}

/** @param {Node} node @param {string} battleRoomId */
async function spectator(node, battleRoomId) {
  const it = await Writer.at(node)
  await it.ok('joinSpectateBattle', { battleRoomId })
  return it
}

/** Connects a player's session to another node. @param {Writer} player @param {Node} node */
const moved = (player, node) => eventually('a login', () => Writer.create(node.url, { query: player.query, auth: player.socket.auth, reconnection: false }))

for (const mode of ['choices', 'state']) {
  test(`only the owner runs ${mode}, and others take over when it is sick or dead`, async t => {
    const { nodes, stop } = await startCluster(settings(mode))
    t.after(stop)
    const [viewers, words] = [await writers(nodes[0], nodes[1]), []]
    const room = await meet(viewers)
    assert.equal(await ownerOf(nodes, nodes[0], room), nodes[0])
    const before = await Promise.all(nodes.slice(1).map(calls))
    await write(viewers, words)
    viewers.push(await spectator(nodes[2], room))
    await write(viewers, words)
    await write(viewers, words)
    assert.deepEqual(await Promise.all(nodes.slice(1).map(calls)), before)

    keepKillingRules(t, nodes[0])
    await until('another owner', async () => {
      await write(viewers, words)
      return (await ownerOf(nodes, nodes[0], room)) === nodes[1]
    })
    await write(viewers, words)

    await nodes[1].kill()
    viewers[1] = await moved(viewers[1], nodes[0])
    await write(viewers, words)
    await write(viewers, words)
    await viewers[0].choose({ type: 'surrender' })
    for (const it of viewers) assert.equal((await it.hears('BATTLE_END')).data.winner, viewers[1].id)
    for (const it of [viewers[0], viewers[2]]) {
      const numbers = it.heard('battleEvent').flatMap(({ sequenceId }) => sequenceId ?? [])
      assert.deepEqual([numbers, it.heard('battleReconnect')], [numbers.map((_, at) => numbers[0] + at), []])
    }
  })

  test(`a single node that cannot run ${mode} retries, and charges no time`, async t => {
    const { node, stop } = await startServer(settings(mode))
    t.after(stop)
    const [players, words] = [await writers(node, node), []]
    await meet(players)
    const heal = keepKillingRules(t, node)
    const writing = (async () => {
      while ((await metric(node, 'battle_replica_faults_total\\S*"stalled"')) < 2) await write(players, words)
    })()
    await until('two failures', async () => (await metric(node, 'battle_replica_faults_total\\S*"stalled"')) >= 2)
    heal()
    await writing
    assert.ok(players[0].heard('timerSnapshot').some(({ snapshots }) => snapshots[0].hasActiveAnimations))
    await write(players, words)
  })
}

// `make mixed` names a real older build.
const previous = process.env.SERVERV2_PREVIOUS
for (const [mode, level] of ['choices', 'state'].flatMap(mode => (previous ? [14, 15] : [15]).map(level => [mode, level]))) {
  test(`battles that replicate ${mode} continue through a rolling upgrade from level ${level}`, async t => {
    const nodes = await clusterNodes({ ...settings(mode), SERVERV2_PRETEND_LEVEL: String(level) })
    t.after(() => Promise.all(nodes.map(it => it.kill())))
    const [current] = nodes[0].command
    for (const node of nodes) node.command[0] = previous ?? current
    await Promise.all(nodes.map(it => it.start()))
    if (level === 14) {
      // The cluster has the previous release, but its operator has not raised the level.
      await until('level 14', async () => (await nodes[0].operate('cluster', 'status')).level === 14)
      await Promise.all(nodes.map(it => it.kill()))
      for (const node of nodes) node.env.SERVERV2_PRETEND_LEVEL = ''
      await Promise.all(nodes.map(it => it.start()))
    }
    const [viewers, words] = [await writers(nodes[0], nodes[1]), []]
    const { account } = viewers[1]
    const slow = await invite(viewers[0], viewers[1])
    await viewers[0].write(slow, 'old')
    const room = await meet(viewers)
    for (const [at, node] of nodes.entries()) {
      await write(viewers, words)
      await node.terminate()
      node.command[0] = current
      node.env.SERVERV2_PRETEND_LEVEL = ''
      await node.start()
      if (at < 2) viewers[at] = await moved(viewers[at], node)
    }
    viewers.push(await spectator(nodes[2], room))
    let isRaised = false
    const raising = eventually('the upgrade', () => nodes[0].cli('cluster', 'upgrade')).then(() => (isRaised = true))
    while (!isRaised) await write(viewers, words)
    await raising
    for (const _ of nodes) await write(viewers, words)
    const before = await Promise.all(nodes.map(calls))
    for (const _ of nodes) await write(viewers, words)
    assert.equal((await Promise.all(nodes.map(calls))).filter((it, at) => it > before[at]).length, 1)

    await Promise.all(nodes.map(it => it.kill()))
    await Promise.all(nodes.map(it => it.start()))
    const back = await Promise.all([0, 1].map(at => moved(viewers[at], nodes[at + 1])))
    await write(back, words)
    const friend = await Writer.at(nodes[0], account)
    await friend.open(slow)
    await friend.choose('new')
    await friend.sees('old', 'new')
  })
}

/** Bob disconnects after two words and misses message `next`. He returns to the third node. @param {Node[]} nodes */
async function battleWithAbsentPlayer(nodes) {
  const [ann, bob] = await writers(nodes[0], nodes[1])
  const room = await meet([ann, bob])
  await write([ann, bob], [])
  await write([ann, bob], ['w0'])
  const next = bob.heard('battleEvent').length
  bob.close()
  await ann.choose({ wave: true })
  const options = { query: { ...bob.query, resume: `${room}:${next}` }, auth: bob.socket.auth, reconnection: false }
  return { ann, room, next, bobReturns: () => Writer.create(nodes[2].url, options) }
}

test('a player who returns to a sick node after the end gets the whole end from another node', async t => {
  // The room is kept until the grace period has expired.
  const { nodes, stop } = await startCluster({ ...settings('choices'), DISCONNECT_GRACE_PERIOD_TTL: '10' })
  t.after(stop)
  const { ann, room, next, bobReturns } = await battleWithAbsentPlayer(nodes)
  await ann.choose('win')
  await ann.hears('BATTLE_END')
  keepKillingRules(t, nodes[2])

  const returnsToSickNode = async () => {
    const back = await bobReturns()
    await back.hears('roomClosed')
    back.close()
    const messages = [...back.heard('missedMessages').flatMap(it => it.messages), ...back.heard('battleEvent')]
    assert.deepEqual(messages.map(it => it.sequenceId), messages.map((_, at) => next + at))
    assert.deepEqual([messages[0].type, messages.at(-1).type], ['WAVE', 'BATTLE_END'])
    assert.deepEqual(patch({}, messages.at(-1).stateDelta).words, ['w0', 'w1', 'win'])
  }
  await returnsToSickNode()
  await unloaded(nodes[2], room)
  await returnsToSickNode()
})

test('a player who is joining a sick node while the battle ends gets the whole end', async t => {
  const { nodes, stop } = await startCluster(settings('choices'))
  t.after(stop)
  keepKillingRules(t, nodes[2])
  // The delays, in ms, vary how far the join gets before the end. Every order has to give the same result.
  for (const delay of [0, 3, 10]) {
    const { ann, next, bobReturns } = await battleWithAbsentPlayer(nodes)
    const [back] = await Promise.all([bobReturns(), sleep(delay).then(() => ann.choose('win'))])
    await back.hears('roomClosed')
    const heard = [...back.heard('missedMessages').flatMap(it => it.messages), ...back.heard('battleEvent')]
    // A socket that enters the battle twice gets messages again, and clients drop those.
    const messages = heard.filter(it => it.sequenceId >= next && it === heard.find(first => first.sequenceId === it.sequenceId))
    assert.deepEqual(messages.map(it => [it.sequenceId - next, it.type]), [[0, 'WAVE'], [1, 'TURN_ACTION'], [2, 'BATTLE_END']])
    const view = back.heard('battleReconnect').at(-1)?.fullBattleState ?? {}
    assert.deepEqual(patch(view, messages.at(-1).stateDelta).words, ['w0', 'w1', 'win'])
  }
})

test('a player who returns to a sick node gets the last messages of a failed battle', async t => {
  const { nodes, stop } = await startCluster(settings('choices'))
  t.after(stop)
  const [ann, bob] = await writers(nodes[0], nodes[1])
  const room = await meet([ann, bob])
  bob.close()
  await ann.choose({ wave: true })
  await ann.ask('submitPlayerSelection', 'fail')
  await ann.hears('roomClosed')
  keepKillingRules(t, nodes[2])
  const back = await Writer.create(nodes[2].url, { query: { ...bob.query, resume: `${room}:0` }, auth: bob.socket.auth, reconnection: false })
  assert.equal((await back.hears('roomClosed')).reason, 'rules_failed')
  assert.ok(back.heard('missedMessages').some(({ messages }) => messages.some(it => it.type === 'WAVE')))
})

test('a spectator on a sick node is not told that the rules of a won battle have failed', async t => {
  const { nodes, stop } = await startCluster({ ...settings('choices'), SPECTATOR_DELAY: '0' })
  t.after(stop)
  const [ann, bob] = await writers(nodes[0], nodes[1])
  const room = await meet([ann, bob])
  await ann.choose('win')
  await unloaded(nodes[2], room)
  keepKillingRules(t, nodes[2])
  const late = await Writer.at(nodes[2], undefined, { resume: `${room}:0` })
  late.socket.emit('joinSpectateBattle', { battleRoomId: room }, () => {})
  const { reason, result } = await late.hears('roomClosed')
  assert.deepEqual([reason, result.winnerId], [undefined, ann.id])
})

test('no turn times out while the node of its player hangs', async t => {
  const PACKS_DIR = lettersPack({ ruleSets: { quick: '[clocks]\nturn = 6\ntimeout = "lose"' } })
  const { nodes, stop } = await startCluster({ ...STEADY, NODE_GONE_AFTER_MS: '600000', LOAD_CONTROL: 'false', PACKS_DIR })
  t.after(stop)
  const leader = await nodes[0].leader()
  const hung = nodes[leader % 3]
  const [players, words] = [await writers(nodes[leader - 1], hung), []]
  await meet(players, 'quick')
  await write(players, words)
  hung.signal('SIGSTOP')
  await until('the deadline', async () => (await players[0].ok('getAllPlayerTimerStates'))[1].remainingTurnTime === 0)
  // A timeout that did not wait for the node would be committed meanwhile.
  await sleep(2500)
  players[1] = await moved(players[1], nodes[leader - 1])
  await write(players, words)
})

test("a battle that outgrows its owner's memory for rules continues on another node", async t => {
  const env = settings('choices')
  const rules = readFileSync(`${env.PACKS_DIR}/rules.js`, 'utf8')
  writeFiles({ 'rules.js': rules.replace("if (choice === 'fail')", "if (choice === 'w1') globalThis.cache = new Uint8Array(128 << 20).fill(1)\n$&") }, env.PACKS_DIR)
  const nodes = await clusterNodes(env)
  nodes[0].env.RULES_MEMORY_MIB_MAX = '100'
  t.after(() => Promise.all(nodes.map(node => node.kill())))
  await Promise.all(nodes.map(node => node.start()))
  const [players, words] = [await writers(nodes[0], nodes[0]), []]
  const room = await meet(players)
  await write(players, words)
  await write(players, words)
  await nodes[0].logged(/reached a bound.*RULES_MEMORY_MIB_MAX/)
  await until('another owner', async () => {
    await write(players, words)
    return (await ownerOf(nodes, nodes[1], room)) !== nodes[0]
  })
  await write(players, words)
})

test('a surrender waits for a busy owner, and no other node runs the rules for it', async t => {
  // Load control would move the battle away from the busy owner.
  const nodes = await clusterNodes({ ...settings('choices'), LOAD_CONTROL: 'false' })
  nodes[0].env.FAILPOINTS = 'battles=sleep(5500)'
  t.after(() => Promise.all(nodes.map(node => node.kill())))
  await Promise.all(nodes.map(node => node.start()))
  const [ann, bob] = await writers(nodes[0], nodes[1])
  await meet([ann, bob])
  // A count of calls would include the audit that follows the end.
  keepKillingRules(t, nodes[1])
  await ann.choose({ type: 'surrender' })
  assert.equal((await bob.hears('BATTLE_END')).data.winner, bob.id)
  assert.doesNotMatch(nodes[1].log, /cannot run a battle's rules/)
})

test('a ticket is created although the check of its team outlasts the time for a commit', async t => {
  const env = settings('choices')
  const rules = readFileSync(`${env.PACKS_DIR}/rules.js`, 'utf8')
  writeFiles({ 'rules.js': rules.replace('export default {', '$& checkTeam: () => null,') }, env.PACKS_DIR)
  const { node, stop } = await startServer(env)
  t.after(stop)
  const [ann, bob] = await writers(node, node)
  const join = (/** @type {Writer} */ player) => player.ok('joinMatchmaking', { ruleSetId: 'live', team: [] })
  await join(ann)
  node.killRules('SIGSTOP')
  await Promise.all([join(bob), sleep(5_000).then(() => node.killRules('SIGCONT'))])
  await bob.hears('matchSuccess')
})
