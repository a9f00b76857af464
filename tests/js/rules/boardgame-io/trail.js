// A race of several steps per turn. It covers phases, events that clients call, undo, a plugin of its own, a move that
// throws and `ai.enumerate`.

import { INVALID_MOVE } from 'boardgame.io/core'

const GOAL = 14
const STEPS_MAX = 3

/** Rejects a fourth step in a turn, and takes a player's cheers. */
const referee = {
  name: 'referee',
  setup: () => ({ cheers: 0 }),
  api: () => ({ goal: GOAL }),
  action: ({ cheers }, { args: [count] }) => ({ cheers: cheers + count }),
  isInvalid: ({ ctx }) => ctx.numMoves > STEPS_MAX && 'too many steps',
}

function step({ G, playerID }, length) {
  if (length !== 1 && length !== 2) return INVALID_MOVE
  G.at[playerID] += length
}

export default {
  name: 'trail',
  plugins: [referee],
  setup: () => ({ at: [0, 0], names: [] }),
  disableUndo: false,
  events: { endTurn: true, endPhase: true, setActivePlayers: true, pass: false, setPhase: false, endStage: false, setStage: false },
  phases: {
    naming: {
      start: true,
      next: 'racing',
      turn: { maxMoves: 1 },
      moves: {
        name({ G, log }, first, last) {
          G.names.push(`${first.trim()} ${last}`)
          log.setMetadata({ names: G.names.length })
        },
      },
      endIf: ({ G }) => G.names.length === 2,
    },
    racing: {
      next: 'racing',
      turn: { minMoves: 1 },
      moves: {
        // boardgame.io's client would keep a step that only the referee rejects.
        step: { move: step, client: false },
        leap: { move: ({ G, playerID, random }) => void (G.at[playerID] += random.D4() - 2), undoable: false },
      },
    },
  },
  endIf({ G, referee }) {
    const winner = G.at.findIndex(at => at >= referee.goal)
    if (winner >= 0) return { winner: String(winner) }
  },
  ai: {
    enumerate(_G, { phase, numMoves }) {
      if (phase === 'naming') return [{ move: 'name', args: ['Ann', 'Lee'] }]
      return numMoves < STEPS_MAX ? [{ move: 'step', args: [2] }, { move: 'leap' }] : [{ event: 'endTurn' }]
    },
  },
}
