//! The queue at lower feature levels.
//!
//! Below level 5 there is a single queue, strictly first come, first served. Below level 8, only the loss of a node
//! suspends a ticket, and the session must join again.

use crate::clock::LogTime;
use crate::due::Due;
use crate::ids::SessionKey;
use crate::limits::ROOMS_MAX;
use crate::queues::tickets::Ticket;
use crate::starts::rules::Origin;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Creates rooms until no pair is left or the room limit is reached.
    pub(crate) fn pair_single_queue(&mut self, ctx: &mut ApplyContext<'_>) {
        while self.rooms.len() < ROOMS_MAX
            && let Some(pair) = self.oldest_pair()
            && !self.awaits_pack(ctx.records)
            && let Some(pack) = self.nodes.active_pack.clone()
        {
            self.start_tickets(ctx, Origin::Queue, pack, pair);
        }
    }

    /// Returns the oldest pairable ticket and the next oldest of another player.
    fn oldest_pair(&self) -> Option<Vec<SessionKey>> {
        let mut waiting = self.queue.pairable.values();
        let first = waiting.next()?;
        let second = waiting.find(|other| other.player != first.player)?;
        Some(vec![first.clone(), second.clone()])
    }

    pub(crate) fn index_in_single_queue(
        &mut self,
        session: &SessionKey,
        position: u64,
        is_free: bool,
    ) {
        if is_free {
            self.queue.pairable.insert(position, session.clone());
        } else {
            self.queue.pairable.remove(&position);
        }
    }

    /// Suspends a ticket below feature level 8. This discards its validation, because only a new join can resume it.
    pub(crate) fn suspend_until_next_join(&mut self, drop_at: LogTime, session: &SessionKey) {
        self.remove_join_key(session);
        let entry =
            self.queue.by_rule_set.get(session).map(|entry| (entry.config.clone(), entry.rating));
        if let Some(ticket) = self.take_ticket(session) {
            let drop_at = ticket.suspended.unwrap_or(drop_at);
            self.due.add(drop_at, Due::TicketDrop(session.clone()));
            self.queue.put(session, Ticket { suspended: Some(drop_at), ..ticket });
            if let Some((config, rating)) = entry {
                self.queue.by_rule_set.put(session, config, rating);
            }
        }
    }
}
