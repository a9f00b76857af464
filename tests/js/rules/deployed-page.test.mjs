// /play/ as it is deployed: with a mail server, behind HAProxy, and with a node that dies.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { startBalancer } from '../balancer.mjs'
import { startCluster } from '../server.mjs'
import { startRelay } from '../services.mjs'
import { until } from '../wait.mjs'
import { friends, packWith } from './friends.mjs'
import { STEADY } from './letters.mjs'
import { openTab, PHONE, press, result } from './pages.mjs'

const { open, pair, profile, serve } = friends()

/** @param {import('node:test').TestContext} t @param {Record<string, string>} [env] */
async function cluster(t, env) {
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: packWith(), PLAY_PAGE: 'true', ...env })
  t.after(stop)
  return nodes
}

test('a player continues on a phone with a code that an SMTP server has delivered', async t => {
  const relay = await startRelay()
  t.after(() => relay.server.stop())
  const node = await serve({}, { ...relay.env, EMAIL_FROM: 'game@example.com' })
  /** Asks for a code, and returns it. */
  const codeFor = async (page, button) => {
    const sent = relay.mails().length
    await page.getByLabel('Email address').fill('ann@example.com')
    await press(page, button)
    const { envelope, parts } = await until('the mail', () => relay.mails()[sent])
    assert.deepEqual(envelope.to, ['ann@example.com'])
    return /\b\d{6}\b/.exec(parts['text/plain'])[0]
  }
  const enter = async (page, code) => {
    await page.getByLabel('Code from the email').fill(code)
    await press(page, 'Confirm')
  }
  const { ann, bob } = await pair(node, { mode: 'Slow' })
  await ann.getByText('Play on another device').click()
  await enter(ann, await codeFor(ann, 'Add my address'))
  await ann.getByText('Log in with ann@example.com').waitFor()

  const phone = await open(`${node.url}/play/`, undefined, PHONE)
  await phone.getByText('Log in by email').click()
  const code = await codeFor(phone, 'Log in with it')
  await enter(phone, code === '000000' ? '000001' : '000000')
  await phone.locator('#account [role=alert]').waitFor()
  await enter(phone, code)
  await phone.locator('#games .asked', { hasText: 'Bob' }).click()
  await press(phone, 'win')
  await Promise.all([result(phone, 'You have won!'), result(bob, 'You have lost')])
})

test('behind HAProxy, two friends finish a game although a node is killed, one of them without WebSockets', async t => {
  const nodes = await cluster(t, { CLUSTER_INSTANCE_HOST: 'behind-the-proxy.invalid' })
  const balancer = await startBalancer(nodes)
  t.after(balancer.stop)
  const polling = await profile()
  await polling.routeWebSocket(/socket\.io/, socket => socket.close())
  const { ann, bob, link } = await pair(balancer, { ann: await openTab(polling, `${balancer.url}/play/`, 'Ann') })
  assert.equal(new URL(link).origin, balancer.url)
  await press(ann, 'left')
  await bob.locator('#said', { hasText: 'Your turn' }).waitFor()
  const counts = Object.values(await balancer.servers()).map(it => it.current)
  assert.ok(Math.max(...counts) > 0)
  await nodes[counts.indexOf(Math.max(...counts))].kill()
  await press(bob, 'left')
  await press(ann, 'win')
  await Promise.all([result(ann, 'You have won!'), result(bob, 'You have lost')])
})

test('a new player finds an opponent after the node that served the page has died', async t => {
  const nodes = await cluster(t)
  const knowsAll = async ({ url }) => {
    const policy = (await fetch(`${url}/play/`)).headers.get('content-security-policy')
    return nodes.every(it => policy.includes(`localhost:${new URL(it.url).port}`))
  }
  for (const node of nodes) await until('the nodes to know each other', () => knowsAll(node))
  const ann = await (await profile()).newPage()
  const hasSecondNode = ann.waitForResponse(async answer => {
    const { data } = answer.url().endsWith('/cluster/assign') ? await answer.json() : {}
    return data !== undefined && data.port !== Number(new URL(nodes[0].url).port)
  })
  await ann.goto(`${nodes[0].url}/play/`)
  await ann.getByLabel('Mode').selectOption('Blitz')
  await ann.getByLabel('Your name').fill('Ann')
  await hasSecondNode
  await nodes[0].kill()
  await press(ann, 'Find an opponent')
  const bob = await open(`${nodes[1].url}/play/`, 'Bob')
  await press(bob, 'Find an opponent')
  await Promise.all([ann.locator('#versus', { hasText: 'Bob' }).waitFor(), bob.locator('#versus', { hasText: 'Ann' }).waitFor()])
})
