// The views that belong to no seat: the spectators' and the report's.

import { h } from '../web/dom.js'
import { tree } from '../web/game/tree.js'
import { messages } from './seat.js'
import { app } from './state.js'

/** @import { Child } from '../web/dom.js' */
/** @import { Sight } from './types.js' */

/** @param {Sight} moment @param {Sight} before What it is compared with. */
export const onlookers = (moment, before) =>
  h(
    'div',
    { key: 'onlookers', id: 'onlookers' },
    foldable('spectator', 'Spectator view', () => [
      h('div', { class: 'told', tabindex: 0, role: 'region', 'aria-label': 'Messages to spectators' }, messages('spectator')),
      moment.withheld === null
        ? tree('spectator', moment.spectator, before.withheld === null ? before.spectator : moment.spectator)
        : h(
            'p',
            { class: 'withheld' },
            'Spectators get no view, because not every player sees ',
            h('code', null, moment.withheld),
            '. Hide it from the viewer “spectator”, or set ',
            h('code', null, 'spectators: true'),
            '.',
          ),
    ]),
    foldable('report', 'Report view', () => tree('report', moment.report, before.report)),
  )

/** A card that stays folded across visits. @param {string} id @param {string} title @param {() => Child} content */
function foldable(id, title, content) {
  const isOpen = localStorage.getItem(`rules.${id}`) !== 'folded'
  const fold = () => {
    localStorage.setItem(`rules.${id}`, isOpen ? 'folded' : '')
    app.redraw()
  }
  return h(
    'section',
    { key: id, id, class: 'card' },
    h('h2', null, h('button', { type: 'button', class: 'fold', 'aria-expanded': String(isOpen), onclick: fold }, title)),
    isOpen && content(),
  )
}
