// Scripted games in /play/, in a real browser. The first test takes its files and commands from docs/tutorial.md.

import assert from 'node:assert/strict'
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, afterEach, before, beforeEach, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { startBrowser } from '../browser.mjs'
import { temporary } from '../programs.mjs'
import { devNode, Node, PATIENT, serverv2 } from '../server.mjs'
import { until } from '../wait.mjs'
import { DESKTOP, giveUp, inspect, invite, look, newProfile, openTab, PHONE, picture, press, result } from './pages.mjs'
import { writeTally } from './tally.mjs'

/** @import { Browser, Page } from 'playwright-core' */

const MARKUP = '<img src=x onerror=alert(1)>'

const WORDS = fileURLToPath(new URL('../../../examples/words', import.meta.url))

const manual = await readFile(new URL('../../../docs/tutorial.md', import.meta.url), 'utf8')
const home = process.cwd()
/** @type {Browser} */
let browser
/** @type {Node | undefined} */
let server
/** @type {string[]} */
let complaints = []

before(async () => (browser = await startBrowser()))
after(() => browser?.close())
beforeEach(async () => {
  process.chdir(temporary())
  complaints = []
})
afterEach(async () => {
  await Promise.all(browser.contexts().map(context => context.close()))
  await server?.terminate()
  process.chdir(home)
  server?.assertNoPanic()
  assert.deepEqual(complaints, [])
})

/**
 * Runs a command of the manual. `dev` replaces the running server, and gets a free port.
 * @param {string} line
 * @param {string[]} more Further arguments.
 */
async function run(line, ...more) {
  const [program, ...args] = [...line.replace(/^npx /, '').split(' '), ...more]
  assert.equal(program, 'serverv2')
  if (args[0] !== 'dev') return void (await serverv2(...args))
  await server?.terminate()
  server?.assertNoPanic()
  server = new Node([...args, '--port', '0'], PATIENT)
  await server.start()
}

/** Saves the files and runs the commands of a section. @param {string} heading */
async function follow(heading) {
  const section = manual.split('\n## ').find(text => text.startsWith(`${heading}\n`))
  assert.ok(section, heading)
  for (const [, prose, language, code] of section.matchAll(/(.*?)```(\w+)\n(.*?)```/gs)) {
    for (const [, name] of prose.matchAll(/`mkdir (\w+)`/g)) await mkdir(name)
    if (language === 'sh') for (const line of code.trim().split('\n')) await run(line)
    else await writeFile(String(/`([^`]+)`:\s*$/.exec(prose)?.[1]), code)
  }
}

/** Opens a page in a browser profile of its own. @param {string} url @param {string} [name] */
async function open(url, name, viewport = DESKTOP) {
  return await openTab(await newProfile(browser, viewport, complaints), url, name)
}

/** @param {Page | ReturnType<typeof look>} place @param {string} label @param {string} word */
async function say(place, label, word) {
  await place.getByLabel(label).fill(word)
  await place.getByLabel(label).press('Enter')
}

test('the manual leads from an empty directory to a battle with a friend that survives the leader', async () => {
  await follow('Write a game from scratch')
  const workbench = await open(`${server.url}/rules/`)
  await say(workbench, 'Secret word', 'r2d2')
  await workbench.getByText('Use only the letters a to z.').waitFor()
  await say(workbench, 'Secret word', 'tide')
  await workbench.getByLabel('Your guess').waitFor()
  await follow('Give it a look')
  await workbench.frameLocator('#look-1 iframe').getByText('????').waitFor()
  await picture(workbench, 'secret-rules')
  await workbench.close()

  await follow('Play with a friend')
  assert.match(server.lines('Game ')[0], /secret$/)
  const { nodes } = JSON.parse(server.lines('READY ')[0].slice('READY '.length))
  const ann = await open(server.lines('Play ')[0].trim().split(/ +/)[1], 'Ann')
  await ann.getByRole('heading', { name: 'Secret word' }).waitFor()
  const link = await invite(ann)
  await picture(ann, 'secret-invitation')
  const bob = await open(link, MARKUP, PHONE)
  await picture(bob, 'secret-invited')
  await press(bob, 'Join the game')
  await say(look(ann), 'Secret word', 'quartz')
  await say(look(bob), 'Your guess', 'two')
  await bob.getByText('The word has 6 letters.').waitFor()
  assert.equal(await look(bob).getByLabel('Your guess').inputValue(), 'two', 'a refused word can be corrected')
  await say(look(bob), 'Your guess', 'quaint')
  await look(ann).getByText('3 in the right place').waitFor()
  await ann.locator('#versus').getByText(MARKUP).waitFor()
  await bob.reload()
  await look(bob).getByText('3 in the right place').waitFor()
  assert.doesNotMatch(await look(bob).locator('body').innerText(), /z/i, 'the secret is hidden')

  const leader = await server.leader()
  process.kill(nodes.find(({ node }) => node === leader).pid, 'SIGKILL')
  await say(look(bob), 'Your guess', 'quarts')
  await look(bob).getByText('5 in the right place').waitFor()
  await picture(bob, 'secret-battle')
  await say(look(bob), 'Your guess', 'quartz')
  await Promise.all([result(ann, 'You have lost'), result(bob, 'You have won!')])
  await picture(ann, 'secret-end')

  for (const page of [ann, bob]) await press(page, 'Play again')
  for (const page of [ann, bob]) await look(page).getByText('Guesses left: 6').waitFor()
})

test('a game without a look is played from its view and forms, and can be watched', async () => {
  await follow('Write a game from scratch')
  const ann = await open(`${server.url}/play/`, 'Ann', PHONE)
  const link = await invite(ann)
  const [bob, cy] = [await open(link, MARKUP), await open(link, 'Cy')]
  await press(cy, 'Watch')
  await ann.getByText('Cy (watching)').waitFor()
  await press(bob, 'Join the game')
  await say(ann, 'Secret word', 'quartz')
  await say(bob, 'Your guess', 'quaint')
  for (const page of [ann, bob, cy]) await page.locator('#view', { hasText: 'quaint' }).waitFor()
  for (const page of [bob, cy]) assert.doesNotMatch(await page.content(), /quartz/i)
  await picture(bob, 'plain-battle')
  await say(bob, 'Your guess', 'quartz')
  await result(cy, `${MARKUP} has won`)
})

test('a spectator is told that a view with a secret is hidden, and sees it again once that is public', async () => {
  await follow('Write a game from scratch')
  const source = await readFile('secret/rules.js', 'utf8')
  await writeFile('secret/rules.js', source.replace('viewer === 0 ||', 'viewer !== 1 ||'))
  await run('serverv2 dev --packs-dir secret')
  const ann = await open(`${server.url}/play/`, 'Ann')
  const link = await invite(ann)
  const [bob, cy] = [await open(link, 'Bob'), await open(link, 'Cy')]
  await press(cy, 'Watch')
  await ann.getByText('Cy (watching)').waitFor()
  await press(bob, 'Join the game')
  await say(ann, 'Secret word', 'quartz')
  await cy.getByText('hidden from spectators').waitFor()
  assert.doesNotMatch(await cy.content(), /quartz/i)
  await say(bob, 'Your guess', 'quartz')
  await cy.locator('#view', { hasText: 'quartz' }).waitFor()
})

test('an invitation to a room that is busy, full or gone leads somewhere', async () => {
  await run('serverv2 dev --packs-dir', WORDS)
  const ann = await open(`${server.url}/play/`, 'Ann')
  const link = await invite(ann)
  const bob = await open(link, 'Bob', PHONE)
  await press(bob, 'Join the game')
  await say(ann, 'Your bid', '7')
  await say(bob, 'Your bid', '3')
  await say(ann, 'Your word', '<b>x')
  await ann.locator('#refusal', { hasText: 'Use only the letters' }).waitFor()
  await picture(ann, 'words-refusal')
  await say(ann, 'Your word', 'rate')
  await bob.getByLabel('Your bid').waitFor()
  await picture(bob, 'words-battle')

  const cy = await open(link, 'Cy', PHONE)
  await press(cy, 'Watch')
  await cy.locator('#view', { hasText: 'rate' }).waitFor()
  await picture(cy, 'invitation-busy')
  await giveUp(ann)
  await result(cy, 'Bob has won')
  await picture(cy, 'invitation-full')
  await press(bob, 'Play again')
  await ann.locator('#end').getByText('Bob wants to play again.').waitFor()
  await ann.reload()
  // A reload does not accept the rematch.
  await ann.locator('#end').getByText('Bob wants to play again.').waitFor()
  await picture(ann, 'rematch-after-reload')
  await press(bob, 'Leave')
  await ann.getByText('Your opponent has left.').waitFor()
  await press(cy, 'Take the free seat')
  await press(ann, 'Play again')
  await cy.getByLabel('Your bid').waitFor()
  await giveUp(cy)
  await press(cy, 'Back to the start')
  await ann.getByText('Your opponent has left.').waitFor()
  await ann.close()

  await bob.goto(`${server.url}/play/?room=A2B3C4`)
  await bob.getByText('This invitation is no longer valid').waitFor()
  await picture(bob, 'invitation-gone')
  // The bot fills in forms.
  await press(bob, 'Play against a bot')
  await say(bob, 'Your bid', '20')
  await bob.locator('#log', { hasText: 'Sold' }).waitFor()
})

/** Both may bid at any time, above the highest bid. */
const AUCTION = `export default {
  start: () => ({ bids: [] }),
  choices: ({ bids }) => [{ $form: { type: 'integer', title: 'Bid', minimum: Math.max(0, ...bids) + 1 } }],
  choose(state, seat, bid) { state.bids.push(bid) },
  end: () => null,
}`
const AUCTION_LOOK = `export const title = 'Auction'
export const offersChoices = false
export default ({ view, forms: [form], choose, h }) => [
  h('a', { href: 'https://example.invalid/help' }, 'Help'),
  h('a', { href: 'help.html' }, 'Nowhere'),
  h('button', { onclick: () => choose(form.minimum) }, 'Raise'),
  h('button', { onclick: () => location.assign('about:blank') }, 'Escape'),
  h('p', null, 'Bids: [' + view.bids + ']'),
]`

test('a half-typed bid, a double click and a link in the look cost the player nothing', async () => {
  await mkdir('auction')
  const files = { 'pack.json': '{"id": "auction", "version": "1", "rules": "rules.js", "look": "look.js"}', 'rules.js': AUCTION, 'look.js': AUCTION_LOOK }
  for (const [name, text] of Object.entries(files)) await writeFile(`auction/${name}`, text)
  await run('serverv2 dev --packs-dir auction')
  const ann = await open(`${server.url}/play/`, 'Ann')
  await invite(ann)
  const [bob] = await Promise.all([ann.context().waitForEvent('page'), ann.getByText('Open a second player').click()])
  await press(bob, 'Join the game')
  await ann.getByLabel('Bid').pressSequentially('25')
  await look(bob).getByText('Raise').dblclick({ delay: 200 })
  await ann.locator('input[min="2"]').waitFor()
  await ann.keyboard.type('7\n')
  await look(bob).getByText('Bids: [1,257]').waitFor()
  assert.deepEqual([await ann.title(), await ann.textContent('#brand')], ['Auction', 'Auction'])

  await look(ann).getByText('Nowhere').click()
  const [help] = await Promise.all([ann.context().waitForEvent('request', it => it.isNavigationRequest()), look(ann).getByText('Help').click()])
  assert.equal(help.url(), 'https://example.invalid/help')
  await look(ann).getByText('Escape').click()
  await ann.locator('#view', { hasText: 'The look has left its frame.' }).waitFor()
})

test('the new game has a look that is isolated, reloads, and plays against a bot; a plain dev plays the built-in game', async () => {
  await run('serverv2 rules new harbour')
  await run('serverv2 dev --packs-dir harbour --bots 1 --bots-after 0')
  const ann = await open(`${server.url}/play/`, 'Ann')
  await ann.locator('#cover img').waitFor()
  await picture(ann, 'harbour-lobby')
  await press(ann, 'Find an opponent')
  for (const ship of [1, 2]) {
    await look(ann).getByText(`Ship ${ship} of 9`).waitFor()
    await look(ann).locator('.sailor:not(.pass):enabled').last().click()
  }
  await look(ann).getByText('Ship 3 of 9').waitFor()
  await picture(ann, 'harbour-battle')
  const reach = await look(ann).locator('body').evaluate(async (_, url) => {
    const attempts = [() => parent.localStorage.length, () => parent.document.title, ...['health', 'web/theme.css'].map(path => () => fetch(`${url}/${path}`, { mode: 'no-cors' })), () => new RTCPeerConnection()]
    return (await Promise.allSettled(attempts.map(async attempt => await attempt()))).map(({ status }) => status)
  }, server.url)
  assert.deepEqual(reach, Array(5).fill('rejected'))

  const cy = await open(`${server.url}/play/`, 'Cy', PHONE)
  await cy.locator('#live button').waitFor()
  await picture(cy, 'lobby-live')
  await cy.locator('#live button').click()
  await look(cy).getByText(/Ship \d of 9/).waitFor()
  assert.equal(await look(cy).locator('.sailor').count(), 0)
  await picture(cy, 'harbour-spectator')
  await giveUp(ann)
  await result(cy, '(bot) has won')
  await look(cy).getByText('Cargo landed').waitFor()
  await picture(ann, 'harbour-result')
  await cy.close()

  const workbench = await open(`${server.url}/rules/`)
  await workbench.frameLocator('#look-0 iframe').getByText('Ship 1 of 9').waitFor()
  await picture(workbench, 'harbour-rules')
  await appendFile('harbour/look.js', '\nthrow new Error("loading fails on purpose")\n')
  await workbench.locator('#look-error', { hasText: 'loading fails' }).waitFor()
  await writeFile('harbour/look.js', 'export const title = "Broken"\nexport default () => { throw new Error("drawing fails on purpose") }')
  await workbench.locator('#look-error', { hasText: /look\.js:2:.*drawing fails on purpose/ }).waitFor()
  await workbench.close()
  await press(ann, 'Back to the start')
  await ann.getByRole('heading', { name: 'Broken' }).waitFor()
  await press(ann, 'Play against a bot')
  await ann.locator('#view', { hasText: 'on purpose' }).waitFor()
  await ann.locator('.offers button').first().waitFor()
  await picture(ann, 'look-failed')
  await ann.close()

  await run('serverv2 dev')
  assert.match(server.lines('Game ')[0], /starter \(the built-in game\)$/)
  const host = await open(`${server.url}/play/`, 'Ann')
  await picture(host, 'built-in-lobby')
  const link = await invite(host)
  const [bob, dee] = [await open(link, 'Bob'), await open(link, 'Dee')]
  await press(dee, 'Watch')
  await host.getByText('Dee (watching)').waitFor()
  await press(bob, 'Join the game')
  await dee.locator('.theirs .owner', { hasText: 'Bob' }).waitFor()
  await bob.locator('.skill[aria-disabled=false]').first().waitFor()
  await picture(dee, 'built-in-spectator')
  await giveUp(bob)
  await Promise.all([result(host, 'You have won!'), result(dee, 'Ann has won')])
})

/** Says what it has loaded from its assets. It has one button for a move, and one for an optional choice. */
const TALLY_LOOK = `const loaded = []
const load = (element, event, name) => new Promise(resolve => Object.assign(element, { [event]: resolve, src: 'assets/' + name }))
const loading = Promise.all([
  load(new Image(), 'onload', 'dot.svg').then(({ target }) => 'picture ' + target.naturalWidth),
  new FontFace('Icons', 'url(assets/icons.ttf)').load().then(font => 'font ' + font.status),
  load(new Audio(), 'onloadedmetadata', 'quiet.wav').then(({ target }) => 'sound ' + target.duration),
])
export default ({ view, optional, choose, redraw, h }) => {
  if (loaded.length === 0) loading.then(all => loaded.length === 0 && loaded.push(...all) && redraw())
  return [
    h('p', null, loaded.join(', ')),
    h('p', null, 'Sum ' + view.sum + ', said [' + view.said + '], may [' + optional + ']'),
    h('button', { onclick: () => choose(2) }, 'Add two'),
    h('button', { onclick: () => choose('hello') }, 'Greet'),
  ]
}`

/** @param {number} width */
const dot = width => `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="1"/>`

async function tallyAssets() {
  const fonts = new URL('../node_modules/playwright-core/lib/vite/traceViewer/', import.meta.url)
  const font = (await readdir(fonts)).find(name => name.endsWith('.ttf'))
  // One second of 8-bit mono at 8 kHz.
  const header = '52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000'
  const sound = Buffer.concat([Buffer.from(header, 'hex'), Buffer.alloc(8_000, 128)])
  return { 'art/dot.svg': dot(7), 'art/icons.ttf': await readFile(new URL(font, fonts)), 'art/quiet.wav': sound }
}

test('a look loads the assets of its own version, and optional choices leave the move open', async () => {
  const pack = writeTally({ look: 'look.js', assets: 'art' }, { 'look.js': TALLY_LOOK, ...(await tallyAssets()) })
  await run('serverv2 dev --packs-dir', pack)
  const ann = await open(`${server.url}/play/`, 'Ann')
  const bob = await open(await invite(ann), 'Bob', PHONE)
  await press(bob, 'Join the game')
  await look(bob).getByText('picture 7, font loaded, sound 1').waitFor()
  await press(bob, 'wave')
  await look(bob).getByText('may []').waitFor()
  await say(bob, 'Chat', 'boo')
  await bob.locator('#refusal', { hasText: 'Be nice.' }).waitFor()
  await picture(bob, 'optional-refused')
  await say(bob, 'Chat', 'hi')
  await look(ann).getByText('said [hi]').waitFor()
  await look(ann).getByText('Greet').click()
  await look(ann).getByText('Add two').click()
  await look(bob).getByText('Sum 2, said [hi,hello], may []').waitFor()

  const workbench = await open(`${server.url}/rules/`)
  const waiting = workbench.frameLocator('#look-1 iframe')
  await waiting.getByText('picture 7').waitFor()
  await waiting.getByText('Greet').click()
  await waiting.getByText('said [hello]').waitFor()
  await workbench.locator('.seat:not(.asked)').getByRole('button', { name: 'wave' }).click()
  await waiting.getByText('may []').waitFor()
  await picture(workbench, 'optional-rules')
  await writeFile(join(pack, 'art/dot.svg'), dot(9))
  await waiting.getByText('picture 9').waitFor()
  await bob.reload()
  await look(bob).getByText('picture 7').waitFor()
})

/** Starts a node with the tally game and its own clocks. @param {Record<string, string>} [env] */
async function serveTally(env) {
  const { TURN_TIME_LIMIT: _, ...steady } = PATIENT
  server = await devNode({ ...steady, PACKS_DIR: writeTally(), ...env }).start()
  return `${server.url}/play/`
}

/** @param {Page} page @param {string} text */
const row = (page, text) => page.locator('#games li', { hasText: text })

/** Enters an email address, and then the code that the server has logged. @param {Page} page @param {string} button */
async function proveAddress(page, button) {
  const mails = () => server.lines('mail.to="ann@example.com"')
  const before = mails().length
  await page.getByLabel('Email address').fill('ann@example.com')
  await press(page, button)
  await say(page, 'Code from the email', '000000')
  await page.locator('#account [role=alert]').waitFor()
  await inspect(page, 'email-code')
  await say(page, 'Code from the email', /\\n(\d{6})\\n/.exec(await until('the email', () => mails()[before]))[1])
}

test('a guest keeps several correspondence games, and continues them on another device', async () => {
  const url = await serveTally()
  const [ann, bob] = [await open(url, 'Ann', PHONE), await open(url, MARKUP)]
  await ann.getByLabel('Mode').selectOption('Days')
  for (const count of [1, 2]) {
    await press(ann, 'Invite a friend')
    await ann.locator('#games input').nth(count - 1).waitFor()
  }
  const [link, withdrawn] = await Promise.all([0, 1].map(at => ann.locator('#games input').nth(at).inputValue()))
  await row(ann, 'Send this link').last().getByText('Cancel').click()
  await ann.getByText('Really cancel?').click()
  await ann.locator('#games input').nth(1).waitFor({ state: 'detached' })
  await ann.getByLabel('Mode').selectOption('Leisure')
  await press(ann, 'Find an opponent')
  await row(ann, 'Looking for an opponent').waitFor()
  await picture(ann, 'games-tickets')

  await bob.getByLabel('Mode').selectOption('Leisure')
  await press(bob, 'Find an opponent')
  await bob.locator('#view').waitFor()
  await picture(bob, 'games-no-clocks')
  await giveUp(bob)
  await press(bob, 'Back to the start')
  await row(bob, 'No winner').waitFor()
  await bob.goto(withdrawn)
  await bob.getByText('This invitation is no longer valid').waitFor()
  await bob.goto(link)
  await press(bob, 'Join the game')
  await bob.getByText('You can close this page').waitFor()
  await picture(bob, 'games-waiting')

  await row(ann, 'Your turn').getByText('2 d 23 h left').waitFor()
  assert.match(await row(ann, MARKUP).first().innerText(), /Your turn/)
  await picture(ann, 'games-list')
  await row(ann, 'Your turn').click()
  await press(ann, '2')
  await ann.getByText('You can close this page').waitFor()
  const game = ann.url()
  await ann.reload()
  await ann.locator('#view', { hasText: /Sum.?2/ }).waitFor()
  await ann.goBack()
  await row(ann, 'Their turn').waitFor()
  await ann.goForward()
  await ann.locator('#back').click()
  // A live battle beside them.
  await ann.getByLabel('Mode').selectOption('Live')
  await press(ann, 'Play against a bot')
  await ann.locator('#versus', { hasText: '(bot)' }).locator('time').first().waitFor()
  await picture(ann, 'games-live-hours')
  await giveUp(ann)
  await press(ann, 'Back to the start')
  await press(bob, '1')
  await ann.getByText('Play on another device').click()
  await proveAddress(ann, 'Add my address')
  await ann.getByText('Log in with ann@example.com').waitFor()
  await row(ann, 'Your turn').waitFor()

  const phone = await open(game, undefined, PHONE)
  await phone.getByText('This game belongs to another player').waitFor()
  await picture(phone, 'games-other-device')
  await proveAddress(phone, 'Log in with it')
  await press(phone, '2')
  await Promise.all([result(phone, 'You have won!'), result(bob, 'You have lost')])
  await ann.getByText('You are playing in another tab').waitFor()
})

test('without guests, the page needs a login, and keeps it out of the address and the history', async () => {
  const secret = 's'.repeat(32)
  const url = await serveTally({ GUEST_AUTH: 'off', EXTERNAL_LOGIN_SECRET: secret })
  const login = async (/** @type {string} */ name) => {
    const init = { method: 'POST', headers: { authorization: `Bearer ${secret}`, 'content-type': 'application/json' }, body: JSON.stringify({ externalId: name, name }) }
    return `${url}#login=${(await (await fetch(`${server.url}/api/v1/external-login`, init)).json()).data.auth.refreshToken}`
  }
  const ann = await open(url, undefined, PHONE)
  await ann.getByText('This game needs an account.').waitFor()
  await picture(ann, 'login-needed')
  // The page is open already, so this does not load it again.
  await ann.goto(await login('Ann'))
  await ann.getByLabel('Mode').selectOption('Days')
  assert.equal(ann.url(), url)
  await press(ann, 'Invite a friend')
  const link = await ann.locator('#games input').inputValue()
  const bob = await open(link + new URL(await login('Bob')).hash)
  await press(bob, 'Join the game')
  await bob.locator('#versus', { hasText: 'Ann' }).waitFor()
  await bob.goBack()
  await row(bob, 'Ann').waitFor()
  assert.equal(bob.url(), url)
  await ann.reload()
  await row(ann, 'Bob').waitFor()
  await ann.getByText('Your account').click()
  await press(ann, 'Log out')
  await ann.getByText('This game needs an account.').waitFor()
  await ann.goto(`${url}#login=spent`)
  await ann.getByText('This login is no longer valid.').waitFor()
  assert.equal(await row(ann, 'Bob').count(), 0)
})
