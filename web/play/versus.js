// The bar above a battle: both players with their clocks.

/** @import { Clock } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */

import { clocksOf } from '../web/client/client.js'
import { h, show } from '../web/dom.js'
import { at } from './dom.js'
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

/** @param {Status<any>} status @param {boolean} namesSeats Plain views and messages refer to players by seat. */
export function drawVersus(status, namesSeats) {
  const [say, clocks] = [words(), clocksOf(status)]
  show(
    at('versus'),
    status.players.map(({ name }, seat) => {
      const note = [seat === status.seat && say.you, namesSeats && say.seat(seat)].filter(Boolean).join(' · ')
      const who = h('span', null, h('b', null, name), note !== '' && h('small', { class: 'soft' }, note))
      return h('div', { class: clocks[seat]?.running && 'asked' }, who, clocks[seat] && timer(clocks[seat], status.isCorrespondence))
    }),
  )
}

/** Says how long the opponent has to reconnect, if they are away. @param {Status<any>} status */
export function absenceOf({ players, result }) {
  const absent = players.find(({ awayUntil = 0 }) => awayUntil > performance.now())
  return absent?.awayUntil && !result ? words().away(absent.name, Math.ceil((absent.awayUntil - performance.now()) / 1000)) : undefined
}
