// biome-ignore-all lint: made by tsc of client.js
import type { io as Io } from 'socket.io-client';
import type { BuiltIn, ChoiceOf, ClientEventsOf, Joining, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js';
import type { PrivateRoom } from './protocol.js';
import type { Status } from './status.js';
/** @import { io as Io } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Joining, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js' */
/** @import { PrivateRoom, TimerState } from './protocol.js' */
/** @import { State } from './state.js' */
/** @import { Status } from './status.js' */
import { Correspondence } from './correspondence.js';
import { BattleError } from './error.js';
export { BattleError };
export { claimGuest, createGuest, rename } from './guests.js';
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js';
export { clocksOf } from './status.js';
export { isForm } from './util.js';
export { games, leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js';
export type Battle = import('./api.js').Battle;
export type Clock = import('./api.js').Clock;
export type End = import('./api.js').End;
export type Message = import('./api.js').Message;
export type Offer = import('./api.js').Offer;
export type Options = import('./api.js').Options;
export type RoomOptions = import('./api.js').RoomOptions;
export type Tokens = import('./guests.js').Tokens;
export type OwnEvents<Rules, Messages> = import('./api.js').OwnEvents<Rules, Messages>;
export type Events<Rules, Messages> = ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>;
/** @typedef {import('./api.js').Battle} Battle */
/** @typedef {import('./api.js').Clock} Clock */
/** @typedef {import('./api.js').End} End */
/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./api.js').Offer} Offer */
/** @typedef {import('./api.js').Options} Options */
/** @typedef {import('./api.js').RoomOptions} RoomOptions */
/** @typedef {import('./guests.js').Tokens} Tokens */
/** @template Rules, Messages @typedef {import('./api.js').OwnEvents<Rules, Messages>} OwnEvents */
/** @template Rules, Messages @typedef {ServerEventsOf<Rules, Messages> & OwnEvents<Rules, Messages>} Events */
/**
 * A client for one player. It keeps its place in the queue and in its battle across reconnects and node failures.
 * @template [Rules=BuiltIn] The type of the game's rules, for scripted rules.
 * @template [Messages=Record<string, any>] Maps each message type of the rules to its data.
 */
export declare class BattleClient<Rules = BuiltIn, Messages = Record<string, any>> {
    #private;
    playerId: string;
    /** It changes if the client takes over another session. */
    sessionId: string;
    /** The view of the battle that is played or watched; undefined before the first battle. @type {ViewOf<Rules> | undefined} */
    state: ViewOf<Rules> | undefined;
    /** The access token. If the server rejects it, replace it and call `connect` again. @type {string | undefined} */
    token: string | undefined;
    /** The refresh token. Replace it together with `token`. @type {string | undefined} */
    refreshToken: string | undefined;
    /** The battle that is played or watched; undefined after its end. @type {Battle | undefined} */
    battle: Battle | undefined;
    /** The private room that the player is in. @type {PrivateRoom | undefined} */
    room: PrivateRoom | undefined;
    /** The player's correspondence battles. @type {Correspondence<Rules>} */
    correspondence: Correspondence<Rules>;
    /**
     * @param {typeof Io} io The `io` function of socket.io-client 4.
     * @param {Options} options
     */
    constructor(io: typeof Io, { url, playerId, game, sessionId, takeOver, yields, token, refreshToken, protect, assign, language, }: Options);
    /** All that a user interface shows. It is replaced on each change, and never mutated. @returns {Status<Rules, Messages>} */
    get status(): Status<Rules, Messages>;
    /**
     * Calls a listener with each new `status`. Returns a function that removes it.
     * @param {(status: Status<Rules, Messages>) => void} listener
     */
    subscribe(listener: (status: Status<Rules, Messages>) => void): () => undefined;
    /**
     * Adds a listener for an event. Returns a function that removes it.
     * @template {keyof Events<Rules, Messages>} Name
     * @param {Name} name
     * @param {Events<Rules, Messages>[Name]} listener
     */
    on<Name extends keyof Events<Rules, Messages>>(name: Name, listener: Events<Rules, Messages>[Name]): () => undefined;
    /** The URL of the node in use. */
    get nodeUrl(): string;
    /** Whether the player is in a running battle. */
    get fighting(): boolean;
    /** Whether the client is watching a battle. */
    get watching(): boolean;
    /** This player's clock as of now; undefined outside a battle. @returns {Clock | undefined} */
    get clock(): Clock | undefined;
    /** Connects, and resumes this session's room and battle, if any. Rejects if the server refuses the connection. */
    connect(): Promise<void>;
    /**
     * Leaves the queue and closes the connection. The server keeps a running battle open for another minute.
     * @param {{ keepQueue?: boolean }} [options] With `keepQueue`, the next client can take over the place in the queue.
     */
    close(options?: {
        keepQueue?: boolean;
    }): void;
    /**
     * Joins the queue with a team. The client then emits `matchSuccess`, and `choose` once the battle has started. It emits
     * `matchmakingError` instead if the server switches to a pack that rejects the team, or if a rematch is declined.
     * @param {Joining<Rules>} given The team and options. Omit the team if the rules have no teams.
     */
    join(...given: Joining<Rules>): Promise<void>;
    /**
     * Leaves the queue, after reconnecting if necessary. A match that is made before the server gets the request is not
     * cancelled.
     */
    cancel(): Promise<void>;
    /** Declines one of `status.rematchOffers`. @param {string} roomId */
    declineRematch(roomId: string): Promise<void>;
    /** Sends up to 1,024 characters to the players of the battle that has ended. See `status.postBattleChat`. @param {string} text */
    sendPostBattleChat(text: string): Promise<void>;
    /**
     * Submits a choice. Call it once per `choose` event. Resolves to false if the battle continued without the choice, or
     * if the client has stopped. If a form's value is refused, it rejects with the code `CHOICE_REFUSED` and the reason in
     * `details`: call it again with another value. It rejects with `OUTCOME_UNKNOWN` if the ack was lost and another battle
     * has begun.
     * @param {ChoiceOf<Rules>} choice
     * @param {number} [prompt] The `status.prompt` that the player saw. If that is over, the choice is not sent.
     */
    choose(choice: ChoiceOf<Rules>, prompt?: number): Promise<boolean>;
    /**
     * Submits one of `status.optional`, or a value for a form among them. The player's move stays open. Resolves to false
     * if the battle is over, and rejects with the code `CHOICE_REFUSED` if the choice is invalid, too fast or out of date.
     * @param {OptionalChoiceOf<Rules>} choice
     */
    chooseOptional(choice: OptionalChoiceOf<Rules>): Promise<boolean>;
    /**
     * Surrenders the battle, which goes on if enough players remain. One that is still waiting for a player to be ready ends without a winner.
     * A second call within a second is the same click, so it spares a battle that has begun meanwhile without being asked for.
     */
    surrender(): Promise<void>;
    /**
     * Fetches all players' clocks, in the order of their seats. The list is empty for spectators and outside a battle.
     * @returns {Promise<(Clock & { playerId: string })[]>}
     */
    clocks(): Promise<(Clock & {
        playerId: string;
    })[]>;
    /**
     * Watches a battle, also after a reconnect. The client emits `battle`, `state` and `end`.
     * @param {string} battleId From `liveBattles`, or a player's `battle.id`.
     */
    watch(battleId: string): Promise<void>;
    /** Stops watching. No `end` is emitted. */
    stopWatching(): Promise<void>;
    /**
     * Creates a private room, with this player as its host. Others join it with its `config.roomCode`.
     * @param {RoomOptions} [options]
     */
    createRoom(options?: RoomOptions): Promise<PrivateRoom>;
    /**
     * Joins a private room, unless the player is already in it. Its spectators watch each of its battles automatically.
     * @param {string} roomCode
     * @param {{ password?: string, spectator?: boolean }} [options]
     */
    joinRoom(roomCode: string, { password, spectator }?: {
        password?: string;
        spectator?: boolean;
    }): Promise<PrivateRoom>;
    /**
     * Looks up a private room without joining it.
     * @param {string} roomCode
     * @returns {Promise<PrivateRoom | undefined>}
     */
    findRoom(roomCode: string): Promise<PrivateRoom | undefined>;
    /** Leaves the private room, if the player is in one. */
    leaveRoom(): Promise<void>;
    /**
     * Gets ready for the room's next battle. The host calls `startBattle` or `setHostReady` instead.
     * @param {Seating<Rules>} given The team, as for `join`. Omit it if the rules have no teams.
     */
    setReady(...given: Seating<Rules>): Promise<void>;
    /**
     * Shows the other members that the host wants the next battle. Without `autoStart`, the host still calls `startBattle`.
     * @param {Seating<Rules>} given The team, as for `setReady`.
     */
    setHostReady(...given: Seating<Rules>): Promise<void>;
    /** Undoes `setReady` or `setHostReady`. */
    clearReady(): Promise<void>;
    /**
     * Starts the room's battle. Only the host may, once the other players are ready.
     * @param {Seating<Rules> | []} given The host's team. Omit it if the rules have no teams, or if the host is a spectator.
     */
    startBattle(...given: Seating<Rules> | []): Promise<void>;
    /**
     * Takes a free seat in the room.
     * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
     */
    switchToPlayer(...given: Seating<Rules>): Promise<void>;
    /**
     * Seats one more of the server's bots in the room, or gets one from the last battle ready. Only the host may.
     * @param {Seating<Rules>} given The bot's team. Omit it if the rules have no teams.
     */
    addBot(...given: Seating<Rules>): Promise<void>;
    /** Takes a seat, counted from 0, or swaps with whoever has it. The host may move another player. @param {number} seat @param {string} [playerId] */
    chooseSeat(seat: number, playerId?: string): Promise<void>;
    /** Gives up the seat in the room, and stays as a spectator. */
    switchToSpectator(): Promise<void>;
    /** Changes the given settings of the room. Only the host may. @param {RoomOptions} options */
    configureRoom(options: RoomOptions): Promise<void>;
    /** Removes a member from the room. The host may; with `autoStart`, any player may remove one who is offline. @param {string} playerId */
    kick(playerId: string): Promise<void>;
    /** Lets a player whom the host has removed join again at once. Only the host may. @param {string} playerId */
    readmit(playerId: string): Promise<void>;
    /** Makes another member the host. Only the host may. @param {string} playerId */
    transferHost(playerId: string): Promise<void>;
    /**
     * Sends any client event of the protocol, and retries until the server acknowledges it.
     * @template {keyof ClientEventsOf<Rules>} Name
     * @param {Name} name
     * @param {ClientEventsOf<Rules>[Name]['payload']} [payload]
     * @returns {Promise<ClientEventsOf<Rules>[Name]['data']>}
     */
    ask<Name extends keyof ClientEventsOf<Rules>>(name: Name, payload?: ClientEventsOf<Rules>[Name]['payload']): Promise<ClientEventsOf<Rules>[Name]['data']>;
}
