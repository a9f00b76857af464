// A real HAProxy asks the agent of each node: weights follow connections, and a node that drains gets nobody new,
// by what its agent says alone; a dead one gets nobody, by what it does not say at /ready.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { startBalancer } from './balancer.mjs'
import { closeAll, Guest } from './player.mjs'
import { createGuests, PATIENT, startCluster } from './server.mjs'
import { until, within } from './wait.mjs'

/** Connections that a node takes. */
const ROOM = 60
/** Left of a node with nothing but its own work to do, percent: it may be a slow machine. */
const IDLE = 75

let cluster, balancer
const guests = []
/** Created in advance, because that takes time and raises the load of a node. */
let accounts
before(async () => {
  cluster = await startCluster({ ...PATIENT, CONNECTIONS_MAX: String(ROOM), DRAIN_NOTICE: '10', DRAIN_PERIOD: '0' })
  accounts = await createGuests(cluster.nodes[2].url, 2 * ROOM, 8)
  balancer = await startBalancer(cluster.nodes, { asksReady: false })
})
after(async () => {
  closeAll()
  await balancer?.stop()
  await cluster?.stop()
})

/** How the balancer sees the nodes, once that is as wanted. */
async function seen(what, wanted) {
  let last
  await until(() => `${what}; it is ${JSON.stringify(last)}`, async () => wanted(...Object.values((last = await balancer.servers()))))
  return last
}

/** So many clients that stay, one after the other. */
async function clients(count, url) {
  const opened = []
  for (const { playerId } of accounts.splice(0, count)) opened.push(await Guest.create(url, { query: { playerId } }))
  guests.push(...opened)
  return opened
}

test('weights follow connections, and so do new clients', async () => {
  await seen('three agents', (...nodes) => nodes.every(node => node.agent === 'L7OK' && node.weight > IDLE))
  const direct = await clients(ROOM / 2, cluster.nodes[0].url)
  const half = await seen('a node of half the weight', one => one.weight <= 50)
  assert.ok(half['node-1'].weight > 0, 'it takes some more')
  await seen('two nodes that are idle', (_, two, three) => two.weight > IDLE && three.weight > IDLE)

  await clients(12, balancer.url)
  const { 'node-1': one, 'node-2': two, 'node-3': three } = await balancer.servers()
  assert.equal(one.current + two.current + three.current, 12)
  assert.ok(one.current > 0 && one.current < two.current && one.current < three.current, JSON.stringify([one, two, three]))

  direct.forEach(guest => guest.close())
  await seen('a node of full weight again', one => one.weight > IDLE)
})

test('a node that drains gets nobody new and keeps whom it has, until it is back', async () => {
  const [{ total, current }, kept] = [(await balancer.servers())['node-1'], guests.filter(({ socket }) => socket.connected).length]
  assert.ok(current > 0, 'somebody is there')
  const ended = cluster.nodes[0].terminate()
  await seen('a node that drains', one => one.status.startsWith('DRAIN'))
  await clients(9, balancer.url)
  const draining = (await balancer.servers())['node-1']
  assert.deepEqual([draining.total, draining.current], [total, current])
  assert.equal(guests.filter(({ socket }) => socket.connected).length, kept + 9, 'nobody was cut for it')
  assert.equal(await within('the end of the node', ended), 0)

  await cluster.nodes[0].start()
  await seen('the node is back', one => !one.status.startsWith('DRAIN') && one.weight > IDLE)
  await clients(6, balancer.url)
  assert.ok((await balancer.servers())['node-1'].total > total, 'it gets clients again')
})

test('a request whose cookie names a dead node goes to another without waiting for a retry', async () => {
  // This balancer does not check /ready, as if the next check were still to come.
  // The counters would include the requests of that node's other clients.
  closeAll()
  await cluster.nodes[1].kill()
  const answer = await fetch(`${balancer.url}/socket.io/?EIO=4&transport=polling`, { headers: { cookie: 'NODE=node-2' } })
  const { retried, redispatched } = (await balancer.servers())['node-2']
  await cluster.nodes[1].start()
  assert.deepEqual({ status: answer.status, retried, isRedispatched: redispatched > 0 }, { status: 200, retried: 0, isRedispatched: true })
})

test('a node without a majority is down by what its agent says alone, until it has one again', async () => {
  await Promise.all(cluster.nodes.slice(1).map(node => node.kill()))
  await seen('a node that is down', one => one.status.startsWith('DOWN'))
  await Promise.all(cluster.nodes.slice(1).map(node => node.start()))
  await seen('the node is back', one => !one.status.startsWith('DOWN') && one.weight > 0)
})

test('a dead node gets nobody', async () => {
  await balancer.stop()
  balancer = await startBalancer(cluster.nodes)
  await seen('three nodes', (...nodes) => nodes.every(node => node.status === 'UP'))
  await cluster.nodes[1].kill()
  const { 'node-2': dead } = await seen('a dead node', (_, two) => two.status.startsWith('DOWN'))
  await clients(9, balancer.url)
  assert.equal((await balancer.servers())['node-2'].total, dead.total)
  await cluster.nodes[1].start()
  await seen('three nodes again', (...nodes) => nodes.every(node => node.status === 'UP'))
})
