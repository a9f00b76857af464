// Draws the results of `capacity` and `pressure` side by side, as an SVG without a background.

import { range } from './figures.mjs'

/**
 * @typedef {{ name: string, points: [number, number][] }} Series
 * @typedef {{ title: string, xLabel: string, yLabel: string, series: Series[], ideal: Series }} Panel
 */

const [WIDTH, HEIGHT] = [420, 270]
const [LEFT, RIGHT, TOP, BOTTOM] = [56, 400, 36, 220]
const [LEGEND_COLUMNS, LEGEND_WIDTH, LEGEND_HEIGHT] = [2, 170, 18]
const LABEL_WIDTH = 20
/** Mid-tones, because a page's theme need not be the one that a media query would see. */
const [GREY, ...COLOURS] = ['#757d87', '#2f81f7', '#d9730d', '#1a9e77', '#c2569f', '#9a8700', '#8b6fe8']
const DASHED = `stroke="${GREY}" stroke-dasharray="4 4"`

/** @param {number} value */
const short = value => Number(value.toFixed(2))

/** @param {number} x @param {number} y @param {string | number} words */
const text = (x, y, words, attributes = '') => `<text x="${x}" y="${y}" ${attributes}>${words}</text>`

/** @param {number[][]} points @param {string} attributes */
const line = (points, attributes) => `<polyline points="${points.join(' ')}" fill="none" ${attributes}/>`

/** Returns up to seven round values, from 0 to at least `most`. @param {number} most */
function ticksUpTo(most) {
  const step = [1, 2, 5, 10].map(it => it * 10 ** Math.floor(Math.log10(most / 6))).find(it => 6 * it >= most)
  return range(Math.ceil(most / step) + 1).map(it => short(it * step))
}

/** @param {Panel} panel @returns {string[]} */
function draw({ title, xLabel, yLabel, series, ideal }) {
  const all = [...series, ideal]
  const xTicks = series[0].points.map(([at]) => at)
  const yTicks = ticksUpTo(Math.max(...all.flatMap(it => it.points.map(([, value]) => value))))
  const x = (/** @type {number} */ at) => short(LEFT + ((RIGHT - LEFT) * at) / Math.max(...xTicks))
  const y = (/** @type {number} */ value) => short(BOTTOM - ((BOTTOM - TOP) * value) / yTicks.at(-1))
  return [
    text((LEFT + RIGHT) / 2, 18, title, 'font-size="15" font-weight="bold"'),
    text((LEFT + RIGHT) / 2, BOTTOM + 36, xLabel),
    text(-(TOP + BOTTOM) / 2, 16, yLabel, 'transform="rotate(-90)"'),
    ...xTicks.filter(it => !xTicks.some(next => next > it && x(next) - x(it) < LABEL_WIDTH)).map(it => text(x(it), BOTTOM + 18, it)),
    ...yTicks.map(it => text(LEFT - 8, short(y(it) + 4), it, 'text-anchor="end"')),
    ...yTicks.map(it => line([[LEFT, y(it)], [RIGHT, y(it)]], `stroke="${GREY}" opacity="0.3"`)),
    ...all.flatMap((it, at) => {
      const colour = COLOURS[at % COLOURS.length]
      const stroke = it === ideal ? DASHED : `stroke="${colour}" stroke-width="2"`
      const points = it.points.map(point => [x(point[0]), y(point[1])]).sort(([a], [b]) => a - b)
      const [left, top] = [LEFT + LEGEND_WIDTH * (at % LEGEND_COLUMNS), HEIGHT + 8 + LEGEND_HEIGHT * Math.floor(at / LEGEND_COLUMNS)]
      return [
        line(points, stroke),
        ...(it === ideal ? [] : points.map(([cx, cy]) => `<circle cx="${cx}" cy="${cy}" r="3" fill="${colour}"/>`)),
        line([[left, top], [left + 20, top]], stroke),
        text(left + 26, top + 4, it.name, 'text-anchor="start"'),
      ]
    }),
  ]
}

/** @param {{ capacity: Series[], pressure: Series[] }} results @returns {string} */
export function plot({ capacity, pressure }) {
  const [sizes, loads] = [capacity, pressure].map(([{ points }]) => points.map(([at]) => at))
  /** @type {Panel[]} */
  const panels = [
    {
      title: 'Capacity against nodes',
      xLabel: 'Nodes',
      yLabel: `Moves/s, relative to ${sizes[0]} ${sizes[0] === 1 ? 'node' : 'nodes'}`,
      series: capacity,
      ideal: { name: 'linear', points: sizes.map(it => [it, it / sizes[0]]) },
    },
    {
      title: 'Moves served against load offered',
      xLabel: 'Load offered, relative to capacity',
      yLabel: 'Moves/s, relative to capacity',
      series: pressure,
      ideal: { name: 'ideal', points: [0, 1, ...loads].map(it => [it, Math.min(it, 1)]) },
    },
  ]
  const width = WIDTH * panels.length
  const height = HEIGHT + LEGEND_HEIGHT * Math.ceil(Math.max(...panels.map(it => it.series.length + 1)) / LEGEND_COLUMNS)
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img"`,
    `  font-family="Helvetica, Arial, sans-serif" font-size="13" text-anchor="middle" fill="${GREY}">`,
    `<title>${panels.map(it => it.title).join('. ')}</title>`,
    ...panels.flatMap((panel, at) => [`<g transform="translate(${WIDTH * at})">`, ...draw(panel), '</g>']),
    '</svg>\n',
  ].join('\n')
}
