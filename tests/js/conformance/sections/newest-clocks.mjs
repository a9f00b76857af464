// 5.8 for the newest clients: the page asks for no clock. It shows the one that it is told, and counts on from there.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel, withDuel } from '../support/battle.mjs'
import { quickNodes, without } from '../support/environment.mjs'
import { Page } from '../support/page.mjs'
import { NOBODY } from '../support/players.mjs'
import { LONG_LIFE, plain } from '../support/teams.mjs'

const steady = { a: { kind: Page, team: plain('quick', LONG_LIFE) }, b: { kind: Page, team: plain('slow', LONG_LIFE) } }
const runs = ({ state }) => state === 'running'
const animation = page => ({ source: NOBODY, expectedDuration: 15_000, ownerId: page.id })

/** How many clocks a page was told of. */
const told = page => page.connection.count('timerSnapshot')
/** From where on events are new. */
const here = page => page.connection.events.length

export function tests() {
  test(
    '5.8 timerSnapshot: a decision begins with the whole turn, and all that a page needs to show it (row 32)',
    withDuel(async ({ a, b }) => {
      const config = await a.ok('getTimerConfig')
      for (const page of [a, b]) {
        const clock = await page.told('runs', runs)
        const { timestamp, remainingTurnTime, remainingTotalTime, ...rest } = clock
        delete rest.lastUpdateTime
        assert.deepEqual(rest, { playerId: page.id, state: 'running', config, hasActiveAnimations: false })
        assert.ok(Number.isInteger(timestamp) && Math.abs(timestamp - Date.now()) < 60_000)
        assert.ok(remainingTurnTime > config.turnTimeLimit - 1 && remainingTurnTime <= config.turnTimeLimit)
        assert.ok(remainingTotalTime > config.totalTimeLimit - 1 && remainingTotalTime <= config.totalTimeLimit)
      }
    }, steady),
  )

  test(
    '5.8 timerSnapshot: who has chosen is paused, until the next decision begins (row 32)',
    withDuel(async ({ a, b }) => {
      await a.told('runs', runs)
      const chosen = here(a)
      await a.choose()
      const paused = await a.told('stands', ({ state }) => state === 'paused', chosen)
      assert.equal(paused.pauseReason, 'system')
      const { turnTimeLimit } = paused.config
      await b.choose()
      const next = await a.told('runs again', runs, chosen)
      assert.ok(next.remainingTurnTime > turnTimeLimit - 1, 'a new turn')
      assert.ok(next.remainingTotalTime <= paused.remainingTotalTime)
    }, steady),
  )

  test(
    '5.8 timerSnapshot: the first animation begins, the last one ends (row 32)',
    withDuel(async ({ a, b }) => {
      await a.told('runs', runs)
      const begun = here(a)
      const [first, second] = [await a.ok('startAnimation', animation(a)), await b.ok('startAnimation', animation(b))]
      const still = await a.told('stands still', ({ hasActiveAnimations }) => hasActiveAnimations, begun)
      assert.equal(still.state, 'running')
      await a.connection.tell('endAnimation', { animationId: first })
      // Answers keep their place among the pushes.
      await a.ok('getAllPlayerTimerStates')
      const between = here(a)
      const moves = ({ hasActiveAnimations }) => !hasActiveAnimations
      assert.equal(
        a.connection.events.slice(begun, between).filter(({ name, arg }) => {
          const own = name === 'timerSnapshot' && arg.snapshots.find(({ playerId }) => playerId === a.id)
          return own && moves(own)
        }).length,
        0,
        'the other animation lasts',
      )
      await b.connection.tell('endAnimation', { animationId: second })
      assert.equal((await a.told('moves', moves, between)).state, 'running')
    }, steady),
  )

  test(
    '5.8 timerSnapshot: only when something jumps, not as time goes by',
    withDuel(async ({ a }) => {
      await a.told('runs', runs)
      // From one heartbeat to the next are 5 s.
      const beat = () => a.connection.push('ping', () => true, here(a))
      await beat()
      const before = told(a)
      await beat()
      assert.equal(told(a), before)
    }, steady),
  )

  test(
    '5.8 timerSnapshot: ready in a running battle brings the clock as it is (row 32)',
    withDuel(async ({ a }) => {
      await a.told('runs', runs)
      await a.choose()
      await a.told('stands', ({ state }) => state === 'paused')
      const loaded = here(a)
      assert.deepEqual(await a.ok('ready'), { status: 'READY' })
      assert.equal((await a.told('is shown', () => true, loaded)).state, 'paused')
    }, steady),
  )

  test('5.8 timerSnapshot: a forced switch asks one player alone', async () => {
    const { a, b, close } = await duel({
      a: { kind: Page, team: plain('quick', LONG_LIFE) },
      b: { kind: Page, team: plain('slow', 1, LONG_LIFE) },
    })
    const asks = ({ arg }) => ['FORCED_SWITCH', 'TURN_ACTION'].includes(arg?.type)
    let place = await b.connection.seen('question', asks)
    // An attack may miss.
    while (b.connection.events[place].arg.type === 'TURN_ACTION') {
      // B first, so that his clock stands: one that runs on with nearly the whole turn is not told again.
      await b.choose()
      await a.choose()
      place = await b.connection.seen('next question', asks, place + 1)
    }
    const clock = await b.told('runs', runs, place)
    assert.ok(clock.remainingTurnTime > clock.config.turnTimeLimit - 1)
    const [own, other] = await a.ok('getAllPlayerTimerStates')
    assert.ok(!runs(own) && runs(other))
    close()
  })

  test('5.8 timerSnapshot: whose turn time is used up is told of the next turn', { skip: without.quick }, async () => {
    const { a, asked, close } = await duel({ among: quickNodes, ...steady })
    const isEnd = ({ arg }) => arg?.type === 'TURN_END' && arg.sequenceId > asked
    const place = await a.connection.seen('end of the turn', isEnd)
    const next = await a.told('runs', runs, place)
    assert.ok(next.remainingTurnTime > next.config.turnTimeLimit - 1)
    assert.ok(next.remainingTotalTime < next.config.totalTimeLimit - 1)
    close()
  })
}
