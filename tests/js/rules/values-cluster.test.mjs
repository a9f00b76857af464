// The order of keys and values above the usual size, on three nodes and across the loss of each battle's owner.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { PATIENT, startCluster, UNLIMITED, writePack } from '../server.mjs'
import { until, within } from '../wait.mjs'

/** Each word moves its first letter to the end of both objects. @param {string} replicate */
const rulesFor = replicate => `export default {
  replicate: '${replicate}', valueBytes: 65536, hasBots: false,
  start: () => ({ w: 0, s: 0, b: 0 }),
  choices: () => [{ $form: { type: 'string' } }],
  choose(state, seat, word) { delete state[word[0]]; state[word[0]] = word.length - 1 },
  view: state => ({ ...state, list: [state] }),
  save: state => state, load: saved => saved, end: () => null,
}`
const LONGEST = 's'.repeat(65_534)

const say = (client, word) => until('an accepted word', () => client.choose(word))
/** The client itself would not send these. */
const refusalOf = async (client, word) => (await within('a refusal', client.network.socket.emitWithAck('submitPlayerSelection', word))).details
const sees = (client, state) => {
  const seen = () => JSON.stringify({ ...client.status.view, sequenceId: undefined })
  return until(() => `${JSON.stringify(state)}, not ${seen()}`, () => seen() === JSON.stringify({ ...state, list: [state] }))
}

for (const replicate of ['choices', 'state']) {
  test(`views keep their order, and long values their bounds, with replicate: '${replicate}'`, async t => {
    const { nodes, stop } = await startCluster({ ...PATIENT, ...UNLIMITED, BOTS: '1', PLAY_PAGE: 'true', PACKS_DIR: writePack('order', rulesFor(replicate)) })
    t.after(() => (closeClients(), stop()))
    const urls = nodes.map(({ url }) => url)
    const [ann, bob, host] = [await Client.create(urls), await Client.create(urls), await Client.create(urls[1])]
    await host.createRoom()
    await assert.rejects(host.addBot(), { code: 'BOT_UNAVAILABLE' })
    assert.equal((await (await fetch(`${urls[0]}/play/api/game`)).json()).hasBots, false)

    for (const player of [ann, bob]) await player.join()
    await sees(bob, { w: 0, s: 0, b: 0 })
    await say(ann, 'w')
    await sees(bob, { s: 0, b: 0, w: 0 })
    await say(ann, LONGEST)
    assert.match(await refusalOf(ann, `${LONGEST}s`), /limit is 65536 bytes/)
    for (const node of nodes) await node.kill().then(() => node.start())
    await say(ann, 'b')
    await sees(await bob.reload(), { w: 0, s: 65_533, b: 0 })

    // 32 such values are a player's 2 MiB.
    for (let count = 2; count < 32; count++) await say(ann, LONGEST)
    assert.match(await refusalOf(ann, LONGEST), /limit of 2 MiB/)
    await say(ann, 'w')
  })
}
