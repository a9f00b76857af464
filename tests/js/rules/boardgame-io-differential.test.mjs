// boardgame.io's own server and client say what each board must get. `differential/main.mjs` runs this on any project.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

import { compare } from './boardgame-io/differential/compare.mjs'
import { EXCEPTIONS } from './boardgame-io/differential/exceptions.mjs'
import { installOthers, pathOf, project, sourceOf } from './boardgame-io/projects.mjs'

process.env.NODE_ENV = 'production'

test('the manual lists exactly the exceptions', () => {
  const [, section] = /### Differences\n([\s\S]*?)\n#/.exec(readFileSync(pathOf('docs/boardgame-io.md'), 'utf8'))
  const listed = section.replaceAll('\n  ', ' ').match(/(?<=^\* ).*/gm)
  assert.deepEqual(listed, Object.values(EXCEPTIONS).map(({ text }) => text))
})

for (const minor of [39, 50]) {
  test(`every board gets the props that version 0.${minor} gives it`, async t => {
    for (const name of ['error', 'warn', 'log']) t.mock.method(console, name, () => {})
    const packages = minor === 50 ? {} : { 'boardgame.io': (await installOthers())(`boardgame.io-0.${minor}`) }
    const counts = {}
    for (const [name, seats] of [['bazaar.js', 2], ['market.js', 3]]) {
      const dir = project(sourceOf(name), { 'src/market.js': sourceOf('market.js') }, packages)
      Object.assign(counts, await compare(dir, { seats, seed: minor, steps: 200 }))
    }
    const wanted = ['succession', 'refused succession', 'refusal', 'stage', 'undo', 'moves.sketch', 'disconnect', 'reload', 'after the end', ...(minor === 50 ? ['chat'] : [])]
    assert.deepEqual(wanted.filter(kind => !counts[kind]), [])
  })
}
