// Writes docs/failover.png, the picture in the README. Run it with `make screenshot`.
//
// Starts three nodes from SERVERV2_BIN, plays a battle in /play/ with both players on the leader, kills the leader with
// SIGKILL and plays on. The picture shows one player's page beside the console. Elements are selected by id and class,
// so the pages' texts can change.

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'

import { startBrowser } from './browser.mjs'
import { startCluster } from './server.mjs'

/** @import { Browser, Page } from 'playwright-core' */
/** @typedef {import('./server.mjs').Node} ClusterNode */
/** @typedef {{ title: string, detail: string, png: Buffer }} Pane */

const OUTPUT = new URL('../../docs/failover.png', import.meta.url)
const BYTES_MAX = 250_000
/** Timeout for each step. */
const TIMEOUT_MS = 60_000
/** Viewport widths in pixels, each just above a breakpoint of its page's layout. */
const PLAY_WIDTH = 560
const CONSOLE_WIDTH = 970
const PLAYERS = [
  { name: 'Ann', team: 'pet_brandlet,pet_mosskin,pet_voltwick' },
  { name: 'Bob', team: 'pet_drakelin,pet_pondril,pet_skirrow' },
]
/** Selects the skills that the player can use now. The first is the weakest, so no creature faints. */
const SKILL = '#choices .skill[aria-disabled=false]'

/**
 * Opens an empty page with its own storage.
 * @param {Browser} browser
 * @param {number} width
 * @returns {Promise<Page>}
 */
async function newPage(browser, width) {
  // Animations are expensive without a GPU.
  const page = await browser.newPage({ viewport: { width, height: 1000 }, locale: 'en-US', reducedMotion: 'reduce' })
  page.setDefaultTimeout(TIMEOUT_MS)
  return page
}

/**
 * Queues a player on a node. Returns their page once it has a fallback node to reconnect to.
 * @param {Browser} browser
 * @param {ClusterNode} node
 * @param {{ name: string, team: string }} player
 * @returns {Promise<Page>}
 */
async function join(browser, node, { name, team }) {
  const page = await newPage(browser, PLAY_WIDTH)
  await page.addInitScript(species => localStorage.setItem('play.team', species), team)
  await page.goto(`${node.url}/play/`)
  await page.locator('#lobby').waitFor()
  await page.click('#quick')
  await page.fill('#name', name)
  const fallback = page.waitForResponse(async response => {
    const { data } = response.url().endsWith('/cluster/assign') ? await response.json() : {}
    return data !== undefined && data.port !== Number(new URL(node.url).port)
  })
  await Promise.all([fallback, page.click('#find')])
  return page
}

/**
 * Uses a skill, and waits until the turn has been played and the player can choose again.
 * @param {Page} page
 */
async function playTurn(page) {
  const skill = page.locator(SKILL).first()
  const turns = page.locator('#log .heading')
  await skill.waitFor()
  const played = await turns.count()
  await skill.click()
  await turns.nth(played).waitFor({ state: 'attached' })
  await skill.waitFor()
}

/**
 * Opens a node's console as a viewer.
 * @param {Browser} browser
 * @param {ClusterNode} node
 * @returns {Promise<Page>}
 */
async function openConsole(browser, node) {
  const { url } = await node.operate('console', '--read-only')
  const page = await newPage(browser, CONSOLE_WIDTH)
  await page.goto(url)
  return page
}

/**
 * Returns a PNG of a page from its top to the bottom of an element.
 * @param {Page} page
 * @param {string} selector
 * @returns {Promise<Buffer>}
 */
async function crop(page, selector) {
  const clip = await page.locator(selector).evaluate(element => {
    return { x: 0, y: 0, width: innerWidth, height: Math.ceil(element.getBoundingClientRect().bottom) + 2 }
  })
  return await page.screenshot({ clip, animations: 'disabled' })
}

/**
 * Returns a PNG of the panes side by side, each under its caption.
 * @param {Browser} browser
 * @param {Pane[]} panes
 * @returns {Promise<Buffer>}
 */
async function compose(browser, panes) {
  const page = await newPage(browser, 2 * CONSOLE_WIDTH)
  const figures = panes.map(({ title, detail, png }) => `
    <figure>
      <figcaption><b>${title}</b>${detail}</figcaption>
      <div><img src="data:image/png;base64,${png.toString('base64')}"></div>
    </figure>`)
  await page.setContent(`
    <style>
      body { margin: 0; font: 21px/30px system-ui, sans-serif; }
      main { display: inline-flex; gap: 20px; padding: 20px; background: #1b2033; color: #c3c9de; }
      figure { display: grid; grid-template-rows: auto 1fr; margin: 0; }
      figcaption { padding: 0 4px 16px; }
      b { display: block; color: #fff; font-size: 30px; line-height: 42px; }
      div { overflow: hidden; padding-bottom: 14px; border-radius: 12px; background: #f6f7fb; }
      img { display: block; }
    </style>
    <main>${figures.join('')}</main>`)
  return await page.locator('main').screenshot()
}

/**
 * Plays the battle through the failover, and returns the picture.
 * @param {Browser} browser
 * @param {ClusterNode[]} nodes
 * @returns {Promise<Buffer>}
 */
async function capture(browser, nodes) {
  const status = await fetch(`${nodes[0].url}/cluster/status`, { signal: AbortSignal.timeout(TIMEOUT_MS) })
  const id = (await status.json()).raft.leader
  const leader = nodes[id - 1]
  const pages = await Promise.all(PLAYERS.map(player => join(browser, leader, player)))
  const operator = await openConsole(browser, nodes[id % nodes.length])
  await Promise.all(pages.map(playTurn))

  // The caption is true only if this node is still the leader.
  await operator.locator('.topology .node').nth(id - 1).and(operator.locator('.leads')).waitFor()
  await leader.kill()
  for (const selector of ['.finding.bad', '.topology .node.bad', '.topology .node.leads.good']) {
    await operator.locator(selector).first().waitFor()
  }
  // The dead node's row shows the battle until another node becomes its coordinator.
  const battles = operator.locator('.cluster tbody tr').nth(id - 1).locator('td.number').last()
  await battles.filter({ hasText: /^0$/ }).waitFor()
  for (const page of pages) await page.locator('#connection[data-state=online]').waitFor()
  await Promise.all(pages.map(playTurn))

  const [ann] = pages
  // The host may have no Chinese font.
  await ann.locator('#language').evaluate(button => button.remove())
  await ann.mouse.move(0, 0)
  const [battle, overview] = await Promise.all([crop(ann, '.skill:nth-child(4)'), crop(operator, '.tiles')])
  return await compose(browser, [
    { title: 'The leader is killed mid-battle', detail: `The operator's console after kill -9 of node ${id}`, png: overview },
    { title: 'The battle goes on', detail: `Both players were connected to node ${id}`, png: battle },
  ])
}

const cluster = await startCluster({ CLUSTER_INSTANCE_HOST: '127.0.0.1', PLAY_PAGE: 'true' })
let browser
try {
  browser = await startBrowser()
  const png = await capture(browser, cluster.nodes)
  assert.ok(png.length < BYTES_MAX, `the picture has ${png.length} bytes; the limit is ${BYTES_MAX}`)
  await writeFile(OUTPUT, png)
  console.log(`wrote docs/failover.png (${Math.round(png.length / 1000)} kB)`)
} finally {
  await browser?.close()
  await cluster.stop()
}
