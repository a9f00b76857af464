// Runs a move in the browser, as boardgame.io's client does. Its reducer leaves out the moves that have `client: false`,
// draw random numbers or call an event.

/** @import { Game } from 'boardgame.io' */
/** @import { Action, View } from './index.js' */

import { CreateGameReducer } from 'boardgame.io/internal'

// The reducer freezes what it gets and returns, and a board may change its props.
import { copyOf } from './instances.js'

/** @typedef {Pick<View, 'G' | 'plugins' | '_stateID'>} Prediction */
/** @typedef {(view: View, playerID: string, choice: Action) => Prediction | undefined} Predict */

/** @param {Game<any, any> | undefined} game @returns {Predict | undefined} */
export function predictorOf(game) {
  if (!game) return undefined
  const reduce = CreateGameReducer({ game, isClient: true })
  return ({ G, ctx, plugins, _stateID }, playerID, { action, args }) => {
    if (!action.startsWith('moves.')) return undefined
    const payload = { type: action.slice('moves.'.length), args: JSON.parse(args), playerID }
    const { random } = Math
    let isRandom = false
    Math.random = () => {
      isRandom = true
      return random()
    }
    try {
      const state = { ...copyOf({ G, ctx, plugins: { ...plugins, random: { data: { seed: '0' } } } }), _stateID, _undo: [], _redo: [] }
      const next = reduce(/** @type {any} */ (state), /** @type {any} */ ({ type: 'MAKE_MOVE', payload }))
      if (next._stateID === _stateID || isRandom) return undefined
      const data = Object.entries(next.plugins).map(([name, { data }]) => [name, name === 'random' ? plugins.random : { data }])
      return copyOf({ G: next.G, plugins: Object.fromEntries(data), _stateID: next._stateID })
    } catch {
      // The server decides.
      return undefined
    } finally {
      Math.random = random
    }
  }
}
