//! Stores scripted rules in the Raft log, so that they are durable on a majority before any battle uses them. A node
//! that lacks them loads them from there.

pub(crate) mod engines;
mod upload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serverv2_battle::engines::Engines;
use serverv2_machine::{PackRef, PacksView, StoredPack};
use serverv2_raft::{Cluster, next_poll};
use tracing::warn;

pub use self::upload::UploadProgress;
use self::upload::{Report, StorePackError, Upload};
use crate::app::App;

/// Intervals between checks that the active pack is in the Raft log: short while a new cluster starts, longer
/// afterwards.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(50);
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(500);
const FAST_POLLS: u32 = 200;
/// Time for which the old version of the rules that was used last stays loaded, such as for its reports.
const UNLOAD_AFTER: Duration = Duration::from_secs(10);
/// Number of versions with correspondence battles that stay loaded while those are idle.
const PLAYED_KEPT_MAX: usize = 4;

pub(crate) fn is_fully_stored(cluster: &Cluster, pack: &PackRef) -> bool {
    cluster.read(|_, records| PacksView::new(records).is_complete(pack)).value
}

/// Returns one part of a pack that is fully stored.
pub(crate) fn stored_part(cluster: &Cluster, pack: &PackRef, part: u16) -> Option<Vec<u8>> {
    let read = |packs: PacksView<'_>| packs.is_complete(pack).then(|| packs.part(pack, part))?;
    cluster.read(|_, records| read(PacksView::new(records))).value
}

/// Uploads what the cluster lacks of one of this node's packs. Several nodes may do so concurrently.
pub(crate) async fn store(
    app: &App,
    pack: &PackRef,
    report: Report<'_>,
) -> Result<(), StorePackError> {
    store_from(&app.cluster, &app.engines, &app.settings.data_dir, pack, report).await
}

async fn store_from(
    cluster: &Cluster,
    engines: &Engines,
    data_dir: &Path,
    pack: &PackRef,
    report: Report<'_>,
) -> Result<(), StorePackError> {
    if is_fully_stored(cluster, pack) {
        return Ok(());
    }
    let local = engines.local(pack).ok_or_else(|| StorePackError::NotLoaded(pack.clone()))?;
    check_if_new(cluster, engines, pack, false).await.map_err(StorePackError::Refused)?;
    Upload { cluster, pack, local, data_dir, report }.run().await
}

/// Checks a pack, unless the cluster has it already. See [`Engines::check_new`].
pub(crate) async fn check_if_new(
    cluster: &Cluster,
    engines: &Engines,
    pack: &PackRef,
    plays: bool,
) -> Result<(), String> {
    if is_fully_stored(cluster, pack) {
        return Ok(());
    }
    let (engines, pack) = (engines.clone(), pack.clone());
    let checked = tokio::task::spawn_blocking(move || engines.check_new(&pack, plays)).await;
    checked.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

/// Preloads the active rules and the most recently stored ones, which will be activated next, so that no battle waits
/// for them. Unloads the others once they are unused, unless correspondence battles will return to them.
async fn load(cluster: &Cluster, engines: &Engines, tried: &mut Vec<PackRef>) {
    let read = cluster.read(|machine, records| {
        let active = machine.active_pack().filter(|pack| pack.is_scripted()).cloned();
        (active, PacksView::new(records).list())
    });
    let (active, stored): (_, Vec<StoredPack>) = read.value;
    let newest = stored.iter().rev().find(|stored| stored.complete).map(|it| it.pack.clone());
    let wanted = [active, newest].into_iter().flatten();
    let played = stored.into_iter().rev().filter(|stored| stored.has_correspondence);
    let played = played.take(PLAYED_KEPT_MAX).map(|stored| stored.pack);
    let (kept, unloading): (Vec<_>, _) = (wanted.clone().chain(played).collect(), engines.clone());
    let _ = tokio::task::spawn_blocking(move || unloading.unload(&kept, UNLOAD_AFTER)).await;
    tried.retain(|pack| wanted.clone().any(|it| it == *pack));
    for pack in wanted.filter(|pack| !engines.is_loaded(pack)) {
        // A pack that failed to load here is retried when a battle needs it.
        if tried.contains(&pack) {
            continue;
        }
        tried.push(pack.clone());
        let engines = engines.clone();
        // A failure is logged by `Engines`.
        let _ = tokio::task::spawn_blocking(move || engines.get(&pack).is_some()).await;
    }
}

/// Stores the active pack if this node has it and the Raft log does not, as happens when a new cluster starts.
pub(crate) async fn run(cluster: Cluster, engines: Engines, data_dir: PathBuf) {
    let (mut polls, mut tried) = (0, Vec::new());
    loop {
        let active = cluster.read(|machine, _| machine.active_pack().cloned()).value;
        if let Some(pack) = active.filter(PackRef::is_scripted)
            && engines.local(&pack).is_some()
            // The nodes of a new cluster all have the pack, so the leader gets a head start.
            && (polls >= FAST_POLLS / 4 || cluster.status().leader == Some(cluster.node()))
            && let Err(error) = store_from(&cluster, &engines, &data_dir, &pack, &|_| {}).await
            && polls == FAST_POLLS
        {
            warn!(%pack, %error, "failed to store the active rules; no battles can start");
        }
        load(&cluster, &engines, &mut tried).await;
        polls = (polls + 1).min(FAST_POLLS + 1);
        next_poll(if polls < FAST_POLLS { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL }).await;
    }
}
