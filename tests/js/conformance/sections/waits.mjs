// Every wait ends, and fairly: opponents who are never ready, surrender at any time, outages, and kicked players.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { alone, duel, isEnd, pair, withDuel, withPair } from '../support/battle.mjs'
import { quickNodes, shortReadyRules, without } from '../support/environment.mjs'
import { API, bodyOf, send } from '../support/http.mjs'
import { Page } from '../support/page.mjs'
import { Roommate, withRoom } from '../support/rooms.mjs'
import { steady } from '../support/teams.mjs'

const impatient = { among: quickNodes, a: { kind: Page, rules: shortReadyRules }, b: { kind: Page, rules: shortReadyRules } }
const shortReady = { skip: without.shortReady }

/** Returns a player's ratings from the node of `witness`, which knows the result once it has sent `roomClosed`. */
async function ratings(player, witness) {
  const { data } = bodyOf(await send('GET', `${API}/elo/player/${player.id}`, { node: witness.connection.node }))
  return data.map(({ elo_rating }) => elo_rating)
}

/** Checks that `witness` sees the battle aborted, and that no rating has changed. */
async function isAborted({ a, b, room }, witness) {
  assert.deepEqual((await witness.connection.push('roomClosed')).arg, { roomId: room })
  assert.equal(witness.connection.count('battleEvent', isEnd), 0)
  await witness.fails('getState', [], 'GET_STATE_ERROR', 'BATTLE_NOT_FOUND')
  for (const player of [a, b]) assert.deepEqual(await ratings(player, witness), [])
}

/** Checks that both players are told of a surrender, and that it is rated. */
async function isSurrendered(loser, winner) {
  for (const player of [loser, winner]) {
    assert.deepEqual((await player.type('BATTLE_END')).data, { winner: winner.id, reason: 'surrender' })
    await player.connection.push('roomClosed')
  }
  assert.deepEqual([await ratings(loser, winner), await ratings(winner, winner)], [[1184], [1216]])
}

export function tests() {
  test(
    '4.3 an opponent who is never ready: the battle is aborted, and the other player can play again',
    shortReady,
    withPair(async fight => {
      const { a, b } = fight
      await a.ok('ready')
      for (const player of [a, b]) await isAborted(fight, player)
      await b.fails('ready', [], 'ROOM_NOT_FOUND', 'BATTLE_NOT_FOUND')
      await alone(quickNodes, async () => {
        await a.join()
        assert.equal((await a.ok('getServerState')).matchmakingQueue, 1)
        await a.ok('cancelMatchmaking')
      })
    }, impatient),
  )

  test(
    '4.3 a battle for which nobody is ready is aborted',
    shortReady,
    withPair(async fight => {
      for (const player of [fight.a, fight.b]) await isAborted(fight, player)
    }, impatient),
  )

  test(
    '4.3 the ready deadline does not affect a battle that has started',
    shortReady,
    withPair(
      async ({ a, b }) => {
        await Promise.all([a.ok('ready'), b.ok('ready')])
        await b.moveOnce()
        assert.equal((await a.type('BATTLE_END')).data.reason, 'total_time_timeout')
      },
      { among: quickNodes, a: { ...impatient.a, ...steady.a }, b: { ...impatient.b, ...steady.b } },
    ),
  )

  test(
    '4.3, 3.11 after the ready deadline, a private room waits for the next battle',
    shortReady,
    withRoom(
      async ({ ann, bob }) => {
        const { battleRoomId } = await ann.starts()
        await ann.ok('ready')
        for (const page of [ann, bob]) {
          await page.connection.push('roomClosed', ({ roomId }) => roomId === battleRoomId)
          assert.equal(page.room.status, 'waiting', 'or the page would return to the battle')
        }
        if (!bob.room.players[1].isReady) await bob.getsReady()
        assert.notEqual((await ann.starts()).battleRoomId, battleRoomId)
      },
      { host: { among: quickNodes, rules: shortReadyRules }, guest: { among: quickNodes } },
    ),
  )

  test(
    '4.3 a player who is ready and surrenders while the opponent is not loses nothing',
    withPair(async fight => {
      const { a, b } = fight
      await a.enter()
      await a.submit(a.surrender)
      for (const player of [a, b]) await isAborted(fight, player)
    }),
  )

  test('4.3 nor does such a player lose by disconnecting', { skip: without.quick }, async () => {
    const fight = await pair({ among: quickNodes })
    await fight.a.enter()
    fight.a.close()
    await isAborted(fight, fight.b)
    fight.close()
  })

  for (const isOpponentReady of [false, true]) {
    test(
      `5.7 a player who surrenders instead of getting ready loses, if the opponent is ${isOpponentReady ? '' : 'not '}ready`,
      withPair(async ({ a, b }) => {
        if (isOpponentReady) await b.enter()
        await a.submit(a.surrender)
        await isSurrendered(a, b)
        assert.equal(b.state.status, 'Ended')
      }),
    )
  }

  test(
    "5.7 a surrender after the player's own choice does not wait for the opponent",
    withDuel(async ({ a, b }) => {
      await a.choose()
      await a.submit(a.surrender)
      await isSurrendered(a, b)
    }),
  )

  test(
    '5.7 a surrender does not wait for an opponent who is away',
    withDuel(async ({ a, b }) => {
      b.connection.cut()
      await a.connection.push('opponentDisconnected')
      await a.submit(a.surrender)
      assert.deepEqual((await a.type('BATTLE_END')).data, { winner: b.id, reason: 'surrender' })
    }),
  )

  test('3.10 if both players stay away, nobody wins and no rating changes', { skip: without.quickGrace }, async () => {
    const spectator = await Page.create({ among: quickNodes })
    const fight = await duel({ among: quickNodes, ...steady })
    await spectator.ok('joinSpectateBattle', { battleRoomId: fight.room })
    fight.close()
    await isAborted(fight, spectator)
    spectator.close()
  })

  test(
    '3.11 a kicked player cannot return, from any session or in any role, but others can join',
    withRoom(async ({ ann, bob, code }) => {
      await ann.ok('kickPlayerFromPrivateRoom', { targetPlayerId: bob.id })
      const [tab, cy] = [await Roommate.create({ id: bob.id }), await Roommate.create()]
      for (const page of [bob, tab])
        for (const event of ['joinPrivateRoom', 'joinPrivateRoomAsSpectator'])
          assert.equal((await page.ask(event, { roomCode: code })).code, 'KICKED_FROM_ROOM', event)
      await cy.joins(code)
      await cy.leaves()
      await bob.joins(await cy.opens())
      tab.close()
      cy.close()
    }),
  )
}
