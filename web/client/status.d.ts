// biome-ignore-all lint: made by tsc of status.js
import type { Battle, Clock, End } from './api.js';
import type { BuiltIn, MessageOf, OfferOf, OptionalOfferOf, SeatOf, ViewOf } from './game.js';
import type { Correspondence, PrivateRoom, RematchOffer, SessionClosing, TimerConfig, TimerState } from './protocol.js';
export type Player = {
    id: string;
    name: string;
    /**
     * While they are disconnected: the end of their grace period, as a `performance.now()`.
     */
    awayUntil?: number;
    /**
     * Whether the battle goes on without them, because they have left or lost on time.
     */
    hasLeft?: boolean;
    /**
     * Whether the rules have eliminated them. With hidden turns, only they are told.
     */
    isOut?: boolean;
};
export type Queue = {
    game?: string;
    ruleSetId?: string;
    rematchOf?: string;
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
     * Present while the player looks for an opponent, or
     * offers a live rematch.
     */
    queue?: Queue;
    /**
     * The rematches that other players offer.
     */
    rematchOffers: RematchOffer[];
    room?: PrivateRoom;
    /**
     * Whether `room` is absent because another member has removed the player.
     */
    wasKicked?: boolean;
    /**
     * The battle that is played or watched. It stays after its end, until the next one.
     */
    battle?: Battle;
    /**
     * The game of `battle`.
     */
    game?: string;
    /**
     * Whether the players of `battle` may leave and come back at any time.
     */
    isCorrespondence: boolean;
    /**
     * Whether a player who is away can lose only on time. `awayUntil` is then no deadline.
     */
    keepsSeats?: boolean;
    /**
     * Absent for a spectator.
     */
    seat?: SeatOf<Rules>;
    /**
     * In the order of their seats.
     */
    players: Player[];
    view?: ViewOf<Rules>;
    /**
     * The last 200. In a scripted game, they include those that were sent
     * while this client was away.
     */
    messages: MessageOf<Rules, Messages>[];
    /**
     * How many of the battle's messages this client has missed for good.
     */
    lostMessages: number;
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
     * The last 200 texts that the players have sent since the end.
     */
    postBattleChat: {
        seat: number;
        text: string;
    }[];
    /**
     * The operator's last announcement.
     */
    announcement?: {
        text: string;
    };
};
/** @import { Battle, Clock, End } from './api.js' */
/** @import { BuiltIn, MessageOf, OfferOf, OptionalOfferOf, SeatOf, ViewOf } from './game.js' */
/** @import { Correspondence, PrivateRoom, RematchOffer, SessionClosing, TimerConfig, TimerState } from './protocol.js' */
/**
 * @typedef {object} Player A player of the battle.
 * @property {string} id
 * @property {string} name
 * @property {number} [awayUntil] While they are disconnected: the end of their grace period, as a `performance.now()`.
 * @property {boolean} [hasLeft] Whether the battle goes on without them, because they have left or lost on time.
 * @property {boolean} [isOut] Whether the rules have eliminated them. With hidden turns, only they are told.
 */
/** @typedef {{ game?: string, ruleSetId?: string, rematchOf?: string }} Queue What the player has asked the queue for. */
/** @typedef {{ code: string } & Partial<SessionClosing>} Closed Why the client has stopped. */
/**
 * @template [Rules=BuiltIn]
 * @template [Messages=Record<string, any>]
 * @typedef {object} Status
 * @property {'connecting' | 'online' | 'lost' | 'closed'} connection Unless it is `online`, the rest may be out of date.
 * @property {Closed} [closed]
 * @property {Queue} [queue] Present while the player looks for an opponent, or
 *   offers a live rematch.
 * @property {RematchOffer[]} rematchOffers The rematches that other players offer.
 * @property {PrivateRoom} [room]
 * @property {boolean} [wasKicked] Whether `room` is absent because another member has removed the player.
 * @property {Battle} [battle] The battle that is played or watched. It stays after its end, until the next one.
 * @property {string} [game] The game of `battle`.
 * @property {boolean} isCorrespondence Whether the players of `battle` may leave and come back at any time.
 * @property {boolean} [keepsSeats] Whether a player who is away can lose only on time. `awayUntil` is then no deadline.
 * @property {SeatOf<Rules>} [seat] Absent for a spectator.
 * @property {Player[]} players In the order of their seats.
 * @property {ViewOf<Rules>} [view]
 * @property {MessageOf<Rules, Messages>[]} messages The last 200. In a scripted game, they include those that were sent
 *   while this client was away.
 * @property {number} lostMessages How many of the battle's messages this client has missed for good.
 * @property {OfferOf<Rules>[]} choices Empty unless the player must choose.
 * @property {OptionalOfferOf<Rules>[]} optional What the player may pass to `chooseOptional`, in or out of turn.
 * @property {number} [prompt] Identifies the question that `choices` answer. It stays if only the opponent has moved.
 * @property {boolean} isSending Whether a choice is waiting for the server's answer.
 * @property {Clock[]} clocks In the order of the seats, as of `clocksAt`. `clocksOf` counts them down.
 * @property {number} clocksAt A `performance.now()`.
 * @property {End} [result] Without `battle`, it is that of a battle that ended before this client connected.
 * @property {Correspondence & { at: number }} [correspondence] The player's correspondence battles, once they have been
 *   asked for. Each `msLeft` is as of `at`, a `performance.now()`.
 * @property {{ seat: number, text: string }[]} postBattleChat The last 200 texts that the players have sent since the end.
 * @property {{ text: string }} [announcement] The operator's last announcement.
 */
/** The one empty list, so that an empty field of the status stays the same value. @type {any[]} */
export declare const NONE: any[];
/** The status of a client that has not connected yet. @type {Status<any, any>} */
export declare const INITIAL_STATUS: Status<any, any>;
/** Holds a client's status, and tells the subscribers of each change. */
export declare class StatusStore {
    status: Status<any, any>;
    /** @type {Set<(status: Status<any, any>) => void>} */
    subscribers: Set<(status: Status<any, any>) => void>;
    /** Replaces the status, if anything has changed. @param {Status<any, any>} status */
    publish(status: Status<any, any>): void;
}
/**
 * Returns all players' clocks as of now.
 * @param {Pick<Status, 'clocks' | 'clocksAt'>} status
 * @returns {Clock[]}
 */
export declare const clocksOf: (status: Pick<Status, 'clocks' | 'clocksAt'>) => Clock[];
/** Returns all players' clocks at a `performance.now()`. @param {Pick<Status, 'clocks' | 'clocksAt'>} status @param {number} now */
export declare const clocksAt: ({ clocks, clocksAt }: Pick<Status, 'clocks' | 'clocksAt'>, now: number) => Clock[];
/**
 * Returns a clock as it is some seconds after a reading.
 * @param {TimerState & { hasActiveAnimations?: boolean, isHidden?: boolean }} reading
 * @param {TimerConfig} limits
 * @param {number} seconds
 */
export declare function clockOf({ state, hasActiveAnimations, remainingTurnTime, remainingTotalTime, isHidden }: TimerState & {
    hasActiveAnimations?: boolean;
    isHidden?: boolean;
}, limits: TimerConfig, seconds: number): Clock;
