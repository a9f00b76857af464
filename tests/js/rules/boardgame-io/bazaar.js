// Players buy by position from a stall whose order changes, and sketch. It is written for every version of boardgame.io,
// and covers moves that the browser runs despite a `playerView`, large arguments, phases and `Math.random`.

import { INVALID_MOVE } from 'boardgame.io/core'

import { any } from './market.js'

const STROKE = Array.from({ length: 200 }, (_, at) => ({ y: at / 4, x: -at }))

function buy({ G, ctx }, at) {
  const name = Object.keys(G.stall)[at]
  if (name === undefined) return INVALID_MOVE
  const { [name]: price, ...others } = G.stall
  G.stall = { ...others, [name]: price }
  G.last = G.last ? undefined : name
  G.bought.push({ name, by: ctx.currentPlayer })
}

export default {
  setup: () => ({ last: undefined, stall: { wood: 1, sheep: 2, brick: 3, 7: 0 }, bought: [], sketch: [], secret: { luck: Math.random() } }),
  playerView: first => ({ ...(first.G ?? first), secret: undefined }),
  moves: {
    buy: any(buy),
    sketch: any(({ G }, stroke) => void (G.sketch = stroke)),
    peek: { move: any(({ G, random }) => void (G.stall.wood = G.secret.luck + random.D6())), client: false },
    finish: any(({ events }) => void events.endTurn()),
  },
  turn: { moveLimit: 4 },
  phases: { morning: { start: true, endIf: any(({ G }) => G.bought.length > 5) } },
  endIf: any(({ G }) => (G.bought.length > 24 ? { winner: '0', after: 25 } : undefined)),
  ai: { enumerate: () => [...[0, 1, 2, 3].map(at => ({ move: 'buy', args: [at] })), { move: 'sketch', args: [STROKE] }, { move: 'peek' }, { move: 'finish' }] },
}
