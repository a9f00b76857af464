// Remembers the player's last live battle: for this tab while it is on the screen, and for the next visit until its
// result has been seen.

/** @import { State } from './state.js' */

import { activeGame, guest, showAgain } from './actions.js'
import { recall } from './ended.js'
import { ask } from './server.js'
import { expectBattle, shownDigest } from './stage.js'
import { screenOf, targetOf } from './state.js'
import { profile, tab } from './storage.js'
import { dispatch, page } from './store.js'

/** The battle whose result this page has shown to the player. @type {string | undefined} */
let seen

/** @param {State} state */
export function rememberBattle(state) {
  if (state.phase !== 'ready') return
  const { battle, result, isCorrespondence } = state.status
  const id = screenOf(state) === 'battle' && battle?.role === 'player' && !isCorrespondence && battle.id
  const note = id ? `${id} ${shownDigest() ?? ''}` : ''
  tab.set('battle', note)
  if (id && result && !document.hidden) seen = id
  if (id) profile.set('unseen', id === seen ? '' : note)
}

/** Shows the battle that was on the screen before a reload, or that has ended while the page was closed. */
export async function showLastBattle() {
  const [[id, digest], { client }] = [(profile.get('unseen') ?? tab.get('battle') ?? '').split(' '), guest]
  if (!id || client?.status.connection !== 'online' || client.battle || targetOf(page.state)) return
  const link = await ask('link', { game: id })
  const battle = link?.battle?.players.some((/** @type {{ id: string }} */ it) => it.id === client.playerId) && link.battle
  // The player has not left this battle on purpose, so they have yet to learn that they are out.
  const isNews = battle && !battle.result && profile.get('unseen')
  if (link && (!battle || isNews)) profile.set('unseen', '')
  if (isNews) dispatch({ type: 'notice', notice: { key: 'wentOn' } })
  if (!battle || isNews || client.battle) return
  const game = await activeGame()
  // Another version's look or arena could misread the board.
  expectBattle(battle, game.digest === digest ? game : { ...game, digest, wire: 'json', look: null })
  recall(client, battle)
  await showAgain()
}
