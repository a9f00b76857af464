// Sends a board's moves, and shows their effect before the server has answered.
//
// A board may call several moves in a row, or one before the server has asked for it. The server takes one choice per
// prompt, so they wait in a queue.

/** @import { Action, Chat, View } from './index.js' */
/** @import { Predict, Prediction } from './predict.js' */

/**
 * @typedef {object} Table What one viewer knows of a battle.
 * @property {View} view
 * @property {number | undefined} seat Absent for a spectator.
 * @property {string[]} names
 * @property {number[]} [absent] The seats whose players are disconnected or have left.
 * @property {boolean} isOver
 * @property {boolean} isConnected
 * @property {{ seat: number, text: string }[]} [postBattleChat]
 */

/**
 * @typedef {object} Connection Each function resolves to whether the server has accepted the choice.
 * @property {Table} [table]
 * @property {(action: Action) => Promise<boolean>} [send] Absent while the server takes no action from this player.
 * @property {boolean} [isOptional] Whether the server does not wait for one.
 * @property {(message: Chat) => Promise<boolean>} [say]
 * @property {(text: string) => unknown} [sayAfter] Takes the place of `say` after the end.
 */

/**
 * @typedef {object} Series Actions of this player that do not outdate each other.
 * @property {number} reached The `_stateID` after the last accepted one, which the view may not have yet.
 * @property {boolean} [isOutdated] Whether the rest were made on a board that showed a move which the server has refused.
 */

/** Further actions are dropped. */
const QUEUE_MAX = 32
/** These stay below the server's limit on optional choices. */
const OPTIONAL_INTERVAL_MS = 550
const OPTIONAL_BURST = 4

const USER_INPUT = /click|pointer|mouse|touch|key|drag|drop|submit|change|input/

/** Returns the click or other input that is being handled, if there is one. */
function currentInput() {
  const { event } = globalThis
  return event && USER_INPUT.test(event.type) ? event : undefined
}

/** Counts the user's gestures, because a library for drag and drop may call a move only after its animation. */
let gestures = 0
for (const type of ['pointerup', 'drop', 'keydown']) globalThis.addEventListener?.(type, () => gestures++, true)

/** Whether a form of the rules takes actions, and not chat. @param {any} schema */
export const takesActions = schema => schema?.properties?.action !== undefined

/** @param {Table} table */
export function isActive({ view: { ctx }, seat, isOver }) {
  if (seat === undefined || isOver || ctx.gameover !== undefined) return false
  return ctx.activePlayers ? seat in ctx.activePlayers : ctx.currentPlayer === String(seat)
}

/** It serves one seat of one battle. */
export class Sender {
  /** All boards appear at once, so the moves that they make then, such as joining, would outdate each other. */
  isMounting = true
  /** The first is being sent, or is next. @type {{ choice: Action, isPredicted: boolean, series: Series }[]} */
  #queue = []
  #isSending = false
  /** @type {Series} */
  #series = { reached: 0 }
  /** The input that led to the last action, and whether the board may lack the effect of that. @type {{ input?: Event, gestures: number, isUnseen: boolean }} */
  #last = { gestures, isUnseen: false }
  /** @type {Prediction | undefined} */
  #ahead
  #pacedUntil = 0
  #current
  #predict
  #changed

  /** @param {() => Connection} current @param {Predict | undefined} predict @param {() => void} changed Called when the prediction has changed. */
  constructor(current, predict, changed) {
    this.#current = current
    this.#predict = predict
    this.#changed = changed
  }

  /** Whether the server has answered every action. */
  get isIdle() {
    return this.#queue.length === 0
  }

  /** Returns the view with the predicted moves that it does not have yet. @param {View} view @returns {View} */
  shown(view) {
    if (this.#ahead && this.#ahead._stateID <= view._stateID) this.#ahead = undefined
    return { ...view, ...this.#ahead }
  }

  /** Returns the functions that a board calls. @param {string[]} actions */
  dispatchers(actions) {
    const dispatcher =
      (/** @type {string} */ action) =>
      (/** @type {any[]} */ ...args) => {
        // `onClick={moves.roll}` passes React's event, which has no JSON.
        if (actions.includes(action)) this.#add({ action, args: JSON.stringify(args.filter(arg => !arg?.nativeEvent)) })
      }
    const group = (/** @type {string} */ prefix) =>
      Object.fromEntries(actions.filter(it => it.startsWith(prefix)).map(it => [it.slice(prefix.length), dispatcher(it)]))
    const sendChatMessage = (/** @type {unknown} */ payload) => void this.#say(JSON.stringify(payload ?? null))
    return { moves: group('moves.'), events: group('events.'), undo: dispatcher('undo'), redo: dispatcher('redo'), sendChatMessage }
  }

  /** @param {string} text */
  async #say(text) {
    const before = this.#current()
    if (!before.table?.isOver && (await before.say?.({ chat: text }))) return
    // The battle may have ended while the message was on its way.
    const { table, sayAfter } = this.#current()
    if (table?.isOver && table.view.hasChat && table.seat !== undefined) sayAfter?.(text)
  }

  /** @param {Action} choice */
  #add(choice) {
    const { table } = this.#current()
    if (!table || !isActive(table) || this.#queue.length >= QUEUE_MAX) return
    const { view, seat } = table
    const isChecked = !this.isMounting
    const input = currentInput()
    const isFurther = input ? input !== this.#last.input : gestures !== this.#last.gestures
    // A further click or drag is meant for the board that the player sees.
    if (isFurther && this.#last.isUnseen) this.#series = { reached: this.shown(view)._stateID }
    const canPredict = isChecked && this.#queue.every(it => it.isPredicted || it.series !== this.#series)
    const ahead = canPredict ? this.#predict?.(this.shown(view), String(seat), choice) : undefined
    this.#last = { input: input ?? this.#last.input, gestures, isUnseen: isChecked && !ahead }
    this.#queue.push({
      choice: isChecked ? { ...choice, stateID: view._stateID } : choice,
      isPredicted: ahead !== undefined,
      series: this.#series,
    })
    this.flush()
    if (ahead) this.#show(ahead)
  }

  /** @param {Prediction | undefined} ahead */
  #show(ahead) {
    if (ahead === this.#ahead) return
    this.#ahead = ahead
    // A board may call a move while it is being drawn.
    queueMicrotask(this.#changed)
  }

  /** Sends the next action, if the server takes one now. Call it whenever the battle changes. */
  async flush() {
    const { table, send, isOptional } = this.#current()
    if (this.#isSending || this.isIdle) return
    if (!table || !isActive(table)) {
      this.#queue = []
      return this.#show(undefined)
    }
    // The offers arrive after the view, and the server would refuse this player's action as an optional choice.
    if (!send || (isOptional && table.view.isAwaited)) return
    this.#isSending = true
    try {
      const wait = isOptional ? this.#pacedUntil - Date.now() - (OPTIONAL_BURST - 1) * OPTIONAL_INTERVAL_MS : 0
      if (wait > 0) return await new Promise(resolve => setTimeout(resolve, Math.min(wait, OPTIONAL_INTERVAL_MS)))
      if (isOptional) this.#pacedUntil = Math.max(this.#pacedUntil, Date.now()) + OPTIONAL_INTERVAL_MS
      await this.#sendFirst(send)
    } finally {
      this.#isSending = false
      this.flush()
    }
  }

  /** @param {(action: Action) => Promise<boolean>} send */
  async #sendFirst(send) {
    const [{ choice, series, isPredicted }] = this.#queue
    const stateID = choice.stateID === undefined ? undefined : series.isOutdated ? -1 : Math.max(choice.stateID, series.reached)
    const isAccepted = await send(stateID === undefined ? choice : { ...choice, stateID }).finally(() => this.#queue.shift())
    if (isAccepted) series.reached = stateID === undefined ? (this.#current().table?.view._stateID ?? 0) : stateID + 1
    else if (isPredicted) {
      for (const later of this.#queue) later.series.isOutdated = true
      this.#series = { reached: 0 }
      this.#show(undefined)
    }
  }
}
