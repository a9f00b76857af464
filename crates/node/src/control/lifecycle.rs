//! Control socket routes for backups, upgrades and pack activation.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use serde::{Deserialize, Serialize};
use serverv2_gateway::health::backups;
use serverv2_machine::{PackRef, PacksView, Rejection};
use serverv2_raft::{BackupError, ProposeError, UpgradeError};

use crate::operator::Refusal;
use crate::packs;
use crate::rest::App;

/// Streams a backup file. The client detects a truncated body when it verifies the file.
pub(super) async fn backup(State(app): State<Arc<App>>) -> Result<Response, Refusal> {
    let backup = app.cluster.backup().await.map_err(|error| {
        let text = error.to_string();
        match error {
            BackupError::Busy | BackupError::Stopped => Refusal::for_now("BACKUP_BUSY", text),
            BackupError::Storage(_) => Refusal::new("BACKUP_FAILED", text),
        }
    })?;
    let folder = app.settings.data_dir.clone();
    let bytes =
        stream::unfold((backup, folder), async |(mut backup, folder)| match backup.next().await {
            Some(next) => Some((next.map(Bytes::from), (backup, folder))),
            None => {
                backups::made(&folder);
                None
            }
        });
    let body = Body::from_stream(bytes);
    Ok(([(CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

/// The feature levels as seen by one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LevelsState {
    /// The active feature level.
    pub in_force: u32,
    pub(crate) known_here: u32,
    /// The level that all members support, if it is higher than the active one.
    pub(crate) due: Option<u32>,
}

pub(super) async fn levels(State(app): State<Arc<App>>) -> Json<LevelsState> {
    Json(look(&app))
}

fn look(app: &App) -> LevelsState {
    let levels = app.cluster.levels();
    let due = levels.due();
    LevelsState { in_force: levels.in_force, known_here: levels.known_here, due }
}

pub(super) async fn upgrade(State(app): State<Arc<App>>) -> Result<Json<LevelsState>, Refusal> {
    app.cluster.upgrade().await.map_err(|error| refused(&error))?;
    Ok(Json(look(&app)))
}

/// Request to activate a pack, identified by its id or a prefix of its digest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WantedPack {
    /// The pack's id, or a prefix of its digest.
    pub pack: String,
}

/// The pack that new battles use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivePack {
    /// The pack's reference, formatted for display.
    pub pack: String,
}

pub(super) async fn activate(
    State(app): State<Arc<App>>,
    Json(wanted): Json<WantedPack>,
) -> Result<Json<ActivePack>, Refusal> {
    let pack = match own_rules(&app, &wanted.pack).await? {
        Some(rules) => {
            let stored = packs::store(&app.cluster, &app.engines, &rules).await;
            stored.map_err(|error| Refusal::new("PACK_NOT_STORED", error.to_string()))?;
            rules
        }
        None => {
            let found = app.engines.find(&wanted.pack);
            found.map_err(|text| Refusal::new("PACK_UNKNOWN", text))?.clone()
        }
    };
    app.cluster.activate_pack(pack.clone()).await.map_err(|error| refused(&error))?;
    Ok(Json(ActivePack { pack: pack.to_string() }))
}

/// Finds scripted rules by id or digest prefix: first by rescanning the packs directory, then among the packs stored in
/// the Raft log.
async fn own_rules(app: &Arc<App>, name: &str) -> Result<Option<PackRef>, Refusal> {
    let (engines, folder) = (app.engines.clone(), app.settings.packs_dir.clone());
    let looking = tokio::task::spawn_blocking(move || {
        folder.map_or_else(|| Ok(Default::default()), |folder| engines.look_again(&folder))
    });
    let unusable = |text: String| Refusal::new("PACK_UNUSABLE", text);
    let found = looking.await.map_err(|error| unusable(error.to_string()))?;
    let (found, broken) = found.map_err(|error| unusable(error.to_string()))?;
    let is_it = |id: &str, pack: &PackRef| {
        id == name || name.len() >= 6 && pack.digest.to_string().starts_with(name)
    };
    let mut found: Vec<_> = found.into_iter().filter(|(id, pack)| is_it(id, pack)).collect();
    found.sort();
    found.dedup();
    if let [(id, _), _, ..] = &found[..] {
        let digests: Vec<String> = found.iter().map(|(_, it)| it.digest.to_string()).collect();
        let text = format!(
            "the packs directory has {} packs with the id {id:?}. Select one by its digest: {}",
            found.len(),
            digests.join(", ")
        );
        return Err(Refusal::new("PACK_UNKNOWN", text));
    }
    if let Some((_, pack)) = found.pop() {
        return Ok(Some(pack));
    }
    let stored = app.cluster.read(|_, records| PacksView::of(records).list()).value;
    let stored = stored.into_iter().filter(|stored| stored.whole).map(|stored| stored.pack);
    let stored = stored.into_iter().find(|pack| is_it("", pack));
    // A pack that failed to load may be the requested one, so report its error.
    match broken.first() {
        Some(error) if stored.is_none() && app.engines.find(name).is_err() => {
            Err(unusable(error.to_string()))
        }
        _ => Ok(stored),
    }
}

fn refused(error: &UpgradeError) -> Refusal {
    let text = error.to_string();
    match error {
        UpgradeError::Away(_) => Refusal::for_now("NODE_AWAY", text),
        UpgradeError::Older { .. } => Refusal::new("NODE_OLDER", text),
        UpgradeError::LacksPack(_) => Refusal::new("NODE_LACKS_PACK", text),
        UpgradeError::Propose(ProposeError::Rejected(Rejection::NotEverywhere)) => {
            Refusal::for_now("NOT_EVERYWHERE", text)
        }
        UpgradeError::Propose(ProposeError::Rejected(_) | ProposeError::TooLarge) => {
            Refusal::new("REFUSED", text)
        }
        UpgradeError::Propose(
            ProposeError::Busy | ProposeError::Unknown | ProposeError::Stopped,
        ) => Refusal::for_now("CLUSTER_UNAVAILABLE", text),
    }
}
