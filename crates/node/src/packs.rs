//! Puts the rules that a studio brings into the log: they are durable on a majority before a battle is played by them, and
//! a node that lacks them takes them from there.

use std::time::Duration;

use serverv2_battle::engines::Engines;
use serverv2_battle::studio;
use serverv2_machine::limits::{PACK_BYTES_MAX, PACK_PART_BYTES_MAX, PACKS_STORED_MAX};
use serverv2_machine::{Blob, PackRef, PacksView, StorePack};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::sleep;
use tracing::{info, warn};

/// How often it is looked whether the active pack is in the log, while a new cluster comes up and later.
const LOOK_SOON: Duration = Duration::from_millis(50);
const LOOK_LATER: Duration = Duration::from_millis(500);
const LOOKS_SOON: u32 = 200;

/// Why rules are not in the log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// They are not here.
    #[error("this node has not loaded {0}")]
    Unknown(PackRef),
    /// They have too many bytes, even deflated.
    #[error("the rules have {0} bytes, deflated, and may have {PACK_BYTES_MAX}")]
    TooLarge(usize),
    /// They can't be packed.
    #[error("pack the rules: {0}")]
    Pack(#[from] std::io::Error),
    /// The log did not take them.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

pub(crate) fn is_whole(cluster: &Cluster, pack: &PackRef) -> bool {
    cluster.read(|_, records| PacksView::of(records).is_whole(pack)).value
}

/// Stores a pack part by part, unless it is there. Several nodes may do so at once.
pub(crate) async fn store(
    cluster: &Cluster,
    engines: &Engines,
    pack: &PackRef,
) -> Result<(), StoreError> {
    if is_whole(cluster, pack) {
        return Ok(());
    }
    let bundle = engines.bundle(pack).ok_or_else(|| StoreError::Unknown(pack.clone()))?;
    let packing = tokio::task::spawn_blocking(move || studio::pack::deflate(&bundle));
    let packed = packing.await.map_err(std::io::Error::other)??;
    if packed.len() > PACK_BYTES_MAX {
        return Err(StoreError::TooLarge(packed.len()));
    }
    let parts = packed.chunks(PACK_PART_BYTES_MAX);
    let count = u16::try_from(parts.len()).unwrap_or(u16::MAX);
    for (part, bytes) in (0..).zip(parts) {
        let bytes = Blob(bytes.into());
        let command = StorePack { pack: pack.clone(), part, parts: count, bytes };
        if let Err(error) = cluster.propose(command, None).await {
            // A node of another build may have been quicker, with other bytes for the same rules.
            return if is_whole(cluster, pack) { Ok(()) } else { Err(error.into()) };
        }
    }
    info!(%pack, bytes = packed.len(), "rules are stored in the log");
    Ok(())
}

/// Loads the rules by which battles begin, and those that came last, which will be the next ones: nobody shall wait for it.
async fn load(cluster: &Cluster, engines: &Engines, tried: &mut Vec<PackRef>) {
    let wanted = cluster.read(|machine, records| {
        let stored = PacksView::of(records).list();
        let newest = stored.into_iter().rev().find(|stored| stored.whole).map(|stored| stored.pack);
        let active = machine.active_pack().filter(|pack| pack.is_stored()).cloned();
        [active, newest]
    });
    let wanted = wanted.value.into_iter().flatten();
    for pack in wanted.filter(|pack| !engines.is_loaded(pack)) {
        // What fails here once is tried again when somebody wants to play by it.
        if tried.contains(&pack) {
            continue;
        }
        tried.truncate(PACKS_STORED_MAX - 1);
        tried.insert(0, pack.clone());
        let engines = engines.clone();
        // Why it can't be is in the log.
        let _ = tokio::task::spawn_blocking(move || engines.get(&pack).is_some()).await;
    }
}

/// Stores the active pack if this node has it and the log does not: a new cluster begins with one that nobody has stored.
pub(crate) async fn keep(cluster: Cluster, engines: Engines) {
    let (mut looks, mut tried) = (0, Vec::new());
    loop {
        let active = cluster.read(|machine, _| machine.active_pack().cloned()).value;
        if let Some(pack) = active.filter(PackRef::is_stored)
            && engines.bundle(&pack).is_some()
            && let Err(error) = store(&cluster, &engines, &pack).await
            && looks == LOOKS_SOON
        {
            warn!(%pack, %error, "the active rules can't be stored, so nobody can play");
        }
        load(&cluster, &engines, &mut tried).await;
        looks = (looks + 1).min(LOOKS_SOON + 1);
        sleep(if looks < LOOKS_SOON { LOOK_SOON } else { LOOK_LATER }).await;
    }
}
