// Our npm client, instrumented for its tests.

import { io } from 'socket.io-client'

import { BattleClient, createGuest } from '../../web/client/client.js'
import { teamOf } from './teams.mjs'
import { within } from './wait.mjs'

/** @type {Client[]} */
const clients = []

export const closeClients = () => clients.splice(0).forEach(client => client.close())

/** Returns the part of an end that players and spectators all get. */
export const withoutRecord = ({ record: _, ...end }) => end

/** A client that records its events, and whose network the test can take away. */
export class Client extends BattleClient {
  battles = []
  offers = []
  ends = []
  exits = []

  /**
   * Connects a new guest, or the player that the options name. `tap` gets each socket before it connects, and
   * each socket sends the current `headers`.
   * @param {string | string[]} url
   * @param {Partial<ConstructorParameters<typeof BattleClient>[1]> & { tap?: (socket: import('socket.io-client').Socket) => void, headers?: Record<string, string> }} [options]
   */
  static async create(url, { tap, headers, ...options } = {}) {
    const { playerId, token } = options.playerId ? options : await createGuest([url].flat()[0])
    const network = { isUp: true }
    const connect = (origin, more) => {
      network.socket = io(origin, { ...more, extraHeaders: headers, autoConnect: network.isUp })
      tap?.(network.socket)
      return network.socket
    }
    const client = Object.assign(new Client(connect, { url, playerId, token, ...options }), { network, url })
    client.on('battle', battle => client.battles.push(battle))
    client.on('choose', choices => client.offers.push(choices))
    client.on('end', end => client.ends.push(withoutRecord(end)))
    client.on('room', (room, why) => room || client.exits.push(why))
    clients.push(client)
    await client.connect()
    return client
  }

  get team() {
    return teamOf(0, this.playerId)
  }

  queue() {
    return this.join(this.team)
  }

  /** Resolves to the first argument of the next event with this name. @param {string} name */
  next(name) {
    return within(name, new Promise(resolve => this.on(name, resolve)))
  }

  /** Returns a new client for the same session, as after a page reload. */
  reload() {
    this.close()
    return Client.create(this.url, { playerId: this.playerId, sessionId: this.sessionId, token: this.token })
  }

  goOffline() {
    this.network.isUp = false
    this.network.socket.io.engine.close()
  }

  /** The client must then reconnect by itself. */
  goOnline() {
    this.network.isUp = true
    // This is the socket that waits for the network, unless the client is still pausing before that attempt.
    if (!this.network.socket.io.engine) this.network.socket.connect()
  }
}
