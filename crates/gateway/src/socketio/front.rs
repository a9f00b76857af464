//! Intercepts requests to `/socket.io/` before they reach the Socket.IO library, to hide the differences between its
//! transports and the Node server's from clients and proxies.
//!
//! * The library pings as soon as a session opens, which hand-written clients mistake for the response to their first
//!   packet. That ping is answered here, so a client sees its first ping after `pingInterval`.
//! * The library closes a polling session if its WebSocket upgrade fails, which is common behind proxies. So the
//!   WebSocket is probed here (`upgrade.rs`), and handed to the library only once the client has switched to it.
//! * A poll that the client aborts may have lost packets, so the session is closed and the client opens a new one.
//! * A polling session has no connection of its own that counts towards the connection limit, so polling sessions are
//!   limited here.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Query, Request, State};
use axum::http::header::{CONTENT_TYPE, HeaderName};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use socketioxide::service::SocketIoService;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tower::{Service, ServiceExt};
use tracing::debug;

use super::admission::Knocks;
use super::staged::Staged;
use super::transport::not_now;
use super::upgrade::{Trial, Upgrades, moved};
use crate::net::Connection;
use crate::sockets::cutter::Cutter;

/// Timeout for a client to complete a WebSocket upgrade.
pub const UPGRADE_PATIENCE: Duration = Duration::from_secs(10);
/// Timeout for the library's initial ping, which is sent immediately.
const PING_PATIENCE: Duration = Duration::from_secs(1);
/// Maximum size of an open packet or an error response, in bytes.
const ANSWER_BYTES_MAX: usize = 4_096;
/// Engine.IO packets.
const PONG: &str = "3";
const NOOP: &str = "6";

/// The Socket.IO library's service, with the state needed to intercept its requests.
pub(super) struct Front {
    library: SocketIoService<Router>,
    upgrades: Arc<Upgrades>,
    cutter: Cutter,
    /// Limits the number of sessions that start with polling.
    places: Arc<Semaphore>,
}

/// Permit of one polling session, held until the library drops the session's initial request.
#[derive(Clone)]
struct Place(#[expect(dead_code, reason = "held")] Arc<OwnedSemaphorePermit>);

/// The Engine.IO query parameters.
#[derive(Deserialize)]
struct Asked {
    #[serde(rename = "EIO")]
    protocol: String,
    transport: String,
    sid: Option<String>,
}

/// An Engine.IO open packet.
#[derive(Deserialize)]
struct Opened {
    sid: String,
}

/// Middleware that handles requests to `/socket.io/` and passes all others on.
pub(super) async fn serve(
    State(front): State<Arc<Front>>,
    request: Request,
    next: Next,
) -> Response {
    let rest = request.uri().path().strip_prefix("/socket.io");
    if !rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
        return next.run(request).await;
    }
    let asked = Query::<Asked>::try_from_uri(request.uri());
    let Ok(Query(Asked { protocol, transport, sid })) = asked else {
        return front.library(request).await;
    };
    let is_id = |sid: &String| sid.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    match (transport.as_str(), sid, request.method()) {
        // The library rejects these with its own error.
        _ if protocol != "4" => front.library(request).await,
        (_, Some(sid), _) if !is_id(&sid) => front.library(request).await,
        ("websocket", None, _) => front.open_websocket(request),
        ("websocket", Some(sid), _) => front.try_websocket(request, sid).await,
        ("polling", None, &Method::GET) => front.open_polling(request).await,
        ("polling", Some(sid), &Method::GET) => front.poll(request, sid).await,
        _ => front.library(request).await,
    }
}

impl Front {
    /// `polling_max` is the maximum number of sessions that started with polling.
    pub(super) fn new(
        library: SocketIoService<Router>,
        cutter: Cutter,
        polling_max: usize,
    ) -> Arc<Self> {
        let places = Arc::new(Semaphore::new(polling_max));
        Arc::new(Self { library, upgrades: Arc::default(), cutter, places })
    }

    async fn library(&self, request: Request) -> Response {
        let answer: Result<_, Infallible> = self.library.clone().oneshot(request).await;
        let Ok(answer) = answer;
        answer.map(Body::new)
    }

    /// Sends a request to the library on behalf of a polling session's client.
    async fn ask(&self, sid: &str, method: Method, packet: &'static str) -> Response {
        let uri = format!("/socket.io/?EIO=4&transport=polling&sid={sid}");
        match Request::builder().method(method).uri(uri).body(Body::from(packet)) {
            Ok(request) => self.library(request).await,
            // An id that is invalid in a URI cannot have come from the library.
            Err(_) => bad_request(),
        }
    }

    async fn open_polling(&self, request: Request) -> Response {
        let Ok(place) = self.places.clone().try_acquire_owned() else { return not_now() };
        let mut request = beginning(request);
        request.extensions_mut().insert(Place(Arc::new(place)));
        let (parts, body) = self.library(request).await.into_parts();
        let Ok(body) = to_bytes(body, ANSWER_BYTES_MAX).await else { return bad_request() };
        let opened = body.strip_prefix(b"0").map(serde_json::from_slice::<Opened>);
        if let Some(Ok(Opened { sid })) = opened {
            // Only the ping can be pending, because the client does not know its session id yet.
            let ping = timeout(PING_PATIENCE, self.ask(&sid, Method::GET, ""));
            if ping.await.is_ok() {
                self.ask(&sid, Method::POST, PONG).await;
            }
        }
        Response::from_parts(parts, Body::from(body))
    }

    async fn poll(&self, request: Request, sid: String) -> Response {
        let upgrade = self.upgrades.of(&sid);
        let poll = Poll { cutter: &self.cutter, sid: Some(sid) };
        let answer = tokio::select! {
            biased;
            answer = self.library(request) => answer,
            // The library has not returned any packets yet, so none are lost.
            () = upgrade.waits_for_polls() => ([(CONTENT_TYPE, "text/plain; charset=UTF-8")], NOOP).into_response(),
        };
        poll.answered();
        answer
    }

    fn open_websocket(&self, mut request: Request) -> Response {
        let Ok(accepted) = create_response_with_body(&request, Body::empty) else {
            return bad_request();
        };
        let upgrade = hyper::upgrade::on(&mut request);
        let (library, request) = (self.library.clone(), beginning(request));
        tokio::spawn(async move {
            if let Some(stream) = stream(upgrade).await {
                hand_over(library, Staged::opening(stream), request).await;
            }
        });
        accepted
    }

    /// Accepts a WebSocket for a polling session. Polling continues until the client completes the upgrade.
    async fn try_websocket(&self, mut request: Request, sid: String) -> Response {
        let Ok(accepted) = create_response_with_body(&request, Body::empty) else {
            return bad_request();
        };
        // An empty POST checks whether the session exists and is polling.
        let known = self.ask(&sid, Method::POST, "").await;
        let polls = known.status() == StatusCode::OK;
        if !polls {
            let (parts, body) = known.into_parts();
            let body = to_bytes(body, ANSWER_BYTES_MAX).await.unwrap_or_default();
            if is_unknown(&body) {
                return Response::from_parts(parts, Body::from(body));
            }
        }
        let trial = if polls { Trial::begin(self.upgrades.of(&sid)) } else { None };
        let upgrade = hyper::upgrade::on(&mut request);
        let (library, request) = (self.library.clone(), unshared(request));
        tokio::spawn(async move {
            let Some(mut stream) = stream(upgrade).await else { return };
            // A session has at most one WebSocket. Any other is closed without affecting the session.
            let Some(trial) = trial else { return };
            match timeout(UPGRADE_PATIENCE, moved(&mut stream, &trial)).await {
                Ok(Ok(heard)) => {
                    if let Some(connection) = request.extensions().get::<Connection>() {
                        connection.carry(&sid);
                    }
                    hand_over(library, Staged::moved(stream, heard, trial), request).await;
                }
                Ok(Err(error)) => {
                    debug!(socket.id = sid, %error, "WebSocket upgrade failed: continuing with polling");
                }
                Err(_) => debug!(socket.id = sid, "WebSocket upgrade timed out: continuing with polling"),
            }
        });
        accepted
    }
}

/// Prepares the initial request of a session.
fn beginning(request: Request) -> Request {
    let mut request = unshared(request);
    request.extensions_mut().insert(Knocks::default());
    request
}

/// Copies the request's URI and headers out of the connection's read buffer. The library keeps them for the life of the
/// socket, which would otherwise keep the whole buffer alive.
fn unshared(request: Request) -> Request {
    let (mut parts, body) = request.into_parts();
    let mut headers = HeaderMap::with_capacity(parts.headers.len());
    for (name, value) in &parts.headers {
        let name = HeaderName::from_bytes(name.as_str().as_bytes());
        let value = HeaderValue::from_bytes(value.as_bytes());
        // Cannot fail: the bytes come from a valid header.
        if let (Ok(name), Ok(value)) = (name, value) {
            headers.append(name, value);
        }
    }
    parts.headers = headers;
    if let Ok(uri) = parts.uri.to_string().parse() {
        parts.uri = uri;
    }
    Request::from_parts(parts, body)
}

async fn stream(upgrade: OnUpgrade) -> Option<TokioIo<Upgraded>> {
    upgrade.await.ok().map(TokioIo::new)
}

async fn hand_over(
    mut library: SocketIoService<Router>,
    stream: Staged<TokioIo<Upgraded>>,
    request: Request,
) {
    if let Err(error) = library.call((stream, request.map(|_| ()))).await {
        debug!(%error, "the Socket.IO library rejected a WebSocket");
    }
}

/// Returns whether the body is the library's error for an unknown session.
fn is_unknown(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Refused {
        code: String,
    }
    serde_json::from_slice::<Refused>(body).is_ok_and(|refused| refused.code == "1")
}

/// Returns the same response as the library does for a bad transport request.
fn bad_request() -> Response {
    let body = r#"{"code":"3","message":"Bad request"}"#;
    (StatusCode::BAD_REQUEST, [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// Guard for a poll in progress. Closes the session if it is dropped before the poll is answered.
struct Poll<'a> {
    cutter: &'a Cutter,
    sid: Option<String>,
}

impl Poll<'_> {
    fn answered(mut self) {
        self.sid = None;
    }
}

impl Drop for Poll<'_> {
    fn drop(&mut self) {
        if let Some(sid) = self.sid.take() {
            debug!(socket.id = sid, "a poll was aborted");
            self.cutter.close_polling(sid);
        }
    }
}
