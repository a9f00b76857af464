// Rejects the games that would not play as their author intended.

import { InitializeGame } from 'boardgame.io/internal'

/** The first parameter of a function's source. A bundler may add digits to a name. */
const TAKES_G = /^(?:[\w$\s]*\(\s*G\d*\s*[,)]|G\d*\s*=>)/
const TAKES_CONTEXT = /^[\w$\s]*\(\s*\{[^}]*\bG\b/

/** The events that clients may call unless the game turns them off. */
const EVENTS = ['endTurn', 'pass', 'endPhase', 'setPhase', 'endStage', 'setStage', 'setActivePlayers']

/** Throws an error that says why a game cannot run. @param {any} game */
export function checkGame(game) {
  if (typeof game !== 'object' || game === null || !(game.moves || game.phases || game.turn)) {
    throw new TypeError('toRules() takes a boardgame.io Game, an object with `moves`, `phases` or `turn`: check the import')
  }
  if (game.minPlayers > 2) throw new Error(`the game needs at least ${game.minPlayers} players, but a battle has exactly 2`)
  if (game.maxPlayers < 2) throw new Error('the game is for a single player, but a battle has exactly 2')
  checkVersion(game)
  const open = EVENTS.filter(name => game.events?.[name] === undefined)
  if (open.length > 0)
    console.warn(`warning: a player can call ${open.join(', ')} at will. Set each to false or true in the game's \`events\`.`)
}

/** Version 0.50 changed the parameters of every function. With the wrong version, some games run but misbehave. @param {any} game */
function checkVersion(game) {
  const hasContext = InitializeGame({ game: { setup: first => ({ hasContext: 'ctx' in first }) } }).G.hasContext
  const phases = [game, ...Object.values(game.phases ?? {})]
  const parts = phases.flatMap(phase => [phase, phase.turn ?? {}, ...Object.values(phase.turn?.stages ?? {})])
  const hooks = parts.flatMap(({ endIf, onBegin, onEnd, onMove, playerView }) => [endIf, onBegin, onEnd, onMove, playerView])
  const moves = parts.flatMap(part => Object.values(part.moves ?? {})).map(move => move?.move ?? move)
  const sources = [...hooks, ...moves].map(String)
  if (hasContext && (hooks.some(hook => hook?.length > 1) || sources.some(source => TAKES_G.test(source)))) {
    throw new Error("the game's functions take (G, ctx), as before boardgame.io 0.50: run `npm install boardgame.io@0.49`")
  }
  if (!hasContext && sources.some(source => TAKES_CONTEXT.test(source))) {
    throw new Error("the game's functions take ({ G, ctx }), as since boardgame.io 0.50: run `npm install boardgame.io@0.50`")
  }
}
