// On /play/, a player loses nothing by a slip or by another's absence, and reads people, numbers and translations as they are.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { createGuest } from '../../../web/client/client.js'
import { Client, closeClients } from '../npm-client.mjs'
import { until } from '../wait.mjs'
import { friends } from './friends.mjs'
import { assertAccessible, invite, press, result } from './pages.mjs'

const { open, pair, serve } = friends()
afterEach(closeClients)

const TABLE = {
  'pack.json': JSON.stringify({ id: 'gifts', rules: 'rules.js', seats: { min: 2, max: 4 } }),
  'rules.js': `export default {
    start: () => ({ cardsPerPlayer: 1, pointsForWinner: 0, currentPlayer: 0, winner: null }),
    choices: ({ currentPlayer }, seat) => (seat === currentPlayer ? ['give', 'win'] : []),
    choose(state, seat, choice, tell) {
      if (choice === 'win') state.winner = seat
      state.currentPlayer = 1 - seat
      tell('all', 'gift', { to: 1 - seat, coins: 1 })
    },
    end: ({ winner }) => winner !== null && { winner, reason: 'said_so' },
  }`,
}

test('friends play again after the host of a room that a program has opened has left', async () => {
  const { url } = await serve(TABLE, { DISCONNECT_GRACE_PERIOD_TTL: '1' })
  const [ann, cy] = [await Client.create(url), await Client.create(url)]
  const { roomCode } = (await ann.createRoom()).config
  const bob = await open(`${url}/play/?room=${roomCode}`, 'Bob')
  await press(bob, 'Join the game')
  await until('Bob to be ready', () => ann.room.players[1]?.isReady)
  await cy.joinRoom(roomCode)
  await cy.setReady()
  await ann.startBattle()
  await until("Ann's turn", () => ann.status.choices.length > 0)
  await ann.choose('win')
  await result(bob, /./)
  ann.close()
  await press(bob, 'Play again')
  await cy.setReady()
  await until('the next battle', () => cy.battles.length === 2 && cy.status.players.length === 2)
  assert.equal(cy.room.players.find(it => it.playerId === cy.room.config.hostPlayerId).playerName, 'Bob')
})

test('a host lets a removed friend back in, also after a reload', async () => {
  const { url } = await serve(TABLE)
  const ann = await open(`${url}/play/`, 'Ann')
  const link = await invite(ann)
  const bob = await open(link, 'Bob')
  await press(bob, 'Join the game')
  await press(ann, 'Remove Bob')
  await ann.getByRole('button', { name: /^Really remove/ }).click()
  await bob.getByText('The host has removed you').waitFor()
  await ann.reload()
  const readmit = ann.getByRole('button', { name: /back in/ })
  await readmit.click()
  await readmit.waitFor({ state: 'detached' })
  await bob.goto(link)
  await press(bob, 'Join the game')
  await ann.getByRole('button', { name: 'Remove Bob' }).waitFor()
})

test('a game without a look shows people as people, and numbers as numbers', async () => {
  const node = await serve({ ...TABLE, 'pack.json': JSON.stringify({ id: 'gifts', rules: 'rules.js' }) })
  const { ann, bob } = await pair(node)
  await press(ann, 'give')
  await press(bob, 'give')
  await ann.locator('#log', { hasText: /To Bob · Coins 1.*To Ann · Coins 1/s }).waitFor()
  assert.match(await ann.locator('#view').innerText(), /^Cards per player\s+1\s+Points for winner\s+0\s+Current player\s.*Ann/s)
})

test('what a view has lost has enough contrast, by day and by night', async () => {
  const page = await open(`${(await serve()).url}/play/`, 'Ann')
  await page.evaluate(async () => {
    const { tree } = await import('../web/game/tree.js')
    document.querySelector('.welcome').append(tree('lost', { hand: ['ace'] }, { hand: ['ace', 'king'], bid: 'three' }))
  })
  assert.deepEqual(await page.locator('del:visible').allInnerTexts(), ['king', 'three'])
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    await assertAccessible(page, colorScheme)
  }
})

test('a name that shows nothing is refused, by the page and by the server', async () => {
  const { url } = await serve()
  const page = await open(`${url}/play/`)
  const field = page.getByLabel('Your name')
  for (const name of ['   ', '\u200b\u3164']) {
    await field.fill(name)
    await press(page, 'Find an opponent')
    assert.notEqual(await field.evaluate(it => it.validationMessage), '')
    await assert.rejects(createGuest(url, name), { code: 'VALIDATION_ERROR' })
  }
  await field.fill(' Ann ')
  await press(page, 'Find an opponent')
  await page.getByText('Looking for an opponent').first().waitFor()
})

test("the browser's translation stays while the clocks run", async () => {
  const { ann } = await pair(await serve())
  // As Chrome does it.
  const translate = () =>
    ann.evaluate(() => {
      const found = []
      for (const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT); texts.nextNode(); ) found.push(texts.currentNode)
      const untranslated = found.filter(it => /[a-z]{2}/.test(it.data) && !it.parentElement.closest('font, script, noscript, option'))
      for (const text of untranslated) text.replaceWith(Object.assign(document.createElement('font'), { textContent: text.data.toUpperCase() }))
      return untranslated.map(it => it.data)
    })
  const awaitTick = async () => {
    const before = await ann.locator('#versus').innerText()
    await until('the clock to move', async () => (await ann.locator('#versus').innerText()) !== before)
  }
  await ann.getByRole('button', { name: 'win', exact: true }).waitFor()
  assert.ok((await translate()).includes('Your turn'))
  for (let ticks = 0; ticks < 2; ticks += 1) await awaitTick()
  assert.deepEqual(await translate(), [])
})

test('Escape withdraws a question, and the next host lets a friend back in whom the last one has removed', async () => {
  const { url } = await serve(TABLE)
  const ann = await open(`${url}/play/`, 'Ann')
  const link = await invite(ann)
  const [bob, cy] = [await open(link, 'Bob'), await open(link, 'Cy')]
  for (const page of [bob, cy]) {
    await press(page, 'Join the game')
    await page.locator('#members').waitFor()
  }
  await press(ann, 'Remove Cy')
  await ann.keyboard.press('Escape')
  await press(ann, 'Remove Cy')
  await press(ann, 'Really remove Cy?')
  await ann.getByText('Cy was removed').waitFor()
  await press(ann, 'Leave')
  await press(bob, 'Let back in: Cy')
  await bob.getByText('Cy was removed').waitFor({ state: 'detached' })
  await cy.goto(link)
  await press(cy, 'Join the game')
  await bob.getByRole('button', { name: 'Remove Cy' }).waitFor()
})

test('a login by email needs only the keyboard, and no particular capitals', async () => {
  const node = await serve({}, { EMAIL_PROVIDER: 'console' })
  const codes = () => [...node.log.matchAll(/\\n(\d{6})\\n/g)]
  const enter = async (page, title, address) => {
    const sent = codes().length
    await page.getByText(title).press('Enter')
    await page.getByLabel('Email address').fill(address)
    await page.keyboard.press('Enter')
    await page.locator('[autocomplete=one-time-code]:focus').waitFor()
    await page.keyboard.type(`${(await until('the email', () => codes()[sent]))[1]}\n`)
    await page.getByText('Log in with ann@game.example').waitFor()
  }
  const ann = await open(`${node.url}/play/`, 'Ann')
  await ann.getByLabel('Mode').selectOption('Slow')
  await invite(ann)
  await enter(ann, 'Play on another device', 'Ann@game.example')
  await enter(await open(`${node.url}/play/`), 'Log in by email', 'ann@Game.example')
})
