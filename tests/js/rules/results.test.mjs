// One battle has one result, which no player can improve by anything but a choice.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { backend, battle, start, startReceiver } from '../backend.mjs'
import { Client, closeClients } from '../npm-client.mjs'
import { closeAll } from '../player.mjs'
import { startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { byMail, invite, lettersPack, meet, rest, STEADY, writers } from './letters.mjs'

const ruleSets = {
  blitz: '[clocks]\nturn = "none"\ntotal = "5 minutes"\nincrement = 0',
  grace: 'abort_unplayed = true\n[clocks]\ntotal = "5m"\nfirst_move = 1',
  lagging: '[clocks]\nturn = "none"\ntotal = "1h"\nlag_credit_ms = 5000',
  warned: byMail('turn = "1h"\nwarning = "59m59s"'),
}

let server, node, hooks
before(async () => {
  hooks = await startReceiver()
  server = await startServer({ ...STEADY, ...UNLIMITED, ...hooks.env, PACKS_DIR: lettersPack({ ruleSets }) })
  node = server.node
})
afterEach(() => (closeAll(), closeClients()))
after(() => (hooks?.stop(), server?.stop()))

/** @param {{ id: string }} player */
const ratings = async ({ id }) => (await node.operate('player', 'show', '--id', id)).ratings.map(({ rating }) => rating)

/** Returns the winner and the reason that the webhook, the backend's route and the report all have. @param {string} roomId */
async function recorded(roomId) {
  const { winner, reason, reportId } = await hooks.next('battle.ended', roomId)
  const { result } = await battle(node, roomId, it => it.result)
  const report = await until('the report', async () => {
    const found = await backend(node, `/battles/${roomId}/report`)
    return found.ended_at && found
  })
  const all = [winner?.id ?? null, reason]
  assert.deepEqual([[result.winner?.id ?? null, result.reason], [report.winner_id, report.end_reason], report.id], [all, all, reportId])
  return all
}

test('no event but a choice moves a deadline or ends the battle', async () => {
  const [ann, bob] = await writers(node, node)
  ann.paced = false
  const roomId = await meet([ann, bob], 'blitz')
  const deadline = async () => Date.parse((await battle(node, roomId, it => it.deadline)).deadline)
  const [before, asked] = [await deadline(), Date.now()]
  const { operations } = await (await fetch(`${node.url}/asyncapi.json`)).json()
  const events = Object.keys(operations).filter(name => operations[name].action === 'receive')
  assert.ok(events.includes('startAnimation'), String(events))
  const payload = { source: 'x', expectedDuration: 20_000, ownerId: ann.id, playerId: ann.id, roomId, battleRoomId: roomId, team: null }
  const isSilent = (/** @type {string} */ name) => ['pong', 'endAnimation', 'reportAnimationEnd'].includes(name)
  for (const name of events) for (const args of [[], [payload]]) await (isSilent(name) ? ann.socket.emit(name, ...args) : ann.ask(name, ...args))
  assert.equal(await ann.ok('startAnimation', payload), 'disabled')
  const [clock] = await ann.ok('getAllPlayerTimerStates')
  assert.equal(clock.state, 'running')
  // The two answers convert the same log time to wall time at different moments.
  assert.ok(Math.abs((await deadline()) - before) <= Date.now() - asked + 1_000)
  await ann.choose('win')
  assert.deepEqual(await recorded(roomId), [ann.id, 'said so'])
})

test('a choice within the measured round trip costs no time', async () => {
  const [ann, bob] = await writers(node, node)
  const { engine } = ann.socket.io
  const send = engine._sendPacket.bind(engine)
  engine._sendPacket = (type, ...more) => (type === 'pong' ? setTimeout(send, 1_500, type) : send(type, ...more))
  await meet([ann, bob], 'lagging')
  let before
  await until('a free choice', async () => {
    await ann.choose('pass')
    const [{ remainingTotalTime }] = await ann.ok('getAllPlayerTimerStates')
    await bob.choose('pass')
    await pause(200)
    const wasFree = remainingTotalTime === before
    before = remainingTotalTime
    return wasFree
  })
})

test('a choice that continues the turn earns no time, unless it is the first', async t => {
  const rules = `export default {
    start: () => ({}),
    choices: (state, seat) => (seat === 0 ? ['undo', 'move'] : []),
    choose: (state, seat, choice) => void (state.last = choice),
    continuesTurn: ({ last }) => last === 'undo',
    end: () => false,
  }`
  const pack = lettersPack({ ruleSets: { fischer: '[clocks]\nturn = "none"\ntotal = "10m"\nincrement = "10m"' } })
  const own = await startServer({ ...STEADY, PACKS_DIR: writeFiles({ 'rules.js': rules }, pack) })
  t.after(own.stop)
  const [ann, bob] = await writers(own, own)
  await meet([ann, bob], 'fischer')
  const totals = []
  for (const choice of ['undo', 'undo', 'move']) {
    await ann.choose(choice)
    const [{ remainingTotalTime }] = await ann.ok('getAllPlayerTimerStates')
    totals.push(Math.ceil(remainingTotalTime / 600))
  }
  assert.deepEqual(totals, [2, 2, 3])
})

test('a draw that leave declares is a draw everywhere', async () => {
  const [ann, bob] = await writers(node, node)
  const roomId = await meet([ann, bob])
  await ann.choose('truce')
  await bob.choose({ type: 'surrender' })
  assert.deepEqual((await ann.hears('BATTLE_END')).data, { winner: null, reason: 'truce' })
  assert.deepEqual([await recorded(roomId), await ratings(ann), await ratings(bob)], [[null, 'truce'], [1200], [1200]])
})

test('the opponent of a banned player gets the recorded result with the end', async () => {
  const [ann, bob] = [await Client.create(node.url), await Client.create(node.url)]
  const closed = new Promise(resolve => ann.network.socket.once('roomClosed', resolve))
  const roomId = await start(node, [{ id: ann.playerId }, { id: bob.playerId }], 'blitz')
  await until('the first prompt', () => ann.status.choices.length > 0)
  await node.cli('ban', 'player', bob.playerId, '--id')
  assert.deepEqual(await until('the end', () => ann.ends[0]), { winner: ann.playerId, reason: 'banned' })
  const { seats } = await hooks.next('battle.ended', roomId)
  assert.deepEqual([(await closed).result.seats, seats.map(it => it.status)], [seats, ['played', 'banned']])
})

test('a battle that ends before each player has moved is aborted and unrated', async () => {
  const [ann, bob] = await writers(node, node)
  const [surrendered, agreed] = [await start(node, [ann, bob]), await start(node, [ann, bob])]
  await ann.write(surrendered, 'one')
  for (const [roomId, choice] of [[surrendered, { type: 'surrender' }], [agreed, { draw: true }]]) {
    await bob.open(roomId)
    await bob.choose(choice)
    assert.deepEqual([await ann.result(roomId), await recorded(roomId)], [[null, 'aborted'], [null, 'aborted']])
  }
  assert.deepEqual([await recorded(await meet([ann, bob], 'grace')), await ratings(ann)], [[null, 'aborted'], []])
})

test('a surrender that the rules offer is no first move', async t => {
  const rules = `export default {
    wire: 'battle',
    start: () => ({}),
    choices: (state, seat) => (seat === 0 ? [{ type: 'pass' }, { type: 'surrender' }] : []),
    choose: state => void (state.isOver = true),
    end: ({ isOver }) => isOver && { winner: 1, reason: 'surrender' },
  }`
  const own = await startServer({ ...STEADY, ...hooks.env, PACKS_DIR: writeFiles({ 'rules.js': rules }, lettersPack()) })
  t.after(own.stop)
  const [ann, bob] = await writers(own, own)
  const roomId = await start(own, [ann, bob])
  await ann.listed(roomId, row => row.isYourTurn)
  await ann.ok('openBattle', { roomId })
  await ann.choose({ type: 'surrender', player: ann.id })
  assert.deepEqual(await bob.result(roomId), [null, 'aborted'])
})

test('a player who is away gets the news by webhook, and the messages on opening the battle', async () => {
  const [[ann], bob] = [await writers(node), await Client.create(node.url)]
  const roomId = await start(node, [ann, { id: bob.playerId }])
  await ann.open(roomId)
  for (const choice of [{ wave: true }, { $optional: 9 }, 'one']) await ann.choose(choice)
  const { player, name } = await hooks.next('battle.news', roomId)
  assert.deepEqual([player.id, name], [bob.playerId, 'nine'])
  const listed = async () => (await bob.correspondence.list()).battles[0].news
  assert.equal(await listed(), 'nine')
  await bob.correspondence.open(roomId)
  await until('the messages', () => String(bob.status.messages.map(({ type }) => type).filter(it => it !== 'TURN_ACTION')) === 'BATTLE_START,WAVE,$news')
  assert.equal(await listed(), 'nine')
  await until('the optional choices', () => bob.status.optional.length > 0)
  await bob.chooseOptional({ wave: true })
  await until('the news to be answered', async () => (await listed()) === undefined)
})

test('the backend is told when little time is left', async () => {
  const [ann, bob] = await writers(node, node)
  const roomId = await start(node, [ann, bob], 'warned')
  assert.equal((await hooks.next('turn.expiring', roomId)).player.id, ann.id)
})

test('a battle between friends is not listed to strangers', async () => {
  const [ann, bob, cy] = await writers(node, node, node)
  const [hidden, unlisted, listed] = [await invite(ann, bob), await start(node, [bob, cy], 'days', { isListed: false }), await start(node, [cy, ann])]
  await Promise.all([ann.open(hidden), bob.open(unlisted), cy.open(listed)])
  const list = await until('the list', async () => {
    const text = JSON.stringify(await rest(node, '/live-battles?scripted=true'))
    return text.includes(listed) && text
  })
  assert.ok(!list.includes(hidden) && !list.includes(unlisted))
})
