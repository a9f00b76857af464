// biome-ignore-all lint: made by tsc of client.js
/** @import { io as Io, Socket } from 'socket.io-client' */
/** @import { BuiltIn, ChoiceOf, ClientEventsOf, Form, Joining, MessageOf, OfferOf, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js' */
/** @import { ClockSnapshot, PrivateRoom, PrivateRoomNews, SessionClosing, StateDelta, TimerState } from './protocol.js' */
/** @import { Closed, Status } from './status.js' */
/** @import { Deferred } from './util.js' */
import type { io as Io } from 'socket.io-client';
import type { BuiltIn, ChoiceOf, ClientEventsOf, Form, Joining, MessageOf, OfferOf, OptionalChoiceOf, Seating, ServerEventsOf, ViewOf } from './game.js';
import type { PrivateRoom, StateDelta } from './protocol.js';
import type { Status } from './status.js';
import { Correspondence } from './correspondence.js';
import { BattleError } from './error.js';
export { BattleError };
export { claimGuest, createGuest, rename } from './guests.js';
export { bindEmail, logIn, logInByEmail, logOut, sendEmailCode } from './logins.js';
export { clocksOf } from './status.js';
export { leaderboard, liveBattles, ratingHistory, ratings, ruleSet, ruleSets } from './rest.js';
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
     * Whether `connect` continues the player's battle, private room or search from any other
     * tab or device. Defaults to true if no `sessionId` is given.
     */
    takeOver?: boolean;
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
    /**
     * A language tag for the server's texts: Chinese for `zh`, and otherwise English. Defaults
     * to the user's language.
     */
    language?: string;
};
export type Battle = {
    /**
     * What `watch` takes. A client that resumes another's session may not know it.
     */
    id: string | undefined;
    role: 'player' | 'spectator';
};
export type Clock = {
    /**
     * Whether it is counting down.
     */
    running: boolean;
    /**
     * For this choice; absent if there is no limit.
     */
    turn?: number;
    /**
     * For the whole battle; absent if there is no limit.
     */
    total?: number;
};
export type RoomOptions = {
    /**
     * Defaults to the pack's default rule set.
     */
    ruleSetId?: string;
    /**
     * Needed to join the room, which then accepts no spectators. An empty one removes it.
     */
    password?: string;
};
export type Tokens = import('./guests.js').Tokens;
export type End = {
    /**
     * The winner's ID; null if there is none; absent if this client missed the end.
     */
    winner?: string | null;
    /**
     * The reason from `BATTLE_END`, `rules_failed`, `expired` if nobody moved for too long,
     * `given_up` if the server aborted the battle otherwise, or `missed` if it ended while this client was disconnected and the server no longer has the result.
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
     * It is this player's turn: pass one of the choices, or a value
     * for one of the forms among them, to `choose`. Emitted again if the opponent's move changes the choices.
     */
    choose: (choices: OfferOf<Rules>[]) => void;
    /**
     * The client has entered a battle. Emitted before its first `state`.
     */
    battle: (battle: Battle) => void;
    /**
     * The server has started, paused or reset this player's clock.
     */
    clock: (clock: Clock) => void;
    /**
     * The private room has
     * changed, or the player is no longer in it.
     */
    room: (room: PrivateRoom | undefined, why?: 'left' | 'kicked' | 'closed') => void;
    /**
     * The server refused to protect the guest, who connects without a token.
     */
    claimError: (error: BattleError) => void;
    /**
     * The battle is over, and the ratings include it.
     */
    end: (end: End) => void;
    /**
     * The operator has sent a text to the players.
     */
    announcement: (announcement: {
        text: string;
    }) => void;
    /**
     * The client has fetched the player's correspondence battles.
     */
    correspondence: (list: import('./protocol.js').Correspondence) => void;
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
    hasForm: boolean;
    entries: any[];
    /**
     * The same as JSON.
     */
    choices: string[];
    /**
     * When they were emitted.
     */
    at: number;
    /**
     * This client's number for the prompt.
     */
    prompt: number;
    /**
     * The server's. Nodes of version 0.3.0 have none.
     */
    serverPrompt?: number;
    isAnswered?: boolean;
    isSending?: boolean;
};
/**
 * Whether an entry of the `choose` event is a form, whose `$form` is the JSON Schema of the values that it accepts.
 * @param {unknown} entry
 * @returns {entry is Form}
 */
export declare function isForm(entry: unknown): entry is Form;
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
    constructor(io: typeof Io, { url, playerId, sessionId, takeOver, token, refreshToken, protect, assign, language }: Options);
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
     * if the client has stopped. If a form's value is refused, it rejects with the code `CHOICE_REFUSED` and the reason in
     * `details`: call it again with another value.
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
    /** Surrenders the battle. A battle that is still waiting for the opponent to be ready ends without a winner. */
    surrender(): Promise<void>;
    /**
     * Fetches both players' clocks, in the order of their seats. The list is empty for spectators and outside a battle.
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
     * Gets ready for the room's next battle. The host calls `startBattle` instead.
     * @param {Seating<Rules>} given The team, as for `join`. Omit it if the rules have no teams.
     */
    setReady(...given: Seating<Rules>): Promise<void>;
    /** Undoes `setReady`. */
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
     * Seats one of the server's bots in the room, ready for one battle. Only the host may.
     * @param {Seating<Rules>} given The bot's team. Omit it if the rules have no teams.
     */
    addBot(...given: Seating<Rules>): Promise<void>;
    /** Gives up the seat in the room, and stays as a spectator. */
    switchToSpectator(): Promise<void>;
    /** Changes the given settings of the room. Only the host may. @param {RoomOptions} options */
    configureRoom(options: RoomOptions): Promise<void>;
    /** Removes a member from the room. Only the host may. @param {string} playerId */
    kick(playerId: string): Promise<void>;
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
