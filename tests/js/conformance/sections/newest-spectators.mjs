// 3.12, 5.5: who watches a battle. He sees of each side only what its opponent may see, so he can help nobody.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel } from '../support/battle.mjs'
import { Page } from '../support/page.mjs'
import { NOBODY } from '../support/players.mjs'
import { gathered } from '../support/rooms.mjs'
import { keepsSecrets } from '../support/secrets.mjs'
import { plain } from '../support/teams.mjs'

const isFirst = ({ type, data }) => type === 'BATTLE_START' && data.players !== undefined

/** Watches a battle from its first decision on. */
async function watched(options) {
  const fight = await duel({ a: { kind: Page, team: 1 }, b: { kind: Page, team: 0 }, ...options })
  const cy = await Page.create()
  assert.deepEqual(await cy.ok('joinSpectateBattle', { battleRoomId: fight.room }), { status: 'SPECTATING' })
  await cy.connection.push('battleEvent', isFirst)
  const close = () => (cy.close(), fight.close())
  return { ...fight, cy, close }
}

const order = async player => (await player.ok('getState')).players.find(({ id }) => id === player.id).team

export function tests() {
  test('5.5 a spectator of a public battle learns nothing that a player may not (row 38)', async () => {
    const { a, b, cy, room, close } = await watched()
    const orders = [await order(a), await order(b)]
    const [end] = await Promise.all([a.play(), b.play()])
    assert.deepEqual((await cy.type('BATTLE_END')).data, end.data)
    keepsSecrets(cy, a, orders[0])
    keepsSecrets(cy, b, orders[1])
    assert.equal(cy.state.status, 'Ended')
    assert.deepEqual((await cy.connection.push('roomClosed')).arg, { roomId: room })
    assert.equal(cy.connection.count('timerSnapshot'), 0)
    close()
  })

  test('3.12 a spectator of a public battle has no part in it, and may leave (row 38)', async () => {
    const { a, b, asked, cy, close } = await watched()
    assert.deepEqual(await cy.available(), [])
    const [choice] = await a.available()
    for (const { type, ...more } of [choice, a.surrender]) {
      const answer = await cy.ask('submitPlayerSelection', { type, ...more, player: cy.id })
      assert.deepEqual([answer.code, answer.details], ['BATTLE_ACTION_ERROR', 'INVALID_SELECTION'])
    }
    const animation = { source: NOBODY, expectedDuration: 20_000, ownerId: cy.id }
    assert.equal(await cy.ok('startAnimation', animation), 'disabled')
    const left = { status: 'LEFT_SPECTATE' }
    assert.deepEqual(await cy.ask('leaveSpectateBattle', {}), { ...left, data: left })
    await Promise.all([a.choose(), b.choose()])
    await Promise.all([a.type('TURN_START', asked), b.type('TURN_START', asked)])
    await cy.ok('getServerState')
    assert.equal(
      cy.connection.count('battleEvent', ({ type }) => type === 'TURN_START'),
      0,
    )
    close()
  })

  test('3.12 there is nothing to watch in a battle that is none: JOIN_FAILED', async () => {
    const cy = await Page.create()
    await cy.fails('joinSpectateBattle', [{ battleRoomId: NOBODY }], 'JOIN_FAILED', '加入观战失败')
    cy.close()
  })

  test('5.5 a spectator of a private room learns nothing that a player may not (row 38)', async () => {
    const { ann, bob, watchers, close } = await gathered({ watching: 2 })
    await ann.starts()
    await Promise.all([ann, bob, ...watchers].map(page => page.follows()))
    const orders = [await order(ann), await order(bob)]
    await Promise.all([ann.play(), bob.play()])
    for (const watcher of watchers) {
      await watcher.connection.push('battleEvent', isFirst)
      const end = await watcher.type('BATTLE_END')
      assert.equal(end.sequenceId, watcher.sequence)
      keepsSecrets(watcher, ann, orders[0])
      keepsSecrets(watcher, bob, orders[1])
    }
    close()
  })

  test('3.12 spectators of a private room see the end before they are told of it (row 35)', async () => {
    const { ann, bob, watchers, close } = await gathered({
      watching: 4,
      host: { team: plain('quick', 1_000) },
      guest: { team: plain('slow', 1) },
    })
    await ann.starts()
    await Promise.all([ann, bob, ...watchers].map(page => page.follows()))
    await Promise.all([ann.play(), bob.play()])
    for (const { connection } of watchers) {
      const place = type => connection.seen(type, ({ arg }) => arg?.type === type)
      assert.ok((await place('BATTLE_END')) < (await place('battleFinished')))
    }
    close()
  })
}
