// Links to /play/, and players who return to it.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { friends } from './friends.mjs'
import { rest } from './letters.mjs'
import { inspect, invite, openTab, press, result } from './pages.mjs'

const { serve, profile, open, pair } = friends()

/** @param {import('playwright-core').Page} page @param {string | RegExp} text */
const says = (page, text) => page.locator('#invited', { hasText: text }).waitFor()

test('an invitation says who invites to what, and later leads to its game and its result', async () => {
  const node = await serve()
  const ann = await open(`${node.url}/play/`, 'Ann')
  await ann.getByLabel('Mode').selectOption('Slow')
  const link = await invite(ann)
  const [bob, cy] = [await open(link, 'Bob'), await open(link, 'Cy')]
  await says(bob, 'Ann invites you to play.Slow · 3 d per move')
  await inspect(bob, 'invited')
  await press(bob, 'Join the game')
  await says(cy, 'Ann – Bob: the game is running.')
  await inspect(cy, 'link-running')
  await press(cy, 'Watch')
  await ann.goto(link)
  await press(ann, 'win')
  await result(cy, 'Ann has won')
  await bob.goto(link)
  await result(bob, 'You have lost')
  await cy.goto(link)
  await says(cy, 'Ann has won · Ann wins (last word).')
  await cy.goto(`${node.url}/play/?game=${'x'.repeat(21)}`)
  await cy.getByText('There is no game with this link.').waitFor()
})

test("a room's link leads to a place to watch, the last result and a free seat", async () => {
  const { ann, bob, link } = await pair(await serve())
  const cy = await open(link, 'Cy')
  await says(cy, /you can watch.*Blitz · 5\smin each, \+3\ss after each move.*the game is running/)
  assert.ok(await cy.locator('#accept').isHidden())
  await press(cy, 'Watch')
  await cy.locator('#view').waitFor()
  await press(ann, 'win')
  await result(cy, 'Ann has won')
  await says(await open(link), 'Last game: Ann has won')
  await press(bob, 'Back to the start')
  await press(cy, 'Take the free seat')
  await press(ann, 'Play again')
  await ann.locator('#versus', { hasText: 'Cy' }).waitFor()
})

test("a room's spectator is not told that a player waits for them", async () => {
  const node = await serve()
  const { ann, bob, link } = await pair(node)
  const cy = await open(link, 'Cy')
  await press(cy, 'Watch')
  await cy.locator('#view').waitFor()
  await press(ann, 'win')
  await press(bob, 'Play again')
  await ann.locator('#rematch', { hasText: 'Bob' }).waitFor()
  const dee = await open(`${node.url}/play/`, 'Dee')
  await dee.getByLabel('Mode').selectOption('Slow')
  await cy.goto(await invite(dee))
  await press(cy, 'Join the game')
  await cy.locator('#versus', { hasText: 'Dee' }).waitFor()
  assert.ok(await cy.locator('#waiting').isHidden())
})

test("a room's spectator who follows a link to their ended game is told why it does not open, and watches on", async () => {
  const node = await serve()
  const { ann: cy, link: invitation } = await pair(node, { mode: 'Slow', ann: await open(`${node.url}/play/`, 'Cy') })
  await cy.goto(invitation)
  await press(cy, 'win')
  await result(cy, 'You have won!')
  const ended = cy.url()
  const { ann, link } = await pair(node)
  await cy.goto(link)
  await press(cy, 'Watch')
  await cy.locator('#view').waitFor()
  await cy.goto(ended)
  await cy.locator('#announcement', { hasText: 'To see a finished game' }).waitFor()
  await press(ann, 'win')
  await result(cy, 'Ann has won')
  await cy.locator('#announcement').waitFor({ state: 'hidden' })
})

test("a closed room's link shows its last result", async () => {
  const { ann, bob, link } = await pair(await serve())
  await press(ann, 'win')
  for (const page of [bob, ann]) await press(page, 'Back to the start')
  const cy = await open(link)
  await cy.waitForURL(/battle=/)
  await says(cy, 'Ann has won')
})

test('a host who returns after the end of a battle sees its result, and is still in the room', async () => {
  const node = await serve({}, { DISCONNECT_GRACE_PERIOD_TTL: '1' })
  const { ann, bob } = await pair(node)
  await ann.goto('about:blank')
  await result(bob, 'You have won!')
  await ann.goto(`${node.url}/play/`)
  await result(ann, 'You have lost')
  await press(ann, 'Play again')
  await bob.locator('#rematch', { hasText: 'Ann wants to play again' }).waitFor()
})

test('a refused guest is kept, also after the player has gone on as a new one', async () => {
  const node = await serve()
  const { ann } = await pair(node, { mode: 'Slow' })
  const anns = ann.context()
  await ann.close()
  const refusing = await anns.newPage()
  // Only Ann's handshake is refused, as by a node with another JWT_SECRET.
  const { playerId } = JSON.parse((await anns.storageState()).origins[0].localStorage.find(({ name }) => name === 'play.player').value)
  await refusing.routeWebSocket(new RegExp(playerId), socket => {
    const server = socket.connectToServer()
    socket.onMessage(message => server.send(String(message).replace(/"token":"/, '$&wrong')))
  })
  await refusing.goto(`${node.url}/play/`)
  await press(refusing, 'Find an opponent')
  await refusing.getByText('The server does not accept your player').waitFor()
  await inspect(refusing, 'refused')
  await press(refusing, 'Continue as a new guest')
  await press(refusing, 'Find an opponent')
  await press(refusing, 'Stop looking')
  await refusing.close()
  const later = await openTab(anns, `${node.url}/play/`)
  await press(later, 'Continue as Ann')
  await later.locator('#games .asked', { hasText: 'Bob' }).waitFor()
})

test('an open page says that the server refuses its guest, and returns to the battle by itself', async () => {
  const node = await serve()
  const anns = await profile()
  let [isRefused, current] = [false, undefined]
  await anns.routeWebSocket(/socket\.io/, socket => {
    const server = (current = socket).connectToServer()
    socket.onMessage(message => server.send(isRefused ? String(message).replace(/"token":"/, '$&wrong') : message))
  })
  const { ann } = await pair(node, { ann: await openTab(anns, `${node.url}/play/`, 'Ann') })
  isRefused = true
  await current.close()
  await ann.getByText('The server does not accept your player').waitFor()
  isRefused = false
  await press(ann, 'win')
  await ann.locator('#result', { hasText: 'You have won!' }).waitFor()
})

test('a device that wakes up leaves the seat to the one in use, until the player asks for it', async () => {
  const token = 's'.repeat(32)
  const node = await serve({}, { EXTERNAL_LOGIN_SECRET: token })
  const logIn = async () => {
    const { data } = await rest(node, '/external-login', { token, json: { externalId: 'ann', name: 'Ann' } })
    return await open(`${node.url}/play/#login=${data.auth.refreshToken}`)
  }
  const { ann: laptop, bob } = await pair(node, { ann: await logIn() })
  await laptop.context().setOffline(true)
  await laptop.locator('#connection[data-state=lost]').waitFor({ state: 'attached' })
  const phone = await logIn()
  await phone.locator('#view').waitFor()
  await laptop.context().setOffline(false)
  await laptop.getByText('You are playing in another tab').waitFor()
  await inspect(laptop, 'elsewhere')
  await press(phone, 'left')
  await press(bob, 'left')
  await press(laptop, 'Play here')
  await phone.locator('#here').waitFor()
  await laptop.locator('#view').waitFor()

  // The same holds while the device in use is disconnected.
  await laptop.context().setOffline(true)
  await laptop.locator('#connection[data-state=lost]').waitFor({ state: 'attached' })
  await press(phone, 'Play here')
  await phone.locator('#view').waitFor()
  await phone.close()
  await bob.locator('#versus .away', { hasText: 'Ann' }).waitFor()
  await laptop.context().setOffline(false)
  await press(laptop, 'Play here')
  await press(laptop, 'win')
  await result(bob, 'You have lost')
})
