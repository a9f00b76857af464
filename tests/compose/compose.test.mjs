// The cluster of docker-compose.yml, and what an operator expects of it, while players fight through its balancer.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { deployExample, playExample } from '../js/deploy/example.mjs'
import { closeAll, fought, match, twoPlayers } from '../js/player.mjs'
import { until } from '../js/wait.mjs'
import { Containers } from './containers.mjs'
import { Processes } from './processes.mjs'

const GAMES = ['game1', 'game2', 'game3']
/** HAProxy's 30 s, and time for its retries. Processes find each other only through /etc/hosts. */
const DNS_HOLD_MS = 40_000

const kind = { containers: Containers, processes: Processes }[process.env.COMPOSE_STAGE]
let stage, started
before(async () => {
  stage = await kind.up()
  started = performance.now()
  try {
    await until('a ready cluster', async () => (await ready()) === 3)
  } catch (error) {
    console.error(await stage.logs())
    throw error
  }
})
after(() => (closeAll(), stage?.down()))

/** How many nodes are ready, by the health check of their image. */
async function ready() {
  const checks = await Promise.all(GAMES.map(game => stage.healthy(game)))
  return checks.filter(Boolean).length
}

async function members() {
  for (const game of GAMES) {
    const { code, out } = await stage.exec(game, ['serverv2', 'cluster', 'status', '--json'])
    if (code === 0) return JSON.parse(out)
  }
  return undefined
}

async function leader() {
  return `game${await until('a leader', async () => (await members())?.leader)}`
}

/** Waits until another node leads in the eyes of one that is left. */
async function anotherLeads(lost) {
  const witness = GAMES.find(game => game !== lost)
  const seen = async () => {
    const { out } = await stage.exec(witness, ['serverv2', 'cluster', 'status', '--json'])
    const { leader } = JSON.parse(out || '{}')
    return leader && `game${leader}` !== lost
  }
  await until('another leader', seen)
}

/** A battle that is going on while `deed` is done; both have seen the same, and its end. */
async function battleOver(deed, options = {}) {
  const players = await match(await twoPlayers([stage.url], { resends: true, ...options }))
  const fighting = fought(players)
  await Promise.all([fighting, deed()])
  players.forEach(player => player.close())
}

test('players who poll without cookies meet and fight through the balancer', () =>
  battleOver(async () => {}, { transports: ['polling'], reconnection: false }))

test('the leader is killed in a battle and comes back', () =>
  battleOver(async () => {
    const killed = await leader()
    await stage.kill(killed)
    await anotherLeads(killed)
    await stage.start(killed)
    await until('its return', async () => (await ready()) === 3)
  }))

test('a node is cut off from the network in a battle and comes back', () =>
  battleOver(async () => {
    const lost = await leader()
    await stage.cut(lost)
    await anotherLeads(lost)
    await stage.join(lost)
    await until('its return', async () => (await ready()) === 3)
  }))

test('Redis is stopped in its tracks in a battle, and nodes are degraded and ready', () =>
  battleOver(async () => {
    const health = async () => (await fetch(`${stage.url}/health`)).json()
    await stage.pause('redis')
    await until('degraded', async () => (await health()).cluster.status === 'degraded')
    assert.equal((await fetch(`${stage.url}/ready`)).status, 200)
    await stage.unpause('redis')
    await until('healthy', async () => (await health()).cluster.status !== 'degraded')
  }))

test('a node that is stopped goes in order', async () => {
  await battleOver(async () => assert.equal(await stage.stop('game2'), 0, 'exit code'))
  await stage.start('game2')
  await until('its return', async () => (await ready()) === 3)
})

test('the example game of the manual is deployed and played through the balancer', async () => {
  // Without containers, the balancer is not on loopback.
  await deployExample('Containers', stage.url, process.env.DEPLOY_SECRET, ...(kind === Processes ? ['--allow-http'] : []))
  await playExample(stage.url)
})

test('the balancer keeps its nodes although no DNS server answers', async () => {
  await until("the end of HAProxy's default hold time", () => performance.now() - started > DNS_HOLD_MS)
  assert.equal((await fetch(`${stage.url}/ready`)).status, 200)
})

test('nodes run without root and write only where they may', async () => {
  for (const game of GAMES) assert.deepEqual(await stage.user(game), { uid: 10001, readOnly: true, capabilities: 0 })
})
