// A word auction. Each round, both players secretly bid for a rack of letters, and the higher bidder spells a word from it.
/** @import { FormRules, Seat } from '../../rules/rules.d.ts' */

/**
 * @typedef {object} State
 * @property {number} round
 * @property {string[]} racks One for each round. Only the current one is shown.
 * @property {number[]} coins
 * @property {number[]} points
 * @property {(number | null)[]} bids
 * @property {Seat | null} speller Who has bought the rack; null during the bidding.
 * @property {string[]} played
 */

const ROUNDS = 5;
const COINS = 20;
const WORDS = `ant ante are art ate ear earn east eat era near neat nest net rant rat rate rent rest sane sat sea seat set star
stare stern tan tar tea tear ten earnest eastern nearest ace acre arc car care cart case cast cat cater crate race react scar
scare trace caster ale alert alter last late later lea least let real sale salt seal slate stale steal tale ape apt pare part
past paste pat pea pear pest pet rap reap spare spear step strap tap tape taper trap`.split(/\s+/);

/** @param {string} word @param {string} rack */
const fits = (word, rack) => [...word].every((letter) => word.split(letter).length <= rack.split(letter).length);

/** Letters that most words need, and two random ones. */
function deal() {
  const extra = () => 'clnps'[Math.floor(Math.random() * 5)];
  return [...'aert', extra(), extra()].sort().join('');
}

/** @param {State} state */
function nextRound(state) {
  Object.assign(state, { round: state.round + 1, bids: [null, null], speller: null });
}

/** @type {FormRules<State, number | string | { pass: true }, object>} */
export default {
  replicate: 'state',

  start: () => ({
    round: 0,
    racks: Array.from({ length: ROUNDS }, deal),
    coins: [COINS, COINS],
    points: [0, 0],
    bids: [null, null],
    speller: null,
    played: [],
  }),

  choices({ speller, bids, coins }, seat) {
    // A timeout takes the first entry: the lowest bid, or no word.
    if (speller === seat) return [{ pass: true }, { $form: { type: 'string', title: 'Your word', minLength: 3, maxLength: 6 } }];
    if (speller !== null || bids[seat] !== null) return [];
    return [{ $form: { type: 'integer', title: 'Your bid', minimum: 0, maximum: coins[seat] } }];
  },

  // The server has already checked the value against the form.
  validate({ racks, round, played }, _seat, value) {
    if (typeof value !== 'string') return null;
    const word = value.toLowerCase();
    if (!fits(word, racks[round])) return `Use only the letters ${racks[round].toUpperCase()}, each once.`;
    if (!WORDS.includes(word)) return `"${value}" is not in the word list.`;
    return played.includes(word) ? 'That word has been played.' : null;
  },

  // Random letters rarely spell a word, so bots and tests need help. Players never see this list.
  suggest: ({ speller, racks, round }) => (speller === null ? [] : WORDS.filter((word) => fits(word, racks[round]))),

  choose(state, seat, choice, tell) {
    if (typeof choice === 'number') {
      state.bids[seat] = choice;
      const [first, second] = state.bids;
      if (first === null || second === null) return;
      // The players take turns to win a tie.
      const isFirst = first === second ? state.round % 2 === 0 : first > second;
      state.speller = isFirst ? 0 : 1;
      state.coins[state.speller] -= Math.max(first, second);
      tell('all', 'sold', { bids: state.bids, to: state.speller });
      return;
    }
    if (typeof choice === 'string') {
      state.played.push(choice.toLowerCase());
      state.points[seat] += choice.length ** 2;
      tell('all', 'spelt', { word: choice.toLowerCase(), by: seat });
    }
    nextRound(state);
  },

  end({ round, points: [first, second] }) {
    if (round < ROUNDS) return null;
    if (first === second) return { winner: null, reason: 'level' };
    return { winner: first > second ? 0 : 1, reason: 'points' };
  },

  view: ({ round, racks, coins, points, bids, speller, played }, viewer) => ({
    round: Math.min(round + 1, ROUNDS),
    letters: racks[round] ?? '',
    coins,
    points,
    bids: bids.map((bid, seat) => (bid === null || speller !== null || viewer === seat || viewer === 'report' ? bid : 'hidden')),
    played,
  }),

  invariant: ({ coins }) => coins.every((count) => count >= 0) || 'a player is in debt',
};
