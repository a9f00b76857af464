// What a node's log has of the rules' console output and exceptions.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { freePorts, temporary } from '../programs.mjs'
import { devNode, memberSettings, Node, OWN_ENGINE, PATIENT, writeFiles, writePack } from '../server.mjs'
import { until } from '../wait.mjs'
import { built, pair, project } from './boardgame-io/projects.mjs'

afterEach(closeClients)

/** The players take turns to say a word. One that begins with `ace` throws in line 9. @param {string} replicate */
const rulesWith = replicate => `export default {
  replicate: '${replicate}',
  start: () => ({ words: [] }),
  choices: ({ words }, seat) => (words.length % 2 === seat ? [{ $form: { type: 'string' } }] : []),
  end: () => null,
  choose(state, seat, word) {
    console.log('said', word)
    state.words.push(word)
    if (word.startsWith('ace')) throw new RangeError(word)
  },
}`
/** @param {string} replicate @param {string} engine */
const packWith = (replicate, engine) =>
  writeFiles({ 'pack.json': JSON.stringify({ id: 'words', rules: 'rules.js', engine }), 'rules.js': rulesWith(replicate) })

/** @param {import('node:test').TestContext} t @param {'dev' | 'run'} mode @param {string} PACKS_DIR */
async function serve(t, mode, PACKS_DIR, more = {}) {
  const [env, address] = [{ ...PATIENT, PACKS_DIR, NODEJS_PATHS: process.execPath, LOG_FORMAT: 'json', ...more }, `127.0.0.1:${(await freePorts(1))[0]}`]
  const args = ['run', '--port', '0', '--data-dir', temporary()]
  const node = mode === 'dev' ? devNode(env) : new Node(args, { ...memberSettings(1, address, [`1=${address}`]), ...env })
  t.after(() => node.kill())
  return await node.start()
}

/** Starts a battle, and returns a function that has the player on turn say a word. @param {Node} node */
async function talk(node) {
  const players = [await Client.create(node.url), await Client.create(node.url)]
  for (const player of players) await player.join()
  return async (/** @type {string} */ word) => (await until('a prompt', () => players.find(it => it.status.choices.length > 0))).choose(word)
}

/** @param {Node} node */
const failuresOf = node => node.lines('a function of the rules failed').map(line => JSON.parse(line))

for (const [replicate, engine] of [['choices', 'quickjs'], ['state', OWN_ENGINE]]) {
  test(`dev prints the output of each move once, also if it is replayed or throws (${replicate}, ${engine})`, async t => {
    const node = await serve(t, 'dev', packWith(replicate, engine))
    const say = await talk(node)
    await say('one')
    node.killRules()
    await say('two')
    say('ace').catch(() => {})
    const { fault } = await until('the exception', () => failuresOf(node)[0])
    assert.equal(fault, 'RangeError: ace')
    assert.deepEqual(node.lines('"target":"console"').map(line => JSON.parse(line).message), ['said one', 'said two', 'said ace'])
  })
}

test('in production, a failed battle is logged with its place, and without the output, the choice or the message', async t => {
  const node = await serve(t, 'run', packWith('choices', OWN_ENGINE))
  const say = await talk(node)
  await say('a secret')
  say('ace, a secret').catch(() => {})
  await until('the end', () => node.lines('ending the battle').length > 0)
  const [{ game, function: name, source, fault }] = failuresOf(node)
  assert.deepEqual([game, name, source, fault], ['words', 'choose', 'rules.js:9', 'RangeError'])
  assert.deepEqual(node.lines('a secret'), [])
})

test('in production, a directive asks for the output alone', async t => {
  const node = await serve(t, 'run', packWith('choices', 'quickjs'), { LOG_LEVEL: 'info,console=debug' })
  await (await talk(node))('one')
  await until('the output', () => node.lines('said one').length > 0)
})

test('in production, a warning does not quote what the rules have returned', async t => {
  const validate = 'validate: ({ words }) => (words[0] === "a secret" ? { answer: words[0] } : undefined),'
  const node = await serve(t, 'run', writePack('words', rulesWith('choices').replace('end:', `${validate} end:`)))
  const say = await talk(node)
  await say('a secret')
  await until('a refusal', () => say('a guess').then(() => false, error => error.code === 'CHOICE_REFUSED'))
  await until('the warning', () => node.lines('validate() must return nothing').length > 0)
  assert.deepEqual(node.lines('a secret'), [])
})

test('an exception is logged with the id that clients see, and with its game although another has the same rules', async t => {
  const dir = temporary()
  for (const id of ['words', 'words-beta']) writePack(id, rulesWith('choices'), dir)
  const node = await serve(t, 'run', dir)
  const players = [await Client.create(node.url), await Client.create(node.url)]
  await until('the game', async () => (await (await fetch(`${node.url}/api/v1/games`)).text()).includes('words-beta'))
  for (const player of players) await player.join(undefined, { game: 'words-beta' })
  const player = await until('a prompt', () => players.find(it => it.status.choices.length > 0))
  const { id } = player.status.battle
  player.choose('ace').catch(() => {})
  const line = await until('the exception', () => failuresOf(node)[0])
  assert.deepEqual([line.game, line['room.id']], ['words-beta', id])
})

test('in production, a boardgame.io move that throws again and again is logged once, with its line', async t => {
  const game = `export default {
    setup: () => ({ barns: {} }),
    moves: { shear({ G }, barn) { throw new TypeError(barn) }, trip() { null.go() } },
  }`
  const node = await serve(t, 'run', await built(project(game)))
  const [ann] = await pair(node.url)
  const move = async (/** @type {string} */ name) => {
    await until('a prompt', () => ann.status.choices.length > 0)
    await assert.rejects(ann.choose({ action: `moves.${name}`, args: '["a secret"]' }), { code: 'CHOICE_REFUSED' })
  }
  for (let count = 0; count < 3; count++) await move('shear')
  await until('another exception', async () => (await move('trip'), failuresOf(node).length > 1))
  const places = failuresOf(node).map(it => [it.game, it.function, it.source, it.fault].join(' '))
  assert.deepEqual(places.slice(0, 2), ['game shear src/game.js:3 TypeError', 'game trip src/game.js:3 TypeError'])
  assert.deepEqual(node.lines('a secret'), [])
})

test('in production, a boardgame.io move that throws a text is logged without it', async t => {
  const node = await serve(t, 'run', await built(project('export default { moves: { shear(_, barn) { throw barn } } }')))
  const [ann] = await pair(node.url)
  await until('a prompt', () => ann.status.choices.length > 0)
  await assert.rejects(ann.choose({ action: 'moves.shear', args: '["a secret"]' }), { code: 'CHOICE_REFUSED' })
  assert.equal((await until('the exception', () => failuresOf(node)[0])).game, 'game')
  assert.deepEqual(node.lines('a secret'), [])
})
