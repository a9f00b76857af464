// Starts each server under comparison with a game's rules. All sync a move to disk before they show it.

import { once } from 'node:events'
import { copyFileSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { join } from 'node:path'

import { freePorts, launch } from '../../js/programs.mjs'
import { OWN_ENGINE, startCluster, startServer, UNLIMITED, writeFiles } from '../../js/server.mjs'
import { startPostgres } from '../../js/services.mjs'
import { eventually } from '../../js/wait.mjs'
import { metric } from '../scaling/clusters.mjs'
import { ourBattle, rivalBattle } from './battles.mjs'

/**
 * @typedef {object} Server
 * @property {{ pid: number }[]} processes Their children count too.
 * @property {(number: number) => import('./battles.mjs').Battle | Promise<import('./battles.mjs').Battle>} battle
 * @property {() => Promise<number>} [entries] The number of Raft log entries so far.
 * @property {() => Promise<unknown>} stop
 */

/** Only the limits that one address with hundreds of fast players would reach differ from the defaults. */
const SETTINGS = { ...UNLIMITED, GUEST_AUTH: 'secret', RATE_LIMIT_AUTH: '0', TURN_TIME_LIMIT: '600' }

/** @param {typeof startServer | typeof startCluster} start @param {string} [engine] @returns {(rules: string) => Promise<Server>} */
const ours = (start, engine) => async rules => {
  const pack = writeFiles({ 'rules.js': rules, 'pack.json': JSON.stringify({ id: 'pile', version: '1', rules: 'rules.js', engine }) })
  const { node, nodes = [node], stop } = await start({ ...SETTINGS, PACKS_DIR: pack, ...(engine && { NODEJS_PATHS: process.execPath }) })
  return { processes: nodes, battle: number => ourBattle(nodes, number), entries: () => metric([nodes[0]], 'raft_entries_applied_total'), stop }
}

/**
 * Starts a rival in a directory with its files and the rules.
 * @param {string} rules @param {string[]} files
 * @param {(port: number, cwd: string) => Promise<import('../../js/programs.mjs').Program[]>} start
 * @returns {Promise<Server>}
 */
async function rival(rules, files, start) {
  const [[port], cwd] = [await freePorts(1), writeFiles({ 'rules.js': rules, 'data/.keep': '' })]
  for (const file of ['package.json', 'table.js', ...files]) copyFileSync(join(import.meta.dirname, file), join(cwd, file))
  symlinkSync(join(import.meta.dirname, 'node_modules'), join(cwd, 'node_modules'))
  const processes = await start(port, cwd)
  await eventually("the rival's port", async () => {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return socket.destroy()
  })
  return { processes, battle: number => rivalBattle(port, number), stop: () => Promise.all(processes.map(it => it.stop())) }
}

/** @type {Record<string, (rules: string) => Promise<Server>>} */
export const RIVALS = {
  workerd: rules => rival(rules, ['workerd.js', 'workerd.capnp'], async (port, cwd) => {
    const workerd = createRequire(import.meta.url)('workerd').default
    return [launch([workerd, 'serve', 'workerd.capnp', `--socket-addr=http=127.0.0.1:${port}`], { cwd })]
  }),
  postgres: rules => rival(rules, ['postgres.js'], async (port, cwd) => {
    const { server, env } = await startPostgres({ isEmpty: true, syncs: true })
    return [launch([process.execPath, 'postgres.js'], { cwd, env: { ...env, PORT: String(port) } }), server]
  }),
}

export const OURS = { one: ours(startServer), three: ours(startCluster), 'one-nodejs': ours(startServer, OWN_ENGINE) }
