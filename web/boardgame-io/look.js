// Shows a boardgame.io game's React board as a look.

/** @import { Action } from './index.js' */
/** @import { Table } from './props.js' */

import { createElement } from 'react'
import { createRoot } from 'react-dom/client'

import { propsOf, Sender } from './props.js'

/** @param {import('react').ComponentType<any>} Board */
export function toLook(Board) {
  /** @type {{ table?: Table, send?: (action: Action) => unknown }} */
  let current = {}
  const sender = new Sender(() => current)
  /** @type {{ element: HTMLElement, root: import('react-dom/client').Root, dispatchers: ReturnType<Sender['dispatchers']> }} */
  let mounted
  let drawn = ''

  return (/** @type {any} */ { view, seat, names, end, forms, optionalForms = [], isConnected = true, choose }) => {
    const table = { view, seat: seat === 'spectator' ? undefined : seat, names, isOver: end !== null, isConnected }
    current = { table, send: forms.length + optionalForms.length > 0 ? choose : undefined }
    // A player's view is empty until both are ready.
    if (!view?.ctx) return void (current = {})
    if (!mounted) {
      const element = Object.assign(document.createElement('div'), { className: 'bgio-client' })
      mounted = { element, root: createRoot(element), dispatchers: sender.dispatchers(view.actions) }
    }
    // Each call brings a new copy of the view, which would run the board's effects again.
    const json = JSON.stringify(table)
    if (json !== drawn)
      mounted.root.render(createElement(Board, { ...propsOf(table, mounted.dispatchers), key: `${view.matchID} ${seat}` }))
    drawn = json
    sender.flush()
    return mounted.element
  }
}
