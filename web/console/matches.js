// The matches of boardgame.io games.

import { h } from '../web/dom.js'
import { count, number, time } from '../web/words.js'
import { removeMatch } from './actions.js'
import { ask } from './api.js'
import { gameColumn, gameFilter, gameQuery } from './games.js'
import { button, nothing, state, table } from './parts.js'
import { app, mayAct } from './state.js'

/** @typedef {{name: string | null, isConnected: boolean}} Seat */
/** @typedef {{game: string, matchId: string, players: Seat[], moves: number, hasEnded: boolean, isUnlisted: boolean, updatedAt: string}} Match */

/** The id that is searched for. */
let search = ''

/** @param {{target: HTMLInputElement}} event */
function oninput({ target }) {
  search = target.value
  app.refresh()
}

/** @param {Seat} seat @param {number} at */
const seatOf = ({ name, isConnected }, at) => [at > 0 && ' ', state(isConnected ? 'good' : 'off', h('bdi', null, name ?? 'no name'))]

/** @param {string} _ @param {AbortSignal} signal */
export async function matches(_, signal) {
  /** @type {{total: number, matches: Match[]}} */
  const { total, matches } = await ask(`matches?${gameQuery()}&search=${encodeURIComponent(search)}`, { signal })
  const field = { type: 'search', value: search, maxlength: 256, placeholder: 'Find by ID', 'aria-label': 'Find by ID', oninput }
  return () => [
    h('header', { class: 'head' }, h('h1', null, 'Matches'), h('input', field), gameFilter(matches)),
    matches.length === 0
      ? nothing(search ? 'No match has this ID.' : 'No matches.')
      : [
          h('p', { class: 'soft' }, count(total, 'match', 'matches'), total > matches.length && `; showing ${number(matches.length)}`, '.'),
          table(
            'Matches',
            [
              { name: 'ID', kind: 'first', cell: match => h('code', null, h('bdi', null, match.matchId)) },
              ...gameColumn(matches),
              { name: 'Players', kind: 'wide', cell: match => match.players.map(seatOf) },
              { name: 'State', cell: match => `${match.hasEnded ? 'ended' : 'running'}${match.isUnlisted ? ', unlisted' : ''}` },
              { name: 'Moves', kind: 'number', cell: match => number(match.moves) },
              { name: 'Updated', kind: 'number', cell: match => time(match.updatedAt) },
              { name: 'Action', kind: 'bare', cell: match => mayAct() && button('Remove…', () => removeMatch(match), 'quiet') },
            ],
            matches,
            match => `${match.game}/${match.matchId}`,
          ),
        ],
  ]
}
