//! Deployments: the requests with which the commands `deploy`, `games` and `cluster activate-pack` upload packs and
//! change the games, and a node's answers. They arrive through the control socket, or through the [`route`] on the
//! players' port.
//!
//! The command drives a deployment. Every request stands alone and is safe to repeat, so each may go to another node.
//! Uploads change nothing for players, and the last request switches all games with one command.

mod remote;
pub(crate) mod route;
mod wire;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serverv2_battle::engines::lacks_engine;
use serverv2_machine::{GameChange, PackRef, Rejection};
use serverv2_raft::{ProposeError, UpgradeError};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

pub use self::remote::{CallError, Remote};
pub use self::wire::{GameState, Games, MEDIA_TYPE, Request, decode, encode};
use crate::app::{App, Operator};
use crate::operator::OperatorError;
pub use crate::packs::receive::{Gaps, Round, StorePackError, Survey};
pub use crate::packs::upload::{PackStore, Upload};
use crate::packs::{first, games, receive};

/// Maximum size of a request, which nginx accepts by default.
const REQUEST_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of requests that a node reads and answers at once. Further ones are asked to retry.
const REQUESTS_MAX: usize = 8;
/// Time for which a switch waits for the database.
const DATABASE_CHECK_TIMEOUT: Duration = Duration::from_secs(4);
/// The code of an error after which an upload can start again.
pub const DISPLACED: &str = "UPLOAD_DISPLACED";
/// The code of an error whose request may have taken effect.
pub const UNAVAILABLE: &str = "CLUSTER_UNAVAILABLE";

static REQUESTS: Semaphore = Semaphore::const_new(REQUESTS_MAX);

/// Answers a [`Request`] of a caller who may deploy.
pub(crate) async fn answer(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    body: Body,
) -> Result<Response, OperatorError> {
    let Ok(_permit) = REQUESTS.try_acquire() else {
        return Err(OperatorError::retryable(
            "DEPLOY_BUSY",
            "this node is busy with other deployments",
        ));
    };
    let invalid = |text: &str| {
        OperatorError::new("VALIDATION_ERROR", text).with_status(StatusCode::BAD_REQUEST)
    };
    let body = to_bytes(body, REQUEST_BYTES_MAX).await;
    let body = body.map_err(|_| invalid("the request is incomplete, or larger than 1 MiB"))?;
    let unreadable = concat!(
        "this node cannot read the request: use serverv2 ",
        env!("CARGO_PKG_VERSION"),
        ", as the node does"
    );
    let reply = match decode(&body).ok_or_else(|| invalid(unreadable))? {
        Request::Games => encode(&list(&app).await?),
        Request::Survey(survey) => encode(&receive::survey(&app.cluster, survey).await?),
        Request::Store(round) => {
            receive::store(&app.cluster, round).await?;
            encode(&())
        }
        Request::Load(pack) => {
            load(&app, pack).await?;
            encode(&())
        }
        Request::Switch(changes) => {
            let mut new = changes.clone();
            app.cluster
                .read_linearizable(|machine, _| new.retain(|it| !machine.has_game_change(it)))
                .await?;
            games::change(&app, changes).await?;
            encode(&switched(&app, &by, &new).await)
        }
        Request::Activate(game, pack) => {
            let game = games::activate(&app, game, &pack).await?;
            let changes =
                [GameChange::Activate { game: game.clone(), pack }, GameChange::MakeDefault(game)];
            encode(&switched(&app, &by, &changes).await)
        }
    };
    Ok(([(CONTENT_TYPE, MEDIA_TYPE)], reply).into_response())
}

async fn list(app: &Arc<App>) -> Result<Games, OperatorError> {
    app.cluster.read_linearizable(|_, _| ()).await?;
    games::adopt(app).await;
    let (site, refuses_site) = (app.boardgames.site().await, crate::pages::site::is_refused(app));
    let games = app.cluster.read(|machine, records| {
        let live = || machine.nodes().filter(|it| it.live);
        let engines = live().flat_map(|it| it.packs).filter(|it| it.nodejs_version().is_some());
        let engines = engines.filter(|it| live().all(|node| it.has_engine_in(node.packs)));
        let engines: BTreeSet<_> = engines.map(|it| it.engine.to_string()).collect();
        let games = machine.games().map(|it| GameState {
            id: it.id,
            pack: it.pack,
            previous: it.previous,
            is_default: it.is_default,
            is_retired: it.is_retired,
        });
        let is_unused = machine.has_named_games() && first::is_unplayed(machine, records);
        Games {
            games: games.collect(),
            engines: engines.into_iter().collect(),
            is_unused,
            site,
            refuses_site,
        }
    });
    Ok(games.value)
}

/// Loads a pack as a battle would, because the command that has checked it may be of another version.
async fn load(app: &App, pack: PackRef) -> Result<(), OperatorError> {
    app.cluster.read_linearizable(|_, _| ()).await?;
    let (engines, node) = (app.engines.clone(), app.cluster.node());
    let loading = spawn_blocking(move || {
        if lacks_engine(&pack) {
            return Err(UpgradeError::EngineMissing(node, pack.engine).into());
        }
        match engines.get(&pack) {
            Some(_) => Ok(()),
            None if !pack.is_scripted() => Err(UpgradeError::PackMissing(node).into()),
            None => {
                let text = format!("node {node} cannot load {pack}: see its log");
                Err(OperatorError::new("PACK_UNUSABLE", text))
            }
        }
    });
    loading.await.map_err(|error| OperatorError::new("PACK_UNUSABLE", error.to_string()))?
}

/// Records a switch, and returns what the operator has to do about the database. What that lacks does not prevent a
/// switch, because reports wait in the cluster.
async fn switched(app: &App, by: &Operator, changes: &[GameChange]) -> Option<String> {
    for change in changes {
        let text = match change {
            GameChange::Activate { game, pack } => format!("{pack} was activated for {game}"),
            GameChange::Retire(game) => format!("{game} was retired"),
            GameChange::MakeDefault(game) => format!("{game} was made the default game"),
            GameChange::MakeFirst(game) => format!("{game} was made the first game"),
        };
        by.record(app, &text);
    }
    let check = app.reports.database.as_ref()?.check_tables();
    let Ok(Some(missing)) = tokio::time::timeout(DATABASE_CHECK_TIMEOUT, check).await else {
        return Some("the database is not responding, so its tables were not checked".to_owned());
    };
    let advice = "the database lacks tables or privileges, so some reports or accounts cannot be stored. Run this as \
                  the owner of its tables:";
    (!missing.is_empty()).then(|| format!("{advice}\n{}", missing.join("\n")))
}

impl From<StorePackError> for OperatorError {
    fn from(error: StorePackError) -> Self {
        match error {
            StorePackError::Propose(error) => error.into(),
            StorePackError::Displaced => Self::new(DISPLACED, error.to_string()),
            other => Self::new("PACK_NOT_STORED", other.to_string()),
        }
    }
}

impl From<UpgradeError> for OperatorError {
    fn from(error: UpgradeError) -> Self {
        let text = error.to_string();
        match error {
            UpgradeError::MemberDown(_) => Self::retryable("NODE_AWAY", text),
            UpgradeError::OlderBuild { .. } => Self::new("NODE_OLDER", text),
            UpgradeError::EngineMissing(..) => Self::new("NODE_LACKS_ENGINE", text),
            UpgradeError::PackMissing(_) => Self::new("NODE_LACKS_PACK", text),
            UpgradeError::Propose(ProposeError::Rejected(Rejection::UnsupportedByNode)) => {
                Self::retryable("NOT_EVERYWHERE", text)
            }
            UpgradeError::Propose(error) => error.into(),
        }
    }
}
