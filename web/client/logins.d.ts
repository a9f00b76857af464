// biome-ignore-all lint: made by tsc of logins.js
import type { Tokens } from './guests.js';
import type { GameOptions, LanguageOption, Urls } from './rest.js';
export type Account = {
    playerId: string;
    name: string;
} & Tokens;
export type ExternalLogin = {
    playerId: string;
    playerName: string;
    auth: {
        accessToken: string;
        refreshToken: string;
    };
};
/** @typedef {{ playerId: string, name: string } & Tokens} Account Pass it to `BattleClient`, and store it like a guest. */
/** @typedef {{ playerId: string, playerName: string, auth: { accessToken: string, refreshToken: string } }} ExternalLogin */
/**
 * Starts from a login that the game's backend got from `POST /api/v1/external-login`.
 * @param {Urls} url
 * @param {ExternalLogin | string} login The `data` of that response, or only its refresh token, which this uses up.
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export declare function logIn(url: Urls, login: ExternalLogin | string, { language }?: LanguageOption): Promise<Account>;
/**
 * Has a code sent to an email address: with `playerId` for `bindEmail`, and otherwise for `logInByEmail`.
 * @param {Urls} url
 * @param {{ email: string, playerId?: string, token?: string }} player
 * @param {GameOptions} [options] The email names that game.
 */
export declare function sendEmailCode(url: Urls, { email, playerId, token }: {
    email: string;
    playerId?: string;
    token?: string;
}, { language, game }?: GameOptions): Promise<void>;
/**
 * Binds an email address to a player, who gets new tokens.
 * @param {Urls} url
 * @param {{ email: string, code: string, playerId: string, token?: string }} player
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export declare function bindEmail(url: Urls, { email, code, playerId, token }: {
    email: string;
    code: string;
    playerId: string;
    token?: string;
}, { language }?: LanguageOption): Promise<Account>;
/**
 * Logs in as the player who has bound an email address.
 * @param {Urls} url
 * @param {{ email: string, code: string }} proof
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export declare function logInByEmail(url: Urls, { email, code }: {
    email: string;
    code: string;
}, { language }?: LanguageOption): Promise<Account>;
/**
 * Revokes the tokens of one login. The player's other logins stay valid.
 * @param {Urls} url
 * @param {{ token: string }} login
 * @param {LanguageOption} [options]
 */
export declare function logOut(url: Urls, { token }: {
    token: string;
}, { language }?: LanguageOption): Promise<void>;
