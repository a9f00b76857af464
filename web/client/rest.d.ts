// biome-ignore-all lint: made by tsc of rest.js
import type { Game, Leaderboard, LiveBattle, RatedBattle, Rating, RuleSet } from './resources.js';
export type Urls = string | string[];
export type LanguageOption = {
    /**
     * A language tag for the server's texts and guest names: Chinese for `zh`, and otherwise
     * English. Defaults to the user's language.
     */
    language?: string;
};
export type GameOptions = LanguageOption & {
    game?: string;
};
/** @typedef {string | string[]} Urls The server's URL, including any path prefix, or the URLs of its nodes. */
/**
 * @typedef {object} LanguageOption
 * @property {string} [language] A language tag for the server's texts and guest names: Chinese for `zh`, and otherwise
 *   English. Defaults to the user's language.
 */
/** @typedef {LanguageOption & { game?: string }} GameOptions Without `game`, the server's default game is meant. */
/** Returns the language of the browser or the process. */
export declare const userLanguage: () => string;
/**
 * Runs a request with a signal that aborts it after this time.
 * @template Result
 * @param {number} ms
 * @param {(signal: AbortSignal) => Promise<Result>} send
 */
export declare function withTimeout<Result>(ms: number, send: (signal: AbortSignal) => Promise<Result>): Promise<Result>;
/**
 * Sends a request, and resolves to the `data` of its response, or to the whole response if it has none. If a node cannot
 * serve it, the next one gets it.
 * @param {Urls} url
 * @param {string} path The path below `/api/v1/`.
 * @param {GameOptions & { query?: Record<string, number | boolean | undefined>, init?: RequestInit, timeout?: number }} options
 *   `timeout` is for each node. Without it, the last one can take any time.
 * @returns {Promise<any>}
 */
export declare function request(url: Urls, path: string, { language, game, query, init, timeout }: GameOptions & {
    query?: Record<string, number | boolean | undefined>;
    init?: RequestInit;
    timeout?: number;
}): Promise<any>;
/**
 * Like `request`, with a JSON body.
 * @param {Urls} url
 * @param {string} method
 * @param {string} path
 * @param {object} body
 * @param {GameOptions & { token?: string, headers?: Record<string, string>, timeout?: number }} options
 */
export declare function send(url: Urls, method: string, path: string, body: object, { language, game, token, headers, timeout }: GameOptions & {
    token?: string;
    headers?: Record<string, string>;
    timeout?: number;
}): Promise<any>;
/**
 * Lists the server's games. Pass the `id` of one as the option `game`.
 * @param {Urls} url
 * @param {LanguageOption} [options]
 * @returns {Promise<Game[]>}
 */
export declare function games(url: Urls, { language }?: LanguageOption): Promise<Game[]>;
/**
 * Lists a game's rule sets. Pass the `id` of one to `join` or `createRoom`.
 * @param {Urls} url
 * @param {GameOptions} [options]
 * @returns {Promise<RuleSet[]>}
 */
export declare function ruleSets(url: Urls, { language, game }?: GameOptions): Promise<RuleSet[]>;
/**
 * Gets one rule set, with its rules as sentences.
 * @param {Urls} url
 * @param {string} id
 * @param {GameOptions} [options]
 * @returns {Promise<RuleSet & { isEloEnabled: boolean, rules: string[] }>}
 */
export declare function ruleSet(url: Urls, id: string, { language, game }?: GameOptions): Promise<RuleSet & {
    isEloEnabled: boolean;
    rules: string[];
}>;
/**
 * Lists a player's ratings, highest first: one for each rule set in which they have finished a battle from the queue.
 * @param {Urls} url
 * @param {string} playerId
 * @param {GameOptions} [options]
 * @returns {Promise<Rating[]>}
 */
export declare function ratings(url: Urls, playerId: string, { language, game }?: GameOptions): Promise<Rating[]>;
/**
 * Lists a player's latest rated battles in a rule set, newest first.
 * @param {Urls} url
 * @param {string} playerId
 * @param {string} ruleSetId
 * @param {GameOptions & { limit?: number, token?: string }} [options] `limit` is at most 100, and defaults to 20.
 *   Without the player's `token`, an unlisted battle has no `battle_id`.
 * @returns {Promise<RatedBattle[]>}
 */
export declare function ratingHistory(url: Urls, playerId: string, ruleSetId: string, { language, game, limit, token }?: GameOptions & {
    limit?: number;
    token?: string;
}): Promise<RatedBattle[]>;
/**
 * Gets a page of a rule set's leaderboard.
 * @param {Urls} url
 * @param {string} ruleSetId
 * @param {GameOptions & { limit?: number, offset?: number }} [options] `limit` is at most 100, and defaults to 50.
 * @returns {Promise<Leaderboard>}
 */
export declare function leaderboard(url: Urls, ruleSetId: string, { language, game, limit, offset }?: GameOptions & {
    limit?: number;
    offset?: number;
}): Promise<Leaderboard>;
/**
 * Lists up to 100 running battles that anyone may `watch`.
 * @param {Urls} url
 * @param {GameOptions} [options]
 * @returns {Promise<LiveBattle[]>}
 */
export declare function liveBattles(url: Urls, { language, game }?: GameOptions): Promise<LiveBattle[]>;
