// Games are deployed, and a rolling restart refuses no request, behind each proxy configuration of docs/deploy.md. Only
// addresses are changed.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import http from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { startBalancer, startProxy } from '../balancer.mjs'
import { closeAll, Guest } from '../player.mjs'
import { freePorts, run, temporary } from '../programs.mjs'
import { MIB, withAssets } from '../rules/assets.mjs'
import { PATIENT, startCluster } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { blocks, replace, section } from './manual.mjs'
import { pollAndUpgrade } from './polling.mjs'

/** Each has an address of its own, so that nginx's hash gives every node some. */
const CLIENTS = 18
const PAUSE_MS = 100
const UPGRADE = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
}

/**
 * @param {{ url: string }[]} nodes
 * @param {string} configuration
 * @param {string} prefix
 */
async function startNginx(nodes, configuration, prefix = '') {
  const [port] = await freePorts(1)
  const folder = temporary()
  const own = nodes.reduce(
    (text, node, at) => replace(text, `game${at + 1}:8102`, new URL(node.url).host),
    replace(configuration, 'listen 80', `listen 127.0.0.1:${port}`),
  )
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(it => `${it}_temp_path ${folder}/${it};`)
  const main = `daemon off; master_process off; pid ${folder}/pid; error_log stderr; events {}`
  await writeFile(join(folder, 'nginx.conf'), `${main} http { access_log off; ${paths.join(' ')}\n${own} }`)
  const url = `http://127.0.0.1:${port}${prefix}`
  const nginx = await startProxy(['nginx', '-e', 'stderr', '-c', join(folder, 'nginx.conf')], url)
  return { url, stop: () => nginx.stop() }
}

const PROXIES = {
  HAProxy: nodes => startBalancer(nodes, { asWritten: true }),
  nginx: nodes => startNginx(nodes, blocks('nginx')[0]),
  'nginx under a path prefix': nodes => {
    const [, location, prefix] = /`(location (\S+)\/ \{ proxy_pass \S+;) … \}`/.exec(section('Under a path prefix'))
    const plain = 'location / {\n        proxy_pass http://serverv2;'
    return startNginx(nodes, replace(blocks('nginx')[0], plain, location), prefix)
  },
}

/** A client with its own address and, like a browser, the proxy's cookie. */
class Client {
  #cookie = {}

  /**
   * @param {string} url
   * @param {string} localAddress
   */
  constructor(url, localAddress) {
    Object.assign(this, { url, localAddress })
  }

  /**
   * Gives the body of a response, or throws if the request is refused.
   * @param {string} method
   * @param {string} path
   * @param {{ body?: string, headers?: Record<string, string> }} [more]
   * @returns {Promise<string>}
   */
  request(method, path, { body, headers } = {}) {
    return new Promise((resolve, reject) => {
      const refuse = why => reject(new Error(`${method} ${path.replace(/&(playerId|sid)=[^&]*/g, '&$1')}: ${why}`))
      const options = { method, localAddress: this.localAddress, agent: false, headers: { ...this.#cookie, ...headers } }
      http
        .request(this.url + path, options, response => {
          const [cookie] = response.headers['set-cookie'] ?? []
          if (cookie) this.#cookie = { cookie: cookie.split(';')[0] }
          let text = ''
          response.on('data', piece => (text += piece)).on('error', refuse)
          response.on('end', () => (response.statusCode === 200 ? resolve(text) : refuse(`${response.statusCode} ${text}`)))
        })
        .on('upgrade', (_, socket) => (socket.destroy(), resolve('')))
        .on('error', refuse)
        .end(body)
    })
  }

  /** Makes the requests of a new player, and gives the id of a polling session. */
  async arrive() {
    const { playerId, auth } = JSON.parse(await this.request('POST', '/api/v1/auth/create-guest')).data
    await this.request('GET', `/api/v1/auth/check-player/${playerId}`)
    const headers = { 'content-type': 'application/json' }
    await this.request('POST', '/api/v1/auth/refresh', { headers, body: JSON.stringify({ refreshToken: auth.refreshToken }) })
    await this.request('GET', `/socket.io/?EIO=4&transport=websocket&playerId=${playerId}`, { headers: UPGRADE })
    return await this.openSession()
  }

  async openSession() {
    return JSON.parse((await this.request('GET', '/socket.io/?EIO=4&transport=polling')).slice(1)).sid
  }

  /** @param {string} sid */
  closeSession(sid) {
    return this.request('POST', `/socket.io/?EIO=4&transport=polling&sid=${sid}`, { body: '1' })
  }
}

for (const [name, start] of Object.entries(PROXIES)) {
  test(`clients without cookies poll and then upgrade behind ${name}`, async t => {
    const cluster = await startCluster(PATIENT)
    t.after(cluster.stop)
    const proxy = await start(cluster.nodes)
    t.after(proxy.stop)
    await pollAndUpgrade(t, proxy.url)
  })

  test(`a game with large assets is deployed through ${name}`, async t => {
    const env = { DEPLOY_SECRET: randomBytes(16).toString('hex') }
    const cluster = await startCluster({ ...PATIENT, ...env, PLAY_PAGE: 'true' })
    t.after(cluster.stop)
    const proxy = await start(cluster.nodes)
    t.after(proxy.stop)
    const film = randomBytes(3 * MIB)
    const { stdout } = await run(process.env.SERVERV2_BIN, ['deploy', withAssets({ 'art/film.webm': film }), '--url', proxy.url], { env })
    const url = `${proxy.url}/web/packs/${/@(\w+)/.exec(stdout)[1]}/assets/film.webm`
    await eventually('the film', async () => film.equals(Buffer.from(await (await fetch(url)).arrayBuffer())))
  })

  test(`a rolling restart behind ${name} refuses no request`, async t => {
    const cluster = await startCluster({ TRUST_PROXY: '127.0.0.1', CLIENT_IP_HEADER: 'X-Forwarded-For', GUEST_AUTH: 'token' })
    t.after(cluster.stop)
    const proxy = await start(cluster.nodes)
    t.after(proxy.stop)

    /** @type {string[]} */
    const refused = []
    let [arrivals, isOver] = [0, false]
    t.after(() => (isOver = true))
    const clients = Array.from({ length: CLIENTS }, async (_, at) => {
      const client = new Client(proxy.url, `127.0.0.${11 + at}`)
      for (; !isOver; await pause(PAUSE_MS)) {
        try {
          // A session ends when its client moves to another node, so a request within one may fail.
          await client.closeSession(await client.arrive()).catch(() => {})
          arrivals += 1
        } catch (error) {
          refused.push(error.message)
        }
      }
    })
    for (const node of cluster.nodes) {
      assert.equal(await node.terminate(), 0)
      await node.start()
      const before = arrivals
      await eventually('more arrivals', () => arrivals > before + 5 * CLIENTS)
    }
    isOver = true
    await Promise.all(clients)
    t.diagnostic(`${arrivals} players arrived`)
    assert.deepEqual(refused, [])
  })
}

test('a polling client stays with the node that nginx chose in place of a stopping one', async t => {
  const cluster = await startCluster({ DRAIN_NOTICE: '0', DRAIN_PERIOD: '30' })
  t.after(cluster.stop)
  const proxy = await PROXIES.nginx(cluster.nodes)
  t.after(proxy.stop)
  // A node drains only for as long as it has players, and disconnects one at a time.
  const [node] = cluster.nodes
  t.after(closeAll)
  await Promise.all(Array.from({ length: 200 }, () => Guest.create(node.url)))
  node.terminate()
  await eventually('the drain', async () => (await fetch(`${node.url}/socket.io/?EIO=4&transport=polling`)).status === 503)
  for (let at = 0; at < CLIENTS; at += 1) {
    const client = new Client(proxy.url, `127.0.0.${11 + at}`)
    await client.closeSession(await client.openSession())
  }
})
