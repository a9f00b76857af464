//! Repeats `roomClosed` for frozen clients. A web client that has not recovered since its player reconnected does not
//! process `BATTLE_END`, but returns to the lobby on a `roomClosed` that arrives well after the end.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{Machine, RoomId, Seat, SessionKey};
use serverv2_raft::Cluster;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::BattleSubscriber;

/// Number of checks of the player's state before repeating the event. Clients treat anything within 15 s as part of the
/// battle's end.
const CHECKS: u32 = 16;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Sends `roomClosed` to this client again after a delay, unless the player has moved on by then: the event would close
/// any new battle that they are in.
pub(super) fn close_again(
    cluster: &Cluster,
    runtime: &Handle,
    (room, seat): (RoomId, Seat),
    client: &Arc<dyn BattleSubscriber>,
) {
    let seat_session = |machine: &Machine| Some(machine.room(room)?.seat(seat).session.clone());
    let Some(session) = cluster.read(|machine, _| seat_session(machine)).value else { return };
    let (cluster, client) = (cluster.clone(), Arc::downgrade(client));
    runtime.spawn(async move {
        for _ in 0..CHECKS {
            sleep(CHECK_INTERVAL).await;
            if client.strong_count() == 0
                || cluster.read(|machine, _| is_queued_or_playing(machine, &session)).value
            {
                return;
            }
        }
        if let Some(client) = client.upgrade() {
            client.room_closed(room);
        }
    });
}

/// Whether a session is queued or in a battle.
fn is_queued_or_playing(machine: &Machine, session: &SessionKey) -> bool {
    machine.ticket(session).is_some() || machine.live_seat_of(session).is_some()
}
