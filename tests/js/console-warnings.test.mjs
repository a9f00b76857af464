// What the person on call sees in a real browser about a node that needs attention.

import { test } from 'node:test'

import { startBrowser } from './browser.mjs'
import { PATIENT, startCluster, startServer } from './server.mjs'
import { DEADLINE_MS } from './wait.mjs'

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
  await page.getByRole('article').filter({ hasText: /^Node 3 is short of disk space.*refuses new battles.*Enlarge the disk/ }).waitFor()
  await page.getByRole('row', { name: /^node 3.*set up differently.*\d [MG]iB/ }).waitFor()
  await odd.kill()
  odd.env = env
  await odd.start()
  await page.getByRole('heading', { name: 'No problems found' }).waitFor()
})

test('the console shows an upgrade that is not complete, and the guests who have only a public id', async t => {
  const [{ node, stop }, browser] = await Promise.all([startServer({ SERVERV2_PRETEND_LEVEL: '14' }), startBrowser()])
  t.after(() => browser.close().finally(stop))
  await fetch(`${node.url}/api/v1/auth/create-guest`, { method: 'POST' })
  await node.kill()
  node.env = { ...node.env, SERVERV2_PRETEND_LEVEL: '15' }
  await node.start()
  const page = await browser.newPage()
  page.setDefaultTimeout(DEADLINE_MS)
  await page.goto((await node.operate('console')).url)
  const upgrade = page.getByRole('article').filter({ hasText: /^The upgrade is not complete.*level 14.*cluster upgrade/ })
  await upgrade.waitFor()
  await node.operate('cluster', 'upgrade')
  await upgrade.waitFor({ state: 'detached' })
  await page.getByText('1 guest has only a public id').waitFor()
})
