// The console in a real browser: what the person on call sees of three nodes, and what he can do.

import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'

import { startBrowser } from './browser.mjs'
import { begin, closeAll, Guest, twoPlayers } from './player.mjs'
import { invite, lettersPack, rest, Writer } from './rules/letters.mjs'
import { PATIENT, startCluster, startServer, UNLIMITED, writePack } from './server.mjs'
import { DEADLINE_MS } from './wait.mjs'

const MARKUP = '<img src=x onerror="document.title=1">'

let cluster
let browser
/** What no page may do: errors, and requests to other hosts. */
const faults = []

before(async () => {
  ;[cluster, browser] = await Promise.all([startCluster({ ...PATIENT, ...UNLIMITED, NODE_GONE_AFTER_MS: undefined }), startBrowser()])
})
afterEach(() => (closeAll(), Promise.all(browser.contexts().map(context => context.close()))))
after(async () => {
  await browser?.close()
  await cluster?.stop()
})

/** Opens the console of a node as an operator would: with the address that the command prints. */
async function open(node, ...flags) {
  const { url } = await node.operate('console', ...flags)
  const page = await blank(node)
  await page.goto(url)
  await page.getByRole('navigation', { name: 'Pages' }).waitFor()
  assert.equal(page.url(), `${node.url}/console/`, 'the token leaves the address at once')
  return page
}

/** A page that notes what it must not do. */
async function blank(node) {
  const context = await browser.newContext()
  const page = await context.newPage()
  page.setDefaultTimeout(DEADLINE_MS)
  page.on('console', message => message.type() === 'error' && faults.push(message.text()))
  page.on('pageerror', error => faults.push(String(error)))
  page.on('request', request => {
    if (!request.url().startsWith('data:') && new URL(request.url()).origin !== new URL(node.url).origin) faults.push(`asks ${request.url()}`)
  })
  return page
}

/** Connects a guest, and opens their page in the console of their node. */
async function inspect(node) {
  const guest = await Guest.create(node.url)
  const page = await open(node)
  await page.getByRole('link', { name: 'Players' }).first().click()
  await page.locator(`a[href$="${guest.id}"]`).click()
  return { guest, page }
}

test('without a token nothing is shown but how to get one', async () => {
  const page = await blank(cluster.nodes[0])
  await page.goto(`${cluster.nodes[0].url}/console/`)
  await page.getByText('serverv2 console').waitFor()
  assert.equal(await page.getByRole('navigation').count(), 0)
})

test('a token that was copied in part is refused, and the next one is accepted', async () => {
  const [node] = cluster.nodes
  const [page, { url }] = [await blank(node), await node.operate('console')]
  await page.goto(`${node.url}/console/`)
  const paste = async text => {
    await page.getByLabel('URL or console token').fill(text)
    await page.keyboard.press('Enter')
  }
  await paste(`${url.slice(0, -20)}…`)
  await page.getByRole('alert').getByText('not a whole token').waitFor()
  await paste(`"${url}". opens the console until tomorrow`)
  await page.getByRole('navigation', { name: 'Pages' }).waitFor()
})

test('the console and `room show` assume nothing about the data of a scripted game', async t => {
  const rules = `export default {
    start: () => ({ at: 0 }),
    choices: () => [0, 1, 2, 3],
    choose(state, seat, at, tell) {
      state.at = at
      tell('all', ...[['DAMAGE', null], ['constructor', 'good morning'], ['TURN_END', ['north', 7]], ['last', 0]][at])
    },
    view: ({ at }, viewer) => viewer !== 'report' ? {} : [{ players: 2 }, null, { players: [null] }, { players: [{ team: [] }], currentTurn: {} }][at],
    end: () => null,
  }`
  const { node, stop } = await startServer({ PACKS_DIR: writePack('odd', rules) })
  t.after(stop)
  const [ann] = await begin(await twoPlayers([node.url], { teams: [null, null] }))
  for (const at of [0, 1, 2, 3]) await ann.choose(at)
  assert.match(await node.cli('room', 'show', ann.room), /good morning.*\["north",7\]/s)
  const page = await open(node)
  await page.goto(`${node.url}/console/#/rooms/${ann.room}`)
  await page.getByRole('button', { name: 'Close the room' }).waitFor()
  assert.match(await page.getByRole('list', { name: 'Battle messages' }).innerText(), /null.*good morning.*north/s)
  await page.close()
})

test("a player's page has their external id and their correspondence battles, whose players are away", async t => {
  const token = 's'.repeat(32)
  const { node, stop } = await startServer({ PACKS_DIR: lettersPack(), EXTERNAL_LOGIN_SECRET: token })
  t.after(stop)
  const ann = await Writer.at(node, (await rest(node, '/external-login', { token, json: { externalId: MARKUP, name: 'Ann' } })).data)
  await invite(ann, await Writer.at(node))
  const page = await open(node)
  await page.getByRole('link', { name: 'Players' }).first().click()
  await page.locator(`a[href$="${ann.id}"]`).click()
  await page.getByText(`External ID ${MARKUP}`).waitFor()
  await page.getByRole('table', { name: 'Correspondence battles' }).getByRole('row').filter({ hasText: 'has to move' }).getByRole('link').click()
  await page.getByText('Ann is away').waitFor()
  await page.close()
})

test('a battle is seen step by step, and a name with markup stays text', async () => {
  const fighters = await twoPlayers([cluster.nodes[0].url], { paced: false })
  fighters[0].team.name = MARKUP
  await begin(fighters)
  const page = await open(cluster.nodes[1])
  await page.getByRole('link', { name: 'Battles' }).first().click()
  await page.getByRole('table', { name: 'Running battles' }).getByRole('link').click()
  await page.getByRole('heading', { name: MARKUP }).waitFor()
  const end = Promise.all(fighters.map(fighter => fighter.play()))
  const story = page.getByRole('list', { name: 'Battle messages' })
  await story.getByText('wins').waitFor()
  await end
  await page.getByRole('button', { name: 'First step' }).click()
  const chosen = story.locator('[aria-current=step]')
  assert.equal(await chosen.innerText(), 'The battle starts')
  const seen = [await page.getByText(/step \d/).innerText()]
  await page.keyboard.press('ArrowRight')
  await page.keyboard.press('ArrowRight')
  seen.push(await page.getByText(/step \d/).innerText())
  assert.deepEqual(seen.map(text => text.match(/step \d+/)[0]), ['step 1', 'step 3'])
  assert.equal(await page.locator('img').count(), 0)
})

test('a player is disconnected after a yes, and not before', async () => {
  const node = cluster.nodes[2]
  const { guest, page } = await inspect(node)
  await page.getByRole('button', { name: 'Disconnect…' }).click()
  const question = page.getByRole('dialog')
  await question.getByRole('button', { name: 'Cancel' }).click()
  await question.waitFor({ state: 'detached' })
  assert.ok(guest.socket.connected)
  await page.getByRole('button', { name: 'Disconnect…' }).click()
  await question.getByRole('button', { name: 'Disconnect' }).click()
  await guest.hears('disconnect')
  await page.getByText('No active sessions.').waitFor()
})

test('a ban that would shorten an existing one needs a second confirmation', async () => {
  const node = cluster.nodes[1]
  const { guest, page } = await inspect(node)
  await page.getByRole('button', { name: 'Ban…' }).click()
  const question = page.getByRole('dialog')
  await question.getByLabel('Reason').fill('rudeness')
  await node.cli('ban', 'player', guest.id, '--reason', 'cheating')
  // The browser logs the refusal, which is expected here.
  page.removeAllListeners('console')
  await question.getByRole('button', { name: 'Ban' }).click()
  await question.getByText('cheating').waitFor()
  assert.match(await node.cli('ban', 'list'), /permanent.*cheating/)
  await question.getByRole('button', { name: 'Shorten the ban' }).click()
  await page.getByText('this shortens and replaces an earlier ban').first().waitFor()
  assert.match(await node.cli('ban', 'list'), /rudeness/)
})

test('a banned player is out until the ban is lifted', async () => {
  const node = cluster.nodes[1]
  const { guest, page } = await inspect(node)
  await page.getByRole('button', { name: 'Ban…' }).click()
  const question = page.getByRole('dialog')
  await question.getByLabel('Reason').fill(MARKUP)
  await question.getByLabel('Duration').selectOption('1 week')
  await question.getByRole('button', { name: 'Ban' }).click()
  await guest.hears('disconnect')
  await page.getByText(MARKUP).first().waitFor()
  await page.getByRole('button', { name: 'Lift the ban…' }).click()
  await question.getByRole('button', { name: 'Lift the ban' }).click()
  await page.getByRole('button', { name: 'Ban…' }).waitFor()
})

test('a viewer sees the cluster and can do nothing', async () => {
  const page = await open(cluster.nodes[0], '--read-only')
  await page.getByText('read-only').waitFor()
  await page.getByRole('cell', { name: 'leader', exact: true }).waitFor()
  const buttons = await page.getByRole('button').allInnerTexts()
  assert.deepEqual(buttons, ['Log out'])
  const status = await page.evaluate(async () => {
    const headers = { authorization: `Bearer ${Object.values(sessionStorage)[0]}`, 'content-type': 'application/json' }
    return (await fetch('api/v1/announce', { method: 'POST', headers, body: '{"to":"all","event":"announcement"}' })).status
  })
  assert.equal(status, 403)
  // The browser notes the refusal, as it should.
  assert.match(faults.pop(), /403/)
})

test('logging out revokes the token', async () => {
  const page = await open(cluster.nodes[0], '--read-only')
  await page.getByText('read-only').waitFor()
  const headers = { authorization: `Bearer ${await page.evaluate(() => Object.values(sessionStorage)[0])}` }
  await Promise.all([page.waitForResponse(/logout$/), page.getByRole('button', { name: 'Log out' }).click()])
  await page.getByLabel('URL or console token').waitFor()
  assert.equal((await fetch(`${cluster.nodes[0].url}/console/api/v1/me`, { headers })).status, 401)
})

test('the console shows the leader, then that it was killed, and who leads now', async () => {
  const leader = await cluster.nodes[0].leader()
  const killed = cluster.nodes[leader - 1]
  const page = await open(cluster.nodes[leader % 3])
  const row = id => page.getByRole('row', { name: new RegExp(`^node ${id}\\b`) })
  await row(leader).getByText('leader', { exact: true }).waitFor()
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
  await killed.kill()
  await page.getByRole('heading', { name: `Node ${leader} is unreachable` }).waitFor()
  await page.getByRole('cell', { name: 'leader', exact: true }).waitFor()
  assert.equal(await row(leader).getByText('leader', { exact: true }).count(), 0)
  await killed.start()
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
})

test('no page made an error or asked another host', () => assert.deepEqual(faults, []))

test('a page whose node dies says so, and goes on when the node is back', async () => {
  const [node] = cluster.nodes
  const page = await open(node)
  await node.kill()
  await page.getByRole('heading', { name: 'Node 1, which serves this page, is not responding' }).waitFor()
  await page.getByRole('link', { name: 'node 2' }).waitFor()
  await node.start()
  await page.getByRole('heading', { name: 'is not responding' }).waitFor({ state: 'detached' })
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
})
