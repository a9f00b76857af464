//! `/rules/`: the page on which authors try the rules in their packs folder, where `serverv2 dev` serves one.
//!
//! The page is `web/rules/`, the battle on it is `rules::workbench`. Here its folder is watched: when a file changes, that
//! battle goes on by the new rules, and new battles of this server are played by them, too.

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

/// How long a page may wait for something new.
const WAIT_MAX: Duration = Duration::from_secs(25);
/// How often files are looked at. One that has changed is read once it has stayed the same for as long.
const LOOK_EVERY: Duration = Duration::from_millis(100);

struct Bench {
    workbench: Mutex<Workbench>,
    changed: watch::Sender<u64>,
}

/// The page and what it asks for; nothing where no pack brings rules.
pub fn router(app: &Arc<App>) -> Option<Router> {
    let folder = rules_folder(&app.settings)?;
    // Before they are read: what is saved meanwhile is new.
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

/// The first folder whose pack brings rules, or would if they were not broken.
pub fn rules_folder(settings: &Settings) -> Option<PathBuf> {
    let folders = engines::pack_folders(settings.packs_dir.as_deref()?).ok()?;
    folders.into_iter().find(|folder| !matches!(pack::read(folder), Ok(None)))
}

fn read(folder: &Path) -> Result<Arc<Bundle>, String> {
    match pack::read(folder) {
        Ok(Some(bundle)) => Ok(Arc::new(bundle)),
        Ok(None) => Err("pack.json names no \"rules\"".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Files, when they were written, and their bytes.
type Stamp = Vec<(PathBuf, Option<SystemTime>, u64)>;

/// Which files there are, and when they were written.
fn stamp(folder: &Path) -> Stamp {
    let files = pack::files(folder).into_iter();
    let stamped = files.map(|file| match file.metadata() {
        Ok(data) => (file, data.modified().ok(), data.len()),
        Err(_) => (file, None, 0),
    });
    stamped.collect()
}

/// Brings each new version of the files to the page and into the cluster, for ever.
async fn follow(app: Arc<App>, bench: Arc<Bench>, folder: PathBuf, mut known: Stamp) {
    let mut seen = known.clone();
    // The data folder may have played another game, or an older version of this one.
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
            warn!("the rules could not be brought to their page");
        }
        match bundle {
            Ok(bundle) => activate(&app, bundle).await,
            Err(error) => warn!(error, "the rules can't be read"),
        }
    }
}

/// From here on new battles are played by these rules.
async fn activate(app: &Arc<App>, bundle: Arc<Bundle>) {
    let engines = app.engines.clone();
    let brought = tokio::task::spawn_blocking(move || engines.bring(&bundle)).await;
    // What is wrong with them stands on the page.
    let Ok(Ok(pack)) = brought else { return };
    if app.cluster.read(|machine, _| machine.active_pack() == Some(&pack)).value {
        return;
    }
    if let Err(error) = packs::store(&app.cluster, &app.engines, &pack).await {
        return warn!(%pack, %error, "the new rules can't be stored");
    }
    match app.cluster.activate_pack(pack.clone()).await {
        Ok(()) => info!(%pack, "new battles are played by the new rules"),
        Err(error) => warn!(%pack, %error, "the new rules can't be activated"),
    }
}

/// Does something at the bench, off the threads that serve sockets, and tells every page.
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
        Err(_) => Err(refused("the workbench has failed: see the server's log".to_owned())),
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
        // Then the page asks again.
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
