// 3.5 and 3.9: answers on which the newest pages depend. They leave the battle when they are told that there is none, and
// they ask and announce things long after the end, since they still play it.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel, withDuel, withPlayers } from '../support/battle.mjs'
import { quickNodes, without } from '../support/environment.mjs'
import { Page } from '../support/page.mjs'
import { NOBODY } from '../support/players.mjs'
import { until } from '../support/socket.mjs'
import { plain } from '../support/teams.mjs'

const pages = { a: { kind: Page }, b: { kind: Page } }
/** One blow ends it. */
const short = {
  a: { kind: Page, team: plain('quick', 1_000) },
  b: { kind: Page, team: plain('slow', 1) },
}
const GONE = ['GET_STATE_ERROR', 'BATTLE_NOT_FOUND']

/** What a page does that has not played the end yet. */
async function lags(page, choice) {
  const animation = { source: choice.skill ?? NOBODY, expectedDuration: 20_000, ownerId: page.id }
  assert.equal(await page.ok('startAnimation', animation), 'disabled')
  assert.deepEqual(await page.available(), [])
  for (const late of [choice, page.surrender])
    await page.fails('submitPlayerSelection', [late], 'BATTLE_ACTION_ERROR', 'INVALID_SELECTION')
}

/** Waits until a battle can't be asked for any more. */
function removed(page) {
  return until('the removal of the battle', async () => {
    const answer = await page.ask('getState')
    if (answer.status === 'ERROR') return [answer.code, answer.details]
    assert.equal(answer.data.status, 'Ended')
  })
}

export function tests() {
  test('3.5.9 after the end nothing that a page still does is refused so that it leaves (row 28)', async () => {
    const { a, b, close } = await duel(short)
    const choices = await Promise.all([a, b].map(async page => (await page.available())[0]))
    await Promise.all([a.play(), b.play()])
    for (const [at, page] of [a, b].entries()) await lags(page, choices[at])
    assert.deepEqual(await removed(a), GONE)
    for (const [at, page] of [a, b].entries()) await lags(page, choices[at])
    close()
  })

  test('3.5.9 nor after an end by leaving (row 28)', { skip: without.quick }, async () => {
    const { a, b, close } = await duel({ among: quickNodes, ...pages })
    const [choice] = await b.available()
    a.close()
    await b.connection.push('roomClosed')
    await lags(b, choice)
    close()
  })

  test(
    '3.5 a page that was never in a battle is answered like one whose battle is over (row 28)',
    withPlayers(1, page => lags(page, { type: 'use-skill', player: page.id, skill: NOBODY, target: 'opponent' }), {
      kind: Page,
    }),
  )

  test(
    '3.5.9 startAnimation takes what the page sends: a pet, or the data id of a skill, with the viewer as owner',
    withDuel(async ({ a, b }) => {
      const { players } = await a.ok('getState')
      const [own, other] = players
      for (const source of [own.activePet, other.activePet, own.team[0].skills[0].baseId])
        await a.animate(source, 2_000)
      const [skill] = players[0].team[0].skills
      const id = await b.ok('startAnimation', { source: skill.baseId, expectedDuration: 20_000, ownerId: b.id })
      assert.notEqual(id, 'disabled')
      await b.connection.tell('endAnimation', { animationId: id })
    }, pages),
  )

  test(
    '3.5.4 ready in a running battle is READY, as often as the page is loaded',
    withDuel(async ({ a }) => {
      for (let times = 0; times < 3; times += 1) assert.deepEqual(await a.ok('ready'), { status: 'READY' })
      assert.equal(
        a.connection.count('battleEvent', ({ type }) => type === 'BATTLE_START'),
        1,
      )
    }, pages),
  )

  test('3.9 the profile that the page sends along with a team reaches nobody', async () => {
    const email = `${NOBODY}@conformance.example`
    const profiled = owner => ({ ...plain('quick', 1_000)(owner), email, metadata: { email } })
    const { a, b, close } = await duel({ a: { kind: Page, team: profiled }, b: short.b })
    await Promise.all([a.play(), b.play()])
    for (const { connection } of [a, b]) {
      assert.ok(!JSON.stringify(connection.events.map(({ args }) => args)).includes(email))
    }
    close()
  })
}
