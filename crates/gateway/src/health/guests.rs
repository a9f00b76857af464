//! Remembers which kinds of guests have connected to this node, for peers whose `GUEST_AUTH` would reject them.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Time for which a connection counts.
const MEMORY: Duration = Duration::from_secs(3_600);

/// A value for guests without a token, and one for all guests.
pub(crate) type PerGuestKind<T> = [T; 2];

/// The time of each kind's last connection.
#[derive(Default)]
pub struct RecentGuests(Mutex<PerGuestKind<Option<Instant>>>);

impl RecentGuests {
    pub(crate) fn note(&self, has_token: bool) {
        self.0.lock()[usize::from(has_token)..].fill(Some(Instant::now()));
    }

    pub(crate) fn kinds(&self) -> PerGuestKind<bool> {
        self.0.lock().map(|last| last.is_some_and(|at| at.elapsed() < MEMORY))
    }
}
