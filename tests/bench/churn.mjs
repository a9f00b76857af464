// Measures a node's data directory while records are created and expire, over twenty retention periods. Linux only.
//
//   SERVERV2_BIN=target/release/serverv2 node tests/bench/churn.mjs [seconds per period] [battles per period] [MiB per pack]
//
// Each battle leaves a report, a rating history, webhooks, a verification code, and guests with logins and a revocation.
// Each period also has bans, new versions of the pack, and correspondence battles and invitations. Those two expire after
// weeks, so they are removed in their other ways: by the limit of ended battles per player, and by cancelling.
// The run fails if the directory exceeds its bound, or keeps an expired report.
// The last column is everything that the node has written, including the backups by which the state is measured.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { remove, temporary } from '../js/programs.mjs'
import { invite, lettersPack, meet, rest, STEADY, Writer, writers } from '../js/rules/letters.mjs'
import { devNode, repeat, UNLIMITED, writeFiles } from '../js/server.mjs'

const [SECONDS = 30, BATTLES = 300, PACK_MIB = 2] = process.argv.slice(2).map(Number)
const [PERIODS, PACKS_PER_PERIOD, BANS_PER_PERIOD, GAMES_PER_PERIOD, MOVES, AT_ONCE, MIB] = [20, 4, 2, 50, 6, 8, 1024 * 1024]
/** Time within which the last report has to leave the files: its retention, the interval of scrubs, and some slack. */
const DRAIN_MS = 1000 * (2 * SECONDS + Math.max(SECONDS, 60) + 60)
/** Part of every move, and so of every report. */
const MARKER = 'in-a-report'
const LOGIN_SECRET = randomBytes(32).toString('hex')

/** Returns the paths of all files in a directory. @param {string} dir */
const files = dir => readdirSync(dir, { recursive: true, withFileTypes: true }).filter(it => it.isFile()).map(it => join(it.parentPath, it.name))

/** Returns the disk space of a directory's files. A merge may remove one meanwhile. @param {string} dir */
const mib = dir => files(dir).reduce((sum, path) => sum + 512 * (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0), 0) / MIB

/** @param {string} path */
function hasMarker(path) {
  try {
    return readFileSync(path).includes(MARKER)
  } catch (error) {
    if (error.code === 'ENOENT') return false
    throw error
  }
}

/** Writes a version of the pack, with a new picture. @param {number} version @param {string} [dir] */
function writeVersion(version, dir) {
  const manifest = JSON.stringify({ id: 'letters', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets: 'art' })
  const look = { 'pack.json': manifest, 'look.js': 'export default () => "letters"', 'art/board.png': randomBytes(PACK_MIB * MIB) }
  return writeFiles(look, lettersPack({ version, dir }))
}

const receiver = createServer((request, response) => request.resume().on('end', () => response.end())).listen(0, '127.0.0.1')
await once(receiver, 'listening')
const [pack, scratch, lifetime] = [writeVersion(0), temporary(), `${SECONDS}s`]
const node = await devNode({
  ...STEADY,
  ...UNLIMITED,
  PACKS_DIR: pack,
  EXTERNAL_LOGIN_SECRET: LOGIN_SECRET,
  RATE_LIMIT_AUTH: '0',
  EMAIL_CODES_PER_IP: '0',
  PLAYER_EVENTS_PER_SECOND: '0',
  DEFER_BATTLE_REPORTS: 'false',
  BATTLE_REPORT_RETENTION: lifetime,
  GUEST_EXPIRES_IN: lifetime,
  JWT_EXPIRES_IN: lifetime,
  REFRESH_TOKEN_EXPIRES_IN: lifetime,
  WEBHOOK_URL: `http://127.0.0.1:${receiver.address().port}/`,
  WEBHOOK_SECRET: `whsec_${randomBytes(32).toString('base64')}`,
}).start()

/** Pairs join the queue one after the other, so that they stay together. */
let matching = Promise.resolve()

/** Plays a battle between two new guests, of whom one then logs out. */
async function play() {
  const pair = await writers(node, node)
  await (matching = matching.then(() => meet(pair)))
  const words = Array.from({ length: MOVES }, () => `${MARKER}-${randomBytes(12).toString('hex')}`)
  for (const [at, word] of words.entries()) {
    await pair[at % 2].choose(word)
    await pair[1 - (at % 2)].sees(...words.slice(0, at + 1))
  }
  await pair[MOVES % 2].choose('win')
  const code = await rest(node, '/email/send-verification-code', { token: pair[1].token, json: { email: `${randomBytes(8).toString('hex')}@example.com`, playerId: pair[1].id, purpose: 'bind' } })
  assert.equal(code.status, 200)
  await rest(node, '/auth/logout', { token: pair[0].token, json: {} })
  for (const player of pair) player.close()
}

/** Logs in one of two players who stay for the whole run. @param {string} externalId */
const regular = async externalId => Writer.at(node, (await rest(node, '/external-login', { token: LOGIN_SECRET, json: { externalId } })).data)

/** Plays a correspondence battle, and cancels an invitation. */
async function correspond() {
  const [host, friend] = await Promise.all(['ann', 'bob'].map(regular))
  const roomId = await invite(host, friend)
  await host.write(roomId, randomBytes(16).toString('hex'))
  await friend.write(roomId, 'win')
  const { ticketId } = await host.ok('requestCorrespondence', { ruleSetId: 'days', invite: true })
  await host.ok('cancelCorrespondence', { ticketId })
  for (const player of [host, friend]) player.close()
}

/** Deploys the versions of one period, and bans some networks. @param {number} period */
async function operate(period) {
  for (let at = 0; at < PACKS_PER_PERIOD; at++) {
    writeVersion(period * PACKS_PER_PERIOD + at, pack)
    await node.cli('cluster', 'activate-pack', 'letters')
  }
  for (let at = 0; at < BANS_PER_PERIOD; at++) await node.cli('ban', 'network', `192.0.2.${period * BANS_PER_PERIOD + at}`, '--for', lifetime)
}

let peak = 0
const sampler = setInterval(() => (peak = Math.max(peak, mib(node.dir))), 100)

/** Prints a row, and checks the bound. A backup holds the state and nothing else. @param {string | number} label */
async function measure(label) {
  const backup = join(scratch, 'backup')
  await node.cli('backup', '--to', backup)
  const [state, log, records, all] = [statSync(backup).size / MIB, ...['wal', 'records', ''].map(part => mib(join(node.dir, part)))]
  rmSync(backup)
  const [bound, written] = [3 * state + 64, Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${node.pid}/io`, 'utf8'))[1]) / MIB]
  console.log(`| ${label} | ${[state, log, records, all, Math.max(peak, all), bound, written].map(it => it.toFixed(0)).join(' | ')} |`)
  assert.ok(all <= bound, 'the data directory exceeds its bound')
  peak = 0
}

try {
  console.log('| Period | State, MiB | Raft log | Records | Directory | Its peak | Bound | Written so far |')
  console.log('|---|---|---|---|---|---|---|---|')
  for (let period = 1; period <= PERIODS; period++) {
    await Promise.all([repeat(BATTLES, AT_ONCE, play), operate(period).then(() => repeat(GAMES_PER_PERIOD, 1, correspond)), sleep(1000 * SECONDS)])
    await measure(period)
    if (period === 1) assert.ok(files(node.dir).some(hasMarker), 'the reports are on disk')
  }
  const idleSince = Date.now()
  for (let found; (found = files(node.dir).find(hasMarker)); await sleep(1000)) {
    assert.ok(Date.now() - idleSince < DRAIN_MS, `${found} still has an expired report`)
  }
  const seconds = ((Date.now() - idleSince) / 1000).toFixed(0)
  await measure('idle')
  console.log(`\nNo file had a report ${seconds} s after the last period.`)
} finally {
  clearInterval(sampler)
  receiver.close()
  await node.kill()
  for (const dir of [node.dir, pack, scratch]) remove(dir)
}
