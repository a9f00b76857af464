// Made by types.mjs of the server's /asyncapi.json (ServerV2: Socket.IO events). Don't edit it.

export type BattleMessage =
  | {
    battleId: NanoIdText
    /** The battle begins. */
    data: Record<string, unknown>
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "BATTLE_START"
  }
  | {
    battleId: NanoIdText
    /** A turn begins to be played. */
    data: {
      /** From 1. */
      turn: number
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "TURN_START"
  }
  | {
    battleId: NanoIdText
    /** A turn is over. */
    data: {
      /** From 1. */
      turn: number
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "TURN_END"
  }
  | {
    battleId: NanoIdText
    /** The battle is over. */
    data: {
      /** `all_pet_fainted`, `surrender` or `total_time_timeout`. */
      reason: string
      winner?: NanoIdText | null
    }
    /** The true reason where `data.reason` only has the nearest word: `disconnect`. */
    endReason?: string
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "BATTLE_END"
  }
  | {
    battleId: NanoIdText
    /** Both are asked to choose. */
    data: {
      /** A, then B. */
      player: Array<NanoIdText>
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "TURN_ACTION"
  }
  | {
    battleId: NanoIdText
    /** These must replace their fainted pet. */
    data: {
      /** In the order A, B. */
      player: Array<NanoIdText>
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "FORCED_SWITCH"
  }
  | {
    battleId: NanoIdText
    /** This one may switch after a knock-out. */
    data: {
      /** One player, not a list. */
      player: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "FAINT_SWITCH"
  }
  | {
    battleId: NanoIdText
    /** A pet came in. */
    data: {
      /** Of the one that came. */
      currentHp: number
      /** Which left. */
      fromPet: NanoIdText
      /** Whose. */
      player: NanoIdText
      /** Which came. */
      toPet: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "PET_SWITCH"
  }
  | {
    battleId: NanoIdText
    /** A pet fainted. */
    data: {
      /** Whose hit it was. */
      killer?: NanoIdText
      /** Which. */
      pet: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "PET_DEFEATED"
  }
  | {
    battleId: NanoIdText
    /** A skill is used. */
    data: {
      /** Data id: this reveals it. */
      baseSkill: string
      /** Its cost. */
      rage: number
      /** Instance id. */
      skill: NanoIdText
      /** The skill's own target. */
      target: Target
      /** The pet. */
      user: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "SKILL_USE"
  }
  | {
    battleId: NanoIdText
    /** A chosen skill could not be used. */
    data: {
      /** Why. */
      reason: SkillFailure
      /** Instance id. */
      skill: NanoIdText
      /** The pet. */
      user: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "SKILL_USE_FAIL"
  }
  | {
    battleId: NanoIdText
    /** A skill missed. */
    data: {
      /** Always `accuracy` here. */
      reason: string
      /** Instance id. */
      skill: NanoIdText
      /** The pet that was missed. */
      target: NanoIdText
      /** The pet that used it. */
      user: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "SKILL_MISS"
  }
  | {
    battleId: NanoIdText
    /** A skill's use is over. */
    data: {
      /** The pet. */
      user: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "SKILL_USE_END"
  }
  | {
    battleId: NanoIdText
    /** A pet lost life. */
    data: {
      /** After the damage. */
      currentHp: number
      /** Not capped by the life that was left. */
      damage: number
      /** Against which defence. */
      damageType: DamageType
      /** Factor of the element chart. */
      effectiveness: Number
      /** Critical hit. */
      isCrit: boolean
      /** Of the target. */
      maxHp: number
      /** The user's pet. */
      source: NanoIdText
      /** The pet hit. */
      target: NanoIdText
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "DAMAGE"
  }
  | {
    battleId: NanoIdText
    /** A player's rage was set anew; sent even when it stayed equal. */
    data: {
      /** After. */
      after: number
      /** Before. */
      before: number
      /** The pet that caused it. */
      pet: NanoIdText
      /** Whose rage. */
      player: NanoIdText
      /** What for. */
      reason: RageReason
    }
    /** Dense from 0 in each battle. */
    sequenceId: number
    stateDelta?: StateDelta
    type: "RAGE_CHANGE"
  }

/** What is being done in a battle. */
export type BattlePhase = "SWITCH_PHASE" | "SELECTION_PHASE" | "EXECUTION_PHASE" | "ENDED"

/** A running battle, to the player who comes back to it. */
export type BattleReconnect = {
  /** Always `active`. */
  battleState: string
  /** The state as this player may see it. The next `stateDelta` changes it. */
  fullBattleState: BattleView
  roomId: NanoIdText
  /** Always true: the client should open its battle page. */
  shouldRedirect: boolean
}

/** Whether a battle runs. */
export type BattleStatus = "Unstarted" | "On" | "Ended"

/** The whole battle as one viewer may see it. */
export type BattleView = {
  /** What is being done. */
  currentPhase: BattlePhase
  /** 0 before the first turn. */
  currentTurn: number
  /** Marks of the battlefield. */
  marks: Array<MarkView>
  /** A, then B, for every viewer. */
  players: [PlayerView, PlayerView]
  /** Number of the last message contained in this state; absent before the first. Never part of a delta. */
  sequenceId?: number
  /** Whether it runs. */
  status: BattleStatus
}

/** What kind a skill is. */
export type Category = "Physical" | "Special" | "Status" | "Climax"

/** One player's clocks as they are pushed to him: his client counts on from there by itself. */
export type ClockSnapshot = {
  /** The limits. */
  config: TimerConfig
  /** Whether an animation is being played: then no clock advances. */
  hasActiveAnimations: boolean
  /** The same as `timestamp`. */
  lastUpdateTime: number
  /** Why this player's clocks are `paused`. */
  pauseReason?: PauseReason
  /** Whose clocks. */
  playerId: NanoIdText
  /** Seconds left for the whole battle. */
  remainingTotalTime: number
  /** Seconds left for this choice. */
  remainingTurnTime: number
  /** Where they stand. */
  state: TimerPhase
  /** Wall-clock milliseconds of this reading. */
  timestamp: number
}

/** Against which defence a hit was reckoned. */
export type DamageType = "Physical" | "Special"

/** An element of a pet or skill. */
export type Element = "Normal" | "Grass" | "Water" | "Fire" | "Wind" | "Bug" | "Flying" | "Electric" | "Ground" | "Ice" | "Psychic" | "Fighting" | "Trait" | "Light" | "Mystery" | "Shadow" | "Dragon" | "Desert" | "Ancient" | "Divine" | "Miracle" | "Holy" | "ElfKing"

/** What a pet is; the built-in rules ignore it. */
export type Gender = "NoGender" | "Male" | "Female"

/** One mark on a pet or the battlefield. */
export type MarkView = {
  /** Data id. */
  baseId: string
  /** How the mark behaves, in keys that the pack chooses. */
  config: Record<string, unknown>
  /** Turns left; -1 has no limit. */
  duration: number
  /** Instance id. */
  id: NanoIdText
  /** Whether it acts. */
  isActive: boolean
  /** How many of it lie on top of each other. */
  stack: number
}

/** A match that was made. */
export type MatchSuccess = {
  /** The other player. */
  opponent: Opponent
  roomId: NanoIdText
}

/** What changes values of a player, pet or skill at the moment. */
export type ModifierState = {
  /** The attributes that are changed, with what changes them. */
  attributes: Array<Record<string, unknown>>
  /** Whether there are any. */
  hasModifiers: boolean
}

/** Hits per use of a skill. */
export type Multihit = number | Array<number>

/** An id of 21 characters. */
export type NanoIdText = string

/** Raises one stat and lowers another, or does nothing. */
export type Nature = "Hardy" | "Lonely" | "Brave" | "Adamant" | "Naughty" | "Bold" | "Docile" | "Relaxed" | "Impish" | "Lax" | "Timid" | "Hasty" | "Serious" | "Jolly" | "Naive" | "Modest" | "Mild" | "Quiet" | "Bashful" | "Rash" | "Calm" | "Gentle" | "Sassy" | "Careful" | "Quirky"

/** A number that is written without a fraction when it has none, as JavaScript writes it. */
export type Number = number

/** The other player of a match. */
export type Opponent = {
  id: NanoIdText
  name: string
}

/** A player who has lost the connection. */
export type OpponentDisconnected = {
  disconnectedPlayerId: NanoIdText
  /** Milliseconds until the absent player loses. */
  graceTimeRemaining: number
}

/** A player who is back. */
export type OpponentReconnected = {
  reconnectedPlayerId: NanoIdText
}

/** Why a player's clocks are paused. */
export type PauseReason = "system" | "animation"

/** One pet of a team. Its effort values are at most 510 together. */
export type PetSchema = {
  ability?: string
  emblem?: string
  evs: {
    atk: number
    def: number
    hp: number
    spa: number
    spd: number
    spe: number
  }
  gender?: Gender
  height?: number
  /** Drawn where it is missing or taken by another pet of the team. */
  id?: NanoIdText
  ivs: {
    atk: number
    def: number
    hp: number
    spa: number
    spd: number
    spe: number
  }
  level: number
  /** Instead of the computed value. */
  maxHp?: number
  name: string
  nature: Nature
  skills: Array<string>
  species: string
  weight?: number
}

/** One pet, or the placeholder for one that has not appeared. */
export type PetView = {
  /** 0: fainted. */
  currentHp: number
  /** Its element. */
  element: Element
  /** Sent even in a placeholder. */
  id: NanoIdText
  /** Whether this is a placeholder. */
  isUnknown: boolean
  /** 1 to 100; 0 in a placeholder. */
  level: number
  /** Ability and emblem included. */
  marks: Array<MarkView>
  /** Upper bound of `currentHp`. */
  maxHp: number
  /** Own side only. */
  modifierState?: ModifierState
  /** Given by its owner. */
  name: string
  /** Absent in a placeholder. */
  skills?: Array<SkillView>
  /** Data id. */
  speciesID: string
  /** Own side only. */
  stats?: StatsView
}

/** A team as `joinMatchmaking` takes it, bare. */
export type PlayerSchema = {
  /** The connected player. */
  id: NanoIdText
  /** Shown to the opponent. */
  name: string
  /** The first one starts the battle. */
  team: Array<PetSchema>
}

/** A choice. No other keys are taken. */
export type PlayerSelection =
  | {
    player: NanoIdText
    skill: string
    target: Target
    type: "use-skill"
  }
  | {
    pet: NanoIdText
    player: NanoIdText
    type: "switch-pet"
  }
  | {
    player: NanoIdText
    type: "do-nothing"
  }
  | {
    player: NanoIdText
    type: "surrender"
  }

/** One side. */
export type PlayerView = {
  /** Id of the pet in battle. */
  activePet: NanoIdText
  /** Whose side. */
  id: NanoIdText
  /** Upper bound of `rage`. */
  maxRage: number
  /** Own side only. */
  modifierState?: ModifierState
  /** As sent in the team. */
  name: string
  /** What skills cost. */
  rage: number
  /** In team order. */
  team: Array<PetView>
  /** Living pets. */
  teamAlives: number
}

/** How the last battle of a private room ended. */
export type PrivateBattleResult = {
  battleRoomId: NanoIdText
  /** Milliseconds since 1970. */
  endedAt: number
  /** As in `BATTLE_END`; `aborted` if it could not go on. */
  reason: string
  winner?: NanoIdText | null
}

/** A private room as one of its members may see it. */
export type PrivateRoom = {
  battleHost?: PrivateRoomSession
  /** The battle, if the server plays it. */
  battleRoomId?: NanoIdText
  config: PrivateRoomConfig
  /** Milliseconds since 1970. */
  createdAt: number
  id: NanoIdText
  /** When something changed last; asking does not count. */
  lastActivity: number
  lastBattleResult?: PrivateBattleResult
  /** At most two, who came first before the other. */
  players: Array<PrivateRoomMember>
  spectators: Array<PrivateRoomMember>
  /** `waiting`, or `started` while a battle goes on. */
  status: string
}

/** How a private room plays. */
export type PrivateRoomConfig = {
  /** `server`, or `p2p` if a client asked for that. */
  battleMode: string
  hostPlayerId: NanoIdText
  isPrivate: boolean
  maxPlayers: number
  p2pTransport: string
  requiredAssetLock?: Record<string, unknown>
  requiredPackLock?: Record<string, unknown>
  /** Six capitals and digits, by which others find it. */
  roomCode: string
  ruleSetId: string
}

/** Somebody in a private room. */
export type PrivateRoomMember = {
  /** `online` or `offline`. */
  connectionStatus: string
  /** Missing of spectators. */
  isReady?: boolean
  /** Milliseconds since 1970. */
  joinedAt: number
  playerId: NanoIdText
  playerName: string
  sessionId: string
  /** One's own; everybody's while the browsers play the battle themselves. */
  team?: Array<Record<string, unknown>>
}

/** What a private room's members are told (`privateRoomEvent`). */
export type PrivateRoomNews =
  | {
    /** Follows each change: the whole room. */
    data: PrivateRoom
    type: "roomUpdate"
  }
  | {
    data: PrivateRoomMember
    type: "playerJoined"
  }
  | {
    data: PrivateRoomMember
    type: "spectatorJoined"
  }
  | {
    data: {
      player_id: NanoIdText
    }
    type: "playerLeft"
  }
  | {
    /** The one who was sent away hears it, too. */
    data: {
      kicked_by: NanoIdText
      player_id: NanoIdText
    }
    type: "playerKicked"
  }
  | {
    data: {
      is_ready: boolean
      player_id: NanoIdText
    }
    type: "playerReady"
  }
  | {
    data: {
      player_id: NanoIdText
    }
    type: "playerSwitchedToSpectator"
  }
  | {
    data: {
      player_id: NanoIdText
    }
    type: "spectatorSwitchedToPlayer"
  }
  | {
    data: {
      changed_by: NanoIdText
      new_config: PrivateRoomConfig
      old_config: PrivateRoomConfig
    }
    type: "roomConfigChanged"
  }
  | {
    data: {
      changed_by: NanoIdText
      rule_set_id: string
    }
    type: "ruleSetChanged"
  }
  | {
    data: {
      new_host_id: NanoIdText
      old_host_id: NanoIdText
      /** The former host, or `system` if he has left. */
      transferred_by: string
    }
    type: "hostTransferred"
  }
  | {
    data: {
      battle_result: PrivateBattleResult
    }
    type: "battleFinished"
  }
  | {
    data: {
      reason: string
    }
    type: "roomClosed"
  }
  | {
    /** A word from another browser, for this player alone. */
    data: {
      from: PrivateRoomSession
      room_code: string
      signal: Record<string, unknown>
      /** Milliseconds since 1970. */
      timestamp: number
      to: PrivateRoomSession
    }
    type: "peerSignal"
  }

/** A session of a player. */
export type PrivateRoomSession = {
  playerId: NanoIdText
  sessionId: string
}

/** What rage was given or taken for. */
export type RageReason = "turn" | "damage" | "skill" | "skillHit"

/** A limit that a client has nearly reached. */
export type RateLimitWarning = {
  /** What may come at once. */
  burst: number
  /** The event, if it has a limit of its own. */
  event?: string
  /** Whose limit it is. */
  limit: "socket" | "player" | "address" | "event"
  /** What may come in a second, in the long run. */
  perSecond: number
}

/** The end of a reconnect. */
export type ReconnectTest = {
  message: string
  /** Milliseconds since 1970. */
  timestamp: number
}

/** A room that is closed. */
export type RoomClosed = {
  roomId: NanoIdText
}

/** Counts of the whole cluster. */
export type ServerState = {
  /** Queue entries. */
  matchmakingQueue: number
  /** Players with at least one live connection. */
  onlinePlayers: number
  /** Twice the running rooms. */
  playersInRooms: number
  /** Rooms of any status. */
  rooms: number
}

/** Why a chosen skill could not be used. */
export type SkillFailure = "no_rage" | "invalid_target" | "faint"

/** One skill of a pet, or the placeholder for one that was never used. */
export type SkillView = {
  /** Percent. */
  accuracy: number
  /** Data id. */
  baseId: string
  /** What kind. */
  category: Category
  /** Its element. */
  element: Element
  /** Instance id; sent even in a placeholder. */
  id: NanoIdText
  /** Whether this is a placeholder. */
  isUnknown: boolean
  /** Own side only. */
  modifierState?: ModifierState
  /** Hits per use. */
  multihit: Multihit
  /** What the damage grows with. */
  power: number
  /** Higher goes first. */
  priority: number
  /** Cost. */
  rage: number
  /** Never misses. */
  sureHit: boolean
  /** Free words of the pack. */
  tag: Array<string>
  /** Whom it aims at. */
  target: Target
}

/** A difference as jsondiffpatch writes it; where nothing was known before, all is new. */
export type StateDelta = Record<string, unknown>

/** Current values of a pet. */
export type StatsView = {
  accuracy: Number
  atk: Number
  critRate: Number
  def: Number
  evasion: Number
  height: Number
  maxHp: Number
  ragePerTurn: Number
  spa: Number
  spd: Number
  spe: Number
  weight: Number
}

/** Whom a skill aims at. */
export type Target = "self" | "opponent"

/** The limits of the clocks in a battle. Newer clients show a clock for each limit that is there. */
export type TimerConfig = {
  /** Whether animations stop the clocks. */
  animationPauseEnabled: boolean
  /** Whether clocks run at all. */
  enabled: boolean
  /** Milliseconds after which an animation is over whatever its client says. */
  maxAnimationDuration: number
  /** Seconds for all choices of a battle; absent if there is no limit. */
  totalTimeLimit?: number
  /** Seconds to choose; absent if there is no limit. */
  turnTimeLimit?: number
}

/** Whether a player's clocks run. */
export type TimerPhase = "stopped" | "running" | "paused" | "timeout"

/** Clocks as they are now. */
export type TimerSnapshot = {
  /** The receiver's own; after a reconnect player A's, then player B's. */
  snapshots: Array<ClockSnapshot>
}

/** One player's clocks, in seconds with a fraction. */
export type TimerState = {
  /** Wall-clock milliseconds of this reading. */
  lastUpdateTime: number
  /** Whose clocks. */
  playerId: NanoIdText
  /** Seconds left for the whole battle. */
  remainingTotalTime: number
  /** Seconds left for this choice. */
  remainingTurnTime: number
  /** Where they stand. */
  state: TimerPhase
}

/** A team as `joinMatchmaking` takes it, wrapped by newer clients. */
export type WrappedPlayerSchema = {
  playerSchema: PlayerSchema
  /** Of no effect: there is one rule set. */
  ruleSetId?: string
}

/** What the server tells, by the events' names. */
export interface ServerEvents {
  /** Something happened in the battle. */
  battleEvent: (argument: BattleMessage) => void
  /** The state of the running battle, after a reconnect. */
  battleReconnect: (argument: BattleReconnect) => void
  /** The connection was refused. */
  connect_error: (argument: {
    /** Why. */
    message: "PLAYER_ID_REQUIRED" | "PLAYER_NOT_FOUND" | "TOKEN_REQUIRED_FOR_REGISTERED_USER" | "INVALID_TOKEN" | "TOKEN_BLACKLISTED" | "PLAYER_ID_TOKEN_MISMATCH" | "AUTHENTICATION_ERROR" | "BANNED"
  }) => void
  /** An opponent was found. */
  matchSuccess: (argument: {
    data?: MatchSuccess
    status: "SUCCESS"
  }) => void
  /** Another pack was activated, and the player's team or rule set no longer fits. */
  matchmakingError: (argument: {
    /** What failed. */
    code: "VALIDATION_ERROR"
    /** Why it failed. */
    details: string
    status: "ERROR"
  }) => void
  /** The opponent has lost the connection. */
  opponentDisconnected: (argument: OpponentDisconnected) => void
  /** The opponent is back. */
  opponentReconnected: (argument: OpponentReconnected) => void
  /** Heartbeat: answer it with `pong`. */
  ping: () => void
  /** Something has happened in the private room. */
  privateRoomEvent: (argument: PrivateRoomNews) => void
  /** The client has nearly sent too much. */
  rateLimitWarning: (argument: RateLimitWarning) => void
  /** The reconnect is complete. */
  reconnectTest: (argument: ReconnectTest) => void
  /** The battle's room is closed. */
  roomClosed: (argument: RoomClosed) => void
  /** The player's clocks, from which his client counts on by itself. */
  timerSnapshot: (argument: TimerSnapshot) => void
  /** Counts of players, queue and rooms of the whole cluster. */
  updateState: (argument: ServerState) => void
}

/** What clients may send, by the events' names; `data` is what a success is answered with, `never` means no answer. */
export interface ClientEvents {
  /** Leave the queue. */
  cancelMatchmaking: { payload: undefined, data: {
    status: "CANCELED"
  } }
  /** Open a private room. */
  createPrivateRoom: { payload: {
    config?: {
      battleMode?: "server" | "p2p"
      isPrivate?: boolean
      p2pTransport?: "auto" | "webrtc" | "webtransport" | "relay"
      password?: string
      requiredAssetLock?: Record<string, unknown>
      requiredPackLock?: Record<string, unknown>
      ruleSetId?: string
    }
  }, data: {
    /** In small letters, too. */
    roomCode: string
  } }
  /** Say that an animation has ended at this client. */
  endAnimation: { payload: {
    /** Milliseconds it took; not used. */
    actualDuration?: number
    /** As the beginning was answered. */
    animationId: string
  }, data: never }
  /** Read both players' clocks. */
  getAllPlayerTimerStates: { payload: undefined, data: Array<TimerState> }
  /** List the choices that are legal now. */
  getAvailableSelection: { payload: undefined, data: Array<PlayerSelection> }
  /** Read the private room that this session is in. */
  getCurrentPrivateRoom: { payload: undefined, data: PrivateRoom | null }
  /** Read one player's clocks. */
  getPlayerTimerState: { payload: {
    /** Whose clocks; missing: the caller's. */
    playerId?: string
  }, data: TimerState | null }
  /** Read a private room. */
  getPrivateRoomInfo: { payload: {
    /** In small letters, too. */
    roomCode: string
  }, data: PrivateRoom | null }
  /** Count players, queue and rooms of the whole cluster. */
  getServerState: { payload: undefined, data: ServerState }
  /** Read the battle as this player may see it. */
  getState: { payload: undefined, data: BattleView }
  /** Read the limits of the clocks. */
  getTimerConfig: { payload: undefined, data: TimerConfig | Record<string, unknown> }
  /** Ask whether there are clocks. */
  isTimerEnabled: { payload: undefined, data: boolean }
  /** Queue for a match with a team. */
  joinMatchmaking: { payload: PlayerSchema | WrappedPlayerSchema, data: {
    status: "QUEUED"
  } }
  /** Come into a private room to play. */
  joinPrivateRoom: { payload: {
    /** Compared with what the room requires. */
    clientAssetLock?: Record<string, unknown>
    /** Compared with what the room requires. */
    clientPackLock?: Record<string, unknown>
    password?: string
    /** In small letters, too. */
    roomCode: string
  }, data: {
    status: "JOINED"
  } }
  /** Come into a private room to watch. */
  joinPrivateRoomAsSpectator: { payload: {
    /** Compared with what the room requires. */
    clientAssetLock?: Record<string, unknown>
    /** Compared with what the room requires. */
    clientPackLock?: Record<string, unknown>
    /** In small letters, too. */
    roomCode: string
  }, data: {
    status: "JOINED"
  } }
  /** Watch a battle. */
  joinSpectateBattle: { payload: {
    battleRoomId: NanoIdText
  }, data: {
    status: "SPECTATING"
  } }
  /** Send somebody away. */
  kickPlayerFromPrivateRoom: { payload: {
    targetPlayerId: NanoIdText
  }, data: {
    status: "KICKED"
  } }
  /** Leave the private room. */
  leavePrivateRoom: { payload: undefined, data: {
    status: "LEFT"
  } }
  /** Watch no longer. */
  leaveSpectateBattle: { payload: Record<string, unknown>, data: {
    status: "LEFT_SPECTATE"
  } }
  /** Answer a heartbeat. */
  pong: { payload: undefined, data: never }
  /** Say that this player is ready for the battle. */
  ready: { payload: undefined, data: {
    status: "READY"
  } }
  /** Say that an animation has ended at this client. */
  reportAnimationEnd: { payload: {
    /** Milliseconds it took; not used. */
    actualDuration?: number
    /** As the beginning was answered. */
    animationId: string
  }, data: never }
  /** Send a word from one browser to another. */
  sendPrivateRoomPeerSignal: { payload: {
    signal: Record<string, unknown>
    targetPlayerId: NanoIdText
    targetSessionId?: string
  }, data: {
    status: "FORWARDED"
  } }
  /** Say that this client begins to play an animation. */
  startAnimation: { payload: {
    /** Milliseconds it will take. */
    expectedDuration: number
    ownerId: NanoIdText
    /** The pet or skill that is shown. */
    source: string
  }, data: string }
  /** Let the private battle begin. */
  startPrivateRoomBattle: { payload: {
    hostTeam: Array<PetSchema>
  }, data: {
    battleHost?: PrivateRoomSession
    battleMode: "server" | "p2p"
    battleRoomId?: NanoIdText
  } }
  /** Choose: use a skill, switch, pass or give up. */
  submitPlayerSelection: { payload: PlayerSelection, data: {
    status: "ACTION_ACCEPTED"
  } }
  /** Play instead of watching. */
  switchToPlayer: { payload: {
    team: Array<PetSchema>
  }, data: {
    status: "SWITCHED"
  } }
  /** Watch instead of playing. */
  switchToSpectator: { payload: Record<string, unknown>, data: {
    status: "SWITCHED"
  } }
  /** Be ready with a team, or take it back by leaving the team out. */
  togglePrivateRoomReady: { payload: {
    team?: Array<PetSchema>
  }, data: {
    status: "READY_TOGGLED"
  } }
  /** Let somebody else decide. */
  transferPrivateRoomHost: { payload: {
    targetPlayerId: NanoIdText
  }, data: {
    status: "TRANSFERRED"
  } }
  /** Change how the room plays. */
  updatePrivateRoomConfig: { payload: {
    battleMode?: "server" | "p2p"
    isPrivate?: boolean
    p2pTransport?: "auto" | "webrtc" | "webtransport" | "relay"
    password?: string
    requiredAssetLock?: Record<string, unknown>
    requiredPackLock?: Record<string, unknown>
    ruleSetId?: string
  }, data: {
    status: "UPDATED"
  } }
  /** Play by another rule set. */
  updatePrivateRoomRuleSet: { payload: {
    ruleSetId: string
  }, data: {
    status: "UPDATED"
  } }
}
