// Battles that do not end, and that move only when told to.

import { Guest } from '../../js/player.mjs'
import { createGuest } from '../../js/server.mjs'
import { teamOf } from '../../js/teams.mjs'
import { eventually } from '../../js/wait.mjs'
import { range } from './figures.mjs'

/** @typedef {import('../../js/server.mjs').Node} Node */

/** Enough that no pet of the built-in game faints during a measurement. */
const PET_HP = 9_000

/**
 * Returns the nodes of each battle's players. They are shuffled with a fixed seed, and all nodes get as many.
 * @param {Node[]} nodes @param {number} seats @param {number} battlesPerNode
 */
export function atRandom(nodes, seats, battlesPerNode) {
  const left = range(seats * battlesPerNode).flatMap(() => nodes)
  let seed = 1
  const draw = () => left.splice((seed = (seed * 48_271) % 2_147_483_647) % left.length, 1)[0]
  return range(nodes.length * battlesPerNode).map(() => range(seats).map(draw))
}

/** A player or spectator. It keeps no view, so that it needs little of the CPU time that it shares with the nodes. */
export class Viewer extends Guest {
  /** The node that it first connected to. @type {Node} */
  node
  /** The last `TURN_ACTION`. @type {{ sequenceId: number, data: { player: string[] } } | undefined} */
  prompt
  /** When the first battle message arrived since this field was cleared. @type {number | undefined} */
  heardAt

  /** @param {Node} node @param {Node[]} [others] Where it reconnects. @returns {Promise<Viewer>} */
  static async on(node, others = []) {
    const { playerId } = await eventually('a guest', () => createGuest(node.url))
    const query = { playerId, sessionId: `js-${playerId}`, seats: '8' }
    return Object.assign(await Viewer.create([node, ...others].map(it => it.url), { query, resends: true, paced: false }), { node })
  }

  /** @param {string} name @param {any} message */
  notice(name, message) {
    super.notice(name)
    if (name !== 'battleEvent') return
    this.heardAt ??= performance.now()
    if (message.type === 'TURN_ACTION') this.prompt = message
  }

  /** Waits for a prompt with at least this sequence number. @param {number} sequenceId */
  reaches(sequenceId) {
    return this.until('prompt', () => this.prompt?.sequenceId >= sequenceId)
  }
}

export class Battle {
  /** The ids of the players who have yet to answer the prompt. @type {string[]} */
  #asked = []
  #moves = 0
  /** The sequence number of the prompt. */
  sequenceId = -1

  /**
   * Starts a battle for each list of nodes.
   * @param {Node[][]} places @param {{ isBuiltIn?: boolean }} [game] By default, the game of `pile.mjs`.
   */
  static async startAll(places, { isBuiltIn = false } = {}) {
    const ticket = (/** @type {string} */ id, /** @type {number} */ seat) => {
      if (!isBuiltIn) return { id, team: null, ruleSetId: `of_${places[0].length}` }
      const player = teamOf(seat, id)
      return { ...player, team: player.team.map(pet => ({ ...pet, maxHp: PET_HP })) }
    }
    const [battles, all] = [[], [...new Set(places.flat())]]
    // One group queues at a time, so that its players meet each other.
    for (const nodes of places) {
      // The players of a lost node then spread over the others.
      all.reverse()
      const players = await Promise.all(nodes.map(node => Viewer.on(node, all.filter(it => it !== node))))
      await Promise.all(players.map((it, seat) => it.ok('joinMatchmaking', ticket(it.id, seat), { requestId: 'join' })))
      const [match] = await Promise.all(players.map(it => it.hears('matchSuccess')))
      await Promise.all(players.map(it => it.ok('ready')))
      battles.push(new Battle(match.data.roomId, players))
    }
    await Promise.all(battles.map(it => it.#nextPrompt()))
    return /** @type {Battle[]} */ (battles)
  }

  /** @param {string} roomId @param {Viewer[]} players */
  constructor(roomId, players) {
    this.roomId = roomId
    this.players = players
  }

  /** The player who moves next. */
  get mover() {
    return this.players.find(it => it.id === this.#asked[0])
  }

  async #nextPrompt() {
    await Promise.all(this.players.map(it => it.reaches(this.sequenceId + 1)))
    const { sequenceId, data } = this.players[0].prompt
    ;[this.sequenceId, this.#asked] = [sequenceId, [...data.player]]
  }

  /** Gets the next player's choices, submits one and waits for the ack. Returns when it was sent. */
  async choose() {
    const { mover } = this
    const offers = await mover.ok('getAvailableSelection')
    const choice = offers.find(it => it.type === 'use-skill') ?? offers.find(it => it.type !== 'surrender')
    if (!choice) throw new Error(`a prompted player of ${this.roomId} has no choices`)
    for (const player of this.players) player.heardAt = undefined
    const sentAt = performance.now()
    await mover.ok('submitPlayerSelection', choice, { requestId: `move-${this.#moves++}` })
    this.#asked.shift()
    return sentAt
  }

  /**
   * Makes a move, and waits until all players have it.
   * @returns {Promise<number | undefined>} Milliseconds until it reached the others, unless the turn needs another choice.
   */
  async move() {
    const { mover } = this
    const sentAt = await this.choose()
    if (this.#asked.length > 0) return undefined
    await this.#nextPrompt()
    return Math.max(...this.players.filter(it => it !== mover).map(it => it.heardAt)) - sentAt
  }
}
