// The chat of a boardgame.io board goes on after the last move.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { connectionOf, tableOf } from '../../../web/boardgame-io/connection.js'
import { Seat } from '../../../web/boardgame-io/props.js'
import { Client, closeClients } from '../npm-client.mjs'
import { PATIENT, startServer } from '../server.mjs'
import { until } from '../wait.mjs'
import { built, pair, project } from './boardgame-io/projects.mjs'

const GAME = `export default { moves: { win: ({ events }) => events.endGame({ winner: '0' }) } }
  export const options = { chat: true }`

/** Returns the props that this client's board has now. @param {Client} client */
const propsOf = client => new Seat([], () => connectionOf(client, () => {}), undefined, () => {}).propsOf(tableOf(client.status))

test('the players of a battle chat after its end, and nobody else', async t => {
  const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: await built(project(GAME)) })
  t.after(() => (closeClients(), stop()))
  const [ann, bob] = await pair(url)
  await until('the offers', () => ann.status.choices.length > 0 && bob.status.optional.length > 0)
  propsOf(bob).sendChatMessage('hello')
  await until('the first message', () => propsOf(ann).chatMessages.length > 0 && ann.status.choices.length > 0)
  await ann.choose({ action: 'moves.win', args: '[]' })
  await until('the end', () => ann.status.result && bob.status.result)

  const payload = { roomId: ann.status.battle.id, text: 'boo' }
  const send = (/** @type {Client} */ { network }) => network.socket.emitWithAck('sendPostBattleChat', payload)
  assert.equal((await send(await Client.create(url))).code, 'ROOM_NOT_FOUND')
  await assert.rejects(ann.sendPostBattleChat('x'.repeat(1_025)), { code: 'CHAT_FAILED' })
  propsOf(ann).sendChatMessage({ text: 'good game' })
  for (const player of [ann, bob]) {
    await until('the second message', () => propsOf(player).chatMessages.length > 1)
    assert.deepEqual(propsOf(player).chatMessages, [{ id: '1', sender: '1', payload: 'hello' }, { id: '2', sender: '0', payload: { text: 'good game' } }])
  }
  const acks = await Promise.all(Array.from({ length: 12 }, () => send(ann)))
  assert.equal(acks.at(-1).details, 'RATE_LIMIT_EXCEEDED')
  await assert.rejects(Promise.all(Array.from({ length: 20 }, () => ann.sendPostBattleChat('gg'))), { details: 'RATE_LIMIT_EXCEEDED' })
})
