//! The REST API. This file lists all routes.
//!
//! Every route responds as docs/protocol §1 specifies, including the envelope, the error code and the Chinese
//! text. A request that changes game state is proposed to the Raft log and answered once it has been applied on this
//! node; all others read this node's replica. An unknown path or an unsupported method returns 404 with `Cannot
//! <METHOD> <path>`. Each handler defines its own entry in the OpenAPI document at `/api-docs.json`.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{from_fn, from_fn_with_state};
use serverv2_base::language::Language;
use serverv2_config::Settings;
use tower::ServiceExt;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

mod announce;
mod assign;
mod auth;
pub mod backend;
mod bans;
mod blocks;
pub mod body;
mod cluster;
mod correspondence;
mod cors;
mod docs;
mod email;
mod error;
mod external_login;
mod first_use;
#[cfg(test)]
mod fuzz;
pub(crate) mod games;
mod guard;
mod health;
pub mod idempotency;
mod landing;
mod listing;
mod live;
mod matchmaking;
mod metrics;
mod normalise;
mod personal;
mod player_row;
pub mod rate;
pub mod ratings;
pub mod reports;
mod responses;
mod rulesets;
mod secret_ids;
mod sessions;
mod shared_limits;
mod starting;
mod studio;
mod tokens;

use normalise::PathNormaliser;

pub use crate::app::App;
use crate::app::{Operator, language};
pub(crate) use first_use::with_first_use;
pub(crate) use sessions::admin_label;
pub use starting::starting_router;
pub(crate) use starting::with_exclusion;
pub(crate) use studio::has_secret;

/// Builds the router with all routes.
pub fn router(app: Arc<App>, pages: Router<Arc<App>>, has_workbench: bool) -> Router {
    let (routes, openapi) = described_routes(&app).split_for_parts();
    routes
        .merge(docs::routes(&openapi, landing::links(&app.settings.pages, has_workbench)))
        .merge(pages)
        .fallback(landing::not_found)
        .method_not_allowed_fallback(landing::not_found)
        .layer(from_fn(secret_ids::answer_with_alias))
        .layer(from_fn_with_state(app.clone(), guard::recheck_token))
        .layer(from_fn_with_state(app.clone(), guard::guard_address))
        .layer(from_fn(shared_limits::add_headers))
        .layer(from_fn_with_state(app.clone(), rate::limit))
        .with_state(app)
}

/// Returns the routes together with their OpenAPI document, built from the handlers' annotations.
fn described_routes(app: &App) -> OpenApiRouter<Arc<App>> {
    let reports =
        if app.settings.reports.enabled { reports::routes() } else { OpenApiRouter::default() };
    OpenApiRouter::with_openapi(docs::base_document())
        .routes(routes!(health::health))
        .routes(routes!(health::ready).with_state(app.readiness.clone()))
        .routes(routes!(cluster::status))
        .routes(routes!(assign::assign))
        .routes(routes!(live::live))
        .routes(routes!(metrics::metrics))
        .routes(routes!(auth::create_guest))
        .routes(routes!(auth::claim_guest))
        .routes(routes!(external_login::log_in))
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
        .routes(routes!(email::lookup::check_binding))
        .routes(routes!(email::unbind))
        .routes(routes!(games::list))
        .merge(rulesets::routes())
        .merge(announce::routes())
        .merge(ratings::routes())
        .merge(matchmaking::routes())
        .merge(blocks::routes())
        .routes(routes!(correspondence::list))
        .merge(backend::guarded_routes(&app.settings))
        .merge(bans::routes())
        .merge(personal::routes())
        .merge(reports)
}

/// Accepts alternative spellings of each route's path and secret ids in it, and reads the request's language. Must be the outermost layer,
/// because routing uses the canonical path.
pub fn with_path_normalisation(service: Router, app: &App, pages: &[&str]) -> Router {
    let openapi = described_routes(app).into_openapi();
    let routes = openapi
        .paths
        .paths
        .keys()
        .map(String::as_str)
        .chain(docs::ROUTES)
        .chain(pages.iter().copied());
    normalise_paths(secret_ids::in_uris(service, app.cluster.clone()), PathNormaliser::new(routes))
}

fn normalise_paths(service: Router, normaliser: PathNormaliser) -> Router {
    Router::new().fallback(move |request: Request| {
        let asked = Language::from_query(request.uri().query());
        language::scope(asked, service.clone().oneshot(normaliser.normalise(request)))
    })
}

/// Records metrics for all responses of `service`, including Socket.IO.
pub fn with_metrics(service: Router, app: &Arc<App>) -> Router {
    service.layer(from_fn_with_state(app.metrics.clone(), crate::metrics::measure))
}

/// Applies CORS to all of `service`, including Socket.IO. A node that is starting has no `app`.
pub fn with_cors(service: Router, settings: &Settings, app: Option<&App>) -> Router {
    let nodes = app.filter(|_| settings.pages.play).map(|it| Arc::clone(&it.balance));
    let origins = cors::Origins { listed: settings.cors_origins.clone().into(), nodes };
    service.layer(from_fn_with_state(origins, cors::cors))
}

#[cfg(test)]
mod tests;
