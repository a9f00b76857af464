// The cluster's games: their table, and the column and the filter that other pages have if there are several.

import { h } from '../web/dom.js'
import { number } from '../web/words.js'
import { state, table } from './parts.js'
import { app } from './state.js'

/** @typedef {import('./types.js').Game} Game */
/** @typedef {{game: string}[]} Rows */

/** The ids of the games, or none if there is only one. Rows may be of a game that the overview no longer lists. @param {Rows} rows */
function several(rows) {
  const ids = new Set([...(app.overview?.games ?? []).map(({ id }) => id), ...rows.map(({ game }) => game), app.game])
  ids.delete('')
  return ids.size > 1 ? [...ids].sort() : []
}

/** The query parameter that limits rooms or tickets to the chosen game. */
export const gameQuery = () => `game=${encodeURIComponent(app.game)}`

/** The rows of the chosen game. @template {{game: string}} T @param {T[]} rows */
export const ofChosenGame = rows => rows.filter(({ game }) => !app.game || game === app.game)

/** A row's game, if there are several. @param {{game: string}} row */
export const gameName = row => several([row]).length > 0 && row.game

/** The column for these rows, if there are several games. @param {Rows} rows */
export const gameColumn = rows =>
  several(rows).length > 0 ? [{ name: 'Game', cell: (/** @type {{game: string}} */ row) => row.game }] : []

/** @param {Rows} rows */
export function gameFilter(rows) {
  const ids = several(rows)
  const onchange = (/** @type {{target: HTMLSelectElement}} */ { target }) => {
    app.game = target.value
    app.refresh()
  }
  return (
    ids.length > 0 &&
    h(
      'select',
      { 'aria-label': 'Game', onchange },
      ['', ...ids].map(id => h('option', { key: id, value: id, selected: id === app.game }, id || 'All games')),
    )
  )
}

/** A count that leads to the list of one game. @param {string} href @param {Game} game @param {number} many */
const listOf = (href, { id }, many) => h('a', { href, onclick: () => (app.game = id) }, number(many))

/** @param {Game[]} games */
export const gamesCard = games =>
  games.length > 1 &&
  h(
    'section',
    { class: 'card games', key: 'games' },
    h('h2', null, 'Games'),
    table(
      'Games',
      [
        { name: 'Game', kind: 'first', cell: game => h('b', null, game.id) },
        {
          name: 'State',
          kind: 'bare',
          cell: game => (game.isRetired ? state('off', 'retired') : state('good', game.isDefault ? 'default' : 'offered')),
        },
        {
          name: 'Version',
          kind: 'wide',
          cell: game => h('code', { class: 'soft', title: game.pack }, game.pack.replace(/(@.{12}).*/, '$1')),
        },
        { name: 'Battles', kind: 'number', cell: game => listOf('#/rooms', game, game.rooms) },
        { name: 'In the queue', kind: 'number', cell: game => listOf('#/queue', game, game.tickets) },
      ],
      games,
      game => game.id,
    ),
  )
