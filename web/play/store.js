// Holds the page's state, keeps the address bar equal to it, and draws once after each batch of events.

/** @import { Event } from './state.js' */

import { INITIAL_STATUS } from '../web/client/status.js'
import { readAddress, writeAddress } from './address.js'
import { initialState, reduce } from './state.js'

export const page = { state: initialState(INITIAL_STATUS, readAddress()), draw: () => {} }
let isDrawDue = false

/** Draws the page again, also for a change outside its state. */
export function redraw() {
  if (isDrawDue) return
  isDrawDue = true
  queueMicrotask(() => {
    isDrawDue = false
    page.draw()
  })
}

/** @param {Event} event */
export function dispatch(event) {
  const before = page.state
  page.state = reduce(before, event)
  writeAddress(before.address, page.state.address)
  redraw()
}
