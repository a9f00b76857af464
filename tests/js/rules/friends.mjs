// The set-up of tests in which friends play a small game on /play/.

import assert from 'node:assert/strict'
import { after, afterEach, before } from 'node:test'

import { startBrowser } from '../browser.mjs'
import { devNode, writeFiles } from '../server.mjs'
import { STEADY } from './letters.mjs'
import { DESKTOP, invite, newProfile, openTab, press } from './pages.mjs'

const RULES = `export default {
  start: () => ({ said: [], hasSpoken: [false, false] }),
  choices: ({ said }, seat) => (seat === said.length % 2 ? ['left', 'again', 'win', { $form: { type: 'string', title: 'Word' } }] : []),
  choose(state, seat, word) {
    if (word !== 'again') state.said.push(word)
    state.hasSpoken[seat] = true
  },
  end: ({ said }) => said.at(-1) === 'win' && { winner: 1 - (said.length % 2), reason: 'last_word' },
}`

/** Returns a pack with the modes Blitz and Slow. A `look.js` is its look, and `art/` has its assets. @param {Record<string, string | Buffer>} [files] */
export function packWith(files = {}) {
  const hasAssets = Object.keys(files).some(name => name.startsWith('art/'))
  return writeFiles({
    'pack.json': JSON.stringify({ id: 'talk', rules: 'rules.js', look: files['look.js'] && 'look.js', assets: hasAssets ? 'art' : undefined }),
    'rules.js': RULES,
    'rulesets/blitz.toml': 'id = "blitz"\nname = "Blitz"\ndefault = true\n[clocks]\nturn = "none"\ntotal = "5m"\nincrement = 3\n',
    'rulesets/slow.toml': 'id = "slow"\nname = "Slow"\ncorrespondence = true\n[clocks]\nturn = "3d"\n',
    ...files,
  })
}

/** Registers the hooks of a test file, and returns what its tests use. */
export function friends() {
  let browser
  const [complaints, nodes] = [[], []]
  before(async () => (browser = await startBrowser()))
  after(() => browser?.close())
  afterEach(async () => {
    await Promise.all(browser.contexts().map(context => context.close()))
    for (const node of nodes.splice(0)) await node.terminate().then(() => node.assertNoPanic())
    assert.deepEqual(complaints.splice(0), [])
  })

  /** @param {Parameters<typeof packWith>[0]} [files] @param {Record<string, string>} [env] */
  async function serve(files, env) {
    nodes.push(await devNode({ ...STEADY, PACKS_DIR: packWith(files), ...env }).start())
    return nodes.at(-1)
  }
  const profile = (viewport = DESKTOP) => newProfile(browser, viewport, complaints)
  /** Opens a page in a new profile. @param {string} url @param {string} [name] @param {typeof DESKTOP} [viewport] */
  const open = async (url, name, viewport) => await openTab(await profile(viewport), url, name)

  /** Starts a battle in which Ann moves first. @param {{ url: string }} node @param {{mode?: string, ann?: import('playwright-core').Page}} [options] */
  async function pair({ url }, { mode = 'Blitz', ann } = {}) {
    ann ??= await open(`${url}/play/`, 'Ann')
    await ann.getByLabel('Mode').selectOption(mode)
    const link = await invite(ann)
    const bob = await open(link, 'Bob')
    await press(bob, 'Join the game')
    await (mode === 'Blitz' ? ann.locator('#said', { hasText: 'Your turn' }) : ann.locator('#games .asked')).waitFor()
    return { ann, bob, link }
  }
  return { serve, profile, open, pair }
}
