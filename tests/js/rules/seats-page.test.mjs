// More than two players on /play/ and /rules/, with the example Bullseye.

import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { temporary } from '../programs.mjs'
import { startCluster, startServer, writeFiles } from '../server.mjs'
import { friends } from './friends.mjs'
import { STEADY } from './letters.mjs'
import { inspect, invite, look, PHONE, press, result } from './pages.mjs'

const EXAMPLE = fileURLToPath(new URL('../../../examples/bullseye', import.meta.url))
const { open } = friends()

/** Returns a copy of the example that a slow host cannot make time out. @param {number} max */
function example(max = 5) {
  const dir = temporary()
  cpSync(EXAMPLE, dir, { recursive: true })
  const edited = (name, from, to) => ({ [name]: readFileSync(`${dir}/${name}`, 'utf8').replace(from, to) })
  return writeFiles({ ...edited('pack.json', '"max": 5', `"max": ${max}`), ...edited('rulesets/classic.toml', '30s', '10m') }, dir)
}

/** Starts three nodes. @param {import('node:test').TestContext} t */
async function cluster(t) {
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: example(), PLAY_PAGE: 'true' })
  t.after(stop)
  return nodes
}

/** @param {import('playwright-core').Page} page @param {number} round */
async function play(page, round) {
  await look(page).getByText(`Round ${round} of 3`).waitFor()
  await look(page).locator('.number:enabled').first().click()
}

/** @param {import('playwright-core').Page} host */
async function chooseThreeRounds(host) {
  await host.getByText('Options for a private game').click()
  await host.getByLabel('Rounds').fill('3')
  await host.getByLabel('Rounds').blur()
}

test('five browsers finish a game after one leaves and the leader is killed', async t => {
  const nodes = await cluster(t)
  const leader = nodes[(await nodes[0].leader()) - 1]
  const ann = await open(`${leader.url}/play/`, 'Ann')
  await chooseThreeRounds(ann)
  await inspect(ann, 'seats-lobby')
  const { search } = new URL(await invite(ann))
  const pages = [ann]
  for (const [at, name] of ['Bob', 'Cat', 'Dan', 'Eve'].entries()) {
    const page = await open(`${nodes[at % 3].url}/play/${search}`, name)
    await page.locator('#invited', { hasText: 'Rounds: 3' }).waitFor()
    if (name === 'Dan') for (const [shown, screen] of [[page, 'invited'], [ann, 'room']]) await inspect(shown, `seats-${screen}`)
    await press(page, 'Join the game')
    await ann.locator('#members li', { hasText: name }).or(ann.locator('#versus li', { hasText: name })).first().waitFor({ state: 'attached' })
    pages.push(page)
  }
  for (const page of pages) await play(page, 1)
  const [cat] = pages.splice(2, 1)
  await look(cat).getByText('Round 2 of 3').waitFor()
  await press(cat, 'Leave')
  await press(cat, 'Really give up?')
  await result(cat, 'You have left the game')
  await ann.locator('#versus .gone', { hasText: 'Cat' }).waitFor()
  await play(ann, 2)
  await inspect(ann, 'seats-battle')
  await leader.kill()
  for (const page of pages.slice(1)) await play(page, 2)
  for (const page of pages) await play(page, 3)
  for (const page of pages) await result(page, /You have won!|You came \d\w\w of 5/)
  assert.match(await ann.locator('#versus li').last().innerText(), /^Cat\s+(5th|Lost)$/)
  await inspect(ann, 'seats-result')
})

test('three browsers finish a game by correspondence across a stop of all nodes', async t => {
  const nodes = await cluster(t)
  const ann = await open(`${nodes[0].url}/play/`, 'Ann')
  await ann.getByLabel('Mode').selectOption('One day per card')
  await chooseThreeRounds(ann)
  await ann.locator('#size').selectOption('3')
  const link = await invite(ann)
  const [bob, cat] = [await open(link, 'Bob'), await open(link, 'Cat')]
  await press(bob, 'Join the game')
  for (const page of [ann, bob]) await page.getByText('Waiting for 1 more player').waitFor()
  for (const page of [ann, bob, cat]) await page.getByText(/Accepted: .*Bob/).waitFor()
  await press(cat, 'Join the game')
  await play(cat, 1)
  await look(cat).getByText('played').waitFor()
  for (const page of [ann, bob, cat]) await page.goto('about:blank')
  await Promise.all(nodes.map(node => node.kill()))
  await Promise.all(nodes.map(node => node.start()))
  for (const page of [ann, bob, cat]) await page.goto(link)
  for (const page of [ann, bob]) await play(page, 1)
  for (const round of [2, 3]) for (const page of [ann, bob, cat]) await play(page, round)
  for (const page of [ann, bob, cat]) await result(page, /You have won!|You came \d\w\w of 3|You have lost|Draw/)
})

test('a friend who has accepted an invitation is told that it was cancelled', async t => {
  const { url, stop } = await startServer({ PACKS_DIR: example() })
  t.after(stop)
  const ann = await open(`${url}/play/`, 'Ann')
  await ann.getByLabel('Mode').selectOption('One day per card')
  await ann.getByText('Options for a private game').click()
  await ann.locator('#size').selectOption('3')
  const bob = await open(await invite(ann), 'Bob')
  await press(bob, 'Join the game')
  await bob.getByText('Waiting for 1 more player').waitFor()
  await inspect(bob, 'seats-accepted')
  for (const label of ['Cancel', 'Really cancel?']) await press(ann, label)
  await bob.getByText('An invitation was cancelled').waitFor()
})

test('a host starts right after changing an option, and one who leaves plays the next battle', async t => {
  const { url, stop } = await startServer({ PACKS_DIR: example() })
  t.after(stop)
  const ann = await open(`${url}/play/`, 'Ann')
  const link = await invite(ann)
  const [bob, cat] = [await open(link, 'Bob'), await open(link, 'Cat')]
  for (const page of [bob, cat]) await press(page, 'Join the game')
  await ann.getByRole('button', { name: 'Start with 3 players' }).waitFor()
  await ann.getByLabel('Rounds').fill('3')
  await press(ann, 'Start with 3 players')
  await look(cat).getByText('Round 1 of 3').waitFor()
  for (const label of ['Leave', 'Really give up?']) await press(cat, label)
  for (const round of [1, 2, 3]) for (const page of [ann, bob]) await play(page, round)
  for (const page of [ann, bob, cat]) await press(page, 'Play again')
  await play(cat, 1)
})

test('one plays alone, a host adds seven bots on a phone, and the workbench has any number of seats', async t => {
  const { url, stop } = await startServer({ PACKS_DIR: example(8) })
  t.after(stop)
  const ann = await open(`${url}/play/`, 'Ann', PHONE)
  await chooseThreeRounds(ann)
  await press(ann, 'Play alone')
  for (const round of [1, 2, 3]) await play(ann, round)
  await result(ann, /You have won!|You have lost/)
  await press(ann, 'Back to the start')
  await invite(ann)
  for (let count = 1; count < 8; count += 1) {
    await ann.getByRole('button', { name: `Start with ${count} player` }).waitFor()
    await press(ann, 'Add a bot')
  }
  await play(ann, 1)
  assert.equal(await ann.locator('#versus li').count(), 8)
  await inspect(ann, 'seats-eight')

  const author = await open(`${url}/rules/`)
  await author.locator('select[name=seats]').selectOption('3')
  await author.frameLocator('#look-2 iframe').getByText('Round 1 of 5').waitFor()
  await author.getByRole('button', { name: 'Play to end' }).click()
  await author.locator('#where', { hasText: /won: closest|A draw/ }).waitFor()
  assert.equal(await author.locator('#seats .seat').count(), 3)
})
