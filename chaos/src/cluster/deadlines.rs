//! The seats that are about to act with little time left. Players announce them, and faults are aimed at them.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;

use crate::record::ActorId;

/// A seat whose player will act shortly before a deadline.
#[derive(Clone, Debug)]
pub(crate) struct LateSeat {
    pub(crate) acts_at: Instant,
    /// Index of the node to which the player is connected.
    pub(crate) node: usize,
    pub(crate) room: String,
}

/// The latest announcement of each player.
#[derive(Default)]
pub(crate) struct Deadlines(Mutex<BTreeMap<ActorId, LateSeat>>);

impl Deadlines {
    pub(crate) fn announce(&self, actor: ActorId, seat: LateSeat) {
        self.0.lock().insert(actor, seat);
    }

    /// Returns the first seat that acts after this time.
    pub(crate) fn first_after(&self, time: Instant) -> Option<LateSeat> {
        let seats = self.0.lock();
        seats.values().filter(|it| it.acts_at > time).min_by_key(|it| it.acts_at).cloned()
    }
}
