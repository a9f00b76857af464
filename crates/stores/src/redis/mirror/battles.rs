//! Writes a room's `battleState`: the observer's view at the end of the last turn, without hidden information. The
//! state exists only where the battle runs, so the coordinator writes it. This is best effort: a failed write is made
//! up for at the next turn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use redis::cmd;
use serverv2_battle::engine::Viewer;
use serverv2_battle::host::BattleHost;
use serverv2_battle::view::{Status, View};
use serverv2_machine::RoomId;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::scripts::Verdict;
use super::{Mirror, writer};
use crate::redis::{Operation, keys};

/// Interval between checks for battles that have advanced.
const PERIOD: Duration = Duration::from_millis(100);
/// Interval between checks for a new full projection of the mirror, after which all states are rewritten.
const LOOK: Duration = Duration::from_secs(1);
/// Timeout for a worker to produce a battle's view.
const PATIENCE: Duration = Duration::from_secs(1);
/// Number of battles written concurrently.
const AT_ONCE: usize = 16;

/// Version of a battle's state: its turn, and whether it has ended. The state is written when this changes.
type Moment = (u32, bool);

/// A battle state to be written.
struct State {
    moment: Moment,
    input: u32,
    text: String,
}

/// Writes battle states until the node shuts down.
pub(super) async fn keep(mirror: Arc<Mirror>, host: Arc<BattleHost>) {
    let mut written: BTreeMap<RoomId, Moment> = BTreeMap::new();
    let mut waiting: BTreeSet<RoomId> = BTreeSet::new();
    let (mut projection, mut looked): (Option<String>, _) = (None, Instant::now());
    loop {
        sleep(PERIOD).await;
        waiting.extend(mirror.marks.take_battles());
        if !mirror.redis.presence().up {
            waiting.clear();
            projection = None;
            continue;
        }
        if looked.elapsed() >= LOOK {
            looked = Instant::now();
            let key = keys::mirror(mirror.redis.prefix());
            let asked = cmd("HGET").arg(key).arg("projection").to_owned();
            let told = mirror.redis.call(Operation::Mirror, &asked).await.ok().flatten();
            if told != projection {
                projection = told;
                written.clear();
                waiting.extend(homes(&mirror));
            }
            written.retain(|room, _| is_home(&mirror, *room));
        }
        waiting.retain(|room| is_home(&mirror, *room));
        let asked = stream::iter(std::mem::take(&mut waiting)).map(|room| {
            let (mirror, host, before) = (&mirror, &host, written.get(&room).copied());
            async move { (room, write(mirror, host, room, before).await) }
        });
        let told: Vec<_> = asked.buffer_unordered(AT_ONCE).collect().await;
        for (room, told) in told {
            match told {
                Told::Written(moment) => drop(written.insert(room, moment)),
                Told::Nothing => {}
                Told::Again => drop(waiting.insert(room)),
            }
        }
    }
}

/// Outcome of writing a battle state.
enum Told {
    /// The state was written.
    Written(Moment),
    /// There is nothing to write.
    Nothing,
    /// The room is not in the mirror yet; retry.
    Again,
}

async fn write(mirror: &Mirror, host: &BattleHost, room: RoomId, before: Option<Moment>) -> Told {
    let Some(State { moment, input, text }) = look(host, room, before).await else {
        return Told::Nothing;
    };
    let key = keys::room(mirror.redis.prefix(), &room);
    match writer::write_battle(&mirror.redis, &mirror.id, key, input, text).await {
        Ok(Verdict::Written | Verdict::Removed | Verdict::Older) => Told::Written(moment),
        Ok(Verdict::Lost) => Told::Again,
        Ok(Verdict::Deposed | Verdict::Foreign) => Told::Nothing,
        Err(error) => {
            debug!(room.id = %room, %error, "failed to write a battle's state");
            Told::Nothing
        }
    }
}

/// Fetches a battle's state from its worker. Returns `None` if the battle has not started or is still at version
/// `before`.
async fn look(host: &BattleHost, room: RoomId, before: Option<Moment>) -> Option<State> {
    let (sender, looked) = oneshot::channel();
    host.visit(room, move |replica| {
        let state = replica.and_then(|replica| {
            let view = replica.battle().look(Viewer::Observer);
            let (turn, has_begun) = match &view {
                View::Pets(view) => (view.current_turn, view.status != Status::Unstarted),
                View::Own(view) => (replica.last_input(), view.sequence_id.is_some()),
            };
            let moment = (turn, replica.end().is_some());
            if !has_begun || before == Some(moment) {
                return None;
            }
            let text = serde_json::to_string(&view).ok()?;
            Some(State { moment, input: replica.last_input(), text })
        });
        // The receiver may have been dropped.
        let _ = sender.send(state);
    });
    timeout(PATIENCE, looked).await.ok()?.ok()?
}

fn is_home(mirror: &Mirror, room: RoomId) -> bool {
    let me = mirror.cluster.node();
    mirror.cluster.read(|machine, _| machine.room(room).is_some_and(|room| room.home == me)).value
}

fn homes(mirror: &Mirror) -> BTreeSet<RoomId> {
    let me = mirror.cluster.node();
    let homes = mirror.cluster.read(|machine, _| {
        machine.rooms().filter(|room| room.home == me).map(|room| room.id).collect()
    });
    homes.value
}
