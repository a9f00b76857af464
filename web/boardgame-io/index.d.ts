// biome-ignore-all lint/suspicious/noExplicitAny: boardgame.io's own types leave these open.

import type { Ctx, Game, LogEntry, PlayerID } from 'boardgame.io'

/** What a player sends: `{ action: 'moves.drop', args: '[3]' }`. */
export interface Action {
  /** One of the view's `actions`. */
  action: string
  /** The arguments, as a list in JSON. */
  args: string
  /** The view's `_stateID`. With it, the action is refused if the game has changed since, unless its move has `ignoreStaleStateID`. */
  stateID?: number
}

/** What `sendChatMessage` sends, as an optional choice. */
export interface Chat {
  /** The payload in JSON, or else a text. */
  chat: string
}

export interface ChatMessage {
  id: string
  sender: PlayerID
  payload: any
}

/** A winner, a list of winners, a number for each player of which more is better, `'draw'`, or a usual shape of `gameover`. */
export type Result = PlayerID | number | (PlayerID | number)[] | { scores: Record<PlayerID, number> | number[] } | object

/** What a player or a spectator sees, after the game's `playerView`. */
export interface View<G = any> {
  G: G
  ctx: Ctx
  plugins: Record<string, { data?: any }>
  /** Whole up to 512 KiB, but without the arguments of other players' redacted moves. */
  log: LogEntry[]
  _stateID: number
  /** The time at which the battle started. It is not the battle's ID. */
  matchID: string
  /** All that the game enables or its board calls: `moves.NAME`, `events.NAME`, `plugins.NAME`, `undo` and `redo`. */
  actions: string[]
  /** At least the last 200. Spectators get none. */
  chatMessages?: ChatMessage[]
  /** Whether players can chat. */
  hasChat?: boolean
  /** Whether the game waits for this viewer, whose actions are then no optional choices. */
  isAwaited?: boolean
  /** Whether the game has a `playerView`. */
  hasSecrets?: boolean
  /** Set for a spectator whom `playerView` would show a secret. Such a view has nothing else. */
  isHidden?: boolean
  /** The player who has left, if the game has ended because it cannot go on without them. */
  stoppedBy?: PlayerID
}

export interface Options<G = any> {
  /** For rule sets without `[settings.setupData]`. The host's options are added to it. */
  setupData?: unknown
  /** Reads a `gameover` of the game's own shape. Returns the result, `null` for a draw, or nothing for a usual shape. */
  winner?(gameover: any, state: { G: G; ctx: Ctx }): Result | null | undefined
  /** For a game that keeps its result in `G`: returns it once the game is over. */
  endIf?(state: { G: G; ctx: Ctx }): Result | false | null | undefined
  /** Lists moves for bots, timeouts and `serverv2 rules test`. Defaults to the game's `ai.enumerate`. */
  enumerate?: NonNullable<Game<G>['ai']>['enumerate']
  /** While several players are active: whether the game waits for this one. Only then does their clock run, which everybody sees. */
  isAwaited?(state: { G: G; ctx: Ctx; playerID: PlayerID }): boolean
  /** Whether this player is eliminated, and so can leave without a penalty. */
  isOut?(state: { G: G; ctx: Ctx; playerID: PlayerID }): boolean
  /** Lists the texts or objects that this player must not see. `serverv2 rules test` and the workbench search their views for them. */
  hidden?(state: { G: G; ctx: Ctx; playerID: PlayerID }): unknown[]
  /** With `true`, spectators see what `playerView` returns for `null`, even if a player may not. */
  spectators?: boolean
  /** Whether players can chat. By default they can if the pack's board uses `sendChatMessage`. */
  chat?: boolean
}

/** The members of the rules from which `BattleClient<typeof rules>` takes its types. */
export interface GameRules<G = any> {
  start(players: unknown[], tell: unknown, ruleSet: { settings: Record<string, unknown> }): object
  choices(state: object, seat: number): { $form: object }[]
  /** Absent if the game has neither stages nor chat. */
  optional?(state: object, seat: number): { $form: object }[]
  choose(state: object, seat: number, choice: Action | Chat): void
  end(state: object): { winner?: number | null; reason?: string } | null
  view(state: object, viewer: number | 'spectator' | 'report'): View<G>
}

/** Returns the rules for a boardgame.io game. Throws if the game cannot run. */
export function toRules<G>(game: Game<G, any>, options?: Options<G>): GameRules<G>
