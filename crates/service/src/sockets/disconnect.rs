//! The reasons for closing a connection.

/// The reason why the server disconnected a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// It exceeded the rate limit for too long.
    Flood,
    /// Its outbound queue was full.
    SlowReader,
    /// It did not respond to the heartbeat.
    HeartbeatTimeout,
    /// Its session could not be opened in the Raft log.
    NoSession,
    /// Its session was lost when this node was marked dead.
    MarkedDead,
    /// Its token was revoked.
    Revoked,
    /// Its session was ended on request.
    Ended,
    /// This node cannot reach a majority.
    Isolated,
    /// This node is shutting down.
    Draining,
    /// All of its player's sockets were disconnected on request.
    Disconnected,
}

impl DisconnectReason {
    /// All variants.
    pub const ALL: [Self; 10] = [
        Self::Flood,
        Self::SlowReader,
        Self::HeartbeatTimeout,
        Self::NoSession,
        Self::MarkedDead,
        Self::Revoked,
        Self::Ended,
        Self::Isolated,
        Self::Draining,
        Self::Disconnected,
    ];

    /// Returns the description for log lines.
    pub fn text(self) -> &'static str {
        match self {
            Self::Flood => "exceeded the rate limit",
            Self::SlowReader => "reads too slowly",
            Self::HeartbeatTimeout => "did not respond to the heartbeat",
            Self::NoSession => "its session could not be opened",
            Self::MarkedDead => "this node was marked dead",
            Self::Revoked => "its token was revoked",
            Self::Ended => "its session was ended",
            Self::Isolated => "this node cannot reach a majority",
            Self::Draining => "this node is shutting down",
            Self::Disconnected => "its player was disconnected on request",
        }
    }

    /// Returns the metric label.
    pub fn label(self) -> &'static str {
        match self {
            Self::Flood => "flood",
            Self::SlowReader => "slow_reader",
            Self::HeartbeatTimeout => "silent",
            Self::NoSession => "no_session",
            Self::MarkedDead => "counted_out",
            Self::Revoked => "revoked",
            Self::Ended => "ended",
            Self::Isolated => "isolated",
            Self::Draining => "draining",
            Self::Disconnected => "disconnected",
        }
    }
}
