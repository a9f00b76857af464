// The players of a battle with their clocks, and the news about them.

/** @import { Clock } from '../web/client/client.js' */
/** @import { Player, Status } from '../web/client/status.js' */

import { clocksOf } from '../web/client/client.js'
import { h, show } from '../web/dom.js'
import { at } from './dom.js'
import { rankOf } from './end.js'
import { words } from './words.js'

/** With this many seconds left, a running clock is red. */
const SOON_S = 10

/** Writes seconds as `4:05`, or with the two largest units. @param {number} time */
export function duration(time) {
  const seconds = Math.ceil(time)
  const [days, hours, minutes] = [seconds / 86_400, (seconds / 3_600) % 24, (seconds / 60) % 60].map(Math.floor)
  if (days > 0) return words().days(days, hours)
  return hours > 0 ? words().hours(hours, minutes) : `${minutes}:${String(seconds % 60).padStart(2, '0')}`
}

/** @param {Clock} clock @param {boolean} isCorrespondence */
function timer({ running, turn, total }, isCorrespondence) {
  // The time of a turn that is over means nothing.
  const left = running
    ? Math.min(turn ?? Number.POSITIVE_INFINITY, total ?? Number.POSITIVE_INFINITY)
    : (total ?? (isCorrespondence ? undefined : turn))
  if (left === undefined || !Number.isFinite(left)) return undefined
  const rest = total !== undefined && total > left && h('small', { class: 'soft' }, ` / ${duration(total)}`)
  return h('time', { role: 'timer', class: running && left <= SOON_S && 'soon' }, duration(left), rest)
}

/** Returns the clocks as of now. Without a connection they are not known: the server may have paused them. @param {Status<any>} status */
export const knownClocks = status => (status.connection === 'online' || status.result ? clocksOf(status) : [])

/** @param {Status<any>} status @param {Player} player */
const isAbsent = ({ keepsSeats, result }, { awayUntil, hasLeft }) =>
  awayUntil !== undefined && (keepsSeats || awayUntil > performance.now()) && !hasLeft && !result

/** Draws the players: in the order of their seats, and a table's result by place and side. @param {Status<any>} status */
export function drawVersus(status) {
  const [say, clocks, { players, room, battle }] = [words(), knownClocks(status), status]
  const end = players.length > 2 ? status.result : undefined
  const sides = (room?.battleRoomId === battle?.id && players.length > 2 && room?.config.sides) || []
  const rows = players.map((player, seat) => {
    const { id, name, hasLeft, isOut } = player
    const [own, rank, isAway] = [end?.places?.[seat], end && rankOf(end, id), isAbsent(status, player)]
    // The record has no clocks, and the client's last reading may be from well before the end.
    const reading = !status.result && !hasLeft && !isOut && status.clocks[seat]
    const time = reading && timer(clocks[seat] ?? reading, status.isCorrespondence)
    const side = sides.length > 1 && say.side(sides.findIndex(it => it.includes(seat)) + 1)
    const note = !own && (hasLeft ? say.gone : isOut ? say.out : isAway ? say.absent : side)
    const state = [clocks[seat]?.running && 'asked', isAway && 'away', hasLeft && 'gone', own?.result === 'won' && 'won']
    const row = h(
      'li',
      { class: state.filter(Boolean).join(' ') },
      h('span', null, h('b', { title: name, translate: 'no' }, name), seat === status.seat && h('small', { class: 'soft' }, say.you)),
      note && h('small', { class: 'soft note' }, note),
      time && (clocks[seat] ? time : h('time', { title: say.unknownTime }, '–:––')),
      own && h('span', { class: 'place' }, rank ? say.place(rank.place) : say.outcome(own.result)),
    )
    return { row, place: own?.place ?? 0, side: end?.sides?.findIndex(it => it.includes(id)) ?? 0 }
  })
  rows.sort((one, other) => one.place - other.place || one.side - other.side)
  at('versus').classList.toggle('many', players.length > 2)
  show(at('versus'), ...rows.map(({ row }) => row))
}

/** Numbers the players who have the name of one in an earlier seat. @param {Player[]} players */
export function withDistinctNames(players) {
  const taken = new Set()
  return players.map(player => {
    let { name } = player
    for (let count = 2; taken.has(name); count += 1) name = `${player.name} (${count})`
    taken.add(name)
    return { ...player, name }
  })
}

/** Says why the player no longer takes part in the battle that they see, if so. @param {Status<any>} status */
export function standingOf({ players, seat, messages }) {
  const [say, own] = [words(), seat === undefined ? undefined : players[seat]]
  if (!own?.hasLeft) return own?.isOut ? say.youAreOut : undefined
  const reason = messages.find(({ type, data }) => type === 'PLAYER_LEFT' && data?.player === own.id)?.data.reason
  return reason === 'surrender' ? say.youLeftAndWatch : reason?.endsWith('timeout') ? say.youAreOutOfTime : say.youAreOut
}

/** Says what matters more than whose turn it is, if anything. @param {Status<any>} status @param {boolean} isPending */
export function newsOf(status, isPending) {
  const say = words()
  if (status.connection !== 'online') return isPending ? say.willSend : say.offline
  return absenceOf(status) ?? (isPending ? say.sending : undefined)
}

/** Names the players whom the battle waits for, unless the rules hide them. @param {Status<any>} status */
export function awaitedNames({ players, seat, messages, clocks }) {
  const others = players.filter(({ hasLeft }, at) => at !== seat && !hasLeft)
  const { player: asked, isHidden } = messages.filter(({ type }) => type === 'TURN_ACTION').pop()?.data ?? {}
  if (isHidden || clocks.some(it => it.isHidden)) return words().everyone
  if (players.length === 2) return others[0]?.name ?? ''
  const awaited = others.filter(player =>
    clocks.some(it => it.running) ? clocks[players.indexOf(player)]?.running : asked?.includes(player.id),
  )
  return awaited.length > 0 && awaited.length < 3 ? awaited.map(({ name }) => name).join(', ') : words().everyone
}

/** Says that an opponent is away, if one is, and how long they have to reconnect. @param {Status<any>} status */
export function absenceOf(status) {
  const { players, choices, keepsSeats } = status
  // The player's own move matters more, unless the absence is about to end the battle.
  if (standingOf(status) || ((players.length > 2 || keepsSeats) && choices.length > 0)) return undefined
  const { name, awayUntil = 0 } = players.find(it => isAbsent(status, it) && !it.isOut) ?? {}
  if (name === undefined) return undefined
  return keepsSeats ? words().keepsSeat(name) : words().away(name, Math.ceil((awayUntil - performance.now()) / 1000))
}
