//! `/rules/`: the workbench page of `serverv2 dev`, on which authors try the rules in their packs directory.
//!
//! The page is in `web/rules/`, and `serverv2_rules::workbench` runs a battle for each pack. This module watches
//! the packs' directories. When a file changes, that battle continues with the new rules, and the server uses them for
//! new battles.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::middleware::from_fn;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use serverv2_base::system::random;
use serverv2_battle::engines;
use serverv2_battle::manifest::PackError;
use serverv2_battle::scripted::pack::LocalPack;
use serverv2_battle::scripted::{self, pack};
use serverv2_config::Settings;
use serverv2_machine::{GameChange, GameId, Machine};
use serverv2_rules::author::{save_recorded, with_sources};
use serverv2_rules::workbench::{PackHooks, Scene, SceneError, Workbench, WorkbenchError};
use serverv2_rules::{Bundle, Limits};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::{files, local};
use crate::app::App;
use crate::packs;

/// Timeout for a long-poll request from the page.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(25);
/// Polling interval for file changes. A changed file is read once it has been stable for one interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

struct WorkbenchState {
    workbench: Mutex<Workbench>,
    /// The pack's directory.
    dir: PathBuf,
    changed: watch::Sender<u64>,
    /// The bundle that was read last, for its look.
    bundle: Mutex<Arc<Bundle>>,
}

/// Returns the routes of the page and its API, or `None` if no pack has rules.
pub fn router(app: &Arc<App>) -> Option<Router> {
    let (mut router, mut names) = (files::page_routes("rules"), Vec::new());
    for (at, dir) in rules_dirs(&app.settings).enumerate() {
        names.push(dir.file_name().unwrap_or_default().to_string_lossy().into_owned());
        let path = if at == 0 { "/rules/api".to_owned() } else { format!("/rules/api/{at}") };
        router = router.nest(&path, api(app, dir, at == 0));
    }
    let has_rules = !names.is_empty();
    let list = get(move || std::future::ready(Json(names.clone())));
    has_rules.then(|| router.route("/rules/api/games", list).route_layer(from_fn(local::only)))
}

/// Starts the workbench of one pack, and returns its routes.
fn api(app: &Arc<App>, dir: PathBuf, is_default: bool) -> Router {
    // Take the fingerprint before reading, so that a save in between is detected as a change.
    let known = fingerprint(&dir);
    let first = read(&dir).map(|local| with_sources(&local.bundle, &dir));
    let bundle = Mutex::new(first.clone().unwrap_or_default());
    let (launch, limits, now) = (scripted::launch(), Limits::default(), random::wall_ms());
    let hooks = PackHooks { rule_sets: scripted::rule_sets, check: scripted::check_pack };
    let workbench = Workbench::with_hooks(launch, first, limits, now, hooks);
    let changed = watch::Sender::new(workbench.revision());
    let state = Arc::new(WorkbenchState {
        workbench: Mutex::new(workbench),
        dir: dir.clone(),
        changed,
        bundle,
    });
    tokio::spawn(watch_rules(app.clone(), state.clone(), dir, known, is_default));
    Router::new()
        .route("/scene", get(scene))
        .route("/look", get(current_look))
        .route("/look-fault", get(look_fault))
        .route("/moment", get(moment))
        .route("/new", post(new_battle))
        .route("/choose", post(choose))
        .route("/timeout", post(time_out))
        .route("/random", post(play_random))
        .route("/back", post(back))
        .route("/save", post(save))
        .with_state(state)
}

/// Returns the directories whose packs have rules, even if they fail to load.
fn rules_dirs(settings: &Settings) -> impl Iterator<Item = PathBuf> + use<> {
    let dirs = settings.packs_dir.as_deref().and_then(|dir| engines::pack_dirs(dir).ok());
    dirs.into_iter().flatten().filter(|dir| !matches!(pack::read(dir), Ok(None)))
}

/// Returns the directory of the default game, if any pack has rules.
pub fn rules_dir(settings: &Settings) -> Option<PathBuf> {
    rules_dirs(settings).next()
}

/// Whether the page has a game to show. One for boardgame.io's own clients has no battles, and its rules are only watched.
pub fn has_page(settings: &Settings) -> bool {
    rules_dirs(settings)
        .any(|dir| !matches!(pack::read(&dir), Ok(Some(it)) if it.boardgame.is_some()))
}

pub(crate) fn read(dir: &Path) -> Result<LocalPack, Box<SceneError>> {
    let error = match pack::read_local(dir) {
        Ok(Some(local)) => return Ok(local),
        Ok(None) => "pack.json has no \"rules\" key".into(),
        Err(PackError { file, line: Some(line), reason }) => {
            let text = std::fs::read_to_string(dir.join(&file)).unwrap_or_default();
            SceneError::in_file(&reason, &file, line.try_into().unwrap_or_default(), &text)
        }
        Err(error) => error.to_string().as_str().into(),
    };
    Err(Box::new(error))
}

/// Path, modification time and size of each file.
type DirFingerprint = Vec<(PathBuf, Option<SystemTime>, u64)>;

/// Returns the fingerprint of a pack's files, for detecting changes.
fn fingerprint(dir: &Path) -> DirFingerprint {
    let files = pack::files(dir).into_iter();
    let stamped = files.map(|file| match file.metadata() {
        Ok(data) => (file, data.modified().ok(), data.len()),
        Err(_) => (file, None, 0),
    });
    stamped.collect()
}

/// Watches the files, and loads each new version into the workbench and the cluster. Never returns.
async fn watch_rules(
    app: Arc<App>,
    state: Arc<WorkbenchState>,
    dir: PathBuf,
    mut known: DirFingerprint,
    is_default: bool,
) {
    let mut seen = known.clone();
    loop {
        sleep(POLL_INTERVAL).await;
        let now = fingerprint(&dir);
        let is_settled = now == seen;
        seen = now;
        if !is_settled || seen == known {
            continue;
        }
        known.clone_from(&seen);
        let local = read(&dir);
        if let Ok(local) = &local {
            // The page requests the assets before the cluster has stored them.
            app.engines.set_local([(scripted::reference(&local.bundle), local.clone())]);
            *state.bundle.lock() = local.bundle.clone();
        }
        let captured = (state.clone(), local.clone().map(|local| local.bundle));
        let reloading = tokio::task::spawn_blocking(move || {
            let (state, bundle) = captured;
            let bundle = bundle.map(|bundle| with_sources(&bundle, &state.dir));
            let scene = state.workbench.lock().reload(bundle, random::wall_ms());
            state.changed.send_replace(scene.number);
        });
        if reloading.await.is_err() {
            warn!("failed to reload the rules in the workbench");
        }
        match local {
            Ok(local) => offer(&app, local, is_default).await,
            Err(error) => {
                warn!(error = error.message, place = error.location, "failed to read the rules");
            }
        }
    }
}

/// Makes these rules the default game's.
pub(crate) async fn activate(app: &Arc<App>, local: LocalPack) {
    offer(app, local, true).await;
}

/// Activates these rules for new battles of their game.
async fn offer(app: &Arc<App>, local: LocalPack, is_default: bool) {
    let (engines, bundle) = (app.engines.clone(), local.bundle.clone());
    let game = GameId::of_pack(&bundle.id);
    let loaded = tokio::task::spawn_blocking(move || engines.load_rules(&bundle)).await;
    // The page already shows any error in the rules.
    let Ok(Ok(pack)) = loaded else { return };
    app.engines.set_local([(pack.clone(), local)]);
    let is_active = |machine: &Machine| {
        let active = machine.game((!is_default).then_some(game.as_str()));
        active.is_ok_and(|it| it.pack == pack && (it.id == game || !machine.has_named_games()))
    };
    if app.cluster.read(|machine, _| is_active(machine)).value {
        return;
    }
    if let Err(error) = packs::store(app, &pack).await {
        return warn!(%pack, %error, "failed to store the new rules");
    }
    let changed = if is_default {
        packs::games::make_default(app, &game, &pack).await
    } else {
        packs::games::change(app, vec![GameChange::Activate { game, pack: pack.clone() }]).await
    };
    match changed {
        Ok(()) => info!(%pack, "new battles use the new rules"),
        Err(error) => warn!(%pack, %error, "failed to activate the new rules"),
    }
}

/// Runs `work` on the workbench in a blocking task, and notifies all open pages of any change.
async fn with_workbench<T: Send + 'static>(
    state: Arc<WorkbenchState>,
    work: impl FnOnce(&mut Workbench) -> Result<T, WorkbenchError> + Send + 'static,
) -> Result<T, Response> {
    let working = tokio::task::spawn_blocking(move || {
        let mut workbench = state.workbench.lock();
        let done = work(&mut workbench);
        let number = workbench.revision();
        state.changed.send_if_modified(|known| std::mem::replace(known, number) != number);
        done
    });
    let rejection = |text: String| {
        (StatusCode::UNPROCESSABLE_ENTITY, Json(json!({ "error": text }))).into_response()
    };
    match working.await {
        Ok(done) => done.map_err(|error| rejection(error.to_string())),
        Err(_) => Err(rejection("the workbench failed: see the server logs".to_owned())),
    }
}

type SceneResponse = Result<Json<Scene>, Response>;

#[derive(Deserialize)]
struct SceneQuery {
    seen: Option<u64>,
}

async fn scene(
    State(state): State<Arc<WorkbenchState>>,
    Query(SceneQuery { seen }): Query<SceneQuery>,
) -> SceneResponse {
    if let Some(seen) = seen {
        let mut changed = state.changed.subscribe();
        // After a timeout, the page polls again.
        let _ = timeout(LONG_POLL_TIMEOUT, changed.wait_for(|number| *number != seen)).await;
    }
    with_workbench(state, |workbench| Ok(workbench.scene())).await.map(Json)
}

async fn current_look(State(state): State<Arc<WorkbenchState>>) -> Json<Value> {
    let bundle = state.bundle.lock().clone();
    let digest = || scripted::reference(&bundle).digest.to_string();
    Json(json!({"look": bundle.look.as_deref(), "assetsOf": bundle.has_assets().then(digest)}))
}

#[derive(Deserialize)]
struct LookPosition {
    line: Option<u32>,
    column: Option<u32>,
}

/// Returns the author's source for a position in the look or, without a position, why the look does not load.
async fn look_fault(
    State(state): State<Arc<WorkbenchState>>,
    Query(LookPosition { line, column }): Query<LookPosition>,
) -> Json<Value> {
    let bundle = state.bundle.lock().clone();
    let finding = tokio::task::spawn_blocking(move || match line {
        Some(line) => SceneError::in_look(&bundle, &state.dir, line, column.unwrap_or(1)),
        None => SceneError::of_look(&bundle, &state.dir),
    });
    Json(json!({"fault": finding.await.ok().flatten()}))
}

#[derive(Deserialize)]
struct StepParams {
    step: usize,
}

async fn moment(
    State(state): State<Arc<WorkbenchState>>,
    Query(StepParams { step }): Query<StepParams>,
) -> Response {
    match with_workbench(state, move |workbench| workbench.views_at(step)).await {
        Ok(view) => Json(&*view).into_response(),
        Err(rejection) => rejection,
    }
}

#[derive(Deserialize)]
struct NewBattleRequest {
    seed: Option<String>,
    teams: Option<Vec<usize>>,
}

async fn new_battle(
    State(state): State<Arc<WorkbenchState>>,
    Json(request): Json<NewBattleRequest>,
) -> SceneResponse {
    let new_battle = move |workbench: &mut Workbench| {
        workbench.new_battle(request.seed.as_deref(), request.teams.as_deref(), random::wall_ms())
    };
    with_workbench(state, new_battle).await.map(Json)
}

#[derive(Deserialize)]
struct ChooseRequest {
    seat: usize,
    choice: Value,
}

async fn choose(
    State(state): State<Arc<WorkbenchState>>,
    Json(request): Json<ChooseRequest>,
) -> SceneResponse {
    let choose = move |workbench: &mut Workbench| {
        workbench.choose(request.seat, &request.choice, random::wall_ms())
    };
    with_workbench(state, choose).await.map(Json)
}

#[derive(Deserialize)]
struct TimeoutRequest {
    seat: usize,
}

async fn time_out(
    State(state): State<Arc<WorkbenchState>>,
    Json(TimeoutRequest { seat }): Json<TimeoutRequest>,
) -> SceneResponse {
    with_workbench(state, move |workbench| workbench.timeout(seat, random::wall_ms()))
        .await
        .map(Json)
}

#[derive(Deserialize)]
struct RandomStepsRequest {
    steps: usize,
}

async fn play_random(
    State(state): State<Arc<WorkbenchState>>,
    Json(RandomStepsRequest { steps }): Json<RandomStepsRequest>,
) -> SceneResponse {
    with_workbench(state, move |workbench| workbench.random(steps, random::wall_ms()))
        .await
        .map(Json)
}

async fn back(
    State(state): State<Arc<WorkbenchState>>,
    Json(StepParams { step }): Json<StepParams>,
) -> SceneResponse {
    with_workbench(state, move |workbench| workbench.undo(step)).await.map(Json)
}

/// The body is JSON so that a form on another site cannot send it.
async fn save(
    State(state): State<Arc<WorkbenchState>>,
    Json(_): Json<Value>,
) -> Result<Json<Value>, Response> {
    let dir = state.dir.clone();
    let save = move |workbench: &mut Workbench| {
        let saved = save_recorded(&dir, &workbench.recording()?);
        Ok(saved.map_err(|error| format!("The battle cannot be saved: {error}"))?)
    };
    with_workbench(state, save).await.map(|file| Json(json!({ "file": file })))
}
