//! Control socket routes for backups, upgrades and pack activation.

use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use futures::stream;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_config::Secret;
use serverv2_gateway::health::backups;
use serverv2_machine::DEFAULTS_LEVEL;
use serverv2_machine::{PackRef, PacksView, Rejection};
use serverv2_raft::{BackupError, ProposeError, UpgradeError};
use serverv2_stores::credentials::generated_secret;

use super::space;
use crate::app::App;
use crate::operator::{Operator, OperatorError};
use crate::packs::{self, UploadProgress};

/// Time for which an activation waits for the database.
const DATABASE_CHECK_TIMEOUT: Duration = Duration::from_secs(4);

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
    check_active_pack(&app).await.map_err(|text| {
        let text = format!(
            "after the upgrade, the active pack's battles would end unrated. Fix and activate it first: {text}"
        );
        OperatorError::new("PACK_UNUSABLE", text)
    })?;
    app.cluster.upgrade().await.map_err(|error| upgrade_rejection(&error))?;
    let levels = levels_state(&app);
    by.record(&app, &format!("the feature level is {}", levels.in_force));
    Ok(Json(levels))
}

/// Looks for the mistakes in the active rules that only a cluster below [`DEFAULTS_LEVEL`] lets pass.
async fn check_active_pack(app: &App) -> Result<(), String> {
    let active = app.cluster.read(|machine, _| {
        machine.active_pack().filter(|_| machine.level() < DEFAULTS_LEVEL).cloned()
    });
    let (engines, Some(pack)) = (app.engines.clone(), active.value) else { return Ok(()) };
    let checked = tokio::task::spawn_blocking(move || engines.check_stored(&pack)).await;
    checked.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

/// Request to activate a pack, identified by its id or a prefix of its digest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ActivatePackRequest {
    /// The pack's id, or a prefix of its digest.
    pub pack: String,
}

/// The pack that new battles use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivePack {
    /// The pack's reference, formatted for display.
    pub pack: String,
    /// What the operator has to do about the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The progress of the upload that a running activation on this node has advanced last.
pub(super) type SharedProgress = Arc<Mutex<Weak<Mutex<UploadProgress>>>>;

pub(super) async fn upload_progress(
    Extension(shared): Extension<SharedProgress>,
) -> Json<Option<UploadProgress>> {
    let progress = shared.lock().upgrade();
    Json(progress.map(|progress| *progress.lock()))
}

pub(super) async fn activate(
    State(app): State<Arc<App>>,
    Extension(shared): Extension<SharedProgress>,
    Extension(by): Extension<Operator>,
    Json(request): Json<ActivatePackRequest>,
) -> Result<Json<ActivePack>, OperatorError> {
    let pack = match find_scripted_rules(&app, &request.pack).await? {
        Some(rules) => {
            let checked = packs::check_if_new(&app.cluster, &app.engines, &rules, true).await;
            checked.map_err(|text| OperatorError::new("PACK_UNUSABLE", text))?;
            let progress = Arc::new(Mutex::default());
            let report = |now| {
                *progress.lock() = now;
                *shared.lock() = Arc::downgrade(&progress);
            };
            let stored = packs::store(&app, &rules, &report).await;
            stored.map_err(|error| OperatorError::new("PACK_NOT_STORED", error.to_string()))?;
            rules
        }
        None => {
            let found = app.engines.find(&request.pack);
            found.map_err(|text| OperatorError::new("PACK_UNKNOWN", text))?.clone()
        }
    };
    let warning = database_warning(&app).await;
    app.cluster.activate_pack(pack.clone()).await.map_err(|error| upgrade_rejection(&error))?;
    by.record(&app, &format!("{pack} was activated"));
    Ok(Json(ActivePack { pack: pack.to_string(), warning }))
}

/// Checks the database. What it lacks does not prevent an activation, because reports wait in the cluster.
async fn database_warning(app: &App) -> Option<String> {
    let check = app.reports.database.as_ref()?.check_tables();
    let Ok(Some(missing)) = tokio::time::timeout(DATABASE_CHECK_TIMEOUT, check).await else {
        return Some("the database is not responding, so its tables were not checked".to_owned());
    };
    let advice = "the database lacks tables or privileges, so some reports or accounts cannot be stored. Run this as \
                  the owner of its tables:";
    (!missing.is_empty()).then(|| format!("{advice}\n{}", missing.join("\n")))
}

/// Finds scripted rules by id or digest prefix: first by rescanning the packs directory, then among the packs stored in
/// the Raft log.
async fn find_scripted_rules(app: &Arc<App>, name: &str) -> Result<Option<PackRef>, OperatorError> {
    let (engines, dir) = (app.engines.clone(), app.settings.packs_dir.clone());
    let rescan = tokio::task::spawn_blocking(move || {
        dir.map_or_else(|| Ok(Default::default()), |dir| engines.rescan(&dir))
    });
    let unusable = |text: String| OperatorError::new("PACK_UNUSABLE", text);
    let found = rescan.await.map_err(|error| unusable(error.to_string()))?;
    let (found, broken) = found.map_err(|error| unusable(error.to_string()))?;
    let is_match = |id: &str, pack: &PackRef| {
        id == name || name.len() >= 6 && pack.digest.to_string().starts_with(name)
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
    if let Some((_, pack)) = found.pop() {
        return Ok(Some(pack));
    }
    let stored = app.cluster.read(|_, records| PacksView::new(records).list()).value;
    let stored = stored.into_iter().filter(|stored| stored.complete).map(|stored| stored.pack);
    let stored = stored.into_iter().find(|pack| is_match("", pack));
    // A pack that failed to load may be the requested one, also if the node has started with an earlier version of it.
    let is_loaded = app.engines.find(name).is_ok_and(|it| !it.is_scripted() || is_match("", it));
    match broken.first() {
        Some(error) if stored.is_none() && !is_loaded => Err(unusable(error.to_string())),
        _ => Ok(stored),
    }
}

fn upgrade_rejection(error: &UpgradeError) -> OperatorError {
    let text = error.to_string();
    match error {
        UpgradeError::MemberDown(_) => OperatorError::retryable("NODE_AWAY", text),
        UpgradeError::OlderBuild { .. } => OperatorError::new("NODE_OLDER", text),
        UpgradeError::EngineMissing(..) => OperatorError::new("NODE_LACKS_ENGINE", text),
        UpgradeError::PackMissing(_) => OperatorError::new("NODE_LACKS_PACK", text),
        UpgradeError::Propose(ProposeError::Rejected(Rejection::UnsupportedByNode)) => {
            OperatorError::retryable("NOT_EVERYWHERE", text)
        }
        UpgradeError::Propose(ProposeError::Rejected(_) | ProposeError::TooLarge) => {
            OperatorError::new("REFUSED", text)
        }
        UpgradeError::Propose(
            ProposeError::Busy | ProposeError::Unknown | ProposeError::Stopped,
        ) => OperatorError::retryable("CLUSTER_UNAVAILABLE", text),
    }
}
