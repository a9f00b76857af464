//! A deadline in log time only asks the players' witnesses (`witness.rs`). Nobody times out until those have confirmed it.

use std::time::Duration;

use serverv2_machine::limits::OUTAGE_MAX_MS;
use serverv2_machine::{Added, Command, Reading, RoomId, TickBattle};
use serverv2_raft::log_limited;

use super::room::abort;
use super::worker::{Worker, propose};

impl Worker {
    /// Asks about the deadline that has passed. If it is confirmed, aborts a battle whose players are not ready, and
    /// otherwise has the tick or the owner's step run.
    pub(super) fn handle_deadline(&self, id: RoomId) {
        let Some(room) = self.rooms.get(&id) else { return };
        let (replica, after) = (&room.replica, room.replica.last_input());
        let is_live = !replica.setup().clocks.is_correspondence();
        if is_live && room.overdue_for() >= Duration::from_millis(OUTAGE_MAX_MS) {
            log_limited!(warn, ""; room.id = %id, "aborting a battle whose deadline no node confirms; check the nodes of its players");
            return self.propose(abort(id, after));
        }
        let charges = if replica.owes_step() { Vec::new() } else { replica.charges() };
        let seats = replica.setup().players.seats().zip(charges);
        let due = seats.filter(|(_, charge)| charge.due_ms.is_some());
        let mut nodes: Vec<_> = self
            .cluster
            .read(|it, _| due.filter_map(|(seat, _)| it.witness(id, seat)).collect())
            .value;
        nodes.sort();
        nodes.dedup();
        let command: Option<Command> = match replica.ready_deadline() {
            Some(_) => Some(abort(id, after)),
            None if room.is_scripted() => None,
            None => {
                let reading = Added(Some(Reading::Exhausted));
                Some(TickBattle { room: id, after, reading }.into())
            }
        };
        let (exchange, mailbox) = (self.exchange.clone(), self.mailbox.clone());
        self.runtime.spawn(async move {
            let is_confirmed = exchange.confirms_deadline(&nodes, id, after).await;
            let cluster = exchange.cluster.clone();
            let last = cluster.read(|machine, _| Some(machine.room(id)?.last_number())).value;
            match command {
                _ if last != Some(after) => {}
                Some(command) if is_confirmed => propose(cluster, command).await,
                None if is_confirmed => _ = mailbox.write(id, |work| work.due_after = Some(after)),
                _ => {}
            }
        });
    }
}
