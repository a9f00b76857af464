// Games whose secrets are recognisable texts.

const card = random => `card-${random.Number()}`
const always = move => ({ move, client: false, ignoreStaleStateID: true })

/** Each seat has a hand that only it sees. All players move at once. */
export const Hands = {
  name: 'hands',
  setup: ({ ctx, random }) => ({ hands: Object.fromEntries(ctx.playOrder.map(id => [id, [card(random)]])) }),
  playerView: ({ G, playerID }) => ({ hand: G.hands[playerID] ?? [] }),
  turn: { activePlayers: { all: 'any' } },
  moves: { draw: always(({ G, playerID, random }) => void G.hands[playerID].push(card(random))), note: always(() => {}) },
}

export const Other = { ...Hands, name: 'other' }
