//! Scripted battles without an owner, below feature level 14.
//!
//! Lets a choice go first once the opponent's step has outdated its result. Otherwise a player's cheap steps could keep
//! the other's dearer ones from ever being committed. Every node sees that rejection in the Raft log.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{RoomId, Seat};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Longest wait for the choice that goes first, which the rules may refuse this time.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// For each battle with an outdated choice: its seat, and until when it goes first.
#[derive(Default)]
pub(crate) struct Precedence {
    first: Mutex<HashMap<RoomId, (Seat, Instant)>>,
    released: Notify,
}

impl Precedence {
    /// Notes that this seat's choice was outdated.
    pub(crate) fn grant(&self, room: RoomId, seat: Seat) {
        let (mut first, now) = (self.first.lock(), Instant::now());
        first.retain(|_, (_, until)| *until > now);
        first.insert(room, (seat, now + WAIT_MAX));
        self.released.notify_waiters();
    }

    /// Notes that this seat's choice was committed.
    pub(crate) fn release(&self, room: RoomId, seat: Seat) {
        let mut first = self.first.lock();
        if first.get(&room).is_some_and(|(holder, _)| *holder == seat) {
            first.remove(&room);
            self.released.notify_waiters();
        }
    }

    /// Waits until no other seat goes first.
    pub(crate) async fn wait(&self, room: RoomId, seat: Seat) {
        loop {
            let released = self.released.notified();
            let other = self.first.lock().get(&room).copied().filter(|(holder, _)| *holder != seat);
            let Some((_, until)) = other else { return };
            if timeout_at(until, released).await.is_err() {
                return;
            }
        }
    }
}
