// 3.10 and 3.12: a socket gets the battle that its session watches, after any reconnect, and only while it is entitled.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { alone, duel, isEnd, turn, wholeState } from '../support/battle.mjs'
import { Page } from '../support/page.mjs'
import { gathered, withRoom } from '../support/rooms.mjs'
import { steady } from '../support/teams.mjs'

const isFirst = ({ type, data }) => type === 'BATTLE_START' && data.players !== undefined
const isType = wanted => message => message.type === wanted

/** Starts a public battle. `cy` watches it, and so does `witness` on the same node. */
async function publicBattle() {
  const fight = await duel(steady)
  const cy = await Page.create()
  const witness = await Page.create({ node: cy.connection.node })
  for (const page of [cy, witness]) await page.ok('joinSpectateBattle', { battleRoomId: fight.room })
  return { ...fight, cy, witness, close: () => [fight, cy, witness].forEach(it => it.close()) }
}

/** The same in a private room, whose host is `a`. */
async function privateBattle() {
  const { ann, bob, watchers, close } = await gathered({ watching: 2, host: steady.a, guest: steady.b })
  const [cy, witness] = watchers
  witness.connection.close()
  await witness.connect({ node: cy.connection.node })
  const { battleRoomId } = await ann.starts()
  await Promise.all([ann, bob, cy, witness].map(page => page.follows()))
  const [{ sequenceId }] = await Promise.all([ann, bob].map(page => page.type('TURN_ACTION')))
  return { a: ann, b: bob, room: battleRoomId, asked: sequenceId, cy, witness, close }
}

const withBattle = (start, work) => async () => {
  const battle = await start()
  try {
    await work(battle)
  } finally {
    battle.close()
  }
}

/** Plays a turn, and checks that `cy` gets nothing of it. Returns the sequence id of the next prompt. */
async function playsUnseen({ a, b, asked, cy, witness }) {
  // A turn may have timed out while `cy` still watched.
  const seen = cy.connection.count('battleEvent', isType('TURN_START'))
  const next = await turn(a, b, asked)
  await witness.type('TURN_ACTION', asked)
  await cy.ok('getServerState')
  assert.equal(cy.connection.count('battleEvent', isType('TURN_START')), seen)
  return next
}

function testsFor(where, start) {
  test(
    `3.10, 3.12 a spectator of ${where} who reconnects gets the whole state without asking, then each turn`,
    withBattle(start, async ({ a, b, asked, cy }) => {
      cy.drop()
      const missed = await turn(a, b, asked)
      const connection = await cy.reconnect()
      const { arg } = await connection.push('battleEvent', isFirst)
      const { sequenceId, ...state } = arg.data
      assert.equal(sequenceId, missed)
      assert.deepEqual(wholeState(arg.stateDelta), state)
      await turn(a, b, missed)
      await cy.type('TURN_ACTION', missed)
      await cy.checkState()
      assert.equal(connection.count('battleReconnect'), 0, "it would take the page to a player's screen")
    }),
  )

  test(
    `3.10, 3.12 a spectator of ${where} who was away at the end gets the result and roomClosed`,
    withBattle(start, async ({ a, b, room, cy, witness }) => {
      // An ended battle is stored for longer while one of its players is away.
      b.connection.cut()
      await a.connection.push('opponentDisconnected')
      cy.drop()
      await a.submit(a.surrender)
      await witness.connection.push('roomClosed')
      const connection = await cy.reconnect()
      assert.deepEqual((await connection.push('roomClosed')).arg, { roomId: room })
      assert.deepEqual(
        connection.events.filter(({ name }) => name === 'battleEvent').map(({ arg }) => arg),
        [{ type: 'BATTLE_END', data: { winner: b.id, reason: 'surrender' } }],
      )
    }),
  )
}

export function tests() {
  testsFor('a public battle', publicBattle)
  testsFor('a private room', privateBattle)

  test(
    '3.10, 3.12 a spectator who has left a public battle does not get it back by reconnecting',
    withBattle(publicBattle, async battle => {
      const { cy } = battle
      await cy.ask('leaveSpectateBattle', {})
      cy.drop()
      await cy.connect({ node: cy.connection.node })
      await playsUnseen(battle)
      await cy.fails('getState', [], 'GET_STATE_ERROR', 'BATTLE_NOT_FOUND')
    }),
  )

  test(
    '3.12 a spectator who is matched gets nothing more of that battle, and cannot watch while seated',
    withBattle(publicBattle, async battle => {
      const { cy, room } = battle
      const rival = await Page.create()
      await alone(cy.among, async () => {
        await cy.join()
        await rival.join()
        await cy.connection.push('matchSuccess')
      })
      await cy.fails('joinSpectateBattle', [{ battleRoomId: room }], 'JOIN_FAILED', '加入观战失败')
      await playsUnseen(battle)
      await battle.a.submit(battle.a.surrender)
      await battle.witness.connection.push('roomClosed')
      assert.deepEqual(
        (await cy.ok('getState')).players.map(({ id }) => id),
        [cy.id, rival.id],
      )
      assert.deepEqual([cy.connection.count('battleEvent', isEnd), cy.connection.count('roomClosed')], [0, 0])
      rival.close()
    }),
  )

  for (const [how, goes] of [
    ['leaves', ({ cy }) => cy.leaves()],
    ['is kicked from', ({ a, cy }) => a.ok('kickPlayerFromPrivateRoom', { targetPlayerId: cy.id })],
  ]) {
    test(
      `3.12 a spectator who ${how} a private room gets nothing more of its battle`,
      withBattle(privateBattle, async battle => {
        const { cy, room } = battle
        await goes(battle)
        await playsUnseen(battle)
        await cy.fails('getState', [], 'GET_STATE_ERROR', 'BATTLE_NOT_FOUND')
        await cy.fails('joinSpectateBattle', [{ battleRoomId: room }], 'JOIN_FAILED', '加入观战失败')
      }),
    )
  }

  test(
    '3.12 getState resumes watching in a private room, and prompts then carry the whole state',
    withBattle(privateBattle, async battle => {
      const { a, b, cy } = battle
      await cy.ask('leaveSpectateBattle', {})
      const missed = await playsUnseen(battle)
      assert.equal((await cy.ok('getState')).sequenceId, missed)
      await turn(a, b, missed)
      const { stateDelta } = await cy.type('TURN_ACTION', missed)
      const { sequenceId: _, ...state } = await cy.ok('getState')
      assert.deepEqual(wholeState(stateDelta), state)
    }),
  )

  test(
    "3.12 a spectator who becomes a player gets only a player's messages in the next battle",
    withBattle(privateBattle, async ({ a, b, cy }) => {
      await b.submit(b.surrender)
      await Promise.all([a, b, cy].map(({ connection }) => connection.push('roomClosed')))
      await b.ok('switchToSpectator', {})
      await cy.ok('switchToPlayer', { team: cy.team.team })
      await cy.getsReady()
      const from = cy.connection.events.length
      await a.starts()
      await Promise.all([a, b, cy].map(page => page.follows()))
      await b.connection.push('battleEvent', isFirst)
      await cy.type('TURN_ACTION')
      await cy.checkState()
      const messages = cy.connection.events.slice(from).filter(({ name }) => name === 'battleEvent')
      const numbers = messages.map(({ arg }) => arg.sequenceId)
      assert.deepEqual(numbers, [...numbers.keys()], 'each message once')
    }),
  )

  test(
    "3.12 the spectators of a private room's aborted battle get an end without a winner",
    withRoom(
      async ({ ann, watchers: [cy] }) => {
        const { battleRoomId } = await ann.starts()
        await Promise.all([ann.follows(), cy.follows()])
        await ann.submit(ann.surrender)
        assert.deepEqual((await cy.connection.push('roomClosed')).arg, { roomId: battleRoomId })
        const { arg } = await cy.connection.push('battleEvent', isEnd)
        assert.deepEqual(arg, { type: 'BATTLE_END', data: { winner: null, reason: 'abandoned' } })
      },
      { watching: 1 },
    ),
  )
}
