// What the page /rules/ makes of any JSON.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { label, merged, partners } from '../../../web/game/json.js'

test('any choice has words', () => {
  const said = [
    [{ card: 7, type: 'bid' }, 'bid · card 7'],
    [{ send: { name: 'Agnes', strength: 3 } }, 'send Agnes, strength 3'],
    [{ from: { x: 1, y: 2 }, to: { x: 2, y: 2 }, capture: true }, 'from x 1, y 2 · to x 2, y 2 · capture'],
    [{ cards: [3, 5], swap: [] }, 'cards 3, 5 · swap none'],
    ['7', '"7"'],
    [7, '7'],
    [null, 'null'],
    [{}, 'nothing'],
  ]
  for (const [choice, text] of said) assert.equal(label(choice), text)
})

test('in a list that got shorter only what went is marked', () => {
  const marks = (now, before) => merged(now, before).map(({ value, is }) => `${value} ${is}`)
  assert.deepEqual(marks([3, 9, 4], [3, 7, 9]), ['3 same', '7 gone', '9 same', '4 new'])
  const [orc, elf] = [{ id: 'orc', hp: 9 }, { id: 'elf', hp: 5 }]
  assert.deepEqual(partners([{ id: 'elf', hp: 4 }, { id: 'imp', hp: 1 }], [orc, elf]), [elf, undefined])
})
