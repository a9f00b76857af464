// The console in a real browser: what the person on call sees of three nodes, and what he can do.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'

import { startBrowser } from './browser.mjs'
import { Fighter, within } from './fighter.mjs'
import { startCluster } from './server.mjs'

const DEADLINE_MS = 20_000
const MARKUP = '<img src=x onerror="document.title=1">'

let cluster
let browser
/** What no page may do: errors, and requests to other hosts. */
const faults = []

before(async () => {
  ;[cluster, browser] = await Promise.all([startCluster(), startBrowser()])
})
after(async () => {
  await browser?.close()
  await cluster?.stop()
})

/** Opens the console of a node as an operator would: with the address that the command prints. */
async function open(node, ...flags) {
  const folder = node.args[node.args.indexOf('--data-dir') + 1]
  const { stdout } = await promisify(execFile)(process.env.SERVERV2_BIN, ['console', '--json', '--data-dir', folder, ...flags])
  const page = await blank(node)
  await page.goto(JSON.parse(stdout).url)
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

/** Two players in one room, the first of whom has markup for a name. */
async function pair(url) {
  const fighters = [await Fighter.create(url, 0, ['websocket']), await Fighter.create(url, 1, ['websocket'])]
  fighters[0].team.name = MARKUP
  for (const fighter of fighters) await fighter.join()
  await Promise.all(fighters.map(fighter => fighter.matched()))
  await Promise.all(fighters.map(fighter => fighter.ok('ready')))
  return fighters
}

test('without a token nothing is shown but how to get one', async () => {
  const page = await blank(cluster.nodes[0])
  await page.goto(`${cluster.nodes[0].url}/console/`)
  await page.getByText('serverv2 console').waitFor()
  assert.equal(await page.getByRole('navigation').count(), 0)
  await page.context().close()
})

test('a battle is seen step by step, and a name with markup stays text', async () => {
  const fighters = await pair(cluster.nodes[0].url)
  const page = await open(cluster.nodes[1])
  try {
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
  } finally {
    for (const fighter of fighters) fighter.close()
    await page.context().close()
  }
})

test('a player is disconnected after a yes, and not before', async () => {
  const node = cluster.nodes[2]
  const fighter = await Fighter.create(node.url, 0, ['websocket'])
  const page = await open(node)
  try {
    await page.getByRole('link', { name: 'Players' }).first().click()
    await page.locator(`a[href$="${fighter.id}"]`).click()
    await page.getByRole('button', { name: 'Disconnect…' }).click()
    const question = page.getByRole('dialog')
    await question.getByRole('button', { name: 'Cancel' }).click()
    await question.waitFor({ state: 'detached' })
    assert.ok(fighter.socket.connected)
    await page.getByRole('button', { name: 'Disconnect…' }).click()
    await question.getByRole('button', { name: 'Disconnect' }).click()
    await fighter.seen('end of the connection', name => name === 'disconnect')
    await page.getByText('No active sessions.').waitFor()
  } finally {
    fighter.close()
    await page.context().close()
  }
})

test('a ban that would shorten an existing one needs a second confirmation', async () => {
  const node = cluster.nodes[1]
  const folder = node.args[node.args.indexOf('--data-dir') + 1]
  const run = (...words) => promisify(execFile)(process.env.SERVERV2_BIN, [...words, '--data-dir', folder])
  const fighter = await Fighter.create(node.url, 0, ['websocket'])
  const page = await open(node)
  try {
    await page.getByRole('link', { name: 'Players' }).first().click()
    await page.locator(`a[href$="${fighter.id}"]`).click()
    await page.getByRole('button', { name: 'Ban…' }).click()
    const question = page.getByRole('dialog')
    await question.getByLabel('Reason').fill('rudeness')
    await run('ban', 'player', fighter.id, '--reason', 'cheating')
    // The browser logs the refusal, which is expected here.
    page.removeAllListeners('console')
    await question.getByRole('button', { name: 'Ban' }).click()
    await question.getByText('cheating').waitFor()
    assert.match((await run('ban', 'list')).stdout, /permanent.*cheating/)
    await question.getByRole('button', { name: 'Shorten the ban' }).click()
    await page.getByText('this shortens and replaces an earlier ban').first().waitFor()
    assert.match((await run('ban', 'list')).stdout, /rudeness/)
  } finally {
    fighter.close()
    await page.context().close()
  }
})

test('a banned player is out until the ban is lifted', async () => {
  const node = cluster.nodes[1]
  const fighter = await Fighter.create(node.url, 0, ['websocket'])
  const page = await open(node)
  try {
    await page.getByRole('link', { name: 'Players' }).first().click()
    await page.locator(`a[href$="${fighter.id}"]`).click()
    await page.getByRole('button', { name: 'Ban…' }).click()
    const question = page.getByRole('dialog')
    await question.getByLabel('Reason').fill(MARKUP)
    await question.getByLabel('Duration').selectOption('1 week')
    await question.getByRole('button', { name: 'Ban' }).click()
    await fighter.seen('end of the connection', name => name === 'disconnect')
    await page.getByText(MARKUP).first().waitFor()
    await page.getByRole('button', { name: 'Lift the ban…' }).click()
    await question.getByRole('button', { name: 'Lift the ban' }).click()
    await page.getByRole('button', { name: 'Ban…' }).waitFor()
  } finally {
    fighter.close()
    await page.context().close()
  }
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
  await page.context().close()
})

test('the console shows the leader, then that it was killed, and who leads now', async () => {
  const { leader } = await (await fetch(`${cluster.nodes[0].url}/cluster/status`)).json().then(({ raft, data }) => raft ?? data.raft)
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
  await page.context().close()
})

test('no page made an error or asked another host', () => assert.deepEqual(faults, []))

test('a page whose node dies says so, and goes on when the node is back', async () => {
  const [node] = cluster.nodes
  const page = await open(node)
  await node.kill()
  await page.getByRole('heading', { name: 'Node 1, which serves this page, is not responding' }).waitFor()
  await page.getByRole('link', { name: 'node 2' }).waitFor()
  await within('start', node.start())
  await page.getByRole('heading', { name: 'is not responding' }).waitFor({ state: 'detached' })
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
  await page.context().close()
})
