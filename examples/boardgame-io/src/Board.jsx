// An ordinary boardgame.io board. Nothing in it is specific to ServerV2.
import './board.css'
import { ROWS } from './Game.js'

const COLOURS = ['red', 'yellow']

export function Board({ G, ctx, moves, playerID, isActive }) {
  const isInLine = (column, row) => ctx.gameover?.line?.some(([x, y]) => x === column && y === row)
  return (
    <main>
      <div className="columns">
        {G.columns.map((discs, column) => (
          <button key={column} type="button" aria-label={`Column ${column + 1}`} disabled={!isActive} onClick={() => moves.drop(column)}>
            {Array.from({ length: ROWS }, (_, row) => (
              <span key={row} className={`disc ${COLOURS[discs[row]] ?? ''} ${isInLine(column, row) ? 'won' : ''}`} />
            ))}
          </button>
        ))}
      </div>
      {playerID !== null && <p>You play {COLOURS[playerID]}.</p>}
    </main>
  )
}
