// Rules that number their cards with a counter outside the state: players get back what they saw, or the battle fails.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { serverv2, startCluster, startServer, writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { invite, lettersPack, meet, rest, STEADY, unloaded, Writer, writers } from './letters.mjs'

/** Either player may write at any time. `slow` takes long enough to cause a checkpoint. @param {string} members */
const rules = members => `let ids = 0
export default {
  start: () => ({ words: [] }),
  choices: () => [{ $form: { type: 'string' } }],
  choose(state, seat, word) {
    for (let at = 0; word === 'slow' && at < 3e5; at += 1);
    state.words.push(word + (ids += 1))
  },
  end: ({ words }) => words.at(-1)?.startsWith('win') && { winner: 0 },
  ${members}
}`
const SAVES = 'save: state => state, load: saved => saved'
const STATE = "replicate: 'state'"

after(closeAll)

/**
 * Starts nodes on which another battle has already used some ids.
 * @param {import('node:test').TestContext} t @param {string} members @param {typeof startServer | typeof startCluster} [start]
 */
async function serve(t, members, start = startServer) {
  const dir = writeFiles({ 'rules.js': rules(members) }, lettersPack())
  const { node, nodes = [node], stop } = await start({ ...STEADY, RATE_LIMIT_AUTH: '0', PACKS_DIR: dir })
  t.after(stop)
  const earlier = await writers(nodes[0], nodes[0])
  await meet(earlier)
  for (const word of ['a', 'b', 'c', 'win']) await earlier[0].choose(word)
  return { dir, nodes }
}

/** Kills a node, and connects the player's session again. @param {import('../server.mjs').Node} node @param {Writer} player */
async function restart(node, player) {
  await node.kill()
  await node.start()
  return eventually('a login', () => Writer.at(node, player.account))
}

/** @param {import('../server.mjs').Node[]} nodes */
const hasAlert = async nodes => /replica_faults_total\S*"differed"\S* [1-9]/.test(String(await Promise.all(nodes.map(it => it.metrics()))))

describe('rules that are not deterministic', { concurrency: true }, () => {
  test('fail after a restart, with an alert and a file to replay', async t => {
    const { dir, nodes: [node] } = await serve(t, '')
    const [ann, bob] = await writers(node, node)
    const room = await meet([ann, bob])
    await ann.choose('one')
    const back = await restart(node, ann)
    await until('the end', async () => (await rest(node, `/players/${ann.id}/battles`)).data[0]?.ended_at)
    assert.doesNotMatch(JSON.stringify(back.events), /one\d/)
    assert.match(await node.freshMetrics(), /replica_faults_total\S*"given_up"\S* 1/)
    const { data: [{ id }] } = await rest(node, `/players/${ann.id}/battles`)
    const report = await rest(node, `/battles/${id}`)
    assert.deepEqual([report.winner_id, report.end_reason], [null, 'rules_failed'])
    const replayed = await serverv2('rules', 'replay', join(node.dir, 'failed-battles', `${room}.json`), '--rules', dir).catch(error => error)
    assert.match(replayed.stdout, /depends on other battles/)
  })

  test('continue from a checkpoint that matches', async t => {
    const { nodes: [node] } = await serve(t, SAVES)
    const [ann, bob] = await writers(node, node)
    const room = await invite(ann, bob)
    await ann.open(room)
    await ann.choose('one')
    await ann.choose('slow')
    const { words } = await ann.ok('getState')
    await ann.ok('closeBattle')
    await unloaded(node, room)
    assert.deepEqual((await (await restart(node, bob)).open(room)).words, words)
  })

  test('fail when an idle battle is opened', async t => {
    const { nodes: [node] } = await serve(t, '')
    const [ann, bob] = await writers(node, node)
    const room = await invite(ann, bob)
    await ann.write(room, 'one')
    await unloaded(node, room)
    await bob.ok('openBattle', { roomId: room })
    assert.deepEqual(await bob.result(room), [null, 'rules_failed'])
    assert.doesNotMatch(JSON.stringify(bob.events), /one\d/)
  })

  test('show two nodes one battle, and are reported by a replay when it has ended', async t => {
    // A new cluster would refuse the rules if its random players met the counter.
    const choose = "choose(state, seat, word) { state.words.push(['one', 'win'].includes(word) ? word + (ids += 1) : word) }"
    const { nodes } = await serve(t, choose, startCluster)
    const players = await writers(nodes[0], nodes[1])
    await meet(players)
    await players[0].choose('one')
    await players[1].sees(...(await players[0].ok('getState')).words)
    // A node that has replayed every battle has the owner's count, so it may take several.
    for (let left = 16; left > 0 && !(await hasAlert(nodes)); left -= 1) {
      const next = await writers(nodes[0], nodes[0])
      await meet(next)
      await next[0].choose('win')
    }
    await until('the alert', () => hasAlert(nodes))
  })

  test('commit a large state, and a slow choice although the opponent keeps choosing', async t => {
    const large = `start: () => ({ words: [], map: Array.from({ length: 12000 }, Math.random) }), view: ({ words }) => ({ words: words.filter(it => /slow/.test(it)) }),`
    const { nodes } = await serve(t, `${STATE}, ...{ ${large} },`, startCluster)
    const [ann, bob] = await writers(nodes[0], nodes[1])
    await meet([ann, bob])
    let isDone = false
    const chatter = (async () => {
      while (!isDone) await bob.ask('submitPlayerSelection', 'a')
    })()
    await ann.choose('slow').finally(() => (isDone = true))
    await chatter
  })

  test('play on if they replicate their state, with simultaneous choices and the death of all nodes', async t => {
    const { nodes } = await serve(t, STATE, startCluster)
    const players = await writers(nodes[0], nodes[1])
    const [waiting] = [await invite(...players), await meet(players)]
    for (let round = 0; round < 5; round++) await Promise.all(players.map((player, seat) => player.choose('ab'[seat])))
    await players[0].until('all words', () => players[0].view.words.length === 10)
    const { words } = players[0].view
    await players[1].sees(...words)
    await Promise.all(nodes.map(node => node.kill()))
    await Promise.all(nodes.map(node => node.start()))
    const back = await eventually('a login', () => Writer.at(nodes[2], players[0].account))
    await back.sees(...words)
    await back.choose('win')
    const report = await until('the report', async () => {
      const { data } = await rest(nodes[1], `/players/${back.id}/battles`)
      return data[0]?.ended_at && (await rest(nodes[1], `/battles/${data[0].id}`)).final_state?.words
    })
    assert.deepEqual(report, [...words, 'win1'])
    assert.ok((await back.listed(waiting)).isYourTurn)
  })
})
