// Players who can continue on another device: with a login from the game's own backend, or with an email address.

/** @import { Tokens } from './guests.js' */
/** @import { GameOptions, LanguageOption, Urls } from './rest.js' */

import { recall, remember, requestTokens, tokensOf } from './guests.js'
import { request, send } from './rest.js'
import { ignore } from './util.js'

/** @typedef {{ playerId: string, name: string } & Tokens} Account Pass it to `BattleClient`, and store it like a guest. */
/** @typedef {{ playerId: string, playerName: string, auth: { accessToken: string, refreshToken: string } }} ExternalLogin */

/**
 * Starts from a login that the game's backend got from `POST /api/v1/external-login`.
 * @param {Urls} url
 * @param {ExternalLogin | string} login The `data` of that response, or only its refresh token, which this uses up.
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export async function logIn(url, login, { language } = {}) {
  if (typeof login !== 'string') return accountOf(login.playerId, login.playerName, login.auth)
  // A link may be opened twice. That is no sign of theft, and must not end the login that its first use began.
  const auth = await requestTokens(url, 'refresh', { refreshToken: login, isLink: true }, language)
  // The link is used up by now, and the name is unavailable during an outage of the database.
  const named = await request(url, `auth/check-player/${auth.player.id}`, { language }).catch(ignore)
  return accountOf(auth.player.id, named?.playerName ?? '', auth)
}

/**
 * Has a code sent to an email address: with `playerId` for `bindEmail`, and otherwise for `logInByEmail`.
 * @param {Urls} url
 * @param {{ email: string, playerId?: string, token?: string }} player
 * @param {GameOptions} [options] The email names that game.
 */
export async function sendEmailCode(url, { email, playerId, token = playerId && recall(playerId)?.token }, { language, game } = {}) {
  const body = { email, playerId, purpose: playerId ? 'bind' : 'recover' }
  await send(url, 'POST', 'email/send-verification-code', body, { language, game, token })
}

/**
 * Binds an email address to a player, who gets new tokens.
 * @param {Urls} url
 * @param {{ email: string, code: string, playerId: string, token?: string }} player
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export async function bindEmail(url, { email, code, playerId, token = recall(playerId)?.token }, { language } = {}) {
  const { player, auth } = await send(url, 'POST', 'email/bind', { email, code, playerId }, { language, token })
  return accountOf(player.id, player.name, auth)
}

/**
 * Logs in as the player who has bound an email address.
 * @param {Urls} url
 * @param {{ email: string, code: string }} proof
 * @param {LanguageOption} [options]
 * @returns {Promise<Account>}
 */
export async function logInByEmail(url, { email, code }, { language } = {}) {
  const { player, auth } = await send(url, 'POST', 'email/recover', { email, code }, { language })
  return accountOf(player.id, player.name, auth)
}

/**
 * Revokes the tokens of one login. The player's other logins stay valid.
 * @param {Urls} url
 * @param {{ token: string }} login
 * @param {LanguageOption} [options]
 */
export async function logOut(url, { token }, { language } = {}) {
  await send(url, 'POST', 'auth/logout', {}, { language, token })
}

/** @param {string} playerId @param {string} name @param {ExternalLogin['auth']} auth @returns {Account} */
function accountOf(playerId, name, auth) {
  const tokens = tokensOf(auth)
  remember(playerId, tokens)
  return { playerId, name, ...tokens }
}
