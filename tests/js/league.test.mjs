// `examples/league` on three nodes.

import assert from 'node:assert/strict'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { logIn, SECRETS } from './backend.mjs'
import { closeAll } from './player.mjs'
import { freePorts, launch, temporary } from './programs.mjs'
import { byMail, lettersPack, STEADY, Writer } from './rules/letters.mjs'
import { startCluster, startServer } from './server.mjs'
import { eventually } from './wait.mjs'

const USERS = ['ann', 'bob', 'cy', 'dee', 'eve']

/** Returns a directory with the example. */
function install() {
  const cwd = temporary()
  cpSync(fileURLToPath(new URL('../../examples/league/league.mjs', import.meta.url)), join(cwd, 'league.mjs'))
  symlinkSync(fileURLToPath(new URL('node_modules', import.meta.url)), join(cwd, 'node_modules'))
  return cwd
}

test('every pairing of a league is played once, although the leader and the league are killed', async t => {
  const [cwd, [PORT]] = [install(), await freePorts(1)]
  const { nodes, stop } = await startCluster({ ...STEADY, ...SECRETS, WEBHOOK_URL: `http://127.0.0.1:${PORT}/`, PACKS_DIR: lettersPack() })
  const env = { ...SECRETS, PORT: String(PORT), SERVERV2_URLS: nodes.map(({ url }) => url).join() }
  const accounts = await Promise.all(USERS.map(async name => (await logIn(nodes[0], name)).data))
  const runLeague = () => launch([process.execPath, 'league.mjs', 'spring', 'days', ...USERS], { cwd, env })
  let league = runLeague()
  t.after(() => (closeAll(), league.stop('SIGKILL'), stop()))

  /** Returns each user's battles. */
  const lists = () => Promise.all(accounts.map(async account => {
    const player = await Writer.at(nodes[0], account)
    return { player, ...(await player.ok('getCorrespondence')) }
  }))
  /** Lets the user who comes first in the alphabet win one battle. */
  async function winOne() {
    closeAll()
    for (const [at, { player, battles }] of (await lists()).entries()) {
      const { roomId, opponentId } = battles.find(it => it.isYourTurn) ?? {}
      if (!roomId) continue
      const wins = at < accounts.findIndex(({ playerId }) => playerId === opponentId)
      await player.write(roomId, wins ? 'win' : 'pass')
      if (wins) return true
    }
  }

  for (let won = 1; won <= 10; won += 1) {
    await eventually(`win ${won}`, winOne)
    if (won % 4 === 2) {
      const leader = nodes[(await nodes[0].leader()) - 1]
      await leader.kill()
      await leader.start()
    }
    if (won % 3 === 0) {
      await league.stop('SIGKILL')
      league = runLeague()
    }
  }
  await league.line('0\t')
  assert.deepEqual(league.stdout.trim().split('\n').slice(-5), USERS.map((name, at) => `${4 - at}\t${name}`))
  for (const { battles } of await lists()) assert.deepEqual([battles.length, new Set(battles.map(it => it.opponentId)).size], [4, 4])
})

test('a league ends although its players stay away, are banned or are erased', async t => {
  const [cwd, [PORT]] = [install(), await freePorts(1)]
  const PACKS_DIR = lettersPack({ ruleSets: { quick: byMail('turn = 2\ntimeout = "lose"') } })
  const { node, stop } = await startServer({ ...SECRETS, WEBHOOK_URL: `http://127.0.0.1:${PORT}/`, PACKS_DIR })
  t.after(stop)
  const play = async (/** @type {string[]} */ ...users) => {
    const env = { ...SECRETS, PORT: String(PORT), SERVERV2_URLS: node.url }
    const league = launch([process.execPath, 'league.mjs', users.join('-'), 'quick', ...users], { cwd, env })
    await league.line('0\t')
    await league.stop()
    return league.stdout.trim().split('\n').slice(-2)
  }
  for (const name of USERS) await logIn(node, name)
  await node.cli('ban', 'player', 'external:cy', '--reason', 'engine')
  await node.cli('player', 'erase', 'external:dee', '--yes')
  assert.deepEqual(await play('ann', 'bob'), ['1\tbob', '0\tann'])
  // A restore without a database lists another end of a battle that has been counted.
  const state = JSON.parse(readFileSync(join(cwd, 'ann-bob.json'), 'utf8'))
  const results = { [Object.keys(state.results)[0]]: { ann: 1, bob: 0 } }
  writeFileSync(join(cwd, 'ann-bob.json'), JSON.stringify({ ...state, cursor: '', results }))
  assert.deepEqual(await play('ann', 'bob'), ['1\tann', '0\tbob'])
  assert.deepEqual(await play('cy', 'bob'), ['1\tbob', '0\tcy'])
  assert.deepEqual(await play('bob', 'dee'), ['1\tbob', '0\tdee'])
})
