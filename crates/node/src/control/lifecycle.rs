//! Control socket routes for backups and upgrades, and the search for a pack to activate.

use std::path::PathBuf;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use futures::stream;
use serde::{Deserialize, Serialize};
use serverv2_battle::scripted::pack::check_complete;
use serverv2_config::Secret;
use serverv2_gateway::health::backups;
use serverv2_machine::{GameId, PackRef, PacksView, SAFEGUARDS_LEVEL};
use serverv2_raft::BackupError;
use serverv2_stores::credentials::generated_secret;

use super::space;
use crate::app::App;
use crate::operator::{Operator, OperatorError};
use crate::packs;

/// Streams a backup file. The client detects a truncated body when it verifies the file.
pub(super) async fn backup(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
) -> Result<Response, OperatorError> {
    if app.settings.database.is_rehearsal {
        let text =
            "this node rehearses a restore, so its results are not real: back up the live cluster";
        return Err(OperatorError::new("BACKUP_FAILED", text.to_owned()));
    }
    let dir = app.settings.data_dir.clone();
    let checked = tokio::task::spawn_blocking(move || space::check_snapshot(&dir)).await;
    if let Err(error) = checked.map_err(std::io::Error::other).and_then(|checked| checked) {
        let text = format!(
            "the node cannot write the snapshot for a backup to {}: {error}. Free up disk space, or back up \
             through another node",
            app.settings.data_dir.display()
        );
        return Err(OperatorError::new("BACKUP_FAILED", text));
    }
    let secret = generated_secret(&app.settings)
        .map_err(|error| OperatorError::new("BACKUP_FAILED", error.to_string()))?;
    let backup = app.cluster.backup().await.map_err(|error| {
        let text = error.to_string();
        match error {
            BackupError::Busy | BackupError::Stopped => {
                OperatorError::retryable("BACKUP_BUSY", text)
            }
            BackupError::Storage(_) => OperatorError::new("BACKUP_FAILED", text),
        }
    })?;
    let backup = backup.with_secret(secret.as_ref().map(Secret::reveal));
    by.record(&app, "a backup was started");
    let dir = app.settings.data_dir.clone();
    let bytes =
        stream::unfold((backup, dir), async |(mut backup, dir)| match backup.next().await {
            Some(next) => Some((next.map(Bytes::from), (backup, dir))),
            None => {
                backups::record(&dir);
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
    /// The highest level that this node supports.
    pub known_here: u32,
    /// The level that all members support, if it is higher than the active one.
    pub(crate) due: Option<u32>,
}

pub(super) async fn levels(State(app): State<Arc<App>>) -> Json<LevelsState> {
    Json(levels_state(&app))
}

fn levels_state(app: &App) -> LevelsState {
    let levels = app.cluster.levels();
    let due = levels.available_upgrade();
    LevelsState { in_force: levels.active, known_here: levels.supported, due }
}

pub(super) async fn upgrade(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
) -> Result<Json<LevelsState>, OperatorError> {
    check_active_packs(&app).await.map_err(|text| {
        let text = format!(
            "after the upgrade, a game's battles would end unrated. Fix and deploy it first: {text}"
        );
        OperatorError::new("PACK_UNUSABLE", text)
    })?;
    app.settings.check_cluster_secret().map_err(|it| OperatorError::new("SECRET_GUESSABLE", it))?;
    app.cluster.upgrade().await?;
    let levels = levels_state(&app);
    by.record(&app, &format!("the feature level is {}", levels.in_force));
    Ok(Json(levels))
}

/// Looks for the mistakes in the active rules that only a cluster below [`SAFEGUARDS_LEVEL`] lets pass.
async fn check_active_packs(app: &App) -> Result<(), String> {
    if app.cluster.read(|machine, _| machine.level() >= SAFEGUARDS_LEVEL).value {
        return Ok(());
    }
    let (engines, games) = (app.engines.clone(), packs::games::offered(&app.cluster));
    let check = move || games.iter().try_for_each(|game| engines.check_stored(&game.pack));
    let checked = tokio::task::spawn_blocking(check).await;
    checked.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

/// Request for the pack that `cluster activate-pack` names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindPackRequest {
    /// The pack's id, or a prefix of its digest.
    pub name: String,
}

/// A pack that has passed this node's checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FoundPack {
    /// The id in its directory. Packs with the same rules may have different ones.
    pub game: Option<GameId>,
    /// Its reference.
    pub pack: PackRef,
    /// The directory from which it has to be uploaded, if the cluster lacks it.
    pub dir: Option<PathBuf>,
    /// The problems for which it is not refused.
    #[serde(default)]
    pub warnings: Vec<String>,
}

pub(super) async fn find_pack(
    State(app): State<Arc<App>>,
    Json(FindPackRequest { name }): Json<FindPackRequest>,
) -> Result<Json<FoundPack>, OperatorError> {
    let Some((game, pack)) = find_scripted_rules(&app, &name).await? else {
        let found = app.engines.find(&name).map_err(|it| OperatorError::new("PACK_UNKNOWN", it))?;
        return Ok(Json(FoundPack {
            game: None,
            pack: found.clone(),
            dir: None,
            warnings: Vec::new(),
        }));
    };
    let local = app.engines.local(&pack).filter(|_| !packs::is_fully_stored(&app.cluster, &pack));
    let unusable = |text| OperatorError::new("PACK_UNUSABLE", text);
    // A file that is left out does not make it another version.
    let complete = app.engines.local(&pack).map_or(Ok(()), |it| check_complete(&it.dir));
    complete.map_err(|error| unusable(error.to_string()))?;
    let warnings =
        packs::check_if_new(&app.cluster, &app.engines, &pack).await.map_err(unusable)?;
    // The command has another working directory.
    let dir = local.and_then(|it| std::path::absolute(it.dir).ok());
    Ok(Json(FoundPack { game, pack, dir, warnings }))
}

/// Finds scripted rules by id or digest prefix: first by rescanning the packs directory, then among the packs stored in
/// the Raft log.
async fn find_scripted_rules(
    app: &Arc<App>,
    name: &str,
) -> Result<Option<(Option<GameId>, PackRef)>, OperatorError> {
    let (engines, dir) = (app.engines.clone(), app.settings.packs_dir.clone());
    let rescan = tokio::task::spawn_blocking(move || {
        dir.map_or_else(|| Ok(Default::default()), |dir| engines.rescan(&dir))
    });
    let unusable = |text: String| OperatorError::new("PACK_UNUSABLE", text);
    let found = rescan.await.map_err(|error| unusable(error.to_string()))?;
    let (found, broken) = found.map_err(|error| unusable(error.to_string()))?;
    let is_match = |id: &str, pack: &PackRef| {
        GameId::of_pack(id) == GameId::of_pack(name)
            || name.len() >= 6 && pack.digest.to_string().starts_with(name)
    };
    let mut found: Vec<_> = found.into_iter().filter(|(id, pack)| is_match(id, pack)).collect();
    found.sort();
    found.dedup();
    if let [(id, _), _, ..] = &found[..] {
        let digests: Vec<String> = found.iter().map(|(_, it)| it.digest.to_string()).collect();
        let text = format!(
            "the packs directory has {} packs with the id {id:?}. Select one by its digest: {}",
            found.len(),
            digests.join(", ")
        );
        return Err(OperatorError::new("PACK_UNKNOWN", text));
    }
    if let Some((id, pack)) = found.pop() {
        return Ok(Some((Some(GameId::of_pack(&id)), pack)));
    }
    let stored = app.cluster.read(|_, records| PacksView::new(records).list()).value;
    let stored = stored.into_iter().filter(|stored| stored.complete).map(|stored| stored.pack);
    let stored = stored.into_iter().find(|pack| is_match("", pack));
    // A pack that failed to load may be the requested one, also if the node has started with an earlier version of it.
    let is_loaded = app.engines.find(name).is_ok_and(|it| !it.is_scripted() || is_match("", it));
    match broken.first() {
        Some(error) if stored.is_none() && !is_loaded => Err(unusable(error.to_string())),
        _ => Ok(stored.map(|pack| (None, pack))),
    }
}
