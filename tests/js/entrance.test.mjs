// The port for players as it can be entered: by TLS, and through a proxy that tells of its clients before HTTP begins.

import assert from 'node:assert/strict'
import { cp, writeFile } from 'node:fs/promises'
import http from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'

import { startBalancer, startProxy } from './balancer.mjs'
import { closeAll, Guest } from './player.mjs'
import { freePorts, temporary } from './programs.mjs'
import { createGuest, PATIENT, serverv2, startCluster, startServer } from './server.mjs'
import { within } from './wait.mjs'

// Its own authority is none that browsers know.
const tls = { rejectUnauthorized: false }

const folder = temporary()
afterEach(closeAll)

/** Asks once over a new connection; gives the status, the headers and who has answered. */
function ask(url, options = {}) {
  const { get } = url.startsWith('https') ? https : http
  const answered = new Promise((resolve, reject) => {
    const request = get(url, { agent: false, ...tls, ...options }, answer => {
      const certificate = answer.socket.getPeerCertificate?.().subject?.CN
      const group = answer.socket.getEphemeralKeyInfo?.().name
      answer.resume().once('end', () => resolve({ status: answer.statusCode, headers: answer.headers, certificate, group }))
    })
    request.once('error', reject)
  })
  return within('answer', answered)
}

test('players connect by TLS, and a new certificate needs no restart', async t => {
  const certs = join(folder, 'certs')
  await serverv2('certs', 'init', '--dir', certs)
  await serverv2('certs', 'node', '1', '2', '--dir', certs)
  const own = join(folder, 'own')
  await cp(join(certs, 'node-1'), own, { recursive: true })
  const server = await startServer({ TLS_CERTS: own })
  t.after(server.stop)
  const url = server.url.replace('http:', 'https:')
  // From this machine plain words do, as for health checks and bots.
  const { playerId } = await createGuest(server.url)
  assert.equal((await ask(`${url}/health`, { ecdhCurve: 'X25519:P-384' })).group, 'X25519')
  for (const transports of [['websocket'], ['polling', 'websocket']]) {
    const guest = await Guest.create(url, { query: { playerId }, transports, reconnection: false, ...tls })
    await guest.ok('getServerState')
    if (transports.length === 1) {
      assert.equal((await ask(`${url}/health`)).certificate, 'node 1')
      await cp(join(certs, 'node-2'), own, { recursive: true })
      assert.equal((await ask(`${url}/health`)).certificate, 'node 2')
      assert.ok(guest.socket.connected, 'who is connected stays')
    }
    guest.close()
  }
})

test('HAProxy says by the PROXY protocol who the client is', async t => {
  for (const version of ['send-proxy', 'send-proxy-v2']) {
    const server = await startServer({ TRUST_PROXY: '127.0.0.1', PROXY_PROTOCOL: version === 'send-proxy' ? 'detect' : 'require', RATE_LIMIT_ASSIGN: '2' })
    t.after(server.stop)
    const [port] = await freePorts(1)
    const path = join(folder, 'haproxy.cfg')
    const lines = [
      'global\n    fd-hard-limit 2000',
      'defaults\n    mode tcp\n    timeout connect 5s\n    timeout client 60s\n    timeout server 60s',
      `listen game\n    bind 127.0.0.1:${port}\n    server one ${new URL(server.url).host} ${version}\n`,
    ]
    await writeFile(path, lines.join('\n'))
    const url = `http://127.0.0.1:${port}`
    const proxy = await startProxy(['haproxy', '-db', '-f', path], url)
    t.after(() => proxy.stop())
    const assigned = localAddress => ask(`${url}/api/v1/cluster/assign`, { localAddress }).then(({ status }) => status)
    // Each client has a limit of its own, whichever way he comes.
    assert.deepEqual([await assigned('127.0.0.8'), await assigned('127.0.0.8'), await assigned('127.0.0.8')], [200, 200, 429])
    assert.equal(await assigned('127.0.0.9'), 200)
    await Guest.create(url, { reconnection: false })
  }
})

test('the recommended HAProxy configuration discards the addresses that a client sends', async () => {
  const cluster = await startCluster({ ...PATIENT, TRUST_PROXY: '127.0.0.1', RATE_LIMIT_ASSIGN: '1' })
  let balancer
  try {
    balancer = await startBalancer(cluster.nodes)
    const claims = [{ 'X-Real-IP': '198.51.100.7' }, { Forwarded: 'for=198.51.100.7' }, { Forwarded: '"' }, { 'x-forwarded-FOR': '198.51.100.8' }]
    const assign = (localAddress, headers) => ask(`${balancer.url}/api/v1/cluster/assign`, { localAddress, headers })
    // Each node counts separately, so stay on one.
    const first = await assign('127.0.0.8', {})
    const cookie = first.headers['set-cookie'][0].split(';')[0]
    for (const claim of claims) assert.equal((await assign('127.0.0.8', { cookie, ...claim })).status, 429, JSON.stringify(claim))
    assert.ok(![403, 429].includes((await assign('127.0.0.9', { cookie, ...claims[0] })).status))
  } finally {
    await balancer?.stop()
    await cluster.stop()
  }
})
