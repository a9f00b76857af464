//! `/rules/`: the workbench page of `serverv2 dev`, on which authors try the rules in their packs directory.
//!
//! The page is in `web/rules/`, and `rules::workbench` runs its battle. This module watches the pack directory. When a
//! file changes, the workbench battle continues with the new rules, and the server uses them for new battles.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::extract::{Path as Place, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use serverv2_base::system::random;
use serverv2_battle::engines;
use serverv2_battle::studio::{self, pack};
use serverv2_config::Settings;
use serverv2_rules::workbench::{Refusal, Scene, Workbench};
use serverv2_rules::{Bundle, Limits};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::files;
use crate::packs;
use crate::rest::App;

/// Timeout for a long-poll request from the page.
const WAIT_MAX: Duration = Duration::from_secs(25);
/// Polling interval for file changes. A changed file is read once it has been stable for one interval.
const LOOK_EVERY: Duration = Duration::from_millis(100);

struct Bench {
    workbench: Mutex<Workbench>,
    changed: watch::Sender<u64>,
}

/// Returns the routes of the page and its API, or `None` if no pack has rules.
pub fn router(app: &Arc<App>) -> Option<Router> {
    let folder = rules_folder(&app.settings)?;
    // Take the fingerprint before reading, so that a save in between is detected as a change.
    let known = stamp(&folder);
    let first = read(&folder);
    let (launch, limits, now) = (studio::launch(), Limits::default(), random::wall_ms());
    let workbench = Workbench::with_rule_sets(launch, first, limits, now, studio::rule_sets);
    let changed = watch::Sender::new(workbench.number());
    let bench = Arc::new(Bench { workbench: Mutex::new(workbench), changed });
    tokio::spawn(follow(app.clone(), bench.clone(), folder, known));
    let api = Router::new()
        .route("/scene", get(scene))
        .route("/moment", get(moment))
        .route("/new", post(begin))
        .route("/choose", post(choose))
        .route("/timeout", post(time_out))
        .route("/random", post(play_random))
        .route("/back", post(back))
        .with_state(bench);
    let router = Router::new()
        .nest("/rules/api", api)
        .route("/rules", get(async || Redirect::permanent("rules/")))
        .route("/rules/", get(async || page("index.html")))
        .route("/rules/{*file}", get(async |Place(file): Place<String>| page(&file)));
    Some(router)
}

fn page(file: &str) -> Response {
    let found = files::file(&format!("rules/{file}"));
    found.unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}

/// Returns the first directory whose pack has rules, even if they fail to load.
pub fn rules_folder(settings: &Settings) -> Option<PathBuf> {
    let folders = engines::pack_folders(settings.packs_dir.as_deref()?).ok()?;
    folders.into_iter().find(|folder| !matches!(pack::read(folder), Ok(None)))
}

fn read(folder: &Path) -> Result<Arc<Bundle>, String> {
    match pack::read(folder) {
        Ok(Some(bundle)) => Ok(Arc::new(bundle)),
        Ok(None) => Err("pack.json has no \"rules\" key".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Path, modification time and size of each file.
type Stamp = Vec<(PathBuf, Option<SystemTime>, u64)>;

/// Returns the fingerprint of a pack's files, for detecting changes.
fn stamp(folder: &Path) -> Stamp {
    let files = pack::files(folder).into_iter();
    let stamped = files.map(|file| match file.metadata() {
        Ok(data) => (file, data.modified().ok(), data.len()),
        Err(_) => (file, None, 0),
    });
    stamped.collect()
}

/// Watches the files, and loads each new version into the workbench and the cluster. Never returns.
async fn follow(app: Arc<App>, bench: Arc<Bench>, folder: PathBuf, mut known: Stamp) {
    let mut seen = known.clone();
    // The data directory may have another game active, or an older version of this one.
    if let Ok(bundle) = read(&folder) {
        activate(&app, bundle).await;
    }
    loop {
        sleep(LOOK_EVERY).await;
        let now = stamp(&folder);
        let is_settled = now == seen;
        seen = now;
        if !is_settled || seen == known {
            continue;
        }
        known.clone_from(&seen);
        let bundle = read(&folder);
        let on = (bench.clone(), bundle.clone());
        let reloading = tokio::task::spawn_blocking(move || {
            let (bench, bundle) = on;
            let scene = bench.workbench.lock().reload(bundle, random::wall_ms());
            bench.changed.send_replace(scene.number);
        });
        if reloading.await.is_err() {
            warn!("failed to reload the rules in the workbench");
        }
        match bundle {
            Ok(bundle) => activate(&app, bundle).await,
            Err(error) => warn!(error, "failed to read the rules"),
        }
    }
}

/// Activates these rules for new battles.
async fn activate(app: &Arc<App>, bundle: Arc<Bundle>) {
    let engines = app.engines.clone();
    let brought = tokio::task::spawn_blocking(move || engines.bring(&bundle)).await;
    // The page already shows any error in the rules.
    let Ok(Ok(pack)) = brought else { return };
    if app.cluster.read(|machine, _| machine.active_pack() == Some(&pack)).value {
        return;
    }
    if let Err(error) = packs::store(&app.cluster, &app.engines, &pack).await {
        return warn!(%pack, %error, "failed to store the new rules");
    }
    match app.cluster.activate_pack(pack.clone()).await {
        Ok(()) => info!(%pack, "new battles use the new rules"),
        Err(error) => warn!(%pack, %error, "failed to activate the new rules"),
    }
}

/// Runs `work` on the workbench in a blocking task, and notifies all open pages of any change.
async fn at<T: Send + 'static>(
    bench: Arc<Bench>,
    work: impl FnOnce(&mut Workbench) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Response> {
    let working = tokio::task::spawn_blocking(move || {
        let mut workbench = bench.workbench.lock();
        let done = work(&mut workbench);
        let number = workbench.number();
        bench.changed.send_if_modified(|known| std::mem::replace(known, number) != number);
        done
    });
    let refused = |text: String| {
        (StatusCode::UNPROCESSABLE_ENTITY, Json(json!({ "error": text }))).into_response()
    };
    match working.await {
        Ok(done) => done.map_err(|refusal| refused(refusal.to_string())),
        Err(_) => Err(refused("the workbench failed: see the server logs".to_owned())),
    }
}

type Answer = Result<Json<Scene>, Response>;

#[derive(Deserialize)]
struct Seen {
    seen: Option<u64>,
}

async fn scene(State(bench): State<Arc<Bench>>, Query(Seen { seen }): Query<Seen>) -> Answer {
    if let Some(seen) = seen {
        let mut changed = bench.changed.subscribe();
        // After a timeout, the page polls again.
        let _ = timeout(WAIT_MAX, changed.wait_for(|number| *number != seen)).await;
    }
    at(bench, |workbench| Ok(workbench.scene())).await.map(Json)
}

#[derive(Deserialize)]
struct Step {
    step: usize,
}

async fn moment(State(bench): State<Arc<Bench>>, Query(Step { step }): Query<Step>) -> Response {
    match at(bench, move |workbench| workbench.moment(step)).await {
        Ok(sight) => Json(&*sight).into_response(),
        Err(refused) => refused,
    }
}

#[derive(Deserialize)]
struct Begin {
    seed: Option<String>,
    teams: Option<[usize; 2]>,
}

async fn begin(State(bench): State<Arc<Bench>>, Json(wanted): Json<Begin>) -> Answer {
    let begin = move |workbench: &mut Workbench| {
        workbench.begin(wanted.seed.as_deref(), wanted.teams, random::wall_ms())
    };
    at(bench, begin).await.map(Json)
}

#[derive(Deserialize)]
struct Choose {
    seat: usize,
    choice: Value,
}

async fn choose(State(bench): State<Arc<Bench>>, Json(wanted): Json<Choose>) -> Answer {
    let choose = move |workbench: &mut Workbench| {
        workbench.choose(wanted.seat, &wanted.choice, random::wall_ms())
    };
    at(bench, choose).await.map(Json)
}

#[derive(Deserialize)]
struct Seat {
    seat: usize,
}

async fn time_out(State(bench): State<Arc<Bench>>, Json(Seat { seat }): Json<Seat>) -> Answer {
    at(bench, move |workbench| workbench.timeout(seat, random::wall_ms())).await.map(Json)
}

#[derive(Deserialize)]
struct Steps {
    steps: usize,
}

async fn play_random(
    State(bench): State<Arc<Bench>>,
    Json(Steps { steps }): Json<Steps>,
) -> Answer {
    at(bench, move |workbench| workbench.random(steps, random::wall_ms())).await.map(Json)
}

async fn back(State(bench): State<Arc<Bench>>, Json(Step { step }): Json<Step>) -> Answer {
    at(bench, move |workbench| workbench.back(step)).await.map(Json)
}
