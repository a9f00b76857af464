// An ordinary boardgame.io game. Nothing in it is specific to ServerV2.
import { INVALID_MOVE } from 'boardgame.io/core'

export const COLUMNS = 7
export const ROWS = 6
const DIRECTIONS = [[1, 0], [0, 1], [1, 1], [1, -1]]

/** Returns the four `[column, row]` of a winning line, if there is one. */
function lineIn(columns) {
  for (const [x, discs] of columns.entries()) {
    for (const [y, owner] of discs.entries()) {
      for (const [dx, dy] of DIRECTIONS) {
        const line = [0, 1, 2, 3].map(step => [x + step * dx, y + step * dy])
        if (line.every(([column, row]) => columns[column]?.[row] === owner)) return line
      }
    }
  }
}

export const FourInARow = {
  name: 'four-in-a-row',
  maxPlayers: 2,

  // Each column lists the owners of its discs, from the bottom.
  setup: () => ({ columns: Array.from({ length: COLUMNS }, () => []) }),

  turn: { minMoves: 1, maxMoves: 1 },

  moves: {
    drop({ G, playerID }, column) {
      if (!Number.isInteger(column) || !(G.columns[column]?.length < ROWS)) return INVALID_MOVE
      G.columns[column].push(playerID)
    },
  },

  endIf({ G, ctx }) {
    const line = lineIn(G.columns)
    if (line) return { winner: ctx.currentPlayer, line }
    if (G.columns.every(discs => discs.length === ROWS)) return { draw: true }
  },

  ai: {
    enumerate: G => G.columns.flatMap((discs, column) => (discs.length < ROWS ? [{ move: 'drop', args: [column] }] : [])),
  },
}
