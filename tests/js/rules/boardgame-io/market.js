// Players buy from a shuffled stock, and the others then bid in secret. It is written for every version of boardgame.io,
// and covers stages, events, undo, secrets, redacted moves and the random plugin.

import { INVALID_MOVE } from 'boardgame.io/core'

/** Lets a function for 0.50 take the parameters of earlier versions too. */
export const any =
  run =>
  (first, ...rest) =>
    'ctx' in first ? run(first, ...rest) : run({ ...rest[0], G: first, ctx: rest[0] }, ...rest.slice(1))

const onServer = (move, more) => ({ move: any(move), client: false, ...more })

export default {
  name: 'market',
  seed: 'fixed',
  events: { endTurn: true },
  disableUndo: false,
  setup(first) {
    const { numPlayers } = first.ctx ?? first
    return { stock: first.random.Shuffle([1, 2, 3, 4, 5, 6, 7, 8, 9]), worth: Array(numPlayers).fill(0), bids: {} }
  },
  playerView(first, ...rest) {
    const { G, playerID } = 'ctx' in first ? first : { G: first, playerID: rest[1] }
    // Clients before 0.41 filter the view a second time.
    return { ...G, stock: G.stock.length ?? G.stock, bids: playerID in G.bids ? { [playerID]: G.bids[playerID] } : {} }
  },
  moves: {
    polish: onServer(({ G, ctx }, amount) => (amount > 0 ? void (G.worth[ctx.currentPlayer] += amount) : INVALID_MOVE)),
    buy: onServer(
      ({ G, ctx, events, random }) => {
        G.worth[ctx.currentPlayer] += G.stock.pop() + random.D4()
        events.setActivePlayers({ others: 'bidding', moveLimit: 1 })
      },
      { undoable: false },
    ),
  },
  turn: {
    onBegin: any(({ G }) => void (G.bids = {})),
    stages: { bidding: { moves: { bid: onServer(({ G, playerID }, coins) => void (G.bids[playerID] = coins), { redact: true }) } } },
  },
  endIf: any(({ G }) => (G.stock.length < 4 ? { winnerIDs: [String(G.worth.indexOf(Math.max(...G.worth)))] } : undefined)),
}
