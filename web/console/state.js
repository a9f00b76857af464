// What all parts of the page know, and how they have it drawn again.

/**
 * @type {{
 *   me: import('./types.js').Me | null,
 *   overview: import('./types.js').Overview | null,
 *   game: string,
 *   lost: {since: Date, why: string} | null,
 *   redraw: () => void,
 *   refresh: () => void,
 * }}
 */
export const app = {
  me: null,
  overview: null,
  /** The game to which lists are limited, or empty for all. It stays while other pages are looked at. */
  game: '',
  /** Set while the node that serves this page gives no answer. */
  lost: null,
  /** Draws again from what is known. */
  redraw: () => {},
  /** Asks the server at once. */
  refresh: () => {},
}

/** Whether this person may act now; a lost node would not hear it. */
export const mayAct = () => app.me?.role === 'operator' && !app.lost

/** How long ago something happened, by the server's clock. @param {string | number} at */
export const since = at => Date.parse(app.overview?.at ?? new Date().toISOString()) - new Date(at).getTime()
