// Players' text as a key: in choices, states, views and messages, for our client and for jsondiffpatch.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { Client, closeClients } from '../npm-client.mjs'
import { closeAll } from '../player.mjs'
import { PATIENT, startServer, UNLIMITED, writePack } from '../server.mjs'
import { until } from '../wait.mjs'
import { Writer } from './letters.mjs'

afterEach(() => (closeClients(), closeAll()))

const KEYS = ['__proto__', 'constructor', 'toJSON', 'hasOwnProperty', '_t', '_placeholder', '', '$serde_json::private::Number']
const RESERVED = '$serde_json::private::RawValue'

/** A word is counted twice, and is then forgotten. Blanks are dropped, so a key need not be in the choice. */
const rules = mode => `export default {
  replicate: '${mode}',
  start: () => ({ said: {} }),
  choices: (state, seat) => (seat === 0 ? [{ $form: { type: 'string', maxLength: 40 } }] : []),
  choose(state, seat, text, tell) {
    const [said, word] = [new Map(Object.entries(state.said)), text.replaceAll(' ', '')]
    const times = (said.get(word)?.times ?? 0) + 1
    times > 2 ? said.delete(word) : said.set(word, { times })
    state.said = Object.fromEntries(said)
    tell(1, 'SAID', { [text]: times })
  },
  end: () => null,
  view: state => state,
}`

for (const mode of ['choices', 'state']) {
  test(`any text but one is a key in a battle that replicates its ${mode}`, async t => {
    const server = await startServer({ ...PATIENT, ...UNLIMITED, PACKS_DIR: writePack('keys', rules(mode)) })
    t.after(server.stop)
    const speaker = await Client.create(server.url)
    await speaker.join(null)
    const listener = await Writer.at(server)
    await listener.ok('joinMatchmaking', { team: null })
    await listener.hears('matchSuccess')
    await listener.ok('ready')
    const say = async text => {
      await until('a question', () => speaker.status.choices.length)
      await speaker.choose(text)
    }
    const bothSee = async said => {
      const views = () => [speaker.status.view, listener.view].map(it => JSON.stringify(it?.said))
      await until(() => `other views than ${views()}`, () => views().every(it => it === JSON.stringify(said)))
    }
    for (const key of KEYS) {
      for (const said of [{ [key]: { times: 1 } }, { [key]: { times: 2 } }, {}]) {
        await say(key)
        await bothSee(said)
      }
    }
    const told = listener.heard('battleEvent').filter(it => it.type === 'SAID')
    assert.deepEqual([...new Set(told.flatMap(it => Object.keys(it.data)))], KEYS)

    for (const text of [RESERVED, ` ${RESERVED.replace('::', ':: ')}`]) await assert.rejects(say(text), { code: 'CHOICE_REFUSED' })
    await say('end')
    await bothSee({ end: { times: 1 } })
  })
}
