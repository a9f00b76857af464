//! Intercepts requests to `/socket.io/` before they reach the library (socketioxide), to hide the differences
//! between its transports and the Node server's from clients and proxies.
//!
//! * The library pings as soon as a session opens, which hand-written clients mistake for the response to their first
//!   packet. That ping is answered here, so a client sees its first ping after `pingInterval`.
//! * The library closes a polling session if its WebSocket upgrade fails, which is common behind proxies. So the
//!   WebSocket is probed here (`upgrade.rs`), and handed to the library only once the client has switched to it.
//! * A poll that the client aborts may have lost packets, so the session is closed and the client opens a new one.
//! * A polling session has no connection of its own that counts towards the connection limit, so polling sessions are
//!   limited here.
//! * Each session's reads and writes are reported to its [`Traffic`].
//! * The sessions of [visitors](super::visitors) go to a second instance of the library.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::{TryStreamExt as _, stream};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serverv2_config::TrustedProxies;
use socketioxide::service::SocketIoService;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tower::{Service, ServiceExt};
use tracing::debug;

use super::admission::Origin;
use super::engine_io3::SEPARATOR;
use super::replay_stream::ReplayStream;
use super::transport::retry_later;
use super::upgrade::{SessionUpgrade, Upgrades, WebSocketGuard, await_upgrade};
use super::visitors::{Namespaces, names_player};
use super::{Gateway, engine_io3};
use crate::net::{Connection, client};
use crate::sockets::disconnector::Disconnector;
use crate::sockets::traffic::Traffic;

/// Timeout for a client to complete a WebSocket upgrade.
pub const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the library's initial ping, which is sent immediately.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of an open packet or an error response, in bytes.
const RESPONSE_BYTES_MAX: usize = 4_096;
/// Header with the id of a new polling session, from which a load balancer learns the session's node.
const SESSION_HEADER: &str = "x-engine-io-sid";
/// Engine.IO packets.
const PONG: &str = "3";
const NOOP: &str = "6";

/// The instances of the library.
pub(super) struct Frontends {
    players: TransportFrontend,
    visitors: TransportFrontend,
    namespaces: Arc<Namespaces>,
}

/// The Socket.IO library's service, with the state needed to intercept its requests.
struct TransportFrontend {
    library: SocketIoService<Router>,
    upgrades: Arc<Upgrades>,
    disconnector: Disconnector,
    /// Limits the number of sessions that start with polling.
    polling_permits: Arc<Semaphore>,
    proxies: TrustedProxies,
    payload_bytes_max: usize,
}

/// Resources of one polling session, held until the library drops the session's initial request.
struct PollingSession {
    _permit: OwnedSemaphorePermit,
    upgrade: OnceLock<Arc<SessionUpgrade>>,
}

/// An Engine.IO open packet.
#[derive(Deserialize)]
struct OpenPacket {
    sid: String,
}

/// Middleware that handles requests to `/socket.io/` and passes all others on.
pub(super) async fn serve(
    State(frontends): State<Arc<Frontends>>,
    mut request: Request,
    next: Next,
) -> Response {
    let rest = request.uri().path().strip_prefix("/socket.io");
    if !rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
        return next.run(request).await;
    }
    // The query is read as the library reads it, so that no session is opened past this function.
    let query = request.uri().query().unwrap_or_default();
    let parameter = |name| query.split('&').find_map(|pair| pair.strip_prefix(name));
    let word = |name| parameter(name).and_then(|value| value.split('=').next()).unwrap_or_default();
    let (protocol, transport) = (word("EIO="), word("transport="));
    let sid = parameter("sid=").map(str::to_owned);
    let is_id = |sid: &String| sid.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let Frontends { players, visitors, namespaces } = &*frontends;
    let is_version_3 = protocol == "3";
    if is_version_3 && !namespaces.takes_engine_io_3() {
        return error(r#"{"code":"5","message":"Unsupported protocol version"}"#);
    }
    let is_visitor = match &sid {
        Some(sid) => visitors.upgrades.has_session(sid),
        None => is_version_3 || (namespaces.has_any() && !names_player(query)),
    };
    let frontend = if is_visitor { visitors } else { players };
    let is_known = is_version_3 || protocol == "4";
    let (is_websocket, is_polling) = (transport == "websocket", transport == "polling");
    if is_version_3 && sid.is_some() {
        engine_io3::disguise(request.uri_mut());
    }
    match (sid, request.method()) {
        // The library rejects these with its own error.
        _ if !is_known || !(is_websocket || is_polling) => frontend.call_library(request).await,
        (Some(sid), _) if !is_id(&sid) => frontend.call_library(request).await,
        (None, _) if is_websocket => frontend.open_websocket(request, is_version_3),
        (Some(sid), _) if is_websocket => frontend.try_websocket(request, sid).await,
        (None, &Method::GET) => frontend.open_polling(request, is_version_3).await,
        (Some(sid), &Method::GET) => frontend.poll(request, sid, is_version_3).await,
        (Some(sid), &Method::POST) => frontend.post(request, &sid, is_version_3).await,
        _ => frontend.call_library(request).await,
    }
}

impl Frontends {
    pub(super) fn new(library: SocketIoService<Router>, gateway: &Gateway) -> Arc<Self> {
        let Gateway { settings, disconnector, namespaces, .. } = gateway;
        let polling_permits = Arc::new(Semaphore::new(settings.sockets_max));
        let [players, visitors] =
            [library, namespaces.library.clone()].map(|library| TransportFrontend {
                library,
                upgrades: Arc::default(),
                disconnector: disconnector.clone(),
                polling_permits: polling_permits.clone(),
                proxies: settings.trusted_proxies.clone(),
                payload_bytes_max: settings.payload_bytes_max,
            });
        Arc::new(Self { players, visitors, namespaces: namespaces.clone() })
    }
}

impl TransportFrontend {
    /// Prepares the initial request of a session.
    fn initial_request(&self, request: Request, traffic: Arc<Traffic>) -> Request {
        let (mut parts, body) = request.into_parts();
        let origin = Origin::new(client::address(&parts, &self.proxies), traffic);
        parts.extensions.insert(origin);
        without_headers(Request::from_parts(parts, body))
    }

    async fn call_library(&self, request: Request) -> Response {
        let response: Result<_, Infallible> = self.library.clone().oneshot(request).await;
        let Ok(response) = response;
        response.map(Body::new)
    }

    /// Sends a request to the library on behalf of a polling session's client.
    async fn send_as_client(&self, sid: &str, method: Method, packet: &'static str) -> Response {
        let uri = format!("/socket.io/?EIO=4&transport=polling&sid={sid}");
        match Request::builder().method(method).uri(uri).body(Body::from(packet)) {
            Ok(request) => self.call_library(request).await,
            // An id that is invalid in a URI cannot have come from the library.
            Err(_) => bad_request(),
        }
    }

    async fn open_polling(&self, request: Request, is_version_3: bool) -> Response {
        let Ok(permit) = self.polling_permits.clone().try_acquire_owned() else {
            return retry_later();
        };
        let traffic = Arc::<Traffic>::default();
        let mut request = self.initial_request(request, traffic.clone());
        let session = Arc::new(PollingSession { _permit: permit, upgrade: OnceLock::new() });
        request.extensions_mut().insert(session.clone());
        let (mut parts, body) = self.call_library(request).await.into_parts();
        let Ok(body) = to_bytes(body, RESPONSE_BYTES_MAX).await else { return bad_request() };
        let opened = memchr::memchr(b'{', &body).map(|at| serde_json::from_slice(&body[at..]));
        if let Some(Ok(OpenPacket { sid })) = opened {
            session
                .upgrade
                .get_or_init(|| self.upgrades.get_or_create(&sid))
                .traffic
                .get_or_init(|| traffic);
            if let Ok(value) = sid.parse() {
                parts.headers.insert(SESSION_HEADER, value);
            }
            // Only the ping can be pending, because the client does not know its session id yet.
            let ping = timeout(PING_TIMEOUT, self.send_as_client(&sid, Method::GET, ""));
            if !is_version_3 && ping.await.is_ok() {
                self.send_as_client(&sid, Method::POST, PONG).await;
            }
        }
        Response::from_parts(parts, Body::from(body))
    }

    async fn poll(&self, request: Request, sid: String, is_version_3: bool) -> Response {
        let upgrade = self.upgrades.get_or_create(&sid);
        upgrade.traffic.get().inspect(|traffic| traffic.received());
        let poll = PollGuard { disconnector: &self.disconnector, sid: Some(sid) };
        let response = tokio::select! {
            biased;
            response = self.call_library(request) => response,
            // The library has not returned any packets yet, so none are lost.
            () = upgrade.blocked_by_poll() => ([(CONTENT_TYPE, "text/plain; charset=UTF-8")], NOOP).into_response(),
        };
        poll.complete();
        let (mut parts, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("the body is in memory");
        if let Some(traffic) = upgrade.traffic.get().filter(|_| parts.status.is_success()) {
            let ends = memchr::memchr_iter(SEPARATOR, &body).chain([body.len()]);
            let mut start = 0;
            traffic.polled(ends.map(|end| end - std::mem::replace(&mut start, end + 1)));
        }
        if is_version_3 && parts.status.is_success() {
            parts.headers.remove(CONTENT_LENGTH);
            return Response::from_parts(parts, engine_io3::encode(&body).into());
        }
        Response::from_parts(parts, body.into())
    }

    async fn post(&self, mut request: Request, sid: &str, is_version_3: bool) -> Response {
        if let Some(connection) = request.extensions().get::<Connection>().cloned() {
            request = request.map(|body| connection.count_request(body));
        }
        if is_version_3 {
            request = request.map(|body| engine_io3::decode_body(body, self.payload_bytes_max));
        }
        if let Some(traffic) = self.upgrades.get_or_create(sid).traffic.get() {
            traffic.received();
            if !traffic.is_connected() {
                request = request.map(|body| delay_events(body, traffic.clone()));
            }
        }
        self.call_library(request).await
    }

    fn open_websocket(&self, mut request: Request, is_version_3: bool) -> Response {
        let Ok(accepted) = create_response_with_body(&request, Body::empty) else {
            return bad_request();
        };
        let upgrade = hyper::upgrade::on(&mut request);
        let traffic = Arc::<Traffic>::default();
        let (library, request) =
            (self.library.clone(), self.initial_request(request, traffic.clone()));
        tokio::spawn(async move {
            if let Some(stream) = stream(upgrade).await {
                let stream = match is_version_3 {
                    true => ReplayStream::opening_unpinged(stream, traffic),
                    false => ReplayStream::opening(stream, traffic),
                };
                pass_to_library(library, stream, request).await;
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
        let probe = self.send_as_client(&sid, Method::POST, "").await;
        let is_polling = probe.status() == StatusCode::OK;
        if !is_polling {
            let (parts, body) = probe.into_parts();
            let body = to_bytes(body, RESPONSE_BYTES_MAX).await.unwrap_or_default();
            if is_unknown_session(&body) {
                return Response::from_parts(parts, Body::from(body));
            }
        }
        let guard = if is_polling {
            WebSocketGuard::acquire(self.upgrades.get_or_create(&sid))
        } else {
            None
        };
        let upgrade = hyper::upgrade::on(&mut request);
        let (library, request) = (self.library.clone(), without_headers(request));
        tokio::spawn(async move {
            let Some(mut stream) = stream(upgrade).await else { return };
            // A session has at most one WebSocket. Any other is closed without affecting the session.
            let Some(guard) = guard else { return };
            match timeout(UPGRADE_TIMEOUT, await_upgrade(&mut stream, &guard)).await {
                Ok(Ok(buffered)) => {
                    if let Some(connection) = request.extensions().get::<Connection>() {
                        connection.adopt_session(&sid);
                    }
                    pass_to_library(
                        library,
                        ReplayStream::upgraded(stream, buffered, guard),
                        request,
                    )
                    .await;
                }
                Ok(Err(error)) => {
                    debug!(socket.id = sid, %error, "WebSocket upgrade failed: continuing with polling");
                }
                Err(_) => {
                    debug!(socket.id = sid, "WebSocket upgrade timed out: continuing with polling");
                }
            }
        });
        accepted
    }
}

/// Passes a body on packet by packet, each after its [`Traffic::delay_for`].
fn delay_events(body: Body, traffic: Arc<Traffic>) -> Body {
    let pieces = body.into_data_stream().map_ok(|mut chunk| {
        stream::iter(std::iter::from_fn(move || {
            let end = chunk.iter().position(|byte| *byte == SEPARATOR);
            let piece = chunk.split_to(end.map_or(chunk.len(), |at| at + 1));
            (!piece.is_empty()).then_some(Ok::<_, axum::Error>(piece))
        }))
    });
    let mut starts_packet = true;
    Body::from_stream(pieces.try_flatten().and_then(move |piece| {
        let delay = starts_packet.then(|| traffic.delay_for(&piece)).flatten();
        starts_packet = piece.ends_with(&[SEPARATOR]);
        async move {
            if let Some(delay) = delay {
                delay.await;
            }
            Ok(piece)
        }
    }))
}

/// Drops the request's headers, and copies its URI out of the connection's read buffer. The library keeps the request
/// for the life of the socket, which would otherwise keep the whole buffer alive.
fn without_headers(request: Request) -> Request {
    let (mut parts, body) = request.into_parts();
    parts.headers = HeaderMap::new();
    if let Ok(uri) = parts.uri.to_string().parse() {
        parts.uri = uri;
    }
    Request::from_parts(parts, body)
}

async fn stream(upgrade: OnUpgrade) -> Option<TokioIo<Upgraded>> {
    upgrade.await.ok().map(TokioIo::new)
}

async fn pass_to_library(
    mut library: SocketIoService<Router>,
    stream: ReplayStream<TokioIo<Upgraded>>,
    request: Request,
) {
    // The session may never get a socket that could be disconnected.
    if let Some(connection) = request.extensions().get::<Connection>() {
        connection.close_with(&stream.traffic().account);
    }
    // Boxed, because the library's tasks reserve space for several copies of the stream.
    if let Err(error) = library.call((Box::new(stream), request.map(|_| ()))).await {
        debug!(%error, "the Socket.IO library rejected a WebSocket");
    }
}

/// Returns whether the body is the library's error for an unknown session.
fn is_unknown_session(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct EngineIoError {
        code: String,
    }
    serde_json::from_slice::<EngineIoError>(body).is_ok_and(|error| error.code == "1")
}

/// Returns the same response as the library does for a bad transport request.
fn bad_request() -> Response {
    error(r#"{"code":"3","message":"Bad request"}"#)
}

fn error(body: &'static str) -> Response {
    (StatusCode::BAD_REQUEST, [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// Guard for a poll in progress. Closes the session if it is dropped before the poll is answered.
struct PollGuard<'a> {
    disconnector: &'a Disconnector,
    sid: Option<String>,
}

impl PollGuard<'_> {
    fn complete(mut self) {
        self.sid = None;
    }
}

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        if let Some(sid) = self.sid.take() {
            debug!(socket.id = sid, "a poll was aborted");
            self.disconnector.close_polling(sid);
        }
    }
}
