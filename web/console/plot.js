// Small line plots of what this node has seen.

import { svg } from '../web/dom.js'

/** More points than this would not show. */
const POINTS = 240
const HEIGHT = 100

/** @typedef {import('./types.js').Sample} Sample */
/** @typedef {{at: number, value: number | null}} Point */

/**
 * The highest value of each piece of time; null where the node saw nothing.
 * @param {Sample[]} samples
 * @param {(sample: Sample) => number} value
 * @param {{from: number, to: number, everyMs: number}} range
 * @returns {Point[]}
 */
export function points(samples, value, { from, to, everyMs }) {
  const step = Math.max((to - from) / POINTS, everyMs)
  /** @type {Point[]} */
  const found = Array.from({ length: Math.ceil((to - from) / step) }, (_, at) => ({ at: from + (at + 0.5) * step, value: null }))
  for (const sample of samples) {
    const point = found[Math.floor((sample.at - from) / step)]
    if (point) point.value = Math.max(point.value ?? 0, value(sample))
  }
  return found
}

/**
 * A line over the whole width of its place.
 * @param {Point[]} points
 * @param {{top: number, words: string, marks?: {at: number, isBad: boolean}[], cursor?: number | null}} options `top` is the value at the upper edge
 */
export function plot(points, { top, words, marks = [], cursor = null }) {
  const from = points[0]?.at ?? 0
  const width = Math.max((points.at(-1)?.at ?? 1) - from, 1)
  /** @param {number} at */
  const x = at => (((at - from) / width) * 1000).toFixed(1)
  /** @param {number} value */
  const y = value => (HEIGHT - 2 - (value / (top || 1)) * (HEIGHT - 6)).toFixed(1)
  let line = ''
  let area = ''
  for (const [start, end] of runs(points)) {
    const run = points.slice(start, end).map(({ at, value }) => `${x(at)} ${y(value ?? 0)}`)
    // One point alone shows as a dot, by the round ends of its line.
    line += `M${run.join('L')}${run.length === 1 ? 'h.1' : ''}`
    area += `M${x(points[start].at)} ${HEIGHT}L${run.join('L')}V${HEIGHT}Z`
  }
  return svg(
    'svg',
    { class: 'plot', viewBox: `0 0 1000 ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': words },
    marks.map(({ at, isBad }) => svg('path', { class: isBad ? 'mark bad' : 'mark', d: `M${x(at)} 0V${HEIGHT}` })),
    svg('path', { class: 'area', d: area }),
    svg('path', { class: 'line', d: line }),
    cursor !== null && svg('path', { class: 'cursor', d: `M${x(cursor)} 0V${HEIGHT}` }),
  )
}

/** Where the line is without a gap: from, and up to but not including. @param {Point[]} points */
function runs(points) {
  /** @type {[number, number][]} */
  const found = []
  points.forEach(({ value }, at) => {
    if (value === null) return
    const last = found.at(-1)
    if (last && last[1] === at) last[1] = at + 1
    else found.push([at, at + 1])
  })
  return found
}

/** A round number that is not below the highest value. @param {number} highest */
export function roundUp(highest) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(highest, 1)))
  return /** @type {number} */ ([1, 2, 5, 10].find(factor => factor * unit >= highest)) * unit
}
