//! The REST API: this file is its table of contents.
//!
//! Every route answers as contract section 1 says, envelope, code and Chinese text included. What
//! changes a game fact is proposed to the log and answered once it is applied here; everything else
//! reads this node's replica. An unknown path, or a known one with another method, is a 404 with
//! `Cannot <METHOD> <path>`. Each handler carries its line of the document at `/api-docs.json`.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{from_fn, from_fn_with_state};
use serverv2_config::Settings;
use tower::ServiceExt;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

mod announce;
mod answers;
mod app;
mod assign;
pub mod auth;
mod bans;
mod blocks;
pub mod body;
mod cluster;
mod cors;
mod docs;
mod email;
mod error;
#[cfg(test)]
mod fuzz;
mod guard;
mod health;
mod home;
pub mod idempotency;
mod live;
mod matchmaking;
mod metrics;
mod personal;
mod player_row;
pub mod rate;
pub mod ratings;
pub mod reports;
mod rulesets;
mod sessions;
mod shares;
mod spelling;
mod starting;
mod tokens;

use spelling::Spellings;

pub use app::App;
pub use body::BodyBudget;
pub use matchmaking::{Explained, Moment, Waiting, explained};
pub use personal::{NotErased, Receipt, erase, export};
pub use rate::RateLimits;
pub(crate) use sessions::admin;
pub use starting::starting_router;

/// All routes.
pub fn router(app: Arc<App>, pages: Router<Arc<App>>) -> Router {
    let (routes, described) = described_routes(&app).split_for_parts();
    routes
        .merge(docs::routes(&described, app.settings.pages.clone()))
        .merge(pages)
        .fallback(home::unknown)
        .method_not_allowed_fallback(home::unknown)
        .layer(from_fn_with_state(app.clone(), guard::look_again))
        .layer(from_fn_with_state(app.clone(), guard::guard_address))
        .layer(from_fn(shares::tell))
        .layer(from_fn_with_state(app.clone(), rate::limit))
        .with_state(app)
}

/// The routes and the document of them: each handler carries its own description.
fn described_routes(app: &App) -> OpenApiRouter<Arc<App>> {
    let reports =
        if app.settings.reports.enabled { reports::routes() } else { OpenApiRouter::default() };
    OpenApiRouter::with_openapi(docs::about())
        .routes(routes!(health::health))
        .routes(routes!(health::ready).with_state(app.readiness.clone()))
        .routes(routes!(cluster::status))
        .routes(routes!(assign::assign))
        .routes(routes!(live::live))
        .routes(routes!(metrics::metrics))
        .routes(routes!(auth::create_guest))
        .routes(routes!(auth::check_player))
        .routes(routes!(auth::update_player_name))
        .routes(routes!(tokens::refresh))
        .routes(routes!(tokens::logout))
        .routes(routes!(tokens::verify))
        .merge(sessions::routes())
        .routes(routes!(email::send_code))
        .routes(routes!(email::verify_code))
        .routes(routes!(email::bind))
        .routes(routes!(email::recover))
        .routes(routes!(email::check_binding))
        .routes(routes!(email::unbind))
        .merge(rulesets::routes())
        .merge(announce::routes())
        .merge(ratings::routes())
        .merge(matchmaking::routes())
        .merge(blocks::routes())
        .merge(bans::routes())
        .merge(personal::routes())
        .merge(reports)
}

/// Lets routes be asked for in any of their spellings; outermost of all, since a route is chosen by its own.
pub fn in_any_spelling(service: Router, app: &App, pages: &[&str]) -> Router {
    let described = described_routes(app).into_openapi();
    let routes = described
        .paths
        .paths
        .keys()
        .map(String::as_str)
        .chain(docs::ROUTES)
        .chain(pages.iter().copied());
    spelled(service, Spellings::of(routes))
}

fn spelled(service: Router, spellings: Spellings) -> Router {
    Router::new()
        .fallback(move |request: Request| service.clone().oneshot(spellings.correct(request)))
}

/// Counts all that is answered behind it, Socket.IO included.
pub fn with_metrics(service: Router, app: &Arc<App>) -> Router {
    service.layer(from_fn_with_state(app.metrics.clone(), crate::metrics::measure))
}

/// Puts the CORS rules around everything that is served, Socket.IO included.
pub fn with_cors(service: Router, settings: &Settings) -> Router {
    let origins: cors::Origins = settings.cors_origins.clone().into();
    service.layer(from_fn_with_state(origins, cors::cors))
}

#[cfg(test)]
mod tests;
