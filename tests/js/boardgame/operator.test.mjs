// What an operator sees of boardgame.io's matches, and their removal.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { startReceiver } from '../backend.mjs'
import { startBrowser } from '../browser.mjs'
import { openConsole } from '../console-page.mjs'
import { startServer, storedIn } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { request, Site, synced } from './site.mjs'

const GAME = 'four-in-a-row'

let site, server, receiver
before(async () => {
  site = await Site.create(50, { FourInARow: './four.js', Talk: './games.js' })
  receiver = await startReceiver()
  server = await startServer({ ...(await site.settings()), ...receiver.env })
})
after(() => (site.stop(), receiver.stop(), server?.stop()))

test('a match shows in webhooks, metrics and the list, until an operator removes it with its names', async t => {
  t.mock.method(console, 'error', () => {})
  const { url, node } = server
  const seats = await site.seats(url, GAME, ['Zoë', 'Bob'])
  const [{ matchID: matchId }] = seats
  const clients = await Promise.all(seats.map(seat => synced(site.tapped(url, GAME, seat))))
  clients[1].moves.drop(0)
  await until('the refusal', () => clients[1].heard.sync.length === 2)
  for (let move = 0; move < 7; move++) {
    clients[move % 2].moves.drop(move % 2)
    await until('the move', () => clients.every(({ heard }) => heard.update.length > move))
  }
  const data = { game: GAME, matchId, numPlayers: 2 }
  assert.deepEqual(await receiver.next('match.created'), { ...data, gameover: null })
  assert.deepEqual(await receiver.next('match.ended'), { ...data, gameover: clients[0].getState().ctx.gameover })
  const metrics = await node.freshMetrics()
  const series = ['matches_created_total{', 'matches_watched{', 'match_moves_total{.*"accepted"', 'match_moves_total{.*"refused"', 'cluster_capacity_used{.*"matches"']
  assert.deepEqual(series.map(it => Number(new RegExp(`^serverv2_${it}.* (\\S+)$`, 'm').exec(metrics)?.[1])), [1, 1, 7, 1, 1])

  await synced(site.client(url, 'default', { matchID: 'a/b ?', playerID: '0' }))
  const listed = async (...args) => (await node.operate('matches', 'list', ...args)).matches.map(({ updatedAt: _, bytes: __, ...row }) => row)
  const players = ['Zoë', 'Bob'].map(name => ({ name, isConnected: true }))
  assert.deepEqual(await listed(GAME), [{ game: GAME, matchId, players, moves: 7, hasEnded: true, isUnlisted: false }])
  assert.deepEqual((await listed()).map(it => [it.matchId, it.isUnlisted]), [['a/b ?', true], [matchId, false]])
  assert.deepEqual([(await listed('default', 'a/b ?')).length, (await listed('default', 'a/b')).length], [1, 0])
  assert.match(await node.cli('matches', 'list'), /ended +7 .* Zoë, Bob/)

  await assert.rejects(node.cli('matches', 'remove', 'default', matchId), /has no match/)
  await node.cli('matches', 'remove', GAME, matchId)
  assert.deepEqual([await listed(GAME), (await request(`${url}/games/${GAME}/${matchId}`)).status], [[], 404])
})

test('the console lists matches with their names as text, and removes one', async t => {
  const [{ matchID }] = await site.seats(server.url, GAME, ['<b>Ann</b>', 'Cy'])
  const browser = await startBrowser()
  const page = await openConsole(t, browser, server.node).finally(() => t.after(() => browser.close()))
  await page.getByRole('link', { name: /^Matches/ }).click()
  await page.getByRole('searchbox').fill(matchID)
  await page.getByRole('row').filter({ hasText: '<b>Ann</b>' }).getByRole('button', { name: 'Remove…' }).click()
  await page.getByRole('button', { name: 'Remove the match' }).click()
  await page.getByText('No match has this ID.').waitFor()
  assert.equal((await request(`${server.url}/games/${GAME}/${matchID}`)).status, 404)
})

test('the name of a player who has left goes from the files like an expired report', async t => {
  const { url, node, stop } = await startServer({ ...(await site.settings()), BATTLE_REPORT_RETENTION: '1m' })
  t.after(stop)
  const [{ matchID, playerID, credentials }] = await site.seats(url, GAME, ['Planted Name', 'Bob'])
  const isStored = () => storedIn(node).includes('Planted Name')
  await eventually('the name on disk', isStored)
  await request(`${url}/games/${GAME}/${matchID}/leave`, { playerID, credentials })
  await eventually('the scrub', () => node.log.includes('removed expired data') && !isStored())
})
