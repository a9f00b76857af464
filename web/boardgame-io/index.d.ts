// biome-ignore-all lint/suspicious/noExplicitAny: boardgame.io's own types leave these open.

import type { Ctx, Game, LogEntry, PlayerID } from 'boardgame.io'

/** What a player sends: `{ action: 'moves.drop', args: '[3]' }`. */
export interface Action {
  /** One of the view's `actions`. */
  action: string
  /** The arguments, as a list in JSON. */
  args: string
}

/** What a player or a spectator sees, after the game's `playerView`. */
export interface View<G = any> {
  G: G
  ctx: Ctx
  plugins: Record<string, { data?: any }>
  /** At least the last 200 entries, without the arguments of other players' redacted moves. */
  log: LogEntry[]
  _stateID: number
  /** The time at which the battle started. It is not the battle's ID. */
  matchID: string
  /** All that the game allows: `moves.NAME`, `events.NAME`, `plugins.NAME`, `undo` and `redo`. */
  actions: string[]
}

export interface Options<G = any> {
  /** For rule sets without `[settings.setupData]`. */
  setupData?: unknown
  /** Reads a `gameover` of the game's own shape. Returns the winner, `null` for a draw, or nothing for a usual shape. */
  winner?(gameover: any, state: { G: G, ctx: Ctx }): PlayerID | null | undefined
  /** Lists moves for bots, timeouts and `serverv2 rules test`. Defaults to the game's `ai.enumerate`. */
  enumerate?: NonNullable<Game<G>['ai']>['enumerate']
  /** While both players are active: whether the game waits for this one. Only then does their clock run. */
  isAwaited?(state: { G: G, ctx: Ctx, playerID: PlayerID }): boolean
}

/** The members of the rules from which `BattleClient<typeof rules>` takes its types. */
export interface GameRules<G = any> {
  start(players: unknown[], tell: unknown, ruleSet: { settings: Record<string, unknown> }): object
  choices(state: object, seat: 0 | 1): { $form: object }[]
  optional(state: object, seat: 0 | 1): { $form: object }[]
  choose(state: object, seat: 0 | 1, choice: Action): void
  end(state: object): { winner: 0 | 1 | null, reason: string } | null
  view(state: object, viewer: 0 | 1 | 'spectator' | 'report'): View<G>
}

/** Returns the rules for a boardgame.io game. Throws if the game cannot run, such as one that needs three players. */
export function toRules<G>(game: Game<G, any>, options?: Options<G>): GameRules<G>
