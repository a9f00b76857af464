// The players of a battle with their clocks, and the news about them.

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

/** Returns the clocks as of now. Without a connection they are not known: the server may have paused them. @param {Status<any>} status */
export const knownClocks = status => (status.connection === 'online' || status.result ? clocksOf(status) : [])

/** @param {Status<any>} status */
export function drawVersus(status) {
  const [say, clocks] = [words(), knownClocks(status)]
  const unknown = () => h('time', { title: say.unknownTime }, '–:––')
  at('versus').classList.toggle('many', status.players.length > 2)
  show(
    at('versus'),
    status.players.map(({ name, awayUntil = 0, hasLeft }, seat) => {
      const place = status.players.length > 2 && status.result?.places?.[seat]?.place
      const who = h('span', null, h('b', { title: name }, name), seat === status.seat && h('small', { class: 'soft' }, say.you))
      const time = !place && !hasLeft && status.clocks[seat] && timer(clocks[seat] ?? status.clocks[seat], status.isCorrespondence)
      const state = [clocks[seat]?.running && 'asked', awayUntil > performance.now() && !status.result && 'away', hasLeft && 'gone']
      return h(
        'li',
        { class: state.filter(Boolean).join(' ') },
        who,
        time && (clocks[seat] ? time : unknown()),
        place ? h('span', { class: 'place' }, say.place(place)) : hasLeft && h('small', { class: 'soft' }, say.gone),
      )
    }),
  )
}

/** Says what matters more than whose turn it is, if anything. @param {Status<any>} status @param {boolean} isPending */
export function newsOf(status, isPending) {
  const say = words()
  if (status.connection !== 'online') return isPending ? say.willSend : say.offline
  return absenceOf(status) ?? (isPending ? say.sending : undefined)
}

/** Names the players whom the battle waits for. @param {Status<any>} status */
export function awaitedNames({ players, seat, messages, clocks }) {
  const others = players.filter(({ hasLeft }, at) => at !== seat && !hasLeft)
  if (players.length === 2) return others[0]?.name ?? ''
  const asked = messages.filter(({ type }) => type === 'TURN_ACTION').pop()?.data.player
  const awaited = others.filter(player =>
    clocks.some(it => it.running) ? clocks[players.indexOf(player)]?.running : asked?.includes(player.id),
  )
  return awaited.length > 0 && awaited.length < 3 ? awaited.map(({ name }) => name).join(', ') : words().everyone
}

/** Says how long an opponent has to reconnect, if they are away. @param {Status<any>} status */
export function absenceOf({ players, result, choices }) {
  // At a larger table, the player's own move matters more.
  if (players.length > 2 && choices.length > 0) return undefined
  const absent = players.find(({ awayUntil = 0, hasLeft }) => awayUntil > performance.now() && !hasLeft)
  return absent?.awayUntil && !result ? words().away(absent.name, Math.ceil((absent.awayUntil - performance.now()) / 1000)) : undefined
}
