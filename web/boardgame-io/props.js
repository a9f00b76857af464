// Builds the props that boardgame.io gives a board, and sends the board's moves.
//
// A board may call several moves in a row, or one before the server has asked for it. The server takes one choice per
// prompt, so they wait in a queue.

/** @import { Action, View } from './index.js' */

/**
 * @typedef {object} Table What one viewer knows of a battle.
 * @property {View} view
 * @property {number | undefined} seat Absent for a spectator.
 * @property {string[]} names
 * @property {boolean} isOver
 * @property {boolean} isConnected
 */

/** Further actions are dropped. */
const QUEUE_MAX = 32

const ignore = () => {}

/** @param {Table} table */
function isActive({ view: { ctx }, seat, isOver }) {
  if (seat === undefined || isOver || ctx.gameover !== undefined) return false
  return ctx.activePlayers ? seat in ctx.activePlayers : ctx.currentPlayer === String(seat)
}

export class Sender {
  /** @type {Action[]} */
  #queue = []
  #isSending = false
  #current

  /**
   * @param {() => { table?: Table, send?: (action: Action) => unknown }} current `send` is absent while the server takes no
   *   choice from this player. Its promise settles when the server has answered.
   */
  constructor(current) {
    this.#current = current
  }

  /** Returns the functions that a board calls. @param {string[]} actions */
  dispatchers(actions) {
    const dispatcher =
      (/** @type {string} */ action) =>
      (/** @type {any[]} */ ...args) => {
        // `onClick={moves.roll}` passes React's event, which has no JSON.
        const sent = args.filter(arg => !arg?.nativeEvent)
        if (actions.includes(action) && this.#queue.length < QUEUE_MAX) this.#queue.push({ action, args: JSON.stringify(sent) })
        this.flush()
      }
    const group = (/** @type {string} */ prefix) =>
      Object.fromEntries(actions.filter(it => it.startsWith(prefix)).map(it => [it.slice(prefix.length), dispatcher(it)]))
    return { moves: group('moves.'), events: group('events.'), undo: dispatcher('undo'), redo: dispatcher('redo') }
  }

  /** Sends the next action, if the server takes one now. Call it whenever the battle changes. */
  async flush() {
    const { table, send } = this.#current()
    if (!table || !isActive(table)) this.#queue = []
    const action = send && !this.#isSending && this.#queue.shift()
    if (!action) return
    this.#isSending = true
    try {
      await send(action)
    } finally {
      this.#isSending = false
      this.flush()
    }
  }
}

/** @param {Table} table @param {ReturnType<Sender['dispatchers']>} dispatchers */
export function propsOf(table, { moves, events, undo, redo }) {
  const {
    view: { G, ctx, plugins, log, _stateID, matchID },
    seat,
    names,
    isConnected,
  } = table
  return {
    ...{ G, ctx, plugins, log, _stateID, matchID, moves, events, undo, redo, isConnected },
    playerID: seat === undefined ? null : String(seat),
    isActive: isActive(table),
    isMultiplayer: true,
    matchData: names.map((name, id) => ({ id, name, isConnected: true })),
    // boardgame.io's server sends no history either.
    _undo: [],
    _redo: [],
    reset: ignore,
    sendChatMessage: ignore,
    chatMessages: [],
  }
}
