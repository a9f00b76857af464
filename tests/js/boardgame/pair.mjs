// Does each step on boardgame.io's own server and on ours, and collects the differences that are not listed.
//
// Steps name ids and credentials by aliases such as `ALIAS1_`, for which each server has its own values.

import { until, within } from '../wait.mjs'
import { DIFFERENCES } from './differences.mjs'
import { request } from './site.mjs'

/** @typedef {import('./site.mjs').Client} Client */
/** @typedef {{ name: string, seat: import('./site.mjs').Seat, clients: Client[], refused: Set<string> }} Tab The original's client, and ours. */

const DRAWN = /"(?:matchID|gameID|nextMatchID|nextRoomID|playerCredentials)":"([\w-]{7,})"/g
/** How long our clients may take to show what the original's show. */
const SETTLE_MS = Number(process.env.SETTLE_MS ?? 30_000)

/** Returns the places at which two values differ. The order of keys counts only in `G`. @returns {string[]} */
function compare(theirs, ours, path = '') {
  if (JSON.stringify(theirs) === JSON.stringify(ours)) return []
  if (![theirs, ours].every(it => it && typeof it === 'object') || path.endsWith('.G') || theirs.length !== ours.length) {
    return [`${path}: ${JSON.stringify(theirs)} there, ${JSON.stringify(ours)} here`]
  }
  return Object.keys({ ...theirs, ...ours }).flatMap(key => compare(theirs[key], ours[key], `${path}.${key}`))
}

class Side {
  /** @type {string[]} */
  drawn = []

  /** @param {string} url */
  constructor(url) {
    this.url = url
  }

  /** Replaces aliases. @template T @param {T} value @returns {T} */
  real = value => value && JSON.parse(JSON.stringify(value).replace(/ALIAS(\d+)_/g, (_, at) => this.drawn[at]))

  /** Replaces drawn values and times. @param {unknown} value */
  masked(value) {
    const text = this.drawn.reduce((text, it, at) => text.replaceAll(it, `ALIAS${at}_`), JSON.stringify(value ?? null))
    return JSON.parse(text.replace(/(?<="(?:cre|upd)atedAt":)\d+/g, time => (Math.abs(time - Date.now()) < 3_600_000 ? '"now"' : time)))
  }

  /** Gives aliases to the new values in an answer, and masks it. @param {unknown} answer */
  learn(answer) {
    for (const [, value] of JSON.stringify(answer ?? null).matchAll(DRAWN)) if (!this.drawn.includes(value)) this.drawn.push(value)
    return this.masked(answer)
  }

  /** What a board can read. @param {Client} client */
  seen(client) {
    const [state, chat] = [client.getState(), client.chatMessages?.map(({ sender, payload }) => ({ sender, payload }))]
    // The reducer's own notes are left over from a client's last optimistic move.
    const board = state && { ...state, deltalog: undefined, transients: undefined }
    return this.masked({ state: board, initialState: state && client.getInitialState(), matchData: client.matchData ?? client.gameMetadata, chat })
  }
}

export class Pair {
  /** @type {string[]} */
  found = []
  /** @type {Tab[]} */
  tabs = []

  /** @param {import('./site.mjs').Site} site @param {string[]} urls The original's, and ours. */
  constructor(site, urls) {
    this.site = site
    this.sides = urls.map(url => new Side(url))
  }

  /** Applies the listed differences. @param {'lobby' | 'client'} kind @param {any} value @param {any} context */
  #expected(kind, value, context) {
    for (const difference of Object.values(DIFFERENCES)) difference[kind]?.(value, { ...context, minor: this.site.minor })
    return value
  }

  /** Calls a route below /games, and returns the original's body. @param {string} path @param {object | string} [body] */
  async lobby(path, body, headers = {}) {
    const call = async side => side.learn(await request(`${side.url}/games${side.real(path)}`, side.real(body), headers))
    const [theirs, ours] = await Promise.all(this.sides.map(call))
    const expected = this.#expected('lobby', structuredClone(theirs), { path, body })
    // The aliases of both must stay in step.
    const count = Math.max(...this.sides.map(side => side.drawn.length))
    for (const { drawn } of this.sides) while (drawn.length < count) drawn.push('no such value')
    const step = `${path} ${JSON.stringify(body) ?? ''} ${Object.values(headers)}`
    this.found.push(...compare({ ...expected, body: expected.body ?? ours.body }, ours).map(it => `${step} ${it}`))
    return theirs.body
  }

  /** Calls a method of the version's own `LobbyClient`. @param {string} method @param {...unknown} args */
  async lobbyClient(method, ...args) {
    const { LobbyClient } = this.site.need('boardgame.io/client')
    const [theirs, ours] = await Promise.all(this.sides.map(async side => side.learn(await new LobbyClient({ server: side.url })[method](...side.real(args)))))
    this.found.push(...compare(theirs, ours).map(it => `${method} ${it}`))
    return theirs
  }

  /** Starts a client on each server. @param {string} name @param {Tab['seat']} seat @returns {Promise<Tab>} */
  async open(name, seat, socketOpts = {}) {
    const tab = { name, seat, refused: new Set(), clients: this.sides.map(side => this.site.tapped(side.url, name, side.real(seat), socketOpts)) }
    this.tabs.push(tab)
    await until('both connections', () => tab.clients.every(client => client.transport.isConnected))
    await this.settle(`opening ${JSON.stringify(seat)}`)
    return tab
  }

  /** Stops these clients, or all. @param {Tab[]} [tabs] */
  close(tabs = this.tabs) {
    this.site.stop(tabs.flatMap(tab => tab.clients))
    this.tabs = this.tabs.filter(tab => !tabs.includes(tab))
  }

  /** Returns what the original stores, after the tab's events. @param {Tab} tab */
  stored({ clients: [client], seat }) {
    return within('answer of the original', new Promise(resolve => client.transport.socket.emit('stored', this.sides[0].real(seat.matchID), resolve)))
  }

  /** Sends an action from both clients, and returns whether it was taken. @param {Tab} tab @param {string} step @param {(client: Client) => void} send */
  async act(tab, step, send) {
    const position = async () => (await this.stored(tab)).position
    const [theirs, ours] = tab.clients
    const [before, syncs] = [await position(), ours.heard.sync.length]
    tab.clients.forEach(send)
    const isTaken = before !== (await position())
    if (!isTaken) {
      // Ours answers only the first refusal of an action at once.
      const refusal = `${step} ${before}`
      for (const [at, client] of (tab.refused.has(refusal) ? [theirs, ours] : [theirs]).entries()) {
        const { matchID, playerID, credentials, numPlayers } = this.sides[at].real(tab.seat)
        client.transport.socket.emit('sync', matchID, playerID, ...(this.site.minor < 43 ? [] : [credentials]), numPlayers)
      }
      tab.refused.add(refusal)
      await until(`a sync after ${step}`, () => ours.heard.sync.length > syncs, SETTLE_MS)
    }
    await this.settle(`${step} by ${tab.seat.playerID}`)
    return isTaken
  }

  /** Waits until each of our clients shows what its twin shows. Throws otherwise, as later steps would differ too. @param {string} step */
  async settle(step) {
    let differences = []
    const isEqual = async () => {
      // The second round follows all that the first round's events have caused.
      await Promise.all(this.tabs.map(tab => this.stored(tab)))
      const stores = await Promise.all(this.tabs.map(tab => this.stored(tab)))
      differences = this.tabs.flatMap(({ name, seat: { playerID }, clients }, at) => {
        const [theirs, ours] = this.sides.map((side, which) => side.seen(clients[which]))
        const context = { game: this.site.games[name], playerID, metadata: stores[at].metadata, ours }
        return compare(this.#expected('client', theirs, context), ours, `seat ${playerID}`)
      })
      return differences.length === 0
    }
    await until(() => `equal clients after ${step}:\n${[...this.found, ...differences].join('\n')}`, isEqual, SETTLE_MS)
  }
}
