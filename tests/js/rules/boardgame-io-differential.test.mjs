// boardgame.io's own server and client say what each board must get. `differential/main.mjs` runs this on any project.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

import { compare } from './boardgame-io/differential/compare.mjs'
import { EXCEPTIONS } from './boardgame-io/differential/exceptions.mjs'
import { installOthers, pathOf, project, sourceOf } from './boardgame-io/projects.mjs'

process.env.NODE_ENV = 'production'
const PACKAGES = { 39: { 'boardgame.io': (await installOthers())('boardgame.io-0.39') }, 50: {} }
const SEATS = { 'bazaar.js': 2, 'market.js': 3 }

test('the manual lists exactly the exceptions', () => {
  const [, section] = /### Differences\n([\s\S]*?)\n#/.exec(readFileSync(pathOf('docs/boardgame-io.md'), 'utf8'))
  const listed = section.replaceAll('\n  ', ' ').match(/(?<=^\* ).*/gm)
  assert.deepEqual(listed, Object.values(EXCEPTIONS).map(({ text }) => text))
})

/** Returns the kinds of steps that were compared. @param {import('node:test').TestContext} t @param {number} minor @param {string} name @param {number} steps */
async function play(t, minor, name, steps) {
  for (const level of ['error', 'warn', 'log']) t.mock.method(console, level, () => {})
  const dir = project(sourceOf(name), { 'src/market.js': sourceOf('market.js') }, PACKAGES[minor])
  return Object.keys(await compare(dir, { seats: SEATS[name], seed: minor, steps }).finally(() => t.mock.reset()))
}

for (const minor of [39, 50]) {
  test(`the boards of market.js get the props that version 0.${minor} gives them`, async t => {
    assert.match(String(await play(t, minor, 'market.js', 20)), /moves\./)
  })
}

test('the props are equal throughout whole games, with every kind of step', async t => {
  for (const minor of [39, 50]) {
    const kinds = [...(await play(t, minor, 'bazaar.js', 200)), ...(await play(t, minor, 'market.js', 200))]
    const wanted = ['succession', 'refused succession', 'refusal', 'stage', 'undo', 'moves.sketch', 'disconnect', 'reload', 'after the end', ...(minor === 50 ? ['chat'] : [])]
    assert.deepEqual(wanted.filter(kind => !kinds.includes(kind)), [])
  }
})
