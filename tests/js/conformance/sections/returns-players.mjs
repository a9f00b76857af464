// 3.10: a player who reconnects, to another node if there is one, is back in the queue, the battle and the private room.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { alone, emptyQueue, isEnd, turn, wholeState, withDuel, withPair, withPlayers } from '../support/battle.mjs'
import { without } from '../support/environment.mjs'
import { API, send } from '../support/http.mjs'
import { Page } from '../support/page.mjs'
import { claimsOf, sign } from '../support/players.mjs'
import { Roommate, withRoom } from '../support/rooms.mjs'
import { until } from '../support/socket.mjs'
import { steady } from '../support/teams.mjs'

/** The second `roomClosed` is due after 16 s. */
const SECOND_CLOSE_MS = 40_000

const pages = { a: { ...steady.a, kind: Page }, b: { ...steady.b, kind: Page } }
const queued = async player => (await player.ok('getServerState')).matchmakingQueue
const isFinal = ({ fullBattleState }) => fullBattleState.status === 'Ended'

/** Joins the queue and loses the connection. Returns once `witness` sees that the ticket is suspended. */
async function queuesAndDrops(player, witness) {
  await player.join()
  await until('ticket', async () => (await queued(witness)) === 1)
  player.connection.cut()
  await emptyQueue(witness)
}

/** Loses the connection, and waits until the opponent is told. */
async function drops(player, opponent) {
  const from = opponent.connection.events.length
  player.connection.cut()
  const isPlayer = ({ disconnectedPlayerId }) => disconnectedPlayerId === player.id
  await opponent.connection.push('opponentDisconnected', isPlayer, from)
}

function ticketTests() {
  test(
    '3.10 a ticket is not paired while its player is away, and is paired without a new join once they are back',
    withPlayers(2, (a, b) =>
      alone(a.among, async () => {
        await queuesAndDrops(a, b)
        await b.join()
        assert.deepEqual([await queued(b), b.connection.count('matchSuccess')], [1, 0])
        await a.reconnect()
        const [found, same] = await Promise.all([a.matched(), b.matched()])
        assert.deepEqual([found.roomId, found.opponent.id], [same.roomId, b.id])
      }),
    ),
  )

  test(
    '3.10 a page whose connection broke while it loaded the battle is shown each decision, although it sends ready',
    withPlayers(2, (a, b) =>
      alone(a.among, async () => {
        await a.join()
        await b.join()
        await Promise.all([a.matched(), b.matched()])
        await drops(a, b)
        await (await a.reconnect()).push('battleReconnect')
        await Promise.all([a.ok('ready'), b.ok('ready')])
        const isShown = ({ sequenceId }) =>
          a.connection.push('battleReconnect', arg => arg.fullBattleState.sequenceId === sequenceId)
        const first = await b.type('TURN_ACTION')
        await isShown(first)
        await Promise.all([a.choose(), b.choose()])
        await isShown(await b.type('TURN_ACTION', first.sequenceId))
      }),
    ),
  )

  test(
    '3.10 a reloaded lobby gets matchSuccess, then battleReconnect until it is ready',
    withPlayers(2, async (a, b) => {
      await alone(a.among, async () => {
        await queuesAndDrops(a, b)
        await a.reconnect()
        await b.join()
        await Promise.all([a.matched(), b.matched()])
      })
      const { connection } = a
      await connection.seen('repeated state', () => connection.count('battleReconnect') >= 2)
      const [match, state] = [await connection.push('matchSuccess'), await connection.push('battleReconnect')]
      assert.ok(connection.events.indexOf(match) < connection.events.indexOf(state))
      assert.deepEqual([state.arg.roomId, state.arg.shouldRedirect], [match.arg.data.roomId, true])
      assert.deepEqual(state.arg.fullBattleState, await a.ok('getState'))
      await Promise.all([a.enter(), b.enter()])
      const count = connection.count('battleReconnect')
      await a.type('TURN_ACTION')
      await a.checkState()
      await connection.push('ping', () => true, connection.events.length)
      assert.ok(connection.count('battleReconnect') <= count + 1, 'ready ends the repeats')
      assert.equal(b.connection.count('battleReconnect'), 0)
    }),
  )

  test(
    '3.10 joining again after a reconnect makes no second ticket if the first has just been paired',
    withPlayers(2, (a, b) =>
      alone(a.among, async () => {
        await queuesAndDrops(a, b)
        await b.join()
        await a.reconnect()
        await a.matched()
        await a.join()
        assert.equal(await queued(a), 0)
        assert.equal((await a.ok('getState')).status, 'Unstarted')
      }),
    ),
  )

  test(
    '3.10 a ticket from before a reconnect can be cancelled',
    withPlayers(2, (a, b) =>
      alone(a.among, async () => {
        await queuesAndDrops(a, b)
        await a.reconnect()
        assert.equal(await queued(a), 1)
        await a.ok('cancelMatchmaking')
        assert.equal(await queued(a), 0)
      }),
    ),
  )

  for (const action of ['opens', 'joins']) {
    test(
      `3.10, 3.11 a reloaded page that ${action} a private room gives up its old ticket`,
      withPlayers(
        2,
        async (a, b) => {
          const code = action === 'joins' ? await b.opens() : undefined
          await alone(a.among, async () => {
            await queuesAndDrops(a, b)
            await a.reconnect()
            assert.equal(await queued(a), 1)
            await a[action](code)
            assert.equal(await queued(a), 0)
          })
        },
        { kind: Roommate },
      ),
    )
  }

  test(
    '3.10, 1.8 a session that is ended by force loses its ticket',
    { skip: without.secret },
    withPlayers(1, a =>
      alone(a.among, async () => {
        await a.join()
        const options = { token: sign(claimsOf(a.id)), node: a.connection.node }
        assert.equal((await send('DELETE', `${API}/sessions/sessions/${a.id}/${a.session}`, options)).status, 200)
        await a.connection.push('disconnect')
        await a.reconnect()
        assert.equal(await queued(a), 0)
      }),
    ),
  )
}

function battleTests() {
  test(
    '3.10 a player who was away at the end gets BATTLE_END with the whole state and roomClosed, and both again',
    withDuel(async ({ a, b, room }) => {
      await drops(a, b)
      await b.submit(b.surrender)
      const { sequenceId, data } = await b.type('BATTLE_END')
      await b.connection.push('roomClosed')
      const connection = await a.reconnect()
      const [end, closed] = [await connection.push('battleEvent', isEnd), await connection.push('roomClosed')]
      assert.deepEqual([end.arg.sequenceId, end.arg.data, closed.arg], [sequenceId, data, { roomId: room }])
      const afterClose = connection.events.indexOf(closed) + 1
      assert.ok(connection.events.indexOf(end) < afterClose)
      const { sequenceId: _, ...state } = await a.ok('getState')
      assert.deepEqual(wholeState(end.arg.stateDelta), state)
      // A page loses the messages that arrive while it loads.
      await a.ok('ready')
      assert.deepEqual((await connection.push('battleEvent', isEnd, afterClose)).arg, end.arg)
      await connection.push('roomClosed', () => true, afterClose, SECOND_CLOSE_MS)
      assert.equal(connection.count('battleReconnect'), 0, 'a state would make the page show a draw')
    }, pages),
  )

  test(
    '3.10 a player who was away when the battle was aborted gets roomClosed alone',
    withPair(async ({ a, b, room }) => {
      await b.enter()
      await drops(a, b)
      await b.submit(b.surrender)
      await b.connection.push('roomClosed')
      const connection = await a.reconnect()
      assert.deepEqual((await connection.push('roomClosed')).arg, { roomId: room })
      await a.fails('getState', [], 'GET_STATE_ERROR', 'BATTLE_NOT_FOUND')
      for (const name of ['battleEvent', 'matchSuccess', 'battleReconnect']) assert.equal(connection.count(name), 0, name)
    }),
  )

  test(
    '3.10 the end is not repeated to a session that is queued',
    withDuel(async ({ a, b }) => {
      await b.submit(b.surrender)
      await a.connection.push('roomClosed')
      await alone(a.among, async () => {
        await queuesAndDrops(a, b)
        const connection = await a.reconnect()
        // This ack comes from the battle's worker, after anything that it had to send.
        await a.ask('getState')
        await a.ok('cancelMatchmaking')
        assert.deepEqual([connection.count('battleEvent'), connection.count('roomClosed')], [0, 0])
      })
    }),
  )

  test(
    '3.10 a turn that was played while the page loaded is shown after ready',
    withDuel(async ({ a, b, asked }) => {
      await a.choose()
      await drops(a, b)
      const connection = await a.reconnect()
      await connection.push('battleReconnect')
      await b.choose()
      const { sequenceId } = await a.type('TURN_ACTION', asked)
      const isCurrent = ({ fullBattleState }) => fullBattleState.sequenceId === sequenceId
      // The page is still loading, and ignores this one.
      await connection.push('battleReconnect', isCurrent)
      const loaded = connection.events.length
      await a.ok('ready')
      const { arg } = await connection.push('battleReconnect', isCurrent, loaded)
      assert.deepEqual(arg.fullBattleState, await a.ok('getState'))
    }, pages),
  )

  test(
    '3.10 a page that does not recover is shown the final state after roomClosed, unless its player gave up',
    withDuel(async ({ a, b }) => {
      for (const [page, opponent] of [
        [a, b],
        [b, a],
      ]) {
        await drops(page, opponent)
        await page.comeBack()
      }
      await a.submit(a.surrender)
      const [end, closed] = [await b.type('BATTLE_END'), await b.connection.push('roomClosed')]
      const final = await b.connection.push('battleReconnect', isFinal)
      assert.ok(b.connection.events.indexOf(closed) < b.connection.events.indexOf(final))
      assert.equal(final.arg.fullBattleState.sequenceId, end.sequenceId - 1, 'so that the page still plays the end')
      await a.connection.push('ping', () => true, a.connection.events.length)
      assert.equal(a.connection.count('battleReconnect', isFinal), 0)
    }, pages),
  )
}

function privateRoomTests() {
  test(
    '3.10, 3.11 in a private battle the opponent hears of a reload, and the page is shown each later decision',
    withRoom(
      async ({ ann, bob }) => {
        const { battleRoomId } = await ann.starts()
        await Promise.all([ann.follows(), bob.follows()])
        let { sequenceId } = await ann.type('TURN_ACTION')
        await drops(bob, ann)
        assert.equal((await bob.reload({ node: bob.otherNode })).roomId, battleRoomId)
        assert.equal(bob.room.status, 'started')
        await ann.connection.push('opponentReconnected', ({ reconnectedPlayerId }) => reconnectedPlayerId === bob.id)
        for (let round = 0; round < 2; round += 1) {
          sequenceId = await turn(ann, bob, sequenceId)
          await bob.connection.push('battleReconnect', arg => arg.fullBattleState.sequenceId === sequenceId)
        }
        assert.equal(ann.connection.count('battleReconnect'), 0)
      },
      { host: steady.a, guest: steady.b },
    ),
  )

  test(
    '3.10, 3.11 a reload before the start of a private battle brings its state, and no matchSuccess',
    withRoom(async ({ ann, bob }) => {
      const { battleRoomId } = await ann.starts()
      await ann.follows()
      await drops(bob, ann)
      const { arg } = await (await bob.reconnect()).push('battleReconnect')
      assert.deepEqual([arg.roomId, arg.fullBattleState.status], [battleRoomId, 'Unstarted'])
      await ann.connection.push('opponentReconnected')
      await bob.enter()
      await Promise.all([ann.type('TURN_ACTION'), bob.type('TURN_ACTION')])
      for (const { connection } of [ann, bob]) assert.equal(connection.count('matchSuccess'), 0)
    }),
  )

  test(
    '3.10, 3.11 a member who was removed while away is told when the page next asks for the room',
    withRoom(async ({ ann, bob, code }) => {
      bob.close()
      await ann.connection.seen('absence', () => ann.room.players[1]?.connectionStatus === 'offline')
      await ann.ok('kickPlayerFromPrivateRoom', { targetPlayerId: bob.id })
      const connection = await bob.reconnect()
      assert.equal(await bob.ok('getPrivateRoomInfo', { roomCode: code }), null)
      await connection.push('privateRoomEvent', ({ type }) => type === 'roomClosed')
    }),
  )

  test(
    '3.10, 3.11 a page that is reloaded on the result of a private battle is sent to the lobby',
    withRoom(async ({ ann, bob }) => {
      await ann.starts()
      await Promise.all([ann.follows(), bob.follows()])
      await ann.type('TURN_ACTION')
      await ann.submit(ann.surrender)
      await bob.connection.push('roomClosed')
      const canRead = async () => (await bob.ask('getState')).status === 'SUCCESS'
      await until('removal of the battle', async () => !(await canRead()), SECOND_CLOSE_MS)
      bob.connection.cut()
      await bob.connect()
      await bob.connection.push('roomClosed')
      assert.equal(bob.connection.count('battleEvent'), 0)
    }),
  )

  test(
    '3.11 a room with a password tells others nothing about its members',
    withRoom(
      async ({ ann, bob, code }) => {
        const stranger = await Roommate.create({ node: ann.connection.node })
        const room = await stranger.ok('getPrivateRoomInfo', { roomCode: code })
        stranger.close()
        assert.deepEqual([room.config.roomCode, room.status, room.players], [code, 'waiting', []])
        for (const secret of [ann.id, ann.session, bob.id]) assert.ok(!JSON.stringify(room).includes(secret))
        assert.ok(!JSON.stringify(bob.connection.events).includes(ann.session))
      },
      { config: { isPrivate: true, password: 'sesame' } },
    ),
  )

  test(
    "3.11 joining one's own room again with the code as it was typed changes nothing",
    withRoom(
      async ({ bob, watchers: [cy], code }) => {
        const roomCode = ` ${code.toLowerCase()}`
        for (const page of [bob, cy]) {
          await page.connection.seen('ready guest', () => page.room.players[1].isReady)
          const before = await page.ok('getCurrentPrivateRoom')
          await page.ok('joinPrivateRoom', { roomCode })
          assert.deepEqual(await page.ok('getPrivateRoomInfo', { roomCode }), before)
        }
      },
      { watching: 1 },
    ),
  )
}

export function tests() {
  battleTests()
  ticketTests()
  privateRoomTests()
}
