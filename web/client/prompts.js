// The transitions of the player's prompt: which choices are offered, and which of them has been answered.

/** @import { Message } from './api.js' */
/** @import { BattleStep } from './protocol.js' */
/** @import { Prompt, State } from './state.js' */

import { isFighting, resync, update } from './state.js'
import { isForm } from './util.js'

/** Messages that prompt a player to choose. Scripted rules use only the first. */
const ASKING = ['TURN_ACTION', 'FORCED_SWITCH', 'FAINT_SWITCH']
/** Offers whose choices count as late instead of invalid. */
const HISTORY_MAX = 200

/** Begins a new decision, which outdates the requests of the one before. @param {State} state @param {Partial<Prompt>} [fields] */
export const nextDecision = (state, fields) => update(state, 'prompt', { decision: state.prompt.decision + 1, ...fields })

/** Whether this decision is the current one, and its choices are not known yet. @param {State} state @param {number} decision */
export const awaitsOffer = ({ prompt }, decision) => prompt.decision === decision && prompt.settled !== decision

/** Whether this choice has been offered in this battle. @param {State} state @param {string} text The choice as JSON. */
export const wasOffered = ({ prompt }, text) => prompt.history.some(choices => choices.includes(text))

/** Fetches the choices again if this message may have changed them. @param {State} state @param {Message} message */
export function promptAfter(state, { type, data }) {
  if (!ASKING.includes(type)) return state
  const { offer, optional } = state.prompt
  const isAsked = [data?.player].flat().includes(state.playerId)
  // The other messages ask only the opponent. This player's prompt may still be open, or have timed out.
  const isInDoubt = offer !== undefined && !offer.isAnswered
  if (!isAsked && !isInDoubt && type !== 'TURN_ACTION') return state
  const kept = isAsked || type !== 'TURN_ACTION' ? offer : undefined
  const fetches = isAsked || kept || optional !== null || state.battle.isSurrendering
  return nextDecision(state, { offer: kept, ...(fetches && { fetch: {} }) })
}

/** The transitions for the server's events about the player's choices. */
export const promptEvents = {
  /** It follows the step's messages. Its choices answer their fetch, if the client has applied them. @param {State} state @param {BattleStep} step */
  battleStep(state, { messages, choices, prompt, optional }) {
    const isApplied = !state.sync && messages[messages.length - 1]?.sequenceId === state.battle.sequence
    if (!choices || !isApplied) return state
    return update(state, 'prompt', { delivered: { fetch: state.prompt.fetch, listing: { data: choices, prompt, optional } } })
  },
}

export const promptTransitions = {
  /** The messages that were buffered during a sync have been applied. @param {State} state */
  caughtUp(state) {
    const { sequence, isSurrendering, missed } = state.battle
    if (missed && isFighting(state)) return resync(state)
    return isFighting(state) && (sequence !== -1 || isSurrendering) ? update(state, 'prompt', { fetch: {} }) : state
  },

  /**
   * The server has listed the choices.
   * @param {State} state
   * @param {{ decision: number, entries: any[], optional?: unknown[], serverPrompt?: number, isSamePrompt: boolean }} answer
   */
  offered(state, { decision, entries, serverPrompt, isSamePrompt, ...answer }) {
    if (!awaitsOffer(state, decision) || !isFighting(state)) return state
    const { offer: before, history, ...prompt } = state.prompt
    const optional =
      prompt.optional && JSON.stringify(answer.optional) === JSON.stringify(prompt.optional) ? prompt.optional : (answer.optional ?? null)
    if (entries.length === 0) return update(state, 'prompt', { optional, offer: undefined })
    const choices = entries.map(entry => JSON.stringify(entry))
    const isUnchanged = isSamePrompt && before && !before.isAnswered && String(before.choices) === String(choices)
    if (isUnchanged) return update(state, 'prompt', { optional, settled: decision })
    const count = prompt.count + (isSamePrompt ? 0 : 1)
    const offer = { entries, choices, hasForm: entries.some(isForm), prompt: count, serverPrompt }
    return update(state, 'prompt', { optional, settled: decision, count, offer, history: [...history.slice(1 - HISTORY_MAX), choices] })
  },

  /** A choice is being sent. Choices that are being fetched are from before it. @param {State} state */
  choosing(state) {
    const { offer, decision } = state.prompt
    return update(state, 'prompt', { settled: decision, offer: offer && { ...offer, isAnswered: true, isSending: true } })
  },

  /**
   * The request for a choice among these entries is over.
   * @param {State} state
   * @param {{ entries?: any[], refusal?: { text: string, isLate: boolean } }} outcome
   */
  chosen(state, { entries, refusal }) {
    let { offer } = state.prompt
    if (offer && offer.entries === entries) {
      // The answer to an older prompt leaves this one open, and so does a choice that was never offered.
      const isAnswered = !refusal || (refusal.isLate && (offer.hasForm || offer.choices.includes(refusal.text)))
      offer = { ...offer, isAnswered, isSending: false }
    }
    return refusal ? nextDecision(state, { offer, fetch: {} }) : update(state, 'prompt', { offer })
  },
}
