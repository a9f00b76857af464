// biome-ignore-all lint: made by tsc of derive.js
import type { State } from './state.js';
import type { Status } from './status.js';
/** @param {State} state @returns {Status<any, any>} */
export declare function statusOf({ playerId, connection, closed, search, room, battle, prompt, correspondence, rematchOffers, announcement, chat, }: State): Status<any, any>;
/** Returns this player's clock at a `performance.now()`; undefined outside a battle. @param {State} state @param {number} now */
export declare function ownClockOf(state: State, now: number): import("./api.js").Clock | undefined;
/**
 * Yields the name and the arguments of each event that a transition emits.
 * @param {State} before
 * @param {State} after
 * @returns {Generator<[string, ...unknown[]]>}
 */
export declare function eventsOf(before: State, after: State): Generator<[string, ...unknown[]]>;
