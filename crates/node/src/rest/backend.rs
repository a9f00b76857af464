//! `/api/v1/backend`: the studio's backend starts and manages battles (docs/leagues.md). The control socket serves the
//! same routes without the secret, for the commands.

mod actions;
mod battles;
mod players;
mod request;
mod results;
mod start;

use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use serverv2_config::Settings;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub(crate) use self::battles::find_battle;
pub use self::battles::{BackendBattle, BackendResult, BattlePage};
pub use self::results::ResultPage;
use super::{App, Operator, studio};

/// Returns the routes. Each request must have an [`Operator`] extension.
pub(crate) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default()
        .routes(routes!(start::start, battles::list))
        .routes(routes!(battles::get))
        .routes(routes!(battles::report))
        .routes(routes!(results::list))
        .routes(routes!(actions::abort_battle))
        .routes(routes!(actions::add_time))
        .routes(routes!(players::pause))
        .routes(routes!(players::resume))
        .routes(routes!(players::log_out))
}

/// Returns the routes for callers who have the secret.
pub(super) fn guarded_routes(settings: &Settings) -> OpenApiRouter<Arc<App>> {
    let secrets = Arc::new(settings.auth.backend_secrets.clone());
    routes().route_layer(from_fn(move |mut request: Request, next: Next| {
        let checked = studio::check_secret(&secrets, studio::BACKEND, request.headers());
        request.extensions_mut().insert(Operator("the studio's backend".into()));
        async move {
            match checked {
                Ok(()) => next.run(request).await,
                Err(error) => error.into_response(),
            }
        }
    }))
}
