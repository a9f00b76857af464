// A game for short clocks. The seats move in turn, or all at once if the rule set says so. With `antics`, a player can also
// wave at any time, and send a number that is refused.

/** @typedef {{ moves: number[], gone: number[], isSimultaneous: boolean, hasAntics: boolean }} State */
/** @typedef {(to: number | 'all', type: string, data: object) => void} Tell */

const MOVES = 4

/** Returns the remaining seats that have made the fewest moves. @type {(state: State) => number[]} */
function behind({ moves, gone }) {
  const seats = [...moves.keys()].filter(seat => !gone.includes(seat))
  const fewest = Math.min(...seats.map(seat => moves[seat]))
  return seats.filter(seat => moves[seat] === fewest)
}

export const rules = {
  replicate: 'choices',

  /** @type {(players: object[], tell: Tell, ruleSet: { settings: { simultaneous?: boolean, antics?: boolean } }) => State} */
  start: (players, _tell, { settings }) => ({
    moves: players.map(() => 0),
    gone: [],
    isSimultaneous: settings.simultaneous === true,
    hasAntics: settings.antics === true,
  }),

  /** @type {(state: State, seat: number) => object[]} */
  choices(state, seat) {
    if (!behind(state).slice(0, state.isSimultaneous ? undefined : 1).includes(seat)) return []
    const move = { move: state.moves[seat] }
    return state.hasAntics ? [move, { $form: { type: 'integer', minimum: 0, maximum: 9 } }] : [move]
  },

  /** @type {(state: State) => string[]} */
  optional: state => (state.hasAntics ? ['wave'] : []),

  /** @type {(state: State, seat: number, value: number) => string | null} */
  validate: (_state, _seat, value) => (value % 2 ? 'The number must be even.' : null),

  /** @type {(state: State, seat: number, choice: unknown, tell: Tell) => void} */
  choose(state, seat, choice, tell) {
    if (choice !== 'wave') state.moves[seat] += 1
    tell('all', choice === 'wave' ? 'waved' : 'moved', { seat })
  },

  /** @type {(state: State, seat: number) => void} */
  leave(state, seat) {
    state.gone.push(seat)
  },

  /** @type {(state: State) => object | false} */
  end: state => state.moves[behind(state)[0]] >= MOVES && { winner: behind(state)[0], reason: 'moves' },

  /** @type {(state: State) => object} */
  view: ({ moves }) => ({ moves }),
}
