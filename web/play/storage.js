// What the page remembers. If the browser blocks storage, it lasts until the page is closed or reloaded.

/** `?player=2` makes a tab another player of the same browser profile. */
export const PLAYER = new URLSearchParams(location.search).get('player')?.slice(0, 8)
const PREFIX = PLAYER ? `play.${PLAYER}.` : 'play.'

/** @param {'localStorage' | 'sessionStorage'} kind */
function store(kind) {
  /** The values that could not be stored. @type {Map<string, string>} */
  const unstored = new Map()
  return {
    /** Returns undefined for a missing or empty value. @param {string} key */
    get(key) {
      try {
        return (unstored.get(key) ?? window[kind].getItem(PREFIX + key)) || undefined
      } catch {
        return undefined
      }
    },
    /** @param {string} key @param {string} value */
    set(key, value) {
      try {
        window[kind].setItem(PREFIX + key, value)
        unstored.delete(key)
      } catch {
        unstored.set(key, value)
      }
    },
  }
}

/** What all tabs of this player share. */
export const profile = store('localStorage')
/** What only this tab knows, also after a reload. */
export const tab = store('sessionStorage')

/** Makes this tab the one in which the player plays. @param {() => void} replaced Called once, when another tab does so. */
export function claimPlayer(replaced) {
  const id = String(Math.random())
  profile.set('tab', id)
  const stop = new AbortController()
  const check = () => {
    if ((profile.get('tab') ?? id) === id) return
    stop.abort()
    replaced()
  }
  // A page in the back/forward cache misses `storage`.
  for (const event of ['storage', 'pageshow']) addEventListener(event, check, { signal: stop.signal })
}
