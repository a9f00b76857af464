//! Stores scripted rules in the Raft log, so that they are durable on a majority before any battle uses them. A node
//! that lacks them loads them from there.

use std::time::Duration;

use serverv2_battle::engines::Engines;
use serverv2_battle::scripted;
use serverv2_machine::limits::{PACK_PART_BYTES_MAX, PACKS_STORED_MAX};
use serverv2_machine::{Blob, PackRef, PacksView, StorePack};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::sleep;
use tracing::{info, warn};

/// Intervals between checks that the active pack is in the Raft log: short while a new cluster starts, longer
/// afterwards.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(50);
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(500);
const FAST_POLLS: u32 = 200;

/// Error in storing rules in the Raft log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StorePackError {
    /// This node has not loaded the rules.
    #[error("this node has not loaded {0}")]
    NotLoaded(PackRef),
    /// The rules are too large, even when deflated.
    #[error("the rules are {0} bytes after compression, but the limit is {1}")]
    TooLarge(usize, usize),
    /// The rules cannot be compressed.
    #[error("cannot compress the rules: {0}")]
    Pack(#[from] std::io::Error),
    /// The proposal failed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

pub(crate) fn is_fully_stored(cluster: &Cluster, pack: &PackRef) -> bool {
    cluster.read(|_, records| PacksView::new(records).is_complete(pack)).value
}

/// Stores a pack in parts, unless it is already stored. Several nodes may do so concurrently.
pub(crate) async fn store(
    cluster: &Cluster,
    engines: &Engines,
    pack: &PackRef,
) -> Result<(), StorePackError> {
    if is_fully_stored(cluster, pack) {
        return Ok(());
    }
    let bundle = engines.bundle(pack).ok_or_else(|| StorePackError::NotLoaded(pack.clone()))?;
    let packing = tokio::task::spawn_blocking(move || scripted::pack::deflate(&bundle));
    let packed = packing.await.map_err(std::io::Error::other)??;
    let bytes_max = cluster.read(|machine, _| machine.pack_bytes_max()).value;
    if packed.len() > bytes_max {
        return Err(StorePackError::TooLarge(packed.len(), bytes_max));
    }
    let parts = packed.chunks(PACK_PART_BYTES_MAX);
    let count = u16::try_from(parts.len()).unwrap_or(u16::MAX);
    for (part, bytes) in (0..).zip(parts) {
        let bytes = Blob(bytes.into());
        let command = StorePack { pack: pack.clone(), part, parts: count, bytes };
        if let Err(error) = cluster.propose(command, None).await {
            // A node with another build may have stored the same rules first, with different bytes.
            return if is_fully_stored(cluster, pack) { Ok(()) } else { Err(error.into()) };
        }
    }
    info!(%pack, bytes = packed.len(), "stored the rules in the Raft log");
    Ok(())
}

/// Preloads the active rules and the most recently stored ones, which will be activated next, so that no battle waits
/// for them.
async fn load(cluster: &Cluster, engines: &Engines, tried: &mut Vec<PackRef>) {
    let wanted = cluster.read(|machine, records| {
        let stored = PacksView::new(records).list();
        let newest =
            stored.into_iter().rev().find(|stored| stored.complete).map(|stored| stored.pack);
        let active = machine.active_pack().filter(|pack| pack.is_scripted()).cloned();
        [active, newest]
    });
    let wanted = wanted.value.into_iter().flatten();
    for pack in wanted.filter(|pack| !engines.is_loaded(pack)) {
        // A pack that failed to load here is retried when a battle needs it.
        if tried.contains(&pack) {
            continue;
        }
        tried.truncate(PACKS_STORED_MAX - 1);
        tried.insert(0, pack.clone());
        let engines = engines.clone();
        // A failure is logged by `Engines`.
        let _ = tokio::task::spawn_blocking(move || engines.get(&pack).is_some()).await;
    }
}

/// Stores the active pack if this node has it and the Raft log does not, as happens when a new cluster starts.
pub(crate) async fn run(cluster: Cluster, engines: Engines) {
    let (mut polls, mut tried) = (0, Vec::new());
    loop {
        let active = cluster.read(|machine, _| machine.active_pack().cloned()).value;
        if let Some(pack) = active.filter(PackRef::is_scripted)
            && engines.bundle(&pack).is_some()
            && let Err(error) = store(&cluster, &engines, &pack).await
            && polls == FAST_POLLS
        {
            warn!(%pack, %error, "failed to store the active rules; no battles can start");
        }
        load(&cluster, &engines, &mut tried).await;
        polls = (polls + 1).min(FAST_POLLS + 1);
        sleep(if polls < FAST_POLLS { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL }).await;
    }
}
