//! The API documents, generated once from the code that serves the API so that they always match it.
//!
//! The REST API is shown with Swagger UI, which is embedded in the binary. It needs no other host, and its content
//! security policy forbids contacting one. All URLs are relative, so a proxy may serve it under a path prefix.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use serverv2_config::PageSettings;
use serverv2_gateway::socketio::asyncapi;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{
    ComponentsBuilder, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, Server,
};
use utoipa::{PartialSchema, ToSchema};
use utoipa_swagger_ui::Config;

use super::error::ErrorBody;
use super::landing;
use super::rate::TooMany;

const JSON: &str = "application/json; charset=utf-8";
/// Prefix of a schema reference.
const SCHEMA_REF_PREFIX: &str = "\"#/components/schemas/";
/// The route groups and their descriptions.
const TAGS: [(&str, &str); 9] = [
    ("Operation", "Node and cluster status, node assignment for clients, and announcements."),
    ("Players", "Accounts: create guests, look up players and rename them."),
    ("Tokens", "Access tokens of registered players: refresh, verify and revoke them."),
    ("E-mail", "Register with an email address and recover an account by email."),
    ("Sessions", "A player's connected clients."),
    ("Rule sets", "The conditions under which players are matched."),
    ("Matchmaking", "Queue status and block lists."),
    ("Ratings", "Player ratings and leaderboards for each rule set. No token is required."),
    ("Battle reports", "Past battles, players and statistics. No token is required."),
];
/// Content security policy: the page may use inline styles and images, and must load everything else from this server.
const SWAGGER_UI_CSP: &str =
    "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:";

static ASYNC_API: LazyLock<String> = LazyLock::new(|| asyncapi::document().to_string());
static SWAGGER_UI_CONFIG: LazyLock<Arc<Config<'static>>> = LazyLock::new(|| {
    // Disable the validator, because the default is a third-party service that would receive this server's URL.
    let config = Config::new(["../api-docs.json"]).validator_url("none");
    Arc::new(config.try_it_out_enabled(true).use_base_layout())
});

/// Returns the parts of the OpenAPI document other than its routes.
pub(super) fn base_document() -> OpenApi {
    let bearer = HttpBuilder::new()
        .scheme(HttpAuthScheme::Bearer)
        .bearer_format("JWT")
        .description(Some("The `accessToken` returned by binding an email address, recovering an account or refreshing tokens."))
        .build();
    let components = ComponentsBuilder::new()
        .security_scheme("bearer", SecurityScheme::Http(bearer))
        .schema(ErrorBody::name(), ErrorBody::schema())
        .schema(TooMany::name(), TooMany::schema())
        .build();
    let mut license = LicenseBuilder::new().name(env!("CARGO_PKG_LICENSE")).build();
    license.identifier = Some(env!("CARGO_PKG_LICENSE").into());
    let info = InfoBuilder::new()
        .title("ServerV2: REST API")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(
            "Players, tokens, sessions and battle reports over HTTP. Battles are played over Socket.IO; \
             `/asyncapi.json` describes its events.\n\nRequest bodies are JSON or forms, and unknown fields are \
             ignored. In an error, `code` is machine-readable and `message` is human-readable. Add `lang=en` \
             to the query of any request to get texts and guest names in English instead of Chinese. An unknown path or \
             an unsupported method returns 404 with `Cannot <METHOD> <path>`.",
        ))
        .license(Some(license))
        .build();
    OpenApiBuilder::new()
        .info(info)
        .servers(Some([Server::new(".")]))
        .components(Some(components))
        .tags(Some(
            TAGS.map(|(name, text)| TagBuilder::new().name(name).description(Some(text)).build()),
        ))
        .build()
}

/// Paths of the documentation routes.
pub(super) const ROUTES: [&str; 4] =
    ["/asyncapi.json", "/api-docs.json", "/api-docs", "/api-docs/{*asset}"];

/// Returns the routes that serve the API documents. `described` is the OpenAPI document of the other routes.
pub(super) fn routes<S: Clone + Send + Sync + 'static>(
    described: &OpenApi,
    pages: PageSettings,
) -> Router<S> {
    let document = published(described);
    let index_page =
        async move |method, uri, headers| landing::page(&pages, method, uri, headers).await;
    Router::new()
        .route("/", get(index_page))
        .route("/asyncapi.json", get(async_api))
        .route("/api-docs.json", get(open_api))
        .route("/api-docs", get(async || Redirect::permanent("api-docs/")))
        .route(
            "/api-docs/",
            get(async |method, uri, headers| asset("", method, uri, headers).await),
        )
        .route("/api-docs/{*asset}", get(named_asset))
        .with_state(document)
}

/// Serialises the document without unreferenced schemas. The schema of a response's data is inlined in its envelope.
fn published(described: &OpenApi) -> Bytes {
    let mut document = described.clone();
    loop {
        // The document contains only strings and numbers, so this cannot fail.
        let text = serde_json::to_string(&document).unwrap_or_default();
        let names = memchr::memmem::find_iter(text.as_bytes(), SCHEMA_REF_PREFIX);
        let used: HashSet<_> =
            names.filter_map(|at| text[at + SCHEMA_REF_PREFIX.len()..].split('"').next()).collect();
        let Some(components) = &mut document.components else { return text.into() };
        let before = components.schemas.len();
        components.schemas.retain(|name, _| used.contains(name.as_str()));
        if components.schemas.len() == before {
            return text.into();
        }
    }
}

/// `GET /asyncapi.json`: the Socket.IO events.
async fn async_api() -> Response {
    ([(CONTENT_TYPE, JSON)], ASYNC_API.as_str()).into_response()
}

/// `GET /api-docs.json`: the REST API.
async fn open_api(State(document): State<Bytes>) -> Response {
    ([(CONTENT_TYPE, JSON)], document).into_response()
}

/// `GET /api-docs/…`: the Swagger UI assets.
async fn named_asset(
    Path(name): Path<String>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    asset(&name, method, uri, headers).await
}

async fn asset(name: &str, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let Ok(Some(file)) = utoipa_swagger_ui::serve(name, SWAGGER_UI_CONFIG.clone()) else {
        return landing::not_found(method, uri, headers).await;
    };
    let bytes = match file.bytes {
        Cow::Borrowed(bytes) => Bytes::from_static(bytes),
        Cow::Owned(bytes) => bytes.into(),
    };
    let headers =
        [(CONTENT_TYPE, file.content_type), (CONTENT_SECURITY_POLICY, SWAGGER_UI_CSP.into())];
    (headers, bytes).into_response()
}

#[cfg(test)]
mod tests {
    use serverv2_testkit::docs;

    use super::*;
    use crate::rest;
    use crate::server::testing::TestNode;

    #[tokio::test]
    async fn api_reference_is_up_to_date() {
        let node = TestNode::start(&[]).await;
        let described = rest::described_routes(&node.app).into_openapi();
        docs::check_document("protocol/openapi.json", &published(&described));
        docs::check_document("protocol/asyncapi.json", ASYNC_API.as_bytes());
    }
}
