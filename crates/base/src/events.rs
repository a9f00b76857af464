//! The Socket.IO event names (docs/protocol §3.5, 3.6, 3.10). They are defined only here.
//!
//! To add an event, add a variant here and its payload in `crates/gateway/src/sockets/wire.rs`.

/// An event that a client may send (docs/protocol §3.5). Events with other names are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Gets cluster-wide counts.
    GetServerState,
    /// Joins the matchmaking queue with a team.
    JoinMatchmaking,
    /// Leaves the matchmaking queue.
    CancelMatchmaking,
    /// Marks the player as ready to start the battle.
    Ready,
    /// Submits a choice.
    SubmitPlayerSelection,
    /// Gets the battle state as this player may see it.
    GetState,
    /// Gets the choices that are currently legal.
    GetAvailableSelection,
    /// Gets whether the clocks are enabled.
    IsTimerEnabled,
    /// Gets one player's clocks.
    GetPlayerTimerState,
    /// Gets both players' clocks.
    GetAllPlayerTimerStates,
    /// Gets the time limits.
    GetTimerConfig,
    /// Reports that an animation has started on the client.
    StartAnimation,
    /// Reports that an animation has ended on the client.
    EndAnimation,
    /// Alias for `EndAnimation`.
    ReportAnimationEnd,
    /// Creates a private room.
    CreatePrivateRoom,
    /// Joins a private room as a player.
    JoinPrivateRoom,
    /// Joins a private room as a spectator.
    JoinPrivateRoomAsSpectator,
    /// Leaves the private room.
    LeavePrivateRoom,
    /// Toggles the player's ready state in the private room.
    TogglePrivateRoomReady,
    /// Starts the private room's battle.
    StartPrivateRoomBattle,
    /// Relays a peer-to-peer signal to another browser in the private room.
    SendPrivateRoomPeerSignal,
    /// Switches from player to spectator.
    SwitchToSpectator,
    /// Switches from spectator to player.
    SwitchToPlayer,
    /// Gets the state of a private room.
    GetPrivateRoomInfo,
    /// Gets the private room that the session is in.
    GetCurrentPrivateRoom,
    /// Changes the private room's rule set.
    UpdatePrivateRoomRuleSet,
    /// Changes the private room's configuration.
    UpdatePrivateRoomConfig,
    /// Makes another member the host.
    TransferPrivateRoomHost,
    /// Removes a member from the private room.
    KickPlayerFromPrivateRoom,
    /// Starts spectating a battle.
    JoinSpectateBattle,
    /// Stops spectating.
    LeaveSpectateBattle,
    /// Seats a bot in the private room.
    AddPrivateRoomBot,
    /// Moves a player of the private room to a seat.
    ChoosePrivateRoomSeat,
    /// Asks for a correspondence battle.
    RequestCorrespondence,
    /// Withdraws such a request.
    CancelCorrespondence,
    /// Lists the player's correspondence battles.
    GetCorrespondence,
    /// Opens one of them.
    OpenBattle,
    /// Leaves it for now.
    CloseBattle,
    /// Declines the offer of a rematch.
    DeclineRematch,
    /// Sends a text to the other players of a battle that has ended.
    SendPostBattleChat,
}

impl Event {
    /// All client events, for registering handlers.
    pub const ALL: [Self; 40] = [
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
        Self::AddPrivateRoomBot,
        Self::ChoosePrivateRoomSeat,
        Self::RequestCorrespondence,
        Self::CancelCorrespondence,
        Self::GetCorrespondence,
        Self::OpenBattle,
        Self::CloseBattle,
        Self::DeclineRematch,
        Self::SendPostBattleChat,
    ];

    /// Returns the event with the given wire name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|event| event.name() == name)
    }

    /// Returns the event's wire name.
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
            Self::AddPrivateRoomBot => "addPrivateRoomBot",
            Self::ChoosePrivateRoomSeat => "choosePrivateRoomSeat",
            Self::RequestCorrespondence => "requestCorrespondence",
            Self::CancelCorrespondence => "cancelCorrespondence",
            Self::GetCorrespondence => "getCorrespondence",
            Self::OpenBattle => "openBattle",
            Self::CloseBattle => "closeBattle",
            Self::DeclineRematch => "declineRematch",
            Self::SendPostBattleChat => "sendPostBattleChat",
        }
    }

    /// Returns whether the first argument is a payload. Otherwise it may be `{"requestId": …}`, which makes a retry
    /// safe (docs/protocol §3.3).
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
                | Self::AddPrivateRoomBot
                | Self::ChoosePrivateRoomSeat
                | Self::RequestCorrespondence
                | Self::CancelCorrespondence
                | Self::OpenBattle
                | Self::DeclineRematch
                | Self::SendPostBattleChat
        )
    }

    /// Returns whether this is a private room event.
    pub fn is_private_room_event(self) -> bool {
        self.error_code() == INTERNAL_ERROR
    }

    /// Returns whether the event requests, lists, opens or closes correspondence battles.
    pub fn is_correspondence_event(self) -> bool {
        self.error_code() == CORRESPONDENCE_ERROR
    }

    /// Returns whether a client sends the event to get into a live battle.
    pub fn asks_for_battle(self) -> bool {
        matches!(
            self,
            Self::JoinMatchmaking
                | Self::JoinPrivateRoom
                | Self::TogglePrivateRoomReady
                | Self::StartPrivateRoomBattle
        )
    }

    /// Returns whether the event queries the state of a battle.
    pub fn is_battle_query(self) -> bool {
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

    /// Returns the error code with which this event is rejected (docs/protocol §3.5).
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
            Self::DeclineRematch => "DECLINE_FAILED",
            Self::SendPostBattleChat => "CHAT_FAILED",
            Self::RequestCorrespondence
            | Self::CancelCorrespondence
            | Self::GetCorrespondence
            | Self::OpenBattle
            | Self::CloseBattle => CORRESPONDENCE_ERROR,
            _ => INTERNAL_ERROR,
        }
    }
}

const CORRESPONDENCE_ERROR: &str = "CORRESPONDENCE_ERROR";
/// The generic error code of private room events.
const INTERNAL_ERROR: &str = "INTERNAL_ERROR";

/// An event that the server pushes to clients (docs/protocol §3.6, 3.10).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Push {
    /// Application-level heartbeat.
    Ping,
    /// Cluster-wide counts.
    UpdateState,
    /// The player was matched.
    MatchSuccess,
    /// One battle message.
    BattleEvent,
    /// The room was closed.
    RoomClosed,
    /// A player's clocks, which the client continues to count down.
    TimerSnapshot,
    /// The current battle state, sent to a player who reconnected.
    BattleReconnect,
    /// Sent to a player who reconnected, after the battle state.
    ReconnectTest,
    /// The opponent has disconnected and may still reconnect.
    OpponentDisconnected,
    /// The opponent has reconnected.
    OpponentReconnected,
    /// An event in the private room.
    PrivateRoomEvent,
    /// The client is close to its rate limit.
    RateLimitWarning,
    /// A newly activated pack rejects a team that was accepted earlier, or a rematch was declined.
    MatchmakingError,
    /// The socket's session, for a client of the extended protocol.
    SessionOpened,
    /// The reason why such a client is about to lose its session.
    SessionClosing,
    /// The players of the battle that such a client enters.
    BattleDetails,
    /// The list of such a client's correspondence battles has changed.
    CorrespondenceChanged,
    /// The messages of a correspondence battle that such a client opens, since its player's last choice.
    MissedMessages,
    /// The rematches that other players offer to such a client.
    RematchOffers,
    /// One step of a scripted battle, for such a client that has asked for steps.
    BattleStep,
    /// A player's text after the end of a battle.
    PostBattleChat,
}

impl Push {
    /// All pushed events.
    pub const ALL: [Self; 21] = [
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
        Self::SessionOpened,
        Self::SessionClosing,
        Self::BattleDetails,
        Self::CorrespondenceChanged,
        Self::MissedMessages,
        Self::RematchOffers,
        Self::BattleStep,
        Self::PostBattleChat,
    ];

    /// Returns the event's wire name.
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
            Self::SessionOpened => "sessionOpened",
            Self::SessionClosing => "sessionClosing",
            Self::BattleDetails => "battleDetails",
            Self::CorrespondenceChanged => "correspondenceChanged",
            Self::RematchOffers => "rematchOffers",
            Self::MissedMessages => "missedMessages",
            Self::BattleStep => "battleStep",
            Self::PostBattleChat => "postBattleChat",
        }
    }
}

/// Names that are not used here but already have a meaning for clients.
const RESERVED: [&str; 12] = [
    // Events of the Node server.
    "getBattleHistory",
    "timerEvent",
    "timerEventBatch",
    "battleEventBatch",
    "privateRoomPeerSignal",
    // Events reserved by Socket.IO.
    "connect",
    "connect_error",
    "disconnect",
    "disconnecting",
    "error",
    "newListener",
    "removeListener",
];

/// Maximum length of a custom event name, in bytes.
pub const CUSTOM_NAME_BYTES_MAX: usize = 64;

/// Returns whether `name` is valid for a custom event, one that operators define for announcements (as in
/// `ANNOUNCE_EVENTS`). It must be well-formed, and not used by the game or by Socket.IO.
pub fn is_valid_custom_name(name: &str) -> bool {
    let push_names = Push::ALL.iter().map(|push| push.name());
    let client_names = Event::ALL.iter().map(|event| event.name());
    let mut taken = push_names.chain(client_names).chain(RESERVED).chain([PONG]);
    (1..=CUSTOM_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
        && taken.all(|taken| taken != name)
}

/// The client's reply to [`Push::Ping`].
pub const PONG: &str = "pong";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_event_name_must_be_short_and_unreserved() {
        assert!(is_valid_custom_name(&"n".repeat(CUSTOM_NAME_BYTES_MAX)));
        for taken in ["", "ready", "pong", "error", "a b", &"n".repeat(CUSTOM_NAME_BYTES_MAX + 1)] {
            assert!(!is_valid_custom_name(taken), "{taken}");
        }
    }
}
