// Rematches on /play/.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { friends } from './friends.mjs'
import { inspect, press, result } from './pages.mjs'

const { serve, open, pair } = friends()

/** @param {import('playwright-core').Page} page @param {string} text */
const reads = (page, text) => page.locator('#rematch', { hasText: text }).waitFor()

test('a rematch after the queue can be declined, withdrawn and accepted, and swaps the seats', async () => {
  const { url } = await serve()
  const [ann, bob] = [await open(`${url}/play/`, 'Ann'), await open(`${url}/play/`, 'Bob')]
  await ann.getByLabel('Mode').selectOption('Slow')
  await ann.getByLabel('Mode').selectOption('Blitz')
  await press(ann, 'Find an opponent')
  await ann.getByText('1 waiting').waitFor()
  await press(bob, 'Find an opponent')
  await press(ann, 'win')
  await press(ann, 'Play again')
  await Promise.all([reads(ann, 'Waiting for Bob'), reads(bob, 'Ann wants to play again.')])
  await inspect(bob, 'rematch-offered')
  await press(bob, 'Decline')
  await reads(ann, 'Your opponent does not want to play again.')

  await press(bob, 'Play again')
  await reads(ann, 'Bob wants to play again.')
  await press(bob, 'Cancel')
  await ann.getByRole('button', { name: 'Decline' }).waitFor({ state: 'hidden' })
  await press(ann, 'Back to the start')
  await press(bob, 'Play again')
  await ann.locator('#games', { hasText: 'Bob wants to play again.' }).waitFor()
  await inspect(ann, 'rematch-in-lobby')
  await press(ann, 'Play again')
  await press(bob, 'win')
  await result(ann, 'You have lost')
  assert.equal(await ann.locator('#rating').innerText(), '')

  // The lobby has another mode than the battle.
  await ann.evaluate(() => Object.keys(sessionStorage).filter(key => key.endsWith('ruleSet')).forEach(key => sessionStorage.setItem(key, 'slow')))
  await press(ann, 'New opponent')
  await ann.getByRole('button', { name: 'Stop looking' }).waitFor()
})

test('the offer of a correspondence rematch waits for an opponent who is offline', async () => {
  const node = await serve()
  const { ann, bob, link } = await pair(node, { mode: 'Slow' })
  await bob.goto('about:blank')
  await ann.goto(link)
  await press(ann, 'win')
  await press(ann, 'Play again')
  await reads(ann, 'Waiting for Bob')
  await bob.goto(`${node.url}/play/`)
  await press(bob, 'Play again')
  await bob.locator('#said', { hasText: 'Your turn' }).waitFor()
})

test('in a private room, a hidden tab says that the guest wants to play again, and nobody is told to wait before asking', async () => {
  const { ann, bob } = await pair(await serve())
  await press(ann, 'win')
  await result(bob, 'You have lost')
  await bob.reload()
  await result(bob, 'You have lost')
  assert.equal(await bob.textContent('#rematch'), '')
  await result(ann, 'You have won!')
  await ann.evaluate(() => Object.defineProperty(document, 'hidden', { value: true }))
  await press(bob, 'Play again')
  await ann.waitForFunction(() => document.title.startsWith('Bob wants to play again.'))
})

test('in a private room, the guest sees that the host wants to play again, and can accept or decline', async () => {
  const { ann, bob } = await pair(await serve())
  await press(ann, 'win')
  await press(ann, 'Play again')
  await reads(bob, 'Ann wants to play again.')
  await inspect(bob, 'rematch-in-room')
  await press(bob, 'Play again')
  await press(bob, 'win')
  await result(bob, 'You have won!')
  assert.equal(await bob.locator('#rematch').textContent(), '')
  await press(ann, 'Play again')
  await press(bob, 'Decline')
  await ann.getByText('Your opponent left the room.').waitFor()
})
