// Types that the client derives from a game's rules: new BattleClient<typeof rules>({ url, playerId })

import type {
  BattleMessage, BattleReconnect, BattleView, ClientEvents, PlayerSchema, PlayerSelection, ServerEvents, StateDelta,
} from './protocol.js'

/** Marker type for the built-in rules, whose types are in `protocol.d.ts`. */
export interface BuiltIn {
  isBuiltIn: true
}

/** A choice that a player can make. */
export type ChoiceOf<Rules> = Rules extends BuiltIn
  ? PlayerSelection
  : Rules extends { choices(state: never, seat: never): Array<infer Choice> }
    ? Choice
    : never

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
      : unknown
    : never

/** The server unwraps a top-level `team` key, so a team that has such a key must be wrapped. */
type Wrapped<Team> = Team extends { team: unknown } ? { team: Team } : Team

export interface JoinOptions {
  /** The rule set to queue for. Defaults to the pack's default rule set. */
  ruleSetId?: string
}

/** The arguments of `join`. The team is optional if the rules have no teams. */
export type Joining<Rules> = null extends TeamOf<Rules>
  ? [team?: TeamOf<Rules>, options?: JoinOptions]
  : [team: TeamOf<Rules>, options?: JoinOptions]

/** Messages that the server sends in every battle, whatever the rules. */
interface ServerMessages {
  BATTLE_START: Record<string, never>
  TURN_ACTION: {
    /** The IDs of the players who may choose. */
    player: string[]
  }
  BATTLE_END: { winner: string | null, reason: string }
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
export type MessageOf<Rules, Messages> = Rules extends BuiltIn ? BattleMessage : Told<ServerMessages> | Told<Messages>

/** Events that the server emits, by name. */
export type ServerEventsOf<Rules, Messages> = Omit<ServerEvents, 'battleEvent' | 'battleReconnect' | 'connect_error'> & {
  battleEvent: (message: MessageOf<Rules, Messages>) => void
  battleReconnect: (argument: Omit<BattleReconnect, 'fullBattleState'> & { fullBattleState: ViewOf<Rules> }) => void
}

/** Events that clients may send, by name. */
export type ClientEventsOf<Rules> = Omit<ClientEvents, 'getAvailableSelection' | 'getState' | 'submitPlayerSelection'> & {
  getAvailableSelection: { payload: undefined, data: Array<ChoiceOf<Rules>> }
  getState: { payload: undefined, data: ViewOf<Rules> }
  submitPlayerSelection: { payload: ChoiceOf<Rules>, data: ClientEvents['submitPlayerSelection']['data'] }
}
