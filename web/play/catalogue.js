// The list of a server's games.

/** @import { Game } from './game.js' */

import { h, show } from '../web/dom.js'
import { homeOf } from './address.js'
import { at } from './dom.js'
import { named, words } from './words.js'

/** What a game is called if its look has no title. @param {string} name */
export const titleOfGame = name => named(name.replaceAll('-', '_'))

/** @param {Game['games']} games */
export function drawCatalogue(games) {
  const rows = games.map(({ id, name }) => {
    const title = titleOfGame(name)
    return h('li', { key: id }, h('a', { href: homeOf(id) }, h('b', { 'aria-hidden': true }, [...title.trim()][0]), h('span', null, title)))
  })
  show(at('catalogue'), h('h2', null, words().chooseGame), h('ul', null, rows))
}
