// 3.11: private rooms, from the first to the last, as their pages live them.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Roommate, gathered, withRoom } from '../support/rooms.mjs'
import { LONG_LIFE, complete, fitting, plain } from '../support/teams.mjs'

const CODE = /^[A-Z0-9]{6}$/
const strong = { team: plain('quick', LONG_LIFE) }
const weak = { team: plain('slow', 1) }
const ids = list => list.map(({ playerId }) => playerId)
const all = (pages, ...types) => Promise.all(pages.map(page => page.hears(...types)))

/** A battle from its start to the room that gathers again, as everybody hears it. */
async function fights([host, guest, ...watchers]) {
  const everybody = [host, guest, ...watchers]
  const started = await host.starts()
  const told = await all(everybody, 'roomUpdate')
  for (const [at, [room]] of told.entries()) {
    assert.deepEqual([room.status, room.battleRoomId], ['started', started.battleRoomId])
    const alias = { playerId: host.id, sessionId: `member-${host.id}` }
    assert.deepEqual(room.battleHost, at === 0 ? started.battleHost : alias)
  }
  await Promise.all(everybody.map(page => page.follows()))
  const ends = await Promise.all([host.play(), guest.play()])
  for (const page of everybody) {
    const [{ battleResult }, room] = await page.hears('battleFinished', 'roomUpdate')
    const { endedAt, seats: _, ...result } = battleResult
    const { winner, reason } = ends[0].data
    assert.deepEqual(result, { winner, reason, battleRoomId: started.battleRoomId })
    assert.ok(Math.abs(endedAt - Date.now()) < 60_000)
    assert.deepEqual([room.status, room.lastBattleResult], ['waiting', battleResult])
    assert.ok(room.players.every(({ isReady }) => !isReady))
    const own = room.players.find(({ playerId }) => playerId === page.id)
    assert.equal(own?.team.length, own && page.team.team.length, 'the team stays')
    await page.connection.push('roomClosed', ({ roomId }) => roomId === started.battleRoomId)
  }
  for (const { connection } of [host, guest]) {
    const last = type => connection.events.findLastIndex(({ name, arg }) => name === type || arg?.type === type)
    const order = ['BATTLE_END', 'battleFinished', 'roomUpdate', 'roomClosed'].map(last)
    assert.deepEqual(
      order,
      [...order].sort((one, other) => one - other),
      'the end, its result, the room, and the closing',
    )
  }
  return started
}

export function tests() {
  test('3.11 a whole evening: each of the three hears what concerns him, in its order (row 35)', async () => {
    const [ann, bob, cy] = [await Roommate.create(strong), await Roommate.create(weak), await Roommate.create()]
    const code = await ann.opens()
    assert.match(code, CODE)
    assert.equal(ann.room.config.battleMode, 'server', 'the page leaves it to the server')

    // A code is typed by hand.
    await bob.joins(code.toLowerCase())
    const [joined] = await ann.hears('playerJoined', 'roomUpdate')
    assert.deepEqual([joined.playerId, joined.playerName, joined.isReady], [bob.id, bob.name, false])
    await bob.hears('roomUpdate')

    await cy.watches(code)
    const heard = await all([ann, bob], 'spectatorJoined', 'roomUpdate')
    for (const [spectator, room] of heard) {
      assert.equal(spectator.playerId, cy.id)
      assert.deepEqual([ids(room.players), ids(room.spectators)], [[ann.id, bob.id], [cy.id]])
    }
    await cy.hears('roomUpdate')

    const config = { ruleSetId: 'casual_standard_ruleset', isPrivate: false, p2pTransport: 'relay' }
    assert.deepEqual(await ann.ok('updatePrivateRoomConfig', config), { status: 'UPDATED' })
    for (const [{ oldConfig, newConfig, changedBy }] of await all([ann, bob, cy], 'roomConfigChanged', 'roomUpdate')) {
      assert.deepEqual([oldConfig.p2pTransport, newConfig.p2pTransport, changedBy], ['auto', 'relay', ann.id])
    }

    await bob.getsReady()
    for (const [ready, room] of await all([ann, bob, cy], 'playerReady', 'roomUpdate')) {
      assert.deepEqual(ready, { playerId: bob.id, isReady: true })
      assert.deepEqual(
        room.players.map(({ isReady }) => isReady),
        [false, true],
      )
    }

    const first = await fights([ann, bob, cy])
    assert.equal(first.battleMode, 'server')
    assert.deepEqual(first.battleHost, { playerId: ann.id, sessionId: ann.session })
    for (const { connection } of [ann, bob, cy]) assert.equal(connection.count('matchSuccess'), 0)

    // They want it again.
    await bob.getsReady()
    await all([ann, bob, cy], 'playerReady', 'roomUpdate')
    assert.notEqual((await fights([ann, bob, cy])).battleRoomId, first.battleRoomId)

    assert.deepEqual(await ann.ok('kickPlayerFromPrivateRoom', { targetPlayerId: cy.id }), { status: 'KICKED' })
    for (const [kicked] of [await cy.hears('playerKicked'), ...(await all([ann, bob], 'playerKicked', 'roomUpdate'))])
      assert.deepEqual(kicked, { playerId: cy.id, kickedBy: ann.id })
    assert.equal((await cy.ask('joinPrivateRoomAsSpectator', { roomCode: code })).code, 'KICKED_FROM_ROOM')
    const dan = await Roommate.create()
    await dan.watches(code)
    await all([ann, bob], 'spectatorJoined', 'roomUpdate')
    await dan.hears('roomUpdate')

    await ann.leaves()
    for (const [host, left, room] of await all([bob, dan], 'hostTransferred', 'playerLeft', 'roomUpdate')) {
      assert.deepEqual(host, { oldHostId: ann.id, newHostId: bob.id, transferredBy: 'system' })
      assert.deepEqual(left, { playerId: ann.id })
      assert.equal(room.config.hostPlayerId, bob.id)
    }
    await bob.leaves()
    const [, closed] = await dan.hears('playerLeft', 'roomClosed')
    assert.deepEqual(closed, { reason: '房间为空' })
    for (const page of [ann, bob, cy, dan]) page.close()
  })

  test(
    '3.11 the page learns of the start by the push, never by its own question before it (row 35)',
    withRoom(async ({ ann, bob, code }) => {
      const order = []
      const asks = () =>
        bob.connection.socket.emit('getPrivateRoomInfo', { roomCode: code }, ({ data }) => {
          if (data.status === 'started') order.push('answer')
          else if (order.length === 0) setTimeout(asks, 20)
        })
      bob.connection.socket.on('privateRoomEvent', ({ data }) => data.status === 'started' && order.push('push'))
      asks()
      await ann.starts()
      await bob.connection.seen('start', () => order.length > 0)
      assert.equal(order[0], 'push')
      assert.equal(
        bob.connection.count('privateRoomEvent', ({ type }) => type === 'battleStarted'),
        0,
      )
    }),
  )

  test(
    '3.11 who asks for a change is told of it before he is answered',
    withRoom(async ({ bob }) => {
      const order = []
      bob.connection.socket.on('privateRoomEvent', ({ type }) => order.push(type))
      bob.connection.socket.emit('togglePrivateRoomReady', {}, ({ status }) => order.push(status))
      await bob.connection.seen('room', () => bob.room.players[1].isReady === false)
      await bob.ok('getServerState')
      assert.deepEqual(order, ['playerReady', 'roomUpdate', 'SUCCESS'])
    }),
  )

  test(
    '3.11 PrivateRoomInfo: the same in questions and pushes; the password belongs to the host',
    withRoom(
      async ({ ann, bob, code }) => {
        // Ann's node may be behind Bob's until she has been told.
        await ann.hears('playerJoined', 'roomUpdate', 'playerReady', 'roomUpdate')
        const [own, other] = [
          await ann.ok('getPrivateRoomInfo', { roomCode: code }),
          await bob.ok('getPrivateRoomInfo', { roomCode: code }),
        ]
        assert.ok(!('password' in other.config) && !JSON.stringify(bob.connection.events).includes('open sesame'))
        assert.deepEqual(await bob.ok('getCurrentPrivateRoom'), other)
        const { players, config, createdAt, lastActivity, id, ...rest } = own
        assert.deepEqual(rest, { spectators: [], status: 'waiting' })
        assert.ok(id.length > 0 && createdAt <= lastActivity && Math.abs(lastActivity - Date.now()) < 60_000)
        const { password: _, ...settings } = config
        assert.deepEqual(settings, {
          roomCode: code,
          hostPlayerId: ann.id,
          ruleSetId: 'casual_standard_ruleset',
          maxPlayers: 2,
          isPrivate: true,
          battleMode: 'server',
          p2pTransport: 'auto',
        })
        const [host, guest] = players
        assert.deepEqual(
          [host.playerId, host.playerName, host.sessionId, host.isReady, host.connectionStatus],
          [ann.id, ann.name, ann.session, false, 'online'],
        )
        assert.equal(guest.isReady, true)
        assert.ok(!('team' in guest), 'a team is for its player alone')
        assert.equal(other.players[1].team.length, 3)
      },
      { config: { isPrivate: true, password: 'open sesame' } },
    ),
  )

  test(
    '3.11 a host needs not get ready: nothing changes, and nobody is told',
    withRoom(async ({ ann, bob }) => {
      await ann.hears('playerJoined', 'roomUpdate', 'playerReady', 'roomUpdate')
      for (const payload of [undefined, {}]) await ann.getsReady(payload)
      await bob.getsReady({})
      const [{ playerId }] = await ann.hears('playerReady', 'roomUpdate')
      assert.equal(playerId, bob.id)
    }),
  )

  test(
    '3.11 who loses the connection stays in the room, and finds it when the page is loaded anew (row 36)',
    withRoom(async ({ ann, bob, code }) => {
      await ann.hears('playerJoined', 'roomUpdate', 'playerReady', 'roomUpdate')
      bob.connection.cut()
      const [gone] = await ann.hears('roomUpdate')
      assert.equal(gone.players[1].connectionStatus, 'offline')
      await bob.connect()
      const [back] = await ann.hears('roomUpdate')
      assert.equal(back.players[1].connectionStatus, 'online')
      assert.equal(bob.room.config.roomCode, code)
      assert.equal(bob.room.players[1].isReady, true)
    }),
  )

  test(
    '3.11 another tab of a player who is away takes his place',
    withRoom(async ({ ann, bob, code }) => {
      bob.connection.cut()
      await ann.connection.push('privateRoomEvent', ({ data }) => data.players?.[1]?.connectionStatus === 'offline')
      const tab = await Roommate.create({ id: bob.id })
      assert.equal(tab.room.config.roomCode, code)
      assert.equal(tab.room.players[1].sessionId, tab.session)
      tab.close()
    }),
  )

  test(
    '3.11 a room that is gone: null for who was in it, ROOM_NOT_FOUND for others (row 36)',
    withRoom(async ({ ann, bob, code }) => {
      assert.equal((await ann.ok('getCurrentPrivateRoom')).config.roomCode, code)
      await ann.leaves()
      await bob.leaves()
      const stranger = await Roommate.create()
      for (const page of [ann, bob]) assert.equal(await page.ok('getPrivateRoomInfo', { roomCode: code }), null)
      await stranger.fails('getPrivateRoomInfo', [{ roomCode: code }], 'ROOM_NOT_FOUND', '房间不存在')
      for (const page of [ann, bob, stranger]) assert.equal(await page.ok('getCurrentPrivateRoom'), null)
      stranger.close()
    }),
  )

  test(
    '3.11 another rule set takes back who was ready, another setting does not (row 35)',
    withRoom(async ({ ann, bob }) => {
      const ready = () => ann.room.players[1].isReady
      await ann.hears('playerJoined', 'roomUpdate', 'playerReady', 'roomUpdate')
      await ann.ok('updatePrivateRoomConfig', { p2pTransport: 'webrtc' })
      await ann.hears('roomConfigChanged', 'roomUpdate')
      assert.equal(ready(), true)
      await ann.ok('updatePrivateRoomConfig', { ruleSetId: 'casual_standard_ruleset' })
      await ann.hears('roomConfigChanged', 'roomUpdate')
      assert.equal(ready(), false)
      await bob.getsReady()
      await ann.hears('playerReady', 'roomUpdate')
      assert.deepEqual(await ann.ok('updatePrivateRoomRuleSet', { ruleSetId: 'competitive_ruleset' }), {
        status: 'UPDATED',
      })
      await ann.connection.push('privateRoomEvent', ({ type }) => type === 'ruleSetChanged')
      await ann.connection.seen('another rule set', () => !ready())
      assert.equal(ann.room.config.ruleSetId, 'competitive_ruleset')
    }),
  )

  test('3.11 a host who watches lets two others fight (row 35)', async () => {
    const { ann, bob, watchers, close } = await gathered({ watching: 1, guest: strong })
    const [cy] = watchers
    assert.deepEqual(await ann.ok('switchToSpectator', {}), { status: 'SWITCHED' })
    const { arg } = await cy.connection.push('privateRoomEvent', ({ type }) => type === 'playerSwitchedToSpectator')
    assert.deepEqual(arg.data, { playerId: ann.id })
    assert.deepEqual(await cy.ok('switchToPlayer', { team: cy.team.team }), { status: 'SWITCHED' })
    await cy.getsReady()
    const { battleHost } = await ann.starts([])
    assert.ok([bob.id, cy.id].includes(battleHost.playerId))
    await Promise.all([ann, bob, cy].map(page => page.follows()))
    await Promise.all([bob.type('TURN_ACTION'), cy.type('TURN_ACTION'), ann.type('TURN_ACTION')])
    close()
  })

  test(
    '3.11 the host hands over, and the new one decides',
    withRoom(async ({ ann, bob }) => {
      assert.deepEqual(await ann.ok('transferPrivateRoomHost', { targetPlayerId: bob.id }), { status: 'TRANSFERRED' })
      const { arg } = await bob.connection.push('privateRoomEvent', ({ type }) => type === 'hostTransferred')
      assert.deepEqual(arg.data, { oldHostId: ann.id, newHostId: bob.id, transferredBy: ann.id })
      await ann.getsReady()
      await bob.starts()
      await Promise.all([ann.follows(), bob.follows()])
    }),
  )

  test('3.11, 5.6 rooms whose browsers play themselves: signals go to their target, in order (row 37)', async () => {
    const { ann, bob, close } = await gathered({ config: { battleMode: 'p2p' } })
    const started = await ann.starts()
    assert.equal(started.battleMode, 'p2p')
    assert.ok(!started.battleRoomId)
    await bob.connection.seen('start', () => bob.room?.status === 'started')
    const signals = Array.from({ length: 10 }, (_, number) => ({
      transport: 'webrtc',
      kind: number === 0 ? 'offer' : 'ice-candidate',
      payload: { number, text: 'ü' },
    }))
    const alias = ann.room.players[1].sessionId
    assert.notEqual(alias, bob.session)
    for (const [number, signal] of signals.entries()) {
      const targetSessionId = number % 2 ? alias : undefined
      const data = await ann.ok('sendPrivateRoomPeerSignal', { targetPlayerId: bob.id, targetSessionId, signal })
      assert.deepEqual(data, { status: 'FORWARDED' })
    }
    const isSignal = ({ name, arg }) => name === 'privateRoomEvent' && arg.type === 'peerSignal'
    const heard = () => bob.connection.events.filter(isSignal).map(({ arg }) => arg.data)
    await bob.connection.seen('all signals', () => heard().length === signals.length)
    assert.deepEqual(
      heard().map(({ signal }) => signal),
      signals,
    )
    const [{ from, to }] = heard()
    assert.deepEqual(from, { playerId: ann.id, sessionId: `member-${ann.id}` })
    assert.deepEqual(to, { playerId: bob.id, sessionId: bob.session })
    assert.equal(ann.connection.events.filter(isSignal).length, 0)
    close()
  })

  test('3.11 teams are those of the rule set (row 30)', async () => {
    const { ann, bob, close } = await gathered({
      config: { ruleSetId: 'competitive_ruleset' },
      guest: { team: complete(2) },
    })
    const few = { team: fitting(1)(bob.id).team.map(pet => ({ ...pet, level: 99 })) }
    const { code, details } = await bob.ask('togglePrivateRoomReady', few)
    assert.equal(code, 'TEAM_VALIDATION_FAILED')
    assert.equal(details.split('; ').length, 4, `too few, and three of a lower level: ${details}`)
    assert.equal((await ann.ask('startPrivateRoomBattle', { hostTeam: ann.team.team })).code, 'TEAM_VALIDATION_FAILED')
    await ann.starts(complete(0)(ann.id).team)
    close()
  })
}
