// Correspondence chess in two browsers, on three nodes, with a receiver of webhooks.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'

import { Webhook } from 'standardwebhooks'

import { startBrowser } from '../browser.mjs'
import { PATIENT, startCluster } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { chessPack } from './bundles.mjs'
import { assertAccessible, DESKTOP, look, newProfile, openTab, PHONE, picture, press, result } from './pages.mjs'

/** @import { Page } from 'playwright-core' */

const WEBHOOK_SECRET = `whsec_${btoa('w'.repeat(32))}`

/** @param {Page} page @param {string} from @param {string} to */
async function move(page, from, to) {
  await page.locator('#said', { hasText: 'Your turn' }).waitFor()
  await look(page).locator(`[data-square=${from}]`).click()
  await look(page).locator(`[data-square=${to}].target`).click()
  await look(page).locator(`[data-square=${to}].last`).waitFor()
}

/** Replaces a text in a file. @param {string} path @param {string} before @param {string} after */
async function edit(path, before, after) {
  const source = await readFile(path, 'utf8')
  assert.ok(source.includes(before), before)
  await writeFile(path, source.replaceAll(before, after))
}

test('chess is played to mate across closed tabs, a stop of all nodes and a new version of the rules', async t => {
  /** The events by their ids, in the order in which they first arrived. */
  const events = new Map()
  /** @type {string[]} */
  const complaints = []
  const receiver = createServer(async (request, response) => {
    const body = await text(request).catch(() => undefined)
    if (!body) return
    try {
      events.set(request.headers['webhook-id'], new Webhook(WEBHOOK_SECRET).verify(body, request.headers))
    } catch (error) {
      complaints.push(String(error))
    }
    response.writeHead(204).end()
  })
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  t.after(() => (receiver.close(), receiver.closeAllConnections()))
  const { TURN_TIME_LIMIT: _, ...steady } = PATIENT
  const pack = await chessPack()
  const WEBHOOK_URL = `http://127.0.0.1:${receiver.address().port}/`
  const { nodes, stop } = await startCluster({ ...steady, PACKS_DIR: pack, PLAY_PAGE: 'true', CLUSTER_INSTANCE_HOST: '127.0.0.1', WEBHOOK_URL, WEBHOOK_SECRET })
  t.after(stop)
  const browsers = await Promise.all([startBrowser(), startBrowser()])
  t.after(() => Promise.all(browsers.map(browser => browser.close())))
  const [anns, bobs] = [await newProfile(browsers[0], PHONE, complaints), await newProfile(browsers[1], DESKTOP, complaints)]
  const [annsUrl, bobsUrl] = nodes.map(({ url }) => `${url}/play/`)

  let ann = await openTab(anns, annsUrl, 'Ann')
  await ann.getByLabel('Mode').selectOption('Three days per move')
  await press(ann, 'Invite a friend')
  const { search } = new URL(await ann.locator('#games input').inputValue())
  await picture(ann, 'chess-invitation')
  await ann.close()

  let bob = await openTab(bobs, bobsUrl + search, 'Bob')
  await press(bob, 'Join the game')
  await look(bob).getByText('White to move.').waitFor()
  await bob.close()

  ann = await openTab(anns, annsUrl)
  await ann.locator('#games button', { hasText: 'Your turn' }).click()
  await move(ann, 'f2', 'f3')
  await ann.close()

  // A studio would send this link by email.
  const { roomId } = (await until("Bob's turn", () => [...events.values()][2])).data
  bob = await openTab(bobs, `${bobsUrl}?game=${roomId}`)
  await move(bob, 'e7', 'e5')
  await look(bob).getByText('Offer a draw').click()
  await look(bob).getByText('You have offered a draw.').waitFor()

  await Promise.all(nodes.map(node => node.kill()))
  await bob.locator('#connection[data-state=lost]').waitFor()
  await edit(join(pack, 'rules.js'), '"checkmate"', '"new mate"')
  await edit(join(pack, 'look.js'), "title = 'Chess'", "title = 'New chess'")
  await edit(join(pack, 'look.js'), 'offers a draw', 'wants peace')
  await Promise.all(nodes.map(node => node.start()))
  await eventually('the new version', () => nodes[0].cli('cluster', 'activate-pack', 'chess'))

  ann = await openTab(anns, annsUrl)
  await ann.getByRole('heading', { name: 'New chess' }).waitFor()
  await ann.locator('#games button', { hasText: 'Your turn' }).click()
  await look(ann).getByText('Black offers a draw.').waitFor()
  await picture(ann, 'chess-battle')
  await assertAccessible(ann.frames().at(-1), 'the chess look')
  await look(ann).getByText('Decline').click()
  await ann.locator('#said', { hasText: 'Your turn' }).waitFor()
  await look(ann).locator('[data-square=g2]').dragTo(look(ann).locator('[data-square=g4]'), { steps: 3 })
  await look(ann).locator('[data-square=g4].last').waitFor()
  await ann.close()
  await move(bob, 'd8', 'h4')
  await result(bob, 'You have won!')
  assert.equal(await bob.textContent('#reason'), 'Bob wins (checkmate).')

  ann = await openTab(anns, annsUrl)
  await ann.locator('#games button', { hasText: 'You have lost' }).click()
  await look(ann).getByText('Black played Qh4#.').waitFor()
  await result(ann, 'You have lost')
  await picture(ann, 'chess-end')

  const { data: end } = await until('the last webhook', () => [...events.values()].find(({ type }) => type === 'battle.ended'))
  const [white, black] = end.players.map(({ id }) => id)
  const turns = [white, black, white, black].map(id => ['turn.started', roomId, id])
  const seen = [...events.values()].map(({ type, data }) => [type, data.roomId, (data.player ?? data.winner)?.id])
  turns.splice(3, 0, ['battle.news', roomId, white])
  assert.deepEqual(seen, [['battle.started', roomId, undefined], ...turns, ['battle.ended', roomId, black]])
  assert.equal(end.reason, 'checkmate')
  assert.deepEqual(complaints, [])
})
