// biome-ignore-all lint: made by tsc of reducer.js
import type { Correspondence, PrivateRoom } from './protocol.js';
import type { RoomState, State } from './state.js';
import type { Closed, Queue } from './status.js';
export type Transitions = typeof transitions;
export type Event = {
    [Type in keyof Transitions]: {
        type: Type;
    } & (Parameters<Transitions[Type]> extends [any, infer Data, ...any] ? Data : unknown);
}[keyof Transitions];
/** @param {State} state @param {{ room?: PrivateRoom, why?: RoomState['why'] }} change */
declare function roomChanged(state: State, { room, why }: {
    room?: PrivateRoom;
    why?: RoomState['why'];
}): State;
declare const transitions: {
    caughtUp(state: State): State;
    offered(state: State, { decision, entries, serverPrompt, isSamePrompt, ...answer }: {
        decision: number;
        entries: any[];
        optional?: unknown[];
        serverPrompt?: number;
        isSamePrompt: boolean;
    }): State;
    choosing(state: State): State;
    chosen(state: State, { entries, refusal }: {
        entries?: any[];
        refusal?: {
            text: string;
            isLate: boolean;
        };
    }): State;
    seated(state: State, { id }: {
        id?: string;
    }): State;
    resumed(state: State, { view, sequence }: import("./battles.js").Snapshot): State;
    lastView(state: State, snapshot: import("./battles.js").Snapshot): State;
    ended(state: State, { result }: {
        result: import("./api.js").End;
    }, now: number): State;
    vacated(state: State): State;
    surrendering(state: State): State;
    askingToWatch: (state: State, { id }: {
        id?: string;
    }) => State;
    stoppedWatching: (state: State) => State;
    roomChanged: typeof roomChanged;
    /** @param {State} state @param {{ name: string, argument: any }} event @param {number} now @returns {State} */
    server: (state: State, { name, argument }: {
        name: string;
        argument: any;
    }, now: number) => State;
    /**
     * `connect` has been called on a closed client, whose last choice may not have arrived.
     * @param {State} state
     * @param {{ playerId: string }} client
     * @returns {State}
     */
    connecting: (state: State, { playerId }: {
        playerId: string;
    }) => State;
    /** The server has accepted a socket. @param {State} state @returns {State} */
    connected(state: State): State;
    /** @param {State} state @returns {State} */
    synced(state: State): State;
    /** The socket has failed, and another will follow. @param {State} state @param {{ why: string }} event @returns {State} */
    lost: (state: State, { why }: {
        why: string;
    }) => State;
    /** @param {State} state @param {{ closed: Closed, keepQueue?: boolean }} event @param {number} now @returns {State} */
    stopped(state: State, { closed, keepQueue }: {
        closed: Closed;
        keepQueue?: boolean;
    }, now: number): State;
    /** @param {State} state @param {Queue & { request: object }} event */
    joining(state: State, { request, ...queue }: Queue & {
        request: object;
    }): State;
    /** @param {State} state @param {{ request: object }} event */
    joined: (state: State, { request }: {
        request: object;
    }) => State;
    /** A reconnect must not send a refused team again. @param {State} state @param {{ request: object }} event */
    joinRefused: (state: State, { request }: {
        request: object;
    }) => State;
    /** @param {State} state */
    cancelling: (state: State) => State;
    /** @param {State} state */
    cancelled: (state: State) => State;
    /**
     * The server has said which room the player is in. A notification that has arrived since the request takes precedence.
     * @param {State} state
     * @param {{ room?: PrivateRoom, updates: number }} answer
     */
    roomFetched: (state: State, { room, updates }: {
        room?: PrivateRoom;
        updates: number;
    }) => State;
    /** The player has decided what to do with an inherited room. @param {State} state */
    roomClaimed: (state: State) => State;
    /** `open` has begun or, without an ID, is over. @param {State} state @param {{ roomId?: string }} event */
    opening: (state: State, { roomId }: {
        roomId?: string;
    }) => State;
    /** The request to reopen a correspondence battle over a new socket begins or ends. @param {State} state @param {{ isReopening: boolean }} event */
    reopen: (state: State, { isReopening }: {
        isReopening: boolean;
    }) => State;
    /** @param {State} state @param {{ list: Correspondence }} event @param {number} now @returns {State} */
    listed: (state: State, { list }: {
        list: Correspondence;
    }, now: number) => State;
};
/**
 * Returns the state after an event.
 * @param {State} state
 * @param {Event} event
 * @param {number} now A `performance.now()`.
 * @returns {State}
 */
export declare const reduce: (state: State, event: Event, now: number) => State;
/**
 * Whether the client handles an event of the server. On connecting, the server repeats the end of the session's last
 * battle, which is not the correspondence battle that is open.
 * @param {State} state
 * @param {string} name
 * @param {any} argument
 */
export declare function admits({ seat: { awaited, isReopening } }: State, name: string, argument: any): boolean;
/**
 * Returns the events to reduce for one event of the server. Each is a step that listeners see: for example, one battle
 * ends before the next begins.
 * @param {State} state
 * @param {string} name
 * @param {any} argument
 * @returns {Event[]}
 */
export declare function stepsOf(state: State, name: string, argument: any): Event[];
export {};
