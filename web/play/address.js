// The page's address, which names the invitation or the correspondence battle that it shows.

/** @typedef {'room' | 'invitation' | 'game'} Key */

/** @param {Key} key */
export const param = key => new URLSearchParams(location.search).get(key)

/** Returns this page's address with one parameter set or removed. @param {Key} key @param {string} [value] */
function addressWith(key, value) {
  const url = new URL(location.href)
  if (value) url.searchParams.set(key, value)
  else url.searchParams.delete(key)
  return url
}

/** @param {Key} key */
export const forget = key => history.replaceState(null, '', addressWith(key))

/** Puts a battle into the address, so that the browser's Back button leads to the list. @param {string} id */
export function pushGame(id) {
  if (param('game')) forget('game')
  history.pushState({ followsList: true }, '', addressWith('game', id))
}

/** Returns the link for another player. @param {Key} key @param {string} value */
export const linkTo = (key, value) => new URL(`?${key}=${value}`, location.href).href

/** Removes `#login=…` from the address and from this entry of the history, and returns its token. */
export function takeLogin() {
  const token = new URLSearchParams(location.hash.slice(1)).get('login')
  if (token !== null) history.replaceState(history.state, '', location.pathname + location.search)
  return token
}
