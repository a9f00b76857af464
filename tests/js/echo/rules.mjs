// A game with a form and no teams. Seat 0 says a word, and then seat 1 wins with its only choice.

/** @typedef {{ word: string | null, isOver: boolean }} State */

export default {
  /** @returns {State} */
  start: () => ({ word: null, isOver: false }),
  /** @param {State} state @param {number} seat */
  choices({ word }, seat) {
    if (seat === 1) return word ? ['echo'] : []
    return word ? [] : [{ $form: { type: 'string', minLength: 1, maxLength: 9 } }]
  },
  /** @param {State} _state @param {number} _seat @param {string} word */
  validate: (_state, _seat, word) => (word === 'no' ? 'Say something else.' : null),
  /** @param {State} state @param {number} seat @param {string} choice */
  choose(state, seat, choice) {
    if (seat === 1) state.isOver = true
    else state.word = choice
  },
  /** @param {State} state */
  end: ({ isOver }) => isOver && { winner: 1, reason: 'echoed' },
}
