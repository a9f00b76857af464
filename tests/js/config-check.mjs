// Runs `config check` for a node.

import { launch } from './programs.mjs'

/**
 * Returns the output for the node's mode, settings and data directory. Rejects with it if they are invalid.
 * @param {import('./server.mjs').Node} node
 * @param {{ isDev?: boolean }} [options]
 */
export async function checkConfig(node, { isDev = true } = {}) {
  const check = launch([process.env.SERVERV2_BIN, 'config', 'check', '--data-dir', node.dir, ...(isDev ? ['--dev'] : [])], { env: node.env })
  if ((await check.ended) !== 0) throw new Error(check.tail)
  return check.stdout
}
