// Mistakes in the rules that could decide a game: at deployment, and in a battle on a real node.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { launch, temporary } from '../programs.mjs'
import { Node, PATIENT, startServer, writePack } from '../server.mjs'
import { until } from '../wait.mjs'

/** The players take turns to say three words. @param {string} members */
const rulesWith = members => `export default {
  replicate: 'state',
  start: () => ({ words: [] }),
  choices: ({ words }, seat) => (words.length % 2 === seat ? [{ $form: { type: 'string' } }] : []),
  choose(state, seat, word) { state.words.push(word) },
  end: ({ words }) => words.length > 2 && { winner: 1 },
  ${members}
}`
const BROKEN_VALIDATE = 'validate: (state, seat, word) => (state.words.length > 0 ? state.wrods.includes(word) : null)'

test('a new version is refused for a mistake that could decide a game or reveal a secret', async t => {
  const PACKS_DIR = temporary()
  writePack('words', rulesWith(''), PACKS_DIR)
  const { node, stop } = await startServer({ PACKS_DIR })
  t.after(stop)
  const activate = (/** @type {string} */ members) => (writePack('zeta', rulesWith(members), PACKS_DIR), node.cli('cluster', 'activate-pack', 'zeta'))
  for (const [members, message] of [
    ["turns: 'hiden'", /`turns` must be 'hidden' or 'public'/],
    ["turn: 'hidden'", /no `turns`/],
    ["wire: 'Battle'", /`wire` must be/],
    ["replicate: 'states'", /`replicate` must be/],
    ['playerView: () => ({})', /no `view`/],
    ['view: undefined', /`view` must be a function/],
    ['choose(state, seat, word) { state.words.push(word); state.seen = new Set(state.words) }', /a Set at \.seen/],
    ['end: ({ words }) => words.length > 2', /end\(\) must return/],
    ['start: ({ players }) => ({ words: [], size: players.length })', /TypeError[\s\S]*rules\.js:7/],
    ['validate: () => ({ ok: true })', /validate\(\) must return/],
    [BROKEN_VALIDATE, /validate\(\) crashed[\s\S]*rules\.js:7/],
  ]) await assert.rejects(activate(members), message)
  await activate("validate: (state, seat, word) => word === 'sesame'")
  await activate('checkTeam: team => (team?.words ? null : "No words"), start: ([{ team }]) => ({ words: team.words })')
  await activate("validate() { throw new Error('Illegal move') }")
})

test('a new node does not start with an unknown value of an export, and one with data does', async t => {
  const [dir, PACKS_DIR] = [temporary(), temporary()]
  const nodeIn = (/** @type {string} */ data) => new Node(['run', '--port', '0', '--data-dir', data], { PACKS_DIR, CLUSTER_ENABLED: 'false', BIND_HOST: '127.0.0.1' })
  writePack('words', rulesWith(''), PACKS_DIR)
  await (await nodeIn(dir).start()).terminate()
  writePack('words', rulesWith("turns: 'hiden'"), PACKS_DIR)
  await assert.rejects(nodeIn(temporary()).start(), /`turns` must be/)
  const node = await nodeIn(dir).start()
  t.after(() => node.terminate())
  assert.deepEqual(node.lines('has a mistake'), [])
  const check = launch([process.env.SERVERV2_BIN, 'config', 'check', '--data-dir', dir], { env: node.env })
  assert.equal(await check.ended, 0)
  assert.match(check.tail, /has a mistake.*turns. must be/)
  await assert.rejects(node.cli('cluster', 'activate-pack', 'words'), /`turns` must be/)
})

test('neither run nor dev starts a new cluster whose battles would all fail', async () => {
  for (const [mode, members, message] of /** @type {const} */ ([
    ['dev', 'playerView: () => ({})', /no `view`/],
    ['run', 'start: () => ({ words: [], best: Infinity })', /Infinity at \.best/],
  ])) {
    const settings = { PACKS_DIR: writePack('words', rulesWith(members)), CLUSTER_ENABLED: 'false', BIND_HOST: '127.0.0.1' }
    await assert.rejects(new Node([mode, '--port', '0', '--data-dir', temporary()], settings).start(), message)
  }
})

test('a battle in which validate crashes ends as a failure, and the log names the line', async t => {
  const { url, node, stop } = await startServer({ ...PATIENT, TURN_TIME_LIMIT: '3', PACKS_DIR: writePack('words', rulesWith(BROKEN_VALIDATE)) })
  t.after(() => (closeClients(), stop()))
  const [ann, bob] = [await Client.create(url), await Client.create(url)]
  for (const player of [ann, bob]) await player.join()
  await until('the first word', () => ann.status.choices.length > 0 && ann.choose('heron'))
  await until('the second prompt', () => bob.status.choices.length > 0)
  await assert.rejects(bob.choose('wren'), { code: 'CHOICE_REFUSED' })
  assert.equal((await until('the end', () => ann.status.result)).reason, 'rules_failed')
  await until('the log line', () => node.lines('a function of the rules failed').some(line => line.includes('rules.js:7')))
})
