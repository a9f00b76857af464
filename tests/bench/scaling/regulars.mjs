// Players with the npm client who play one battle after another, and the record of how long their moves take.

import { setTimeout as sleep } from 'node:timers/promises'

import { createGuest } from '../../../web/client/client.js'
import { Client, closeClients } from '../../js/npm-client.mjs'
import { within } from '../../js/wait.mjs'
import { END_REASON } from './pile.mjs'

/**
 * @typedef {object} Move
 * @property {number} at The time of the click.
 * @property {number} wait Milliseconds until all players had it. Infinite until then, and for good if it has failed.
 * @property {boolean} [hasFailed] Whether it took another click, or a clock made it.
 *
 * @typedef {object} Game
 * @property {Move[]} moves
 * @property {Map<Client, number>} seen How many moves each player has.
 * @property {string[]} ends The reasons that players have been given.
 */

export const SEATS = 2
const THINK_MS = { min: 1_000, max: 5_000 }
/** The think time once the measurement is over. It stays below the rate limit. */
const HURRIED_MS = 200
const RETRY_MS = 1_000
const FINISH_MS = 60_000

/** Returns the options of a client that keeps the load balancer's cookie, as a page on the same site does. */
function withCookie() {
  /** @type {Record<string, string>} */
  const headers = {}
  const keep = (/** @type {import('node:http').IncomingMessage} */ response) => {
    for (const cookie of response.headers['set-cookie'] ?? []) headers.cookie = cookie.split(';')[0]
  }
  return { headers, tap: (/** @type {any} */ socket) => socket.io.engine.transport.ws?.once('upgrade', keep) }
}

export class Regulars {
  /** All moves until `finish`. @type {Move[]} */
  moves = []
  /** The battles that the rules have ended. */
  completed = 0
  /** The ID of each other battle that is over, and how it ended. @type {Map<string, string>} */
  lost = new Map()
  /** How often a client has reported each error. @type {Map<string, number>} */
  errors = new Map()
  /** The running battles. @type {Map<string, Game>} */
  #games = new Map()
  #isFinishing = false
  #allEnded = () => {}

  /** Adds a player. @param {string} url @param {{ hasCookie: boolean }} kind */
  async enter(url, { hasCookie }) {
    // With `assign`, a client on the nodes' host would go around the load balancer.
    const client = await Client.create(url, { ...(await createGuest(url)), ...(hasCookie && withCookie()), assign: false })
    let [id, thought] = ['', '']
    client.on('battle', battle => {
      id = battle.id
      if (!this.#games.has(id)) this.#games.set(id, { moves: [], seen: new Map(), ends: [] })
    })
    client.on('state', view => this.#see(client, id, view?.moves ?? 0))
    client.on('choose', ([choice]) => {
      // A reconnect may repeat the prompt, which must not postpone the click.
      const turn = `${id}/${client.state.moves}`
      if (turn !== thought) this.#play(client, id, choice)
      thought = turn
    })
    client.on('end', ({ reason }) => {
      this.#end(client, id, reason)
      this.#queue(client)
    })
    client.on('matchmakingError', error => this.#count(`matchmakingError: ${error.code}`))
    client.on('connection', (state, why) => state === 'closed' && !this.#isFinishing && this.#count(`closed: ${why}`))
    this.#queue(client)
  }

  /** Plays the running battles to their ends. One that is stuck counts as lost. */
  async finish() {
    this.#isFinishing = true
    if (this.#games.size === 0) return
    await within('end of all battles', new Promise(resolve => (this.#allEnded = resolve)), FINISH_MS).catch(() => {
      for (const id of this.#games.keys()) if (!this.lost.has(id)) this.lost.set(id, 'no end')
    })
  }

  close() {
    this.#isFinishing = true
    this.#games.clear()
    closeClients()
  }

  /** @param {string} error */
  #count(error) {
    this.errors.set(error, (this.errors.get(error) ?? 0) + 1)
  }

  /** @param {Client} client */
  async #queue(client) {
    await sleep(RETRY_MS * Math.random())
    if (this.#isFinishing || client.fighting) return
    await client.join(null, { ruleSetId: `of_${SEATS}` }).catch(error => {
      this.#count(error.message)
      this.#queue(client)
    })
  }

  /** @param {boolean} hasFailed @returns {Move} */
  #record(hasFailed) {
    const move = { at: performance.now(), wait: Infinity, hasFailed }
    if (!this.#isFinishing) this.moves.push(move)
    return move
  }

  /** Thinks and clicks, whether connected or not. @param {Client} client @param {string} id @param {unknown} choice */
  async #play(client, id, choice) {
    const [game, number] = [this.#games.get(id), client.state.moves]
    const isOpen = () => this.#games.has(id) && client.battle?.id === id && client.state.moves === number
    await sleep(this.#isFinishing ? HURRIED_MS : THINK_MS.min + (THINK_MS.max - THINK_MS.min) * Math.random())
    while (isOpen()) {
      if (game.moves[number]) game.moves[number].hasFailed = true
      else game.moves[number] = this.#record(false)
      if (await client.choose(choice).catch(error => this.#count(error.message))) return
      await sleep(RETRY_MS)
    }
  }

  /** Notes that a player has so many moves. @param {Client} client @param {string} id @param {number} count */
  #see(client, id, count) {
    const game = this.#games.get(id)
    if (!game) return
    const seenByAll = () => (game.seen.size < SEATS ? 0 : Math.min(...game.seen.values()))
    const before = seenByAll()
    game.seen.set(client, count)
    for (let number = before; number < seenByAll(); number++) {
      const move = (game.moves[number] ??= this.#record(true))
      if (!move.hasFailed) move.wait = performance.now() - move.at
    }
  }

  /** @param {Client} client @param {string} id @param {string} reason */
  #end(client, id, reason) {
    const game = this.#games.get(id)
    if (reason !== END_REASON) this.lost.set(id, reason)
    if (!game) return
    this.#see(client, id, client.state?.moves ?? 0)
    if (game.ends.push(reason) < SEATS) return
    if (!this.lost.has(id)) this.completed += 1
    this.#games.delete(id)
    if (this.#games.size === 0) this.#allEnded()
  }
}
