//! Ends a battle for frozen clients (`replica/frozen.rs`). Such a page does not process `BATTLE_END`. It shows a final
//! state, and returns to the lobby on a `roomClosed` that arrives well after the end.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{Machine, RoomId, Seat, SessionKey};
use serverv2_raft::Cluster;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::BattleSubscriber;
use crate::engine::view::View;

/// The checks, one per [`CHECK_INTERVAL`], at which `roomClosed` is repeated. The page ignores it for 15 s after it has
/// handled `BATTLE_END`, which a slow network or device delays.
const REPEAT_AT_CHECKS: [u32; 3] = [16, 20, 30];
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Sends this client the final state, if given, after its delay. Later, sends `roomClosed` again. Stops once the player
/// is queued or in another battle, because both events would affect the new battle.
pub(super) fn schedule_room_closed(
    cluster: &Cluster,
    runtime: &Handle,
    (room, seat): (RoomId, Seat),
    client: &Arc<dyn BattleSubscriber>,
    final_state: Option<(Duration, View)>,
) {
    let seat_session = |machine: &Machine| Some(machine.room(room)?.seat(seat).session.clone());
    let Some(session) = cluster.read(|machine, _| seat_session(machine)).value else { return };
    let (cluster, client) = (cluster.clone(), Arc::downgrade(client));
    let idle_client = move || {
        client
            .upgrade()
            .filter(|_| !cluster.read(|machine, _| is_queued_or_in_battle(machine, &session)).value)
    };
    runtime.spawn(async move {
        if let Some((delay, view)) = final_state {
            sleep(delay).await;
            let Some(client) = idle_client() else { return };
            client.state(room, &view);
        }
        for check in 1..=REPEAT_AT_CHECKS[2] {
            sleep(CHECK_INTERVAL).await;
            let Some(client) = idle_client() else { return };
            if REPEAT_AT_CHECKS.contains(&check) {
                client.room_closed(room);
            }
        }
    });
}

/// Whether a session is queued, or plays or watches a battle.
pub fn is_queued_or_in_battle(machine: &Machine, session: &SessionKey) -> bool {
    machine.ticket(session).is_some()
        || machine.live_seat_of(session).is_some()
        || machine.spectated_by(session).is_some()
        || machine.private_room_of(session).is_some_and(|private_room| !private_room.is_waiting())
}
