// Requests to the page's own routes, which any node can answer.

import { withTimeout } from '../web/client/rest.js'

/** The node that has served the page; a proxy may have put it below a path. */
export const SERVER = new URL('..', location.href).href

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

/** Resolves to the code of a pack's look, or to undefined if no node has it now. @param {string} digest @returns {Promise<string | undefined>} */
export const askLook = digest => load(`web/packs/${digest}/look.js`, 'text')

/** @param {string} path @param {'json' | 'text'} kind @returns {Promise<any>} */
async function load(path, kind) {
  const connected = nodes.connected()?.replace(/\/?$/, '/') ?? SERVER
  // The node that has answered last may hang, which takes long to find out.
  for (const node of new Set([nodes.isOnline() ? connected : nodes.alive, nodes.alive, connected, SERVER])) {
    try {
      const url = new URL(path, node)
      const response = await withTimeout(ANSWER_MS, signal => fetch(url, { signal }))
      if (!response.ok) continue
      nodes.alive = node
      return await withTimeout(BODY_MS, signal =>
        Promise.race([response[kind](), new Promise(resolve => (signal.onabort = () => resolve(undefined)))]),
      )
    } catch {}
  }
  return undefined
}
