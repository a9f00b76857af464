// Draws the actions of any game. Without `ai.enumerate`, it tries arguments from the state on boardgame.io's reducer.

/** @import { FixedPack } from './fixed.mjs' */

/** @typedef {{ seat: number, name: string, args: unknown[] }} Action `name` is the path of a function in the props. */

const TRIES_MAX = 150

/** Returns the keys and values at every depth. @param {unknown} value @returns {unknown[]} */
const partsOf = value => (typeof value === 'object' && value ? Object.entries(value).flatMap(([key, part]) => [...(Array.isArray(value) ? [] : [key]), part, ...partsOf(part)]) : [])

/** @param {FixedPack} pack @param {(bound: number) => number} below */
export function actionsOf({ seats, library, load }, below) {
  const { game: own, options } = load()
  const { CreateGameReducer, ProcessGameConfig } = library('internal')
  const game = ProcessGameConfig({ ...own })
  const reduce = CreateGameReducer({ game })
  const enumerate = options.enumerate ?? game.ai?.enumerate
  const pick = list => list[below(list.length)]

  /** Returns the state after a move, if the game takes it. @param {any} state @param {Action} action */
  function after(state, { seat, name, args }) {
    try {
      const payload = { type: name.slice('moves.'.length), args: structuredClone(args), playerID: String(seat) }
      const plugins = Object.fromEntries(Object.entries(state.plugins).map(([name, { data }]) => [name, { data }]))
      const next = reduce({ ...state, ...structuredClone({ G: state.G, ctx: state.ctx, plugins }) }, { type: 'MAKE_MOVE', payload })
      return next._stateID > state._stateID ? next : undefined
    } catch {
      return undefined
    }
  }

  /** @param {any} state @param {number} [only] The seat that acts. @returns {Action} */
  function draw(state, only) {
    const { G, ctx } = state
    const active = [...Array(seats).keys()].filter(seat => game.flow.isPlayerActive(G, ctx, String(seat)))
    const seat = only ?? (below(20) === 0 || active.length === 0 ? below(seats) : pick(active))
    const moves = game.moveNames.filter(name => game.flow.getMove(ctx, name, String(seat)))
    const events = ['endTurn', 'endStage'].filter(name => game.flow.enabledEventNames.includes(name) && (moves.length === 0 || below(4) === 0))
    if (below(7) === 0) return { seat, name: pick(['undo', 'undo', 'redo', ...events.map(name => `events.${name}`)]), args: [] }
    const listed = (active.includes(seat) && !ctx.gameover && enumerate?.(structuredClone(G), ctx, String(seat))) || []
    const parts = partsOf(G).filter(it => JSON.stringify(it)?.length < 300)
    const argument = () => pick([below(3), below(10), below(100), String(seat), [below(5)], pick(parts), pick(parts)])
    const isCareless = below(10) === 0
    for (let tries = 1; ; tries++) {
      const guessed = { move: pick(moves.length === 0 || isCareless ? game.moveNames : moves), args: Array.from({ length: 1 + below(3) }, argument) }
      const { move, event, args = [] } = listed.length > 0 && !isCareless ? pick(listed) : guessed
      const action = { seat, name: event ? `events.${event}` : `moves.${move}`, args: JSON.parse(JSON.stringify(args)) }
      if (event || isCareless || !active.includes(seat) || tries === TRIES_MAX) return action
      const next = after(state, action)
      // Many games ignore wrong arguments instead of refusing them.
      if (next && (next.ctx.turn > ctx.turn || JSON.stringify(next.G) !== JSON.stringify(G))) return action
    }
  }
  return { after, draw }
}
