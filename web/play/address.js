// The page's address, which names the game, and the invitation or the correspondence battle that it shows.

import { PLAYER } from './storage.js'

/** @typedef {{ game?: string, room?: string, invitation?: string, battle?: string }} Address */

const KEYS = /** @type {const} */ (['game', 'room', 'invitation', 'battle'])

/** @returns {Address} */
export function readAddress() {
  const query = new URLSearchParams(location.search)
  return Object.fromEntries(KEYS.map(key => [key, query.get(key) || undefined]))
}

/** Writes a change to the address bar. A battle gets its own entry, so that the Back button leads to the list. @param {Address} before @param {Address} after */
export function writeAddress(before, after) {
  for (const key of KEYS) {
    const [url, value] = [new URL(location.href), after[key]]
    if (value === before[key] || value === readAddress()[key]) continue
    const hadValue = url.searchParams.has(key)
    url.searchParams.delete(key)
    if (hadValue) history.replaceState(null, '', url)
    if (!value) continue
    url.searchParams.set(key, value)
    if (key === 'game') history.replaceState(null, '', url)
    else history.pushState({ followsList: true }, '', url)
  }
}

/** Returns the link for another player. @param {keyof Address} key @param {string} value */
export const linkTo = (key, value) => new URL(`?${key}=${value}`, location.href).href

/** Returns the address of a game's lobby, or else of the list of games. @param {string} [game] */
export const homeOf = game => `./?${new URLSearchParams({ ...(game && { game }), ...(PLAYER && { player: PLAYER }) })}`.replace(/\?$/, '')

/** Removes `#login=…` from the address and from this entry of the history, and returns its token. */
export function takeLogin() {
  const token = new URLSearchParams(location.hash.slice(1)).get('login')
  if (token !== null) history.replaceState(history.state, '', location.pathname + location.search)
  return token
}
