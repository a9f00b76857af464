//! Stores scripted rules in the Raft log, so that they are durable on a majority before any battle uses them. A node
//! that lacks them loads them from there.

pub(crate) mod engines;
pub(crate) mod first;
pub(crate) mod games;
pub(crate) mod receive;
pub(crate) mod upload;

use std::time::Duration;

use serverv2_battle::engines::Engines;
use serverv2_battle::manifest::PackError;
use serverv2_machine::{Game, PackRef, PacksView};
use serverv2_raft::{Cluster, next_poll};
use tracing::warn;

use self::receive::StorePackError;
use self::upload::Upload;
use crate::app::App;

/// Intervals between checks that the active packs are in the Raft log: short while a new cluster starts, longer
/// afterwards.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(50);
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(500);
const FAST_POLLS: u32 = 200;
/// Number of games for which the intervals grow by their own length, so that more games cost an idle node no more.
const GAMES_PER_INTERVAL: usize = 16;
/// Time for which unused rules stay loaded: an old version, such as for its reports, and the active version of a game.
const UNLOAD_AFTER: Duration = Duration::from_secs(10);
const UNLOAD_ACTIVE_AFTER: Duration = Duration::from_secs(120);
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
pub(crate) async fn store(app: &App, pack: &PackRef) -> Result<(), StorePackError> {
    store_from(&app.cluster, &app.engines, pack).await
}

async fn store_from(
    cluster: &Cluster,
    engines: &Engines,
    pack: &PackRef,
) -> Result<(), StorePackError> {
    if is_fully_stored(cluster, pack) {
        return Ok(());
    }
    let local = engines.local(pack).ok_or_else(|| StorePackError::NotLoaded(pack.clone()))?;
    check(engines, pack, Engines::check_first).await.map_err(StorePackError::Refused)?;
    Upload::new(pack.clone(), local).run(cluster, drop).await
}

/// Checks a pack, unless the cluster has it already. See [`Engines::check_new`].
pub(crate) async fn check_if_new(
    cluster: &Cluster,
    engines: &Engines,
    pack: &PackRef,
) -> Result<Vec<String>, String> {
    if is_fully_stored(cluster, pack) {
        return Ok(Vec::new());
    }
    check(engines, pack, Engines::check_new).await
}

async fn check<T: Send + 'static>(
    engines: &Engines,
    pack: &PackRef,
    check: fn(&Engines, &PackRef) -> Result<T, PackError>,
) -> Result<T, String> {
    let (engines, pack) = (engines.clone(), pack.clone());
    let checked = tokio::task::spawn_blocking(move || check(&engines, &pack)).await;
    checked.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

/// Preloads the default game's rules and the most recently stored ones, which will be activated next, so that no battle waits
/// for them. Others are loaded on demand, and unloaded once they are unused, unless correspondence battles will return to them.
async fn load(cluster: &Cluster, engines: &Engines, games: &[Game], tried: &mut Vec<PackRef>) {
    let stored = cluster.read(|_, records| PacksView::new(records).list()).value;
    let default = games.iter().find(|game| game.is_default && game.pack.is_scripted());
    let active = default.map(|game| game.pack.clone());
    let recent = games.iter().map(|game| &game.pack);
    let recent = recent.filter(|pack| engines.was_used_within(pack, UNLOAD_ACTIVE_AFTER)).cloned();
    let newest = stored.iter().rev().find(|stored| stored.complete).map(|it| it.pack.clone());
    let wanted = [active, newest].into_iter().flatten();
    let played = stored.into_iter().rev().filter(|stored| stored.has_correspondence);
    let played = played.take(PLAYED_KEPT_MAX).map(|stored| stored.pack);
    let (kept, unloading): (Vec<_>, _) =
        (wanted.clone().chain(played).chain(recent).collect(), engines.clone());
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

/// Stores the active packs that this node has and the Raft log does not, as happens when a new cluster starts. Offers the games
/// as soon as the feature level allows it, unless that is done.
pub(crate) async fn run(cluster: Cluster, engines: Engines, mut has_offered: bool) {
    let (mut polls, mut tried) = (0, Vec::new());
    loop {
        has_offered = has_offered || games::offer_first(&cluster, &engines).await;
        let mut games = games::offered(&cluster);
        games.sort_by_key(|game| !game.is_default);
        for Game { id, pack, .. } in &games {
            if engines.local(pack).is_some()
                // The nodes of a new cluster all have the pack, so the leader gets a head start.
                && (polls >= FAST_POLLS / 4 || cluster.status().leader == Some(cluster.node()))
                && let Err(error) = store_from(&cluster, &engines, pack).await
                && polls == FAST_POLLS
            {
                warn!(game = %id, %pack, %error, "failed to store the active rules; no battles can start");
            }
        }
        load(&cluster, &engines, &games, &mut tried).await;
        polls = (polls + 1).min(FAST_POLLS + 1);
        let interval = if polls < FAST_POLLS { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL };
        next_poll(interval * u32::try_from(1 + games.len() / GAMES_PER_INTERVAL).unwrap_or(1))
            .await;
    }
}
