// biome-ignore-all lint: made by tsc of correspondence.js
import type { BattleClient } from './client.js';
import type { BuiltIn, Joining, Seating, SeatOf } from './game.js';
import type { Correspondence as List } from './protocol.js';
/**
 * A player's correspondence battles. The first call of any method except `open` and `close` fills
 * `status.correspondence`, which the client then keeps up to date.
 * @template [Rules=BuiltIn]
 */
export declare class Correspondence<Rules = BuiltIn> {
    #private;
    /**
     * @param {Pick<BattleClient<any>, 'ask' | 'battle' | 'on' | 'status' | 'stopWatching' | 'subscribe'>} client
     * @param {object} host
     * @param {() => boolean} host.isOpening Whether the server has yet to announce the battle of `setOpening`.
     * @param {(roomId?: string) => void} host.setOpening
     * @param {(list: List) => void} host.listed
     * @param {() => void} host.leave
     */
    constructor(client: Pick<BattleClient<any>, 'ask' | 'battle' | 'on' | 'status' | 'stopWatching' | 'subscribe'>, host: {
        isOpening: () => boolean;
        setOpening: (roomId?: string) => void;
        listed: (list: List) => void;
        leave: () => void;
    });
    /** Fetches the player's battles and tickets. Those that wait for the player's move come first. @returns {Promise<List>} */
    list(): Promise<List>;
    /**
     * Asks for any opponent, or for a rematch. The ticket waits while the player is offline. `roomId` is null unless the battle starts at once.
     * @param {Joining<Rules>} given The team and options. The rule set defaults to the first one for correspondence.
     */
    request(...given: Joining<Rules>): Promise<{
        ticketId: string;
        roomId: string | null;
    }>;
    /**
     * Creates an invitation, which friends can `accept` while the player is offline.
     * @param {Joining<Rules, { seats?: number, options?: Record<string, unknown> }>} given As for `request`, with the number
     *   of players and values for the rule set's options.
     */
    invite(...given: Joining<Rules, {
        seats?: number;
        options?: Record<string, unknown>;
    }>): Promise<{
        ticketId: string;
        invitation: string;
    }>;
    /**
     * Accepts a friend's invitation. That starts the battle, unless more players have to accept: then `roomId` is null.
     * @param {string} invitation
     * @param {Seating<Rules>} given The team. Omit it if the rules have no teams.
     */
    accept(invitation: string, ...given: Seating<Rules>): Promise<{
        roomId: unknown extends Rules ? string : number extends SeatOf<Rules> ? string | null : string;
    }>;
    /** Withdraws a ticket or an invitation. @param {string} ticketId */
    cancel(ticketId: string): Promise<void>;
    /**
     * Opens a battle in place of the one that is open, and resolves once `status` has its view or its result. It is then
     * played like any other, and stays open across reconnects.
     * @param {string} roomId
     */
    open(roomId: string): Promise<void>;
    /** Leaves the open battle for now, and removes it from `status`. The battle goes on, and no `end` is emitted. */
    close(): Promise<void>;
}
