// The first page: what is wrong, the nodes, and how much goes on.

import { h } from '../web/dom.js'
import { number, prose, span, time } from '../web/words.js'
import { drain, giveLead } from './actions.js'
import { condition, isMissing, label, leaderOf, machine } from './cluster.js'
import { findings } from './findings.js'
import { gamesCard } from './games.js'
import { button, meter, state, table } from './parts.js'
import { past, start } from './past.js'
import { plot, points, roundUp } from './plot.js'
import { app, mayAct } from './state.js'
import { topology } from './topology.js'

/** @typedef {import('./types.js').Overview} Overview */
/** @typedef {import('./types.js').ClusterNode} ClusterNode */

const LATEST = 5
const MIB = 2 ** 20
const GIB = 2 ** 30

/** What is wrong now. @param {Overview} overview */
export const troubles = overview =>
  findings(overview, { answerMs: 0, syncMs: 0, ...past.samples.at(-1), events: past.events, node: app.me?.node ?? 0 })

export async function now() {
  return () => {
    const overview = app.overview
    if (!overview) return null
    return [
      !app.lost && verdict(overview),
      cluster(overview),
      numbers(overview),
      gamesCard(overview.games),
      h('div', { class: 'pair' }, services(overview), latest()),
    ]
  }
}

/** @param {Overview} overview */
function verdict(overview) {
  const found = troubles(overview)
  const bad = found.filter(({ tone }) => tone !== 'note')
  const notes = found.filter(({ tone }) => tone === 'note')
  return h(
    'section',
    { class: 'verdict', 'aria-label': 'Problems', 'aria-live': 'polite' },
    bad.length === 0 &&
      h(
        'div',
        { class: 'well', key: 'well' },
        h('h1', null, 'No problems found'),
        h(
          'p',
          { class: 'soft' },
          overview.nodes.length === 1
            ? 'Running as a single node.'
            : `${number(overview.nodes.length)} nodes; node ${overview.leader} is the leader.`,
        ),
      ),
    bad.map(({ tone, what, means, steps, reasons }) =>
      h(
        'article',
        { class: `finding card ${tone}`, key: what.replace(/(?<!^Node \d*)\d/g, '') },
        h('div', null, h('h1', null, what), h('p', null, prose(means))),
        steps.length > 0 &&
          h(
            'ul',
            null,
            steps.map(step => h('li', null, prose(step))),
          ),
        reasons &&
          reasons.length > 0 &&
          h(
            'ul',
            { class: 'reasons' },
            reasons.map(reason => h('li', null, reason)),
          ),
      ),
    ),
    notes.map(({ what, means }) => h('p', { class: 'note', key: what.replace(/\d+/g, '') }, h('b', null, what, '. '), prose(means))),
  )
}

/** @param {Overview} overview */
function cluster(overview) {
  const { term, committed, level } = overview
  const leader = leaderOf(overview)
  return h(
    'section',
    { class: 'card cluster', key: 'cluster' },
    topology(overview),
    h(
      'div',
      null,
      table(
        'Nodes',
        [
          ...nodeColumns(overview),
          ...(mayAct() ? [{ name: '', kind: 'end', cell: /** @param {ClusterNode} node */ node => acts(node, overview) }] : []),
        ],
        overview.nodes,
        ({ node }) => node,
      ),
      h(
        'p',
        { class: 'soft small' },
        leader === null ? 'No leader' : `Node ${leader} is the leader in term ${term}`,
        ` · ${number(committed)} entries committed · feature level ${level} · page served by node ${app.me?.node}`,
      ),
    ),
  )
}

/** @param {Overview} overview @returns {{name: string, kind?: string, cell: (node: ClusterNode) => import('../web/dom.js').Child}[]} */
function nodeColumns(overview) {
  /** @param {number | null} value @param {(value: number) => import('../web/dom.js').Child} show */
  const known = (value, show) => (value === null ? h('span', { class: 'soft' }, '–') : show(value))
  return [
    { name: 'Node', kind: 'first', cell: node => [h('b', null, label(node)), h('span', { class: 'soft under' }, machine(node))] },
    {
      name: 'State',
      kind: 'bare',
      cell: node => {
        const { tone, word } = condition(node, overview)
        return [state(tone, word), node.role === 'learner' && h('span', { class: 'soft under' }, 'learner')]
      },
    },
    {
      name: 'Lag',
      kind: 'number',
      cell: node =>
        known(node.behind, behind => [
          behind === 0 ? 'none' : number(behind),
          node.heardMs !== null &&
            ![leaderOf(overview), overview.seenBy].includes(node.node) &&
            h('span', { class: 'soft under' }, `last seen ${span(node.heardMs)} ago`),
        ]),
    },
    {
      name: 'Load',
      kind: 'number',
      cell: node => known(node.load, load => [`${number(load)} %`, meter(load / 100, load >= 80 ? 'warn' : '')]),
    },
    {
      name: 'Connections',
      kind: 'number',
      cell: node =>
        known(node.connections, open => [
          number(open),
          node.connectionsMax && meter(open / node.connectionsMax, open >= 0.9 * node.connectionsMax ? 'warn' : ''),
        ]),
    },
    {
      name: 'Free disk',
      kind: 'number',
      cell: ({ disk }) =>
        known(disk?.freeBytes ?? null, free => (free < 10 * GIB ? `${number(free / MIB)} MiB` : `${number(free / GIB)} GiB`)),
    },
    { name: 'Battles', kind: 'number', cell: node => number(node.homeRooms) },
  ]
}

/** @param {ClusterNode} node @param {Overview} overview */
function acts(node, overview) {
  if (isMissing(node, overview) || node.state !== 'live') return null
  const mayLead = node.role === 'voter' && leaderOf(overview) !== null
  return h(
    'span',
    { class: 'acts' },
    mayLead && button('Make leader…', () => giveLead(node), 'quiet'),
    button('Drain…', () => drain(node), 'quiet'),
  )
}

/** @param {Overview} overview */
function numbers({ players, rooms, queue, at }) {
  const to = Date.parse(at)
  const range = { from: start(to, 1), to, everyMs: past.everyMs }
  const answered = past.samples.at(-1)?.answerMs
  /** Where it leads, the number, what it counts, more of it, its line, and the least height of its plot. */
  /** @type {[string, string, string, string, (sample: import('./types.js').Sample) => number, number][]} */
  const tiles = [
    [
      '#/players',
      number(players.connected),
      players.connected === 1 ? 'player online' : 'players online',
      players.disconnected ? `${number(players.disconnected)} more may reconnect` : '',
      sample => sample.players,
      10,
    ],
    [
      '#/rooms',
      number(rooms.active),
      rooms.active === 1 ? 'battle' : 'battles',
      rooms.waiting ? `${number(rooms.waiting)} about to start` : '',
      sample => sample.rooms,
      5,
    ],
    [
      '#/queue',
      number(queue.size),
      'in the queue',
      queue.size ? `${span(queue.averageWaitMs)} average wait` : '',
      sample => sample.queue,
      10,
    ],
    ['#/history', answered ? span(answered) : '–', 'response time', '', sample => sample.answerMs, 50],
  ]
  return h(
    'section',
    { class: 'tiles', key: 'numbers', 'aria-label': 'Activity' },
    tiles.map(([href, value, what, more, of, least]) => {
      const line = points(past.samples, of, range)
      const highest = Math.max(...line.map(point => point.value ?? 0))
      return h(
        'a',
        { class: 'tile card', href },
        h('p', null, h('b', null, value), ' ', what, h('span', { class: 'soft under' }, more)),
        plot(line, { top: roundUp(Math.max(highest, least)), words: `peak in the last hour: ${number(highest)}` }),
      )
    }),
  )
}

const TONES = { off: 'off', up: 'good', away: 'warn', refuses: 'warn' }

/** @param {Overview} overview */
const services = ({ services }) =>
  h(
    'section',
    { class: 'card', key: 'services' },
    h('h2', null, 'External services'),
    h(
      'dl',
      null,
      services.map(({ name, state: is, text }) =>
        h('div', { key: name }, h('dt', null, state(TONES[is], name)), h('dd', { class: 'soft' }, text)),
      ),
    ),
  )

const latest = () =>
  h(
    'section',
    { class: 'card', key: 'latest' },
    h('h2', null, 'Recent events'),
    past.events.length === 0 ? h('p', { class: 'soft' }, 'No events since this node started.') : happenings(past.events.slice(-LATEST)),
    past.events.length > LATEST && h('a', { href: '#/history' }, 'All events of the last 24 hours'),
  )

/** The newest first. @param {import('./types.js').Happening[]} events */
export const happenings = events =>
  h(
    'ol',
    { class: 'happenings' },
    [...events]
      .reverse()
      .map(({ at, kind, isBad, text }) =>
        h('li', { class: isBad ? 'bad' : kind }, time(at), ' ', h('span', null, kind === 'warning' ? prose(text) : text)),
      ),
  )
