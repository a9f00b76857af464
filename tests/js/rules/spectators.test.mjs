// What the rules' host, run in Node, lets spectators see.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Runtime } from '../../../rules/node.mjs'

const HIDDEN = { isHidden: true }

/** Returns the reply to a move, with only the spectators' view requested. @param {string} members */
async function watched(members) {
  const battle = await new Runtime(`var rules = {
    start: () => ({ hands: [['heron', 'wren'], ['walrus']], sides: [{ bid: 7 }, { bid: 0 }], traps: [null, null], piles: [[], []], turn: 0 }),
    choices: () => ['go'],
    choose: (state, seat, choice, tell) => tell('all', 'went', (state.turn = 1)),
    end: () => null,
    ${members}
  }`).start([{}, {}])
  return await battle.call('choose', { seat: 0, choice: 'go', views: ['spectator'], lazy: true })
}

/** Views of a seat `at`'s secret, as its owner and as another player get it. */
const MASKS = [
  ['hands', 'hands[at]', 'hands[at].length'],
  ['hands', 'hands[at]', "hands[at].map(() => 'back')"],
  ['hands', 'hands[at]', 'hands[at].map(() => ({ isDown: true }))'],
  ['hands', 'hands[at]', '[]'],
  ['cards', 'hands[at]', "hands[at].map(() => '?')"],
  ['cards', 'hands[at].map(it => it.toUpperCase())', "hands[at].map(() => '?')"],
  ['players', '{ hand: hands[at] }', '{ size: hands[at].length }'],
  ['sides', 'sides[at]', '{ bid: -1 }'],
  ['bids', 'sides[at].bid', "'sealed'"],
  ['bids', '{ bid: sides[at].bid }', '{ hasBid: true }'],
  ['bids', 'sides[at].bid', 'null'],
]

test('spectators get a view with placeholders, and none with what a player does not see', async () => {
  for (const [key, own, masked] of MASKS) {
    const view = (/** @type {string} */ sees) =>
      `view: ({ hands, sides, turn }, viewer) => ({ you: viewer, isMyTurn: viewer === turn, ${key}: [0, 1].map(at => ${sees} ? ${own} : ${masked}) })`
    const shown = async (/** @type {string} */ members) => (await watched(members)).views.spectator
    assert.ok(key in (await shown(view('at === viewer'))), masked)
    // The opponent's secret is hidden, the own one is as in Hanabi, or spectators get all.
    for (const sees of ['at !== 1 - viewer', 'at !== viewer', "at === viewer || viewer === 'spectator'"]) {
      assert.deepEqual(await shown(view(sees)), HIDDEN, `${sees} ? ${own} : ${masked}`)
    }
    assert.ok(key in (await shown(`spectators: true, ${view('at !== 1 - viewer')}`)))
  }
})

test("spectators get neither a seat's view, nor something that no seat gets, nor a view that cannot be compared", async () => {
  for (const view of [
    '({ hands }, viewer) => ({ mine: hands[viewer === 1 ? 1 : 0] })',
    "(state, viewer) => (viewer === 'spectator' ? state : {})",
    '({ hands, turn }, viewer) => (viewer === turn && turn ? null.hand : hands)',
  ]) assert.deepEqual((await watched(`view: ${view}`)).views.spectator, HIDDEN, view)
})

test('spectators learn neither that a secret is empty, nor its keys or its length', async () => {
  for (const [key, own, masked] of [
    ['traps', 'traps[at]', "'?'"],
    ['renamed', 'traps[at]', "'?'"],
    ['piles', 'piles[at]', "'?'"],
    ['hands', 'Object.fromEntries(hands[at].map(it => [it, {}]))', 'null'],
    ['hands', 'Object.fromEntries(hands[at].map(it => [it.toUpperCase(), null]))', '{}'],
    ['hands', 'hands[at].map(() => null)', '[]'],
  ]) {
    const shown = async (/** @type {string} */ sees) =>
      (await watched(`view: ({ hands, traps, piles }, viewer) => ({ ${key}: [0, 1].map(at => ${sees} ? ${own} : ${masked}) })`)).views.spectator
    assert.deepEqual(await shown('at !== 1 - viewer'), HIDDEN, own)
    // Without the state's value at that place, the mask cannot be told from a secret that only its owner lacks.
    assert.equal(key in (await shown('at === viewer')), key !== 'renamed', own)
  }
})

test('a view may say that its viewer has no seat', async () => {
  const view = "view: (state, viewer) => ({ isSpectator: viewer === 'spectator', me: viewer === 'spectator' ? -1 : viewer })"
  assert.deepEqual((await watched(view)).views.spectator, { isSpectator: true, me: -1 })
  assert.deepEqual((await watched(view.replace('isSpectator', 'hasTrap'))).views.spectator, HIDDEN)
})

test('the view and the changes of a message are compared too', async () => {
  for (const prefix of ['', 'async']) {
    const view = `view: ${prefix} ({ hands }, viewer) => hands.map((hand, at) => (at === 1 - viewer ? hand.length : hand))`
    const changes = (/** @type {string} */ value) => `${view}, changes: ${prefix} ({ hands }, viewer) => [[[0], ${value}]]`
    for (const members of [`${view}, views: 'message'`, changes('viewer === 1 ? 2 : hands[0]')]) {
      const { messages, warnings } = await watched(members)
      assert.deepEqual([messages[0].views, messages[0].changes], [{ spectator: HIDDEN }, undefined])
      assert.match(warnings[0], /not every player sees view\[0\]\[0\]/)
    }
    assert.deepEqual((await watched(changes('2'))).messages[0].changes, { spectator: [{ path: [0], value: 2 }] })
  }
})

test("the chat of a stored boardgame.io pack, which only players get, does not hide the spectators' view", async () => {
  const view = `(state, viewer, { asJson } = {}) => {
    const view = { G: { turn: state.turn }, ctx: {}, plugins: {}, chatMessages: viewer === 'spectator' ? [] : ['hello'] }
    return asJson ? JSON.stringify(view) : view
  }`
  assert.deepEqual((await watched(`view: Object.assign(${view}, { $returnsJson: true })`)).views.spectator.G, { turn: 1 })
})

test('after one view with a secret, no battle of those rules shows spectators any', async () => {
  const runtime = new Runtime(`var rules = { start: () => ({ coin: false }), choices: () => [true], choose(state) { state.coin = true }, end: () => null,
    view: ({ coin }, viewer) => ({ coin: viewer !== 1 && coin }) }`)
  const seen = async (/** @type {string} */ op) =>
    (await runtime.call({ op, battle: 1, players: [], seat: 0, seed: '1'.repeat(64), now: 0, views: ['spectator'], lazy: true })).views.spectator
  await seen('start')
  assert.deepEqual([await seen('look'), await seen('choose'), await seen('start')], [{ coin: false }, HIDDEN, HIDDEN])
})
