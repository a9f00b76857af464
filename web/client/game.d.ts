// Types that the client derives from a game's rules: new BattleClient<typeof rules>({ url, playerId })

import type {
  BattleMessage, BattleReconnect, BattleStep, BattleView, ClientEvents, Place, PlayerSchema, PlayerSelection, ServerEvents, StateDelta,
} from './protocol.js'

/** Marker type for the built-in rules, whose types are in `protocol.d.ts`. */
export interface BuiltIn {
  isBuiltIn: true
}

/** The JSON Schema of a form. Check for `enum` and `const` first: with them, `type` may be absent. */
export interface Schema {
  type?: 'integer' | 'number' | 'boolean' | 'string' | 'array' | 'object'
  title?: string
  description?: string
  default?: unknown
  examples?: readonly unknown[]
  enum?: readonly unknown[]
  const?: unknown
  minimum?: number
  maximum?: number
  multipleOf?: number
  /** Lengths are in code points. */
  minLength?: number
  maxLength?: number
  items?: Schema
  minItems?: number
  maxItems?: number
  uniqueItems?: boolean
  properties?: Readonly<Record<string, Schema>>
  required?: readonly string[]
}

/** An offer to choose any value that matches a schema. */
export interface Form {
  $form: Schema
}

/** An entry of the list that the rules' `choices` returns. */
type EntryOf<Rules> = Rules extends { choices(state: never, seat: never): infer Entries }
  ? Awaited<Entries> extends Iterable<infer Entry>
    ? Entry
    : never
  : never

/** Separates forms from listed choices. In an inferred union, the latter have an optional `$form` that is never set. */
type Listed<Entry> = Entry extends { $form: object } ? never : Entry
type Forms<Entry> = Entry extends { $form: object } ? Form : never

/** The type of the choices that the rules' `choose` takes; `unknown` if it does not declare one. */
type Accepted<Rules> = Rules extends { choose(state: never, seat: never, choice: infer Choice, ...rest: never[]): unknown }
  ? Choice
  : unknown

/** An entry of the `choose` event: a listed choice, or a form if the rules have any. */
export type OfferOf<Rules> = Rules extends BuiltIn ? PlayerSelection : Listed<EntryOf<Rules>> | Forms<EntryOf<Rules>>

/** A choice that a player can make: a listed one, or a value for a form. */
export type ChoiceOf<Rules> = Rules extends BuiltIn
  ? PlayerSelection
  : [Forms<EntryOf<Rules>>] extends [never]
    ? EntryOf<Rules>
    : Listed<EntryOf<Rules>> | Accepted<Rules>

/** An entry of the list that the rules' `optional` returns. */
type OptionalEntryOf<Rules> = Rules extends { optional?(state: never, seat: never): infer Entries }
  ? unknown extends Entries
    ? never
    : Awaited<Entries> extends Iterable<infer Entry>
      ? Entry
      : never
  : never

/** An entry of `status.optional`: a listed choice, or a form. */
export type OptionalOfferOf<Rules> = unknown extends Rules ? unknown : Listed<OptionalEntryOf<Rules>> | Forms<OptionalEntryOf<Rules>>

/** A choice that a player may make but need not: a listed one, or a value for a form. */
export type OptionalChoiceOf<Rules> = unknown extends Rules
  ? unknown
  : [Forms<OptionalEntryOf<Rules>>] extends [never]
    ? OptionalEntryOf<Rules>
    : Listed<OptionalEntryOf<Rules>> | Accepted<Rules>

/** The index of a seat: any number if the rules have the type `TableRules`, which alone has `out`. */
export type SeatOf<Rules> = 'out' extends keyof Rules ? number : 0 | 1

/** A player's view of a battle. */
export type ViewOf<Rules> = Rules extends BuiltIn
  ? BattleView
  : Rules extends { view?(state: never, viewer: never): infer View, start(...given: never): infer State }
    ? unknown extends View
      ? Awaited<State>
      : View
    : never

/** The team that a player queues with. */
export type TeamOf<Rules> = Rules extends BuiltIn
  ? Omit<PlayerSchema, 'id'>
  : Rules extends { start(...given: infer Given): unknown }
    ? Given extends [[{ team: infer Team }, unknown], ...unknown[]]
      ? Wrapped<Team>
      : Given extends [ReadonlyArray<{ team: infer Team }>, ...unknown[]]
        ? Wrapped<Team>
        : unknown
    : never

/** The server unwraps a top-level `team` key, so a team that has such a key must be wrapped. */
type Wrapped<Team> = Team extends { team: unknown } ? { team: Team } : Team

export interface JoinOptions {
  /** Defaults to the client's game. A rematch keeps its own. */
  game?: string
  /** The rule set to queue for. Defaults to the pack's default rule set. */
  ruleSetId?: string
  /** The ID of an ended battle, to offer or accept its rematch in place of a battle against anyone. */
  rematchOf?: string
}

/** The arguments of `join`. The team is optional if the rules have no teams. */
export type Joining<Rules, More = unknown> = null extends TeamOf<Rules>
  ? [team?: TeamOf<Rules>, options?: JoinOptions & More]
  : [team: TeamOf<Rules>, options?: JoinOptions & More]

/** The arguments of the methods that take a team for a private room. */
export type Seating<Rules> = null extends TeamOf<Rules>
  ? [team?: TeamOf<Rules>]
  : [team: Rules extends BuiltIn ? Pick<PlayerSchema, 'team'> & { name?: string } : TeamOf<Rules>]

/** Messages that the server sends in every battle, whatever the rules. */
interface ServerMessages {
  BATTLE_START: Record<string, never>
  TURN_ACTION: {
    /** The IDs of the players who may choose. */
    player: string[]
  }
  BATTLE_END: { winner: string | null, reason: string, places?: Place[] }
}

/** Messages that the server sends only if the pack declares `seats`. */
interface TableMessages {
  PLAYER_LEFT: { player: string, reason: string }
}

type Told<Messages> = {
  [Type in keyof Messages & string]: {
    battleId: string
    /** Starts at 0 in each battle and has no gaps. */
    sequenceId: number
    stateDelta?: StateDelta
    type: Type
    data: Messages[Type]
  }
}[keyof Messages & string]

/** A battle message. `Messages` maps each type to its data, as in the rules. */
export type MessageOf<Rules, Messages> = Rules extends BuiltIn
  ? BattleMessage
  : Told<ServerMessages> | Told<Messages> | (number extends SeatOf<Rules> ? Told<TableMessages> : never)

/** Events that the server emits, by name. */
export type ServerEventsOf<Rules, Messages> = Omit<ServerEvents, 'battleEvent' | 'battleReconnect' | 'battleStep' | 'connect_error'> & {
  battleStep: (
    step: Omit<BattleStep, 'messages' | 'choices' | 'optional'> & {
      messages: Array<MessageOf<Rules, Messages>>
      choices?: Array<OfferOf<Rules>>
      optional?: Array<OptionalOfferOf<Rules>>
    },
  ) => void
  battleEvent: (message: MessageOf<Rules, Messages>) => void
  battleReconnect: (argument: Omit<BattleReconnect, 'fullBattleState'> & { fullBattleState: ViewOf<Rules> }) => void
}

/** Events that clients may send, by name. */
export type ClientEventsOf<Rules> = Omit<ClientEvents, 'getAvailableSelection' | 'getState' | 'submitPlayerSelection'> & {
  getAvailableSelection: { payload: undefined, data: Array<OfferOf<Rules>> }
  getState: { payload: undefined, data: ViewOf<Rules> }
  submitPlayerSelection: { payload: ChoiceOf<Rules>, data: ClientEvents['submitPlayerSelection']['data'] }
}
