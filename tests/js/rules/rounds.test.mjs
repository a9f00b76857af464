// The steps of many battles on one node, which share their calls' batches and their Raft entries.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { startServer, UNLIMITED, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { lettersPack, meet, writers } from './letters.mjs'

/** @import { Writer } from './letters.mjs' */

afterEach(closeAll)

/** The first player writes listed words. @param {string} mode */
const rules = mode => `export default {
  replicate: '${mode}',
  start: () => ({ words: [] }),
  choices: (state, seat) => (seat === 0 ? ['go', 'loop', 'throw', 'blind'] : []),
  choose({ words }, seat, word) {
    words.push(word)
    if (word === 'throw') throw new Error('a planned failure')
    while (word === 'loop');
  },
  end: () => null,
  view: ({ words }, seat) => (seat === 1 && words.at(-1) === 'blind' ? null.view : { words }),
}`

/** Starts a node with battles that share a rules process. @param {import('node:test').TestContext} t @param {string} mode @param {number} count */
async function startBattles(t, mode, count) {
  const pack = writeFiles({ 'rules.js': rules(mode) }, lettersPack())
  const { node, stop } = await startServer({ ...UNLIMITED, PLAYER_EVENTS_PER_SECOND: '10000', RATE_LIMIT_AUTH: '0', PACKS_DIR: pack })
  t.after(stop)
  /** @type {Writer[][]} */
  const pairs = []
  while (pairs.length < count) {
    pairs.push(await writers(node, node))
    await meet(pairs.at(-1))
  }
  return { node, pairs }
}

/** Writes the next word, and waits until both players see it once. @param {Writer[]} pair */
async function go(pair) {
  const words = [...pair[0].view.words, 'go']
  await pair[0].choose('go')
  await Promise.all(pair.map(player => player.sees(...words)))
}

for (const mode of ['choices', 'state']) {
  test(`steps that wait together share an entry, with ${mode}`, async t => {
    const { node, pairs } = await startBattles(t, mode, 24)
    const applied = async () => Number(/^serverv2_raft_index\S*upto="applied"\S* (\d+)/m.exec(await node.freshMetrics())[1])
    // Background work only adds entries, so a slow host needs more attempts.
    await until('a quarter of an entry per step', async () => {
      const before = await applied()
      await Promise.all(pairs.map(go))
      return (await applied()) - before <= pairs.length / 4
    })
  })

  test(`a step that fails in a batch ends only its own battle, with ${mode}`, async t => {
    const { node, pairs } = await startBattles(t, mode, 9)
    for (const [word, signal] of [['blind', 'SIGCONT'], ['throw', 'SIGCONT'], ['loop', 'SIGCONT'], ['throw', 'SIGKILL']]) {
      const [[culprit]] = pairs.splice(2, 1)
      // The calls pile up behind the first one.
      node.killRules('SIGSTOP')
      const done = [...pairs.slice(0, 2).map(go), culprit.ask('submitPlayerSelection', word), ...pairs.slice(2).map(go)]
      await node.freshMetrics()
      node.killRules(signal)
      await Promise.all([...done, culprit.hears('roomClosed')])
      await Promise.all(pairs.map(go))
    }
    assert.deepEqual(pairs.flat().flatMap(player => player.heard('roomClosed')), [])
  })
}
