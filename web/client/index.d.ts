// biome-ignore-all lint: made by tsc of index.js
/** @import { Options } from './client.js' */
/** @import { BuiltIn } from './game.js' */
/** @typedef {import('./protocol.js').BattleView} BattleView */
import type { Options } from './client.js';
import type { BuiltIn } from './game.js';
export type BattleView = import('./protocol.js').BattleView;
import { BattleClient as Client } from './client.js';
export { BattleError, claimGuest, createGuest, rename } from './client.js';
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
