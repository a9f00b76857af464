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

const file = `${league}.json`
/** Each player's points, by the battle's reference. @type {Record<string, Record<string, number>>} */
const results = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
/** The references of the battles that this process has asked for. @type {Set<string>} */
const requested = new Set()

/** Starts a battle. Its key makes every repetition harmless. @param {string} reference @param {unknown[]} pair */
async function start(reference, pair) {
  const urls = SERVERV2_URLS.split(',')
  const players = pair.map(externalId => ({ externalId }))
  for (let attempt = 0; !results[reference]; attempt += 1) {
    const response = await fetch(`${urls[attempt % urls.length]}/api/v1/backend/battles`, {
      method: 'POST',
      headers: { authorization: `Bearer ${BACKEND_SECRET}`, 'content-type': 'application/json' },
      body: JSON.stringify({ players, ruleSetId, reference, idempotencyKey: reference }),
      signal: AbortSignal.timeout(10_000),
    }).catch(() => undefined)
    // After a restart, the result can arrive before the answer.
    if (results[reference]) return
    if (response?.ok) return console.log(`${reference}: ${pair.join(' against ')}`)
    // 409 means that a player is busy or banned for now.
    if (response && response.status < 500 && ![409, 429].includes(response.status)) throw new Error(`${reference}: ${await response.text()}`)
    await setTimeout(1_000)
  }
}

/** Starts the first round that is not complete, or else prints the table. */
function advance() {
  const open = rounds.map(round => round.filter(({ reference }) => !results[reference])).find(round => round.length > 0)
  for (const { reference, pair } of open ?? []) {
    if (!requested.has(reference)) void start(reference, pair)
    requested.add(reference)
  }
  if (open) return
  const table = users.map(user => ({ user, points: Object.values(results).reduce((sum, result) => sum + (result[user] ?? 0), 0) }))
  for (const { user, points } of table.sort((one, other) => other.points - one.points)) console.log(`${points}\t${user}`)
  server.close()
}

const webhook = new Webhook(WEBHOOK_SECRET)
const server = createServer(async (request, response) => {
  /** @type {any} */
  let event
  try {
    event = webhook.verify(await text(request), /** @type {any} */ (request.headers))
  } catch {
    return response.writeHead(400).end()
  }
  const { reference, winner, isAborted } = event.data
  const pairing = event.type === 'battle.ended' && !results[reference] && rounds.flat().find(it => it.reference === reference)
  if (pairing) {
    const points = (/** @type {unknown} */ user) => (isAborted ? 0 : !winner ? 0.5 : winner.externalId === user ? 1 : 0)
    results[reference] = Object.fromEntries(pairing.pair.map(user => [user, points(user)]))
    // The result is stored before the event is accepted.
    writeFileSync(`${file}.new`, JSON.stringify(results, null, 2), { flush: true })
    renameSync(`${file}.new`, file)
  }
  response.writeHead(204, { connection: 'close' }).end()
  // A restore loses the battles that are newer than its backup.
  if (event.type === 'cluster.restored') requested.clear()
  if (server.listening) advance()
})
server.listen(Number(PORT), HOST, advance)
