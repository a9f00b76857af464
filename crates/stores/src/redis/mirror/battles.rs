//! Writes a room's `battleState`: the observer's view at the end of the last turn, without hidden information. The
//! state exists only where the battle runs, so the coordinator writes it. This is best effort: a failed write is made
//! up for at the next turn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use redis::cmd;
use serverv2_battle::arcadia::view::Status;
use serverv2_battle::engine::Viewer;
use serverv2_battle::engine::view::View;
use serverv2_battle::host::BattleHost;
use serverv2_machine::RoomId;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::scripts::ScriptOutcome;
use super::{Mirror, writer};
use crate::redis::{Operation, keys};

/// Interval between checks for battles that have advanced.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between checks for a new full projection of the mirror, after which all states are rewritten.
const PROJECTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a worker to produce a battle's view.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of battles written concurrently.
const WRITE_CONCURRENCY: usize = 16;

/// Version of a battle's state: its turn, and whether it has ended. The state is written when this changes.
type BattleVersion = (u32, bool);

/// A battle state to be written.
struct MirroredBattleState {
    version: BattleVersion,
    input: u32,
    text: String,
}

/// Writes battle states until the node shuts down.
pub(super) async fn run(mirror: Arc<Mirror>, host: Arc<BattleHost>) {
    let mut written: BTreeMap<RoomId, BattleVersion> = BTreeMap::new();
    let mut pending: BTreeSet<RoomId> = BTreeSet::new();
    let (mut projection, mut last_check): (Option<String>, _) = (None, Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        for (room, has_moved) in mirror.dirty.take_battles() {
            pending.insert(room);
            if has_moved {
                written.remove(&room);
            }
        }
        if !mirror.redis.status().up {
            pending.clear();
            projection = None;
            continue;
        }
        if last_check.elapsed() >= PROJECTION_CHECK_INTERVAL {
            last_check = Instant::now();
            let key = keys::mirror(mirror.redis.prefix());
            let request = cmd("HGET").arg(key).arg("projection").to_owned();
            let result = mirror.redis.call(Operation::Mirror, &request).await.ok().flatten();
            if result != projection {
                projection = result;
                written.clear();
                pending.extend(coordinated_rooms(&mirror));
            }
            written.retain(|room, _| is_coordinator(&mirror, *room));
        }
        pending.retain(|room| is_coordinator(&mirror, *room));
        let request = stream::iter(std::mem::take(&mut pending)).map(|room| {
            let (mirror, host, before) = (&mirror, &host, written.get(&room).copied());
            async move { (room, write(mirror, host, room, before).await) }
        });
        let result: Vec<_> = request.buffer_unordered(WRITE_CONCURRENCY).collect().await;
        for (room, result) in result {
            match result {
                BattleWriteOutcome::Written(version) => drop(written.insert(room, version)),
                BattleWriteOutcome::Skipped => {}
                BattleWriteOutcome::Retry => drop(pending.insert(room)),
            }
        }
    }
}

/// Outcome of writing a battle state.
enum BattleWriteOutcome {
    /// The state was written.
    Written(BattleVersion),
    /// There is nothing to write.
    Skipped,
    /// The room is not in the mirror yet; retry.
    Retry,
}

async fn write(
    mirror: &Mirror,
    host: &BattleHost,
    room: RoomId,
    before: Option<BattleVersion>,
) -> BattleWriteOutcome {
    let Some(MirroredBattleState { version, input, text }) = fetch_state(host, room, before).await
    else {
        return BattleWriteOutcome::Skipped;
    };
    let key = keys::room(mirror.redis.prefix(), &room);
    match writer::write_battle(&mirror.redis, &mirror.id, key, input, text).await {
        Ok(ScriptOutcome::Written | ScriptOutcome::Removed | ScriptOutcome::Stale) => {
            BattleWriteOutcome::Written(version)
        }
        Ok(ScriptOutcome::OutOfSync) => BattleWriteOutcome::Retry,
        Ok(ScriptOutcome::Deposed | ScriptOutcome::Foreign | ScriptOutcome::Unfenced) => {
            BattleWriteOutcome::Skipped
        }
        Err(error) => {
            debug!(room.id = %room, %error, "failed to write a battle's state");
            BattleWriteOutcome::Skipped
        }
    }
}

/// Fetches a battle's state from its worker. Returns `None` if the battle has not started or is still at version
/// `before`.
async fn fetch_state(
    host: &BattleHost,
    room: RoomId,
    before: Option<BattleVersion>,
) -> Option<MirroredBattleState> {
    let (sender, receiver) = oneshot::channel();
    host.with_replica(room, move |replica| {
        let state = replica.and_then(|replica| {
            let view = replica.battle().view(Viewer::Unrestricted);
            let (turn, has_started) = match &view {
                View::Pets(view) => (view.current_turn, view.status != Status::Unstarted),
                View::Own(view) => (replica.last_input(), view.sequence_id.is_some()),
            };
            let version = (turn, replica.end().is_some());
            if !has_started || before == Some(version) {
                return None;
            }
            let text = serde_json::to_string(&view).ok()?;
            Some(MirroredBattleState { version, input: replica.last_input(), text })
        });
        // The receiver may have been dropped.
        let _ = sender.send(state);
    });
    timeout(VIEW_TIMEOUT, receiver).await.ok()?.ok()?
}

fn is_coordinator(mirror: &Mirror, room: RoomId) -> bool {
    let me = mirror.cluster.node();
    mirror
        .cluster
        .read(|machine, _| machine.room(room).is_some_and(|room| room.coordinator == me))
        .value
}

fn coordinated_rooms(mirror: &Mirror) -> BTreeSet<RoomId> {
    let me = mirror.cluster.node();
    let coordinated_rooms = mirror.cluster.read(|machine, _| {
        machine.rooms().filter(|room| room.coordinator == me).map(|room| room.id).collect()
    });
    coordinated_rooms.value
}
