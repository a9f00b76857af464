// What is wrong, what players notice of it, and what to do: the first thing that the page says.

import { count, list, number, span } from '../web/words.js'
import { condition, isMissing, label, leaderOf, machine, majority } from './cluster.js'

/** @typedef {import('./types.js').Overview} Overview */
/** @typedef {import('./types.js').Happening} Happening */
/** The node that serves the page, and what it has seen. @typedef {{node: number, events: Happening[], answerMs: number, syncMs: number}} Serving */
/**
 * `bad` needs somebody now, `warn` soon, a `note` only explains what shows.
 * @typedef {{tone: 'bad' | 'warn' | 'note', what: string, means: string, steps: string[], reasons?: string[]}} Finding
 */

const OFTEN = { elections: 4, withinMs: 15 * 60_000 }
const LONG_WAIT_MS = 60_000
const SLOW_ANSWER_MS = 1_000

/**
 * The worst first.
 * @param {Overview} overview
 * @param {Serving} serving
 * @returns {Finding[]}
 */
export function findings(overview, serving) {
  const found = [
    ...waiting(overview, serving.node),
    ...missing(overview),
    ...overview.warnings.map(it => warning(it, overview)),
    ...nodes(overview),
    ...upgrade(overview),
    ...openGuests(overview),
    ...overview.services.flatMap(service),
    ...players(overview, serving),
    ...elections(overview, serving.events),
    ...changes(overview),
  ]
  const order = ['bad', 'warn', 'note']
  return found.sort((a, b) => order.indexOf(a.tone) - order.indexOf(b.tone))
}

/** @param {Overview} overview @param {number} serves @returns {Finding[]} */
function waiting(overview, serves) {
  const reasons = overview.waitsFor
  const { voters, here, needed, spare } = majority(overview)
  const missing = overview.nodes.filter(node => isMissing(node, overview))
  if (spare < 0) {
    return [
      {
        tone: 'bad',
        what: 'The cluster has lost quorum',
        means: `${here} of ${voters} voters ${here === 1 ? 'is' : 'are'} reachable; a quorum needs ${needed}. Battles are paused and players cannot connect. The pause does not cost players clock time or battles.`,
        steps: [
          `Start ${list(missing.map(label))} on ${places(missing)}. If a process exits immediately, read its last log line for the cause.`,
          'Do not run `serverv2 cluster recover` unless a majority of the voters is permanently lost. In that case, run it on one surviving node (docs/backup.md).',
        ],
        reasons,
      },
    ]
  }
  if (overview.leader === null) {
    const steps = [
      'Wait a few seconds: the nodes elect a leader automatically.',
      'If there is still no leader, check for packet loss between the nodes.',
    ]
    return [{ tone: 'bad', what: 'The cluster has no leader', means: 'Battles are paused and players cannot connect.', steps, reasons }]
  }
  if (reasons.length === 0) return []
  return [
    {
      tone: 'warn',
      what: `Node ${serves} is not ready`,
      means: `It does not accept players yet. ${whoServes(overview)}`,
      steps: ['Wait a few seconds. If the node is still not ready, read the reasons below.'],
      reasons,
    },
  ]
}

/** @param {Overview} overview @returns {Finding[]} */
function missing(overview) {
  const missing = overview.nodes.filter(node => isMissing(node, overview))
  const { voters, here, spare } = majority(overview)
  if (missing.length === 0 || spare < 0) return []
  const isAtRisk = spare === 0 && missing.some(node => node.role !== 'learner')
  return [
    {
      tone: 'bad',
      what: `${subject(missing)} unreachable`,
      means: isAtRisk
        ? `${whoServes(overview)} Only ${here} of ${voters} voters are reachable: if one more fails, the cluster loses quorum and all battles pause.`
        : whoServes(overview),
      steps: [
        `Start ${list(missing.map(label))} on ${places(missing)}. If a process exits immediately, read its last log line for the cause.`,
        ...(isAtRisk
          ? [`Do not restart or drain any other node until ${list(missing.map(label))} ${missing.length === 1 ? 'is' : 'are'} back.`]
          : []),
        'If an unreachable node has lost its disk, add a node with a new ID, then remove the failed node (docs/cluster.md).',
      ],
    },
  ]
}

/** What is known of the nodes that take players. @param {Overview} overview */
function whoServes(overview) {
  const serving = overview.nodes.filter(node => !isMissing(node, overview) && node.health === 'healthy')
  if (serving.length === 0) return 'No node is known to take players.'
  const where = list(serving.map(label))
  if (overview.warnings.some(it => it.isUrgent && it.others.length > 0)) {
    return `Players may be unable to connect: only ${where} can take them, with settings that may be wrong.`
  }
  if (overview.services.some(it => it.name === 'database' && it.state === 'away')) return `Battles continue on ${where}.`
  return `Players continue on ${where}.`
}

/** @param {Overview['warnings'][number]} warning @param {Overview} overview @returns {Finding} */
function warning({ node, others, state, isUrgent, details, steps }, overview) {
  const named = overview.nodes.filter(it => it.node === node || others.includes(it.node))
  return { tone: isUrgent ? 'bad' : 'warn', what: `${subject(named)} ${state}`, means: details, steps }
}

/** `Node 1 is`, `Node 1 and node 2 are`. @param {import('./types.js').ClusterNode[]} nodes */
const subject = nodes => `${list(nodes.map(label)).replace(/^n/, 'N')} ${nodes.length === 1 ? 'is' : 'are'}`

/** @param {import('./types.js').ClusterNode[]} nodes */
const places = nodes => list([...new Set(nodes.map(machine))])

/** @param {Overview} overview @returns {Finding[]} */
function nodes(overview) {
  return overview.nodes.flatMap(node => {
    const nodeIs = subject([node])
    const { word } = condition(node, overview)
    /** @type {Finding[]} */
    const found = []
    if (word === 'unhealthy') {
      found.push({
        tone: 'bad',
        what: `${nodeIs} unhealthy`,
        means: `It is running but cannot serve players. ${whoServes(overview)}`,
        steps: [
          `Run \`serverv2 cluster status\` on ${machine(node)} to see the cause.`,
          `Then restart ${label(node)}. A restart loses no data.`,
        ],
      })
    }
    if (word === 'behind') {
      found.push({
        tone: 'warn',
        what: `${nodeIs} ${count(node.behind ?? 0, 'Raft log entry', 'Raft log entries')} behind`,
        means: 'Its players see stale state.',
        steps: ['If it has just rejoined, wait: it catches up automatically.', 'Otherwise, check its disk, CPU and network.'],
      })
    }
    if (node.connections !== null && node.connectionsMax && node.connections >= 0.9 * node.connectionsMax) {
      found.push({
        tone: 'warn',
        what: `${nodeIs} near its connection limit`,
        means: `It has ${number(node.connections)} of ${number(node.connectionsMax)} connections open. At the limit it refuses new connections.`,
        steps: ['Add a node, or raise `CONNECTIONS_MAX`.'],
      })
    }
    if ((node.load ?? 0) >= 80) {
      found.push({
        tone: 'warn',
        what: `${nodeIs} at ${number(node.load ?? 0)} % of its capacity`,
        means: 'Running battles continue. New ones go to other nodes, and wait if all are this busy.',
        steps: ['If all nodes are this busy, add a node.', 'Otherwise check its CPU limit, and other processes on its host.'],
      })
    }
    return found
  })
}

const SERVICES = { redis: 'Redis', mirror: 'The Redis mirror', database: 'The database' }

/** @param {import('./types.js').Service} service @returns {Finding[]} */
function service({ name, state }) {
  if (state === 'off' || state === 'up') return []
  const isUnreachable = state === 'away'
  return [
    {
      tone: name === 'database' ? 'bad' : 'warn',
      what: `${SERVICES[name]} ${isUnreachable ? 'is unreachable' : 'is rejecting writes'}`,
      means:
        name === 'database'
          ? 'Players cannot log in or register. Battles continue.'
          : 'Other services read stale data. Players are not affected.',
      steps: [
        isUnreachable
          ? 'Check that it is running and that the nodes can reach it. They reconnect automatically.'
          : 'Check whether it is out of memory or disk space, or has become a read-only replica.',
      ],
    },
  ]
}

/** @param {Overview} overview @param {Serving} serving @returns {Finding[]} */
function players(overview, { node, answerMs, syncMs }) {
  /** @type {Finding[]} */
  const found = []
  const { queue } = overview
  if (leaderOf(overview) === null) return found
  if (queue.size > 1 && queue.averageWaitMs > LONG_WAIT_MS) {
    found.push({
      tone: 'warn',
      what: `${number(queue.size)} queued players are not being matched`,
      means: `The average wait is ${span(queue.averageWaitMs)}.`,
      steps: ['Open the Queue page to see the reason for each player.'],
    })
  }
  if (answerMs > SLOW_ANSWER_MS) {
    found.push({
      tone: 'warn',
      what: 'Responses are slow',
      means: `Players wait ${span(answerMs)} for each turn.`,
      steps: [
        syncMs > answerMs / 2
          ? `Check what else is using the disk of node ${node} (\`iostat -x 1\`): a disk sync takes ${span(syncMs)}.`
          : 'Check every node for a slow disk (`iostat -x 1`) or a slow network. Each turn waits for a majority of the voters.',
      ],
    })
  }
  return found
}

/** @param {Overview} overview @param {Happening[]} events @returns {Finding[]} */
function elections({ at }, events) {
  const from = Date.parse(at) - OFTEN.withinMs
  const lately = events.filter(event => event.kind === 'election' && Date.parse(event.at) > from)
  if (lately.length < OFTEN.elections) return []
  return [
    {
      tone: 'warn',
      what: `The leader has changed ${lately.length} times in 15 minutes`,
      means: 'No restart explains these elections. Each pauses battles briefly.',
      steps: ['Check for packet loss between the nodes, high CPU load and slow disks.'],
    },
  ]
}

/** What is under way and ends by itself. @param {Overview} overview @returns {Finding[]} */
function changes(overview) {
  const draining = overview.nodes.filter(node => condition(node, overview).word === 'draining')
  /** @type {Finding[]} */
  const found = []
  if (draining.length) {
    found.push({
      tone: 'note',
      what: `${subject(draining)} draining`,
      means: 'Its players move to the other nodes, then its process exits.',
      steps: [],
    })
  }
  if (overview.isJoint) {
    found.push({ tone: 'note', what: 'A membership change is in progress', means: 'It should finish shortly.', steps: [] })
  }
  return found
}

/** An upgrade that has begun and is not complete. @param {Overview} overview @returns {Finding[]} */
function upgrade(overview) {
  const highest = Math.max(...overview.nodes.map(node => node.level))
  if (highest <= overview.level) return []
  const older = overview.nodes.filter(node => node.level < highest)
  return [
    {
      tone: 'warn',
      what: 'The upgrade is not complete',
      means: `The cluster is at feature level ${overview.level}, so the features and protections of level ${highest} are off.`,
      steps: [...(older.length ? [`Upgrade ${list(older.map(label))}.`] : []), 'Run `serverv2 cluster upgrade`.'],
    },
  ]
}

/** @param {Overview} overview @returns {Finding[]} */
function openGuests({ players }) {
  if (!players.openGuests) return []
  return [
    {
      tone: 'note',
      what: `${count(players.openGuests, 'guest has', 'guests have')} only a public id`,
      means: 'Anybody who knows that id can play as such a guest. The number is up to ten minutes old.',
      steps: [],
    },
  ]
}
