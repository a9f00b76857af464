// What the client takes from a game's rules, which its users name: new BattleClient<typeof rules>({ url, playerId })

import type {
  BattleMessage, BattleReconnect, BattleView, ClientEvents, PlayerSchema, PlayerSelection, ServerEvents, StateDelta,
} from './protocol.js'

/** Stands for the rules that every server has; their types are those of `protocol.d.ts`. */
export interface BuiltIn {
  isBuiltIn: true
}

/** What a player may choose. */
export type ChoiceOf<Rules> = Rules extends BuiltIn
  ? PlayerSelection
  : Rules extends { choices(state: never, seat: never): Array<infer Choice> }
    ? Choice
    : never

/** What a player sees of a battle. */
export type ViewOf<Rules> = Rules extends BuiltIn
  ? BattleView
  : Rules extends { view?(state: never, viewer: never): infer View, start(...given: never): infer State }
    ? unknown extends View
      ? Awaited<State>
      : View
    : never

/** What a player queues with. */
export type TeamOf<Rules> = Rules extends BuiltIn
  ? Omit<PlayerSchema, 'id'>
  : Rules extends { start(...given: infer Given): unknown }
    ? Given extends [[{ team: infer Team }, unknown], ...unknown[]]
      ? Wrapped<Team>
      : unknown
    : never

/** The server takes what stands under the key `team`, if there is one. */
type Wrapped<Team> = Team extends { team: unknown } ? { team: Team } : Team

export interface JoinOptions {
  /** The rule set to queue for; without it, the pack's default. */
  ruleSetId?: string
}

/** Rules without teams need none. */
export type Joining<Rules> = null extends TeamOf<Rules>
  ? [team?: TeamOf<Rules>, options?: JoinOptions]
  : [team: TeamOf<Rules>, options?: JoinOptions]

/** What the server tells in battles by any rules. */
interface ServerMessages {
  BATTLE_START: Record<string, never>
  TURN_ACTION: {
    /** The ids of those who may choose. */
    player: string[]
  }
  BATTLE_END: { winner: string | null, reason: string }
}

type Told<Messages> = {
  [Type in keyof Messages & string]: {
    battleId: string
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: Type
    data: Messages[Type]
  }
}[keyof Messages & string]

/** Something that happened; `Messages` maps each type to its data, as in the rules. */
export type MessageOf<Rules, Messages> = Rules extends BuiltIn ? BattleMessage : Told<ServerMessages> | Told<Messages>

/** What the server tells, by the events' names. */
export type ServerEventsOf<Rules, Messages> = Omit<ServerEvents, 'battleEvent' | 'battleReconnect' | 'connect_error'> & {
  battleEvent: (message: MessageOf<Rules, Messages>) => void
  battleReconnect: (argument: Omit<BattleReconnect, 'fullBattleState'> & { fullBattleState: ViewOf<Rules> }) => void
}

/** What clients may send, by the events' names. */
export type ClientEventsOf<Rules> = Omit<ClientEvents, 'getAvailableSelection' | 'getState' | 'submitPlayerSelection'> & {
  getAvailableSelection: { payload: undefined, data: Array<ChoiceOf<Rules>> }
  getState: { payload: undefined, data: ViewOf<Rules> }
  submitPlayerSelection: { payload: ChoiceOf<Rules>, data: ClientEvents['submitPlayerSelection']['data'] }
}
