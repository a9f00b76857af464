// biome-ignore-all lint: made by tsc of client.js
/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Joining, MessageOf, ServerEventsOf, ViewOf } from './game.js' */
/** @import { StateDelta } from './protocol.js' */
import type { io as Io } from 'socket.io-client';
import type { BuiltIn, ChoiceOf, ClientEventsOf, Joining, MessageOf, ServerEventsOf, ViewOf } from './game.js';
import type { StateDelta } from './protocol.js';
export type Options = {
    /**
     * Where the server is, with its path if it has one; or where its nodes are.
     */
    url: string | string[];
    /**
     * Who plays.
     */
    playerId: string;
    /**
     * Which tab or program of this player it is. Who comes back with the same one goes on in
     * the battle that he left.
     */
    sessionId?: string;
    /**
     * The access token; guests need none.
     */
    token?: string;
    /**
     * Whether to ask the server in good time for another node, for when this one is lost; by
     * default if only one address is given.
     */
    assign?: boolean;
};
export type End = {
    /**
     * The winner's id, null if nobody has won; absent if this client was away.
     */
    winner?: string | null;
    /**
     * As in `BATTLE_END`; `given_up` by the server, or `missed` by this client.
     */
    reason: string;
};
export type OwnEvents<Rules, Messages> = {
    /**
     * `lost`: it is looking for the
     * server; `closed`: it has stopped, until `connect` is called again.
     */
    connection: (state: 'online' | 'lost' | 'closed', why?: string) => void;
    /**
     * The battle after each message;
     * without one after a match, if there is something to see then, and after a lost connection. A state that was told is
     * never changed later.
     */
    state: (state: ViewOf<Rules>, message?: MessageOf<Rules, Messages>) => void;
    /**
     * It is this player's turn: pass one of them to `choose`. It comes
     * again if the opponent changes what may be chosen.
     */
    choose: (choices: ChoiceOf<Rules>[]) => void;
    /**
     * The battle is over.
     */
    end: (end: End) => void;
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
/** What the server refused. */
export declare class BattleError extends Error {
    code: string;
    details: string;
    name: string;
    /**
     * @param {string} what What was asked for.
     * @param {string} code The server's word for programs.
     * @param {string} [details]
     */
    constructor(what: string, code: string, details?: string);
}
/**
 * A player who is connected. It keeps its place in the queue and in its battle over lost connections and lost nodes.
 * @template [Rules=BuiltIn] The type of the game's rules, if they are a studio's own.
 * @template [Messages=Record<string, any>] What they tell: the data of each type.
 */
export declare class BattleClient<Rules = BuiltIn, Messages = Record<string, any>> {
    #private;
    playerId: string;
    sessionId: string;
    /** The battle as this player may see it; undefined before the first one. @type {ViewOf<Rules> | undefined} */
    state: ViewOf<Rules> | undefined;
    /** May be replaced before `connect` is called again, if the server refused the old one. @type {string | undefined} */
    token: string | undefined;
    /**
     * @param {typeof Io} io That of socket.io-client 4.
     * @param {Options} options
     */
    constructor(io: typeof Io, { url, playerId, sessionId, token, assign }: Options);
    /**
     * Calls the listener at each event of this name; gives a function that ends this.
     * @template {keyof Events<Rules, Messages>} Name
     * @param {Name} name
     * @param {Events<Rules, Messages>[Name]} listener
     */
    on<Name extends keyof Events<Rules, Messages>>(name: Name, listener: Events<Rules, Messages>[Name]): () => undefined;
    /** Whether there is a battle that is not over. */
    get fighting(): boolean;
    /** Connects, and goes on in the battle that this session left, if there is one. Fails if the player is refused. */
    connect(): Promise<void>;
    /** Ends the connection. A battle goes on for another minute. */
    close(): void;
    /**
     * Queues with a team. What follows is told by `matchSuccess`, and by `choose` when the battle has begun; or by
     * `matchmakingError` if the server changes to a pack that refuses the team.
     * @param {Joining<Rules>} given The team, and options; rules without teams need none.
     */
    join(...given: Joining<Rules>): Promise<void>;
    /** Leaves the queue. A match that was made before still counts. */
    cancel(): Promise<void>;
    /**
     * Makes a choice, once for each time that it is asked for. False if the battle went on without it, or the client has
     * stopped.
     * @param {ChoiceOf<Rules>} choice
     */
    choose(choice: ChoiceOf<Rules>): Promise<boolean>;
    /** Gives the battle up, now or as soon as the server takes it. */
    surrender(): Promise<void>;
    /**
     * Asks the server anything of the protocol, as often as it takes to get an answer.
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
 * Makes a guest with this name, or with one that the server makes up.
 * @param {string} url
 * @param {string} [name] 1 to 30 characters.
 * @returns {Promise<{ playerId: string, name: string, token?: string }>} The token is there if the server wants one.
 */
export declare function createGuest(url: string, name?: string): Promise<{
    playerId: string;
    name: string;
    token?: string;
}>;
/**
 * Gives a player another name.
 * @param {string} url
 * @param {{ playerId: string, name: string, token?: string }} player
 */
export declare function rename(url: string, { playerId, name, token }: {
    playerId: string;
    name: string;
    token?: string;
}): Promise<void>;
