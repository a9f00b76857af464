// Every intended difference from boardgame.io's own server. `manual` is how docs/boardgame-io.md says it. `lobby` and
// `client` turn what that server gave into what ours must give; the tests of the others are named.

/**
 * @typedef {object} Difference
 * @property {RegExp} manual
 * @property {(answer: import('./site.mjs').Answer, call: { path: string, body: any, minor: number }) => void} [lobby]
 * @property {(seen: any, where: { game: any, playerID?: string, metadata: any, ours: any, minor: number }) => void} [client]
 */

/** @type {Record<string, Difference>} */
export const DIFFERENCES = {
  'the seed is never sent': {
    manual: /seed/,
    client({ state, initialState }, { minor }) {
      for (const { plugins } of [state, initialState].filter(Boolean)) {
        // After an invalid move, the original also sends the plugins' internals.
        for (const plugin of Object.values(plugins)) delete plugin.api
        // Earlier clients fail without any seed.
        plugins.random = minor < 43 ? { data: { seed: '0' } } : {}
      }
    },
  },
  'initialState is filtered like every state': {
    manual: /`initialState`/,
    client({ initialState: state }, { game, playerID = null }) {
      if (!state) return
      Object.assign(state, { G: game.playerView?.({ ...state, playerID }) ?? state.G, _undo: [] })
    },
  },
  'matchData also follows the lobby': {
    manual: /`matchData`/,
    client(seen, { metadata, minor }) {
      if (minor >= 42 && seen.state) seen.matchData = Object.values(metadata.players).map(({ credentials: _, ...player }) => player)
    },
  },
  'the names of the games are sorted': {
    manual: /`\/games`/,
    lobby: (answer, { path }) => void (path === '' && answer.body.sort()),
  },
  'a match has at most 100 seats': {
    manual: /\b100 seats/,
    lobby(answer, { body }) {
      if (body?.numPlayers > 100) Object.assign(answer, { status: 400, type: 'text/plain', body: undefined })
    },
  },
  'in 0.39 too, a match that sync creates has seats and an initialState': {
    manual: /`sync` creates/,
    lobby(answer, { path, minor }) {
      if (minor === 39 && answer.status === 404 && path.startsWith('/default/')) Object.assign(answer, { status: 200, type: 'application/json', body: undefined })
    },
    client(seen, { metadata, ours }) {
      if (!metadata) Object.assign(seen, { matchData: ours.matchData, initialState: seen.initialState ?? ours.initialState })
    },
  },
  // Pair.act asks the original for it.
  'a refused action is answered with sync': { manual: /refus[^.]*`sync`|`sync`[^.]*refus/ },
  // Clients show the same after either.
  'update replaces patch': { manual: /`patch`/ },
  // protocol.test.mjs
  'a seat is connected while any of its sockets is': { manual: /`isConnected`/ },
  'only the actions and events that a game offers are taken, and for the authenticated seat': { manual: /events/ },
  // ../rules/boardgame-io-matches.test.mjs
  "with playerView, the log hides a move's arguments unless it has redact: false": { manual: /unless it has `redact: false`/ },
  'a spectator gets no state that shows a secret': { manual: /--spectators/ },
}
