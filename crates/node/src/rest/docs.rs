//! The documents of the interface, made once from what serves it: they can't say anything else.
//!
//! The page that shows the REST API is Swagger UI, which comes with the binary. It needs no other host, and
//! browsers are told to ask none. All addresses are relative: a proxy may serve this below a path.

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
use super::home;
use super::rate::TooMany;

const JSON: &str = "application/json; charset=utf-8";
/// What stands before the name of a schema that is referred to.
const REFERENCE: &str = "\"#/components/schemas/";
/// The groups of routes, and what they are for.
const TAGS: [(&str, &str); 9] = [
    (
        "Operation",
        "How a node and its cluster are, where clients should connect, and announcements.",
    ),
    ("Players", "Accounts: guests are made here, looked up and renamed."),
    ("Tokens", "Access tokens of registered players: renewed, checked and revoked."),
    ("E-mail", "Registering with an e-mail address, and getting a player back by it."),
    ("Sessions", "Which clients of a player are connected."),
    ("Rule sets", "Under which conditions players meet."),
    ("Matchmaking", "Why a player has no opponent yet, and whom he does not want to meet."),
    ("Ratings", "How strong players are by each rule set, and leaderboards, for everybody."),
    ("Battle reports", "Past battles, players and statistics, for everybody."),
];
/// The page draws with inline styles and images; all else has to come from here.
const ONLY_FROM_HERE: &str =
    "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:";

static ASYNC_API: LazyLock<String> = LazyLock::new(|| asyncapi::document().to_string());
static PAGE: LazyLock<Arc<Config<'static>>> = LazyLock::new(|| {
    // Without a validator: the usual one is somebody else's server, which would be told of this one.
    let config = Config::new(["../api-docs.json"]).validator_url("none");
    Arc::new(config.try_it_out_enabled(true).use_base_layout())
});

/// What the document says beside its routes.
pub(super) fn about() -> OpenApi {
    let bearer = HttpBuilder::new()
        .scheme(HttpAuthScheme::Bearer)
        .bearer_format("JWT")
        .description(Some("The `accessToken` that binding, recovering or refreshing has returned."))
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
            "Players, tokens, sessions and battle reports over HTTP. Battles themselves are played over Socket.IO, \
             whose events `/asyncapi.json` describes.\n\n\
             Bodies are JSON or forms; unknown fields are ignored. In errors, `code` is for programs and `message` \
             for people. An unknown path, or a known one with another method, is a 404 that says \
             `Cannot <METHOD> <path>`.",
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

/// Where the documents are.
pub(super) const ROUTES: [&str; 4] =
    ["/asyncapi.json", "/api-docs.json", "/api-docs", "/api-docs/{*asset}"];

/// The routes of the documents, which are all that `described` may leave out.
pub(super) fn routes<S: Clone + Send + Sync + 'static>(
    described: &OpenApi,
    pages: PageSettings,
) -> Router<S> {
    let document = published(described);
    let home = async move |method, uri, headers| home::page(&pages, method, uri, headers).await;
    Router::new()
        .route("/", get(home))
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

/// The document without schemas that nothing refers to: that of an answer's data stands in its envelope.
fn published(described: &OpenApi) -> Bytes {
    let mut document = described.clone();
    loop {
        // Of texts and numbers only: it can't fail.
        let text = serde_json::to_string(&document).unwrap_or_default();
        let names = memchr::memmem::find_iter(text.as_bytes(), REFERENCE);
        let used: HashSet<_> =
            names.filter_map(|at| text[at + REFERENCE.len()..].split('"').next()).collect();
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

/// `GET /api-docs/…`: what the page is made of.
async fn named_asset(
    Path(name): Path<String>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    asset(&name, method, uri, headers).await
}

async fn asset(name: &str, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let Ok(Some(file)) = utoipa_swagger_ui::serve(name, PAGE.clone()) else {
        return home::unknown(method, uri, headers).await;
    };
    let bytes = match file.bytes {
        Cow::Borrowed(bytes) => Bytes::from_static(bytes),
        Cow::Owned(bytes) => bytes.into(),
    };
    let headers =
        [(CONTENT_TYPE, file.content_type), (CONTENT_SECURITY_POLICY, ONLY_FROM_HERE.into())];
    (headers, bytes).into_response()
}

#[cfg(test)]
mod tests {
    use serverv2_testkit::docs;

    use super::*;
    use crate::rest;
    use crate::server::testing::Node;

    #[tokio::test]
    async fn each_document_is_on_its_page() {
        let node = Node::start(&[]).await;
        let described = rest::described_routes(&node.app).into_openapi();
        docs::check_document("protocol/openapi.json", &published(&described));
        docs::check_document("protocol/asyncapi.json", ASYNC_API.as_bytes());
    }
}
