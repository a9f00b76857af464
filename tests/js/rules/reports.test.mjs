// What each reader gets of a scripted battle's report, wherever it is stored.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { patch } from 'jsondiffpatch'

import { backend, SECRETS } from '../backend.mjs'
import { closeAll } from '../player.mjs'
import { startServer, writeFiles } from '../server.mjs'
import { startPostgres } from '../services.mjs'
import { until } from '../wait.mjs'
import { lettersPack, meet, rest, STEADY, writers } from './letters.mjs'

afterEach(closeAll)

/** Each word is whispered to the next player. After `noise`, each viewer has a part that does not compress. @param {string} more */
const rules = more => `const SECRETS = ['heron', 'walrus']
export default {
  ${more}
  start: () => ({ words: [] }),
  choices: ({ words }, seat) => (seat === words.length % 2 ? ['one', 'two', 'noise', 'fail', 'win'] : []),
  choose({ words }, seat, word, tell) {
    if (word === 'fail') throw new Error('no ' + SECRETS[seat])
    words.push(word)
    tell(1 - seat, 'WHISPER', { text: 'psst' + (1 - seat) })
    tell('all', 'SAID', { word })
  },
  end: ({ words }) => words.at(-1) === 'win' && { winner: 0 },
  view: ({ words }, viewer) => ({
    words,
    hands: SECRETS.map((card, seat) => (viewer === seat || viewer === 'report' ? card + words.length : null)),
    ...(viewer === 'report' && { deck: 'pike' }),
    ...(viewer === 0 && words.includes('noise') && { noise: Array.from({ length: 20000 }, Math.random).join() }),
  }),
}`

/** @param {import('node:test').TestContext} t @param {Record<string, string>} env */
async function serve(t, env, more = '') {
  const { node, stop } = await startServer({ ...STEADY, ...SECRETS, PACKS_DIR: writeFiles({ 'rules.js': rules(more) }, lettersPack()), ...env })
  t.after(stop)
  return node
}

/** Plays a battle, and returns its players and the backend's report. @param {import('../server.mjs').Node} node @param {string[]} words */
async function play(node, words) {
  const players = await writers(node, node)
  const roomId = await meet(players)
  for (const [at, word] of words.entries()) {
    await players[at % 2].sees(...words.slice(0, at))
    await players[at % 2].ask('submitPlayerSelection', word)
  }
  const whole = await until('the report', async () => {
    const found = await backend(node, `/battles/${roomId}/report`)
    return (found.battle_messages?.length > 0 || /failed/.test(found.metadata?.battleMessages)) && found
  })
  return { players, whole }
}

/** @param {unknown} value */
const secretsIn = value => [...new Set(JSON.stringify(value).match(/heron|walrus|pike|psst\d|\$record|audiences/g))].sort()

/** @param {import('node:test').TestContext} t */
async function database(t) {
  const { env, server } = await startPostgres()
  t.after(() => server.stop())
  return env
}

for (const [name, envOf, more] of [
  ['deferred', () => ({}), ''],
  ['recorded', () => ({ DEFER_BATTLE_REPORTS: 'false' }), "views: 'message',"],
  ['in PostgreSQL', database, "replicate: 'state',"],
]) {
  test(`each reader gets only their part of a report that is ${name}`, async t => {
    const node = await serve(t, await envOf(t), more)
    const { players, whole } = await play(node, ['one', 'two', 'win'])
    const [stranger] = await writers(node)
    for (const [token, secrets, player] of [
      [undefined, []],
      ['no token', []],
      [stranger.token, []],
      [players[0].token, ['heron', 'psst0'], players[0]],
      [players[1].token, ['psst1', 'walrus'], players[1]],
      [SECRETS.BACKEND_SECRET, ['$record', 'heron', 'pike', 'psst0', 'psst1', 'walrus']],
    ]) {
      const { status: _, ...report } = await rest(node, `/battles/${whole.id}`, { token })
      assert.deepEqual(secretsIn(report), secrets)
      assert.deepEqual((await rest(node, '/battles', { token })).data, [report])
      const { battle_messages: messages, final_state: { sequenceId, $record, ...state } } = report
      assert.deepEqual([...messages.map(it => it.sequenceId), sequenceId], [...messages.keys(), messages.length - 1])
      assert.deepEqual(messages.reduce((view, it) => patch(view, structuredClone(it.stateDelta)), {}), state)
      assert.deepEqual(messages.filter(it => it.type === 'SAID').map(it => it.data.word), state.words)
      if (!player) continue
      await player.hears('BATTLE_END')
      assert.deepEqual(messages, player.heard('battleEvent'))
      assert.deepEqual((await rest(node, `/players/${player.id}/data`, { token })).battles[0].messages, messages)
    }
    const shown = await node.operate('battle', 'show', whole.id)
    assert.deepEqual([shown.messages, shown.state], [whole.battle_messages, whole.final_state])

    const { whole: failed } = await play(node, ['fail'])
    assert.match(failed.metadata.battleMessages, /no heron/)
    assert.equal((await rest(node, `/battles/${failed.id}`)).metadata.battleMessages, 'the rules failed')
    assert.deepEqual(secretsIn(await rest(node, '/battles')), [])
  })
}

test("a report that has no room for its viewers' parts is kept for the studio", async t => {
  const node = await serve(t, {})
  const { whole } = await play(node, ['noise', 'win'])
  assert.equal(whole.final_state.deck, 'pike')
  const { battle_messages, final_state, metadata } = await rest(node, `/battles/${whole.id}`)
  assert.deepEqual([battle_messages, final_state, metadata.battleMessages], [[], {}, 'withheld: may be private'])
})

test("the report of rules with wire: 'battle' is public, without its record", async t => {
  const source = rules("wire: 'battle',").replace('start: () => ({ words: [] })', "start: (_, tell) => (tell('all', 'TURN_ACTION'), { words: [] })")
  const node = await serve(t, { PACKS_DIR: writeFiles({ 'rules.js': source }, lettersPack()) })
  const { whole } = await play(node, ['one', 'win'])
  assert.deepEqual(secretsIn(await rest(node, `/battles/${whole.id}`)), ['heron', 'pike', 'psst0', 'psst1', 'walrus'])
})
