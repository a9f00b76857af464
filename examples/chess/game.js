// The rules of chess. chess.js knows the moves; this file adds draw offers and keeps the game as plain JSON.
/** @import { End, Rules, Seat } from '../../rules/rules.d.ts' */

import { Chess, DEFAULT_POSITION } from 'chess.js';

/**
 * @typedef {{ from: string, to: string, promotion?: string }} Move
 * @typedef {Move | { draw: 'offer' | 'accept' | 'decline' }} Choice
 *
 * @typedef {object} View
 * @property {string} fen The position.
 * @property {boolean} isCheck
 * @property {string[]} moves All moves so far, in algebraic notation.
 * @property {Move | null} last
 * @property {Seat | null} offer Who has offered a draw.
 *
 * @typedef {object} Internal
 * @property {Move[]} legal
 * @property {string[]} seen Hashes of the positions since the last capture or pawn move. No earlier one can recur.
 * @property {boolean[]} hasOffered By seat, since that player's last move.
 * @property {End | null} result
 *
 * @typedef {View & Internal} State
 */

/** Seat 0 has White. @param {State} state @returns {Seat} */
const mover = ({ moves }) => (moves.length % 2 === 0 ? 0 : 1);

/** @param {Seat} seat @returns {Seat} */
const other = (seat) => (seat === 0 ? 1 : 0);

/**
 * Lists the legal moves. `moves({ verbose: true })` is many times slower: it generates all moves again for each one.
 * @param {Chess} chess
 * @returns {Move[]}
 */
function legalMoves(chess) {
  const own = chess.board().flat().flatMap((piece) => (piece?.color === chess.turn() ? [piece.square] : []));
  return own.flatMap((from) =>
    chess.moves({ square: from }).map((san) => {
      if (san.startsWith('O-O')) return { from, to: (san.startsWith('O-O-O') ? 'c' : 'g') + from[1] };
      const [, to, promotion] = /([a-h][1-8])(?:=(.))?[+#]?$/.exec(san) ?? [];
      return promotion ? { from, to, promotion: promotion.toLowerCase() } : { from, to };
    }),
  );
}

/** @param {State} state @param {Chess} chess @returns {End | null} */
function resultOf(state, chess) {
  const draw = (/** @type {string} */ reason) => ({ winner: null, reason });
  if (state.legal.length === 0) return state.isCheck ? { winner: other(mover(state)), reason: 'checkmate' } : draw('stalemate');
  if (chess.isInsufficientMaterial()) return draw('insufficient material');
  if (state.seen.filter((hash) => hash === state.seen.at(-1)).length >= 3) return draw('repetition');
  return chess.isDrawByFiftyMoves() ? draw('fifty moves') : null;
}

/** Puts a position into the state. @param {State} state @param {string} fen */
function reach(state, fen) {
  const chess = new Chess(fen, { skipValidation: true });
  Object.assign(state, { fen, isCheck: chess.isCheck(), legal: legalMoves(chess) });
  state.seen.push(chess.hash());
  state.result = resultOf(state, chess);
  return state;
}

/** @type {Rules<State, Choice, View>} */
export default {
  // With this, opening a correspondence game does not replay its moves.
  replicate: 'state',

  start: () =>
    reach({ fen: '', isCheck: false, moves: [], last: null, offer: null, legal: [], seen: [], hasOffered: [false, false], result: null }, DEFAULT_POSITION),

  choices: (state, seat) => (seat === mover(state) ? state.legal : []),

  // These start no clock, and the server never takes them for a player.
  optional({ offer, hasOffered }, seat) {
    if (offer === null) return hasOffered[seat] ? [] : [{ draw: 'offer' }];
    return offer === seat ? [] : [{ draw: 'accept' }, { draw: 'decline' }];
  },

  choose(state, seat, choice, tell) {
    if ('draw' in choice) {
      state.offer = choice.draw === 'offer' ? seat : null;
      if (choice.draw === 'offer') {
        state.hasOffered[seat] = true;
        tell(other(seat), '$news', { name: 'draw offer' });
      }
      if (choice.draw === 'accept') state.result = { winner: null, reason: 'agreement' };
      return;
    }
    const { san, after, piece, captured } = new Chess(state.fen, { skipValidation: true }).move(choice);
    // A move declines the opponent's offer.
    if (state.offer !== seat) state.offer = null;
    if (piece === 'p' || captured) state.seen = [];
    state.hasOffered[seat] = false;
    state.moves.push(san);
    state.last = choice;
    reach(state, after);
  },

  // Without a result from here, the player who has left loses.
  leave(state, seat, _tell, reason) {
    const [board] = state.fen.split(' ');
    const opponentHasPieces = (seat === 0 ? /[pnbrq]/ : /[PNBRQ]/).test(board);
    if (reason === 'total_time_timeout' && !opponentHasPieces) state.result = { winner: null, reason: 'timeout against a lone king' };
  },

  end: (state) => state.result,

  view: ({ fen, isCheck, moves, last, offer }) => ({ fen, isCheck, moves, last, offer }),
};
