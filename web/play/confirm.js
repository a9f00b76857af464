// Buttons that destroy something. Each asks first, and acts on its second press.

/** @import { Attributes } from '../web/dom.js' */

import { h } from '../web/dom.js'
import { listeners } from './game.js'

/** The key of the button that waits for a second press. */
let asking = ''

/** @param {string} key */
function ask(key) {
  asking = key
  listeners.changed()
}

/**
 * @param {string} key Names what is destroyed.
 * @param {string} text
 * @param {string} question
 * @param {() => void} act
 * @param {Attributes} [attributes] Those that it has until it asks.
 */
export function confirmedButton(key, text, question, act, attributes) {
  const onclick = (/** @type {any} */ { currentTarget }) => {
    // Safari does not focus a button that is pressed, and the question would then never be withdrawn.
    currentTarget.focus({ preventScroll: true })
    if (asking !== key) return ask(key)
    act()
    ask('')
  }
  // Removing the button blurs it in the middle of a redraw.
  const onblur = () => setTimeout(() => asking === key && document.activeElement?.getAttribute('data-key') !== key && ask(''))
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.repeat && event.key === 'Enter') event.preventDefault()
    if (event.key === 'Escape' && asking === key) ask('')
  }
  const shared = { key, type: 'button', class: 'danger quiet', onclick, onblur, onkeydown }
  return asking === key ? h('button', shared, question) : h('button', { ...shared, ...attributes }, text)
}
