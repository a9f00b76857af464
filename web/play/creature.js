// Pictures of creatures, drawn from their ids: the element gives the colour and what grows on them, the rest of the
// id their shape. The same id always looks the same.

/** @import { Element as Kind } from '../web/client/protocol.js' */

/** Colours, as angles of the colour wheel. @type {Record<Kind, number>} */
export const HUES = {
  Normal: 32,
  Grass: 121,
  Water: 207,
  Fire: 16,
  Wind: 165,
  Bug: 75,
  Flying: 221,
  Electric: 47,
  Ground: 24,
  Ice: 191,
  Psychic: 326,
  Fighting: 5,
  Trait: 289,
  Light: 41,
  Mystery: 267,
  Shadow: 254,
  Dragon: 235,
  Desert: 35,
  Ancient: 21,
  Divine: 44,
  Miracle: 306,
  Holy: 51,
  ElfKing: 148,
}

/** @typedef {[tag: string, look: string, attributes: Record<string, string | number>]} Shape */
/** @typedef {{ x: number, top: number, width: number, height: number }} Body */

const GROUND = 182

/**
 * A picture of this creature, looking to the right.
 * @param {string} id Its species.
 * @param {Kind} element
 */
export function creature(id, element) {
  const next = numbers(id)
  /** @param {number} from @param {number} to */
  const between = (from, to) => from + next() * (to - from)
  const width = between(44, 58)
  const height = between(92, 118)
  const body = { x: 100, top: GROUND - 6 - height, width, height }
  const shoulders = between(0.55, 0.95)
  const [behind, before] = (GROWTHS[element] ?? crown)(body)
  return drawing('creature', HUES[element] ?? HUES.Normal, [
    ['ellipse', 'shade', { cx: 100, cy: GROUND, rx: width * 1.15, ry: 8 }],
    ...behind,
    ...limbs(body, between(0.2, 0.42)),
    ['path', 'skin', { d: blob(body, shoulders) }],
    ['ellipse', 'belly', { cx: 106, cy: GROUND - height * 0.26, rx: width * 0.6, ry: height * 0.2 }],
    ...pattern(body, Math.floor(next() * 4)),
    ...face(body, between(15, 19), between(6.5, 9), Math.floor(next() * 3)),
    ...before,
  ])
}

/**
 * @param {string} look
 * @param {number} hue
 * @param {Shape[]} shapes
 */
function drawing(look, hue, shapes) {
  const svg = draw(['svg', look, { viewBox: '0 0 200 200', 'aria-hidden': 'true' }])
  svg.style.setProperty('--hue', String(hue))
  svg.append(...shapes.map(draw))
  return svg
}

/** @param {Shape} shape */
function draw([tag, look, attributes]) {
  const element = /** @type {SVGElement} */ (document.createElementNS('http://www.w3.org/2000/svg', tag))
  element.setAttribute('class', look)
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value))
  return element
}

/** Numbers from 0 to 1 that follow from a text. @param {string} text */
function numbers(text) {
  let seed = 2_166_136_261
  for (const letter of text) seed = Math.imul(seed ^ letter.charCodeAt(0), 16_777_619)
  return () => {
    seed = Math.imul(seed ^ (seed >>> 15), 2_246_822_519) + 1
    return ((seed ^ (seed >>> 13)) >>> 0) / 2 ** 32
  }
}

/** A soft shape that stands on the ground. @param {Body} body @param {number} shoulders */
function blob({ x, top, width: w, height: h }, shoulders) {
  const foot = top + h
  return `M${x} ${top} C${x + w * shoulders} ${top} ${x + w} ${foot - h * 0.6} ${x + w} ${foot - h * 0.32}
    C${x + w} ${foot - h * 0.06} ${x + w * 0.6} ${foot} ${x} ${foot}
    C${x - w * 0.6} ${foot} ${x - w} ${foot - h * 0.06} ${x - w} ${foot - h * 0.32}
    C${x - w} ${foot - h * 0.6} ${x - w * shoulders} ${top} ${x} ${top}Z`
}

/** @param {Body} body @param {number} reach @returns {Shape[]} */
function limbs({ x, width, height }, reach) {
  const hand = GROUND - height * (0.25 + reach)
  return [
    ['ellipse', 'deep', { cx: x - width * 0.45, cy: GROUND - 5, rx: 15, ry: 8 }],
    ['ellipse', 'deep', { cx: x + width * 0.55, cy: GROUND - 5, rx: 15, ry: 8 }],
    ['ellipse', 'deep', { cx: x - width + 2, cy: hand, rx: 8, ry: 14, transform: `rotate(24 ${x - width} ${hand})` }],
    ['ellipse', 'deep', { cx: x + width, cy: hand, rx: 8, ry: 14, transform: `rotate(-30 ${x + width} ${hand})` }],
  ]
}

/** @param {Body} body @param {number} apart @param {number} size @param {number} mood @returns {Shape[]} */
function face({ x, top, height }, apart, size, mood) {
  const y = top + height * 0.4
  const middle = x + 9
  const mouth = y + size + 7
  const mouths = [`M${middle - 6} ${mouth} q6 6 12 0`, `M${middle - 7} ${mouth} q3.5 5 7 0 q3.5 5 7 0`, `M${middle - 5} ${mouth + 2} h10`]
  return [
    ...[-1, 1].flatMap(
      side =>
        /** @type {Shape[]} */ ([
          ['ellipse', 'eye', { cx: middle + side * apart, cy: y, rx: size * 0.82, ry: size }],
          ['circle', 'spark', { cx: middle + side * apart + 2.2, cy: y - size * 0.4, r: size * 0.3 }],
          ['ellipse', 'cheek', { cx: middle + side * (apart + size + 3), cy: mouth - 2, rx: 5.5, ry: 3.5 }],
        ]),
    ),
    ['path', 'line', { d: mouths[mood] }],
  ]
}

/** @param {Body} body @param {number} kind @returns {Shape[]} */
function pattern({ x, width, height }, kind) {
  const back = x - width * 0.72
  const y = GROUND - height * 0.42
  if (kind === 0) return [0, 1, 2].map(at => ['circle', 'mark', { cx: back + at * 5, cy: y - at * 13, r: 5 - at }])
  if (kind === 1) return [0, 1].map(at => ['path', 'stripe', { d: `M${x - width * 0.97} ${y + at * 14} q14 2 17 -6` }])
  return []
}

/** A flame, leaf or drop that points up from (x, y). @param {number} x @param {number} y @param {number} w @param {number} h */
const leaf = (x, y, w, h, lean = 0) => `M${x} ${y} C${x - w} ${y - h * 0.3} ${x - w * 0.5} ${y - h * 0.7} ${x + lean} ${y - h}
  C${x + w * 0.6} ${y - h * 0.7} ${x + w} ${y - h * 0.3} ${x} ${y}Z`

/** @param {Body} body @returns {[Shape[], Shape[]]} */
function crown({ x, top }) {
  return [[['path', 'glow', { d: `M${x - 22} ${top + 12} l-4 -26 14 12 12 -18 12 18 14 -12 -4 26Z` }]], []]
}

/**
 * What grows on creatures of an element, behind and before them.
 * @type {Partial<Record<Kind, (body: Body) => [Shape[], Shape[]]>>}
 */
const GROWTHS = {
  Fire: ({ x, top, width }) => [
    [
      ['path', 'glow', { d: leaf(x - width - 4, GROUND - 14, 20, 62, -8) }],
      ['path', 'core', { d: leaf(x - width - 4, GROUND - 18, 10, 34, -4) }],
      ['path', 'glow', { d: leaf(x, top + 12, 17, 46, 8) }],
    ],
    [['path', 'core', { d: leaf(x + 1, top + 14, 9, 25, 4) }]],
  ],
  Water: ({ x, top, width }) => [
    [
      ['path', 'deep', { d: `M${x - width + 8} ${GROUND - 30} q-34 -4 -34 -34 q18 10 22 2 q12 8 16 22Z` }],
      ['path', 'glow', { d: `M${x - 24} ${top + 22} q-6 -30 20 -34 q30 0 26 34Z` }],
    ],
    [],
  ],
  Grass: ({ x, top }) => [
    [
      ['path', 'glow', { d: leaf(x, top + 8, 15, 46, -26) }],
      ['path', 'deep', { d: leaf(x, top + 8, 15, 42, 28) }],
    ],
    [['circle', 'core', { cx: x, cy: top + 3, r: 6 }]],
  ],
  Electric: ({ x, top, width }) => [
    [
      ['path', 'glow', { d: `M${x - width + 4} ${GROUND - 22} l-22 -8 8 -10 -20 -8 12 -16 4 12 18 4 -6 10 14 6Z` }],
      ['path', 'glow', { d: `M${x - 26} ${top + 26} l-12 -34 14 6 -2 -22 22 40Z M${x + 26} ${top + 26} l12 -34 -14 6 2 -22 -22 40Z` }],
    ],
    [],
  ],
  Ground: ({ x, top, width }) => [
    [
      ['path', 'deep', { d: `M${x - width - 12} ${GROUND - 22} l-4 -34 16 -28 26 -14 20 10 v66Z` }],
      ['path', 'glow', { d: `M${x - width + 4} ${top + 22} l14 -24 18 6 -6 22Z` }],
    ],
    [['path', 'deep', { d: `M${x - 18} ${top + 10} l8 -16 16 -2 12 14 -10 8Z` }]],
  ],
  Ice: ({ x, top, width }) => [
    [
      [
        'path',
        'glow',
        { d: `M${x - width + 8} ${GROUND - 30} l-26 -20 6 -16 24 14Z M${x - width + 6} ${GROUND - 52} l-16 -26 12 -8 14 22Z` },
      ],
      ['path', 'glow', { d: `M${x - 24} ${top + 18} l-4 -30 14 -8 6 34Z M${x + 24} ${top + 18} l4 -30 -14 -8 -6 34Z` }],
      ['path', 'core', { d: `M${x - 9} ${top + 12} l0 -34 9 -12 9 12 0 34Z` }],
    ],
    [],
  ],
  Wind: ({ x, top, width }) => [
    [
      ['path', 'curl', { d: `M${x - width + 6} ${GROUND - 26} c-30 4 -40 -26 -20 -32 c14 -3 18 14 6 16` }],
      ['path', 'curl', { d: `M${x - 2} ${top + 10} c-6 -34 34 -42 36 -18 c0 14 -18 12 -15 1` }],
    ],
    [],
  ],
  Flying: ({ x, top, width, height }) => [
    [
      [
        'path',
        'glow',
        { d: `M${x - width + 14} ${top + height * 0.5} q-30 -44 -56 -36 q2 16 12 20 q-10 2 -10 8 q8 12 20 10 q-6 6 -2 12 q18 8 36 -2Z` },
      ],
      [
        'path',
        'glow',
        { d: `M${x + width - 14} ${top + height * 0.5} q30 -44 52 -32 q-2 14 -10 18 q8 4 6 10 q-8 10 -18 8 q4 6 0 12 q-16 4 -30 -4Z` },
      ],
      ['path', 'deep', { d: `${leaf(x, top + 10, 9, 30, -14)} ${leaf(x + 4, top + 10, 8, 24, 10)}` }],
    ],
    [],
  ],
  Psychic: ({ x, top, width }) => [
    [
      ['path', 'deep', { d: `M${x - 30} ${top + 30} q-26 -18 -22 -44 q26 4 40 24Z M${x + 30} ${top + 30} q26 -18 22 -44 q-26 4 -40 24Z` }],
      ['circle', 'glow', { cx: x - width - 20, cy: top + 44, r: 6 }],
      ['circle', 'glow', { cx: x + width + 20, cy: top + 34, r: 5 }],
    ],
    [['path', 'core', { d: `M${x + 9} ${top + 8} l8 10 -8 10 -8 -10Z` }]],
  ],
  Fighting: ({ x, top, width, height }) => [
    [
      ['path', 'deep', { d: `M${x - 32} ${top + 26} a13 13 0 1 1 20 -16Z M${x + 32} ${top + 26} a13 13 0 1 0 -20 -16Z` }],
      ['path', 'glow', { d: `M${x - width * 0.8} ${top + 28} l-30 -8 6 13 -12 8 34 2Z` }],
    ],
    [['path', 'band', { d: `M${x - width * 0.78} ${top + height * 0.24} q${width * 0.8} 12 ${width * 1.56} -1` }]],
  ],
  Light: ({ x, top }) => [
    [
      [
        'path',
        'ray',
        {
          d: [-64, -38, -13, 13, 38, 64]
            .map(angle => {
              const [sin, cos] = [Math.sin((angle * Math.PI) / 180), Math.cos((angle * Math.PI) / 180)]
              return `M${x + sin * 44} ${top + 34 - cos * 44} L${x + sin * 62} ${top + 34 - cos * 62}`
            })
            .join(''),
        },
      ],
      ['circle', 'halo', { cx: x, cy: top + 34, r: 50 }],
    ],
    [],
  ],
  Shadow: ({ x, top, width }) => [
    [
      ['path', 'deep', { d: `M${x - 34} ${top + 34} q-12 -30 2 -50 q6 20 28 26Z M${x + 34} ${top + 34} q12 -30 -2 -50 q-6 20 -28 26Z` }],
      ['path', 'deep', { d: `M${x - width + 8} ${GROUND - 16} q-44 -2 -36 -48 q8 24 40 22Z` }],
    ],
    [['path', 'core', { d: `M${x + 6} ${top + 10} a9 9 0 1 0 10 10 a8 8 0 0 1 -10 -10Z` }]],
  ],
  Dragon: ({ x, top, width, height }) => [
    [
      ['path', 'deep', { d: `M${x - width + 10} ${GROUND - 8} q-40 4 -46 -30 l-8 2 10 -16 14 12 -7 3 q8 14 36 6Z` }],
      ['path', 'glow', { d: `M${x - width + 10} ${top + height * 0.5} q-26 -34 -50 -30 q10 10 6 20 q12 0 12 12 q14 -4 32 6Z` }],
      ['path', 'glow', { d: `M${x - 26} ${top + 18} q-14 -18 -4 -36 q4 16 20 24Z M${x + 26} ${top + 18} q14 -18 4 -36 q-4 16 -20 24Z` }],
    ],
    [],
  ],
  Normal: ({ x, top, width }) => [
    [
      ['circle', 'deep', { cx: x - 32, cy: top + 12, r: 16 }],
      ['circle', 'deep', { cx: x + 32, cy: top + 12, r: 16 }],
      ['circle', 'belly', { cx: x - 32, cy: top + 12, r: 8 }],
      ['circle', 'belly', { cx: x + 32, cy: top + 12, r: 8 }],
      ['circle', 'belly', { cx: x - width - 4, cy: GROUND - 24, r: 13 }],
    ],
    [],
  ],
  Bug: ({ x, top, width, height }) => [
    [
      ['path', 'feeler', { d: `M${x - 8} ${top + 10} q-4 -30 -22 -30 M${x + 10} ${top + 10} q6 -30 24 -28` }],
      ['circle', 'glow', { cx: x - 31, cy: top - 20, r: 6 }],
      ['circle', 'glow', { cx: x + 35, cy: top - 18, r: 6 }],
      ['ellipse', 'deep', { cx: x - width * 0.5, cy: top + height * 0.6, rx: width * 0.72, ry: height * 0.38 }],
    ],
    [],
  ],
  Desert: ({ x, top, width }) => [
    [
      ['path', 'deep', { d: `M${x - 12} ${top + 22} q-36 -20 -36 -52 q28 2 42 38Z M${x + 12} ${top + 22} q36 -20 36 -52 q-28 2 -42 38Z` }],
      ['path', 'belly', { d: `M${x - 16} ${top + 16} q-24 -16 -25 -37 q17 4 29 29Z M${x + 16} ${top + 16} q24 -16 25 -37 q-17 4 -29 29Z` }],
      ['path', 'deep', { d: `M${x - width + 8} ${GROUND - 12} q-40 4 -38 -34 q14 14 38 10Z` }],
    ],
    [],
  ],
}
