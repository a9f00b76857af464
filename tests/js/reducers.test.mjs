// The pure state functions of the npm client and of the page, under seeded random sequences of events. The events come
// in any order, as they can from several nodes, devices and versions of the server.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { eventsOf, statusOf } from '../../web/client/derive.js'
import { admits, reduce, stepsOf } from '../../web/client/reducer.js'
import { activeBattle, initialState, isFighting } from '../../web/client/state.js'
import * as page from '../../web/play/state.js'
import { Dice } from './journey/dice.mjs'

const [SEEDS, EVENTS_PER_SEED] = [150, 200]
const [ME, OTHER] = ['me', 'other']

/** Freezes a value and all that it contains, so that a mutation throws. */
function frozen(value) {
  if (Object(value) === value && !Object.isFrozen(value)) Object.values(Object.freeze(value)).forEach(frozen)
  return value
}

/** Returns an event of the server, as a name and an argument, or one that the client's shell could dispatch in this state. */
function drawEvent(dice, state) {
  const [roomId, sequenceId] = [dice.pick(['a', 'a', 'a', 'b']), state.battle.sequence + dice.pick([0, 1, 1, 1, 1, 2])]
  const players = dice.pick([[ME, OTHER], [OTHER, ME], [OTHER, 'third']])
  const result = { winner: dice.pick([ME, OTHER, null]), reason: dice.pick(['surrender', 'aborted']) }
  const snapshot = { view: dice.pick([{ turn: 1 }, {}, ['list']]), sequence: dice.pick([-1, 3, 7]), isStopped: false }
  const room = { config: { roomCode: 'CODE' }, players: players.map(playerId => ({ playerId })), battleRoomId: dice.pick([undefined, roomId]) }
  const clock = playerId => ({ playerId, state: dice.pick(['running', 'paused']), isOut: dice.chance(0.1), isHidden: dice.chance(0.1), remainingTurnTime: 9, config: { turnTimeLimit: 30 } })
  const message = (type, data) => ['battleEvent', { sequenceId, type, data, stateDelta: { turn: [sequenceId] } }]
  const { decision, offer } = state.prompt
  const anyTime = [
    { type: 'joining', request: {} },
    { type: 'cancelling' },
    { type: 'surrendering' },
    { type: 'choosing' },
    { type: 'chosen', entries: offer?.entries, refusal: dice.pick([undefined, { text: '1', isLate: dice.chance(0.5) }]) },
    { type: 'opening', roomId: dice.pick([undefined, undefined, roomId]) },
  ]
  if (state.connection === 'closed') return dice.pick([...anyTime, { type: 'connecting', playerId: state.playerId }, { type: 'connecting', playerId: state.playerId }])
  if (dice.chance(0.02)) return { type: 'stopped', closed: { code: dice.pick(['CLOSED', 'REPLACED', 'BANNED']) } }
  if (dice.chance(0.03)) return { type: 'lost', why: 'silence' }
  if (state.socket.phase !== 'online') return dice.pick([...anyTime, { type: 'connected' }, { type: 'connected' }])
  if (state.sync && dice.chance(0.5)) return dice.pick([{ type: 'resumed', ...snapshot }, { type: 'synced' }, { type: 'ended', result }])
  return dice.pick([
    dice.pick(anyTime),
    dice.pick([{ type: 'joined', request: state.search.request }, { type: 'cancelled' }, { type: 'caughtUp' }, { type: 'vacated' }, { type: 'stoppedWatching' }]),
    { type: 'offered', decision: decision - dice.pick([0, 0, 1]), entries: dice.pick([[], [1, 2]]), optional: dice.pick([undefined, ['draw']]), isSamePrompt: dice.chance(0.3) },
    dice.pick([['matchSuccess', { data: { roomId } }], ['battleReconnect', { roomId }], ['sessionOpened', { isQueued: dice.chance(0.5) }]]),
    ['battleDetails', { roomId, players: players.map(id => ({ id })), isCorrespondence: dice.chance(0.3), keepsSeats: dice.chance(0.5) }],
    message('TURN_ACTION', { player: dice.pick([[ME], [OTHER]]) }),
    dice.pick([message('MOVE', {}), message('BATTLE_END', result), ['battleEvent', { type: 'BATTLE_START', data: { turn: 0 } }]]),
    ['roomClosed', { roomId, reason: dice.pick([undefined, undefined, 'vacated', 'rules_failed']) }],
    ['privateRoomEvent', dice.pick([{ type: 'roomUpdate', data: room }, { type: 'roomClosed' }, { type: 'playerKicked', data: { playerId: ME } }])],
    dice.pick([['timerSnapshot', { snapshots: players.map(clock) }], ['opponentDisconnected', { graceTimeRemaining: 5 }], ['constructor', {}]]),
  ])
}

/** Yields each transition of the client for one seed. */
function* transitions(seed) {
  const dice = new Dice(seed)
  let state = frozen(initialState(ME))
  for (let now = 0; now < EVENTS_PER_SEED; now += 1) {
    const drawn = frozen(drawEvent(dice, state))
    const steps = !Array.isArray(drawn) ? [drawn] : admits(state, ...drawn) ? stepsOf(state, ...drawn) : []
    for (const event of steps) {
      const before = state
      state = frozen(reduce(before, event, now))
      yield { before, event, after: state }
    }
  }
}

test('the status and the events of the client agree after any events', () => {
  const seen = new Set()
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    let isInBattle = false
    for (const { before, event, after } of transitions(seed)) {
      const check = (holds, what) => holds || assert.fail(`seed ${seed}: ${what}, after ${JSON.stringify(event)} in ${JSON.stringify(before)}`)
      const [status, events] = [statusOf(after), new Map(Array.from(eventsOf(before, after), ([name, ...args]) => [name, args]))]
      for (const name of [after.battle.phase, after.search.phase, ...events.keys()]) seen.add(name)
      check(!events.has('end') || isInBattle, 'an end without a battle')
      isInBattle = events.has('battle') || (isInBattle && !events.has('end'))
      check(!activeBattle(after) || isInBattle, 'a battle that was not emitted')
      check(!events.has('end') || events.get('end')[0] === status.result, 'an end that the status lacks')
      check(!events.has('choose') || String(events.get('choose')[0]) === String(status.choices), 'choices that the status lacks')
      check(!events.has('state') || !status.battle || events.get('state')[0] === status.view, 'a view that the status lacks')
      check(isFighting(after) || status.choices.length + status.optional.length === 0, 'choices outside a battle')
      check(!status.result || !activeBattle(after), 'a result of a running battle')
      check(status.battle || (!status.view && status.players.length + status.messages.length + status.clocks.length === 0), 'parts of no battle')
      check(status.seat === undefined || status.players[status.seat].id === ME, 'the seat of another player')
      check(Boolean(status.queue) === ['joining', 'queued', 'inherited'].includes(after.search.phase), 'a queue without a search')
      check(!status.wasKicked || !status.room, 'a room after a kick')
      check(status.clocks.every(it => !it.isHidden || (!it.running && !it.turn)), 'a hidden clock that shows something')
      check(!status.closed || status.connection === 'closed', 'a reason to be closed while open')
      check(!events.has('end') || !after.battle.isSurrendering, 'a surrender that outlasts its battle')
      const losesResult = before.battle.phase === 'ending' && after.battle.phase !== 'ending' && !events.has('end')
      check(!losesResult || event.type === 'vacated', 'a result that is never emitted')
    }
  }
  const expected = ['matched', 'playing', 'ending', 'watching', 'ended', 'queued', 'inherited', 'leaving', 'battle', 'state', 'choose', 'end', 'room', 'clock']
  assert.deepEqual(expected.filter(name => !seen.has(name)), [], 'the events reach every phase')
})

test('messages that a node skips for a connected player are recorded in order with the next view', () => {
  const message = sequenceId => ({ type: 'MOVE', sequenceId, data: {} })
  const heard = (name, argument) => ({ type: 'server', name, argument })
  const after = (state, ...events) => events.reduce((it, event) => reduce(it, event, 0), state)
  const resumed = sequence => [{ type: 'resumed', view: {}, sequence }, { type: 'synced' }, { type: 'caughtUp' }]
  const playing = after(initialState(ME), heard('battleDetails', { roomId: 'a', players: [{ id: ME }] }), ...resumed(-1), heard('battleEvent', message(0)))
  const skipped = after(playing, heard('missedMessages', { roomId: 'a', messages: [1, 2].map(message), next: 3, lost: 0 }))
  assert.ok(skipped.sync)
  const { battle, sync } = after(skipped, heard('battleEvent', message(3)), ...resumed(3), heard('battleEvent', message(3)))
  assert.deepEqual([battle.messages, battle.lostMessages, sync], [[0, 1, 2, 3].map(message), 0, undefined])
})

test('the page shows a screen that fits its state after any events', () => {
  const screens = new Set()
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const dice = new Dice(-seed)
    let state = page.initialState(statusOf(initialState(ME)), { room: dice.pick([undefined, 'code']) })
    for (const { after } of transitions(seed)) {
      const status = statusOf(after)
      const event = dice.chance(0.7) ? { type: 'status', status } : dice.pick([
        { type: 'phase', phase: dice.chance(0.02) ? 'otherTab' : dice.pick(['unreachable', 'ready']) },
        { type: 'address', address: { battle: dice.pick([undefined, 'a']), room: dice.pick([undefined, 'code']) } },
        { type: 'chosen', battle: dice.pick([undefined, 'b']) },
        { type: 'busy', isBusy: dice.chance(0.5) },
        { type: 'awaitingRoom', room: dice.pick([undefined, { code: 'CODE' }]) },
        { type: 'dismissed', closed: page.resultIn(state) },
        { type: 'failed', code: dice.pick(['ROOM_NOT_FOUND', 'toString']), message: 'a text' },
        { type: 'declined' },
      ])
      const before = frozen(state)
      state = page.reduce(before, event)
      const [screen, { battle, result, connection, isCorrespondence, queue, room }] = [page.screenOf(state), state.status]
      const check = (holds, what) => holds || assert.fail(`seed ${seed}: ${what}, after ${JSON.stringify(event)} in ${JSON.stringify(before)}`)
      screens.add(screen)
      check(before.phase !== 'otherTab' || screen === 'pause', 'a replaced tab plays')
      check(before.phase !== 'ready' || ['ready', 'otherTab'].includes(state.phase), 'the page starts again')
      const isLive = battle && !result && !isCorrespondence && connection !== 'closed'
      check(!isLive || screen === (state.phase === 'ready' ? 'battle' : 'pause'), 'a live battle is hidden')
      check({ battle, looking: queue, room, busy: state.awaitedRoom, lobby: true, pause: true }[screen], 'a screen without its subject')
      check(event.type !== 'status' || !room || !state.address.room, 'an invitation to the room that the player is in')
      check(!state.notice || typeof state.notice.key === 'string', 'a notice without a text')
    }
  }
  assert.deepEqual([...screens].sort(), ['battle', 'busy', 'lobby', 'looking', 'pause', 'room'])
})
