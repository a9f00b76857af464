// How the nodes are: one judgement for the figure, the table, the findings and the questions before an action.

/** @typedef {import('./types.js').ClusterNode} ClusterNode */
/** @typedef {import('./types.js').Overview} Overview */
/** @typedef {'good' | 'note' | 'warn' | 'bad'} Tone */

/** A member that the leader has not heard for this long is treated as missing. */
const SILENT_MS = 3_000
/** Entries that a node may lack without anybody noticing. */
const BEHIND = 1_000

/**
 * Whether nobody hears this node. Where the leader can't be asked, nobody knows when it heard the others: then it counts
 * whether they tell the serving node how they are.
 * @param {ClusterNode} node
 * @param {Overview} overview
 */
export function isMissing({ node, state, heardMs, health }, { seenBy }) {
  if (state === 'gone') return true
  return heardMs === null ? health === null && node !== seenBy && state !== 'new' : heardMs > SILENT_MS
}

/**
 * How many voters there are, how many of them are there, and how many more may be lost.
 * @param {Overview} overview
 * @param {number[]} [without] nodes that are about to stop
 */
export function majority(overview, without = []) {
  const voters = overview.nodes.filter(node => node.role !== 'learner')
  const here = voters.filter(node => !isMissing(node, overview) && !without.includes(node.node))
  const needed = Math.floor(voters.length / 2) + 1
  return { voters: voters.length, here: here.length, needed, spare: here.length - needed }
}

/** Who leads. A leader without a majority decides nothing, though it may not know that yet. @param {Overview} overview */
export const leaderOf = overview => (majority(overview).spare < 0 ? null : overview.leader)

/**
 * How a node is, in a word or two.
 * @param {ClusterNode} node
 * @param {Overview} overview
 * @returns {{tone: Tone, word: string}}
 */
export function condition(node, overview) {
  const leader = leaderOf(overview)
  if (isMissing(node, overview)) return { tone: 'bad', word: 'unreachable' }
  if (leader === null) return { tone: 'warn', word: 'waiting' }
  if (node.state === 'draining' || node.health === 'stopping') return { tone: 'note', word: 'draining' }
  if (node.state === 'new') return { tone: 'note', word: 'joining' }
  const warning = overview.warnings.find(it => [it.node, ...it.others].includes(node.node))
  if (warning?.isUrgent) return { tone: 'bad', word: warning.state }
  if (node.health === 'unhealthy') return { tone: 'bad', word: 'unhealthy' }
  if ((node.behind ?? 0) > BEHIND) return { tone: 'warn', word: 'behind' }
  if (warning) return { tone: 'warn', word: warning.state }
  return { tone: 'good', word: node.node === leader ? 'leader' : 'follower' }
}

/** The machine's name without its port. @param {ClusterNode} node */
export const machine = node => node.address.replace(/:\d+$/, '')

/** @param {ClusterNode} node */
export const label = node => (node.name && node.name !== `node-${node.node}` ? `node ${node.node} (${node.name})` : `node ${node.node}`)
