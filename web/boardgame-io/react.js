// React hooks on a `BattleClient` of the package serverv2-client. They only subscribe: connecting and closing are the app's.

/** @import { Action } from './index.js' */
/** @import { Table } from './props.js' */
/** @import { BoardClient, Store } from './react.js' */

import { useCallback, useEffect, useMemo, useState, useSyncExternalStore } from 'react'

import { propsOf, Sender } from './props.js'

/** @template Status @param {Store<Status>} client @returns {Status} */
export function useBattle(client) {
  const subscribe = useCallback((/** @type {() => void} */ listener) => client.subscribe(listener), [client])
  const read = () => client.status
  return useSyncExternalStore(subscribe, read, read)
}

/** @param {BoardClient<unknown>['status']} status @returns {Table | undefined} */
function tableOf({ view, seat, players, result, connection }) {
  // A player's view is empty until both are ready.
  return (
    view?.ctx && { view, seat, names: players.map(({ name }) => name), isOver: result !== undefined, isConnected: connection === 'online' }
  )
}

/** @param {BoardClient<unknown>} client @param {(text: string) => void} setRefusal */
function senderFor(client, setRefusal) {
  return new Sender(() => {
    const { status } = client
    const send = (/** @type {Action} */ action) => {
      setRefusal('')
      const sending = status.choices.length > 0 ? client.choose(action) : client.chooseOptional(action)
      return sending.catch(error => setRefusal(error.details ?? error.message))
    }
    return { table: tableOf(status), send: !status.isSending && status.choices.length + status.optional.length > 0 ? send : undefined }
  })
}

/** @param {BoardClient<unknown>} client */
export function useBoardProps(client) {
  const table = tableOf(useBattle(client))
  const [refusal, setRefusal] = useState('')
  const sender = useMemo(() => senderFor(client, setRefusal), [client])
  useEffect(() => client.subscribe(() => queueMicrotask(() => sender.flush())), [client, sender])
  const actions = JSON.stringify(table?.view.actions ?? [])
  const dispatchers = useMemo(() => sender.dispatchers(JSON.parse(actions)), [sender, actions])
  return table ? { ...propsOf(table, dispatchers), refusal } : null
}
