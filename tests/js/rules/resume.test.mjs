// Players and spectators of a scripted battle get the messages that they have missed, and its end.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { freePorts, temporary } from '../programs.mjs'
import { Node, PATIENT, serverv2, startServer, writePack } from '../server.mjs'
import { until } from '../wait.mjs'
import { unloaded as removal } from './letters.mjs'

/** The first seat chooses how many secrets the second is told. None ends the battle. */
const SECRETS = `export default {
  start: () => ({ moves: 0 }),
  choices: (_, seat) => (seat === 0 ? [0, 1, 500] : []),
  choose(state, _, count, tell) {
    state.moves += 1
    state.isOver = count === 0
    tell('all', 'moved', state.moves)
    for (let told = 0; told < count; told += 1) tell(1, 'secret', state.moves)
  },
  end: ({ isOver }) => (isOver ? { winner: 0, reason: 'silence' } : null),
  view: ({ moves }) => [moves],
}`

const settings = { ...PATIENT, PACKS_DIR: writePack('secrets', SECRETS) }
let server
before(async () => (server = await startServer({ ...settings, SPECTATOR_DELAY: '0' })))
afterEach(closeClients)
after(() => server?.stop())

/** Returns the two players and a spectator. @param {string} url */
async function start(url = server.url) {
  const all = [await Client.create(url), await Client.create(url), await Client.create(url)]
  const [ann, bob, cy] = all
  for (const client of all) client.on('battleMessage', message => (client.heard ??= []).push(message))
  for (const player of [ann, bob]) await player.join()
  await until('the start', () => ann.status.view && bob.status.view)
  await cy.watch(ann.battle.id)
  return all
}

/** @param {Client} player @param {number} count */
async function move(player, count) {
  await until('choices', () => player.status.choices.length > 0)
  await player.choose(count)
}

/** @param {Client[]} clients @param {() => Promise<unknown>} meanwhile */
async function whileAway(clients, meanwhile) {
  for (const client of clients) client.goOffline()
  await until('the loss', () => clients.every(it => it.status.connection === 'lost'))
  await meanwhile()
  for (const client of clients) client.goOnline()
  await until('the return', () => clients.every(it => it.status.connection === 'online'))
}

/** Returns the rules' own messages as text, and checks that none is missing or repeated. @param {any[]} messages */
function story(messages) {
  assert.deepEqual(messages.map(it => it.sequenceId), [...messages.keys()])
  return messages.flatMap(({ type, data }) => (typeof data === 'number' ? type + data : [])).join(' ')
}

test('each viewer gets their own messages once, after a reconnect and after a reload', async () => {
  const [ann, bob, cy] = await start()
  await move(ann, 1)
  await until('the first move', () => bob.heard.length === 5)
  const missed = bob.next('missedMessages')
  await whileAway([bob, cy], () => move(ann, 1))
  assert.deepEqual((await missed).messages.map(it => it.sequenceId), [5, 6, 7])
  await until('the second move', () => cy.state[0] === 2)
  const stories = ['moved1 secret1 moved2 secret2', 'moved1 moved2']
  assert.deepEqual([bob, cy].map(it => story(it.heard)), stories)
  assert.deepEqual([await bob.reload(), await cy.reload()].map(it => story(it.status.messages)), stories)
})

test('a viewer is told how many of their messages are no longer kept', async () => {
  const [ann, bob, cy] = await start()
  await until('the first prompt', () => bob.heard.length === 2)
  const missed = bob.next('missedMessages')
  await whileAway([bob, cy], () => move(ann, 500))
  assert.deepEqual([(await missed).lost, bob.status.lostMessages, bob.heard.length, cy.status.lostMessages], [102, 102, 402, 0])
})

test('a client that does not ask to resume gets no missed messages', async () => {
  const [ann, bob] = await start()
  bob.close()
  await move(ann, 1)
  const tap = socket => {
    delete socket.io.opts.query.resume
    socket.disconnect().connect()
  }
  const { status } = await Client.create(server.url, { playerId: bob.playerId, sessionId: bob.sessionId, token: bob.token, tap })
  assert.deepEqual([status.view, status.messages], [[1], []])
})

test('a spectator whom the server has forgotten goes on watching', async () => {
  const [ann, , cy] = await start()
  // The absence timeout has the same effect.
  await cy.ask('leaveSpectateBattle', {})
  await whileAway([cy], () => move(ann, 1))
  assert.deepEqual([cy.ends, cy.state, story(cy.heard)], [[], [1], 'moved1'])
})

test('a player who was away at the end gets the last messages and the final position', async () => {
  const [ann, bob] = await start()
  await whileAway([bob], async () => {
    for (const count of [1, 0]) await move(ann, count)
    await until('the end', () => ann.status.result)
  })
  assert.deepEqual([bob.ends, bob.state, story(bob.heard)], [ann.ends, [2], 'moved1 secret1 moved2'])
})

test('a spectator who returns after the removal of the room gets the whole end', async () => {
  const [ann, , cy] = await start()
  await whileAway([cy], async () => {
    await move(ann, 0)
    await until('the removal', () => ann.ask('getState').then(() => false, () => true))
  })
  assert.deepEqual([cy.ends, cy.state, story(cy.heard)], [ann.ends, [1], 'moved1'])
})

test('a player who returns to a node that cannot run the rules gets the result', async t => {
  const pack = writePack('secrets', `for (let at = 0; at < 3e6; at += 1);\n${SECRETS}`)
  const { node, stop } = await startServer({ ...PATIENT, PACKS_DIR: pack, SPECTATOR_DELAY: '0' })
  t.after(stop)
  const [ann, bob] = await start(node.url)
  await whileAway([bob], async () => {
    const { id } = ann.battle
    await move(ann, 0)
    await removal(node, id)
    const timer = setInterval(() => node.killRules(), 15)
    node.killRules()
    t.after(() => clearInterval(timer))
  })
  assert.equal(bob.status.result.winner, ann.playerId)
})

test('a player who returns after the removal of the room gets the whole end', async () => {
  const [ann, bob] = await start()
  const { id } = ann.battle
  await whileAway([bob], () => move(ann, 0).then(() => removal(server.node, id)))
  assert.deepEqual([bob.ends, bob.state, story(bob.heard)], [ann.ends, [1], 'moved1'])
})

test('a spectator who returns within the delay learns nothing of the end', async t => {
  const { url, stop } = await startServer({ ...settings, SPECTATOR_DELAY: '300' })
  t.after(stop)
  const [ann, , cy] = await start(url)
  await whileAway([cy], () => move(ann, 0).then(() => until('the end', () => ann.status.result)))
  assert.deepEqual([cy.watching, cy.state, cy.status.messages], [true, undefined, []])
})

test('a restore replaces the messages that it has undone', async t => {
  const [[port], file] = [await freePorts(1), `${temporary()}/backup`]
  const serve = async (/** @type {string} */ dir) => {
    const node = new Node(['dev', '--port', String(port), '--data-dir', dir], { ...settings, SPECTATOR_DELAY: '0', JWT_SECRET: 'k7Qp2vXz9LmN4rTb8WcY1sDf6GhJ3aEu' })
    t.after(() => node.kill())
    return await node.start()
  }
  const [node, dir] = [await serve(temporary()), `${temporary()}/data`]
  const [ann, bob] = await start(node.url)
  await node.cli('backup', '--to', file)
  await move(ann, 500)
  await until('the secrets', () => bob.heard.length > 500)
  await whileAway([bob], async () => {
    await node.kill()
    await serverv2('restore', '--from', file, '--data-dir', dir)
    await serve(dir)
    await until('the restored view', () => ann.state[0] === 0)
    await move(ann, 1)
  })
  assert.equal(story(bob.status.messages), 'moved1 secret1')
})
