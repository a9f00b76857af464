// biome-ignore-all lint: made by tsc of status.js
import type { Battle, Clock, End } from './client.js';
import type { BuiltIn, MessageOf, OfferOf, OptionalOfferOf, ViewOf } from './game.js';
import type { Correspondence, PrivateRoom, SessionClosing, TimerConfig, TimerState } from './protocol.js';
export type Player = {
    id: string;
    name: string;
    /**
     * While they are disconnected: the end of their grace period, as a `performance.now()`.
     */
    awayUntil?: number;
};
export type Closed = {
    code: string;
} & Partial<SessionClosing>;
export type Status<Rules = BuiltIn, Messages = Record<string, any>> = {
    /**
     * Unless it is `online`, the rest may be out of date.
     */
    connection: 'connecting' | 'online' | 'lost' | 'closed';
    closed?: Closed;
    /**
     * Present while the player looks for an opponent.
     */
    queue?: {
        ruleSetId?: string;
    };
    room?: PrivateRoom;
    /**
     * The battle that is played or watched. It stays after its end, until the next one.
     */
    battle?: Battle;
    /**
     * Whether the players of `battle` may leave and come back at any time.
     */
    isCorrespondence: boolean;
    /**
     * Absent for a spectator.
     */
    seat?: 0 | 1;
    /**
     * In the order of their seats.
     */
    players: Player[];
    view?: ViewOf<Rules>;
    /**
     * The last 200 that this client has received.
     */
    messages: MessageOf<Rules, Messages>[];
    /**
     * Empty unless the player must choose.
     */
    choices: OfferOf<Rules>[];
    /**
     * What the player may pass to `chooseOptional`, in or out of turn.
     */
    optional: OptionalOfferOf<Rules>[];
    /**
     * Identifies the question that `choices` answer. It stays if only the opponent has moved.
     */
    prompt?: number;
    /**
     * Whether a choice is waiting for the server's answer.
     */
    isSending: boolean;
    /**
     * In the order of the seats, as of `clocksAt`. `clocksOf` counts them down.
     */
    clocks: Clock[];
    /**
     * A `performance.now()`.
     */
    clocksAt: number;
    /**
     * Without `battle`, it is that of a battle that ended before this client connected.
     */
    result?: End;
    /**
     * The player's correspondence battles, once they have been
     * asked for. Each `msLeft` is as of `at`, a `performance.now()`.
     */
    correspondence?: Correspondence & {
        at: number;
    };
    /**
     * The operator's last announcement.
     */
    announcement?: {
        text: string;
    };
};
export type Session = Pick<Status, 'connection' | 'closed' | 'queue' | 'room' | 'battle' | 'prompt' | 'isSending'> & {
    choices?: any[];
    optional?: any[];
};
/** The status of a client that has not connected yet. @type {Status<any, any>} */
export declare const INITIAL_STATUS: Status<any, any>;
/** Builds a client's status from its events, and tells the subscribers of each change. */
export declare class StatusStore {
    #private;
    status: Status<any, any>;
    /** @type {Set<(status: Status<any, any>) => void>} */
    subscribers: Set<(status: Status<any, any>) => void>;
    /** @param {string} playerId */
    constructor(playerId: string);
    /** Records an event of the server or the client. @param {string} name @param {any[]} args */
    hear(name: string, [argument, message]: any[]): void;
    /** Replaces the status, if anything has changed. @param {Session} session */
    publish({ choices, optional, ...session }: Session): void;
}
/**
 * Returns both players' clocks as of now.
 * @param {Pick<Status, 'clocks' | 'clocksAt'>} status
 * @returns {Clock[]}
 */
export declare function clocksOf({ clocks, clocksAt }: Pick<Status, 'clocks' | 'clocksAt'>): Clock[];
/**
 * Returns a clock as it is some seconds after a reading.
 * @param {TimerState & { hasActiveAnimations?: boolean }} reading
 * @param {TimerConfig} limits
 * @param {number} seconds
 */
export declare function clockOf({ state, hasActiveAnimations, remainingTurnTime, remainingTotalTime }: TimerState & {
    hasActiveAnimations?: boolean;
}, limits: TimerConfig, seconds: number): Clock;
