// Pieces that several pages use.

import { h } from '../web/dom.js'

/** @typedef {import('../web/dom.js').Child} Child */

/**
 * A table that turns into cards on a phone. The roles say what it is where the layout hides it.
 * @template T
 * @param {string} caption
 * @param {{name: string, cell: (row: T) => Child, kind?: string}[]} columns `kind` is a class: `number`, `end`; on a phone `first` and `wide` have a line of their own, `bare` has no name
 * @param {T[]} rows
 * @param {(row: T) => string | number} key
 */
export function table(caption, columns, rows, key) {
  return h(
    'table',
    { role: 'table', 'aria-label': caption },
    h(
      'thead',
      { role: 'rowgroup' },
      h(
        'tr',
        { role: 'row' },
        columns.map(({ name, kind }) => h('th', { role: 'columnheader', class: kind }, name)),
      ),
    ),
    h(
      'tbody',
      { role: 'rowgroup' },
      rows.map(row =>
        h(
          'tr',
          { role: 'row', key: key(row) },
          columns.map(({ name, cell, kind }) => h('td', { role: 'cell', class: kind, 'data-name': name }, cell(row))),
        ),
      ),
    ),
  )
}

/** What a page says when it has nothing to show. @param {string} what @param {Child} [more] */
export const nothing = (what, more) => h('p', { class: 'nothing' }, what, more && [h('br'), h('span', { class: 'soft' }, more)])

/** A short word with a dot in the colour of what it means. @param {string} tone @param {Child[]} words */
export const state = (tone, ...words) => h('span', { class: `state ${tone}` }, words)

/** The server's name for an erased player. */
const ERASED_NAME = '已注销玩家'
const ERASED = 'an erased player'

/** @param {{playerId?: string, playerName: string}} player */
export const nameOf = ({ playerId = '', playerName }) => (playerName === ERASED_NAME ? ERASED : playerName || playerId)

/** A link to a player's page. The placeholder for an erased player has none. @param {string} playerId @param {string} name */
export const player = (playerId, name) =>
  /^deleted_player_{6}[AB]$/.test(playerId)
    ? h('span', { class: 'soft' }, ERASED)
    : h('a', { href: `#/players/${playerId}` }, h('bdi', null, nameOf({ playerId, playerName: name })))

/** How much of something is used. @param {number} part @param {string} [tone] */
export const meter = (part, tone = '') =>
  h('span', { class: `meter ${tone}`, 'aria-hidden': true }, h('span', { style: `width:${Math.min(100, part * 100).toFixed(1)}%` }))

/**
 * Links of which one is chosen.
 * @param {string} name
 * @param {[address: string, word: string][]} links
 * @param {string} chosen
 */
export const choice = (name, links, chosen) =>
  h(
    'nav',
    { class: 'choice', 'aria-label': name },
    links.map(([address, word]) => h('a', { href: address, 'aria-current': address === chosen && 'true' }, word)),
  )

/**
 * A button that asks before it does something.
 * @param {string} word
 * @param {() => void} onclick
 * @param {string} [kind]
 */
export const button = (word, onclick, kind = '') => h('button', { type: 'button', class: kind, onclick }, word)

/** The head of a page about one thing. @param {string} back @param {string} word @param {Child} title @param {Child[]} more */
export const head = (back, word, title, ...more) =>
  h('header', { class: 'head' }, h('a', { class: 'back', href: back }, `← ${word}`), h('h1', null, title), more)
