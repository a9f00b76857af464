//! The requests that actors send to the server, and their outcomes.

use serde::{Deserialize, Serialize};

/// Default rule set for clients that name none. Players are paired in order of arrival.
pub(crate) const CASUAL: &str = "casual_standard_ruleset";
/// Rule set that pairs players with similar ratings.
pub(crate) const COMPETITIVE: &str = "competitive_ruleset";

/// An action in a private room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PrivateRoomAction {
    Open,
    Join,
    /// Join as a spectator.
    Watch,
    /// Become ready, with a team.
    Ready,
    Start,
    /// Transfer the host role to another member.
    #[serde(rename = "hand-over")]
    TransferHost,
    Leave,
}

impl PrivateRoomAction {
    fn name(self) -> &'static str {
        match self {
            Self::Open => "private-room-open",
            Self::Join => "private-room-join",
            Self::Watch => "private-room-watch",
            Self::Ready => "private-room-ready",
            Self::Start => "private-room-start",
            Self::TransferHost => "private-room-hand-over",
            Self::Leave => "private-room-leave",
        }
    }

    /// Returns the Socket.IO event for the action.
    pub(crate) fn event(self) -> &'static str {
        match self {
            Self::Open => "createPrivateRoom",
            Self::Join => "joinPrivateRoom",
            Self::Watch => "joinPrivateRoomAsSpectator",
            Self::Ready => "togglePrivateRoomReady",
            Self::Start => "startPrivateRoomBattle",
            Self::TransferHost => "transferPrivateRoomHost",
            Self::Leave => "leavePrivateRoom",
        }
    }
}

/// A request to the server. `request` is its request id, and `family` identifies the tokens of one login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case")]
pub(crate) enum Call {
    /// Create a guest.
    Guest {
        request: Option<String>,
    },
    /// Rename a player.
    Rename {
        player: String,
        name: String,
        request: String,
    },
    /// Read a player's name.
    Name {
        player: String,
    },
    /// Connect a session.
    Connect {
        player: String,
        session: String,
    },
    Join {
        player: String,
        session: String,
        request: String,
        /// The rule set that the client requests, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rule_set: Option<String>,
    },
    Cancel {
        player: String,
        session: String,
        request: String,
    },
    Ready {
        player: String,
        session: String,
        room: String,
        request: String,
    },
    Submit {
        player: String,
        session: String,
        room: String,
        choice: String,
        request: String,
    },
    /// Read the player's own view of the battle.
    State {
        player: String,
        session: String,
    },
    /// Read the available choices.
    Choices {
        player: String,
        session: String,
    },
    /// Perform an action in a private room.
    #[serde(rename = "private-room")]
    PrivateRoom {
        player: String,
        session: String,
        /// The room code. Empty when creating a room.
        #[serde(rename = "private-room")]
        code: String,
        #[serde(rename = "deed")]
        action: PrivateRoomAction,
        request: String,
    },
    /// Read the state of a private room.
    #[serde(rename = "private-room-info")]
    PrivateRoomInfo {
        player: String,
        session: String,
        #[serde(rename = "private-room")]
        code: String,
    },
    /// Spectate a battle.
    Spectate {
        player: String,
        session: String,
        room: String,
    },
    /// Check whether a token is valid.
    Verify {
        family: String,
    },
    /// Connect with a token that may have been revoked.
    #[serde(rename = "enter")]
    ConnectWithToken {
        family: String,
    },
    Logout {
        family: String,
        request: String,
    },
    Refresh {
        family: String,
        request: String,
    },
    /// Activate another pack for new battles.
    Activate {
        pack: String,
    },
}

impl Call {
    /// Returns the kind of request, as written in the history.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Guest { .. } => "guest",
            Self::Rename { .. } => "rename",
            Self::Name { .. } => "name",
            Self::Connect { .. } => "connect",
            Self::Join { .. } => "join",
            Self::Cancel { .. } => "cancel",
            Self::Ready { .. } => "ready",
            Self::Submit { .. } => "submit",
            Self::State { .. } => "state",
            Self::Choices { .. } => "choices",
            Self::PrivateRoom { action, .. } => action.name(),
            Self::PrivateRoomInfo { .. } => "private-room-info",
            Self::Spectate { .. } => "spectate",
            Self::Verify { .. } => "verify",
            Self::ConnectWithToken { .. } => "enter",
            Self::Logout { .. } => "logout",
            Self::Refresh { .. } => "refresh",
            Self::Activate { .. } => "activate",
        }
    }

    /// Returns the client's request id, which identifies retries.
    pub(crate) fn request(&self) -> Option<&str> {
        match self {
            Self::Guest { request } => request.as_deref(),
            Self::Rename { request, .. }
            | Self::Join { request, .. }
            | Self::Cancel { request, .. }
            | Self::Ready { request, .. }
            | Self::Submit { request, .. }
            | Self::PrivateRoom { request, .. }
            | Self::Logout { request, .. }
            | Self::Refresh { request, .. } => Some(request),
            _ => None,
        }
    }
}

/// Outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum OutcomeClass {
    /// The operation took effect.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is unknown. Jepsen calls this `info`.
    #[serde(rename = "info")]
    Unknown,
}
