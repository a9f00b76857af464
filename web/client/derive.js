// What the client shows of its state: the status, and the events between two states.

/** @import { State } from './state.js' */
/** @import { Status } from './status.js' */

import { activeBattle, gameOf, isSameBattle } from './state.js'
import { clockOf, NONE } from './status.js'

/** A smaller change of a clock is not emitted. */
const CLOCK_TOLERANCE_S = 0.1

/** @param {State} state @returns {Status<any, any>} */
export function statusOf({
  playerId,
  connection,
  closed,
  search,
  room,
  battle,
  prompt,
  correspondence,
  rematchOffers,
  announcement,
  chat,
}) {
  const { current, isViewCurrent, players } = battle
  const offer = prompt.offer?.isAnswered && !prompt.offer.isSending ? undefined : prompt.offer
  const place = current?.role === 'player' ? players.findIndex(({ id }) => id === playerId) : -1
  return {
    connection,
    closed,
    queue: search.queue,
    rematchOffers,
    room: room.current,
    wasKicked: room.why === 'kicked',
    battle: current,
    game: current?.id && gameOf({ battle, correspondence, rematchOffers }, current.id),
    isCorrespondence: Boolean(current) && battle.isCorrespondence,
    keepsSeats: Boolean(current) && battle.keepsSeats,
    seat: place === -1 ? undefined : place,
    players: current ? players : NONE,
    view: current && isViewCurrent ? battle.view : undefined,
    messages: current ? /** @type {any[]} */ (battle.messages) : NONE,
    lostMessages: current ? battle.lostMessages : 0,
    choices: offer?.entries ?? NONE,
    optional: /** @type {any[]} */ (prompt.optional ?? NONE),
    prompt: offer?.prompt,
    isSending: Boolean(offer?.isSending),
    clocks: current ? battle.clocks : NONE,
    clocksAt: battle.clocksAt,
    result: battle.phase === 'ended' ? battle.result : undefined,
    postBattleChat: chat && chat.roomId === current?.id ? chat.texts : NONE,
    correspondence,
    announcement,
  }
}

/** Returns this player's clock at a `performance.now()`; undefined outside a battle. @param {State} state @param {number} now */
export function ownClockOf(state, now) {
  const { ownClock } = state.battle
  if (!ownClock || activeBattle(state)?.role !== 'player') return undefined
  return clockOf(ownClock.snapshot, ownClock.snapshot.config, (now - ownClock.at) / 1_000)
}

/** Returns this player's clock if it has changed. A reading also arrives when only the opponent's has. @param {State} before @param {State} after */
function changedClock(before, after) {
  const reading = after.battle.ownClock
  if (!reading || reading === before.battle.ownClock) return undefined
  const [expected, clock] = [ownClockOf(before, reading.at), ownClockOf(after, reading.at)]
  const isNear = (/** @type {'turn' | 'total'} */ key) => Math.abs((expected?.[key] ?? 0) - (clock?.[key] ?? 0)) < CLOCK_TOLERANCE_S
  return expected?.running === clock?.running && isNear('turn') && isNear('total') ? undefined : clock
}

/**
 * Yields the name and the arguments of each event that a transition emits.
 * @param {State} before
 * @param {State} after
 * @returns {Generator<[string, ...unknown[]]>}
 */
export function* eventsOf(before, after) {
  const { room, battle, prompt, socket, correspondence } = after
  if (room.current !== before.room.current) yield room.current ? ['room', room.current] : ['room', undefined, room.why]
  const entered = activeBattle(after)
  if (entered && !isSameBattle(activeBattle(before), entered)) yield ['battle', entered]
  if (battle.added !== before.battle.added) for (const message of battle.added ?? NONE) yield ['battleMessage', message]
  const { update } = battle
  if (update && update !== before.battle.update) yield update.message ? ['state', update.view, update.message] : ['state', update.view]
  if (battle.phase === 'ended' && activeBattle(before)) yield ['end', battle.result]
  if (prompt.offer && prompt.offer.entries !== before.prompt.offer?.entries) yield ['choose', [...prompt.offer.entries]]
  const clock = changedClock(before, after)
  if (clock) yield ['clock', clock]
  if (correspondence && correspondence !== before.correspondence) {
    const { at: _, ...list } = correspondence
    yield ['correspondence', list]
  }
  if (socket !== before.socket) yield socket.phase === 'online' ? ['connection', 'online'] : ['connection', socket.phase, socket.why]
}
