// 5.8: clocks, and what happens when they run out (row 21). Most of it needs short ones.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { asks, duel, withDuel, withPair } from '../support/battle.mjs'
import { quickNodes, without } from '../support/environment.mjs'
import { timed } from '../support/lag.mjs'
import { NOBODY } from '../support/players.mjs'
import { pause } from '../support/socket.mjs'
import { LONG_LIFE, plain } from '../support/teams.mjs'

const { quick: skip } = without
/** Clocks are looked at every second. */
const LATE_MS = 2_500
/** Tolerance for a clock that runs out early. */
const EARLY_MS = 500

const states = player => player.ok('getAllPlayerTimerStates')
const limits = async player => await player.ok('getTimerConfig')
/** Time from the match to the first message of a type, ms. No clock has run for longer, because the player sends `ready` after it. */
const sinceMatch = async (player, type) =>
  (await player.connection.push('battleEvent', message => message.type === type)).at - (await player.connection.push('matchSuccess')).at
const steady = { among: quickNodes, a: { team: plain('quick', LONG_LIFE) }, b: { team: plain('slow', LONG_LIFE) } }

export function tests() {
  test(
    '5.8 before the start clocks are stopped, and whole',
    withPair(async ({ a, b }) => {
      const { turnTimeLimit, totalTimeLimit } = await limits(a)
      for (const [at, state] of (await states(a)).entries()) {
        const { lastUpdateTime, ...rest } = state
        assert.deepEqual(rest, {
          playerId: [a, b][at].id,
          state: 'stopped',
          remainingTurnTime: turnTimeLimit,
          remainingTotalTime: totalTimeLimit,
        })
        assert.ok(Number.isInteger(lastUpdateTime) && Math.abs(lastUpdateTime - Date.now()) < 60_000)
      }
    }),
  )

  test(
    '5.8 both clocks run from TURN_ACTION on; who has chosen is paused',
    withDuel(async ({ a }) => {
      const { turnTimeLimit, totalTimeLimit } = await limits(a)
      for (const state of await states(a)) {
        assert.equal(state.state, 'running')
        assert.ok(state.remainingTurnTime <= turnTimeLimit && state.remainingTurnTime > turnTimeLimit - 20)
        assert.ok(state.remainingTotalTime <= totalTimeLimit && state.remainingTotalTime > totalTimeLimit - 20)
      }
      await a.submit((await a.available())[0])
      const [own, other] = await states(a)
      assert.deepEqual([own.state, other.state], ['paused', 'running'])
      await pause(400)
      const [later, ran] = await states(a)
      assert.equal(later.remainingTotalTime, own.remainingTotalTime, 'a paused clock stands')
      assert.ok(ran.remainingTotalTime < other.remainingTotalTime, 'a running one does not')
    }),
  )

  test(
    '5.8 while an animation is active no clock advances, and no state changes (row 21)',
    withDuel(async ({ b }) => {
      const animationId = await b.ok('startAnimation', { source: NOBODY, expectedDuration: 15_000, ownerId: b.id })
      const before = await states(b)
      await pause(500)
      const during = await states(b)
      assert.deepEqual(
        during.map(({ state }) => state),
        ['running', 'running'],
      )
      for (const at of [0, 1]) assert.equal(during[at].remainingTurnTime, before[at].remainingTurnTime)
      b.connection.socket.emit('endAnimation', { animationId, actualDuration: 500 })
      await b.ok('getState')
      await pause(300)
      const after = await states(b)
      for (const at of [0, 1]) assert.ok(after[at].remainingTurnTime < during[at].remainingTurnTime)
    }),
  )

  test(
    '5.8 an animation that is active when a turn begins defers its clocks: paused, then the whole turn',
    withDuel(async ({ a, b, asked }) => {
      const { turnTimeLimit } = await limits(a)
      const animationId = await a.ok('startAnimation', { source: NOBODY, expectedDuration: 15_000, ownerId: a.id })
      await Promise.all([a.choose(), b.choose()])
      await a.message('what asks next', message => asks(message, a.id) || asks(message, b.id), asked)
      assert.deepEqual(
        (await states(a)).map(({ state }) => state),
        ['paused', 'paused'],
      )
      await pause(500)
      const ended = performance.now()
      a.connection.socket.emit('reportAnimationEnd', { animationId, actualDuration: 500 })
      await a.ok('getState')
      const running = (await states(a)).filter(({ state }) => state === 'running')
      assert.ok(running.length > 0)
      // The clocks run while the two questions are answered, but did not during the 500 ms before.
      const elapsed = (performance.now() - ended) / 1000
      for (const { remainingTurnTime } of running)
        assert.ok(remainingTurnTime > turnTimeLimit - elapsed - 0.25, `${remainingTurnTime} s after ${elapsed} s`)
    }),
  )

  test('5.8 turn time used up: the first available choice is made, for both (row 21)', { skip }, async () => {
    const { a, b, asked, close } = await duel(steady)
    const { turnTimeLimit } = await limits(a)
    const first = await Promise.all([a.available(), b.available()])
    const { value: [end], took, lag } = await timed(quickNodes, () => Promise.all([a, b].map(it => it.type('TURN_END', asked))))
    assert.ok((await sinceMatch(a, 'TURN_END')) > turnTimeLimit * 1000 - EARLY_MS, `too early: ${took} ms`)
    assert.ok(took < turnTimeLimit * 1000 + LATE_MS + lag, `${took} ms`)
    const turn = a.story.map(({ message }) => message).filter(({ sequenceId }) => sequenceId < end.sequenceId)
    const used = turn.filter(({ type }) => type === 'SKILL_USE').map(({ data }) => data.skill)
    assert.deepEqual(used, [first[0][0].skill, first[1][0].skill])
    close()
  })

  test('5.8 an animation that nobody ends is ended, and holds the turn until then (row 21)', { skip }, async () => {
    const { a, asked, close } = await duel(steady)
    const { turnTimeLimit } = await limits(a)
    const expectedDuration = 2_000
    const { took, lag } = await timed(quickNodes, async () => {
      await a.ok('startAnimation', { source: NOBODY, expectedDuration, ownerId: a.id })
      await a.type('TURN_END', asked)
    })
    const held = expectedDuration + 1_000
    assert.ok((await sinceMatch(a, 'TURN_END')) > held + turnTimeLimit * 1000 - EARLY_MS, `too early: ${took} ms`)
    assert.ok(took < held + turnTimeLimit * 1000 + LATE_MS + lag, `${took} ms`)
    close()
  })

  test('5.8 total time used up: the player loses at once, total_time_timeout (row 21)', { skip }, async () => {
    const { a, b, room, close } = await duel(steady)
    const { turnTimeLimit, totalTimeLimit } = await limits(a)
    const playing = (async () => {
      for (let seen = -1; ;) {
        const message = await b.message('turn or end', ({ type }) => ['TURN_ACTION', 'BATTLE_END'].includes(type), seen)
        seen = message.sequenceId
        if (message.type === 'BATTLE_END') return message
        // The turn may time out, or the battle end, before the query or the choice arrives.
        await b.choose().catch(error => assert.match(error.message, /INVALID_SELECTION|there is only \[\]/))
      }
    })()
    const { value: end, took, lag } = await timed(quickNodes, () => a.type('BATTLE_END'))
    assert.deepEqual(end.data, { winner: b.id, reason: 'total_time_timeout' })
    assert.deepEqual((await playing).data, end.data)
    assert.ok((await sinceMatch(a, 'BATTLE_END')) > totalTimeLimit * 1000 - EARLY_MS, `too early: ${took} ms`)
    assert.ok(took < (totalTimeLimit + turnTimeLimit) * 1000 + LATE_MS + lag, `${took} ms`)
    assert.deepEqual((await a.connection.push('roomClosed')).arg, { roomId: room })
    close()
  })
}
