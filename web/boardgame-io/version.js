// What differs between the versions of boardgame.io, apart from its reducer, and of this adapter.

import { InitializeGame } from 'boardgame.io/internal'

/** Whether a game's functions take `({ G, ctx })`, as since 0.50, instead of `(G, ctx)`. */
export const TAKES_CONTEXT = InitializeGame({ game: { setup: first => ({ hasContext: 'ctx' in first }) } }).G.hasContext

/** `deploy` looks for this text in a build. It changes when earlier adapters let players cheat. */
export const STAMP = 'serverv2-boardgame-io safeguards 1'
