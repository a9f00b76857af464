//! Names of events on the Socket.IO wire (contract 3.5, 3.6, 3.10): the one place that knows them.
//!
//! A new one gets a variant here; what it carries stands in `sockets/wire.rs`.

/// What a client may send (contract 3.5). Events with other names are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Counts of the whole cluster.
    GetServerState,
    /// Queue with a team.
    JoinMatchmaking,
    /// Leave the queue.
    CancelMatchmaking,
    /// Ready to start the battle.
    Ready,
    /// A choice.
    SubmitPlayerSelection,
    /// The battle as this player may see it.
    GetState,
    /// The choices that are legal now.
    GetAvailableSelection,
    /// Whether clocks run.
    IsTimerEnabled,
    /// One player's clocks.
    GetPlayerTimerState,
    /// Both players' clocks.
    GetAllPlayerTimerStates,
    /// Clock limits.
    GetTimerConfig,
    /// An animation begins at a client.
    StartAnimation,
    /// An animation is over at a client.
    EndAnimation,
    /// The same, by its other name.
    ReportAnimationEnd,
    /// Open a private room.
    CreatePrivateRoom,
    /// Come into a private room to play.
    JoinPrivateRoom,
    /// Come into a private room to watch.
    JoinPrivateRoomAsSpectator,
    /// Leave the private room.
    LeavePrivateRoom,
    /// Be ready for the private battle, or not any more.
    TogglePrivateRoomReady,
    /// Let the private battle begin.
    StartPrivateRoomBattle,
    /// A word from one browser of a private room to another.
    SendPrivateRoomPeerSignal,
    /// Watch instead of playing.
    SwitchToSpectator,
    /// Play instead of watching.
    SwitchToPlayer,
    /// A private room as it is.
    GetPrivateRoomInfo,
    /// The private room that the session is in.
    GetCurrentPrivateRoom,
    /// Play by another rule set.
    UpdatePrivateRoomRuleSet,
    /// Play otherwise.
    UpdatePrivateRoomConfig,
    /// Let somebody else decide.
    TransferPrivateRoomHost,
    /// Send somebody away.
    KickPlayerFromPrivateRoom,
    /// Watch a battle.
    JoinSpectateBattle,
    /// Watch no longer.
    LeaveSpectateBattle,
}

impl Event {
    /// All of them, for subscribing.
    pub const ALL: [Self; 31] = [
        Self::GetServerState,
        Self::JoinMatchmaking,
        Self::CancelMatchmaking,
        Self::Ready,
        Self::SubmitPlayerSelection,
        Self::GetState,
        Self::GetAvailableSelection,
        Self::IsTimerEnabled,
        Self::GetPlayerTimerState,
        Self::GetAllPlayerTimerStates,
        Self::GetTimerConfig,
        Self::StartAnimation,
        Self::EndAnimation,
        Self::ReportAnimationEnd,
        Self::CreatePrivateRoom,
        Self::JoinPrivateRoom,
        Self::JoinPrivateRoomAsSpectator,
        Self::LeavePrivateRoom,
        Self::TogglePrivateRoomReady,
        Self::StartPrivateRoomBattle,
        Self::SendPrivateRoomPeerSignal,
        Self::SwitchToSpectator,
        Self::SwitchToPlayer,
        Self::GetPrivateRoomInfo,
        Self::GetCurrentPrivateRoom,
        Self::UpdatePrivateRoomRuleSet,
        Self::UpdatePrivateRoomConfig,
        Self::TransferPrivateRoomHost,
        Self::KickPlayerFromPrivateRoom,
        Self::JoinSpectateBattle,
        Self::LeaveSpectateBattle,
    ];

    /// The one of this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|event| event.name() == name)
    }

    /// Its name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::GetServerState => "getServerState",
            Self::JoinMatchmaking => "joinMatchmaking",
            Self::CancelMatchmaking => "cancelMatchmaking",
            Self::Ready => "ready",
            Self::SubmitPlayerSelection => "submitPlayerSelection",
            Self::GetState => "getState",
            Self::GetAvailableSelection => "getAvailableSelection",
            Self::IsTimerEnabled => "isTimerEnabled",
            Self::GetPlayerTimerState => "getPlayerTimerState",
            Self::GetAllPlayerTimerStates => "getAllPlayerTimerStates",
            Self::GetTimerConfig => "getTimerConfig",
            Self::StartAnimation => "startAnimation",
            Self::EndAnimation => "endAnimation",
            Self::ReportAnimationEnd => "reportAnimationEnd",
            Self::CreatePrivateRoom => "createPrivateRoom",
            Self::JoinPrivateRoom => "joinPrivateRoom",
            Self::JoinPrivateRoomAsSpectator => "joinPrivateRoomAsSpectator",
            Self::LeavePrivateRoom => "leavePrivateRoom",
            Self::TogglePrivateRoomReady => "togglePrivateRoomReady",
            Self::StartPrivateRoomBattle => "startPrivateRoomBattle",
            Self::SendPrivateRoomPeerSignal => "sendPrivateRoomPeerSignal",
            Self::SwitchToSpectator => "switchToSpectator",
            Self::SwitchToPlayer => "switchToPlayer",
            Self::GetPrivateRoomInfo => "getPrivateRoomInfo",
            Self::GetCurrentPrivateRoom => "getCurrentPrivateRoom",
            Self::UpdatePrivateRoomRuleSet => "updatePrivateRoomRuleSet",
            Self::UpdatePrivateRoomConfig => "updatePrivateRoomConfig",
            Self::TransferPrivateRoomHost => "transferPrivateRoomHost",
            Self::KickPlayerFromPrivateRoom => "kickPlayerFromPrivateRoom",
            Self::JoinSpectateBattle => "joinSpectateBattle",
            Self::LeaveSpectateBattle => "leaveSpectateBattle",
        }
    }

    /// Whether its first argument is a payload (else it may be the request options).
    pub fn has_payload(self) -> bool {
        matches!(
            self,
            Self::JoinMatchmaking
                | Self::SubmitPlayerSelection
                | Self::GetPlayerTimerState
                | Self::StartAnimation
                | Self::EndAnimation
                | Self::ReportAnimationEnd
                | Self::CreatePrivateRoom
                | Self::JoinPrivateRoom
                | Self::JoinPrivateRoomAsSpectator
                | Self::TogglePrivateRoomReady
                | Self::StartPrivateRoomBattle
                | Self::SendPrivateRoomPeerSignal
                | Self::SwitchToSpectator
                | Self::SwitchToPlayer
                | Self::GetPrivateRoomInfo
                | Self::UpdatePrivateRoomRuleSet
                | Self::UpdatePrivateRoomConfig
                | Self::TransferPrivateRoomHost
                | Self::KickPlayerFromPrivateRoom
                | Self::JoinSpectateBattle
                | Self::LeaveSpectateBattle
        )
    }

    /// Whether it is about private rooms.
    pub fn is_of_private_rooms(self) -> bool {
        self.error_code() == INTERNAL_ERROR
    }

    /// Whether it asks how a battle stands.
    pub fn asks_battle(self) -> bool {
        matches!(
            self,
            Self::GetState
                | Self::GetAvailableSelection
                | Self::IsTimerEnabled
                | Self::GetPlayerTimerState
                | Self::GetAllPlayerTimerStates
                | Self::GetTimerConfig
        )
    }

    /// The code under which this event's refusals are known (contract 3.5).
    pub fn error_code(self) -> &'static str {
        match self {
            Self::JoinMatchmaking => "VALIDATION_ERROR",
            Self::CancelMatchmaking => "CANCEL_FAILED",
            Self::Ready => "READY_ERROR",
            Self::SubmitPlayerSelection => "BATTLE_ACTION_ERROR",
            Self::GetServerState | Self::GetState => "GET_STATE_ERROR",
            Self::GetAvailableSelection => "GET_SELECTION_ERROR",
            Self::IsTimerEnabled => "TIMER_CHECK_ERROR",
            Self::GetPlayerTimerState => "TIMER_STATE_ERROR",
            Self::GetAllPlayerTimerStates => "TIMER_STATES_ERROR",
            Self::GetTimerConfig => "TIMER_CONFIG_ERROR",
            Self::StartAnimation => "ANIMATION_START_ERROR",
            Self::EndAnimation | Self::ReportAnimationEnd => "ANIMATION_END_ERROR",
            Self::JoinSpectateBattle => "JOIN_FAILED",
            _ => INTERNAL_ERROR,
        }
    }
}

/// How private rooms call what has no better name.
const INTERNAL_ERROR: &str = "INTERNAL_ERROR";

/// What the server sends unasked (contract 3.6, 3.10).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Push {
    /// Application heartbeat.
    Ping,
    /// Counts of the whole cluster.
    UpdateState,
    /// A match was made.
    MatchSuccess,
    /// One message of a battle.
    BattleEvent,
    /// A room is over.
    RoomClosed,
    /// A player's clocks, which his client counts on.
    TimerSnapshot,
    /// To who came back to a battle: the battle as it is.
    BattleReconnect,
    /// To who came back to a battle: that was all.
    ReconnectTest,
    /// The opponent is away, and may come back.
    OpponentDisconnected,
    /// The opponent is back.
    OpponentReconnected,
    /// Something has happened in the private room.
    PrivateRoomEvent,
    /// The client has nearly sent too much.
    RateLimitWarning,
    /// A team that was accepted before is refused by a newly activated pack.
    MatchmakingError,
}

impl Push {
    /// All of them.
    pub const ALL: [Self; 13] = [
        Self::Ping,
        Self::UpdateState,
        Self::MatchSuccess,
        Self::BattleEvent,
        Self::RoomClosed,
        Self::TimerSnapshot,
        Self::BattleReconnect,
        Self::ReconnectTest,
        Self::OpponentDisconnected,
        Self::OpponentReconnected,
        Self::PrivateRoomEvent,
        Self::RateLimitWarning,
        Self::MatchmakingError,
    ];

    /// Its name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ping => "ping",
            Self::UpdateState => "updateState",
            Self::MatchSuccess => "matchSuccess",
            Self::BattleEvent => "battleEvent",
            Self::RoomClosed => "roomClosed",
            Self::TimerSnapshot => "timerSnapshot",
            Self::BattleReconnect => "battleReconnect",
            Self::ReconnectTest => "reconnectTest",
            Self::OpponentDisconnected => "opponentDisconnected",
            Self::OpponentReconnected => "opponentReconnected",
            Self::PrivateRoomEvent => "privateRoomEvent",
            Self::RateLimitWarning => "rateLimitWarning",
            Self::MatchmakingError => "matchmakingError",
        }
    }
}

/// Names that mean something to clients already, beside those in use here.
const RESERVED: [&str; 12] = [
    // The existing server's, which are not in use here.
    "getBattleHistory",
    "timerEvent",
    "timerEventBatch",
    "battleEventBatch",
    "privateRoomPeerSignal",
    // Socket.IO's.
    "connect",
    "connect_error",
    "disconnect",
    "disconnecting",
    "error",
    "newListener",
    "removeListener",
];

/// Longest name of an event that is none of the game's, bytes.
pub const FREE_NAME_BYTES_MAX: usize = 64;

/// Whether an event may have this name without being taken for one of the game or of a library.
pub fn is_free_name(name: &str) -> bool {
    let of_the_game = Push::ALL.iter().map(|push| push.name());
    let of_clients = Event::ALL.iter().map(|event| event.name());
    let mut taken = of_the_game.chain(of_clients).chain(RESERVED).chain([PONG]);
    (1..=FREE_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
        && taken.all(|taken| taken != name)
}

/// The client's answer to [`Push::Ping`].
pub const PONG: &str = "pong";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_that_is_none_of_the_games_has_a_short_name_of_its_own() {
        assert!(is_free_name(&"n".repeat(FREE_NAME_BYTES_MAX)));
        for taken in ["", "ready", "pong", "error", "a b", &"n".repeat(FREE_NAME_BYTES_MAX + 1)] {
            assert!(!is_free_name(taken), "{taken}");
        }
    }
}
