// Stock clients behind HAProxy create, join, play and play again, while nodes are killed. A move runs on its socket's
// node, so that node is also its owner.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { startBalancer } from '../balancer.mjs'
import { startCluster } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { request, Site } from './site.mjs'

const [TABLES, MOVES] = [6, 8]
/** With these, a client loses its node and returns sooner than by default. */
const RECONNECTION = { reconnectionDelay: 100, reconnectionDelayMax: 500 }

/** What the clients of a match were told. */
class Told {
  /** The successful joins. @type {{ playerID: string, name: string, credentials: string }[]} */
  joins = []
  /** The ids that `playAgain` gave. @type {string[]} */
  next = []
  /** For each client, what was said in each state that it received. @type {string[][][]} */
  states = []
  /** Whether a client lost its connection during the match. */
  wasCut = false

  /** @param {string} id */
  constructor(id) {
    this.id = id
  }
}

/** Repeats a request until a node answers it, as a person would. @param {Parameters<typeof request>} args */
const insist = (...args) => eventually(`an answer to ${args[0]}`, () => request(...args).then(answer => answer.status < 500 && answer))

/** Two people race for each seat, the winners play, and both ask for another match. @param {Site} site @param {string} url @param {Told} told @param {number} table */
async function playMatch(site, url, told, table) {
  const match = `${url}/games/default/${told.id}`
  await Promise.all(['0', '1', '0', '1'].map(async (playerID, at) => {
    const name = `${table} ${at}`
    const { status, body } = await insist(`${match}/join`, { playerID, playerName: name })
    if (status === 200) told.joins.push({ playerID, name, credentials: body.playerCredentials })
    else assert.equal(status, 409, body)
  }))
  // The answer to a join was lost with its node.
  if (told.joins.length < 2) return
  const transports = [['polling', 'websocket'], ['polling'], ['websocket']][table % 3]
  const clients = told.joins.map(({ playerID, credentials }) => site.client(url, 'default', { matchID: told.id, playerID, credentials }, { transports, ...RECONNECTION }))
  let sent = 0
  for (const client of clients) {
    const states = []
    told.states.push(states)
    const receive = ({ G, ctx }) => {
      states.push(G.said.map(([, text]) => text))
      // Each text is new, so a move that is lost and made again shows.
      if (ctx.currentPlayer === client.playerID && G.said.length < MOVES) client.moves.say(`${sent++}`)
    }
    client.transport.socket.on('update', (_, state) => receive(state)).on('sync', (_, { state }) => receive(state))
    client.transport.socket.on('disconnect', reason => (told.wasCut ||= reason !== 'io client disconnect'))
  }
  await until(() => `the end of ${JSON.stringify(told)}`, () => told.states.every(states => states.at(-1)?.length === MOVES))
  await Promise.all(told.joins.map(async ({ playerID, credentials }) => {
    const { status, body } = await insist(`${match}/playAgain`, { playerID, credentials })
    assert.equal(status, 200, body)
    told.next.push(body.nextMatchID)
  }))
  site.stop(clients)
}

/** Compares what clients were told with what a node has now. @param {Site} site @param {string} url @param {Told} told */
async function check(site, url, { id, joins, next, states }) {
  const read = async () => (await insist(`${url}/games/default/${id}`)).body
  const { players, nextMatchID } = await read()
  assert.ok(players, `match ${id} is lost`)
  assert.equal(new Set(joins.map(it => it.playerID)).size, joins.length, `a seat of ${id} has two holders`)
  for (const { playerID, name } of joins) assert.equal(players[playerID].name, name)
  assert.deepEqual(next, next.map(() => nextMatchID))
  if (states.length === 0) return
  const client = site.client(url, 'default', { matchID: id, ...joins[0] }, { transports: ['websocket'] })
  const { G, log } = await until('a sync', () => client.getState())
  site.stop([client])
  const said = G.said.map(([, text]) => text)
  assert.deepEqual(log.filter(({ action }) => action.type === 'MAKE_MOVE').map(({ action }) => action.payload.args[0]), said)
  for (const received of states) {
    for (const [at, state] of received.entries()) {
      assert.deepEqual(state, said.slice(0, state.length), `a state of ${id} is lost`)
      assert.ok(state.length >= (received[at - 1]?.length ?? 0), `a board of ${id} went back: ${JSON.stringify(received)}`)
    }
  }
  await until(`the seats of ${id} to be disconnected`, async () => (await read()).players.every(it => !it.isConnected))
}

for (const minor of [50, 44]) {
  test(`kills lose no state that a client of 0.${minor} has received, and give no seat to two people`, async t => {
    t.mock.method(console, 'error', () => {})
    const site = await Site.create(minor)
    t.after(() => site.stop())
    const { nodes, stop } = await startCluster({ ...(await site.settings('--open-hands')), NODE_GONE_AFTER_MS: '5000' })
    t.after(stop)
    const balancer = await startBalancer(nodes)
    t.after(balancer.stop)

    /** @type {Told[]} */
    const matches = []
    const ended = Array(TABLES).fill(0)
    let isOver = false
    t.after(() => (isOver = true))
    const playing = Promise.all(ended.map(async (_, table) => {
      for (let id; !isOver; ended[table]++) {
        const told = new Told(id ?? (await insist(`${balancer.url}/games/default/create`, { numPlayers: 2 })).body.matchID)
        matches.push(told)
        await playMatch(site, balancer.url, told, table)
        id = told.next[0]
      }
    }))
    const allPlayOn = (before = [...ended]) => Promise.race([playing, until(() => `more matches than ${before}: ${ended}`, () => ended.every((count, at) => count > before[at]))])

    const leader = async () => nodes[(await nodes[0].leader()) - 1]
    /** The follower with the most clients. */
    async function follower() {
      const [first, servers] = [await leader(), Object.values(await balancer.servers())]
      return nodes.filter(node => node !== first).sort((a, b) => servers[nodes.indexOf(b)].current - servers[nodes.indexOf(a)].current)[0]
    }
    for (const choose of [leader, follower, () => nodes, follower, leader, () => nodes]) {
      await allPlayOn()
      const victims = [await choose()].flat()
      await Promise.all(victims.map(node => node.kill()))
      if (victims.length < nodes.length) await allPlayOn()
      await Promise.all(victims.map(node => node.start()))
    }
    await allPlayOn()
    isOver = true
    await playing
    for (const [at, told] of matches.entries()) await check(site, nodes[at % nodes.length].url, told)
    const cut = matches.filter(it => it.wasCut).length
    t.diagnostic(`${matches.length} matches, of which ${cut} went on after a lost connection`)
    assert.ok(cut > 0)
  })
}
