// The result of a live battle that has ended while the page was closed.

import { guest } from './actions.js'
import { ask } from './server.js'
import { targetOf } from './state.js'
import { profile } from './storage.js'
import { dispatch, page } from './store.js'

/** Remembers the player's live battle until its result has been on the screen. */
export function noteUnseenResult() {
  const { battle, result, isCorrespondence } = page.state.status
  if (battle?.id && battle.role === 'player' && !isCorrespondence) profile.set('unseen', result && !document.hidden ? '' : battle.id)
}

/** Shows the result of a live battle that has ended while the page was closed. */
export async function showUnseenResult() {
  const [game, { client }] = [profile.get('unseen'), guest]
  if (!game || !client || client.battle || targetOf(page.state)) return
  const link = await ask('link', { game })
  if (link) profile.set('unseen', '')
  if (!link?.battle) return
  if (!link.battle.result) return dispatch({ type: 'notice', notice: { key: 'wentOn' } })
  // The link's screen would hide the room or the search.
  if (client.room || client.status.queue) return dispatch({ type: 'notice', notice: { key: 'lastBattle', battle: link.battle } })
  dispatch({ type: 'address', address: { game } })
  dispatch({ type: 'link', link: { ...link, of: game } })
}
