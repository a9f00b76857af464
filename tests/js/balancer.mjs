// A real balancer in front of the nodes: HAProxy with the configuration that docs/haproxy.cfg recommends.

import { readFile, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'

import { freePorts, launch, temporary } from './programs.mjs'
import { until } from './wait.mjs'

const CHECK_PERIOD = '100ms'

/**
 * Starts it; gives its URL, a function that tells how it sees each node, and one that ends it. Without `asksReady` it
 * knows what the nodes' agents say and nothing else. With `asWritten` it checks as seldom as the file says.
 */
export async function startBalancer(nodes, { asksReady = true, asWritten = false } = {}) {
  const [port] = await freePorts(1)
  const folder = temporary()
  const path = join(folder, 'haproxy.cfg')
  const socket = join(folder, 'socket')
  await writeFile(path, await configuration(nodes, port, socket, asksReady, asWritten ? '500ms' : CHECK_PERIOD))
  const url = `http://127.0.0.1:${port}`
  const haproxy = await startProxy(['haproxy', '-db', '-f', path], url)
  return { url, stop: () => haproxy.stop(), servers: () => servers(socket) }
}

/**
 * Launches a proxy, and waits until a node is ready behind it.
 * @param {string[]} command
 * @param {string} url
 */
export async function startProxy(command, url) {
  const proxy = launch(command)
  const isReady = () => fetch(`${url}/ready`).then(answer => answer.ok, () => false)
  await until(() => `a ready node behind ${command[0]}:\n${proxy.tail}`, () => proxy.hasEnded || isReady())
  if (proxy.hasEnded) throw new Error(`${command[0]} did not start:\n${proxy.tail}`)
  return proxy
}

/** Each node as it sees it, by name: the row of its statistics. */
async function servers(path) {
  const socket = connect(path)
  socket.end('show stat\n')
  let text = ''
  for await (const piece of socket) text += piece
  const [head, ...rows] = text.replace('# ', '').trim().split('\n').map(row => row.split(','))
  const named = rows.map(row => Object.fromEntries(head.map((name, at) => [name, row[at]])))
  const nodes = named.filter(row => row.pxname === 'nodes' && row.svname !== 'BACKEND')
  return Object.fromEntries(
    nodes.map(({ svname, status, weight, scur, stot, wretr, wredis, agent_status: agent }) => [
      svname,
      { status, weight: Number(weight), current: Number(scur), total: Number(stot), retried: Number(wretr), redispatched: Number(wredis), agent },
    ]),
  )
}

/** The recommended one with these nodes in the places of its own. */
async function configuration(nodes, port, socket, asksReady, period) {
  const text = await readFile(new URL('../../docs/haproxy.cfg', import.meta.url), 'utf8')
  const replace = (text, from, to) => {
    if (!text.includes(from)) throw new Error(`docs/haproxy.cfg has no "${from}"`)
    return text.replace(from, to)
  }
  const addressed = nodes.reduce(
    (text, node, at) => replace(text, `game${at + 1}:8102`, `${new URL(node.url).host} agent-port ${node.agent}`),
    replace(text, 'bind :8080', `bind 127.0.0.1:${port}`),
  )
  const checks = 'default-server check inter 500ms fall 2 rise 1'
  const checked = replace(addressed, checks, asksReady ? checks.replace('500ms', period) : '')
  const quick = replace(checked, 'agent-inter 500ms', `agent-inter ${period}`)
  return replace(quick, 'fd-hard-limit 100000', `fd-hard-limit 2000\n    stats socket ${socket} mode 600 level user`)
}
