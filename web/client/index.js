/** @import { Options } from './client.js' */
/** @import { BuiltIn } from './game.js' */
/** @typedef {import('./protocol.js').BattleView} BattleView */

import { io } from 'socket.io-client'

import { BattleClient as Client } from './client.js'

export { BattleError, claimGuest, createGuest, rename } from './client.js'

/**
 * A client for one player that connects with the `socket.io-client` package.
 * @template [Rules=BuiltIn] The type of the game's rules, for scripted rules.
 * @template [Messages=Record<string, any>] Maps each message type of the rules to its data.
 * @extends {Client<Rules, Messages>}
 */
export class BattleClient extends Client {
  /** @param {Options} options */
  constructor(options) {
    super(io, options)
  }
}
