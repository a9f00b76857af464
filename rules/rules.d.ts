/**
 * The API that a game's rules implement for ServerV2: an object with these functions, exported by one JavaScript file.
 *
 * Rules do not deal with sockets, clocks or crashes. They keep their state as plain JSON, list the available choices,
 * and update the state when a player chooses. `Math.random`, `Date` and `crypto` are safe to use: they return the same
 * values when a battle is replayed.
 */

/** A player's index in a battle of two. Seat 0 is the player who queued first. With `TableRules`, a seat is any `number`. */
export type Seat = 0 | 1;

/** The recipient of a view: a player, a spectator, or the battle report, from which nothing is hidden. */
export type Viewer<At = Seat> = At | 'spectator' | 'report';

/** A player at the start of a battle. */
export interface Player<Team = null> {
  /** The account's ID. */
  id: string;
  name: string;
  /** The team that the player queued with, as accepted by `checkTeam`. */
  team: Team;
}

/** The rule set that a battle is played in. */
export interface RuleSet {
  id: string;
  /** The `[settings]` table of its file, and the value of each of its `[options]`; empty if it has neither. */
  settings: Record<string, unknown>;
  /** The numbers of seats that it allows, if the pack declares `seats`. */
  seats?: { min: number; max: number };
  /** The seats that play together, if it has `sides`. A `cooperative` one has a single side. */
  sides?: number[][];
}

/** The reason for a loss that the rules did not decide. */
export type LeaveReason = 'surrender' | 'total_time_timeout' | 'disconnect';

/** Sets the value at a path of keys and indexes in a view. `undefined` removes it. */
export type Change = [path: (string | number)[], value: unknown];

/** A message, as passed to `changes`. */
export type Message<Messages> = { [Type in keyof Messages]: { type: Type; data: Messages[Type] } }[keyof Messages];

/** The result of a battle. */
export interface End {
  /** The winner's seat, or `null` for a draw. */
  winner: Seat | null;
  /** A one-word reason, for clients and reports. Defaults to `finished`. */
  reason?: string;
}

/** Ends a battle without a result, so that it is not rated. A text is a warning for the author. */
export interface Undecided {
  undecided: true | string;
}

/**
 * The result of a battle whose pack declares `seats`. `places` has a number from 1 for each seat; the lowest wins, unless
 * all have it. `winners` may also name all seats or none, in a co-operative or solo game. `sides` names the seats
 * that have played together, if the rules have drawn them.
 */
export type TableEnd = ({ winner: number | null } | { places: number[] } | { winners: number[] }) & {
  reason?: string;
  sides?: number[][];
};

/**
 * Sends a message to one player or to all viewers; with `TableRules`, also to a list of seats.
 * `Messages` maps each message type to its data. The function remains
 * usable until the promises started by the current call have settled. In a correspondence battle, the type `$news` also
 * sends the webhook `battle.news`.
 */
export type Tell<Messages, At = Seat> = <Type extends (keyof Messages & string) | '$news'>(
  to: At | 'all' | (number extends At ? readonly number[] : never),
  type: Type,
  data: Type extends '$news' ? { name: string } : Messages[Type & keyof Messages],
) => void;

/** The subset of JSON Schema that describes the values of a form. It needs `type`, `enum` or `const`. */
export interface Schema {
  type?: 'integer' | 'number' | 'boolean' | 'string' | 'array' | 'object';
  /** The label of the field, also used in refusals. */
  title?: string;
  description?: string;
  /** Shown at first, and played on a timeout. */
  default?: unknown;
  examples?: readonly unknown[];
  enum?: readonly unknown[];
  const?: unknown;
  minimum?: number;
  maximum?: number;
  /** Only for integers. */
  multipleOf?: number;
  /** Lengths count Unicode code points. */
  minLength?: number;
  maxLength?: number;
  items?: Schema;
  minItems?: number;
  maxItems?: number;
  uniqueItems?: boolean;
  properties?: Readonly<Record<string, Schema>>;
  /** Defaults to all of `properties`. */
  required?: readonly string[];
  additionalProperties?: false;
}

/** An entry of `choices` that stands for every value that its schema and `validate` allow. */
export interface Form {
  $form: Schema;
}

/** The type of the values of a schema that is declared `as const`. */
export type ValueOf<S> = S extends { const: infer Value }
  ? Value
  : S extends { enum: readonly (infer Value)[] }
    ? Value
    : S extends { items: infer Item }
      ? ValueOf<Item>[]
      : S extends { properties: infer Members }
        ? ObjectOf<Members, S extends { required: readonly (infer Name)[] } ? Name : keyof Members>
        : S extends { type: infer Type extends keyof Scalars }
          ? Scalars[Type]
          : unknown;

type Scalars = { integer: number; number: number; boolean: boolean; string: string };
type ObjectOf<Members, Needed> = { [Name in Extract<keyof Members, Needed>]: ValueOf<Members[Name]> } & {
  [Name in Exclude<keyof Members, Needed>]?: ValueOf<Members[Name]>;
};

/** Rules that offer forms. `Choice` covers both the listed choices and the values of the forms. */
export type FormRules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null> = Rules<
  State,
  Choice,
  View,
  Messages,
  Team,
  Choice | Form
>;

/** The rules of a game whose pack declares `seats`. */
export type TableRules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null, Offer = Choice> = Rules<
  State,
  Choice,
  View,
  Messages,
  Team,
  Offer,
  number
> & {
  /** Whether this player is eliminated. Such a player may leave, and keeps the place that `end` gives them. */
  out?(state: State, seat: number): boolean;
};

/** The rules of a game. `At` is the type of a seat; by default, the game has two. */
export interface Rules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null, Offer = Choice, At = Seat> {
  /** Starts a battle and returns its initial state. */
  start(players: number extends At ? Player<Team>[] : [Player<Team>, Player<Team>], tell: Tell<Messages, At>, ruleSet: RuleSet): State;

  /** Returns the player's current choices, or none if it is not their turn. Only these, and valid values of these forms, reach `choose`. */
  choices(state: State, seat: At): Offer[];

  /**
   * Returns the choices and forms that the player may make but need not, in or out of turn, such as offering a draw.
   * They reach `choose` like any other. They start no clock, and no timeout or bot takes them.
   */
  optional?(state: State, seat: At): Offer[];

  /**
   * Returns what is wrong with a value that matches a form, for the player to read, or nothing if it is valid. Must not mutate the state.
   * A `TypeError` or `ReferenceError` leaves the battle unrated if that player's time then runs out. Any other exception is a refusal.
   */
  validate?(state: State, seat: At, value: Choice): string | string[] | boolean | null | undefined;

  /** Returns values for the player's forms that bots and tests should try. Players never see them. Must not mutate the state. */
  suggest?(state: State, seat: At): Choice[];

  /** Applies a player's choice: mutate the state, and send messages with `tell`. */
  choose(state: State, seat: At, choice: Choice, tell: Tell<Messages, At>): void;

  /** Returns the result of the battle, or nothing while it is in progress. A result that names nobody is undecided. */
  end(state: State): (number extends At ? TableEnd : End) | Undecided | false | null | undefined;

  /** Returns the part of the state that the viewer may see. If omitted, every viewer sees the whole state. */
  view?(state: State, viewer: Viewer<At>): View;

  /**
   * Returns the effect of a message on a recipient's view: nothing or `false` for no change, `true` to compute the whole
   * view now, or a list of changes. Called inside `tell`. Defining it implies `views: 'message'`.
   */
  changes?(state: State, viewer: Viewer<At>, message: Message<Messages>): Change[] | boolean | null | undefined;

  /**
   * Returns the state as plain JSON for a checkpoint, or nothing if it can't be saved now. Must not mutate it. Requires
   * `load`. A checkpoint with data that JSON loses, such as a `Map` or `Infinity`, is refused.
   */
  save?(state: State): unknown;

  /** Restores the state from the result of `save`. Messages sent while it runs are dropped. */
  load?(saved: unknown, tell: Tell<Messages, At>): State;

  /** Called when a player runs out of time. If omitted, the player's first choice is played. */
  timeout?(state: State, seat: At, tell: Tell<Messages, At>): void;

  /** Whether the choice that this player has just made, such as an undo, earns no increment and no new turn time. */
  continuesTurn?(state: State, seat: At): boolean;

  /** Called when a player forfeits. If `end` then returns a result, such as a draw, it counts. Otherwise that player is last, and any others play on, also if it throws. */
  leave?(state: State, seat: At, tell: Tell<Messages, At>, reason: LeaveReason): void;

  /** Validates a team before a player queues with it. Returns the problems, or nothing if the team is valid. */
  checkTeam?(team: unknown, ruleSet: RuleSet): string | string[] | boolean | null | undefined;

  /** Sample teams, used by tests, the `/rules/` page and random players. */
  teams?: Team[];

  /** For `serverv2 rules test`: returns a description of a violated invariant, or nothing if the state is valid. */
  invariant?(state: State): string | boolean | null | undefined;

  /** For `serverv2 rules test`: returns strings or objects that must not currently appear in this player's views or messages. */
  hidden?(state: State, seat: At): unknown[];

  /**
   * `battle`: the rules send `BATTLE_START`, `TURN_ACTION` and `BATTLE_END` themselves, and their views, messages and
   * choices have the shapes that the Node server's clients expect. By default the server sends those three messages.
   */
  wire?: 'plain' | 'battle';

  /** `message`: clients receive the state with every message instead of once per choice. Costs one view per message. */
  views?: 'choice' | 'message';

  /**
   * `state`: the state is stored as JSON after each step, so a failover replays nothing and the rules need not be
   * deterministic. A step must not change an object that the state has in two places. By default a failover replays the choices, and a battle fails if that comes out differently.
   */
  replicate?: 'choices' | 'state';

  /** `hidden` tells nobody whose turn it is, except that player. Use it if the turn would give a role away. */
  turns?: 'public' | 'hidden';

  /** With `true`, spectators get their view even if it can show something that a player does not see. By default they then get `{ isHidden: true }` in every battle. */
  spectators?: boolean;

  /** The size that the value of a form may have, in bytes of JSON: from 1,024, which is the default, to 65,536. */
  valueBytes?: number;

  /** With `false`, the server seats no bots, for a game in which they would find no move. */
  hasBots?: boolean;
}

/** Like `Rules`, but any function may be `async`. */
export type AsyncRules<State, Choice, View = State, Messages = Record<string, unknown>, Team = null, Offer = Choice, At = Seat> = Awaitable<
  Rules<State, Choice, View, Messages, Team, Offer, At>
>;

type Awaitable<Members> = {
  [Name in keyof Members]: NonNullable<Members[Name]> extends (...given: infer Given) => infer Result
    ? (...given: Given) => Result | Promise<Result>
    : Members[Name];
};

/** The choice type of the given rules, for use in clients. With forms, it includes the type that `choose` takes. */
export type ChoiceOf<R> = [Extract<OfferOf<R>, { $form: object }>] extends [never]
  ? OfferOf<R>
  :
      | Exclude<OfferOf<R>, { $form: object }>
      | (R extends { choose(state: never, seat: never, choice: infer Choice, tell: never): unknown } ? Choice : never);
/** The type of the entries that `choices` returns: listed choices and forms. */
export type OfferOf<R> = R extends { choices(state: never, seat: never): infer Choices }
  ? Awaited<Choices> extends Iterable<infer Choice>
    ? Choice
    : never
  : never;
/** The view type of the given rules, for use in clients. */
export type ViewOf<R> = R extends {
  view?(state: never, viewer: never): infer View;
  start(...given: never): infer State;
}
  ? unknown extends View
    ? Awaited<State>
    : Awaited<View>
  : never;
