// Connects a board's seat to a `BattleClient` of the package serverv2-client.

/** @import { BoardClient } from './react.js' */
/** @import { Connection, Table } from './sender.js' */

import { takesActions } from './sender.js'

/** @param {BoardClient<unknown>['status']} status @returns {Table | undefined} */
export function tableOf({ view, seat, players, result, connection, postBattleChat }) {
  // A player's view is empty until all are ready.
  if (!view?.ctx) return undefined
  const absent = players.flatMap(({ awayUntil, hasLeft }, at) => (hasLeft || awayUntil !== undefined ? [at] : []))
  return {
    view,
    seat,
    names: players.map(({ name }) => name),
    absent,
    isOver: result !== undefined,
    isConnected: connection === 'online',
    postBattleChat,
  }
}

/** @param {BoardClient<unknown>} client @param {(text: string) => void} setRefusal @returns {Connection} */
export function connectionOf(client, setRefusal) {
  const { status } = client
  const isOptional = status.choices.length === 0
  const answered = (/** @type {Promise<boolean>} */ sending) => {
    setRefusal('')
    return sending.catch(error => {
      setRefusal(error.details ?? error.message)
      return false
    })
  }
  const isOffered = !status.isSending && [...status.choices, ...status.optional].some(it => takesActions(Object(it).$form))
  return {
    table: tableOf(status),
    isOptional,
    send: isOffered ? action => answered(isOptional ? client.chooseOptional(action) : client.choose(action)) : undefined,
    say: message => answered(client.chooseOptional(message)),
    sayAfter: text => answered(client.sendPostBattleChat(text).then(() => true)),
  }
}
