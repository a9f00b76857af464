// A card game for one to five. Each round, all players secretly play a card as close to the target as they can.
/** @import { TableRules } from '../../rules/rules.d.ts' */

/** @typedef {{ card: number }} Card */
/** @typedef {{ hand: Card[], played: Card | null, misses: number, hasLeft: boolean }} Player */
/** @typedef {{ players: Player[], targets: number[], round: number, par: number, preview: boolean, sides?: number[][] }} State */

const DECK = 50;
/** A solo player wins by missing no more than this per round. */
const PAR = 9;

function shuffledDeck() {
  const deck = Array.from({ length: DECK }, (_, at) => at + 1);
  return deck.map((_, at) => {
    const other = at + Math.floor(Math.random() * (DECK - at));
    [deck[at], deck[other]] = [deck[other], deck[at]];
    return deck[at];
  });
}

/** Scores the round once every remaining player has played. @param {State} state @param {(to: 'all', type: string, data: object) => void} tell */
function reveal(state, tell) {
  if (state.players.some(({ played, hasLeft }) => !played && !hasLeft)) return;
  const target = state.targets[state.round];
  tell('all', 'revealed', { target, cards: state.players.map(({ played }) => played?.card ?? null) });
  for (const player of state.players) {
    player.misses += player.played ? Math.abs(player.played.card - target) : 0;
    player.played = null;
  }
  state.round += 1;
}

/** @type {TableRules<State, Card, object>} */
export default {
  replicate: 'state',

  start(players, _tell, { settings, sides }) {
    const [deck, rounds] = [shuffledDeck(), Number(settings.rounds ?? 5)];
    const deal = () => deck.splice(0, rounds).sort((one, other) => one - other).map((card) => ({ card }));
    return {
      players: players.map(() => ({ hand: deal(), played: null, misses: 0, hasLeft: false })),
      targets: deck.splice(0, rounds),
      round: 0,
      par: PAR * rounds,
      preview: settings.preview === true,
      ...(sides && { sides }),
    };
  },

  choices: ({ players }, seat) => (players[seat].played || players[seat].hasLeft ? [] : players[seat].hand),

  choose(state, seat, choice, tell) {
    const player = state.players[seat];
    Object.assign(player, { played: choice, hand: player.hand.filter(({ card }) => card !== choice.card) });
    reveal(state, tell);
  },

  // The server gives this player the last place. The others need not wait for them.
  leave(state, seat, tell) {
    Object.assign(state.players[seat], { hasLeft: true, played: null });
    if (state.players.filter(({ hasLeft }) => !hasLeft).length > 1) reveal(state, tell);
  },

  end({ players, targets, round, par, sides }) {
    if (round < targets.length) return null;
    if (players.length === 1) return players[0].misses <= par ? { winners: [0], reason: 'within_par' } : { winners: [], reason: 'over_par' };
    // A side is as good as its worse player.
    const missesOf = (/** @type {number} */ seat) => (players[seat].hasLeft ? DECK * round : players[seat].misses);
    const scores = players.map((_, seat) => Math.max(...(sides?.find((side) => side.includes(seat)) ?? [seat]).map(missesOf)));
    return { places: scores.map((score) => score + 1), reason: 'closest' };
  },

  view: ({ players, targets, round, par, preview, sides }, viewer) => ({
    round: Math.min(round + 1, targets.length),
    rounds: targets.length,
    target: targets[round] ?? null,
    next: (preview && targets[round + 1]) || null,
    par: players.length === 1 ? par : null,
    players: players.map(({ hand, played, misses, hasLeft }, seat) => ({
      misses,
      hasLeft,
      hasPlayed: played !== null,
      side: sides?.findIndex((side) => side.includes(seat)) ?? null,
      ...((viewer === seat || viewer === 'report') && { hand, played }),
    })),
  }),

  hidden: ({ players }, seat) => players.flatMap(({ hand, played }, other) => (other === seat ? [] : played ? [...hand, played] : hand)),
};
