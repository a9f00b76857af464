import type { Game } from 'boardgame.io'
import type { BoardProps } from 'boardgame.io/react'

import type { Action, Chat, View } from './index.js'

/** The part of a `BattleClient` that `useBattle` needs. */
export interface Store<Status> {
  readonly status: Status
  subscribe(listener: () => void): () => void
}

/** Returns the client's `status`, typed by the client's rules, and renders the component again whenever it changes. */
export function useBattle<Status>(client: Store<Status>): Status

/** The part of a `BattleClient<typeof rules>` that `useBoardProps` needs. */
export interface BoardClient<G>
  extends Store<{
    view?: View<G>
    seat?: number
    players: { name: string; awayUntil?: number; hasLeft?: boolean }[]
    choices: unknown[]
    optional: unknown[]
    isSending: boolean
    connection: string
    result?: unknown
    postBattleChat: { seat: number; text: string }[]
  }> {
  choose(choice: Action): Promise<boolean>
  chooseOptional(choice: Action | Chat): Promise<boolean>
  sendPostBattleChat(text: string): Promise<void>
}

/**
 * Returns the props for a boardgame.io board, or `null` before the first battle. `refusal` says why the last move was
 * refused, and is otherwise empty. With `game`, moves show at once.
 */
export function useBoardProps<G>(client: BoardClient<G>, options?: { game?: Game<G> }): (BoardProps<G> & { refusal: string }) | null
