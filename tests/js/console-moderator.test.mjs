// A moderator's work in a real browser, with the players stored in the cluster, and in PostgreSQL beside Redis.

import assert from 'node:assert/strict'
import { after, afterEach, before, describe, test } from 'node:test'

import { startBrowser } from './browser.mjs'
import { openConsole, visit } from './console-page.mjs'
import { closeAll } from './player.mjs'
import { lettersPack, meet, rest, Writer } from './rules/letters.mjs'
import { repeat, startServer, writeFiles } from './server.mjs'
import { startPostgres, startRedis } from './services.mjs'
import { DEADLINE_MS, until } from './wait.mjs'

const SECRET = 's'.repeat(32)

let browser
before(async () => (browser = await startBrowser()))
afterEach(closeAll)
after(() => browser?.close())

/** Starts a node whose game also has a rule set for two sides of two. */
function startGame(env) {
  const ruleSets = { live: 'default = true\nseats = 2\n[clocks]\nturn = "10m"', days: 'seats = 2', pairs: 'seats = 4\nsides = [[0, 1], [2, 3]]' }
  const manifest = JSON.stringify({ id: 'letters', version: '1.0.0', rules: 'rules.js', seats: { min: 2, max: 4 } })
  const pack = writeFiles({ 'pack.json': manifest }, lettersPack({ ruleSets }))
  return startServer({ PACKS_DIR: pack, EXTERNAL_LOGIN_SECRET: SECRET, RATE_LIMIT_AUTH: '0', ...env })
}

const account = async (node, name) => (await rest(node, '/external-login', { token: SECRET, json: { externalId: `user:${name}`, name } })).data
const connect = (node, ...names) => Promise.all(names.map(async name => Object.assign(await Writer.at(node, await account(node, name), { seats: '8' }), { name })))
/** Waits until a name is nowhere in the page, not even folded away. */
const forgets = (page, name) => until(`a page without ${name}`, async () => !(await page.content()).includes(name))

for (const storage of ['the cluster', 'PostgreSQL']) {
  describe(`with the players in ${storage}`, () => {
    let node, stop, postgres, redis
    before(async () => {
      if (storage === 'PostgreSQL') [postgres, redis] = await Promise.all([startPostgres(), startRedis()])
      ;({ node, stop } = await startGame({ ...postgres?.env, ...redis?.env }))
    })
    after(() => Promise.all([stop?.(), postgres?.server.stop('SIGQUIT'), redis?.server.stop('SIGKILL')]))

    test('an erased player leaves every open console, and their name was never logged', async t => {
      const [mallory, bob] = await connect(node, 'Mallory', 'Bob')
      const room = await meet([mallory, bob])
      await mallory.choose('rude')
      await node.cli('player', 'block', bob.id, mallory.id, '--id')
      await node.cli('ban', 'player', mallory.id, '--id', '--reason', 'Mallory is rude')
      await node.cli('ban', 'player', mallory.id, '--id', '--for', '1h')
      const pages = []
      for (const path of ['', 'history', `rooms/${room}`]) {
        pages.push(await openConsole(t, browser, node, path))
        await pages.at(-1).getByText('Mallory').first().waitFor()
      }
      await pages[2].getByText(/^Bob won, .Mallory. was banned$/).waitFor()
      await pages[2].getByRole('button', { name: 'Bob wins: a player was banned' }).waitFor()
      pages.push(await openConsole(t, browser, node, `players/${mallory.id}`))
      await pages[3].getByRole('button', { name: 'Lift the ban…' }).click()

      const page = await openConsole(t, browser, node, 'players')
      await page.getByRole('searchbox').fill('Mallory')
      await page.getByRole('link', { name: 'Mallory' }).click()
      await page.getByRole('button', { name: 'Erase…' }).click()
      const answer = page.getByRole('dialog').getByRole('textbox')
      await answer.fill('yes')
      await answer.press('Enter')
      await page.getByRole('dialog').getByRole('alert').getByText('Type “erase”').waitFor()
      assert.equal((await node.operate('erasure', 'status')).erased, 0)
      await answer.fill('erase')
      await answer.press('Enter')
      await page.getByRole('status').getByText('was erased').waitFor()

      for (const open of [page, ...pages]) await forgets(open, 'Mallory')
      await pages[1].getByText('a player was erased').waitFor()
      await pages[2].getByRole('heading', { name: 'an erased player and Bob' }).waitFor()
      await pages[2].getByText('Reason: a player was erased').waitFor()
      for (const [path, name] of [['battles', 'an erased player and Bob'], [`players/${bob.id}`, 'an erased player']]) {
        await visit(page, path)
        await page.getByRole('link', { name, exact: true }).waitFor()
        assert.doesNotMatch(await page.content(), /已注销玩家/)
      }
      assert.match(node.log, new RegExp(`player ${mallory.id} is banned`))
      assert.doesNotMatch(node.log, /Mallory/)
    })

    test('a battle of sides says who chose what and who were partners, at one address from its start to its report', async t => {
      const players = await connect(node, 'Ann', 'Ben', 'Cy', 'Di')
      const room = await meet(players, 'pairs')
      const seated = (await node.operate('room', 'show', room)).players.map(seat => players.find(it => it.id === seat.playerId))
      const [a, b, c, d] = seated.map(it => it.name)
      await seated[0].choose('north')
      await seated[2].choose({ wave: true })

      const page = await openConsole(t, browser, node, `players/${seated[0].id}`)
      const row = page.getByRole('table', { name: 'Recent battles' }).getByRole('row').last()
      const cells = async () => (await row.getByRole('cell').allInnerTexts()).slice(0, 3)
      await row.waitFor()
      assert.deepEqual(await cells(), [`${c}, ${d}`, b, 'running'])
      await row.getByRole('link').click()
      await page.getByText(`Sides: ${a} and ${b} against ${c} and ${d}`).waitFor()
      await page.getByRole('button', { name: 'Close the room…' }).waitFor()

      await visit(page, `rooms/${room}`)
      await seated[1].choose('win')
      await until('the end of the room', async () => !(await node.cli('room', 'list', '--json')).includes(room))
      await page.reload()
      await page.getByRole('link', { name: '← Reports' }).waitFor()
      const story = page.getByRole('list', { name: 'Battle messages' }).getByRole('listitem')
      await story.first().waitFor()
      assert.deepEqual((await story.allInnerTexts()).slice(0, -1), [
        'The battle starts',
        `Waiting for ${a}`,
        `${a} chooses north`,
        `Waiting for ${b}`,
        `${c} chooses wave (optional)`,
        'wave seat 2',
        `Waiting for ${b}`,
        `${b} chooses win`,
      ])
      assert.match(await story.last().innerText(), new RegExp(`${b} wins?: said so`))
      assert.match(await page.getByLabel('State', { exact: true }).innerText(), /words\s+north, win/)
      for (const [step, words] of [[`Waiting for ${a}`, 'none'], [`${a} chooses north`, 'north'], [`${b} chooses win`, 'north, win']]) {
        await page.getByRole('button', { name: step }).click()
        assert.match(await page.getByLabel('State', { exact: true }).innerText(), new RegExp(`words\\s+${words}\n`), step)
      }

      await visit(page, `players/${seated[3].id}`)
      await row.waitFor()
      assert.deepEqual(await cells(), [`${a}, ${b}`, c, 'lost'])
    })

    test('a search keeps a typed space, finds ids, and counts all that match', async t => {
      let made = 0
      await repeat(203, 16, () => account(node, `Red Fox ${(made += 1)}`))
      const { playerId } = await account(node, 'Redwing')
      const page = await openConsole(t, browser, node, 'players')
      const field = page.getByRole('searchbox')
      await field.pressSequentially('Red ')
      await page.getByText('204 players found; showing 200.').waitFor()
      await field.pressSequentially('Fox')
      await page.getByText('203 players found; showing 200.').waitFor()
      for (const [id, name] of [[playerId, 'Redwing'], ['user:Red Fox 7', 'Red Fox 7']]) {
        await field.fill(id)
        await page.getByText('1 player found.').waitFor()
        await page.getByRole('link', { name, exact: true }).waitFor()
      }
    })

    test('a search finds an accent in either encoding', async t => {
      for (const form of ['NFC', 'NFD']) await account(node, `Émile ${form}`.normalize(form))
      const page = await openConsole(t, browser, node, 'players')
      await page.getByRole('searchbox').fill('Émile')
      await page.getByText('2 players found.').waitFor()
      await page.getByRole('searchbox').fill('Émile NFC'.normalize('NFD'))
      await page.getByText('1 player found.').waitFor()
    })

    if (storage === 'PostgreSQL') {
      test('outages of Redis and of the database are shown while they last, and stay in the history', async t => {
        const page = await openConsole(t, browser, node)
        for (const text of ['Redis is reachable.', 'The database is reachable.']) await page.getByText(text).first().waitFor()
        await Promise.all([redis.server.stop('SIGKILL'), postgres.server.stop('SIGINT')])
        for (const name of ['Redis', 'The database']) await page.getByRole('heading', { name: `${name} is unreachable` }).waitFor()
        await visit(page, 'battles')
        await page.getByText('The server could not load this page.').waitFor()
        redis.server.launch()
        postgres.server.launch()
        await page.getByRole('table', { name: 'Battle reports' }).waitFor()
        await visit(page, '')
        await page.getByRole('heading', { name: 'is unreachable' }).first().waitFor({ state: 'detached' })
        await visit(page, 'history')
        for (const text of ['Redis is unreachable.', 'The database is unreachable.']) await page.getByText(text).first().waitFor()
      })
    }
  })
}

test('an erased player has no name in a battle that others play on', async t => {
  const { node, stop } = await startGame()
  t.after(stop)
  const players = await connect(node, 'Mallory', 'Ben', 'Cy', 'Di')
  const room = await meet(players, 'pairs')
  const page = await openConsole(t, browser, node, `players/${players[0].id}`)
  await page.getByRole('button', { name: 'Erase…' }).click()
  await page.getByText('keep the name until it ends').waitFor()
  await page.getByRole('dialog').getByRole('textbox').fill('erase')
  await page.keyboard.press('Enter')
  await page.getByRole('status').getByText('erased').waitFor()
  await visit(page, `rooms/${room}`)
  await page.getByRole('button', { name: 'an erased player leaves or is removed' }).waitFor()
  players[1].close()
  await page.getByText(/an erased player has left, Ben is disconnected|to reconnect, an erased player has left/).waitFor()
  await page.getByRole('button', { name: 'Close the room…' }).click()
  await page.getByText('Its report will have no moves').waitFor()
  await page.getByRole('dialog').getByRole('button', { name: 'Close the room' }).click()
  await page.getByText('This battle has no messages.').waitFor()
  await forgets(page, 'Mallory')
})

test('an ended battle keeps its address where reports are disabled', async t => {
  const { node, stop } = await startGame({ ENABLE_BATTLE_REPORTS: 'false' })
  t.after(stop)
  const [ann, bob] = await connect(node, 'Ann', 'Bob')
  const room = await meet([ann, bob])
  await ann.choose('win')
  const page = await openConsole(t, browser, node)
  await until('the end of the room', async () => !(await node.cli('room', 'list', '--json')).includes(room))
  await visit(page, `rooms/${room}`)
  await page.getByText('Ann won, said so').waitFor()
  await page.getByText('no report is stored').waitFor()
})

test('the home page of `dev` leads to the workbench, and the API documents ask for the backend’s secret', async t => {
  const { node, stop } = await startGame()
  const page = await browser.newPage()
  page.setDefaultTimeout(DEADLINE_MS)
  t.after(() => page.close().finally(stop))
  await page.goto(node.url)
  const [workbench] = await Promise.all([page.waitForResponse(`${node.url}/rules/`), page.getByRole('link', { name: 'Workbench' }).click()])
  assert.ok(workbench.ok())
  await page.goto(`${node.url}/api-docs/`)
  await page.locator('.opblock', { hasText: '/api/v1/backend/results' }).getByRole('button', { name: /authorization/ }).click()
  assert.match(await page.locator('.modal-ux').innerText(), /^Available authorizations\s+BACKEND_SECRET\s.*setting BACKEND_SECRET/s)
})
