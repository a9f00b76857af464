// Optional choices, and the clocks of rule sets.

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { serverv2, startServer } from '../server.mjs'
import { lettersPack, meet, Writer, writers } from './letters.mjs'

// The tests run at once, so each has a queue of its own.
const ruleSets = {
  waiting: '[clocks]\nturn = "10m"',
  forms: '[clocks]\nturn = "10m"',
  flood: '[clocks]\nturn = "10m"',
  bot: '[clocks]\nturn = "10m"',
  chooses: '[clocks]\nturn = "1s"',
  loses: '[clocks]\nturn = "1s"\ntimeout = "lose"',
  increment: '[clocks]\nturn = "none"\ntotal = "10m"\nincrement = "1h"',
  endless: '[clocks]\nturn = "none"\ntotal = "none"',
}

let server
before(async () => (server = await startServer({ PACKS_DIR: lettersPack({ ruleSets }), BOTS: '1', BOTS_AFTER: '3600' })))
after(() => (closeAll(), server?.stop()))

/** @param {string} ruleSetId */
async function battle(ruleSetId) {
  const pair = await writers(server, server)
  await meet(pair, ruleSetId)
  return pair
}

/** @param {Writer} player */
const clocks = player => player.ok('getAllPlayerTimerStates')

describe('with one server', { concurrency: true }, () => {
  test('an optional choice starts no clock, restarts none, and leaves the prompt open', async () => {
    const [ann, bob] = await battle('waiting')
    const { data, prompt, optional } = await bob.ask('getAvailableSelection')
    assert.deepEqual([data, prompt, optional.slice(0, 2)], [[], null, [{ draw: true }, { wave: true }]])
    const asked = await ann.ask('getAvailableSelection')
    const [before] = await clocks(ann)
    await bob.choose({ $optional: { wave: true } })
    await ann.choose({ wave: true })
    await ann.until('both notes', () => ann.view.notes.length === 2)
    const [hers, his] = await clocks(ann)
    assert.ok(hers.state === 'running' && hers.remainingTurnTime <= before.remainingTurnTime, JSON.stringify([before, hers]))
    assert.ok(his.state !== 'running' && his.remainingTotalTime === 1800, JSON.stringify(his))
    await ann.ok('submitPlayerSelection', 'one', { prompt: asked.prompt })
    await ann.choose({ $optional: { draw: true } })
    assert.deepEqual((await bob.hears('BATTLE_END')).data, { winner: null, reason: 'agreement' })
  })

  test('an optional form is checked like any other, and is no way to move out of turn', async () => {
    const [ann, bob] = await battle('forms')
    assert.deepEqual((await bob.ask('getAvailableSelection')).optional[2], { $form: { type: 'integer', minimum: 1, maximum: 9 } })
    const send = value => bob.ask('submitPlayerSelection', { $optional: value })
    assert.deepEqual(await send(7), { status: 'ERROR', code: 'CHOICE_REFUSED', details: 'Not seven.' })
    for (const value of [10, 'win']) assert.equal((await send(value)).code, 'CHOICE_REFUSED')
    assert.equal((await bob.ask('submitPlayerSelection', 'win')).details, 'INVALID_SELECTION')
    await bob.choose({ $optional: 3 })
    await ann.until('the note', () => ann.view.notes.length > 0)
    assert.deepEqual([ann.view.notes, ann.view.words], [[3], []])
  })

  test('optional choices have a rate limit that does not hold up a move', async () => {
    const [ann, bob] = await battle('flood')
    const acks = await Promise.all(Array.from({ length: 30 }, () => ann.ask('submitPlayerSelection', { wave: true })))
    assert.deepEqual(acks.slice(0, 5).map(ack => ack.status), Array(5).fill('SUCCESS'))
    assert.ok(acks.some(ack => ack.code === 'CHOICE_REFUSED' && /too fast/.test(ack.details)))
    await ann.choose('one')
    await bob.choose({ wave: true })
  })

  test('a bot takes no optional choice', async () => {
    const ann = await Writer.at(server)
    await ann.ok('createPrivateRoom', { config: { ruleSetId: 'bot' } })
    await ann.ok('addPrivateRoomBot', {})
    await ann.ok('startPrivateRoomBattle', {})
    await ann.ok('ready')
    for (let words = 0; words <= 4; words += 2) {
      await ann.until('her turn', () => ann.view?.words?.length === words)
      await ann.choose('word')
    }
    assert.deepEqual(ann.view.notes, [])
  })

  test('by default, a timeout takes a choice, and never an optional one', async () => {
    const [ann] = await battle('chooses')
    await ann.until('two timeouts', () => ann.view.words.length >= 2)
    assert.deepEqual([ann.view.words.slice(0, 2), ann.view.notes], [['pass', 'pass'], []])
  })

  test('with `timeout = "lose"`, the player whose turn runs out loses', async () => {
    const [ann, bob] = await battle('loses')
    assert.deepEqual((await ann.hears('BATTLE_END')).data, { winner: bob.id, reason: 'total_time_timeout' })
    assert.deepEqual(ann.view.words, [])
  })

  test('a move adds the increment, and an optional choice does not', async () => {
    const [ann, bob] = await battle('increment')
    await ann.choose('one')
    await bob.choose({ wave: true })
    const [hers, his] = (await clocks(bob)).map(clock => clock.remainingTotalTime)
    assert.ok(hers > 3600 && hers <= 4200 && his <= 600, `${hers} s and ${his} s`)
  })

  test('a rule set can have no clocks', async () => {
    const [ann, bob] = await battle('endless')
    const config = await ann.ok('getTimerConfig')
    assert.deepEqual([config.turnTimeLimit, config.totalTimeLimit], [undefined, undefined])
    await ann.choose('one')
    await bob.sees('one')
  })

  test('clocks that cannot work are rejected with advice', async () => {
    const faults = [
      ['[clocks]\nturn = "3d"\ntotal = "none"', /correspondence = true/],
      ['correspondence = true\n[clocks]\nturn = "15d"', /1209600 seconds/],
      ['[clocks]\ntotal = "none"\nincrement = 3', /needs a `total`/],
    ]
    for (const [wrong, advice] of faults) {
      await assert.rejects(serverv2('rules', 'test', lettersPack({ ruleSets: { wrong } })), ({ stdout, stderr }) => advice.test(stdout + stderr))
    }
  })
})

test('rules test makes a move although an optional choice has ended its only battle at once', async () => {
  assert.match((await serverv2('rules', 'test', lettersPack(), '--battles', '1', '--seed', '460873')).stdout, /No problems found/)
})
