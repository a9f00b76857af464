// A game that produces evidence. Both players choose in each round, and the rules accept a choice that names any round.
// Each player has a secret, which is in their view, their form and their private messages.

/** @typedef {{ players: string[], round: number, chosen: boolean[], scores: number[], board: { seat: number | null }[] }} State */
/** @typedef {(to: number | 'all', type: string, data: object) => void} Tell */

const ROUNDS = 12
/** Enough for the log and the relay to carry patches. */
const CELLS = 100

/** @type {(state: State, seat: number) => string} */
const secret = (state, seat) => `secret:${state.players[seat]}:${state.round}`

export const rules = {
  replicate: 'choices',

  /** @type {(players: { id: string }[]) => State} */
  start: players => ({
    players: players.map(it => it.id),
    round: 1,
    chosen: [false, false],
    scores: [0, 0],
    board: Array.from({ length: CELLS }, () => ({ seat: null })),
  }),

  /** @type {(state: State, seat: number) => object[]} */
  choices(state, seat) {
    const properties = {
      round: { type: 'integer', default: state.round },
      prompt: { type: 'integer' },
      tag: { type: 'string' },
    }
    const $form = { type: 'object', title: secret(state, seat), properties, required: ['round', 'tag'] }
    return state.chosen[seat] ? [] : [{ $form }]
  },

  /** @type {(state: State, seat: number, choice: { tag: string }, tell: Tell) => void} */
  choose(state, seat, { tag }, tell) {
    state.chosen[seat] = true
    state.scores[seat] += Math.floor(Math.random() * 100)
    state.board[state.scores[seat] % CELLS].seat = seat
    tell(1 - seat, 'private', { secret: secret(state, 1 - seat) })
    tell('all', 'played', { seat, tag, score: state.scores[seat] })
    if (state.chosen.every(Boolean)) Object.assign(state, { round: state.round + 1, chosen: [false, false] })
  },

  /** @type {(state: State) => object | false} */
  end: ({ round, scores }) => round > ROUNDS && { winner: scores[0] > scores[1] ? 0 : 1, reason: 'score' },

  /** @type {(state: State, viewer: number | string) => object} */
  view: (state, viewer) => ({
    round: state.round,
    scores: state.scores,
    board: state.board,
    secret: typeof viewer === 'number' ? secret(state, viewer) : null,
  }),
}
