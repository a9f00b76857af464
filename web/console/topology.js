// The nodes on a ring, each always at its place: who leads, who is reached, and how busy each one is.

import { svg } from '../web/dom.js'
import { condition, label, leaderOf } from './cluster.js'

/** Of the ring on which they stand. */
const RADIUS = 82

/** @param {import('./types.js').Overview} overview */
export function topology(overview) {
  const { nodes } = overview
  const leader = leaderOf(overview)
  const radius = Math.max(3, Math.min(26, 0.75 * RADIUS * Math.sin(Math.PI / Math.max(nodes.length, 2)) - 5))
  const isRoomy = radius > 9
  const ring = nodes.length === 1 ? 0 : RADIUS
  const places = new Map(
    nodes.map(({ node }, at) => {
      // Two stand side by side, more begin at the top.
      const angle = 2 * Math.PI * (at / nodes.length) - (nodes.length === 2 ? Math.PI : Math.PI / 2)
      return [node, { x: ring * Math.cos(angle), y: ring * Math.sin(angle) }]
    }),
  )
  const margin = radius + 8
  const heights = [...places.values()].map(({ y }) => y)
  const top = Math.min(...heights) - margin
  const height = Math.max(...heights) + margin - top
  const lead = leader === null ? undefined : places.get(leader)
  const words = nodes.map(node => `${label(node)}: ${condition(node, overview).word}`).join(', ')
  return svg(
    'svg',
    {
      class: 'topology',
      viewBox: `${-RADIUS - margin} ${top.toFixed(1)} ${2 * (RADIUS + margin)} ${height.toFixed(1)}`,
      role: 'img',
      'aria-label': words,
    },
    lead &&
      nodes.map(node => {
        const place = places.get(node.node)
        if (!place || node.node === leader) return null
        return svg('line', {
          key: `to ${node.node}`,
          class: `way ${condition(node, overview).tone}`,
          x1: lead.x,
          y1: lead.y,
          x2: place.x,
          y2: place.y,
        })
      }),
    nodes.map(node => {
      const { x, y } = places.get(node.node) ?? { x: 0, y: 0 }
      const { tone } = condition(node, overview)
      const isLeader = node.node === leader
      return svg(
        'g',
        { key: node.node, class: `node ${tone}${isLeader ? ' leads' : ''}`, transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` },
        svg('circle', { class: 'ground', r: radius + 7 }),
        svg('circle', { class: 'body', r: radius }),
        isRoomy &&
          node.load !== null &&
          tone !== 'bad' && [
            svg('circle', { class: 'track', r: radius + 4 }),
            svg('circle', {
              class: 'load',
              r: radius + 4,
              pathLength: 100,
              'stroke-dasharray': `${Math.min(node.load, 100).toFixed(1)} 100`,
              transform: 'rotate(-90)',
            }),
          ],
        isRoomy && svg('text', { 'font-size': radius * 0.85, dy: '.35em' }, node.node),
      )
    }),
  )
}
