//! Decides when to resend the full state to a *frozen* client: one that may not be processing messages.
//!
//! The built-in game's web page plays no messages after a lost connection, and loses those that arrive while it loads.
//! It does accept a full state. A player who has reconnected is therefore sent the full state after each prompt. They
//! see no animations, but can keep playing. This ends with `ready`, which a page sends once it has loaded.

use serverv2_machine::LogTime;

/// Minimum interval between two full states for one client, in milliseconds. The page ignores a state until 1 s after
/// it has handled the previous one, which takes three round trips.
const RESEND_STATE_MS: u64 = 1_500;

/// What a client's `ready` implies for the messages that follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterReady {
    /// The client processes them.
    Recovers,
    /// The client may still ignore them, as a page does that was reloaded in a private room.
    StaysFrozen,
}

/// State of a client that may not be processing messages.
pub(super) struct Frozen {
    /// Start of the minimum interval.
    state_sent_at: LogTime,
    /// Whether the state must be sent once the interval has passed.
    needs_state: bool,
    /// Whether any message has been sent since the reconnect.
    has_missed: bool,
    /// Set by `ready`.
    after_ready: Option<AfterReady>,
}

impl Frozen {
    pub(super) fn new(now: LogTime) -> Self {
        Self { state_sent_at: now, needs_state: false, has_missed: false, after_ready: None }
    }

    pub(super) fn on_message(&mut self, is_prompt: bool) {
        self.has_missed = true;
        self.needs_state |= is_prompt;
    }

    /// Handles `ready`. The page has ignored the states that arrived while it loaded, so it may need another.
    pub(super) fn on_ready(&mut self, after_ready: AfterReady, now: LogTime) {
        self.after_ready = Some(after_ready);
        if self.has_missed {
            (self.needs_state, self.state_sent_at) = (true, now);
        }
    }

    /// Whether the client is up to date and processes messages.
    pub(super) fn has_recovered(&self) -> bool {
        self.after_ready == Some(AfterReady::Recovers) && !self.needs_state
    }

    /// Returns the milliseconds until the client accepts another state.
    pub(super) fn wait_ms(&self, now: LogTime) -> u64 {
        RESEND_STATE_MS.saturating_sub(now.ms_since(self.state_sent_at))
    }

    /// Returns whether to send the state now. It is repeated to a player who is not ready, because it is what brings a
    /// page to the battle.
    pub(super) fn take_due(&mut self, is_ready: bool, now: LogTime) -> bool {
        let is_due = (self.needs_state || !is_ready) && self.wait_ms(now) == 0;
        if is_due {
            (self.needs_state, self.state_sent_at) = (false, now);
        }
        is_due
    }
}
