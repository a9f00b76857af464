// A round-robin league. It can be killed and started again at any time.

import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'

import { Webhook } from 'standardwebhooks'

const { SERVERV2_URLS = 'http://127.0.0.1:8102', HOST = '127.0.0.1', PORT = '3000', BACKEND_SECRET, WEBHOOK_SECRET } = process.env
const [league, ruleSetId, ...users] = process.argv.slice(2)
if (users.length < 2 || !BACKEND_SECRET || !WEBHOOK_SECRET) {
  console.error('usage: BACKEND_SECRET=… WEBHOOK_SECRET=… node league.mjs NAME RULE_SET EXTERNAL_ID EXTERNAL_ID…')
  process.exit(2)
}

/** The circle method: the last place is fixed, and the others rotate. With an odd number, one player sits out. */
const places = users.length % 2 === 0 ? users : [...users, undefined]
const last = places.length - 1
const rounds = Array.from({ length: last }, (_, round) =>
  Array.from({ length: places.length / 2 }, (_, table) => {
    const pair = [places[(round + table) % last], places[table === 0 ? last : (round + last - table) % last]]
    return { reference: `${league}/${round + 1}/${table + 1}`, pair: (table || round) % 2 === 0 ? pair : pair.reverse() }
  }).filter(({ pair }) => !pair.includes(undefined)),
)

/** @typedef {{ reference: string, pair: unknown[] }} Pairing */
/** @type {Record<string, number>} */
const POINTS = { won: 1, drew: 0.5, lost: 0 }

const file = `${league}.json`
/**
 * The position in the server's list of results, and by its reference each battle's id and its players' points.
 * @type {{ cursor: string, rooms: Record<string, string>, results: Record<string, Record<string, number>> }}
 */
const state = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : { cursor: '', rooms: {}, results: {} }

function save() {
  writeFileSync(`${file}.new`, JSON.stringify(state, null, 2), { flush: true })
  renameSync(`${file}.new`, file)
}

/** Asks the nodes in turn until one answers. @param {string} path @param {object} [body] @returns {Promise<any>} */
async function ask(path, body) {
  const urls = SERVERV2_URLS.split(',')
  for (let attempt = 0; ; attempt += 1) {
    const answer = await fetch(`${urls[attempt % urls.length]}/api/v1/backend${path}`, {
      method: body ? 'POST' : 'GET',
      headers: { authorization: `Bearer ${BACKEND_SECRET}`, 'content-type': 'application/json' },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(10_000),
    })
      .then(response => (response.status < 500 && response.status !== 429 ? response.json() : undefined))
      .catch(() => undefined)
    if (answer) return answer
    await setTimeout(1_000)
  }
}

/** Points go by seat, because an erased player has no id. @param {Pairing} pairing @param {(seat: number) => number} points */
function score({ reference, pair }, points) {
  state.results[reference] = Object.fromEntries(pair.map((user, seat) => [user, points(seat)]))
}

/** Reads the new results. The first of a pairing counts, even if a restore without a database ends its battle again. */
async function catchUp() {
  for (;;) {
    const { data, message } = await ask(`/results?onlyFinal=true&after=${state.cursor}`)
    if (!data) throw new Error(message)
    if (data.hasGap && state.cursor) console.error('some results have expired unread, so their battles may be played again')
    if (data.battles.length === 0) return
    for (const { reference, result } of data.battles) {
      const pairing = rounds.flat().find(it => it.reference === reference)
      const stayed = (/** @type {number} */ seat) => result.seats[seat]?.status === 'played'
      if (!pairing || state.results[reference]) continue
      if (result.isAborted) score(pairing, seat => Number(stayed(seat) && !stayed(1 - seat)))
      else score(pairing, seat => POINTS[result.places[seat]?.result ?? 'drew'])
    }
    state.cursor = data.next
    save()
  }
}

/** Starts a battle. With its key, a repetition starts it again only if a restore has lost it. @param {Pairing} pairing */
async function start(pairing) {
  const { reference, pair } = pairing
  const players = pair.map(externalId => ({ externalId }))
  const { data, code, message } = await ask('/battles', { players, ruleSetId, reference, idempotencyKey: reference })
  if (data?.isNew) console.log(`${reference}: ${pair.join(' against ')}`)
  if (data) {
    state.rooms[reference] = data.roomId
    return save()
  }
  if (['PLAYER_BUSY', 'GAMES_FULL'].includes(code)) return
  if (!['PLAYER_BANNED', 'PLAYER_NOT_FOUND'].includes(code)) throw new Error(`${reference}: ${message}`)
  // A battle that has started has its own result, even if a player has been erased since.
  if (state.rooms[reference] && (await ask(`/battles/${state.rooms[reference]}`)).data) return
  const absent = message.includes('players[0]') ? 0 : 1
  console.log(`${reference}: ${pair[absent]} cannot play (${code})`)
  score(pairing, seat => Number(seat !== absent))
  save()
  wake()
}

// A webhook only says that it is worth looking now.
let wake = () => {}
const webhook = new Webhook(WEBHOOK_SECRET)
const server = createServer(async (request, response) => {
  try {
    const { type } = /** @type {any} */ (webhook.verify(await text(request), /** @type {any} */ (request.headers)))
    if (['battle.ended', 'cluster.restored'].includes(type)) wake()
    response.writeHead(204, { connection: 'close' }).end()
  } catch {
    response.writeHead(400).end()
  }
}).listen(Number(PORT), HOST)

for (;;) {
  const woken = new Promise(resolve => (wake = () => resolve(undefined)))
  await catchUp()
  const open = rounds.map(round => round.filter(({ reference }) => !state.results[reference])).find(round => round.length > 0)
  if (!open) break
  for (const pairing of open) await start(pairing)
  await Promise.race([woken, setTimeout(10_000, undefined, { ref: false })])
}
const table = users.map(user => ({ user, points: Object.values(state.results).reduce((sum, result) => sum + (result[user] ?? 0), 0) }))
for (const { user, points } of table.sort((one, other) => other.points - one.points)) console.log(`${points}\t${user}`)
server.close()
