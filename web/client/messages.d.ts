// biome-ignore-all lint: made by tsc of messages.js
import type { Message } from './api.js';
import type { State } from './state.js';
export declare const NO_MESSAGES: {
    messages: any[];
    nextMessage: number;
    lostMessages: number;
};
/** Returns the handshake's `resume`. @param {State} state */
export declare function cursorOf(state: State): string;
/**
 * Appends new messages, and counts the gaps among them as lost.
 * @param {State} state
 * @param {Message[]} added In order.
 * @param {number} nextMessage The ID of the message that follows.
 */
export declare function record(state: State, added: Message[], nextMessage: number): State;
/** Forgets all messages if the cluster has been restored. The server sends them again. @param {State} state @param {string} [epoch] */
export declare function inEpoch(state: State, epoch?: string): {
    playerId: string;
    connection: import("./status.js").Status['connection'];
    closed?: import("./status.js").Closed;
    hasSession: boolean;
    epoch?: string;
    socket: {
        phase: 'online' | 'lost' | 'closed';
        why?: string;
    };
    sync?: import("./state.js").Sync;
    search: import("./state.js").Search;
    room: import("./state.js").RoomState;
    battle: import("./state.js").BattleState;
    prompt: import("./state.js").Prompt;
    seat: import("./state.js").CorrespondenceSeat;
    correspondence?: import("./status.js").Status['correspondence'];
    rematchOffers: import("./status.js").Status['rematchOffers'];
    announcement?: import("./status.js").Status['announcement'];
    chat?: {
        roomId: string;
        texts: import("./status.js").Status['postBattleChat'];
    };
};
/** Forgets the messages after this ID, which a restore from a backup has undone. @param {State} state @param {number} last */
export declare function rewind(state: State, last: number): State;
/**
 * Records the messages that a whole view already reflects: the missed ones, and those that arrived while it was fetched.
 * @param {State} state
 * @param {Message[]} buffered
 * @param {number} last The ID of the last message in the view; NaN if it has all.
 */
export declare function catchUp(state: State, buffered?: Message[], last?: number): State;
