// Games for every version of boardgame.io. `Market` has secrets, stages, events, undo, redacted moves, dice and constants.

import market, { any } from './market.js'

const say = any(({ G, ctx }, text) => void G.said.push([ctx.turn, text]))

class Tone {
  constructor(name) {
    this.name = name
  }
}
const TONES = ['calm', 'loud', 'shrill'].map(name => new Tone(name))

/** It finds an instance by its identity. */
const retort = any(({ G, ctx }, text) => {
  G.tone = TONES[(TONES.indexOf(G.tone) + 1) % TONES.length]
  G.said.push([ctx.turn, text])
})

export const Market = {
  ...market,
  minPlayers: 2,
  maxPlayers: 4,
  validateSetupData: data => (data?.isBad ? 'Die Würfel fehlen' : undefined),
  setup: (first, setupData) => ({ ...market.setup(first), said: [], tone: TONES[0], setupData }),
  moves: {
    polish: { ...market.moves.polish, redact: false },
    buy: { ...market.moves.buy, redact: false },
    say: { move: say, redact: false },
    interject: { move: retort, client: false, redact: false, ignoreStaleStateID: true },
    fail: { move: () => JSON.parse('no JSON'), client: false },
  },
}

/** It has no name, no secrets and no end. A client drops the `patch` of a move that it has shown in advance. */
export const Talk = { seed: 'fixed', deltaState: true, setup: () => ({ said: [] }), turn: { moveLimit: 1 }, moves: { say: { move: say, client: false } } }

/** Its state keeps its size. */
export const Count = { name: 'count', setup: () => ({ sum: 0 }), turn: { moveLimit: 1 }, moves: { add: any(({ G }, amount) => void (G.sum += amount)) } }

const sing = { move: any(({ G }, text) => void G.sung.push(text)), client: false, ignoreStaleStateID: true }

/** All players move at once. */
export const Chorus = { name: 'chorus', setup: () => ({ sung: [] }), turn: { activePlayers: { all: 'any' } }, moves: { sing, whisper: { ...sing, move() {}, redact: true } } }

const always = move => ({ move, client: false, ignoreStaleStateID: true })

/** Spectators get no state until `unveil`. `count` tells how often `refuse` has run in the process. */
export const Probe = {
  name: 'probe',
  setup: () => ({ isOpen: false }),
  playerView: ({ G, playerID }) => (playerID === null && !G.isOpen ? JSON.parse('no JSON') : G),
  moves: {
    unveil: { ...always(({ G }) => void (G.isOpen = true)), redact: false },
    note: { ...always(() => {}), redact: false },
    refuse: always(() => ((globalThis.refusals = (globalThis.refusals ?? 0) + 1), 'INVALID_MOVE')),
    count: always(({ G }) => void (G.refusals = globalThis.refusals)),
    hang: always(() => { for (;;); }),
  },
}
