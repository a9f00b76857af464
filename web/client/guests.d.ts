// biome-ignore-all lint: made by tsc of guests.js
import type { LanguageOption, Urls } from './rest.js';
export type Tokens = {
    token: string;
    refreshToken?: string;
};
export declare const STORE_TOKENS = "Store `token` and `refreshToken` with the player ID, and pass them to BattleClient.";
/** Keeps the tokens of one client up to date. */
export declare class Login {
    #private;
    /**
     * @param {{ playerId: string } & Partial<Tokens>} player Its tokens are replaced in place.
     * @param {{ protect: boolean, language: string, isHeard: (event: string) => boolean, emit: (event: string, argument: unknown) => void }} options
     */
    constructor(player: {
        playerId: string;
    } & Partial<Tokens>, options: {
        protect: boolean;
        language: string;
        isHeard: (event: string) => boolean;
        emit: (event: string, argument: unknown) => void;
    });
    /** Notes that the server has accepted the access token. */
    accepted(): void;
    /** Notes that the server has rejected the access token. Returns whether the refresh token may help. */
    rejected(): boolean;
    /** Brings the tokens up to date before a handshake. If that fails, the handshake reports the cause. @param {string} url */
    update(url: string): Promise<void>;
}
/** Returns what this package remembers of a player. @param {string} playerId */
export declare const recall: (playerId: string) => (Partial<Tokens> & {
    claimKey?: string;
    isOpen?: boolean;
}) | undefined;
/**
 * @param {string} playerId
 * @param {NonNullable<ReturnType<typeof recall>>} guest
 */
export declare function remember(playerId: string, guest: NonNullable<ReturnType<typeof recall>>): void;
/** @param {{ accessToken: string, refreshToken: string }} auth @returns {Tokens} */
export declare const tokensOf: ({ accessToken, refreshToken }: {
    accessToken: string;
    refreshToken: string;
}) => Tokens;
/**
 * Creates a guest player. Without a name, the server generates one. The guest cannot be used without its token, so
 * store the whole result.
 * @param {Urls} url
 * @param {string} [name] 1 to 30 characters, not all invisible.
 * @param {LanguageOption & { protect?: boolean }} [options] With `protect: false`, the guest's ID is a secret that
 *   is enough to act as the guest.
 * @returns {Promise<{ playerId: string, name: string, token?: string, refreshToken?: string }>} The tokens are absent if
 *   the server issued none.
 */
export declare function createGuest(url: Urls, name?: string, options?: LanguageOption & {
    protect?: boolean;
}): Promise<{
    playerId: string;
    name: string;
    token?: string;
    refreshToken?: string;
}>;
/**
 * Protects a guest that has no token: from now on, its ID alone is not enough. Store the result.
 * @param {Urls} url
 * @param {string} playerId
 * @param {LanguageOption} [options]
 * @returns {Promise<Tokens>}
 */
export declare function claimGuest(url: Urls, playerId: string, options?: LanguageOption): Promise<Tokens>;
/**
 * Sends a request for tokens, and repeats it while its outcome is unknown.
 * @param {Urls} url
 * @param {string} route
 * @param {object} body
 * @param {string | undefined} language
 * @param {string} [key] The idempotency key.
 */
export declare function requestTokens(url: Urls, route: string, body: object, language: string | undefined, key?: string): Promise<any>;
/**
 * Renames a player.
 * @param {Urls} url
 * @param {{ playerId: string, name: string, token?: string }} player
 * @param {LanguageOption} [options]
 */
export declare function rename(url: Urls, { playerId, name, token }: {
    playerId: string;
    name: string;
    token?: string;
}, options?: LanguageOption): Promise<void>;
