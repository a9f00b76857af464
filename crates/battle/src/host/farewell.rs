//! The end of a battle, once more: a page that has not recovered since its player came back plays no `BATTLE_END`. It
//! shows the lobby at a `roomClosed` that comes long behind the end.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{Machine, RoomId, Seat, SessionKey};
use serverv2_raft::Cluster;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::Audience;

/// How long behind the end, in looks at what the player does: pages take what comes within 15 s for a part of the end.
const LOOKS: u32 = 16;
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// Tells this page again that the room is closed, unless its player does something else before: whatever battle he is in
/// would be closed by it.
pub(super) fn close_again(
    cluster: &Cluster,
    runtime: &Handle,
    (room, seat): (RoomId, Seat),
    page: &Arc<dyn Audience>,
) {
    let sits = |machine: &Machine| Some(machine.room(room)?.seat(seat).session.clone());
    let Some(session) = cluster.read(|machine, _| sits(machine)).value else { return };
    let (cluster, page) = (cluster.clone(), Arc::downgrade(page));
    runtime.spawn(async move {
        for _ in 0..LOOKS {
            sleep(BETWEEN_LOOKS).await;
            if page.strong_count() == 0
                || cluster.read(|machine, _| goes_on(machine, &session)).value
            {
                return;
            }
        }
        if let Some(page) = page.upgrade() {
            page.room_closed(room);
        }
    });
}

/// Whether a session has queued again, or plays.
fn goes_on(machine: &Machine, session: &SessionKey) -> bool {
    machine.ticket(session).is_some() || machine.live_seat_of(session).is_some()
}
