// biome-ignore-all lint: made by tsc of delta.js
/** @import { StateDelta } from './protocol.js' */
import type { StateDelta } from './protocol.js';
/**
 * Applies a `stateDelta` and returns the new state, without mutating the old one. Supports the subset of the
 * jsondiffpatch format that the server sends: no text diffs and no array moves.
 * @template State
 * @param {State} old
 * @param {StateDelta} delta
 * @returns {State}
 */
export declare function patched<State>(old: State, delta: StateDelta): State;
