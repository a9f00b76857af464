// Forms in the rules' host, run in Node: schemas, generated values and timeouts.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Runtime } from '../../../rules/node.mjs'

/** Starts a battle in which seat 0 is offered these entries once. @param {unknown[]} entries @param {string} members */
async function offering(entries, members = '') {
  const battle = await new Runtime(`var rules = {
    start: () => ({}),
    choices: (state, seat) => (seat === 0 ? ${JSON.stringify(entries)} : []),
    choose(state, seat, choice) { state.chosen = choice },
    end: state => 'chosen' in state && { winner: 0 },
    ${members}
  }`).start([{}, {}])
  const query = { seat: 0, forms: battle.choices[0].filter(entry => entry.$form), battle: battle.id, seed: battle.seed, now: 0 }
  return {
    battle,
    check: choice => battle.runtime.call({ ...query, op: 'validate', choice }),
    sample: async draw => (await battle.runtime.call({ ...query, op: 'sample', draw, check: true })).samples,
  }
}

const POINT = { type: 'object', properties: { x: { type: 'integer', minimum: 1, maximum: 8 }, y: { enum: ['a', 'b'] } } }
/** Each schema, with values that it allows and values that it refuses. */
const CASES = [
  [{ type: 'integer', minimum: -5, maximum: 100_000, multipleOf: 5 }, [-5, 0, 100_000], [-10, 3, 5.5, '5', null, 100_005]],
  [{ type: 'integer' }, [-7], [2 ** 53, true]],
  [{ type: 'number', minimum: 0.25, maximum: 0.5 }, [0.25, 0.5], [0.2, 1, [0.3]]],
  [{ type: 'boolean' }, [false], [0]],
  [{ type: 'string', minLength: 2, maxLength: 3 }, ['😀😀😀', '字字', 'a\n'], ['😀', 'abcd', 'a\u001b', 12]],
  [{ enum: [{ a: 1, b: 2 }, null] }, [{ b: 2, a: 1 }, null], [{ a: 1 }, 'null']],
  [{ type: 'array', items: { enum: [1, 2, 3] }, minItems: 3, uniqueItems: true }, [[3, 1, 2]], [[1, 2], [1, 1, 2], [1, 2, 4]]],
  [{ type: 'array', items: POINT, minItems: 2, maxItems: 4, uniqueItems: true }, [], [[{ x: 1, y: 'a' }, { y: 'a', x: 1 }]]],
  [POINT, [{ x: 1, y: 'a' }], [{ x: 1 }, { x: 1, y: 'a', constructor: 1 }, JSON.parse('{"x":1,"y":"a","__proto__":{}}'), []]],
  [{ ...POINT, required: [] }, [{}], [{ x: 0 }]],
]

test('a schema is enforced before validate, and values can be generated for it', async () => {
  for (const [$form, valid, invalid] of CASES) {
    const { check, sample } = await offering([{ $form }], "validate() { console.log('called') }")
    const samples = await sample(1)
    assert.ok(samples.length > 1, JSON.stringify($form))
    for (const value of [...valid, ...samples.slice(0, 5)]) assert.equal((await check(value)).refused, null, JSON.stringify(value))
    for (const value of [...invalid, { $form }]) {
      const { refused, log } = await check(value)
      assert.match(refused, / must /, JSON.stringify(value))
      assert.deepEqual(log, [])
    }
  }
})

test('with several forms, the refusal is that of the form that the player meant', async () => {
  const form = (type, value) => ({ $form: { type: 'object', properties: { value, type: { const: type } } } })
  const { check } = await offering([form('bid', { type: 'integer', maximum: 9 }), form('ask', { type: 'integer', title: 'Price', maximum: 5 })])
  assert.equal((await check({ value: 10, type: 'ask' })).refused, 'Price must be at most 5.')
  assert.equal((await check({ value: 9, type: 'bid' })).refused, null)
  const mixed = await offering([{ $form: { enum: [null, 'a'] } }, { $form: { type: 'array', items: { type: 'boolean' } } }])
  assert.equal((await mixed.check([1])).refused, 'The choice: item 1 must be true or false.')
})

test('a form that the server cannot enforce fails the battle', async () => {
  for (const [entry, error] of [
    [{ $form: { type: 'string', pattern: 'a' } }, /pattern is not supported/],
    [{ $form: { type: 'string', maxLength: '3' } }, /maxLength must be a whole number/],
    [{ $form: { type: 'integer', minimum: 1, maximum: 0 } }, /allows no value/],
    [{ $form: { type: 'array' } }, /items must be an object/],
    [{ $form: { type: 'integer', default: 'a' } }, /its own default/],
    [{ $form: { type: 'boolean' }, title: 'a' }, /beside/],
  ]) {
    await assert.rejects(offering([entry]), { message: error })
  }
})

test('an unclear result of validate refuses the value without showing the result', async () => {
  const form = [{ $form: { type: 'integer' } }]
  const unclear = await (await offering(form, "validate: () => ({ secret: 'x' })")).check(1)
  assert.deepEqual([unclear.refused, unclear.warnings.length], ['The rules cannot check this choice. Try another one.', 1])
  assert.equal((await (await offering(form, "validate: async () => '😀'.repeat(999)")).check(1)).refused, '😀'.repeat(300))
  const changing = await (await offering(form, 'validate(state) { state.tries = 1 }')).check(1)
  assert.match(changing.warnings[0], /changes the state/)
  assert.deepEqual([changing.changed, unclear.changed], [true, false])
})

test('generated values fit in a choice, and large forms get fewer of them', async () => {
  const die = { type: 'integer', minimum: 1, maximum: 6 }
  for (const $form of [
    { type: 'array', items: die, uniqueItems: true },
    { type: 'array', items: { type: 'array', items: POINT } },
    { type: 'array', items: { enum: ['字'.repeat(99), '😀é'.repeat(30)] } },
    { type: 'string', minLength: 900 },
  ]) {
    const sizes = (await (await offering([{ $form }])).sample(1)).map(value => Buffer.byteLength(JSON.stringify(value)))
    assert.ok(sizes.length > 0 && Math.max(...sizes) <= 1024, JSON.stringify($form))
    assert.ok(sizes.reduce((sum, size) => sum + size) < 32_768)
  }
})

test('the checks of a step include what forms and refusals tell a player', async () => {
  const $form = { type: 'object', title: 'Move', properties: { bid: { type: 'integer', maximum: 9 }, card: { enum: ['ace'] } } }
  const { battle } = await offering([{ $form }], "hidden: () => ['ace'], validate: () => 'No.', timeout() {}")
  const { forms, refusals } = (await battle.call('timeout', { seat: 0, check: true })).broken
  assert.deepEqual(forms, [['Move', 9], []])
  assert.deepEqual([refusals[0][0][1], refusals[1]], ['No.', []])
})

test('a timeout plays the first entry that has a valid value, and otherwise loses', async () => {
  const bid = { type: 'integer', minimum: 3, maximum: 9 }
  const timedOut = async (entries, members) => {
    const { views, end } = await (await offering(entries, members)).battle.call('timeout', { seat: 0 })
    return views[0].chosen ?? end
  }
  assert.equal(await timedOut([{ $form: bid }, 'pass']), 3)
  assert.equal(await timedOut([{ $form: { ...bid, default: 5 } }]), 5)
  assert.equal(await timedOut([{ $form: bid }], 'validate: async (state, seat, value) => value === 9'), 9)
  assert.equal(await timedOut([{ $form: bid }, 'pass'], 'validate: () => false'), 'pass')
  assert.deepEqual(await timedOut([{ $form: bid }], 'validate: () => false'), { winner: 1, reason: 'timeout' })
})
