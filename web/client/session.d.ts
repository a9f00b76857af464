// biome-ignore-all lint: made by tsc of session.js
import type { io as Io } from 'socket.io-client';
import type { RequestOptions } from './connection.js';
import type { Login } from './guests.js';
import type { Event } from './reducer.js';
import type { State } from './state.js';
import { Connection } from './connection.js';
import { BattleError } from './error.js';
export type Options = {
    url: string | string[];
    assign?: boolean;
    game?: string;
    takeOver: boolean;
    yields: boolean;
    language: string;
    login: Login;
    changed: (before: State, after: State) => void;
    /**
     * Gets each event of the server, after the state has changed.
     */
    heard: (name: string, args: any[]) => void;
};
export type Ask = (name: string, payload?: unknown) => Promise<any>;
/** @param {unknown} error */
export declare const isNotLegal: (error: unknown) => boolean;
export declare class Session {
    #private;
    state: State;
    connection: Connection;
    /**
     * @param {typeof Io} io
     * @param {{ playerId: string, sessionId: string, token?: string }} client Its `sessionId` is replaced after a takeover.
     * @param {Options} options
     */
    constructor(io: typeof Io, client: {
        playerId: string;
        sessionId: string;
        token?: string;
    }, { game, takeOver, yields, language, changed, heard, ...options }: Options);
    /** Applies an event of the server, and returns whether it concerns this client. @param {string} name @param {unknown} argument */
    hear(name: string, argument: unknown): boolean;
    /** @param {Event} event */
    dispatch(event: Event): void;
    /** Stops until `connecting` is dispatched. @param {BattleError} error @param {boolean} [keepQueue] */
    stop(error: BattleError, keepQueue?: boolean): void;
    /** Sends a request, and resolves to the data of its ack. @param {string} name @param {unknown} [payload] @param {RequestOptions} [options] */
    ask(name: string, payload?: unknown, options?: RequestOptions): Promise<any>;
    /** @param {Ask} ask */
    fetchRoom(ask: Ask): Promise<void>;
    /**
     * Sends a choice, and resolves to false if it is no longer wanted before that. It may itself have ended the battle, so
     * a lost ack is fetched even then.
     * @param {unknown} choice
     * @param {RequestOptions} options
     */
    submit(choice: unknown, options: RequestOptions): Promise<boolean>;
    /** Submits a choice for the open prompt. Resolves to false if it is too late. @param {unknown} choice */
    choose(choice: unknown): Promise<boolean>;
    /** Sends a surrender. The server rejects it only if the battle is over. */
    surrender(): Promise<void>;
}
