// A game whose rules loop or crash does not starve the others on its node.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { closeAll } from '../player.mjs'
import { temporary } from '../programs.mjs'
import { startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { lettersPack, STEADY, writers } from './letters.mjs'

/** @import { Writer } from './letters.mjs' */

const MISTAKES = `while (choice === 'loop');
    for (const kept = []; choice === 'hoard'; ) kept.push(new Uint8Array(1 << 20).fill(1))
    $&`

/** Starts a node with the games `letters` and `stuck`. @param {import('node:test').TestContext} t @param {Record<string, string>} [env] */
async function twoGames(t, env) {
  const PACKS_DIR = temporary()
  const rules = readFileSync(join(lettersPack({ dir: join(PACKS_DIR, 'letters') }), 'rules.js'), 'utf8')
  const stuck = rules.replace('if (choice.wave)', MISTAKES).replace('save:', "checkTeam(team) { while (team === 'loop'); },\n  $&")
  const files = { 'pack.json': '{"id": "stuck", "rules": "rules.js"}', 'rules.js': stuck }
  writeFiles(files, lettersPack({ dir: join(PACKS_DIR, 'stuck') }))
  const { node, stop } = await startServer({ ...STEADY, ...UNLIMITED, RATE_LIMIT_AUTH: '0', PACKS_DIR, ...env })
  t.after(() => (closeAll(), stop()))
  /** Starts a battle, and returns its players. @param {string} game */
  const meet = async game => {
    const pair = await writers(node, node)
    for (const player of pair) await player.ok('joinMatchmaking', { game, ruleSetId: 'live', team: null })
    await Promise.all(pair.map(player => player.hears('matchSuccess').then(() => player.ok('ready'))))
    await Promise.all(pair.map(player => player.hears('TURN_ACTION')))
    return pair
  }
  return { node, meet, rules, PACKS_DIR }
}

/** Submits a choice whose answer may never come. @param {Writer} player @param {string} choice */
const submit = (player, choice) => player.socket.emit('submitPlayerSelection', choice, () => {})

test('a game is played at its own pace while many battles of another loop and throw', async t => {
  const { node, meet } = await twoGames(t)
  const [pair, stuck] = [await meet('letters'), []]
  while (stuck.length < 24) stuck.push((await meet('stuck'))[0])
  const failed = () => stuck.filter(player => player.heard('roomClosed').length > 0).length

  const began = performance.now()
  stuck.forEach((player, at) => submit(player, at % 8 === 7 ? 'fail' : 'loop'))
  let [turn, longest] = [0, 0]
  await until('the failure of the looping battles', async () => {
    const at = performance.now()
    await pair[turn++ % 2].choose('pass')
    longest = Math.max(longest, performance.now() - at)
    return failed() === stuck.length
  }, 600_000)
  // Both times grow on a busy host.
  const total = performance.now() - began
  t.diagnostic(`${turn} moves in ${Math.round(total)} ms, the longest in ${Math.round(longest)} ms`)
  assert.ok(longest < total / 10)

  const page = await node.freshMetrics()
  const value = (/** @type {string} */ name, /** @type {string} */ game) => Number(new RegExp(`^serverv2_game_${name}\\{.*game="${game}".*\\} (.+)`, 'm').exec(page)[1])
  assert.deepEqual(['letters', 'stuck'].map(game => value('failed_battles_total', game)), [0, stuck.length])
  assert.ok(value('rules_cpu_seconds_total', 'stuck') > 10 * value('rules_cpu_seconds_total', 'letters'))
})

test('a game starts and goes on while the processes of another are ended for their memory', async t => {
  const { node, meet } = await twoGames(t, { RULES_MEMORY_MIB_MAX: '96' })
  const [[ann], [hoarder]] = [await meet('letters'), await meet('stuck')]
  submit(hoarder, 'hoard')
  await node.logged(/the rules processes have reached a bound/)
  await ann.choose('win')
  const [cy] = await meet('letters')
  await cy.choose('win')
  for (const player of [ann, cy]) assert.equal((await player.hears('BATTLE_END')).data.winner, player.id)
})

test('a game admits players while another refuses those who wait behind a looping checkTeam', async t => {
  const { node, meet } = await twoGames(t)
  const players = await writers(...Array(24).fill(node))
  /** @type {any[]} */
  const answers = []
  for (const { socket } of players) socket.emit('joinMatchmaking', { game: 'stuck', ruleSetId: 'live', team: 'loop' }, it => answers.push(it))
  await meet('letters')
  await until('a refusal that can be retried', () => answers.some(it => it.details === 'Failed to add to matchmaking queue'))
})

test('the waiting players of a game are checked again while a new version of another loops', async t => {
  const { node, rules, PACKS_DIR } = await twoGames(t)
  const checks = { stuck: "while (team === 'old');", letters: "if (team === 'old') return 'too old'" }
  const [refused, dirs] = [[], []]
  for (const [game, check] of Object.entries(checks)) {
    const [player] = await writers(node)
    await player.ok('joinMatchmaking', { game, ruleSetId: 'live', team: 'old' })
    player.socket.on('matchmakingError', () => refused.push(game))
    dirs.push(writeFiles({ 'rules.js': rules.replace('save:', `checkTeam(team) { ${check} },\n  $&`) }, join(PACKS_DIR, game)))
  }
  await node.cli('deploy', ...dirs)
  await until('both refusals', () => refused.length === 2)
  assert.deepEqual(refused, ['letters', 'stuck'])
})
