// A rematch: the player's own offer, and those of others. In a private room, getting ready is the offer.

/** @import { PrivateRoom } from '../web/client/protocol.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { State } from './state.js' */

import { isBot } from '../web/client/util.js'
import { show } from '../web/dom.js'
import { at, reveal } from './dom.js'
import { askingRivalOf, isPractice, isTable, playerIn } from './room.js'
import { words } from './words.js'

/** Returns the offer for the battle that is shown. @param {Status<any>} status */
const offerFor = ({ rematchOffers, battle }) => rematchOffers.find(({ roomId }) => roomId === battle?.id)

/** Whether the player waits for the answer to an offer for the battle that is shown. @param {Status<any>} status */
export const hasOffered = ({ queue, battle, correspondence }) =>
  Boolean(battle?.id) && [queue, ...(correspondence?.tickets ?? [])].some(ticket => ticket?.rematchOf === battle?.id)

/** Returns the correspondence battle that has just started against the opponent of the one that is shown. @param {Status<any>} before @param {Status<any>} after */
export function acceptedRematch(before, { correspondence, players, game }) {
  const known = new Set(before.correspondence?.battles.map(({ roomId }) => roomId))
  return correspondence?.battles.find(it => !known.has(it.roomId) && it.game === game && players.some(({ id }) => id === it.opponentId))
}

/** @typedef {{ line?: string | false, parts: Partial<Record<(typeof PARTS)[number], unknown>> }} Next What the player can do after a battle. */

const PARTS = /** @type {const} */ (['again', 'sit-too', 'to-room', 'withdraw', 'refuse', 'another', 'unrated'])

/** Draws the line below the result, and chooses its buttons. @param {State} state @param {string} me */
export function drawRematch(state, me) {
  const { room, battle, isCorrespondence } = state.status
  const { line, parts } = room && !(isCorrespondence && battle?.role === 'player') ? nextInRoom(room, state, me) : nextOutside(state, me)
  show(at('rematch'), line)
  reveal(Object.fromEntries(PARTS.map(id => [id, parts[id]])))
}

/** Says why the last press has started nothing. @param {State} state */
function failureOf({ status, notice }) {
  if (notice?.key === 'gamesFull' || notice?.key === 'noSuchGame') return words()[notice.key]
  return status.result && notice?.key === 'failed' && words().failed(notice.message)
}

/** @param {PrivateRoom} room @param {State} state @param {string} me @returns {Next} */
function nextInRoom(room, state, me) {
  const { result } = state.status
  const [say, asking, hasFreeSeat] = [words(), askingRivalOf(room, me), room.players.length < room.config.maxPlayers]
  if (!playerIn(room, me)) return { line: !hasFreeSeat && say.watchNext, parts: { 'sit-too': hasFreeSeat } }
  if (result?.reason === 'left' && room.status !== 'waiting') return { line: say.playNext, parts: {} }
  const isAlone = room.players.length === 1 && !isTable(room) && !isPractice(room)
  return {
    line: failureOf(state) || (asking ? say.wantsRematch(asking.playerName) : isAlone && say.rivalLeft),
    parts: { again: true, 'to-room': isTable(room), refuse: asking && !isTable(room) },
  }
}

/** @param {State} state @param {string} me @returns {Next} */
function nextOutside(state, me) {
  const [{ status, notice }, say] = [state, words()]
  const { battle, players, result, isCorrespondence } = status
  if (notice?.key === 'removed') return { line: say.removed, parts: {} }
  if (battle?.role !== 'player') return { parts: {} }
  const [offer, isWaiting] = [offerFor(status), hasOffered(status)]
  const rival = players.length > 2 ? say.everyone : (players.find(({ id }) => id !== me)?.name ?? '')
  if (isWaiting) return { line: say.wait(rival), parts: { withdraw: true, unrated: true } }
  const refusal = (notice?.key === 'rematchDeclined' || notice?.key === 'noRematch') && say[notice.key]
  // One who has left may be in another battle by now.
  const isIncomplete = result?.reason === 'left' || (!isCorrespondence && players.some(({ hasLeft }) => hasLeft))
  const again = !isIncomplete && (offer || notice?.key !== 'rematchDeclined')
  return {
    line: failureOf(state) || (offer ? say.wantsRematch(offer.playerName) : refusal),
    parts: {
      again,
      unrated: again && players.length > 1 && !players.some(({ id }) => isBot(id)),
      refuse: offer,
      another: players.length > 1 && !isCorrespondence && !offer,
    },
  }
}
