// Requests to the page's own routes, which any node can answer.

import { findSecondNode, nodesOf } from '../web/client/nodes.js'
import { withTimeout } from '../web/client/rest.js'

/** The node that has served the page; a proxy may have put it below a path. */
export const SERVER = new URL('..', location.href).href
findSecondNode(SERVER)

const ANSWER_MS = 10_000
/** A response can contain a look of 4 MiB. */
const BODY_MS = 120_000

export const nodes = {
  /** The one that has answered last. */
  alive: SERVER,
  /** Returns the one that the player is connected to. @type {() => string | undefined} */
  connected: () => undefined,
  isOnline: () => false,
}

/** Resolves to a route's JSON, or to undefined if no node can tell now. @param {string} route @param {Record<string, string>} query @returns {Promise<any>} */
export const ask = (route, query) => load(`play/api/${route}?${new URLSearchParams(query)}`, 'json')

/** Asks what has become of a link. @param {'room' | 'invitation' | 'battle'} kind @param {string} id */
export const askLink = (kind, id) => ask('link', { [kind]: id })

/** Resolves to the code of a pack's look, or to undefined if no node has it now. @param {string} digest @returns {Promise<string | undefined>} */
export const askLook = digest => load(`web/packs/${digest}/look.js`, 'text')

/** Resolves to a battle's report as this player may read it, or to undefined if there is none now. @param {string} id @param {string} [token] @returns {Promise<any>} */
export const askReport = (id, token) => load(`api/v1/battles/${id}`, 'json', token ? { authorization: `Bearer ${token}` } : {})

/** @param {string} path @param {'json' | 'text'} kind @param {Record<string, string>} [headers] @returns {Promise<any>} */
async function load(path, kind, headers) {
  const connected = nodes.connected()?.replace(/\/?$/, '/') ?? SERVER
  // The node that has answered last may hang, which takes long to find out.
  for (const node of new Set([
    nodes.isOnline() ? connected : nodes.alive,
    nodes.alive,
    connected,
    ...nodesOf(SERVER).map(it => `${it}/`),
  ])) {
    try {
      const url = new URL(path, node)
      const response = await withTimeout(ANSWER_MS, signal => fetch(url, { signal, headers }))
      if (!response.ok) continue
      nodes.alive = node
      return await withTimeout(BODY_MS, signal =>
        Promise.race([response[kind](), new Promise(resolve => (signal.onabort = () => resolve(undefined)))]),
      )
    } catch {}
  }
  return undefined
}
