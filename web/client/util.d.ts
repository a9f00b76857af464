// biome-ignore-all lint: made by tsc of util.js
import type { Form } from './game.js';
export type Deferred<Value> = {
    promise: Promise<Value>;
    resolve: (value: Value) => void;
    reject: (error: Error) => void;
    done: boolean;
};
/** @import { Form } from './game.js' */
/**
 * @template Value
 * @typedef {object} Deferred
 * @property {Promise<Value>} promise
 * @property {(value: Value) => void} resolve
 * @property {(error: Error) => void} reject
 * @property {boolean} done
 */
/**
 * Returns a promise together with its `resolve` and `reject`.
 * @template Value
 * @returns {Deferred<Value>}
 */
export declare function deferred<Value>(): Deferred<Value>;
/** Discards an error that is reported elsewhere. */
export declare const ignore: () => void;
/** Calls a listener. Its exception is logged, and interrupts neither the client nor the program. @param {() => unknown} call */
export declare function isolated(call: () => unknown): void;
/** @param {any} value */
export declare const isObject: (value: any) => boolean;
/**
 * Whether an entry of the `choose` event is a form, whose `$form` is the JSON Schema of the values that it accepts.
 * @param {unknown} entry
 * @returns {entry is Form}
 */
export declare function isForm(entry: unknown): entry is Form;
/** Returns a team under the key `team`. In the built-in game it is already there, beside the player's name. @param {any} team */
export declare const wrapped: (team: any) => any;
/** Returns a team as private rooms and correspondence requests take it. @param {unknown} team */
export declare const bareTeam: (team: unknown) => any;
/** @param {number} ms */
export declare const pause: (ms: number) => Promise<any>;
/** Returns a random ID in the server's format. */
export declare function randomId(): string;
/** @param {string} playerId */
export declare const isBot: (playerId: string) => boolean;
/** Whether a name shows something, and has no characters that the server refuses. @param {string} name */
export declare const isUsableName: (name: string) => boolean;
