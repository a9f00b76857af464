// A studio with PostgreSQL and a receiver of webhooks, whose clusters lose the database, are restored and are recovered.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'

import { startReceiver } from '../backend.mjs'
import { closeAll } from '../player.mjs'
import { freePorts, temporary } from '../programs.mjs'
import { memberSettings, Node, serverv2, writeFiles } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { eventually } from '../wait.mjs'
import { byMail, lettersPack, STEADY } from './letters.mjs'

/** Forwards connections to a database while it is open. @param {string} target */
async function startProxy(target) {
  const [url, port, sockets] = [new URL(target), Number(new URL(target).port), new Set()]
  let isOpen = true
  const server = createServer({ noDelay: true }, socket => {
    if (!isOpen) return socket.destroy()
    sockets.add(socket)
    pipeline(socket, connect({ port, host: '127.0.0.1', noDelay: true }), socket, () => sockets.delete(socket))
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  url.port = server.address().port
  const setOpen = (/** @type {boolean} */ open) => (isOpen = open) || sockets.forEach(it => it.destroy())
  return { url: url.href, setOpen }
}

/** @param {import('node:test').TestContext} t @param {Record<string, string>} [settings] */
export async function startStudio(t, settings) {
  const [database, hooks] = [await startPostgres(), await startReceiver()]
  const proxy = await startProxy(database.env.DATABASE_URL)
  const PACKS_DIR = lettersPack({ ruleSets: { brief: '[clocks]\nready = 10', quick: `abort_unplayed = false\n${byMail('turn = 1\ntimeout = "lose"')}` } })
  writeFiles({ 'pack.json': JSON.stringify({ id: 'letters', rules: 'rules.js', seats: { min: 2, max: 4 } }) }, PACKS_DIR)
  /** @type {Node[]} */
  const all = []
  t.after(async () => {
    closeAll()
    await Promise.all(all.filter(it => !it.hasEnded).map(it => it.kill()))
    hooks.stop()
    await database.server.stop()
    for (const node of all) node.assertNoPanic()
  })

  /** Returns a node with a new id that has not been launched. @param {Node[]} [peers] @param {Record<string, string>} [more] */
  async function create(peers = [], more = {}) {
    const [id, address] = [all.length + 1, `127.0.0.1:${(await freePorts(1))[0]}`]
    const member = memberSettings(id, address, [...peers.map(it => it.peer), `${id}=${address}`])
    const env = { ...member, ...STEADY, ...hooks.env, DATABASE_URL: proxy.url, PACKS_DIR, ...settings, ...more }
    all.push(Object.assign(new Node(['run', '--port', '0', '--data-dir', temporary()], env), { peer: `${id}=${address}` }))
    return all.at(-1)
  }

  return {
    database,
    hooks,
    proxy,
    node: await (await create()).start(),
    create,
    /** @param {Node} node */
    async backUp(node) {
      const file = join(temporary(), 'backup')
      await node.cli('backup', '--to', file)
      return file
    },
    /** Returns a restored node that has not been launched. @param {string} file @param {Record<string, string>} [more] */
    async restore(file, more) {
      const node = await create([], more)
      await serverv2('restore', '--from', file, '--data-dir', node.dir, '--node-id', node.env.NODE_ID, '--peers', node.peer)
      return node
    },
    /** Adds two voters to a single node, and returns all three. @param {Node} first */
    async grow(first) {
      const nodes = [first]
      while (nodes.length < 3) {
        const node = await create(nodes)
        await Promise.all([node.start(), eventually('a learner', () => first.cli('cluster', 'add', node.peer))])
        await eventually('a voter', () => first.cli('cluster', 'promote', node.env.NODE_ID))
        nodes.push(node)
      }
      return nodes
    },
    /** Returns the setting with which a cluster replaces the database's holder at once. */
    takeover: async () => ({ DATABASE_TAKEOVER: await database.sql("select kind from serverv2.requests where key = 'holder'") }),
  }
}
