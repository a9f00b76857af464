// React hooks on a `BattleClient` of the package serverv2-client. They only subscribe: connecting and closing are the app's.

/** @import { Game } from 'boardgame.io' */
/** @import { BoardClient, Store } from './react.js' */
/** @import { Table } from './sender.js' */

import { useCallback, useEffect, useMemo, useReducer, useState, useSyncExternalStore } from 'react'

import { connectionOf, tableOf } from './connection.js'
import { predictorOf } from './predict.js'
import { Seat } from './props.js'

/** @template Status @param {Store<Status>} client @returns {Status} */
export function useBattle(client) {
  const subscribe = useCallback((/** @type {() => void} */ listener) => client.subscribe(listener), [client])
  const read = () => client.status
  return useSyncExternalStore(subscribe, read, read)
}

/** Identifies a seat of a battle. @param {Table | undefined} table */
const keyOf = table => JSON.stringify([table?.view.actions ?? [], table?.view.matchID, table?.seat])

/** @param {BoardClient<unknown>} client @param {{ game?: Game<any, any> }} [options] */
export function useBoardProps(client, { game } = {}) {
  const table = tableOf(useBattle(client))
  const [refusal, setRefusal] = useState('')
  const [, redraw] = useReducer(count => count + 1, 0)
  const key = keyOf(table)
  const seat = useMemo(() => {
    const current = () => (keyOf(tableOf(client.status)) === key ? connectionOf(client, setRefusal) : {})
    return new Seat(JSON.parse(key)[0], current, predictorOf(game), redraw)
  }, [client, key, game])
  useEffect(() => {
    // Strict mode runs the board's effects a second time first.
    queueMicrotask(() => (seat.sender.isMounting = false))
    return client.subscribe(() => queueMicrotask(() => seat.sender.flush()))
  }, [client, seat])
  const props = table && seat.propsOf(table)
  return useMemo(() => (props ? { ...props, refusal } : null), [props, refusal])
}
