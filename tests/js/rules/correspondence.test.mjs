// Correspondence battles on three nodes. What needs an idle battle is in `idle.test.mjs`.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { closeAll, Guest } from '../player.mjs'
import { startCluster, UNLIMITED } from '../server.mjs'
import { until } from '../wait.mjs'
import { byMail, HIDDEN, invite, lettersPack, meet, rest, STEADY, Writer, writers } from './letters.mjs'

const DAY_MS = 86_400_000
const ruleSets = { endless: byMail('turn = "none"'), chooses: byMail('turn = "1s"') }
const pack = lettersPack({ ruleSets })

let cluster, one, two, three
before(async () => {
  cluster = await startCluster({ ...STEADY, ...UNLIMITED, PACKS_DIR: pack, BOTS: '1', BOTS_AFTER: '3600' })
  ;[one, two, three] = cluster.nodes
})
afterEach(closeAll)
after(() => cluster?.stop())

/** @param {Guest} player @param {string} event @param {unknown} payload */
const refusal = async (player, event, payload) => (await player.ask(event, payload)).code

test('a ticket is paired while its author is offline, and the battle is rated and reported', async () => {
  const [first, bob] = await writers(one, two)
  const { ticketId, ...others } = await first.ok('requestCorrespondence', { ruleSetId: 'days' })
  assert.deepEqual(others, { invitation: null, roomId: null })
  assert.ok(!(await one.cli('queue', 'list')).includes(first.id))
  assert.equal((await first.ok('requestCorrespondence', { ruleSetId: 'days' })).ticketId, ticketId)
  assert.deepEqual((await first.ok('getCorrespondence')).tickets, [{ ticketId, game: 'letters', ruleSetId: 'days', invitation: null }])
  first.close()
  await until('her disconnect', async () => (await two.operate('player', 'show', first.id)).sessions.length === 0)
  const { roomId } = await bob.ok('requestCorrespondence', { ruleSetId: 'days' })

  const ann = await Writer.at(three, first.account)
  const row = await ann.listed(roomId, it => it.isYourTurn)
  assert.deepEqual([row.opponentId, row.opponentName, row.ruleSetId, row.result], [bob.id, bob.account.playerName, 'days', null])
  assert.ok(row.msLeft > 2.9 * DAY_MS && row.msLeft <= 3 * DAY_MS, `${row.msLeft} ms`)
  const route = `/players/${ann.id}/correspondence`
  assert.deepEqual((await rest(one, route, ann)).data.battles.map(it => [it.roomId, it.isYourTurn]), [[roomId, true]])
  assert.deepEqual([(await rest(one, route)).status, (await rest(one, route, bob)).status], [401, 403])

  await bob.listed(roomId, it => it.msLeft <= 3 * DAY_MS)
  const from = bob.events.length
  await ann.write(roomId, 'one')
  assert.deepEqual(await ann.hears('roomClosed'), { roomId, reason: 'vacated' })
  await bob.hears('correspondenceChanged', from)
  await bob.listed(roomId, it => it.isYourTurn)
  assert.deepEqual((await bob.open(roomId)).words, ['one'])
  assert.equal((await bob.hears('battleDetails')).isCorrespondence, true)
  assert.equal((await bob.ok('getTimerConfig')).animationPauseEnabled, false)
  await bob.choose('win')
  assert.deepEqual(await ann.result(roomId), [bob.id, 'said so'])
  await ann.ok('openBattle', { roomId })
  assert.deepEqual((await ann.hears('BATTLE_END')).data, { winner: bob.id, reason: 'said so' })
  assert.deepEqual(ann.view.words, ['one', 'win'])

  const { ratings, battles } = await two.operate('player', 'show', bob.id)
  assert.deepEqual([ratings.map(it => [it.ruleSetId, it.rating]), battles.map(it => it.result)], [[['days', 1216]], ['won']])
  await until('the report', async () => JSON.stringify(await rest(one, `/battles/${battles[0].battleId}`)).includes('"win"'))
  assert.ok(!JSON.stringify([ann.events, bob.events]).includes(HIDDEN))
})

test('an invitation works once, for a friend, until it is withdrawn', async () => {
  const [ann, bob, cy] = await writers(one, two, three)
  const [kept, withdrawn] = [await ann.ok('requestCorrespondence', { invite: true }), await ann.ok('requestCorrespondence', { invite: true })]
  assert.equal(await refusal(ann, 'requestCorrespondence', { invitation: kept.invitation }), 'OWN_INVITATION')
  await ann.ok('cancelCorrespondence', withdrawn)
  await cy.ok('cancelCorrespondence', kept)
  ann.close()
  const acks = await Promise.all([bob, cy].map(player => player.ask('requestCorrespondence', { invitation: kept.invitation })))
  assert.deepEqual(acks.map(ack => ack.code ?? ack.status).sort(), ['INVITATION_NOT_FOUND', 'SUCCESS'])
  for (const invitation of [withdrawn.invitation, '', 'é'.repeat(21)]) {
    assert.equal(await refusal(bob, 'requestCorrespondence', { invitation }), 'INVITATION_NOT_FOUND')
  }
})

test('wrong requests are refused', async () => {
  const [ann, bob, cy] = await writers(one, two, three)
  const roomId = await invite(ann, bob)
  assert.equal(await refusal(await Guest.create(one.url), 'requestCorrespondence', {}), 'AUTHENTICATION_REQUIRED')
  assert.equal(await refusal(cy, 'requestCorrespondence', { ruleSetId: 'live' }), 'INVALID_RULESET')
  for (const payload of [{ roomId }, { roomId: 7 }, null]) assert.equal(await refusal(cy, 'openBattle', payload), 'ROOM_NOT_FOUND')
  assert.match((await cy.ask('joinMatchmaking', { ruleSetId: 'days', team: null })).details, /requestCorrespondence/)
  await bob.open(roomId)
  assert.equal((await bob.ask('submitPlayerSelection', 'win')).details, 'INVALID_SELECTION')
})

test('a player has up to 100 battles and tickets beside a live battle, and those that wait for them come first', async () => {
  const [ann, bob] = await writers(one, two)
  for (const player of [ann, bob]) player.paced = false
  const [theirs, endless, hers] = [await invite(bob, ann), await invite(ann, bob, 'endless'), await invite(ann, bob)]
  for (let count = 3; count < 100; count += 1) await ann.ok('requestCorrespondence', { invite: true })
  assert.equal(await refusal(ann, 'requestCorrespondence', { invite: true }), 'GAMES_FULL')
  for (const roomId of [endless, hers]) await ann.listed(roomId, it => it.isYourTurn)
  const { battles } = await ann.ok('getCorrespondence')
  assert.deepEqual(battles.map(it => [it.roomId, Math.round(it.msLeft / DAY_MS)]), [[hers, 3], [endless, 30], [theirs, 3]])

  await meet([ann, bob])
  assert.equal(await refusal(ann, 'openBattle', { roomId: hers }), 'INVALID_STATE')
  const tab = await Writer.at(three, ann.account)
  await tab.open(hers)
  await tab.choose('first')
  assert.deepEqual((await tab.open(endless)).words, [])
  await tab.choose('second')
  await ann.choose('live')
  await bob.sees('live')
  assert.deepEqual((await tab.open(hers)).words, ['first'])
})

test('the newest session takes the seat, and a spectator follows the battle', async () => {
  const [ann, bob, cy] = await writers(one, two, three)
  const roomId = await invite(ann, bob)
  await Promise.all([ann.open(roomId), bob.open(roomId), cy.ok('joinSpectateBattle', { battleRoomId: roomId })])
  const phone = await Writer.at(three, ann.account)
  await phone.open(roomId)
  assert.deepEqual(await ann.hears('roomClosed'), { roomId, reason: 'vacated' })
  assert.equal((await ann.ask('submitPlayerSelection', 'stale')).status, 'ERROR')
  await phone.choose('one')
  phone.close()
  await Promise.all([bob.sees('one'), cy.sees('one')])
  await until('a vacant seat', async () => (await two.operate('room', 'list')).rooms.find(it => it.roomId === roomId).players[0].state === 'away')
  await bob.choose('two')
  await bob.choose({ type: 'surrender' })
  assert.deepEqual(await ann.result(roomId), [ann.id, 'surrender'])
  assert.deepEqual(bob.heard('opponentDisconnected'), [])
})

test('a spectator who opens an ended battle of their own stops watching', async () => {
  const [ann, bob, cy, dee] = await writers(one, two, three, three)
  const [ended, watched] = [await invite(cy, ann), await invite(ann, bob)]
  await cy.write(ended, 'win')
  await cy.result(ended)
  const tab = await Writer.at(three, cy.account)
  for (const spectator of [tab, dee]) await spectator.ok('joinSpectateBattle', { battleRoomId: watched })
  await tab.ok('openBattle', { roomId: ended })
  await tab.hears('BATTLE_END')
  await ann.write(watched, 'unseen')
  await dee.sees('unseen')
  const state = await tab.ask('getState')
  assert.doesNotMatch(JSON.stringify([tab.events, state]), /unseen/)
})

test('a member of a private room cannot open an ended battle until the battle of the room has ended', async () => {
  const [ann, bob, cy] = await writers(one, two, three)
  const roomId = await invite(cy, ann)
  await cy.write(roomId, 'win')
  await cy.result(roomId)
  const tab = await Writer.at(three, cy.account)
  const { roomCode } = await ann.ok('createPrivateRoom', { config: { ruleSetId: 'days' } })
  await bob.ok('joinPrivateRoom', { roomCode })
  await tab.ok('joinPrivateRoomAsSpectator', { roomCode })
  await bob.ok('togglePrivateRoomReady', { ready: true })
  await ann.ok('startPrivateRoomBattle', {})
  await Promise.all([ann.sees(), tab.sees()])
  assert.equal(await refusal(tab, 'openBattle', { roomId }), 'INVALID_STATE')
  await ann.choose('win')
  await tab.hears('roomClosed')
  const from = tab.events.length
  await tab.ok('openBattle', { roomId })
  assert.equal((await tab.hears('BATTLE_END', from)).data.winner, cy.id)
})

test('a node that lags admits a spectator to a battle that it has not heard of yet', async () => {
  const leader = await one.leader()
  const [follower, other] = cluster.nodes.filter((_, at) => at + 1 !== leader)
  const [ann, bob, cy] = await writers(other, other, follower)
  follower.child.kill('SIGSTOP')
  let answer
  try {
    answer = cy.ask('joinSpectateBattle', { battleRoomId: await invite(ann, bob) })
    await ann.ok('getCorrespondence')
  } finally {
    follower.child.kill('SIGCONT')
  }
  assert.equal((await answer).status, 'SUCCESS')
})

test('a timeout chooses for an absent player', async () => {
  const [ann, bob] = await writers(one, two)
  await bob.open(await invite(ann, bob, 'chooses'))
  await bob.until('a timeout', () => bob.view.words[0] === 'pass')
  await bob.choose({ draw: true })
})

test('a private room starts a correspondence battle, but not against a bot', async () => {
  const [ann, bob] = await writers(one, two)
  const { roomCode } = await ann.ok('createPrivateRoom', { config: { ruleSetId: 'days' } })
  assert.equal(await refusal(ann, 'addPrivateRoomBot', {}), 'BOT_UNAVAILABLE')
  await bob.ok('joinPrivateRoom', { roomCode })
  await bob.ok('togglePrivateRoomReady', { ready: true })
  const { battleRoomId: roomId } = await ann.ok('startPrivateRoomBattle', {})
  await ann.sees()
  await bob.ok('leavePrivateRoom')
  await ann.choose('one')
  ann.close()
  await bob.write(roomId, 'win')
  assert.deepEqual(await bob.result(roomId), [bob.id, 'said so'])
})

test('failed rules and an operator end a battle without a winner', async () => {
  const [ann, bob] = await writers(one, two)
  const [failed, closed] = [await invite(ann, bob), await invite(ann, bob)]
  await ann.open(failed)
  await ann.ask('submitPlayerSelection', 'fail')
  await three.cli('room', 'close', '--yes', closed)
  assert.deepEqual([await bob.result(failed), await bob.result(closed)], [[null, 'rules_failed'], [null, 'aborted']])
  const from = bob.events.length
  await bob.ok('openBattle', { roomId: failed })
  const { roomId, reason, result } = await bob.hears('roomClosed', from)
  assert.deepEqual([roomId, reason, result.reason], [failed, 'rules_failed', 'rules_failed'])
})

test('a permanent ban forfeits, and a temporary one does not', async () => {
  const [ann, bob] = await writers(one, two)
  const roomId = await invite(ann, bob)
  await ann.open(roomId)
  await ann.choose('one')
  await two.cli('ban', 'player', '--for', '1h', '--id', ann.id)
  await bob.open(roomId)
  await bob.choose('two')
  assert.equal((await bob.listed(roomId)).result, null)
  await two.cli('ban', 'player', '--id', ann.id)
  assert.deepEqual(await bob.result(roomId), [bob.id, 'banned'])
})

test('a battle keeps its rules through more than 16 new versions', async () => {
  const [ann, bob] = await writers(one, one)
  const { invitation } = await ann.ok('requestCorrespondence', { invite: true })
  const rooms = []
  for (let version = 1; version <= 18; version += 1) {
    lettersPack({ ruleSets, version, dir: pack })
    await one.cli('cluster', 'activate-pack', 'letters')
    rooms.push(await invite(ann, bob))
  }
  // An invitation is held until its team has been checked against the new rules.
  rooms.push(await until('the old invitation', async () => (await bob.ask('requestCorrespondence', { invitation })).data?.roomId))
  const tab = await Writer.at(two, bob.account)
  for (const [at, version] of [[0, 1], [1, 2], [17, 18], [18, 18]]) assert.equal((await tab.open(rooms[at])).version, version)
})

test('a drain moves an open battle to other nodes', async () => {
  const [ann, bob] = await writers(three, two)
  const rooms = [await invite(ann, bob), await invite(ann, bob), await invite(ann, bob)]
  for (const roomId of rooms) await ann.open(roomId).then(() => ann.choose('one'))
  await three.cli('drain', '--yes')
  await three.ended
  for (const roomId of rooms) await bob.write(roomId, 'two')
  assert.deepEqual((await (await Writer.at(one, ann.account)).open(rooms[2])).words, ['one', 'two'])
})
