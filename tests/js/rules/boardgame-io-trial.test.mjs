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

test('a closure in the first state or from a move is refused', async () => {
  await assert.rejects(deployed('export default { moves: { wait() {} },\nsetup: () => ({ score() {} }) }'), /game.js:2: .*no match can start.*"score" is a function/)
  await assert.rejects(deployed('export default { moves: {\narm({ G }) { G.trap = () => 1 } } }'), /game.js:2: default: moves.arm.* fails.*"trap" is a function/)
})

test("a sealed choice that a move's name would show is refused", async () => {
  const game = redact => `export default { setup: () => ({ ayes: 0 }), playerView: () => ({}), turn: { maxMoves: 1 }, moves: {
    voteYes({ G }) { G.ayes++ }, voteNo: { ${redact} move() {} } } }`
  for (const redact of ['', 'redact: true,']) await assert.rejects(deployed(game(redact)), /game.js:2: .*cannot tell moves.vote\w+ from moves.vote.*as an argument/)
  assert.deepEqual((await deployed(game('redact: false,'))).warnings, [])
})

test('a variable that grows too large for a match is refused by its name', async () => {
  const game = `const history = []
    export default { moves: { wait({ G }) { G.count = history.push(Array(30000).fill(0)) } } }`
  await assert.rejects(deployed(game), /game.js:2: .*more than 50000 values.* in history/)
})

test('ids that a package draws in advance are no difference, and a game that cannot be tried gets a warning', async () => {
  const files = { 'vendor/node_modules/ids/index.js': 'let pool = []; export const id = () => (pool.length ? pool : (pool = [crypto.randomUUID(), crypto.randomUUID()])).pop()' }
  const game = "import { id } from 'ids'\nexport default { moves: { make({ G }) { G.last = id() } } }"
  assert.deepEqual((await deployed("export { default } from './vendor/game.js'", { ...files, 'vendor/game.js': game })).warnings, [])
  assert.match(String((await deployed('export default { moves: {},\nsetup: (_, data) => data.deck }')).warnings), /^game.js:2: .*no match was tried/)
})
