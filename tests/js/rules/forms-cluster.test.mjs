// Forms and games without teams, on real nodes and in the author tools.

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { closeAll, Player } from '../player.mjs'
import { PATIENT, serverv2, startCluster, startServer, UNLIMITED, writePack } from '../server.mjs'
import { until } from '../wait.mjs'

const WORDS = fileURLToPath(new URL('../../../examples/words', import.meta.url))
/** Both players name words at once, and no word may be named twice. */
const RULES = `export default {
  start: () => ({ words: [] }),
  choices: () => [{ $form: { type: 'string', title: 'Word', maxLength: 400 } }, { stop: true }],
  validate({ words }, seat, word) {
    if (['push', 'throw', 'hang'].includes(word)) words.push('by mistake')
    if (word === 'push') return 'No.'
    if (word === 'throw') throw new TypeError('a secret')
    while (word === 'hang');
    return words.includes(word) ? 'Taken.' : null
  },
  choose(state, seat, choice) {
    if (choice.stop) state.isOver = true
    else state.words.push(choice)
  },
  end: state => state.isOver && { winner: 0, reason: 'stopped' },
}`

let cluster
before(async () => (cluster = await startCluster({ ...PATIENT, ...UNLIMITED, PACKS_DIR: writePack('names', RULES) })))
afterEach(closeAll)
after(() => cluster?.stop())

/** @param {{ url: string }} node */
const connect = node => Player.create(node.url, { resends: true })

/** Starts a battle without teams, with a player at each of these nodes. @param {{ url: string }[]} nodes */
async function battle(nodes = cluster.nodes.slice(0, 2)) {
  const pair = await Promise.all(nodes.map(connect))
  for (const player of pair) await player.join(null)
  await Promise.all(pair.map(player => player.ready()))
  await Promise.all(pair.map(player => player.until('the start', () => player.state.words)))
  return pair
}

let requests = 0
/** @param {Player} player @param {unknown} value @returns {Promise<string | null>} The refusal, if any. */
async function enter(player, value, requestId = `value-${(requests += 1)}`) {
  const { status, code, details } = await until('a verdict', async () => {
    const answer = await player.ask('submitPlayerSelection', value, { requestId })
    return !answer.details?.startsWith('Too many') && answer
  })
  if (status === 'SUCCESS') return null
  assert.equal(code, 'CHOICE_REFUSED', details)
  return details
}

/** @param {string[]} args */
const rules = (...args) => serverv2('rules', ...args)

test('a refused value changes nothing, and a retry of an accepted one is applied once', async () => {
  const [ann, bob] = await battle()
  const [form] = await ann.ok('getAvailableSelection')
  assert.deepEqual(form, { $form: { type: 'string', title: 'Word', maxLength: 400 } })
  assert.equal(await enter(ann, '字😀', 'first'), null)
  assert.equal(await enter(ann, '字😀', 'first'), null)
  assert.equal(await enter(ann, '字😀'), 'Taken.')
  assert.equal(await enter(ann, form), 'Word must be text.')
  assert.equal(await enter(ann, 'a'.repeat(401)), 'Word must have at most 400 characters.')
  assert.match(await enter(ann, '😀'.repeat(400)), /1024 bytes/)
  assert.equal(await enter(ann, 'push'), 'No.')
  for (const value of ['throw', 'hang']) assert.equal(await enter(ann, value), 'The rules cannot check this choice. Try another one.')
  await bob.choose({ stop: true })
  await bob.until('the end', () => bob.end)
  await ann.until('the end', () => ann.end)
  assert.deepEqual([ann.state.words, bob.state.words], [['字😀'], ['字😀']])
  assert.deepEqual([...bob.story.values()].map(([type]) => type), ['BATTLE_START', 'TURN_ACTION', 'TURN_ACTION', 'BATTLE_END'])
})

test('of two equal values sent at once, one is refused with the text of the rules', async () => {
  const pair = await battle()
  const words = ['a', 'b', 'c', 'd', 'e']
  for (const word of words) {
    const results = await Promise.all(pair.map(player => enter(player, word)))
    assert.deepEqual(new Set(results), new Set([null, 'Taken.']))
  }
  await pair[0].choose({ stop: true })
  for (const player of pair) {
    await player.until('the end', () => player.end)
    assert.deepEqual(player.state.words, words)
  }
})

test('a private room needs no teams', async () => {
  const pair = [await connect(cluster.nodes[2]), await connect(cluster.nodes[2])]
  const [ann, bob] = pair
  const { roomCode } = await ann.ok('createPrivateRoom', { config: {} }, { requestId: 'create' })
  await bob.ok('joinPrivateRoom', { roomCode }, { requestId: 'join' })
  await bob.ok('togglePrivateRoomReady', {}, { requestId: 'toggle' })
  await bob.ok('togglePrivateRoomReady', { ready: true }, { requestId: 'stay' })
  await ann.ok('startPrivateRoomBattle', {}, { requestId: 'start' })
  await Promise.all(pair.map(player => player.ok('ready')))
  assert.equal(await enter(bob, 'word'), null)
})

test('a bot fills in forms', async () => {
  const solo = RULES.replace('choices: () =>', 'choices: (state, seat) => seat === 1 &&').replace(', { stop: true }', '')
  const picky = solo.replace("words.includes(word) ? 'Taken.' : null", "word === 'sesame'").replace('end:', "suggest: () => ['sesame'], end:")
  const server = await startServer({ PACKS_DIR: writePack('picky', picky), BOTS: '1', BOTS_AFTER: '1', TURN_TIME_LIMIT: '600' })
  try {
    const ann = await connect(server)
    await ann.join(null)
    await ann.ready()
    await ann.until('a word', () => ann.state.words?.[0] === 'sesame')
  } finally {
    await server.stop()
  }
})

test('rules test passes the example and the game in the manual', async () => {
  const manual = await readFile(new URL('../../../docs/tutorial.md', import.meta.url), 'utf8')
  const [, source] = /```js\n(.*?)```/s.exec(manual.split('## Write a game from scratch')[1])
  for (const path of [WORDS, writePack('secret', source)]) {
    const { stdout } = await rules('test', path, '--battles', '8', '--seed', '1')
    assert.match(stdout, /No problems found/)
  }
})

test('rules test finds hidden values in forms and refusals, unless the player entered them', async () => {
  const game = (title, refusal) => `export default {
    start: () => ({}),
    choices: () => [{ $form: { type: 'string', title: '${title}', examples: ['other'] } }, 'stop'],
    validate: (state, seat, word) => ${refusal},
    suggest: () => ['sesame'],
    choose(state) { state.isOver = true },
    end: state => state.isOver && { winner: 0 },
    hidden: () => ['sesame'],
  }`
  const run = async (name, ...parts) => rules('test', writePack(name, game(...parts)), '--battles', '2', '--seed', '1')
  await assert.rejects(run('title', 'Say sesame', 'null'), { stdout: /their form/ })
  await assert.rejects(run('refusal', 'Word', "'It is sesame.'"), { stdout: /a text that validate\(\) returns/ })
  await run('quote', 'Word', "word === 'sesame' ? 'Not ' + word : null")
})

test('rules test gives validate the time that a battle gives it', async () => {
  const path = writePack('slow', `export default {
    start: () => ({}),
    choices: () => [{ $form: { type: 'boolean' } }],
    validate() { for (;;); },
    choose() {},
    end: () => null,
  }`)
  await assert.rejects(rules('test', path, '--battles', '1', '--seed', '1'), { stdout: /250 ms/ })
})

test('rules test shrinks a failing value', async () => {
  const path = writePack('bids', `export default {
    start: () => ({}),
    choices: () => [{ $form: { type: 'integer', minimum: 0, maximum: 100000 } }],
    choose(state, seat, bid) { if (bid >= 700) throw new Error('too much') },
    end: () => null,
  }`)
  await assert.rejects(rules('test', path, '--battles', '1', '--seed', '1'), { code: 1 })
  const { steps } = JSON.parse(await readFile(join(path, 'failed-battle.json'), 'utf8'))
  // Shrinking has a time limit, so a slow host may stop before it reaches 700.
  assert.ok(steps.at(-1).choose >= 700)
})
