// The rules that all servers run. `large` has a state of 20 KB, half of it in each view, and a move changes one cell.

/** @param {number} cells */
const rules = cells => `const draw = () => Math.floor(Math.random() * 52)
const cells = () => Array.from({ length: ${cells} }, (_, at) => ({ at, terrain: 'forest', owner: null, units: draw() }))
export default {
  replicate: 'state',
  start: players => ({ hands: players.map(() => [draw(), draw(), draw(), draw(), draw()]), pile: [], moves: 0, board: cells(), deck: cells() }),
  choices: ({ hands, moves }, seat) => (seat === moves % 2 ? hands[seat].map((card, at) => ({ card, at })) : []),
  choose(state, seat, { card, at }, tell) {
    state.hands[seat][at] = draw()
    state.pile = [card, ...state.pile.slice(0, 4)]
    if (state.board.length) state.board[state.moves % state.board.length].owner = seat
    state.moves += 1
    tell('all', 'laid', { seat, card })
  },
  end: () => null,
  view: ({ hands, pile, moves, board }, seat) => ({ hand: hands[seat] ?? [], pile, moves, board }),
}`

export const GAMES = { light: rules(0), large: rules(190) }
