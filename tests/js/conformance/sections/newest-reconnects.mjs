// 3.10 for the newest clients: a page whose connection breaks, one that is loaded anew, and one that does not recover.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { alone, duel } from '../support/battle.mjs'
import { Page } from '../support/page.mjs'
import { LONG_LIFE, plain } from '../support/teams.mjs'

const ROUNDS = 4
const steady = { a: { kind: Page, team: plain('quick', LONG_LIFE) }, b: { kind: Page, team: plain('slow', LONG_LIFE) } }
const brief = { a: { kind: Page, team: plain('quick', LONG_LIFE) }, b: { kind: Page, team: plain('slow', 1) } }
/** Pages take a `roomClosed` that comes sooner after the end for a part of it, ms. */
const PART_OF_THE_END_MS = 15_000
const PATIENCE_MS = 40_000

const isType =
  wanted =>
  ({ name, arg }) =>
    name === 'battleEvent' && arg.type === wanted
const turn = pages => Promise.all(pages.map(page => page.choose()))

/** A player whose connection has broken, and whose page has not recovered: it never says `ready` again. */
async function frozen(options) {
  const fight = await duel(options)
  fight.a.drop()
  await fight.b.connection.push('opponentDisconnected')
  await fight.a.comeBack()
  return fight
}

export function tests() {
  test('3.10 a page that connects again, to any node, is answered at once, and goes on (row 33)', async () => {
    const { a, b, asked, close } = await duel(steady)
    let known = asked
    for (let round = 0; round < ROUNDS; round += 1) {
      const gone = b.connection.events.length
      a.drop()
      await b.connection.push('opponentDisconnected', ({ disconnectedPlayerId }) => disconnectedPlayerId === a.id, gone)
      const state = await a.comeBack()
      assert.deepEqual([state.status, state.sequenceId], ['On', known])
      await b.connection.push('opponentReconnected', ({ reconnectedPlayerId }) => reconnectedPlayerId === a.id, gone)
      await turn([a, b])
      known = (await a.type('TURN_ACTION', known)).sequenceId
      await a.checkState()
    }
    close()
  })

  test('3.10 a page that is loaded anew shows the battle, has a clock, and plays to the end (row 33)', async () => {
    const { a, b, room, close } = await duel({ a: { kind: Page }, b: { kind: Page } })
    const rival = b.play()
    const { fullBattleState, ...told } = await a.reload()
    assert.deepEqual(told, { roomId: room, shouldRedirect: true, battleState: 'active' })
    assert.ok(Number.isInteger(fullBattleState.sequenceId) && fullBattleState.status === 'On')
    const clock = await a.told('is shown', () => true)
    assert.deepEqual(clock.config, await a.ok('getTimerConfig'))
    const { sequence } = a
    await a.choose()
    const [end, same] = await Promise.all([a.play({ after: sequence }), rival])
    assert.deepEqual(end.data, same.data)
    await a.checkState()
    close()
  })

  test('3.10 whose connection breaks in the middle of a skill is told the end of it (row 33)', async () => {
    const { a, b, asked, close } = await duel(steady)
    a.connection.socket.on('battleEvent', ({ type }) => type === 'SKILL_USE' && a.drop())
    await a.choose()
    await b.choose()
    const { data: used } = await b.type('SKILL_USE')
    await b.connection.push('opponentDisconnected')
    await a.comeBack()
    const isEnd = event => isType('SKILL_USE_END')(event) && event.arg.data.user === used.user
    const place = await a.connection.seen('end of the skill', isEnd)
    const { sequenceId } = a.connection.events[place].arg
    assert.equal(sequenceId, (await b.type('SKILL_USE_END', asked)).sequenceId, 'with its number')
    assert.ok(place < (await a.connection.seen('state', ({ name }) => name === 'battleReconnect')))
    close()
  })

  test('3.10 a page that does not recover is shown each decision, until it is loaded anew (row 34)', async () => {
    const { a, b, close } = await frozen(steady)
    const { connection } = a
    const shown = after => connection.push('battleReconnect', arg => arg.fullBattleState.sequenceId > after)
    let last = await connection.push('battleReconnect')
    for (let round = 0; round < 2; round += 1) {
      const known = last.arg.fullBattleState.sequenceId
      await turn([a, b])
      const { sequenceId } = await b.type('TURN_ACTION', known)
      const next = await shown(known)
      assert.equal(next.arg.fullBattleState.sequenceId, sequenceId)
      assert.equal(next.arg.fullBattleState.currentPhase, 'SELECTION_PHASE')
      last = next
    }
    const loaded = connection.events.length
    assert.deepEqual(await a.ok('ready'), { status: 'READY' })
    // Turns were played since the reconnect, so the page gets one more state.
    const { arg } = await connection.push('battleReconnect', () => true, loaded)
    assert.deepEqual(arg.fullBattleState, last.arg.fullBattleState)
    const count = connection.count('battleReconnect')
    await turn([a, b])
    await a.type('TURN_ACTION', last.arg.fullBattleState.sequenceId)
    // From one heartbeat to the next are 5 s.
    await connection.push('ping', () => true, connection.events.length)
    assert.equal(connection.count('battleReconnect'), count)
    close()
  })

  test('3.10 a page that does not recover is brought to the lobby after the end (row 34)', async () => {
    const { a, b, room, close } = await frozen(brief)
    await turn([a, b])
    const end = await a.connection.seen('end', isType('BATTLE_END'))
    const first = await a.connection.seen('closing', ({ name }) => name === 'roomClosed')
    // The page ignores the event for a while after it has received the end, which may have been delayed.
    const ignoredUntil = a.connection.events[end].at + PART_OF_THE_END_MS
    const isEffective = ({ name, at }) => name === 'roomClosed' && at > ignoredUntil
    const later = await a.connection.seen('a later closing', isEffective, first + 1, PATIENCE_MS)
    assert.deepEqual(a.connection.events[later].arg, { roomId: room })
    assert.equal(b.connection.count('roomClosed'), 1, 'a healthy page is not')
    close()
  })

  test('3.10 but not if its player has queued again: another battle would be closed (row 34)', async () => {
    const { a, b, close } = await frozen(brief)
    const rival = await Page.create()
    // The wait for the queue comes first, because it can outlast the delay of the repeated event.
    const { roomId } = await alone(a.among, async () => {
      await turn([a, b])
      await a.connection.push('roomClosed')
      await a.join()
      await rival.join()
      return await a.matched()
    })
    for (let beats = 0; beats < 4; beats += 1) await a.connection.push('ping', () => true, a.connection.events.length)
    assert.equal(a.connection.count('roomClosed'), 1)
    assert.equal((await a.ok('getState')).status, 'Unstarted')
    assert.ok(roomId)
    rival.close()
    close()
  })
}
