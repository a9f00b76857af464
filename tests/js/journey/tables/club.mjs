// The model of a table journey: what must be true after the requests that the server has acknowledged.

import { createGuest } from '../../../../web/client/client.js'
import { isBot } from '../../../../web/client/util.js'
import { backend } from '../../backend.mjs'
import { Client } from '../../npm-client.mjs'
import { eventually, until } from '../../wait.mjs'
import { Finding } from '../finding.mjs'
import { GAMES, packName, RULE_SETS } from './packs.mjs'
import { prompted, rules } from './rules.mjs'

/**
 * @typedef {object} Person
 * @property {string} name
 * @property {string} id
 * @property {string} [token]
 * @property {Client} [client]
 * @property {number} [awaySince] absent while the client has a network
 * @property {Battle} [watches]
 * @property {boolean} [isBanned]
 * @property {boolean} [isErased]
 */
/**
 * @typedef {object} Lobby those who wait for one battle: in a queue, a private room, an invitation or for a rematch
 * @property {'queue' | 'room' | 'invitation' | 'rematch' | 'backend'} origin
 * @property {string} game
 * @property {boolean} [isNamed] whether its first member has named the game
 * @property {string} ruleSetId
 * @property {Person[]} members
 * @property {number} [seats] how many members start the battle
 * @property {number} [bots] how many have played in the private room, and stay
 * @property {number} [stake] the value of the rule set's option
 * @property {string} [code] of a private room or an invitation
 * @property {Battle} [previous] of the same players
 * @property {boolean} [isRated]
 * @property {boolean} [isListed] absent if either is right
 */

export const NAMES = ['ann', 'bob', 'cy', 'dee', 'eve', 'fay', 'gus', 'hal', 'ida']
/** @param {Person} person */
export const isOnline = person => Boolean(person.client) && !person.awaySince

export class Battle {
  /** The seats that have left, in that order. @type {number[]} */
  gone = []
  waves = 0
  /** The rules' random number after each move, as its first viewer saw it. @type {number[]} */
  randoms = []
  /** An aborted battle has no places. @type {{places: number[], reason: string, on: number} | undefined} */
  end
  /** Whether all readers have agreed on the end since the last erasure or crash. */
  isConfirmed = false
  /** Whether a ban or an erasure has declined the rematch. */
  isDeclined = false
  /** Whether a node has been down since the end. */
  mayBeForgotten = false

  /** @param {Club} club @param {string} id @param {Person[]} players @param {Lobby} lobby */
  constructor(club, id, players, { origin, game, ruleSetId, stake = 1, isRated, isListed, previous }) {
    Object.assign(this, { club, id, players, origin, game, ruleSetId, stake, isRated, isListed, movedOn: club.today }, RULE_SETS[ruleSetId])
    this.pack = packName(game, club.mode, club.versions[game])
    // A rematch has the default options of a new version.
    if (origin === 'rematch' && previous.pack !== this.pack) this.stake = 1
    this.words = players.map(() => [])
    /** A live battle starts once these players have connected. */
    this.awaited = players.filter(it => this.isLive && !isBot(it.id) && !isOnline(it))
  }

  get moves() {
    return this.words.flat().length
  }

  /** @returns {Person[]} */
  get movers() {
    return this.end || this.awaited.length > 0 ? [] : prompted(this).map(seat => this.players[seat])
  }

  /** Whether this battle still has the player. @param {Person} person */
  has(person) {
    return !this.end && this.players.includes(person) && !this.gone.includes(this.players.indexOf(person))
  }

  /** @param {Person} person @param {string} word */
  write(person, word) {
    this.words[this.players.indexOf(person)].push(word)
    this.movedOn = this.club.today
    const end = rules.end(this)
    if (end) this.finish(end.reason, end.places)
    this.playBots()
  }

  playBots() {
    const bot = this.movers.find(({ id }) => isBot(id))
    if (bot) this.write(bot, rules.suggest(this, this.players.indexOf(bot))[0])
  }

  /** @param {Person} person @param {string} reason */
  lose(person, reason) {
    if (!this.has(person)) return
    if (this.movers.includes(person)) this.movedOn = this.club.today
    this.gone.push(this.players.indexOf(person))
    const sides = (this.sides ?? this.players.map((_, seat) => [seat])).filter(side => side.some(seat => !this.gone.includes(seat)))
    const isWalkover = this.players.length === 2 && this.awaited.includes(person)
    if (this.isLive ? this.awaited.length > 0 && !isWalkover : this.moves < 2) this.finish('aborted')
    else if (sides.length < 2) this.finish(reason, this.players.map(() => 1))
  }

  /** Each leaver takes the last free place. @param {string} reason @param {number[]} [places] as the rules give them */
  finish(reason, places = []) {
    const ranks = places.map((place, seat) => (this.gone.includes(seat) ? 100 - this.gone.indexOf(seat) : place))
    this.end = { reason, places: ranks.map(rank => 1 + ranks.filter(it => it < rank).length), on: this.club.today }
    this.mayBeForgotten = this.club.site.down !== undefined
  }

  toString() {
    return `the ${this.origin} battle of ${this.players.map(({ name }) => name).join(', ')}`
  }
}

export class Club {
  /** Including erased ones. @type {Person[]} */
  people = []
  /** @type {Battle[]} */
  battles = []
  /** @type {Lobby[]} */
  lobbies = []
  /** What has happened, for the run's summary. @type {string[]} */
  happened = []
  /** @type {Finding | undefined} */
  leak
  today = 0
  mode = ''
  defaultGame = GAMES[0]
  /** The current version of each game. */
  versions = Object.fromEntries(GAMES.map(game => [game, 1]))
  /** @type {Set<string>} */
  retired = new Set()

  /** @param {{site: import('../site.mjs').Site, hooks: any, skipFile: string, patienceMs: number, trace: import('../world.mjs').World['trace']}} parts */
  constructor(parts) {
    Object.assign(this, parts)
  }

  get running() {
    return this.battles.filter(({ end }) => !end)
  }

  /** An erased player returns as a new guest. @param {string} name @returns {Promise<Person>} */
  async person(name) {
    const known = this.people.find(it => it.name === name && !it.isErased)
    if (known) return known
    const node = (NAMES.indexOf(name) % 3) + 1
    const { playerId: id, token } = await eventually('a guest', () => createGuest(this.site.url(node), name))
    this.people.push({ name, id, token })
    await this.connect(this.people.at(-1), node)
    return this.people.at(-1)
  }

  /** Starts a client that knows only the player. @param {Person} person @param {number} node */
  async connect(person, node) {
    const inspect = ({ data }) => {
      const text = JSON.stringify(data) ?? ''
      this.trace(person.name, text.slice(0, 300))
      if (new RegExp(`secret of (?!${person.id})`).test(text)) this.leak ??= new Finding('entitlement', 'secret', `${person.name} gets ${text}`)
    }
    const urls = [0, 1, 2].map(more => this.site.url(((node + more - 1) % 3) + 1))
    person.client = await Client.create(urls, { playerId: person.id, token: person.token, tap: socket => socket.io.on('packet', inspect) })
    await person.client.correspondence.list()
  }

  /** Sends a request of the backend, again after a 5xx status. @param {string} path @param {object} [json] */
  backend(path, json) {
    return eventually(path, () => backend({ url: this.site.url(this.people.length % 3 + 1) }, path, json).then(it => it.status < 500 && it))
  }

  /** The live battle in which a player has a seat. @param {Person} person */
  seatOf(person) {
    return this.battles.find(it => it.isLive && it.has(person))
  }

  /** The private room or live ticket of a player's session. @param {Person} person */
  lobbyOf(person) {
    return this.lobbies.find(it => it.members.includes(person) && (it.origin === 'room' || RULE_SETS[it.ruleSetId].isLive))
  }

  /** @param {Person} person @param {Lobby} [lobby] */
  withdraw(person, lobby = this.lobbyOf(person)) {
    if (lobby) lobby.members = lobby.members.filter(it => it !== person)
  }

  /** Takes the steps that the server takes by itself. */
  async advance() {
    for (const lobby of this.lobbies) {
      const present = lobby.members.filter(it => isOnline(it) || !RULE_SETS[lobby.ruleSetId].isLive)
      const bots = lobby.ruleSetId === 'bots' && present.length > 0 ? lobby.seats - present.length : 0
      if (present.length + bots !== lobby.seats) continue
      await this.started({ ...lobby, members: present }, bots)
      for (const person of present) this.withdraw(person, lobby)
    }
    this.lobbies = this.lobbies.filter(({ members }) => members.length > 0)
    for (const battle of this.running) battle.playBots()
  }

  /** Waits for the battle that a lobby must have started, and records it. @param {Lobby} lobby */
  async started(lobby, bots = 0) {
    const { origin, members, previous, game, ruleSetId } = lobby
    const find = async () => (await this.backend('/battles')).data.battles.find(({ roomId }) => !this.battles.some(({ id }) => id === roomId))
    const row = await until(`the ${origin} battle to start`, find, this.patienceMs)
    const players = row.players.map(({ id }) => this.people.find(it => it.id === id) ?? { id, name: isBot(id) ? 'bot' : id })
    const battle = new Battle(this, row.roomId, players, lobby)
    const names = list => (['backend', 'invitation'].includes(origin) ? list.map(it => it.name) : list.map(it => it.name).sort())
    this.expect('picture', 'players', battle, [row.game, row.ruleSetId, names(players)], [game, ruleSetId, names([...members, ...Array(bots).fill({ name: 'bot' })])])
    if (battle.sides && previous?.players.every(it => players.includes(it))) {
      const partners = ({ sides, players }) => sides.map(side => names(side.map(seat => players[seat]))).sort()
      this.expect('picture', 'partners-split', battle, partners(battle), partners(previous))
    }
    if (battle.isLive || origin === 'room') for (const person of members) person.watches = undefined
    this.battles.push(battle)
    const way = `${origin}${bots > 0 ? ' with bots' : origin === 'room' && previous ? ' again' : ''}`
    this.happened.push(`start: ${battle.isLive ? 'live' : 'correspondence'} ${way}`, `replicate ${this.mode}: ${players.length} seats`)
    if (lobby.isNamed && game !== this.defaultGame) this.happened.push(`named game: ${origin}`)
    if (battle.sides) this.happened.push('start: with sides')
    if (battle.awaited.length > 0) this.happened.push('start: with an absent player')
    return battle
  }

  /**
   * Throws a finding if two values differ as JSON.
   * @param {import('../finding.mjs').Invariant} invariant
   * @param {string} kind
   * @param {unknown} subject
   * @param {unknown} actual
   * @param {unknown} expected
   */
  expect(invariant, kind, subject, actual, expected) {
    const [is, should] = [JSON.stringify(actual), JSON.stringify(expected)]
    if (is !== should) throw new Finding(invariant, kind, `${subject} has ${is} instead of ${should}`)
  }

  /** Erases the players, so that the next journey meets none of their tickets or battles. */
  async clear() {
    await this.site.restartNode()
    for (const { id, isErased } of this.people) if (!isErased) await this.site.operate(`/v1/players/${id}/erase`, {})
    await until('no battle', async () => {
      const { battles } = (await this.backend('/battles')).data
      for (const { roomId } of battles) await this.backend(`/battles/${roomId}/abort`, {})
      return battles.length === 0
    })
  }
}
