// A typed game whose board makes several moves in one click.

import type { Game } from 'boardgame.io'
import { INVALID_MOVE } from 'boardgame.io/core'
import type { BoardProps } from 'boardgame.io/react'

interface Tally {
  count: number
}

export const game: Game<Tally> = {
  setup: () => ({ count: 0 }),
  moves: { add: ({ G }, amount: number) => (amount > 0 ? { count: G.count + amount } : INVALID_MOVE) },
  endIf: ({ G, ctx }) => (G.count >= 6 ? { winner: ctx.currentPlayer } : undefined),
}

export function Board({ G, moves, events, isActive }: BoardProps<Tally>) {
  const play = () => {
    for (const amount of [1, -1, 2]) moves.add(amount)
    events.endTurn?.()
  }
  return (
    <main>
      <p>Count {G.count}</p>
      <button type="button" disabled={!isActive} onClick={play}>Play</button>
      <button type="button" disabled={!isActive} onClick={() => moves.add(0)}>Nothing</button>
    </main>
  )
}
