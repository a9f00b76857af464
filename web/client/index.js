/** @import { Options } from './client.js' */
/** @import { BuiltIn } from './game.js' */
/** @typedef {import('./protocol.js').BattleView} BattleView */
/** @typedef {import('./protocol.js').PrivateRoom} PrivateRoom */
/** @typedef {import('./client.js').Battle} Battle */
/** @typedef {import('./client.js').Clock} Clock */
/** @typedef {import('./protocol.js').Correspondence} Correspondence */
/** @typedef {import('./logins.js').Account} Account */
/** @typedef {import('./client.js').End} End */
/** @typedef {import('./game.js').Form} Form */
/** @typedef {import('./resources.js').Game} Game */
/** @typedef {import('./resources.js').Leaderboard} Leaderboard */
/** @typedef {import('./resources.js').LiveBattle} LiveBattle */
/** @typedef {import('./resources.js').RatedBattle} RatedBattle */
/** @typedef {import('./resources.js').Rating} Rating */
/** @typedef {import('./resources.js').RuleSet} RuleSet */
/**
 * @template [Rules=BuiltIn]
 * @template [Messages=Record<string, any>]
 * @typedef {import('./status.js').Status<Rules, Messages>} Status
 */

import { io } from 'socket.io-client'

import { BattleClient as Client } from './client.js'

export { BattleError, claimGuest, clocksOf, createGuest, isForm, rename } from './client.js'
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js'
export { games, leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js'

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
