// What this package knows of a server's nodes: a second one for each URL, and those that have failed lately.

import { ignore, pause } from './util.js'

/** Number of URLs about which something is remembered. The oldest is forgotten first. */
const URLS_MAX = 100
/** For this long, a node that has failed is tried last. */
const AVOID_MS = 60_000
/** The waits before the requests of `findSecondNode`. A node names itself while it is the least loaded. */
const SEARCH_WAITS_MS = [0, 200, 1_000, 3_000, 10_000, 30_000]

/** @type {Map<string, string>} */
const seconds = new Map()
/** @type {Map<string, number>} */
const failedAt = new Map()

/** @template Value @param {Map<string, Value>} map @param {string} url @param {Value} value */
function put(map, url, value) {
  map.delete(url)
  map.set(url, value)
  const [oldest] = map.keys()
  if (map.size > URLS_MAX) map.delete(oldest)
}

/** @param {string} url */
export const withoutSlash = url => url.replace(/\/$/, '')

/** Returns these URLs and their second nodes in the order in which to try them, without final slashes. @param {string | string[]} url */
export function nodesOf(url) {
  const given = [url].flat().map(withoutSlash)
  const all = [...new Set([...given, ...given.flatMap(it => seconds.get(it) ?? [])])]
  const since = Date.now() - AVOID_MS
  const lastFailure = (/** @type {string} */ node) => Math.max(failedAt.get(node) ?? since, since)
  return all.sort((one, other) => lastFailure(one) - lastFailure(other))
}

/** Notes whether one of `nodesOf` has served a request. @param {string} node @param {boolean} hasServed */
export function noteOutcome(node, hasServed) {
  if (hasServed) failedAt.delete(node)
  else put(failedAt, node, Date.now())
}

/** Asks a node for another one to fail over to, and resolves to its URL if it names one. @param {string} url */
export async function askForSecondNode(url) {
  const answer = await fetch(`${withoutSlash(url)}/api/v1/cluster/assign`)
    .then(it => it.json())
    .catch(ignore)
  if (!answer?.data) return undefined
  const { host, port } = answer.data
  const local = /^(localhost|127\..*|\[::1\])$/
  const [here, there] = [new URL(url), `${new URL(url).protocol}//${host}:${port}`]
  // A node that has no configured name calls itself `localhost`.
  const isHere = local.test(host) && local.test(here.hostname) ? new URL(there).port === here.port : new URL(there).host === here.host
  if (isHere || (local.test(host) && !local.test(here.hostname))) return undefined
  put(seconds, withoutSlash(url), there)
  return there
}

/** Learns of a second node before there is a client, which would ask for one itself. @param {string} url */
export async function findSecondNode(url) {
  for (const ms of SEARCH_WAITS_MS) {
    await pause(ms)
    if (seconds.has(withoutSlash(url)) || (await askForSecondNode(url))) return
  }
}
