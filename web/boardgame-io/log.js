// Keeps a game's log as JSON text. Every step stores all of it and puts it in each view, which would be slow with objects.

/** @import { LogEntry } from 'boardgame.io' */

/** @typedef {{ text: string, owner?: string, redacted?: string }[]} Log Each part is a run of public entries, or one redacted entry. */
/** @typedef {{ type: string, args: unknown[], playerID: string }} Move */

/** A longer log loses its older half. Cutting it rarely keeps the views' deltas small. */
const CHARS_MAX = 512 * 1024
/** A run that is this long takes no further entry. */
const RUN_CHARS = 16 * 1024
const MOVES_READ_MAX = 200

/** @param {LogEntry} entry @returns {Log[number]} */
export function partOf(entry) {
  const text = JSON.stringify(entry)
  if (entry.redact !== true) return { text }
  const { payload } = entry.action
  const redacted = JSON.stringify({ ...entry, action: { ...entry.action, payload: { ...payload, args: null } }, redact: undefined })
  return { text, owner: String(payload.playerID), redacted }
}

/** Adds entries to a log. @param {Log} log @param {Log} parts */
export function record(log, parts) {
  for (const part of parts) {
    const last = log.at(-1)
    if (last && !last.redacted && !part.redacted && last.text.length < RUN_CHARS) last.text += `,${part.text}`
    else log.push({ ...part })
  }
  let chars = log.reduce((sum, { text }) => sum + text.length, 0)
  if (chars <= CHARS_MAX) return
  console.warn(`the log has more than ${CHARS_MAX} characters, and loses its older half`)
  while (chars > CHARS_MAX / 2) chars -= log.shift()?.text.length ?? chars
}

/** Returns the moves from this turn on, the latest first. @param {Log} log @param {number} first @returns {Move[]} */
export function movesSince(log, first) {
  const moves = []
  for (let at = log.length - 1; at >= 0; at--) {
    for (const { action, turn } of JSON.parse(`[${log[at].text}]`).reverse()) {
      if (turn < first || moves.length === MOVES_READ_MAX) return moves
      if (action.type === 'MAKE_MOVE') moves.push(action.payload)
    }
  }
  return moves
}

/** Returns the log without the arguments of other players' redacted moves. @param {Log} log @param {string | null} playerID */
export const logJson = (log, playerID) => `[${log.map(({ text, owner, redacted = text }) => (owner === playerID ? text : redacted))}]`
