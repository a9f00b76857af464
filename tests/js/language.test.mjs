// Texts are Chinese unless a client asks for English, and every Chinese text has an English one.

import assert from 'node:assert/strict'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { io } from 'socket.io-client'

import { BattleClient, createGuest, rename, ruleSets } from '../../web/client/client.js'
import { startServer } from './server.mjs'
import { teamOf } from './teams.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const TABLE = 'crates/base/src/language/english.txt'
const CHINESE = /\p{Script=Han}/u
/** Files whose Chinese texts are not in the table. */
const EXEMPT = [
  // It has the code that translates.
  'crates/base/src/language.rs',
  // It builds the same explanation in both languages, and has its own test.
  'crates/service/src/explanation.rs',
  // The name of an erased player is stored in battle reports, like any other name.
  'machine/src/reports/rows.rs',
]

let server
before(async () => (server = await startServer()))
after(() => server?.stop())

/** Returns the Chinese texts in the server's sources, with `{}` for each value. */
async function chineseTexts() {
  const texts = new Set()
  const crates = (await readdir(join(root, 'crates'))).map(name => `crates/${name}/src`)
  for (const directory of [...crates, 'raft/src', 'machine/src', 'src']) {
    for (const name of await readdir(join(root, directory), { recursive: true })) {
      const path = `${directory}/${name}`
      if (!/\.(rs|toml|html|txt|js)$/.test(path) || /\/tests(\/|\.rs$)/.test(path) || [TABLE, ...EXEMPT].includes(path)) continue
      const [source] = (await readFile(join(root, path), 'utf8')).split(/^#\[cfg\(test\)\]\nmod \w+ \{/m)
      for (const line of source.split('\n').filter(line => CHINESE.test(line) && !/^\s*\/\//.test(line))) {
        const literals = [...line.matchAll(/"((?:[^"\\]|\\.)*)"/g)].map(([, text]) => text).filter(text => CHINESE.test(text))
        for (const text of literals.length > 0 ? literals : [line]) texts.add(text.replaceAll(/\{\w*\}/g, '{}'))
      }
    }
  }
  return texts
}

test('every Chinese text has an English one, and no translation is unused', async () => {
  const lines = (await readFile(join(root, TABLE), 'utf8')).split('\n').filter(line => line && !line.startsWith('#'))
  const pairs = lines.map(line => line.split(' = '))
  for (const [chinese, english, ...more] of pairs) {
    assert.match(english, /^[ -~]+$/, chinese)
    assert.deepEqual([english.split('{}').length, more], [chinese.split('{}').length, []], chinese)
  }
  assert.deepEqual(pairs.map(([chinese]) => chinese).sort(), [...(await chineseTexts())].sort(), `edit ${TABLE}`)
})

/** Sends a request as an English browser would, and returns the text of the response. */
async function send(method, path, body) {
  const headers = { 'accept-language': 'en-GB,en;q=0.9', 'content-type': 'application/json' }
  return await (await fetch(`${server.url}/api/v1/${path}`, { method, headers, body })).text()
}

test('REST responses are in English only with the lang parameter', async () => {
  const requests = [
    ['POST', 'auth/create-guest', '{}'],
    ['POST', 'auth/create-guest', '{'],
    ['POST', 'auth/refresh', '{"refreshToken":"none"}'],
    ['GET', 'auth/verify'],
    ['POST', 'email/verify-code', '{"email":"nobody"}'],
    ['GET', 'rulesets'],
  ]
  for (const [method, path, body] of requests) {
    assert.match(await send(method, path, body), CHINESE, path)
    assert.doesNotMatch(await send(method, `${path}?lang=en`, body), CHINESE, path)
  }
})

test('a socket that does not ask gets Chinese', async t => {
  const { playerId, token } = await createGuest(server.url)
  const extraHeaders = { 'accept-language': 'en' }
  const socket = io(server.url, { query: { playerId }, auth: { token }, extraHeaders, transports: ['websocket'], forceNew: true })
  t.after(() => socket.close())
  assert.equal((await socket.emitWithAck('joinPrivateRoom', { roomCode: 'A2B3C4' })).details, '房间不存在')
})

for (const [language, guest, ruleSet, unknownRoom, longName, evs] of [
  ['en-GB', /^Guest-\w+$/, 'Casual', /^There is no such room/, /^The name must be/, /^Invalid player data: EVs must/],
  ['zh-TW', /^游客-\w+$/, '休闲规则集', /^房间不存在$/, /^名称长度/, /^Invalid player data: 学习力/],
]) {
  test(`the client gets texts in its language: ${language}`, async t => {
    const { playerId, name, token } = await createGuest(server.url, undefined, { language })
    assert.match(name, guest)
    assert.equal((await ruleSets(server.url, { language }))[0].name, ruleSet)
    await assert.rejects(rename(server.url, { playerId, name: 'n'.repeat(31) }, { language }), { details: longName })
    const client = new BattleClient(io, { url: server.url, playerId, token, language })
    t.after(() => client.close())
    await client.connect()
    await assert.rejects(client.joinRoom('A2B3C4'), { code: 'ROOM_NOT_FOUND', details: unknownRoom })
    const pet = { ...teamOf(0, playerId).team[0], evs: { hp: 200, atk: 200, def: 200, spa: 0, spd: 0, spe: 0 } }
    await assert.rejects(client.join({ name: 'Ann', team: [pet] }), { details: evs })
  })
}
