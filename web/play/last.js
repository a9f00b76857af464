// Remembers the player's last live battle: for this tab while it is on the screen, and for the next visit until its
// result has been seen. Of a battle that they have watched, the tab remembers the end.

/** @import { State } from './state.js' */

import { gameWith, guest, showAgain } from './actions.js'
import { recall } from './ended.js'
import { askLink } from './server.js'
import { expectBattle, shownGame } from './stage.js'
import { screenOf, targetOf } from './state.js'
import { profile, tab } from './storage.js'
import { dispatch, page } from './store.js'

/** Browsers store about five times as much for a tab. */
const BOARD_CHARS_MAX = 1_000_000

/** The battle whose result this page has shown to the player. @type {string | undefined} */
let seen
/** The view and the messages that this tab has stored. @type {unknown[]} */
let stored = []

/** Stores the final board for a reload, since not every battle has a report. @param {State['status']} [status] */
function storeBoard(status) {
  const { battle, view, messages, lostMessages } = status ?? {}
  if (stored.length > 0 && stored[0] === view && stored[1] === messages) return
  stored = [view, messages]
  const json = view === undefined ? '' : JSON.stringify([battle?.id, guest.client?.playerId, { view, messages, lostMessages }])
  tab.set('board', json.length > BOARD_CHARS_MAX ? '' : json)
}

/** @param {string} battleId @param {string} playerId */
function storedBoard(battleId, playerId) {
  const [of, viewer, board] = JSON.parse(tab.get('board') ?? '[]')
  return of === battleId && viewer === playerId ? board : undefined
}

/** @param {State} state */
export function rememberBattle(state) {
  if (state.phase !== 'ready') return
  const { battle, result, isCorrespondence } = state.status
  const isPlayer = battle?.role === 'player'
  const id = screenOf(state) === 'battle' && (isPlayer ? !isCorrespondence : result) && battle?.id
  const note = id ? `${id} ${shownGame()?.digest ?? ''}` : ''
  tab.set('battle', note)
  storeBoard(id && result ? state.status : undefined)
  if (id && result && !document.hidden) seen = id
  if (id && isPlayer) profile.set('unseen', id === seen ? '' : note)
}

/** Shows the battle that was on the screen before a reload, or that has ended while the page was closed. */
export async function showLastBattle() {
  const [[id, digest], { client }] = [(profile.get('unseen') ?? tab.get('battle') ?? '').split(' '), guest]
  if (!id || client?.status.connection !== 'online' || client.battle || targetOf(page.state)) return
  const link = await askLink('battle', id)
  const board = storedBoard(id, client.playerId)
  const hasPlayed = link?.battle?.players.some((/** @type {{ id: string }} */ it) => it.id === client.playerId)
  const battle = (hasPlayed || (board && link?.battle?.result)) && link.battle
  // The player has not left this battle on purpose, so they have yet to learn that they are out.
  const isNews = battle && !battle.result && profile.get('unseen')
  if (link && (!battle || isNews)) profile.set('unseen', '')
  if (isNews) dispatch({ type: 'notice', notice: { key: 'wentOn' } })
  if (!battle || isNews || client.battle) return
  const game = await gameWith(battle.game)
  // Another version's look or arena could misread the board.
  expectBattle(battle, game.digest === digest ? game : { ...game, digest, wire: 'json', look: null })
  recall(client, battle, board)
  await showAgain()
}
