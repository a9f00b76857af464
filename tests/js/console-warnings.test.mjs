// What the person on call sees in a real browser about a node that needs attention.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { startBrowser } from './browser.mjs'
import { openConsole, visit } from './console-page.mjs'
import { PATIENT, startCluster, startServer } from './server.mjs'
import { DEADLINE_MS, eventually, until } from './wait.mjs'

test('the console names a node that is set up differently or short of disk space, and says what to do', async t => {
  const [{ nodes, stop }, browser] = await Promise.all([startCluster(PATIENT), startBrowser()])
  t.after(() => browser.close().finally(stop))
  const [page, odd] = [await browser.newPage(), nodes[2]]
  page.setDefaultTimeout(DEADLINE_MS)
  await page.goto((await nodes[0].operate('console')).url)
  const { env } = odd
  await odd.kill()
  odd.env = { ...env, JWT_SECRET: 'a mistyped secret for tokens', DISK_RESERVE_BYTES: String(10 ** 15) }
  odd.launch()
  await page.getByRole('article').filter({ hasText: /^Node 3 is set up differently.*JWT_SECRET.*takes no players.*restart the node/ }).waitFor()
  await page.getByRole('article').filter({ hasText: /^Node 3 is short of disk space.*refuses new battles.*Enlarge the disk.*DISK_RESERVE_BYTES/ }).waitFor()
  await page.getByRole('row', { name: /^node 3.*set up differently.*\d [MG]iB/ }).waitFor()
  await odd.kill()
  odd.env = env
  await odd.start()
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
  await visit(page, 'history')
  const events = [/Node 3 is set up differently.*JWT_SECRET/, /Node 3 is short of disk space/, /node 3 is no longer/, /disk alarm of node 3 has ended/]
  for (const event of events) await page.getByRole('listitem').filter({ hasText: event }).first().waitFor()
})

test('of two nodes that differ while the third is down, the console blames neither, and links to none that would refuse its token', async t => {
  const [{ nodes, stop }, browser] = await Promise.all([startCluster({ ...PATIENT, NODE_GONE_AFTER_MS: '3000' }), startBrowser()])
  t.after(() => browser.close().finally(stop))
  const [right, wrong, down] = nodes
  await Promise.all(nodes.map(node => node.kill()))
  wrong.env = { ...wrong.env, JWT_SECRET: 'a mistyped secret for tokens' }
  wrong.launch()
  right.launch()
  await eventually('the warning', async () => (await right.operate('cluster', 'status')).warnings.some(it => it.isUrgent))
  assert.match(await right.cli('cluster', 'status'), /Nodes 1 and 2 are set up differently/)
  const page = await openConsole(t, browser, right)
  const card = text => page.getByRole('article').filter({ hasText: text })
  await card(/^Node 1 and node 2 are set up differently.*JWT_SECRET.*not known which is right.*refusing all players.*start the nodes/).waitFor()
  await card(/^Node 3 is unreachable.*Players may be unable to connect/).waitFor()
  assert.doesNotMatch(await page.getByRole('main').innerText(), /Players continue|Node \d is set up/)

  await down.start()
  await card(/^Node 2 is set up differently/).waitFor()
  await page.getByRole('row', { name: /^node 3.*(follower|leader)/ }).waitFor()
  await right.kill()
  await page.getByRole('link', { name: 'node 3' }).waitFor()
  assert.equal(await page.getByRole('link', { name: 'node 2' }).count(), 0)
})

test('restarts are not counted as elections, but the elections of a leader that stalls are', async t => {
  const [{ nodes, stop }, browser] = await Promise.all([startCluster(PATIENT), startBrowser()])
  t.after(() => browser.close().finally(stop))
  const [own] = nodes
  const token = (await own.operate('console')).url.split('=').at(-1)
  const history = async () => (await fetch(`${own.url}/console/api/v1/history`, { headers: { authorization: `Bearer ${token}` } })).json()
  const recorded = async kind => (await history()).events.filter(it => it.kind === kind && !it.isBad).length
  for (const node of [own, own, ...nodes]) {
    await node.terminate()
    await node.start()
  }
  await until('four leaders in the history', async () => (await recorded('leader')) >= 4)
  const page = await openConsole(t, browser, own)
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()

  const before = await recorded('election')
  const leader = nodes[(await own.leader()) - 1]
  const other = nodes.find(node => node !== leader)
  process.kill(leader.pid, 'SIGSTOP')
  await until('another leader', async () => nodes[(await other.leader()) - 1] !== leader).finally(() => process.kill(leader.pid, 'SIGCONT'))
  await until('an election in the history', async () => (await recorded('election')) > before)
})

test('the console shows an upgrade that is not complete, and the guests who have only a public id', async t => {
  const [{ node, stop }, browser] = await Promise.all([startServer({ SERVERV2_PRETEND_LEVEL: '15' }), startBrowser()])
  t.after(() => browser.close().finally(stop))
  await fetch(`${node.url}/api/v1/auth/create-guest`, { method: 'POST' })
  await node.kill()
  node.env = { ...node.env, SERVERV2_PRETEND_LEVEL: '16' }
  await node.start()
  const page = await browser.newPage()
  page.setDefaultTimeout(DEADLINE_MS)
  await page.goto((await node.operate('console')).url)
  const upgrade = page.getByRole('article').filter({ hasText: /^The upgrade is not complete.*level 15.*cluster upgrade/ })
  await upgrade.waitFor()
  await node.operate('cluster', 'upgrade')
  await upgrade.waitFor({ state: 'detached' })
  await page.getByText('1 guest has only a public id').waitFor()
})
