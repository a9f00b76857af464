// Friends keep one private room on /play/ for several games: with hidden roles, and with sides.

import assert from 'node:assert/strict'
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { temporary } from '../programs.mjs'
import { startCluster, startServer, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { friends } from './friends.mjs'
import { STEADY } from './letters.mjs'
import { inspect, invite, PHONE, press, result } from './pages.mjs'

/** @import { Page } from 'playwright-core' */

/** At night the wolf bites one player, who is out. By day the others vote, and the village wins. Ann is always the wolf. */
const WOLF = `export default {
  turns: 'hidden',
  start(players) {
    const names = players.map(it => it.name)
    return { names, wolf: names.indexOf('Ann'), bitten: null, done: [] }
  },
  view: ({ wolf, bitten }, viewer) => ({ role: viewer === wolf ? 'wolf' : 'villager', time: bitten === null ? 'night' : 'day' }),
  choices({ names, wolf, bitten, done }, seat) {
    if (bitten === null) return seat === wolf ? names.map(name => 'bite ' + name) : []
    return seat === bitten || done.includes(seat) ? [] : ['vote']
  },
  choose(state, seat, choice) {
    if (choice === 'vote') state.done.push(seat)
    else state.bitten = state.names.indexOf(choice.slice(5))
  },
  leave(state, seat) { state.done.push(seat) },
  out: ({ bitten }, seat) => seat === bitten,
  end({ names, wolf, bitten, done }) {
    const village = [...names.keys()].filter(seat => seat !== wolf)
    return names.every((_, seat) => seat === bitten || done.includes(seat)) && { winners: village, sides: [[wolf], village] }
  },
}`

/** The first player who claims it wins for their side. Bots have no move. */
const CLAIM = `export default {
  start: (players, tell, { sides }) => ({ sides, isBot: players.map(it => it.name.includes('(bot)')), claimant: null }),
  view: () => ({ prize: 'cup' }),
  choices: ({ isBot }, seat) => (isBot[seat] ? [] : ['claim']),
  choose(state, seat) { state.claimant = seat },
  end: ({ sides, claimant }) => claimant !== null && { winners: sides.find(side => side.includes(claimant)) },
}`

const { open } = friends()

/** @param {string} rules @param {string} seating The rule set's keys for its seats. */
const packOf = (rules, seating) =>
  writeFiles({
    'pack.json': JSON.stringify({ id: 'evening', rules: 'rules.js', seats: { min: 3, max: 8 } }),
    'rules.js': rules,
    'rulesets/friends.toml': `id = "friends"\nname = "Friends"\ndefault = true\n${seating}\n[clocks]\nturn = "10m"\ntotal = "none"\n`,
  })

/** @param {Page} page @param {string} selector @param {string | RegExp} hasText */
const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor()

/** @param {Page[]} pages @param {string} label */
const allPress = (pages, label) => Promise.all(pages.map(page => press(page, label)))

/** Opens a link on a phone whose lock cuts its sockets and refuses new ones. @param {string} url @param {string} name */
async function openPhone(url, name) {
  const page = await open('about:blank', undefined, PHONE)
  await page.addInitScript(() => {
    window.sockets = []
    window.WebSocket = class extends WebSocket {
      constructor(...given) {
        if (!navigator.onLine) throw new Error('locked on purpose')
        super(...given)
        window.sockets.push(this)
      }
    }
  })
  await page.goto(url)
  await page.getByLabel('Your name').fill(name)
  const lock = async () => {
    await page.evaluate(() => {
      Object.defineProperty(navigator, 'onLine', { value: false, configurable: true })
    })
    await page.route('**/*', route => route.abort())
    await page.evaluate(() => window.sockets.splice(0).map(socket => socket.close()))
  }
  const unlock = async () => {
    await page.evaluate(() => delete navigator.onLine)
    await page.unroute('**/*')
  }
  return Object.assign(page, { lock, unlock })
}

test('five friends play three games in one room, through a locked phone, a leaver, an erasure and a killed node', async t => {
  const skip = join(temporary(), 'skip')
  const passTwoMinutes = async () => {
    writeFileSync(`${skip}.new`, '120000')
    renameSync(`${skip}.new`, skip)
    await until('the leader to advance its clock', () => !existsSync(skip))
  }
  const PACKS_DIR = packOf(WOLF, 'seats = [3, 5]')
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR, PLAY_PAGE: 'true', FAILPOINTS: `skip=return(${skip})` })
  t.after(stop)
  const bob = await openPhone(`${nodes[0].url}/play/`, 'Bob')
  const { search } = new URL(await invite(bob))
  const guests = []
  for (const [at, name] of ['Ann', 'Cat', 'Dan', 'Eve'].entries()) guests.push(await open(`${nodes[(at + 1) % 3].url}/play/${search}`, name))
  const [ann, cat, dan, eve] = guests
  await allPress(guests, 'Join the game')

  // The first game: nothing gives the wolf away, the host's phone is locked, and Cat leaves.
  await sees(ann, '#said', 'Your turn')
  for (const page of [bob, cat, dan, eve]) {
    await sees(page, '#said', 'Waiting for the other players…')
    await sees(page, '#versus li:has([role=timer])', 'You')
    assert.deepEqual([await page.getByRole('timer').count(), await page.locator('#versus .asked').count()], [1, 0])
    assert.doesNotMatch(await page.locator('#battle').innerText(), /wolf/)
  }
  await bob.lock()
  await sees(dan, '#said', /^Bob is away\.$/)
  await inspect(dan, 'evening-away')
  await passTwoMinutes()
  await press(ann, 'bite Eve')
  await sees(eve, '#said', 'You are out of this game.')
  for (const label of ['Leave', 'Really give up?']) await press(cat, label)
  await sees(cat, '#end', /You have left the game.*Stay here to play the next battle/s)
  await cat.reload()
  await sees(cat, '#end', 'You have left the game')
  await allPress([ann, dan], 'vote')
  await bob.unlock()
  await press(bob, 'vote')
  for (const page of [bob, dan, eve]) await result(page, 'Your side has won!')
  await result(ann, 'You have lost')
  await result(cat, 'You have lost')
  assert.deepEqual(await dan.locator('#versus .place').allInnerTexts(), ['Won', 'Won', 'Won', 'Lost', 'Lost'])
  await inspect(dan, 'evening-result')

  // The second: Eve is erased, and the others go on without the host, who returns by himself.
  await allPress([bob, ...guests], 'Play again')
  await press(ann, 'bite Dan')
  await sees(eve, '#said', 'Your turn')
  await nodes[0].cli('player', 'erase', await eve.evaluate(() => JSON.parse(localStorage.getItem('play.player')).playerId), '--id', '--yes')
  await sees(eve, '#notice', 'Your account has been deleted')
  await ann.locator('#versus .gone').waitFor()
  await bob.lock()
  for (const label of ['Remove Bob', 'Really remove Bob?']) await press(cat, label)
  await sees(cat, '#battle', 'They may be back in a moment.')
  await passTwoMinutes()
  for (const label of ['Remove Bob', 'Really remove Bob?']) await press(cat, label)
  await sees(ann, '#versus .gone', 'Bob')
  await bob.unlock()
  await sees(bob, '#notice', 'You were removed while you were away.')
  await inspect(bob, 'evening-removed')
  await allPress([ann, cat], 'vote')
  for (const page of [cat, dan]) await result(page, 'Your side has won!')
  await sees(bob, '#members', 'Cat')

  // The third: the leader dies.
  const four = [ann, bob, cat, dan]
  await allPress(four, 'Play again')
  await press(ann, 'bite Cat')
  await press(dan, 'vote')
  await nodes[(await nodes[0].leader()) - 1].kill()
  await allPress([ann, bob], 'vote')
  for (const page of [bob, cat, dan]) await result(page, 'Your side has won!')
  await allPress(four, 'Show the room')
  for (const page of four) {
    await until('four members', async () => (await page.locator('#members li:visible').count()) === 4)
    assert.equal(new URL(await page.locator('#link').inputValue()).search, search)
  }
})

test('two friends choose one side, keep it and their bots after a reload, and see the result of eight on a phone', async t => {
  const { url, stop } = await startServer({ ...STEADY, PACKS_DIR: packOf(CLAIM, 'seats = 8\nsides = [[0, 2, 4, 6], [1, 3, 5, 7]]') })
  t.after(stop)
  const [annabel, robert] = ['Annabel Wolfeschlegelsteinhaus', 'Robert Featherstonehaugh-Smyth']
  const ann = await open(`${url}/play/`, annabel, PHONE)
  const bob = await open(await invite(ann), robert, PHONE)
  await press(bob, 'Join the game')
  await sees(ann, '[aria-label="Side 2"]', robert)
  await bob.getByLabel('Side 1').getByText('Sit here').first().click()
  await sees(ann, '[aria-label="Side 1"]', robert)
  for (let bots = 0; bots < 6; bots += 1) {
    if (bots === 3) await inspect(ann, 'sides-room')
    await press(ann, 'Add a bot')
    await bob.locator('#sides li', { hasText: /\(bot\).*ready/ }).nth(bots).waitFor()
  }
  for (const label of ['Ready', 'Not ready']) await press(ann, label)
  for (const claimant of [ann, bob]) {
    await allPress([ann, bob], 'Ready')
    await sees(bob, '#versus li', /You.*Side 1/)
    await inspect(bob, 'sides-battle')
    await press(claimant, 'claim')
    for (const page of [ann, bob]) await result(page, 'Your side has won!')
    assert.deepEqual(await bob.locator('#versus .place').allInnerTexts(), [...Array(4).fill('Won'), ...Array(4).fill('Lost')])
    await inspect(bob, 'sides-result')
    await ann.reload()
    await allPress([ann, bob], 'Show the room')
  }
  for (const label of [`Remove ${robert}`, `Really remove ${robert}?`]) await press(ann, label)
  await sees(bob, '#notice', 'The host has removed you from the room.')
})

test('a player whose team the options refuse stays in the room, and chooses another', async t => {
  const teams = "teams: [9, 1], checkTeam: (cost, { settings }) => (cost > settings.budget ? 'over the budget' : undefined),"
  const budget = 'seats = 3\noptions.budget = { type = "integer", minimum = 1, maximum = 50, default = 10 }'
  const { url, stop } = await startServer({ ...STEADY, PACKS_DIR: packOf(WOLF.replace('{', `{ ${teams}`), budget) })
  t.after(stop)
  const ann = await open(`${url}/play/`, 'Ann')
  await invite(ann)
  await ann.getByLabel(/budget/i).fill('3')
  await ann.keyboard.press('Tab')
  await sees(ann, '#notice', 'over the budget')
  await ann.locator('#room-team select').selectOption({ index: 1 })
  await ann.locator('#room-team select').waitFor({ state: 'detached' })
  await sees(ann, '#members', 'Ann')
})
