// The page /play/ in a real browser, as people use it.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { io } from 'socket.io-client'

import { BattleClient } from '../../web/client/client.js'
import { CHINESE } from '../../web/play/names.js'
import { ALL, schemaOf } from '../../web/play/pack.js'
import { startBrowser } from './browser.mjs'
import { Player } from './player.mjs'
import { assertAccessible } from './rules/pages.mjs'
import { createGuest, PATIENT, startCluster, startServer } from './server.mjs'
import { DEADLINE_MS, within } from './wait.mjs'

/** A click waits for several frames, which a busy machine draws slowly. */
const CLICK_MS = 5_000
/** Far more than a battle has. */
const CHOICES_MAX = 200
/** What can be chosen now. */
const FREE = '#choices button[aria-disabled=false]'

let browser
let server
before(async () => ([browser, server] = await Promise.all([startBrowser(), startServer(PATIENT)])))
after(async () => {
  await browser?.close()
  await server?.stop()
})

/** Somebody's browser, with its tabs; `check` fails if the page did anything that it should not. */
async function person(options = {}) {
  // Without a graphics card, each frame of motion is drawn by the processor.
  const usual = { locale: 'en-US', viewport: { width: 1200, height: 900 }, reducedMotion: 'reduce' }
  const context = await browser.newContext({ ...usual, ...options })
  const complaints = []
  const hosts = new Set()
  const open = async (url, name, query = '') => {
    const page = await context.newPage()
    page.setDefaultTimeout(DEADLINE_MS)
    page.on('pageerror', error => complaints.push(error.stack))
    page.on('console', message => message.type() === 'error' && complaints.push(message.text()))
    page.on('request', request => hosts.add(new URL(request.url()).host))
    page.on('websocket', socket => hosts.add(new URL(socket.url()).host))
    await page.goto(`${url}/play/${query}`)
    await page.locator('#lobby').waitFor()
    // Another tab may have been here.
    if ((await page.getAttribute('#quick', 'aria-pressed')) === 'false') await page.click('#quick')
    if (name) await page.fill('#name', name)
    return page
  }
  const check = url => {
    assert.deepEqual(complaints, [])
    assert.deepEqual([...hosts], [new URL(url).host])
  }
  return { open, check, context, close: () => context.close() }
}

/** Both look for an opponent, one after the other, and find each other. */
async function match(first, second) {
  await first.click('#find')
  await first.locator('#looking').waitFor()
  await first.locator('#counts', { hasText: /./ }).waitFor({ state: 'attached' })
  await second.click('#find')
  for (const page of [first, second]) await page.locator('#arena').waitFor()
}

/** Uses the strongest skill that there is until the battle is over, or until `enough`. */
async function fight(page, enough = () => false) {
  for (let choices = 0; choices < CHOICES_MAX; choices += 1) {
    // A locator would look twice in a second only.
    await page.waitForFunction(free => document.querySelector(`${free}, #end:not([hidden])`), FREE)
    if (await page.isVisible('#end')) return await page.textContent('#result')
    if (await enough()) return undefined
    const skills = page.locator('.skill[aria-disabled=false]')
    const choice = (await skills.count()) > 0 ? skills.last() : page.locator(FREE).first()
    // The time to choose may just have ended.
    await choice.click({ timeout: CLICK_MS }).catch(() => {})
  }
  assert.fail(`no end of the battle after ${CHOICES_MAX} choices`)
}

/** Waits for the end of the battle without choosing anything. */
async function result(page) {
  await page.locator('#end').waitFor()
  return await page.textContent('#result')
}

async function giveUp(page) {
  await page.getByRole('button', { name: 'Give up' }).click()
  await page.getByRole('button', { name: 'Really give up?' }).click()
}

/** The first one gives up; both see the end. */
async function surrender(page, other) {
  await giveUp(page)
  assert.deepEqual(await Promise.all([result(page), result(other)]), ['You have lost', 'You have won!'])
  assert.equal(await page.textContent('#reason'), 'You gave up.')
}

/** Whether this turn has been played. */
const played = (page, turn) => async () => (await page.locator('#log .heading').count()) >= turn

test('the server knows all creatures of the page, and each name is there in Chinese', async () => {
  const { playerId } = await createGuest(server.url)
  const client = new BattleClient(io, { url: server.url, playerId })
  await client.connect()
  const pets = schemaOf(ALL)
  for (let at = 0; at < pets.length; at += 6) {
    // A rule set, as in a private room, checks more than the plain queue does.
    await client.join({ name: 'Ann', team: pets.slice(at, at + 6) }, { ruleSetId: 'casual_standard_ruleset' })
  }
  client.close()
  const ids = pets.flatMap(({ species, skills, ability, emblem }) => [species, ability, emblem, ...skills])
  const bare = ids.map(id => id.replace(/^(pet|skill|mark_ability|mark_emblem)_/, ''))
  assert.deepEqual(bare.filter(id => !CHINESE.has(id)), [])
})

test('two people fight until one has won, and "Stay" leaves the focus on no button that gives up', async () => {
  const people = [await person(), await person()]
  const [ann, eve] = [await people[0].open(server.url, 'Ann'), await people[1].open(server.url, '<i>Eve</i> & co')]
  await match(ann, eve)
  assert.equal(await ann.textContent('.theirs .owner'), '<i>Eve</i> & co', 'a name is a text')
  await ann.locator(FREE).first().waitFor()
  await assertAccessible(ann, 'the arena')
  let stays = 0
  const stay = page => async () => {
    const button = page.locator(FREE, { hasText: 'Stay' })
    if (!(await button.isVisible())) return
    await button.press('Enter')
    await button.waitFor({ state: 'detached' })
    await page.locator(FREE).first().waitFor()
    assert.ok(await page.evaluate(() => document.activeElement.matches('.skill, .mate')))
    stays += 1
  }
  const results = await Promise.all([fight(ann, stay(ann)), fight(eve, stay(eve))])
  assert.ok(stays > 0)
  assert.deepEqual(results.sort(), ['You have lost', 'You have won!'])
  for (const { check, close } of people) {
    check(server.url)
    await close()
  }
})

test('a profile is one player, whose battle continues after a reload, in another tab and after closing that', async () => {
  const { open, check, close, context } = await person()
  const [ann, bob] = [await open(server.url, 'Ann'), await open(server.url, 'Bob', '?player=2')]
  await match(ann, bob)
  await Promise.all([fight(ann, played(ann, 2)), fight(bob, played(bob, 2))])
  const creature = await ann.textContent('.ours h2')
  await ann.reload()
  await ann.locator(FREE).first().waitFor()
  assert.equal(await ann.textContent('.ours h2'), creature)
  await Promise.all([fight(ann, played(ann, 2)), fight(bob, played(bob, 4))])

  const other = await context.newPage()
  await other.goto(ann.url())
  await other.locator('.ours h2').waitFor()
  await ann.getByText('You are playing in another tab').waitFor()
  await ann.getByRole('button', { name: 'Play here' }).click()
  await ann.locator('.ours h2').waitFor()
  await other.getByText('You are playing in another tab').waitFor()
  await ann.close()
  await other.reload()
  await other.getByRole('button', { name: 'Give up' }).dblclick()
  await other.getByRole('button', { name: 'Really give up?' }).click()
  assert.deepEqual(await Promise.all([result(other), result(bob)]), ['You have lost', 'You have won!'])
  check(server.url)
  await close()
})

test('the page says why it cannot start, and plays without storage and WebSockets', async () => {
  const { open, close, context } = await person()
  const broken = await context.newPage()
  await broken.route('**/lobby.js*', route => route.abort())
  await broken.goto(`${server.url}/play/`)
  await broken.getByText('This page could not start. Please check your connection').waitFor()
  await broken.unrouteAll()
  await broken.route('**/api/game*', route => route.abort())
  await broken.reload()
  await broken.getByText('The server does not answer.').waitFor()
  await broken.close()

  await context.addInitScript(() => {
    for (const name of ['localStorage', 'sessionStorage']) Object.defineProperty(window, name, { get: () => null.denied })
    window.WebSocket = class extends WebSocket {
      constructor(url) {
        super(url.replace('/socket.io/', '/blocked/'))
      }
    }
  })
  const page = await open(server.url, 'Ann')
  await page.click('#bot')
  await fight(page, played(page, 1))
  await close()
})

test('the page protects its guest, and claims a stored guest that has no token', async () => {
  const { open, check, close } = await person()
  const [ann, bob] = [await open(server.url, 'Ann'), await open(server.url, 'Bob', '?player=2')]
  const { playerId } = await createGuest(server.url)
  await bob.evaluate(guest => sessionStorage.setItem('play.2.player', JSON.stringify(guest)), { playerId, name: 'Bob' })
  await match(ann, bob)
  const guests = await Promise.all(['play.player', 'play.2.player'].map(key => ann.evaluate(key => JSON.parse(localStorage.getItem(key)), key)))
  assert.equal(guests[1].playerId, playerId)
  for (const guest of guests) {
    assert.ok(guest.token && guest.refreshToken)
    const stranger = new BattleClient(io, { url: server.url, playerId: guest.playerId })
    await assert.rejects(stranger.connect(), { code: 'TOKEN_REQUIRED_FOR_REGISTERED_USER' })
  }
  await bob.reload()
  await bob.locator(FREE).first().waitFor()
  await surrender(bob, ann)
  check(server.url)
  await close()
})

test('a page that is loaded anew while it looks for an opponent goes on looking', async () => {
  const { open, check, close } = await person()
  const [ann, bob] = [await open(server.url, 'Ann'), await open(server.url, 'Bob', '?player=2')]
  await ann.click('#find')
  await ann.locator('#connection[data-state=online]').waitFor({ state: 'attached' })
  await ann.reload()
  await ann.locator('#looking').waitFor()
  await bob.click('#find')
  for (const page of [ann, bob]) await page.locator(FREE).first().waitFor()

  // The battle ends while the page is away.
  await ann.goto('about:blank')
  await bob.locator('#said', { hasText: /Ann.*\d+/ }).waitFor()
  await giveUp(bob)
  assert.equal(await result(bob), 'You have lost')
  await ann.goto(`${server.url}/play/`)
  assert.deepEqual([await result(ann), await ann.textContent('#reason')], ['You have won!', 'Bob gave up.'])
  check(server.url)
  await close()
})

test('a player whose opponent is never ready can leave without losing', async () => {
  const { open, check, close } = await person()
  const page = await open(server.url, 'Ann')
  const idle = await Player.create(server.url, { team: 0 })
  try {
    await idle.join()
    await page.click('#find')
    await giveUp(page)
    assert.deepEqual([await result(page), await page.textContent('#reason')], ['No winner', 'You gave up. The battle was called off.'])
    check(server.url)
  } finally {
    idle.close()
    await close()
  }
})

test('a bot plays to the end, and once more', async () => {
  const { open, check, close } = await person({ reducedMotion: 'no-preference' })
  const page = await open(server.url, 'Ann')
  await page.click('#bot')
  assert.match(await fight(page), /^You have (won!|lost)$/)
  await page.click('#again')
  await page.locator(FREE).first().waitFor()
  check(server.url)
  await close()
})

test('on a phone all is in reach, by keys as well, in Chinese, too', async () => {
  const { open, check, close } = await person({ locale: 'zh-CN', viewport: { width: 360, height: 740 } })
  const page = await open(server.url)
  const fits = async what => {
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, what)
  }
  await fits('the start')
  await page.getByRole('button', { name: '与机器人对战' }).press('Enter')
  await page.locator(FREE).first().waitFor()
  await fits('the battle')
  await page.keyboard.press('1')
  await page.locator('#log', { hasText: '第 1 回合' }).waitFor()
  await page.locator(FREE).first().waitFor()
  await page.keyboard.press('ArrowDown')
  assert.ok(await page.evaluate(() => document.activeElement.matches('#choices button')), 'arrows lead to the choices')
  await page.getByRole('button', { name: 'English' }).click()
  await page.locator('#log', { hasText: 'Turn 1' }).waitFor()
  await fits('the battle in English')
  await giveUp(page)
  await page.locator('#end').waitFor()
  await fits('the end')
  check(server.url)
  await close()
})

test('both pages play on without being loaded anew when the leader is killed', async () => {
  const cluster = await startCluster({ ...PATIENT, CLUSTER_INSTANCE_HOST: '127.0.0.1', PLAY_PAGE: 'true' })
  const people = [await person(), await person()]
  try {
    const leader = cluster.nodes[(await cluster.nodes[0].leader()) - 1]
    const pages = await Promise.all(people.map(({ open }, at) => open(leader.url, ['Ann', 'Bob'][at])))
    // Each page asks in good time where else it could go.
    const another = pages.map(page => page.waitForResponse(async answer => {
      const { data } = answer.url().endsWith('/cluster/assign') ? await answer.json() : {}
      return data !== undefined && data.port !== Number(new URL(leader.url).port)
    }))
    await match(...pages)
    for (const page of pages) await page.evaluate(() => (window.same = true))
    await within('name of another node', Promise.all(another))
    await Promise.all(pages.map(page => fight(page, played(page, 2))))
    await leader.kill()
    await Promise.all(pages.map(page => fight(page, played(page, 4))))
    await surrender(...pages)
    for (const page of pages) assert.ok(await page.evaluate(() => window.same), 'it is still the same page')
  } finally {
    await Promise.all(people.map(({ close }) => close()))
    await cluster.stop()
  }
})
