// biome-ignore-all lint: made by tsc of battles.js
import type { End, Message } from './api.js';
import type { BattleResult, ClockSnapshot, MissedMessages } from './protocol.js';
import type { State } from './state.js';
import type { Player } from './status.js';
export type Snapshot = {
    /**
     * Absent if there is no battle.
     */
    view?: any;
    /**
     * The ID of the last message in `view`: -1 before the first, and NaN if it is unknown.
     */
    sequence: number;
    /**
     * Whether the clocks have stopped. The views of most games do not say that it is over.
     */
    isStopped: boolean;
};
/** Converts a result in which the server has its own word for an aborted battle. @param {End} result @returns {End} */
export declare function endOf({ winner, reason, places, sides }: End): End;
/** Returns the `BATTLE_END` that has arrived during the sync. @param {State} state */
export declare const bufferedEnd: ({ sync }: State) => Message | undefined;
/** Whether the snapshot is of a running battle, or of one whose last message is still to be applied. @param {State} state @param {Snapshot} snapshot */
export declare function isRunning(state: State, { view, sequence, isStopped }: Snapshot): boolean;
/** Returns the result of a battle that a sync has found to be over. @param {State} state @param {Snapshot} [snapshot] @returns {End} */
export declare function missedResult(state: State, snapshot?: Snapshot): End;
/** Names the current battle, if its ID is not known yet. @param {State} state @param {string | undefined} id */
export declare function identify(state: State, id: string | undefined): State;
export declare const battleTransitions: {
    /** The queue, the private room or `openBattle` has given the player a seat. @param {State} state @param {{ id?: string }} battle @returns {State} */
    seated(state: State, { id }: {
        id?: string;
    }): State;
    /** A sync has found the player's battle running. @param {State} state @param {Snapshot} snapshot @returns {State} */
    resumed(state: State, { view, sequence }: Snapshot): State;
    /** A sync has found the player's battle over. @param {State} state @param {Snapshot} snapshot */
    lastView(state: State, snapshot: Snapshot): State;
    /** @param {State} state @param {{ result: End }} event @param {number} now */
    ended(state: State, { result }: {
        result: End;
    }, now: number): State;
    /** The client has left a correspondence battle, which goes on. @param {State} state */
    vacated(state: State): State;
    /** It applies to the player's battle, or to the one that `connect` is resuming, and never to a later one. @param {State} state */
    surrendering(state: State): State;
    /** `watch` has begun or, without an ID, is over. @param {State} state @param {{ id?: string }} battle */
    askingToWatch: (state: State, { id }: {
        id?: string;
    }) => State;
    /** @param {State} state */
    stoppedWatching: (state: State) => State;
};
/** The transitions for the server's events about a battle. */
export declare const battleEvents: {
    /** @param {State} state @param {{ roomId: string, game?: string, players: Player[], isCorrespondence?: boolean, keepsSeats?: boolean }} details */
    battleDetails(state: State, { roomId, game, players, isCorrespondence, keepsSeats }: {
        roomId: string;
        game?: string;
        players: Player[];
        isCorrespondence?: boolean;
        keepsSeats?: boolean;
    }): State;
    /** They are recorded together with the view that follows. @param {State} state @param {MissedMessages} missed */
    missedMessages(state: State, missed: MissedMessages): State;
    /** @param {State} state @param {{ roomId: string }} battle */
    battleReconnect: (state: State, { roomId }: {
        roomId: string;
    }) => State;
    /** @param {State} state @param {Omit<Message, 'sequenceId'> & { sequenceId?: number }} message */
    battleEvent(state: State, message: Omit<Message, 'sequenceId'> & {
        sequenceId?: number;
    }): State;
    /** @param {State} state @param {{ roomId: string, reason?: string, result?: BattleResult }} closed @param {number} now */
    roomClosed(state: State, closed: {
        roomId: string;
        reason?: string;
        result?: BattleResult;
    }, now: number): State;
    /** @param {State} state @param {{ snapshots: ClockSnapshot[] }} timers @param {number} now */
    timerSnapshot(state: State, { snapshots }: {
        snapshots: ClockSnapshot[];
    }, now: number): State;
    /** @param {State} state @param {{ disconnectedPlayerId: string, graceTimeRemaining: number }} opponent @param {number} now */
    opponentDisconnected: (state: State, { disconnectedPlayerId, graceTimeRemaining }: {
        disconnectedPlayerId: string;
        graceTimeRemaining: number;
    }, now: number) => State;
    /** @param {State} state @param {{ reconnectedPlayerId: string }} opponent */
    opponentReconnected: (state: State, { reconnectedPlayerId }: {
        reconnectedPlayerId: string;
    }) => State;
};
