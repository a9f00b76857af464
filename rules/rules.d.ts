/**
 * What a game's rules are to ServerV2: an object with these functions, exported by one file of JavaScript.
 *
 * Rules know nothing of sockets, clocks or crashes. They keep their state as plain JSON, say what may be chosen, and
 * change the state when somebody has chosen. `Math.random`, `Date` and `crypto` may be used: every node draws the same.
 */

/** A player's place: 0 is who queued first. */
export type Seat = 0 | 1;

/** Who looks: a player, somebody who only watches, or the report after the battle, to which nothing is hidden. */
export type Viewer = Seat | 'spectator' | 'report';

/** A player when the battle begins. */
export interface Player<Team = null> {
  /** The account's id. */
  id: string;
  name: string;
  /** What the player queued with, after `checkTeam` had nothing against it. */
  team: Team;
}

/** The rule set that a battle is played in. */
export interface RuleSet {
  id: string;
  /** The `[settings]` table of its file; empty if it has none. */
  settings: Record<string, unknown>;
}

/** Why a player lost without the rules deciding it. */
export type LeaveReason = 'surrender' | 'total_time_timeout' | 'disconnect';

/** Sets the value at a path of keys and indexes in a view. `undefined` removes it. */
export type Change = [path: (string | number)[], value: unknown];

/** A message as `changes` gets it. */
export type Message<Messages> = { [Type in keyof Messages]: { type: Type; data: Messages[Type] } }[keyof Messages];

/** How a battle ended. */
export interface End {
  /** Nobody: a draw. */
  winner: Seat | null;
  /** In a word, for clients and reports; `finished` if there is none. */
  reason?: string;
}

/**
 * Tells one player, or everybody, that something happened. `Messages` maps each type to its data. It works until the
 * promises that the call has begun are done, too.
 */
export type Tell<Messages> = <Type extends keyof Messages & string>(
  to: Seat | 'all',
  type: Type,
  data: Messages[Type],
) => void;

/** The rules of a game for two. */
export interface Rules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null> {
  /** Begins a battle. */
  start(players: [Player<Team>, Player<Team>], tell: Tell<Messages>, ruleSet: RuleSet): State;

  /** All that this player may choose now; none: it is not his turn. Only what stands here reaches `choose`. */
  choices(state: State, seat: Seat): Choice[];

  /** A player has chosen: change the state, and tell what happened. */
  choose(state: State, seat: Seat, choice: Choice, tell: Tell<Messages>): void;

  /** How the battle ended; nothing while it goes on. */
  end(state: State): End | false | null | undefined;

  /** What this viewer may know of the state. Without it everybody sees everything. */
  view?(state: State, viewer: Viewer): View;

  /**
   * How a message changes the view of a viewer who gets it: not at all (nothing or `false`), so much that a whole view
   * should be taken now (`true`), or by these changes. Called inside `tell`. Defining it implies `views: 'message'`.
   */
  changes?(state: State, viewer: Viewer, message: Message<Messages>): Change[] | boolean | null | undefined;

  /** The state as plain JSON, for a checkpoint; nothing if it can't be saved now. Must not change it. Needs `load`. */
  save?(state: State): unknown;

  /** The state again, from what `save` returned. Messages sent while it runs are dropped. */
  load?(saved: unknown, tell: Tell<Messages>): State;

  /** A player's time is up. Without it the first of his choices is taken. */
  timeout?(state: State, seat: Seat, tell: Tell<Messages>): void;

  /** A player is gone for good and has lost. Only for rules that tell the end themselves, or want to say more. */
  leave?(state: State, seat: Seat, tell: Tell<Messages>, reason: LeaveReason): void;

  /** What is wrong with a team that somebody wants to queue with; nothing if it may play. */
  checkTeam?(team: unknown, ruleSet: RuleSet): string | string[] | boolean | null | undefined;

  /** Ready-made teams: for tests, for the page on which rules are tried, and for random players. */
  teams?: Team[];

  /** For `serverv2 rules test`: what is wrong with a state that should never be; nothing if it is fine. */
  invariant?(state: State): string | boolean | null | undefined;

  /** For `serverv2 rules test`: texts or objects that this player must not find in any view or message now. */
  hidden?(state: State, seat: Seat): unknown[];

  /**
   * `battle`: these rules tell `BATTLE_START`, `TURN_ACTION` and `BATTLE_END` themselves, and their views, messages and
   * choices have the shapes that the clients of the existing ServerV2 know. Without it the server tells those three.
   */
  wire?: 'plain' | 'battle';

  /** `message`: clients get the state with each message and not once for a choice. It costs a view for each. */
  views?: 'choice' | 'message';
}

/** The same as `Rules`, for rules with functions that are `async`. */
export type AsyncRules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null> = Awaitable<
  Rules<State, Choice, View, Messages, Team>
>;

type Awaitable<Members> = {
  [Name in keyof Members]: NonNullable<Members[Name]> extends (...given: infer Given) => infer Result
    ? (...given: Given) => Result | Promise<Result>
    : Members[Name];
};

/** A choice of these rules; for clients. */
export type ChoiceOf<R> = R extends { choices(state: never, seat: never): infer Choices }
  ? Awaited<Choices> extends Iterable<infer Choice>
    ? Choice
    : never
  : never;
/** What a client sees of a battle by these rules. */
export type ViewOf<R> = R extends {
  view?(state: never, viewer: never): infer View;
  start(...given: never): infer State;
}
  ? unknown extends View
    ? Awaited<State>
    : Awaited<View>
  : never;
