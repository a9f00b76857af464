//! The choices that a replica offers a player, in a form that other threads can check without the replica.

use serverv2_machine::{RoomId, Seat};

use super::Replica;
use crate::engine::Selection;

/// The choices of a player who has yet to choose, except surrendering.
#[derive(Debug)]
pub struct Offer {
    room: RoomId,
    seat: Seat,
    /// Number of the last input. Any later one may change the choices.
    after: u32,
    prompt: u32,
    choices: Vec<Selection>,
}

impl Offer {
    /// Whether the replica accepts this choice for this prompt, given the number of the room's last input. `false` means that only the
    /// replica can tell.
    pub fn contains(
        &self,
        (room, seat): (RoomId, Seat),
        last_input: u32,
        (choice, prompt): (&Selection, Option<u64>),
    ) -> bool {
        (self.room, self.seat, self.after) == (room, seat, last_input)
            && prompt.is_none_or(|prompt| prompt >= self.prompt.into())
            && self.choices.contains(choice)
    }
}

impl Replica {
    /// Passes each attached socket its current offer. Scripted rules have none, because they may reject a choice that
    /// they list.
    pub(super) fn publish_offers(&self) {
        if self.setup.pack.is_scripted() {
            return;
        }
        for (seat, subscriber) in self.fanout.subscribers() {
            subscriber.offered(self.progress.pending.contains(&seat).then(|| {
                let mut choices = self.battle.available(seat);
                choices.retain(|choice| !self.battle.is_surrender(seat, choice));
                let (after, prompt) = (self.last_input(), self.prompt(seat));
                Box::new(Offer { room: self.room, seat, after, prompt, choices })
            }));
        }
    }
}
