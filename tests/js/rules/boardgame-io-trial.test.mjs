// The random play with which `deploy` checks a served boardgame.io game.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { buildSite, SERVER, site } from './boardgame-io/servers.mjs'

/** @param {string} game @param {Record<string, string>} [files] */
const deployed = (game, files) => buildSite(site({ 'server.js': SERVER, 'game.js': game, ...files }), { production: true })

test('a game that plays differently once it is stored is refused, with the line of the move', async () => {
  const game = `class Counter { #count = 0; next() { return ++this.#count } }
    const ids = new Counter()
    export default { name: 'ids', setup: () => ({ made: [] }), moves: {
      make({ G }) { G.made.push(ids.next()) } } }`
  await assert.rejects(deployed(game), /^Error: game.js:4: ids: a match that is stored differs.*moves.make.*G.made.1 is 1 instead of 2/)
})

test('a closure in the first state is refused, and one that a move makes gets a warning', async () => {
  await assert.rejects(deployed('export default { moves: { wait() {} },\nsetup: () => ({ score() {} }) }'), /game.js:2: .*no match can start.*"score" is a function/)
  const { warnings } = await deployed('export default { moves: {\narm({ G }) { G.trap = () => 1 } } }')
  assert.match(String(warnings), /^game.js:2: default: moves.arm.* fails.*"trap" is a function/)
})

test('a secret that only the log would show is refused', async () => {
  const game = redact => `export default { setup: () => ({ vote: 'no' }), playerView: () => ({}), moves: {
    vote: { ${redact} move({ G }, vote) { G.vote = vote === 'yes' ? vote : 'no' } } } }`
  await assert.rejects(deployed(game('')), /game.js:2: .*cannot tell moves.vote\("no".*`redact: true`/)
  assert.deepEqual((await deployed(game('redact: true,'))).warnings, [])
})

test('ids that a package draws in advance are no difference, and a game that cannot be tried gets a warning', async () => {
  const files = { 'vendor/node_modules/ids/index.js': 'let pool = []; export const id = () => (pool.length ? pool : (pool = [crypto.randomUUID(), crypto.randomUUID()])).pop()' }
  const game = "import { id } from 'ids'\nexport default { moves: { make({ G }) { G.last = id() } } }"
  assert.deepEqual((await deployed("export { default } from './vendor/game.js'", { ...files, 'vendor/game.js': game })).warnings, [])
  assert.match(String((await deployed('export default { moves: {},\nsetup: (_, data) => data.deck }')).warnings), /^game.js:2: .*no match was tried/)
})
