// The npm client takes each step of a scripted battle as one event, and behaves as it does without.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { PATIENT, startServer, writePack } from '../server.mjs'
import { until } from '../wait.mjs'

/** The players take turns. `again` keeps the turn, and `grow` gives the opponent over 64 KiB of choices. */
const TURNS = `export default {
  start: () => ({ moves: 0, turn: 0, more: 0 }),
  choices: ({ turn, more }, seat) =>
    seat === turn ? ['pass', 'again', 'grow', ...Array.from({ length: more }, (_, at) => String(at).padEnd(100))] : [],
  optional: ({ moves }) => [{ wave: moves }],
  choose(state, seat, choice, tell) {
    state.moves += 1
    state.more = choice === 'grow' ? 700 : 0
    if (choice !== 'again') state.turn = 1 - seat
    tell('all', 'moved', choice)
  },
  end: () => null,
  view: ({ moves }) => ({ moves }),
}`

/** Both are asked. The second seat's choice asks the first once more, whose own choice then causes no prompt. */
const QUIET = `export default {
  wire: 'battle',
  start(players, tell) {
    const ids = players.map(it => it.id)
    tell('all', 'TURN_ACTION', { player: ids })
    return { ids, isDone: false }
  },
  choices: ({ isDone }, seat) => (seat === 0 && isDone ? [] : ['go']),
  choose(state, seat, _, tell) {
    if (seat === 0) state.isDone = true
    else tell('all', 'TURN_ACTION', { player: state.ids })
  },
  end: () => null,
  view: ({ isDone }) => ({ isDone }),
}`

/** Frames that are sent whether or not anybody moves. */
const PERIODIC = ['ping', 'pong', 'updateState']

let server
before(async () => (server = await startServer({ ...PATIENT, PACKS_DIR: writePack('turns', TURNS) })))
afterEach(closeClients)
after(() => server?.stop())

/** Returns two players whose battle has begun, and who await no answer. @param {Parameters<typeof Client.create>[1]} [options] */
async function start(options, url = server.url) {
  const pair = [await Client.create(url, options), await Client.create(url, options)]
  for (const player of pair) await player.join()
  await until('the start', () => pair[0].offers.length > 0 && pair[1].status.view)
  for (const player of pair) await player.ask('getState')
  return pair
}

/** Returns the names of the frames that these clients send and receive from now on. @param {Client[]} clients */
function countFrames(clients) {
  const [up, down] = [[], []]
  for (const { network } of clients) {
    network.socket.onAnyOutgoing(name => PERIODIC.includes(name) || up.push(name))
    network.socket.io.on('packet', ({ id, data }) => PERIODIC.includes(data[0]) || down.push(id === undefined ? data[0] : 'ack'))
  }
  return { up, down }
}

/** Plays a choice, and waits until both have the next choices. @param {Client[]} pair @param {string} choice */
async function move(pair, choice) {
  const { moves } = pair[0].state
  assert.equal(await pair.find(it => it.status.choices.length > 0).choose(choice), true)
  await until('the next choices', () => pair.every(it => it.status.optional[0]?.wave === moves + 1))
}

test('a move takes one frame up and three down', async () => {
  const pair = await start()
  const { up, down } = countFrames(pair)
  for (const choice of ['pass', 'again', 'pass', 'pass']) {
    await move(pair, choice)
    assert.deepEqual([up.splice(0), down.splice(0).sort()], [['submitPlayerSelection'], ['ack', 'battleStep', 'battleStep']])
  }
})

test('a node that ignores the request for steps causes the same events', async () => {
  const heardWith = async options => {
    const pair = await start(options)
    const heard = []
    for (const name of ['battleEvent', 'timerSnapshot', 'battleMessage', 'state', 'choose', 'clock'])
      pair[1].on(name, (...args) => heard.push([name, ...args]))
    for (const choice of ['pass', 'pass', 'pass']) await move(pair, choice)
    const shape = (key, value) => (/time|turn$|total$|battleId/i.test(key) ? typeof value : value)
    return JSON.parse(pair.reduce((text, it, seat) => text.replaceAll(it.playerId, seat), JSON.stringify(heard, shape)))
  }
  const single = await heardWith({ tap: socket => delete socket.io.opts.query.steps })
  assert.equal(new Set(single.map(([name]) => name)).size, 6)
  assert.deepEqual(await heardWith(), single)
})

test('a player who moves again is asked after their choice has resolved', async () => {
  const [ann] = await start()
  await ann.choose('again')
  assert.equal(ann.state.moves, 1)
  assert.deepEqual(await ann.next('choose'), ['pass', 'again', 'grow'])
})

test('choices that are too large for a step are fetched', async () => {
  const pair = await start()
  const { up } = countFrames(pair)
  await move(pair, 'grow')
  assert.deepEqual([up, pair[1].status.choices.length], [['submitPlayerSelection', 'getAvailableSelection'], 703])
})

test('a step from before a choice does not open its prompt again', async t => {
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: writePack('quiet', QUIET) })
  t.after(stop)
  const [ann, bob] = await start({}, url)
  await until('his choices', () => bob.offers.length > 0)
  const { socket } = ann.network
  const held = []
  socket.packet = packet => held.push(packet)
  const choosing = ann.choose('go')
  await Promise.all([ann.next('battleStep'), bob.choose('go')])
  const { up } = countFrames([ann])
  delete socket.packet
  for (const packet of held) socket.packet(packet)
  assert.equal(await choosing, true)
  await until('a query or a prompt', () => up.length > 0 || ann.offers.length > 1)
  await ann.ask('getState')
  assert.deepEqual([ann.offers.length, ann.status.choices], [1, []])
})
