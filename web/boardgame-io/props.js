// Builds the props that boardgame.io gives a board.

/** @import { Predict } from './predict.js' */
/** @import { Connection, Table } from './sender.js' */

import { messageOf } from './chat.js'
import { isActive, Sender } from './sender.js'

const ignore = () => {}

/** Returns `next`, with the parts of `before` that are equal to its own. @param {any} before @param {any} next @returns {any} */
export function share(before, next) {
  const isAlike = before && next && typeof before === 'object' && typeof next === 'object' && Array.isArray(before) === Array.isArray(next)
  if (before === next || !isAlike) return next
  const [keys, earlier] = [Object.keys(next), Object.keys(before)]
  const parts = keys.map(key => share(Object.hasOwn(before, key) ? before[key] : undefined, next[key]))
  if (keys.length === earlier.length && keys.every((key, at) => key === earlier[at] && parts[at] === before[key])) return before
  return Array.isArray(next) ? parts : Object.fromEntries(keys.map((key, at) => [key, parts[at]]))
}

/** One seat of one battle. A board gets the same object for each prop that has not changed. */
export class Seat {
  /** @type {any} */
  #props
  #dispatchers

  /** @param {string[]} actions @param {() => Connection} current @param {Predict | undefined} predict @param {() => void} changed */
  constructor(actions, current, predict, changed) {
    this.sender = new Sender(current, predict, changed)
    this.#dispatchers = this.sender.dispatchers(actions)
  }

  /** @param {Table} table */
  propsOf(table) {
    const { seat, names, absent = [], isConnected, postBattleChat = [] } = table
    const { G, ctx, plugins, log, _stateID, matchID, hasChat, chatMessages: earlier = [] } = this.sender.shown(table.view)
    const chatMessages = [...earlier]
    for (const it of hasChat ? postBattleChat : []) chatMessages.push(messageOf(chatMessages, it.seat, it.text))
    const matchData = names.map((name, id) => ({ id, name, isConnected: !absent.includes(id) }))
    this.#props = share(this.#props, {
      ...{ G, ctx, plugins, log, _stateID, matchID, matchData, chatMessages, isConnected },
      ...this.#dispatchers,
      playerID: seat === undefined ? null : String(seat),
      isActive: isActive(table),
      isMultiplayer: true,
      // Their names in version 0.39.
      gameID: matchID,
      gameMetadata: matchData,
      // boardgame.io's server sends no history either.
      _undo: [],
      _redo: [],
      reset: ignore,
    })
    return this.#props
  }
}
