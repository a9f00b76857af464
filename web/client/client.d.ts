// biome-ignore-all lint: made by tsc of client.js
/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Joining, MessageOf, ServerEventsOf, ViewOf } from './game.js' */
/** @import { StateDelta } from './protocol.js' */
import type { io as Io } from 'socket.io-client';
import type { BuiltIn, ChoiceOf, ClientEventsOf, Joining, MessageOf, ServerEventsOf, ViewOf } from './game.js';
import type { StateDelta } from './protocol.js';
export type Options = {
    /**
     * The server's URL, including any path prefix, or the URLs of its nodes.
     */
    url: string | string[];
    /**
     * The player's ID.
     */
    playerId: string;
    /**
     * Identifies one tab or process of this player. A client that reconnects with the same
     * session ID resumes its battle.
     */
    sessionId?: string;
    /**
     * The access token. Defaults to the one that this package remembers for the guest.
     */
    token?: string;
    /**
     * Lets the client renew `token`.
     */
    refreshToken?: string;
    /**
     * Whether to claim a guest that has no token, provided that the token can be stored: by a
     * listener for `tokens`, or in a browser's `localStorage`. Defaults to true.
     */
    protect?: boolean;
    /**
     * Whether to request a second node from the server in advance, to fail over to.
     * Defaults to true if only one URL is given.
     */
    assign?: boolean;
};
export type Tokens = {
    token: string;
    refreshToken?: string;
};
export type End = {
    /**
     * The winner's ID; null if there is none; absent if this client missed the end.
     */
    winner?: string | null;
    /**
     * The reason from `BATTLE_END`, `given_up` if the server aborted the battle, or `missed` if
     * it ended while this client was disconnected and the server no longer has the result.
     */
    reason: string;
};
export type OwnEvents<Rules, Messages> = {
    /**
     * The connection state changed.
     * `lost`: the client is reconnecting. `closed`: it has stopped until `connect` is called again.
     */
    connection: (state: 'online' | 'lost' | 'closed', why?: string) => void;
    /**
     * The battle state after each
     * message. Also emitted without a message after a reconnect, and after a match if there is a state already. An emitted
     * state is never mutated.
     */
    state: (state: ViewOf<Rules>, message?: MessageOf<Rules, Messages>) => void;
    /**
     * It is this player's turn: pass one of the choices to
     * `choose`. Emitted again if the opponent's move changes the choices.
     */
    choose: (choices: ChoiceOf<Rules>[]) => void;
    /**
     * The battle is over.
     */
    end: (end: End) => void;
    /**
     * The player has new tokens. Store them in place of the old ones.
     */
    tokens: (tokens: Tokens) => void;
};
export type Events<Rules, Messages> = ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>;
export type Message = {
    sequenceId: number;
    stateDelta?: StateDelta;
    type: string;
    data: any;
};
export type Offer = {
    choices: string[];
    at: number;
    isAnswered: boolean;
};
/** Error thrown when the server rejects a request or the client is closed. */
export declare class BattleError extends Error {
    code: string;
    details: string;
    name: string;
    /**
     * @param {string} what The request that failed.
     * @param {string} code The machine-readable error code.
     * @param {string} [details]
     */
    constructor(what: string, code: string, details?: string);
}
/**
 * A client for one player. It keeps its place in the queue and in its battle across reconnects and node failures.
 * @template [Rules=BuiltIn] The type of the game's rules, for scripted rules.
 * @template [Messages=Record<string, any>] Maps each message type of the rules to its data.
 */
export declare class BattleClient<Rules = BuiltIn, Messages = Record<string, any>> {
    #private;
    playerId: string;
    sessionId: string;
    /** This player's view of the battle; undefined before the first battle. @type {ViewOf<Rules> | undefined} */
    state: ViewOf<Rules> | undefined;
    /** The access token. If the server rejects it, replace it and call `connect` again. @type {string | undefined} */
    token: string | undefined;
    /** The refresh token. Replace it together with `token`. @type {string | undefined} */
    refreshToken: string | undefined;
    /**
     * @param {typeof Io} io The `io` function of socket.io-client 4.
     * @param {Options} options
     */
    constructor(io: typeof Io, { url, playerId, sessionId, token, refreshToken, protect, assign }: Options);
    /**
     * Adds a listener for an event. Returns a function that removes it.
     * @template {keyof Events<Rules, Messages>} Name
     * @param {Name} name
     * @param {Events<Rules, Messages>[Name]} listener
     */
    on<Name extends keyof Events<Rules, Messages>>(name: Name, listener: Events<Rules, Messages>[Name]): () => undefined;
    /** Whether a battle is in progress. */
    get fighting(): boolean;
    /** Connects, and resumes this session's battle if there is one. Rejects if the server refuses the connection. */
    connect(): Promise<void>;
    /** Leaves the queue and closes the connection. The server keeps a running battle open for another minute. */
    close(): void;
    /**
     * Joins the queue with a team. The client then emits `matchSuccess`, and `choose` once the battle has started. It emits
     * `matchmakingError` instead if the server switches to a pack that rejects the team.
     * @param {Joining<Rules>} given The team and options. Omit the team if the rules have no teams.
     */
    join(...given: Joining<Rules>): Promise<void>;
    /**
     * Leaves the queue, after reconnecting if necessary. A match that is made before the server gets the request is not
     * cancelled.
     */
    cancel(): Promise<void>;
    /**
     * Submits a choice. Call it once per `choose` event. Resolves to false if the battle continued without the choice, or
     * if the client has stopped.
     * @param {ChoiceOf<Rules>} choice
     */
    choose(choice: ChoiceOf<Rules>): Promise<boolean>;
    /** Surrenders the battle. A battle that is still waiting for the opponent to be ready ends without a winner. */
    surrender(): Promise<void>;
    /**
     * Sends any client event of the protocol, and retries until the server acknowledges it.
     * @template {keyof ClientEventsOf<Rules>} Name
     * @param {Name} name
     * @param {ClientEventsOf<Rules>[Name]['payload']} [payload]
     * @returns {Promise<ClientEventsOf<Rules>[Name]['data']>}
     */
    ask<Name extends keyof ClientEventsOf<Rules>>(name: Name, payload?: ClientEventsOf<Rules>[Name]['payload']): Promise<ClientEventsOf<Rules>[Name]['data']>;
}
export type Deferred<Value> = {
    promise: Promise<Value>;
    resolve: (value: Value) => void;
    reject: (error: Error) => void;
    done: boolean;
};
/**
 * Creates a guest player. Without a name, the server generates one. The guest cannot be used without its token, so
 * store the whole result.
 * @param {string} url
 * @param {string} [name] 1 to 30 characters.
 * @param {{ protect?: boolean }} [options] With `protect: false`, anyone who knows the guest's ID can act as the guest.
 * @returns {Promise<{ playerId: string, name: string, token?: string, refreshToken?: string }>} The tokens are absent if
 *   the server issued none.
 */
export declare function createGuest(url: string, name?: string, options?: {
    protect?: boolean;
}): Promise<{
    playerId: string;
    name: string;
    token?: string;
    refreshToken?: string;
}>;
/**
 * Protects a guest that has no token: from now on, its ID alone is not enough. Store the result.
 * @param {string} url
 * @param {string} playerId
 * @returns {Promise<Tokens>}
 */
export declare function claimGuest(url: string, playerId: string): Promise<Tokens>;
/**
 * Renames a player.
 * @param {string} url
 * @param {{ playerId: string, name: string, token?: string }} player
 */
export declare function rename(url: string, { playerId, name, token }: {
    playerId: string;
    name: string;
    token?: string;
}): Promise<void>;
