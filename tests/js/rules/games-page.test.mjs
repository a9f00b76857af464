// Several games on one cluster, as the npm client, /play/ and /rules/ show them.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'

import { games, leaderboard, liveBattles, ratings, ruleSets } from '../../../web/client/client.js'
import { Client, closeClients } from '../npm-client.mjs'
import { temporary } from '../programs.mjs'
import { writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { friends, packWith } from './friends.mjs'
import { giveUp, inspect, invite, look, picture, press, result } from './pages.mjs'

/** @import { Page } from 'playwright-core' */

const { serve, open } = friends()
afterEach(closeClients)

/** Starts a node whose default game is `acorns`. Each game's look and slow mode have its name. */
async function serveGames() {
  const PACKS_DIR = temporary()
  for (const id of ['acorns', 'beetle-race', 'crows']) {
    const files = {
      'pack.json': JSON.stringify({ id, rules: 'rules.js', look: 'look.js' }),
      'look.js': `export const offersChoices = false, about = 'All about ${id}'
        export default ({ h }) => h('p', null, 'Board of ${id}, after ' + (localStorage.last ??= '${id}'))`,
      'rulesets/blitz.toml': 'id = "blitz"\nname = "Blitz"\ndefault = true\nrating = "elo"\n',
      'rulesets/slow.toml': `id = "slow"\nname = "Slow ${id}"\ncorrespondence = true\n[clocks]\nturn = "3d"\n`,
    }
    cpSync(packWith(files), join(PACKS_DIR, id), { recursive: true })
  }
  const node = await serve({}, { PACKS_DIR, BOTS: '1', BOTS_AFTER: '3600' })
  await until('three games', async () => (await games(node.url)).length === 3)
  return { node, PACKS_DIR, play: `${node.url}/play/` }
}

/** Waits for a game's look, with its own stored data. @param {Page} page @param {string} id */
const board = (page, id) => look(page).getByText(`Board of ${id}, after ${id}`).waitFor()
/** @param {Page} page @param {string} name */
const heading = (page, name) => page.getByRole('heading', { name, exact: true }).waitFor()
/** @param {Page} page @param {string} name */
const follow = (page, name) => page.getByRole('link', { name, exact: true }).click()

test('the client plays and reads the game that it or a start names', async () => {
  const { node } = await serveGames()
  const [{ url }, game] = [node, 'crows']
  assert.deepEqual((await games(url)).map(it => [it.id, it.isDefault]), [['acorns', true], ['beetle-race', false], ['crows', false]])
  assert.ok((await ruleSets(url, { game })).some(({ name }) => name === 'Slow crows'))
  await assert.rejects(ruleSets(url, { game: 'chess' }), { code: 'GAME_UNKNOWN' })

  const [ann, bob] = [await Client.create(url, { game }), await Client.create(url)]
  await assert.rejects(bob.join(undefined, { game: 'chess' }), { code: 'GAME_UNKNOWN' })
  assert.equal((await ann.createRoom({ game: 'beetle-race' })).config.game, 'beetle-race')
  await ann.leaveRoom()
  await ann.correspondence.request()
  await ann.correspondence.invite(undefined, { game: 'acorns' })
  assert.deepEqual(ann.status.correspondence.tickets.map(it => it.game).sort(), ['acorns', game])
  await ann.join()
  assert.equal(ann.status.queue.game, game)
  await bob.join(undefined, { game })
  const first = await until('a turn', () => [ann, bob].find(it => it.status.choices.length > 0))
  assert.deepEqual([first.status.game, (await liveBattles(url, { game })).length, await liveBattles(url)], [game, 1, []])
  const watcher = await Client.create(url)
  await watcher.watch(first.status.battle.id)
  await until('the view', () => watcher.status.view)
  assert.equal(watcher.status.game, game)
  await Promise.all([ann.next('end'), bob.next('end'), first.choose('win')])
  assert.deepEqual([(await ratings(url, ann.playerId, { game })).length, await ratings(url, ann.playerId)], [1, []])
  assert.equal((await leaderboard(url, 'blitz', { game })).total, 2)
  await bob.join(undefined, { rematchOf: bob.status.battle.id })
  assert.equal(bob.status.queue.game, game)
  await ann.join(undefined, { rematchOf: ann.status.battle.id })
  await until('the rematch', () => ann.battles.length === 2)
  const phone = await Client.create(url, { playerId: ann.playerId, token: ann.token })
  await until('the takeover', () => phone.status.view)
  assert.equal(phone.status.game, game)
})

test('the page lists the games, and the queue, a rematch, ratings and bots stay within one', async () => {
  const { play } = await serveGames()
  const ann = await open(play)
  await heading(ann, 'Choose a game')
  await inspect(ann, 'games-list')
  await follow(ann, 'Beetle Race')
  await ann.getByText('All about beetle-race').waitFor()
  await inspect(ann, 'games-lobby')
  await press(ann, 'Find an opponent')
  const bob = await open(`${play}?game=beetle-race`, 'Bob')
  await press(bob, 'Find an opponent')
  await board(bob, 'beetle-race')
  await bob.goto(`${play}?game=crows`)
  await board(bob, 'beetle-race')
  assert.equal(await bob.locator('#brand').textContent(), 'Beetle Race')
  await giveUp(bob)
  for (const page of [ann, bob]) await press(page, 'Play again')
  await giveUp(bob)
  await board(bob, 'beetle-race')
  await press(bob, 'Back to the start')
  await bob.getByText('All about crows').waitFor()
  await press(bob, 'Play against a bot')
  await board(bob, 'crows')
})

test('links lead to their own game, and Your games opens each battle with its look', async () => {
  const { play } = await serveGames()
  const [ann, bob] = [await open(`${play}?game=crows`, 'Ann'), await open(`${play}?game=acorns`, 'Bob')]
  const battles = {}
  for (const id of ['crows', 'beetle-race']) {
    await ann.goto(`${play}?game=${id}`)
    assert.equal(await ann.getByLabel('Mode').inputValue(), 'blitz')
    await ann.getByLabel('Mode').selectOption(`Slow ${id}`)
    await bob.goto(await invite(ann))
    await bob.locator('#invited', { hasText: `Slow ${id}` }).waitFor()
    await press(bob, 'Join the game')
    await board(bob, id)
    battles[id] = new URL(bob.url()).searchParams.get('battle')
  }
  await follow(ann, 'All games')
  await ann.getByRole('button', { name: 'Beetle Race · Slow beetle-race' }).waitFor()
  await inspect(ann, 'games-yours')
  for (const id of ['beetle-race', 'crows']) {
    await ann.getByRole('button', { name: `Slow ${id}` }).click()
    await board(ann, id)
    if (id === 'crows') await press(ann, 'win').then(() => result(ann, 'won'))
    await ann.locator('#back').click()
    await heading(ann, 'Choose a game')
  }

  // The form of the links in emails that have been sent.
  await bob.goto(`${play}?game=${battles.crows}`)
  await result(bob, 'You have lost')
  await board(bob, 'crows')
  await press(bob, 'Play again')
  await ann.locator('#games .ticket', { hasText: 'Crows · Slow crows' }).getByRole('button', { name: 'Play again' }).click()
  await board(ann, 'crows')

  await ann.goto(`${play}?game=beetle-race`)
  await ann.getByLabel('Mode').selectOption('Blitz')
  await bob.goto(await invite(ann))
  await heading(bob, 'Beetle Race')
  await press(bob, 'Join the game')
  await board(bob, 'beetle-race')
})

test('an unknown or retired game says so, and offers the others', async () => {
  const { node, play } = await serveGames()
  const [ann, bob] = [await open(`${play}?game=crows`, 'Ann'), await open(`${play}?game=crows`, 'Bob')]
  await press(bob, 'Play against a bot')
  await board(bob, 'crows')
  await node.cli('games', 'retire', 'crows')
  await giveUp(bob)
  await press(bob, 'Play again')
  await bob.locator('#rematch', { hasText: 'This game is not offered here' }).waitFor()
  await ann.getByText('This game is not offered here').waitFor()
  assert.deepEqual(await ann.locator('#catalogue span').allTextContents(), ['Acorns', 'Beetle Race'])
  await ann.goto(`${play}?game=chess`)
  await press(ann, '中文')
  await ann.getByText('这里没有这个游戏').waitFor()
  await inspect(ann, 'games-unknown')
  await follow(ann, 'Acorns')
  await ann.getByText('All about acorns').waitFor()
})

test('the workbench shows and reloads each game, and the default one stays', async () => {
  const { node, PACKS_DIR } = await serveGames()
  const page = await open(`${node.url}/rules/`)
  await page.getByLabel('Game', { exact: true }).selectOption('crows')
  await page.frameLocator('#frames iframe >> nth=0').getByText('Board of crows').waitFor()
  if (process.env.SCREENSHOTS) await picture(page, 'games-workbench')
  const digest = async () => (await (await fetch(`${node.url}/play/api/game?game=crows`)).json()).digest
  const [before, dir] = [await digest(), join(PACKS_DIR, 'crows')]
  writeFiles({ 'rules.js': readFileSync(join(dir, 'rules.js'), 'utf8').replace("'left'", "'caw'") }, dir)
  await page.getByRole('button', { name: 'caw' }).first().waitFor()
  await until('the new version', async () => (await digest()) !== before)
  assert.equal((await games(node.url)).find(it => it.isDefault).id, 'acorns')
})
