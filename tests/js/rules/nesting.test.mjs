// Rules that parse a player's text as JSON and show it, and that accept no random text.

import assert from 'node:assert/strict'
import { after, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { startServer, writeFiles } from '../server.mjs'
import { lettersPack, meet, STEADY, writers } from './letters.mjs'

const RULES = `export default {
  replicate: 'state',
  start: () => ({ words: [] }),
  choices: () => [{ $form: { type: 'string', maxLength: 1000 } }],
  validate: (state, seat, text) => (text.startsWith('json:') ? null : 'Begin with json:'),
  choose(state, seat, text) { state.words.push(text.slice(5)) },
  view: ({ words }) => ({ words: words.map(it => JSON.parse(it)) }),
  end: () => null,
}`

after(closeAll)

test('a text that nests too deeply for a view is refused, and the battle goes on', async t => {
  const { node, stop } = await startServer({ ...STEADY, PACKS_DIR: writeFiles({ 'rules.js': RULES }, lettersPack()) })
  t.after(stop)
  const [ann, bob] = await writers(node, node)
  await meet([ann, bob])
  // The brackets in the strings make it look flat.
  const tenLevels = `${'['.repeat(10)}"${']'.repeat(10)}",`
  const { details } = await ann.ask('submitPlayerSelection', `json:${tenLevels.repeat(13)}0${']'.repeat(130)}`)
  assert.match(String(details), /cannot be shown/)
  await bob.choose('json:"one"')
  await ann.sees('one')
})
