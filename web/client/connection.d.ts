// biome-ignore-all lint: made by tsc of connection.js
import type { io as Io, Socket } from 'socket.io-client';
import type { Login } from './guests.js';
import type { Closed } from './status.js';
import type { Deferred } from './util.js';
/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { Login } from './guests.js' */
/** @import { SessionClosing } from './protocol.js' */
/** @import { Closed } from './status.js' */
/** @import { Deferred } from './util.js' */
import { BattleError } from './error.js';
export type Owner = {
    /**
     * Returns the query of a handshake, given the last sockets' IDs.
     */
    handshake: (sockets: string[]) => Record<string, unknown>;
    token: () => string | undefined;
    connected: () => void;
    dropped: (why: string) => void;
    /**
     * The server does not want this client. The owner calls `close`.
     */
    refused: (error: BattleError) => void;
    /**
     * Whether this event must wait for code that awaits an ack.
     */
    isEarly: (name: string) => boolean;
    heard: (name: string, args: any[]) => void;
};
export type RequestOptions = {
    /**
     * Checked before each attempt. If it returns false, the request resolves to undefined.
     */
    wanted?: () => boolean;
    /**
     * With this, a request that was sent and is no longer wanted is repeated for its
     * answer. If it returns false, the request rejects with `OUTCOME_UNKNOWN`.
     */
    mayRepeat?: () => boolean;
    /**
     * With this, the request does not wait for `ready`. It throws to end the request.
     */
    check?: () => void;
    /**
     * The server's number for the prompt that the request answers.
     */
    prompt?: number;
};
export declare class Connection {
    #private;
    /** The current socket, while it is connecting or connected. @type {Socket | undefined} */
    socket: Socket | undefined;
    /** The owner resolves it once requests may be sent. It is rejected while the connection is closed. @type {Deferred<void>} */
    ready: Deferred<void>;
    /**
     * @param {typeof Io} io
     * @param {{ url: string | string[], assign?: boolean, login: Login }} options
     * @param {Owner} owner
     */
    constructor(io: typeof Io, { url, assign, login }: {
        url: string | string[];
        assign?: boolean;
        login: Login;
    }, owner: Owner);
    /** The URL in use. */
    get url(): string;
    open(): void;
    /** Disconnects, and rejects all requests until `open` is called. @param {BattleError} error @returns {Closed} */
    close(error: BattleError): Closed;
    /** Replaces the socket: first by one to the same node, then to the next. @param {string} why */
    reconnect(why: string): void;
    /**
     * Sends an event until the server acknowledges it, and resolves to the ack.
     * @param {string} name
     * @param {unknown} [payload]
     * @param {RequestOptions} [options]
     * @returns {Promise<any>}
     */
    request(name: string, payload?: unknown, { wanted, mayRepeat, check, prompt }?: RequestOptions): Promise<any>;
}
