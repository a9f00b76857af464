// What /play/ says about the end of a battle, and what a slip or a reload must not cost a player.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { outOfSight } from '../browser.mjs'
import { until } from '../wait.mjs'
import { friends } from './friends.mjs'
import { inspect, invite, look, openTab, press, result } from './pages.mjs'

/** @import { Page } from 'playwright-core' */

const { serve, open, pair } = friends()
const BUILT_IN = { PACKS_DIR: undefined }
const example = (/** @type {string} */ name) => ({ PACKS_DIR: fileURLToPath(new URL(`../../../examples/${name}`, import.meta.url)) })

/** @param {Page} page @param {string} selector @param {string | RegExp} text */
const sees = (page, selector, text) => page.locator(selector, { hasText: text }).first().waitFor()

/** Lets players find each other in the queue, in the order of their seats. @param {{ url: string }} node @param {string[]} names */
async function queue({ url }, names = ['Ann', 'Bob']) {
  const pages = await Promise.all(names.map(name => open(`${url}/play/`, name)))
  for (const [seat, page] of pages.entries()) {
    await press(page, 'Find an opponent')
    if (seat < pages.length - 1) await page.getByText(`${seat + 1} waiting`).waitFor()
  }
  for (const page of pages) await page.locator('#board').waitFor()
  return pages
}

/** Reloads the page, and waits for the same players, result, buttons and board. @param {Page} page @param {string} board */
async function assertSurvivesReload(page, board) {
  const read = async () => JSON.stringify(await page.locator(`#versus, #end, ${board}`).locator('visible=true').allInnerTexts())
  const before = await read()
  await page.reload()
  let after
  await until(() => `${before}, not ${after}`, async () => (after = await read()) === before)
}

test('a player of the built-in game who closes the tab has not given up, and returns to the result and the board', async () => {
  const node = await serve({}, { ...BUILT_IN, DISCONNECT_GRACE_PERIOD_TTL: '1' })
  const [ann, bob] = await queue(node)
  for (const page of [ann, bob]) await page.locator('.skill[aria-disabled=false]').first().click()
  await sees(ann, '#log', 'Turn 1')
  const bobs = bob.context()
  await bob.close()
  await sees(ann, '#reason', 'Bob did not reconnect in time.')
  assert.equal(await ann.textContent('#prompt'), '', 'what a screen reader says')
  await assertSurvivesReload(ann, '.ours h2, #log .heading')
  const back = await openTab(bobs, `${node.url}/play/`)
  await sees(back, '#end', /You have lost\s*You did not reconnect in time/)
  await sees(back, '.theirs .owner', 'Ann')
})

test('the end has its rating, its board and an unrated rematch, also after a reload, until it is closed', async () => {
  const node = await serve()
  const [ann, bob] = await queue(node)
  await press(ann, 'left')
  await press(bob, 'win')
  await sees(ann, '#end', /Bob wins \(last word\)\.\s*Your rating: 1184 \(−16\).*A rematch is unrated/s)
  await assertSurvivesReload(ann, '#view')
  await ann.locator('#result:focus').waitFor()
  await inspect(ann, 'end-reloaded')
  await press(bob, 'Back to the start')
  await press(ann, 'Play again')
  await sees(bob, '#games', /Ann wants to play again.*unrated/)
  await press(ann, 'Cancel')

  // A tab is hidden just before it is closed.
  await bob.evaluate(() => Object.defineProperty(document, 'hidden', { value: true }).dispatchEvent(new Event('visibilitychange')))
  for (const next of [bob.reload().then(() => bob), openTab(ann.context(), `${node.url}/play/`)]) {
    await (await next).getByText('Play on another device').waitFor()
    assert.equal(new URL((await next).url()).search, '')
  }
})

test('the final board survives a reload without a report, until it is closed', async () => {
  const [ann, bob] = await queue(await serve({}, { ENABLE_BATTLE_REPORTS: 'false' }))
  await press(ann, 'left')
  await press(bob, 'win')
  await sees(ann, '#end', 'Your rating')
  await sees(ann, '#view', 'win')
  await assertSurvivesReload(ann, '#view')
  await assertSurvivesReload(ann, '#view')
  await press(ann, 'Back to the start')
  await until('no stored board', async () => !(await ann.evaluate(() => sessionStorage.getItem('play.board'))))
})

test('a spectator keeps the result and the board after a reload, until they close them', async () => {
  const node = await serve()
  const [ann] = await queue(node)
  const cy = await open(`${node.url}/play/`, 'Cy')
  await press(cy, 'Watch')
  await cy.locator('#view').waitFor()
  await press(ann, 'win')
  await result(cy, 'Ann has won')
  await sees(cy, '#view', 'win')
  await assertSurvivesReload(cy, '#view')
  await press(cy, 'Back to the start')
  await cy.locator('#find').waitFor()
  await cy.reload()
  await cy.locator('#find').waitFor()
})

test('a first move that takes too long is named, and the card of a link claims no clocks', async () => {
  const blitz = 'id = "blitz"\nname = "Blitz"\ndefault = true\nabort_unplayed = true\n[clocks]\nturn = "5m"\nfirst_move = 2\n'
  const node = await serve({ 'rulesets/blitz.toml': blitz })
  const [ann, bob] = await queue(node)
  await sees(ann, '#reason', 'You did not make a first move in time. The battle was called off.')
  await sees(bob, '#reason', 'Ann did not make a first move in time. The battle was called off.')
  await sees(bob, '#view', 'Has spoken')
  await assertSurvivesReload(bob, '#view')
  const [id] = (await ann.evaluate(() => sessionStorage.getItem('play.battle'))).split(' ')
  const card = (await open(`${node.url}/play/?game=${id}`)).locator('#invited', { hasText: 'Ann did not make a first move' })
  assert.doesNotMatch(await card.innerText(), /per move/)
})

const THREE = {
  'pack.json': JSON.stringify({ id: 'three', rules: 'rules.js', seats: { min: 2, max: 3 } }),
  'rules.js': `export default {
    start: () => ({ said: [] }),
    choices: (_, seat) => (seat === 0 ? ['finish'] : []),
    choose: (state, _, word) => void state.said.push(word),
    leave() {},
    end: ({ said }) => said.length > 0 && { winner: 0 },
  }`,
  'rulesets/blitz.toml': 'id = "three"\ndefault = true\nseats = 3\n[clocks]\nturn = "5m"\n',
}

test('a player who has left sees no board until the end, and then the final one', async () => {
  const node = await serve(THREE)
  const [ann, other, cy] = await queue(node, ['Ann', 'Ann', 'Cy'])
  await sees(other, '#versus', 'Ann (2)')
  for (const label of ['Leave', 'Really give up?']) await press(cy, label)
  await result(cy, 'You have left the game')
  assert.ok(await cy.locator('#board').isHidden())
  await assertSurvivesReload(cy, '#view')
  await press(ann, 'finish')
  await sees(cy, '#reason', 'You gave up. Ann wins.')
  await sees(cy, '#view', 'finish')
  await assertSurvivesReload(cy, '#view')
})

test('a player who has left the battle of a room and reloaded the page learns who has won', async () => {
  const ann = await open(`${(await serve(THREE)).url}/play/`, 'Ann')
  const link = await invite(ann)
  await press(ann, 'Add a bot')
  const cy = await open(link, 'Cy')
  await press(cy, 'Join the game')
  await cy.locator('#board').waitFor()
  for (const label of ['Leave', 'Really give up?']) await press(cy, label)
  await result(cy, 'You have left the game')
  await cy.reload()
  await sees(cy, '#versus', /Ann.*Cy\s*You/s)
  await press(ann, 'finish')
  await sees(cy, '#reason', 'You gave up. Ann wins.')
  await sees(cy, '#log', 'Cy has left the game.')
})

test('a held Enter does not confirm "Give up"', async () => {
  const { ann, bob } = await pair(await serve())
  await bob.getByRole('button', { name: 'Give up' }).focus()
  for (let repeats = 0; repeats < 3; repeats += 1) await bob.keyboard.down('Enter')
  await bob.keyboard.up('Enter')
  await sees(bob, '.danger', 'Really give up?')
  await bob.keyboard.press('Enter')
  await sees(ann, '#reason', 'Bob gave up.')
})

test('a name, a half-typed move and an invitation survive a reload and a single tap', async () => {
  const node = await serve()
  const ann = await open(`${node.url}/play/`, 'Annabel')
  await ann.reload()
  await until('the name', async () => (await ann.inputValue('#name')) === 'Annabel')
  await ann.getByLabel('Mode').selectOption('Slow')
  const link = await invite(ann)
  await press(ann, 'Cancel')
  await sees(ann, '#games', 'Really cancel?')
  await press(await open(link, 'Bob'), 'Join the game')
  await ann.locator('#games .asked').click()
  await ann.getByLabel('Word').fill('hal')
  await ann.reload()
  assert.equal(await ann.getByLabel('Word').inputValue(), 'hal')
})

test('a login by email survives a reload, a cancellation, and full-width letters and digits', async () => {
  const node = await serve({}, { EMAIL_PROVIDER: 'console' })
  const { ann } = await pair(node, { mode: 'Slow' })
  await ann.getByText('Play on another device').click()
  await ann.getByLabel('Email address').fill('ａｎｎ＠game。example ')
  await ann.reload()
  await press(ann, 'Add my address')
  await ann.getByText('We have sent a code to ann@game.example.').waitFor()
  await ann.close()
  const later = await openTab(ann.context(), `${node.url}/play/`)
  await press(later, 'Cancel')
  await later.getByLabel('Email address').fill('ann@game.example')
  await press(later, 'Add my address')
  let code
  await until('the email', () => (code = /\\n(\d{6})\\n/.exec(node.log)?.[1]))
  const wide = [...code].map(digit => String.fromCharCode(0xff10 + Number(digit))).join('')
  await later.getByLabel('Code from the email').fill(` ${wide.slice(0, 3)} ${wide.slice(3)}`)
  await later.keyboard.press('Enter')
  await later.getByText('Log in with ann@game.example').waitFor()
})

test('"Your games" shows a draw offer until it is answered', async () => {
  const rules = `export default {
    start: () => ({ offer: null, moves: 0 }),
    choices: ({ moves }, seat) => (seat === moves % 2 ? ['move'] : []),
    optional: ({ offer }, seat) => (offer === null ? ['offer'] : offer === seat ? [] : ['decline']),
    choose(state, seat, choice, tell) {
      state.offer = choice === 'offer' ? seat : null
      if (choice === 'offer') tell(1 - seat, '$news', { name: 'draw offer' })
      if (choice === 'move') state.moves += 1
    },
    end: () => null,
  }`
  const { ann, bob } = await pair(await serve({ 'rules.js': rules }), { mode: 'Slow' })
  await bob.click('#back')
  await ann.locator('#games .asked').click()
  await press(ann, 'offer')
  await bob.locator('#games .asked', { hasText: /Draw offer.*Their turn/ }).click()
  await press(bob, 'decline')
  await bob.getByRole('button', { name: 'offer', exact: true }).waitFor()
  await bob.click('#back')
  await sees(bob, '#games button:not(.asked)', 'Their turn')
})

test('on a phone held sideways, the cards and the result of Bullseye are in view', async () => {
  const node = await serve({}, example('bullseye'))
  const ann = await open(`${node.url}/play/`, 'Ann', { width: 664, height: 300 })
  await invite(ann)
  for (let bots = 1; bots < 5; bots += 1) {
    await press(ann, 'Add a bot')
    if (bots < 4) await ann.locator('#members li').nth(bots).waitFor()
  }
  const cards = look(ann).locator('.number')
  await cards.first().waitFor()
  const isInView = () => cards.evaluateAll(all => all.every(it => it.getBoundingClientRect().bottom <= innerHeight))
  await until('the cards in view', isInView)
  for (let round = 1; round <= 5; round += 1) {
    await look(ann).getByText(`Round ${round} of 5`).waitFor()
    await look(ann).locator('.number:enabled').first().press('Enter')
  }
  await ann.locator('#end').waitFor()
  assert.deepEqual(await ann.evaluate(outOfSight), [])
})

test("on a phone held sideways, both creatures' meters and all skills are in view", async () => {
  const ann = await open(`${(await serve({}, BUILT_IN)).url}/play/`, 'Ann', { width: 664, height: 300 })
  await press(ann, 'Play against a bot')
  await ann.locator('.skill[aria-disabled=false]').first().waitFor()
  const covered = await ann.locator('.meter, .skill').evaluateAll(all =>
    all.flatMap(it => {
      const { left, top, width, height } = it.getBoundingClientRect()
      return it.contains(document.elementFromPoint(left + width / 2, top + height / 2)) ? [] : it.outerHTML
    }),
  )
  assert.deepEqual(covered, [])
  assert.deepEqual(await ann.evaluate(outOfSight), [])
})

test('after a whole battle by keyboard and a reload, the log says if it lacks its beginning', async () => {
  const ann = await open(`${(await serve({}, BUILT_IN)).url}/play/`, 'Ann')
  await ann.locator('#quick').press('Enter')
  await ann.locator('#bot').press('Enter')
  const next = ann.locator('#choices [aria-disabled=false], #result').locator('visible=true').first()
  while (await ann.locator('#end').isHidden()) await next.press('Enter')
  await ann.reload()
  assert.match(await ann.locator('#log p').first().innerText(), /begins|no longer available/)
})
