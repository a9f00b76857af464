// The rules of `examples/chess`, by themselves and in a server.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { Chess } from 'chess.js'

import { closeAll, Player } from '../player.mjs'
import { startServer } from '../server.mjs'
import { chessPack } from './bundles.mjs'

const pack = await chessPack()
const { default: rules } = await import(`data:text/javascript,${encodeURIComponent(readFileSync(join(pack, 'rules.js'), 'utf8'))}`)

/** @param {string} text Such as `e7e8q`. */
const move = text => ({ from: text.slice(0, 2), to: text.slice(2, 4), ...(text[4] && { promotion: text[4] }) })

/** Plays moves, each from the state's JSON. @param {string} moves @param {string} [fen] With White to move. */
function played(moves, fen) {
  let state = { ...rules.start(), ...(fen && { fen }) }
  for (const text of moves.split(' ')) {
    assert.equal(rules.end(state), null)
    rules.choose(state, state.moves.length % 2, move(text))
    state = JSON.parse(JSON.stringify(state))
  }
  return state
}

test('a game ends in each of the ways of chess', () => {
  const ends = [
    [1, 'checkmate', 'f2f3 e7e5 g2g4 d8h4'],
    [null, 'repetition', 'g1f3 g8f6 f3g1 f6g8 g1f3 g8f6 f3g1 f6g8'],
    [null, 'stalemate', 'b5b6', 'k7/8/8/1Q6/8/8/8/K7 w - - 0 1'],
    [null, 'insufficient material', 'g7g8n', 'k7/6P1/8/8/8/8/8/K7 w - - 0 1'],
    [null, 'fifty moves', 'h1h2', 'k7/8/8/8/8/8/8/K6R w - - 99 80'],
    [0, 'checkmate', 'h1h8', 'k7/8/K7/8/8/8/8/7R w - - 99 80'],
  ]
  for (const [winner, reason, moves, fen] of ends) assert.deepEqual(rules.end(played(moves, fen)), { winner, reason })
})

test('a flag draws against a lone king', () => {
  const after = (/** @type {0 | 1} */ seat, /** @type {string} */ reason) => {
    const state = played('h1h2', 'k7/8/8/8/8/8/8/K6R w - - 0 1')
    rules.leave(state, seat, () => {}, reason)
    return rules.end(state)
  }
  const draw = { winner: null, reason: 'timeout against a lone king' }
  assert.deepEqual([after(0, 'total_time_timeout'), after(1, 'total_time_timeout'), after(0, 'surrender')], [draw, null, null])
})

test('the choices include castling, en passant and promotions', () => {
  const state = played('a2a4', 'r3k2r/8/8/8/1p6/8/P5p1/4K2R w Kkq - 0 1')
  const expected = new Chess(state.fen).moves({ verbose: true }).map(({ lan }) => lan)
  assert.ok(['e8g8', 'e8c8', 'b4a3', 'g2h1q'].every(it => expected.includes(it)))
  assert.deepEqual(rules.choices(state, 1).map(choice => Object.values(choice).join('')).sort(), expected.sort())
})

test('a draw offer can be declined, lapses with the opponent\'s move, and can be accepted', async t => {
  const server = await startServer({ PACKS_DIR: pack })
  t.after(() => (closeAll(), server.stop()))
  const [white, black] = [await Player.create(server.url), await Player.create(server.url)]
  for (const player of [white, black]) await player.join({ ruleSetId: 'blitz', team: null })
  await Promise.all([white.ready(), black.ready()])
  await white.prompted()
  const offered = async player => (await player.ask('getAvailableSelection')).optional.map(({ draw }) => draw)

  await white.choose({ draw: 'offer' })
  assert.deepEqual([await offered(white), await offered(black)], [[], ['accept', 'decline']])
  await black.choose({ draw: 'decline' })
  assert.deepEqual(await offered(white), [])
  await black.choose({ draw: 'offer' })
  await white.choose(move('e2e4'))
  assert.deepEqual(await offered(white), ['offer'])
  await black.choose(move('e7e5'))
  await white.choose({ draw: 'offer' })
  await black.choose({ draw: 'accept' })
  assert.deepEqual((await white.hears('BATTLE_END')).data, { winner: null, reason: 'agreement' })
})
