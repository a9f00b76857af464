// biome-ignore-all lint: made by tsc of index.js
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
import type { Options } from './client.js';
import type { BuiltIn } from './game.js';
export type BattleView = import('./protocol.js').BattleView;
export type PrivateRoom = import('./protocol.js').PrivateRoom;
export type Battle = import('./client.js').Battle;
export type Clock = import('./client.js').Clock;
export type Correspondence = import('./protocol.js').Correspondence;
export type Account = import('./logins.js').Account;
export type End = import('./client.js').End;
export type Form = import('./game.js').Form;
export type Game = import('./resources.js').Game;
export type Leaderboard = import('./resources.js').Leaderboard;
export type LiveBattle = import('./resources.js').LiveBattle;
export type RatedBattle = import('./resources.js').RatedBattle;
export type Rating = import('./resources.js').Rating;
export type RuleSet = import('./resources.js').RuleSet;
export type Status<Rules = BuiltIn, Messages = Record<string, any>> = import('./status.js').Status<Rules, Messages>;
import { BattleClient as Client } from './client.js';
export { BattleError, claimGuest, clocksOf, createGuest, isForm, rename } from './client.js';
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js';
export { games, leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js';
/**
 * A client for one player that connects with the `socket.io-client` package.
 * @template [Rules=BuiltIn] The type of the game's rules, for scripted rules.
 * @template [Messages=Record<string, any>] Maps each message type of the rules to its data.
 * @extends {Client<Rules, Messages>}
 */
export declare class BattleClient<Rules = BuiltIn, Messages = Record<string, any>> extends Client<Rules, Messages> {
    /** @param {Options} options */
    constructor(options: Options);
}
