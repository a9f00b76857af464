// What the rules' host, run in Node, does about mistakes that could decide a game.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Runtime } from '../../../rules/node.mjs'

/** Starts a battle, and returns a function that sends it a cluster's request. @param {string} members */
async function started(members) {
  const runtime = new Runtime(`var rules = { start: () => ({}), choices: () => ['go'], choose() {}, end: () => null, ${members} }`)
  const call = (/** @type {string} */ op, /** @type {object} */ more = {}) =>
    runtime.call({ op, battle: 1, seat: 0, choice: 'go', seed: '1'.repeat(64), now: 0, lazy: true, ...more })
  await call('start', { players: [{}, {}] })
  return call
}

const IDENTITY = 'save: it => it, load: it => it'

test('the tools report an object in two places of a replicated state once a step changes it', async () => {
  for (const [move, warning] of /** @type {const} */ ([
    ['state.current.score += 1', /one object at \.current and at \.players\.0/],
    ['state.players.unshift({ score: 1 })', /^$/],
  ])) {
    const call = await started(`replicate: 'state',
      choose(state) { if (state.players) ${move}; else state.players = [(state.current = { score: 0 })] }`)
    assert.deepEqual((await call('choose', { lazy: false })).warnings, [])
    assert.match((await call('choose', { lazy: false })).warnings.join(), warning)
  }
})

test('a step has no result if it loses a property of an array or a Date', async () => {
  for (const [value, members, loss] of /** @type {const} */ ([
    ['Object.assign([1], { ann: 2 })', '', /named property of an array at \.x\.ann/],
    ["'e4'.match(/e(4)/)", '', /^$/],
    ['new Date()', IDENTITY, /Date at \.x,/],
    ['new Date()', 'save: it => it, load: it => Object.assign(it, { x: new Date(it.x) })', /^$/],
  ])) {
    const rules = `replicate: 'state', choose(state) { state.x = ${value} }, ${members}`
    assert.match((await (await started(rules))('choose', { tentative: true })).lost ?? '', loss)
    if (loss.test('')) continue
    assert.match((await (await started(rules))('choose', { lazy: false })).warnings.join(), loss, 'the tools report it')
  }
})

test('a replicated state may keep the tell that load has got', async () => {
  const call = await started(`replicate: 'state', save: it => ({ ...it }), load: (it, tell) => ({ ...it, tell })`)
  await call('restore', { saved: {} })
  assert.equal((await call('choose', { tentative: true })).lost, undefined)
})

test('an end that names nobody does not overrule a forfeit, and one that is declared undecided does', async () => {
  const endAfterLeave = async (/** @type {string} */ end) =>
    (await (await started(`leave(state) { state.isOver = true }, end: ({ isOver }) => isOver && ${end}`))('leave')).end
  assert.equal(await endAfterLeave('{ winner: undefined }'), null)
  assert.equal((await endAfterLeave('{ undecided: true }')).undecided, true)
})

test('validate crashes only by what a typo or a limit causes, and the tools mark that', async () => {
  const check = async (/** @type {string} */ body, lazy = true) =>
    (await started(`validate(state, seat, word) { ${body} }`))('validate', { forms: [{ $form: { type: 'string' } }], lazy })
  for (const body of ["throw new Error('a secret')", "throw 'a secret'", 'JSON.parse(word)']) {
    assert.equal((await check(body)).refused, 'This choice is not allowed.')
  }
  for (const body of ['state.wrods.includes(word)', 'wrod', 'return this.validate(state)', 'return new Promise(() => {})']) {
    await assert.rejects(check(body, false), /validate\(\) crashed: /)
  }
})
