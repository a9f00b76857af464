//! Converts the state of a lower feature level when the level is raised.

use crate::clock::LogTime;
use crate::ids::SessionKey;
use crate::levels::{PRESENCE_LEVEL, QUEUES_LEVEL};
use crate::limits::ABSENCE_MIN_MS;
use crate::queues::QueueConfig;
use crate::ratings::RATING_START;
use crate::state::Machine;

impl Machine {
    /// Raises the feature level, unless it is as high already.
    pub(crate) fn raise_level(&mut self, level: u32, now: LogTime) {
        let before = self.level;
        let reaches = |feature| before < feature && level >= feature;
        self.forget_past_restore(level);
        self.level = before.max(level);
        if reaches(QUEUES_LEVEL) {
            self.migrate_to_rule_set_queues();
        }
        if reaches(PRESENCE_LEVEL) {
            self.migrate_to_absences(now);
        }
    }

    /// Migrates all tickets to per-rule-set queues.
    fn migrate_to_rule_set_queues(&mut self) {
        self.queue.pairable.clear();
        let tickets: Vec<SessionKey> = self.queue.iter().map(|(key, _)| key.clone()).collect();
        for session in tickets {
            self.queue.by_rule_set.put(&session, QueueConfig::casual(), RATING_START);
            self.refresh_ticket(&session);
        }
    }

    /// Starts the timeout of the members who disconnected below [`PRESENCE_LEVEL`]. Tickets that were suspended then
    /// may predate the active pack, so they are held.
    fn migrate_to_absences(&mut self, now: LogTime) {
        self.hold_tickets(|ticket, _| ticket.suspended.is_some());
        let members = self.private_rooms.iter().flat_map(|private_room| private_room.members());
        let absent = members.filter(|member| !member.is_connected());
        for key in absent.map(|member| member.session.clone()).collect::<Vec<_>>() {
            self.set_absence(&key, now.plus_ms(ABSENCE_MIN_MS));
        }
    }
}
