// Which numbers of a game without a look read as players, and how their names are written.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { label } from '../../web/game/json.js'
import { Plain } from '../../web/game/plain.js'
import { IN_CHINESE } from '../../web/play/chinese.js'

const players = [{ id: 'id-of-ann', name: 'Ann' }, { id: 'id-of-bob', name: 'Bob' }]

/** Returns a value in words, for a player who was once offered these choices. */
function read(view, choices = []) {
  const plain = new Plain(() => ({ yes: 'yes', no: 'no' }))
  for (const offered of [choices, []]) plain.learn({ players, view, choices: offered, optional: [], messages: [] })
  return label(plain.value(view))
}

test('seats and IDs read as players', () => {
  assert.equal(read({ from: 0, to: 1, wonBy: 0, next_player: 1, banker: 'id-of-bob' }), 'From Ann · To Bob · Won by Ann · Next player Bob · Banker Bob')
  assert.equal(read({ winners: [1], scores: [0, 1] }), 'Winners Bob · Scores Ann: 0, Bob: 1')
  assert.equal(read({ eligiblePlayers: [0, 1] }), 'Eligible players Ann, Bob')
  assert.equal(read({ currentPlayer: '1', playerID: '0' }), 'Current player Bob · Player ID Ann')
})

test('amounts and places stay numbers', () => {
  assert.equal(read({ cardsPerPlayer: 1, pointsForWinner: 0, turn: 1 }), 'Cards per player 1 · Points for winner 0 · Turn 1')
  assert.equal(read({ raiseBy: 1, reducedBy: 0 }), 'Raise by 1 · Reduced by 0')
  assert.equal(read({ from: 0, to: 1 }, [{ from: 0, to: 8 }]), 'From 0 · To 1')
  assert.doesNotMatch(read({ from: '0', to: '1' }, [{ from: '0', to: '8' }]), /Ann|Bob/)
})

test('in Chinese, a space stands only between a Latin name and a word', () => {
  const said = ['Ann', '小明'].flatMap(name => [IN_CHINESE.winner(name), IN_CHINESE.wait(name)])
  assert.deepEqual(said, ['Ann 获胜', '等待 Ann…', '小明获胜', '等待小明…'])
})
