//! What a player gets when a battle is over: its last messages, in a form that one node can render for another, and the
//! end that the cluster has recorded.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serverv2_machine::{
    BattleSetup, Machine, Outcome, RULES_FAILED, Records, ReportId, ReportsView, ResultRecord,
    RoomId, Seat,
};

use super::{BattleSubscriber, MissedMessage, Replica, Resumed};
use crate::engine::Viewer;
use crate::engine::owned::NodeTrouble;

/// The details of `roomClosed`.
#[derive(Clone, Debug, Default)]
pub struct Closing {
    /// Why the socket gets no `BATTLE_END`.
    pub reason: Option<&'static str>,
    /// The result, if the battle has ended.
    pub result: Option<Arc<ResultRecord>>,
}

impl Closing {
    /// Reads the end of a battle. Its rules may have failed on another node only, for example at their time limit.
    pub fn read(machine: &Machine, records: &dyn Records, room: RoomId) -> Self {
        let result = machine.result_of(records, room).map(Arc::new);
        let has_failed = match result.as_deref() {
            Some(it) if it.outcome.is_some() => false,
            Some(it) if &*it.reason == RULES_FAILED => true,
            _ => ReportsView::new(records).failure(ReportId::for_room(room)).is_some(),
        };
        Self { reason: has_failed.then_some(RULES_FAILED), result }
    }

    /// Adds a failure of the rules that only this replica knows of. A node that lacks a process has seen none.
    #[must_use]
    pub fn or_failure_of(self, replica: Option<&Replica>) -> Self {
        let replica = replica.filter(|it| !matches!(it.trouble(), Some(NodeTrouble::NoProcess(_))));
        let has_failed = replica.is_some_and(|it| it.error().is_some() && !it.is_over());
        Self { reason: has_failed.then_some(RULES_FAILED).or(self.reason), ..self }
    }
}

/// The messages that a player has missed, and `BATTLE_END` with the final position unless the battle was aborted.
#[derive(Serialize, Deserialize)]
pub(crate) struct Ending {
    missed: Option<(Vec<MissedMessage>, Option<Resumed>)>,
    end: Option<Box<RawValue>>,
}

impl Ending {
    /// Returns whether a `BATTLE_END` was sent.
    pub(crate) fn send(&self, room: RoomId, client: &dyn BattleSubscriber) -> bool {
        self.missed.iter().for_each(|(messages, resumed)| client.missed(room, messages, *resumed));
        self.end.as_ref().inspect(|end| client.encoded_event(end)).is_some()
    }
}

/// A player's socket that lacks the end of its battle.
pub(crate) struct Recipient {
    pub(crate) seat: Seat,
    pub(crate) client: Arc<dyn BattleSubscriber>,
    /// The sequence id from which the client wants its missed messages, if it resumes battles.
    pub(crate) cursor: Option<u64>,
    /// The sequence id of the first message that the client lacks, if that is known.
    next: Option<u64>,
}

impl Recipient {
    /// Describes a socket that has had no message of the battle from this node.
    pub(crate) fn entering(room: RoomId, seat: Seat, client: Arc<dyn BattleSubscriber>) -> Self {
        let cursor = client.take_cursor(room);
        Self { seat, client, cursor, next: cursor }
    }

    /// Sends a `BATTLE_END` with only the result. Its true sequence id is unknown. Clients drop a message unless its id is
    /// above all that they have, and a gap tells them that they have lost some.
    pub(crate) fn send_result(&self, setup: &BattleSetup, outcome: Outcome, reason: Option<&str>) {
        let sequence_id = self.next.map_or(i32::MAX as u64, |next| next.saturating_add(1));
        self.client.result(&setup.player_ids(), outcome, reason, sequence_id);
    }
}

impl Replica {
    /// Renders a player's ending, if the replica has taken all `inputs` of the battle and has the player's view.
    pub(crate) fn ending(&self, inputs: u32, seat: Seat, cursor: Option<u64>) -> Option<Ending> {
        let viewer = Viewer::Player(seat);
        let has_view = self.has_view(viewer) || self.has_rules();
        (self.last_input() == inputs && has_view && self.is_sound() && !self.broken)
            .then(|| Ending {
                missed: self.missed_from(viewer, cursor),
                end: self.with_full_end(seat, |end| to_raw_value(end).ok()).flatten(),
            })
            .filter(|_| self.trouble().is_none())
    }

    /// Detaches and returns the sockets, if this replica has not reached the end.
    pub(crate) fn take_recipients(&mut self) -> Vec<Recipient> {
        if self.fanout.battle_end.is_some() {
            return Vec::new();
        }
        let recipient = |(seat, client, next): (Seat, Arc<dyn BattleSubscriber>, u64)| {
            let cursor = client.take_cursor(self.room).map(|_| next);
            Recipient { seat, client, cursor, next: Some(next) }
        };
        self.fanout.take_behind(u64::MAX).into_iter().map(recipient).collect()
    }
}
