// The messages of the current battle: each is recorded once and in order, whether it arrives live or after a reconnect.

/** @import { Message } from './api.js' */
/** @import { State } from './state.js' */

import { activeBattle, update } from './state.js'
import { NONE } from './status.js'

const MESSAGES_MAX = 200

export const NO_MESSAGES = { messages: NONE, nextMessage: 0, lostMessages: 0 }

/** Returns the handshake's `resume`. @param {State} state */
export function cursorOf(state) {
  const id = activeBattle(state)?.id
  return id ? [id, state.battle.nextMessage, state.epoch ?? []].flat().join(':') : 'true'
}

/**
 * Appends new messages, and counts the gaps among them as lost.
 * @param {State} state
 * @param {Message[]} added In order.
 * @param {number} nextMessage The ID of the message that follows.
 */
export function record(state, added, nextMessage) {
  const { battle } = state
  const lostMessages = battle.lostMessages + nextMessage - battle.nextMessage - added.length
  const appended = added.length > 0 && { added, messages: [...battle.messages, ...added].slice(-MESSAGES_MAX) }
  return update(state, 'battle', { ...appended, nextMessage, lostMessages })
}

/** Forgets all messages if the cluster has been restored. The server sends them again. @param {State} state @param {string} [epoch] */
export function inEpoch(state, epoch = state.epoch) {
  const isRestored = state.epoch && epoch !== state.epoch && activeBattle(state)
  return { ...(isRestored ? update(state, 'battle', { ...NO_MESSAGES, missed: undefined }) : state), ...(epoch && { epoch }) }
}

/** Forgets the messages after this ID, which a restore from a backup has undone. @param {State} state @param {number} last */
export function rewind(state, last) {
  const { messages, nextMessage } = state.battle
  if (!(last + 1 < nextMessage)) return state
  return update(state, 'battle', { messages: messages.filter(it => it.sequenceId <= last), nextMessage: last + 1 })
}

/**
 * Records the messages that a whole view already reflects: the missed ones, and those that arrived while it was fetched.
 * @param {State} state
 * @param {Message[]} buffered
 * @param {number} last The ID of the last message in the view; NaN if it has all.
 */
export function catchUp(state, buffered = NONE, last = NaN) {
  const { battle } = state
  const missed = battle.missed?.roomId === (battle.current?.id ?? battle.detailsOf) ? battle.missed : undefined
  const all = [...(missed?.messages ?? NONE), ...buffered].sort((one, other) => one.sequenceId - other.sequenceId)
  const added = []
  let next = battle.nextMessage
  for (const { type, sequenceId, data } of all) {
    // After a reconnect, the server repeats old messages of this type for other clients.
    if (sequenceId < next || sequenceId > last || (type === 'SKILL_USE_END' && sequenceId > next)) continue
    added.push({ type, sequenceId, data })
    next = sequenceId + 1
  }
  return record(update(state, 'battle', { missed: undefined }), added, Math.max(next, Number.isNaN(last) ? (missed?.next ?? 0) : last + 1))
}
