// The state of one journey: its players, their tabs, and the ledger of their battles.

import { createGuest } from '../server.mjs'
import { CAST, ownerOf } from './cast.mjs'
import { Ledger } from './ledger.mjs'
import { LegacyClient } from './legacy.mjs'
import { smallTeam } from './packs.mjs'
import { Page } from './page.mjs'
import { outlasting, PATIENCE_MS } from './timing.mjs'

/** @typedef {{from: number, to: number}} Absence the time for which a session had no connection */
/**
 * @typedef {object} Account
 * @property {string} name
 * @property {string} id
 * @property {any} schema the player's PlayerSchema
 * @property {Absence[]} absences
 * @property {number} tabs how many tabs the player has opened
 * @property {number} connections how many connections the player has opened
 * @property {boolean} [isBanned]
 * @property {boolean} [isErased]
 * @property {Set<string>} [kickedFrom] codes of private rooms
 * @property {number} [expelledAt] when the operator last banned, erased or disconnected the player
 * @property {number} [forfeitedAt] when the player last queued from a legacy client
 */
/** @typedef {import('./cast.mjs').Role & Account} Player */
/** @typedef {Page | LegacyClient} Tab */

export class World {
  ledger = new Ledger()
  /** Including erased ones. @type {Player[]} */
  players = []
  /** When the step before the current one started. */
  previousStepAt = performance.now()
  hadOutage = false
  /** A failure outside the current step's own calls. @type {Error | undefined} */
  failure
  /** @type {Map<string, Tab>} */
  #tabs = new Map()
  #stepAt = performance.now()

  /**
   * @param {import('./site.mjs').Site} site
   * @param {(who: string, what: string, data?: any) => void} trace
   */
  constructor(site, trace) {
    this.site = site
    this.trace = trace
  }

  /** The tabs that are open. */
  get tabs() {
    return [...this.#tabs.values()].filter(tab => !tab.isClosed)
  }

  get onlineTabs() {
    return this.tabs.filter(tab => tab.isOnline)
  }

  /** Whether this tab's player has ever opened another one. @param {Tab} tab */
  hasSibling(tab) {
    return [...this.#tabs.values()].some(other => other !== tab && other.player === tab.player)
  }

  /** @param {Player} player */
  onlineTabsOf(player) {
    return this.onlineTabs.filter(tab => tab.player === player)
  }

  /** @param {string} id */
  playerById(id) {
    return this.players.find(player => player.id === id)
  }

  /** @param {string} name of a player or a tab */
  player(name) {
    return this.players.find(player => player.name === ownerOf(name) && !player.isErased)
  }

  /** @param {string} name */
  tab(name) {
    return this.tabs.find(tab => tab.name === name)
  }

  /**
   * Returns a tab, which is opened if necessary. An erased player returns as a new guest.
   *
   * @param {string} name
   */
  async open(name) {
    if (this.tab(name)) return this.tab(name)
    const player = this.player(name) ?? (await this.#register(ownerOf(name)))
    const tab = new (player.isLegacy ? LegacyClient : Page)(name, player, this)
    this.#tabs.set(name, tab)
    player.tabs += 1
    await tab.load()
    return tab
  }

  async #register(name) {
    const role = CAST[name]
    let id
    const create = async () => void (id = (await createGuest(this.site.url(role.node))).playerId)
    const error = await outlasting(() => create().catch(error => error), PATIENCE_MS)
    if (error) throw error
    const schema = { ...smallTeam(id, role.node, role.level), name }
    this.players.push({ ...role, name, id, schema, absences: [], tabs: 0, connections: 0 })
    return this.players.at(-1)
  }

  beginStep() {
    this.previousStepAt = this.#stepAt
    this.#stepAt = performance.now()
  }

  /** @param {Error} error */
  fail(error) {
    this.failure ??= error
  }

  /** Removes the players from the cluster, so that the next journey does not meet them. */
  async clear() {
    for (const tab of this.#tabs.values()) tab.close()
    await this.site.restartNode()
    for (const { id, isErased } of this.players) if (!isErased) await this.site.operate(`/v1/players/${id}/erase`, {})
    const { rooms } = await this.site.operate('/v1/rooms?state=live')
    for (const { roomId } of rooms) await this.site.operate(`/v1/rooms/${roomId}/close`, {})
  }
}
