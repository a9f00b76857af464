// Sealed bids on shuffled lots. It covers simultaneous stages, secrets, redacted moves, the random and player plugins and
// setupData. It has no `ai.enumerate`.

import { INVALID_MOVE, PlayerView } from 'boardgame.io/core'
import { PluginPlayer } from 'boardgame.io/plugins'

function bid({ G, playerID, player, events }, { coins }) {
  if (!Number.isInteger(coins) || coins < 0 || coins > player.state[playerID].purse) return INVALID_MOVE
  G.players[playerID].bid = coins
  events.setStage('waiting')
}

function settle({ G, player, random }) {
  const bids = [G.players[0].bid, G.players[1].bid]
  const buyer = bids[0] === bids[1] ? random.Die(2) - 1 : Number(bids[1] > bids[0])
  player.state[buyer] = { purse: player.state[buyer].purse - bids[buyer] }
  G.worth[buyer] += G.lot
  G.cheapest = Math.min(G.cheapest, bids[buyer])
  G.lot = G.secret.lots.pop()
  G.players = { 0: { bid: undefined }, 1: { bid: undefined } }
}

export default {
  name: 'auction',
  plugins: [PluginPlayer({ setup: () => ({ purse: 9 }), playerView: (players, playerID) => ({ [playerID]: players[playerID] }) })],
  validateSetupData: data => (data?.lots?.length > 0 ? undefined : 'it needs lots'),
  setup({ random }, { lots }) {
    const [lot, ...later] = random.Shuffle(lots)
    return { lot, secret: { lots: later }, players: { 0: { bid: undefined }, 1: { bid: undefined } }, worth: [0, 0], cheapest: Infinity, sighs: 0 }
  },
  playerView: PlayerView.STRIP_SECRETS,
  disableUndo: false,
  turn: {
    activePlayers: { all: 'bidding' },
    stages: {
      bidding: { moves: { bid: { move: bid, redact: true, client: false } } },
      waiting: { moves: { sigh: { move: ({ G }) => void (G.sighs += 1), redact: false } } },
    },
    endIf: ({ G }) => G.players[0].bid !== undefined && G.players[1].bid !== undefined,
    onEnd: context => (context.G.lot === undefined ? undefined : settle(context)),
  },
  endIf({ G }) {
    if (G.lot === undefined) return { scores: G.worth }
  },
}

export const options = {
  isAwaited: ({ ctx, playerID }) => ctx.activePlayers[playerID] === 'bidding',
  winner: ({ scores: [first, second] }) => (first === second ? null : String(Number(second > first))),
}
