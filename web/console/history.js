// The last hours: plots over one time axis, and what happened.

import { h } from '../web/dom.js'
import { clock, number, span } from '../web/words.js'
import { happenings } from './now.js'
import { choice, nothing } from './parts.js'
import { past, start } from './past.js'
import { plot, points, roundUp } from './plot.js'
import { app } from './state.js'

/** @typedef {import('./types.js').Sample} Sample */

/** @type {[string, string][]} */
const RANGES = [
  ['#/history', '1 hour'],
  ['#/history/6', '6 hours'],
  ['#/history/24', '24 hours'],
]

/** What it shows, how it is said, and the least height, so that small changes look small. */
/** @type {[string, (sample: Sample) => number, (value: number) => string, number][]} */
const PLOTS = [
  ['Players', sample => sample.players, number, 10],
  ['Battles', sample => sample.rooms, number, 5],
  ['Queued players', sample => sample.queue, number, 10],
  ['Commands per second', sample => (sample.commands * 1000) / past.everyMs, number, 10],
  ['Response time', sample => sample.answerMs, span, 50],
  ['Disk sync time', sample => sample.syncMs, span, 50],
  ['Connections to this node', sample => sample.sockets, number, 10],
  ['Load of this node', sample => sample.load, value => `${number(value)} %`, 100],
]

/** The time that is pointed at, in all plots. @type {number | null} */
let pointed = null

/** @param {string} hours */
export async function history(hours) {
  return () => {
    const to = Date.parse(app.overview?.at ?? new Date().toISOString())
    const from = start(to, Number(hours) || 1)
    const events = past.events.filter(event => Date.parse(event.at) >= from)
    return [
      h('header', { class: 'head' }, h('h1', null, 'History'), choice('Time range', RANGES, hours ? `#/history/${hours}` : '#/history')),
      plots(from, to, events),
      h('h2', null, 'Events'),
      events.length === 0 ? nothing('No events in this period.') : h('div', { class: 'card happened' }, happenings(events)),
      h(
        'p',
        { class: 'soft small' },
        `Recorded by node ${app.me?.node}. Times are in your time zone; hover over one to see UTC, which the logs use.`,
      ),
    ]
  }
}

/** @param {number} from @param {number} to @param {import('./types.js').Happening[]} events */
function plots(from, to, events) {
  const marks = events
    .filter(({ kind, isBad }) => isBad || kind === 'leader' || kind === 'election')
    .map(({ at, isBad }) => ({ at: Date.parse(at), isBad }))
  /** @param {number | null} at */
  const point = at => {
    pointed = at === null ? null : Math.min(to, Math.max(from, at))
    app.redraw()
  }
  const step = (to - from) / 60
  return h(
    'div',
    {
      class: 'plots',
      tabindex: 0,
      role: 'group',
      'aria-label': 'Charts; use the arrow keys to move along the time axis',
      onkeydown: event => {
        if (event.key === 'ArrowLeft') point((pointed ?? to) - step)
        if (event.key === 'ArrowRight') point((pointed ?? from) + step)
        if (event.key === 'Escape') point(null)
      },
    },
    PLOTS.map(([name, of, say, least]) => {
      const line = points(past.samples, of, { from, to, everyMs: past.everyMs })
      const seen = line.flatMap(({ value }) => value ?? [])
      const top = roundUp(Math.max(least, ...seen))
      const at =
        pointed === null
          ? line.findLast(({ value }) => value !== null)
          : line.findLast(point => point.at <= /** @type {number} */ (pointed))
      const value = at?.value ?? null
      return h(
        'figure',
        {
          class: 'card',
          key: name,
          onpointermove: event => {
            const { left, width } = event.currentTarget.querySelector('svg').getBoundingClientRect()
            point(from + ((event.clientX - left) / width) * (to - from))
          },
          onpointerleave: () => point(null),
        },
        h(
          'figcaption',
          null,
          name,
          h('b', null, value === null ? '–' : say(value)),
          h('span', { class: 'soft small' }, pointed === null ? 'now' : clock(new Date(pointed), false)),
        ),
        plot(line, { top, marks, cursor: pointed, words: `${name}: peak ${say(Math.max(0, ...seen))}` }),
        h(
          'div',
          { class: 'axis soft small', 'aria-hidden': true },
          h('span', null, clock(new Date(from), false)),
          h('span', null, `up to ${say(top)}`),
          h('span', null, clock(new Date(to), false)),
        ),
      )
    }),
  )
}
