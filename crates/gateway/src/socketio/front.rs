//! Requests to `/socket.io/`, before the socket library has them: where its transports differ from the
//! existing server's, clients and proxies must not notice.
//!
//! * The library pings in the moment in which a session opens, and whoever wrote a client by hand takes
//!   that for the answer to his first packet. This ping is answered here; the first one that a client sees comes
//!   after `pingInterval`.
//! * The library ends a polling session whose websocket fails, as it does behind many a proxy. So the
//!   websocket is tried here (`upgrade.rs`), and the library has it once the client has moved to it.
//! * A poll that its client gives up may have been told something: the session ends, and the client begins another.
//! * A session that polls has no connection of its own that would be counted. So sessions are counted here.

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

/// Time in which a client must have moved to the websocket that it tries.
pub const UPGRADE_PATIENCE: Duration = Duration::from_secs(10);
/// Time for the library's first ping, which comes at once.
const PING_PATIENCE: Duration = Duration::from_secs(1);
/// Bytes of an open packet, or of a refusal.
const ANSWER_BYTES_MAX: usize = 4_096;
/// Engine.IO packets.
const PONG: &str = "3";
const NOOP: &str = "6";

/// The library, and what stands before it.
pub(super) struct Front {
    library: SocketIoService<Router>,
    upgrades: Arc<Upgrades>,
    cutter: Cutter,
    /// For sessions that begin by polling.
    places: Arc<Semaphore>,
}

/// Of one session, until the library forgets the request with which it began.
#[derive(Clone)]
struct Place(#[expect(dead_code, reason = "held")] Arc<OwnedSemaphorePermit>);

/// What the query says of the transport.
#[derive(Deserialize)]
struct Asked {
    #[serde(rename = "EIO")]
    protocol: String,
    transport: String,
    sid: Option<String>,
}

/// An open packet.
#[derive(Deserialize)]
struct Opened {
    sid: String,
}

/// Answers what is for the library, and passes everything else on.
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
        // Refused there, with a reason.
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
    /// `polling_max`: how many sessions there may be that have begun by polling.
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

    /// Asks the library in the name of a polling session's client.
    async fn ask(&self, sid: &str, method: Method, packet: &'static str) -> Response {
        let uri = format!("/socket.io/?EIO=4&transport=polling&sid={sid}");
        match Request::builder().method(method).uri(uri).body(Body::from(packet)) {
            Ok(request) => self.library(request).await,
            // No id of the library's.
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
            // Nothing else can wait for a client that does not know of its session yet.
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
            // The library has given nothing yet, so nothing is lost.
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

    /// Accepts a websocket for a session that polls, which goes on until the client has moved.
    async fn try_websocket(&self, mut request: Request, sid: String) -> Response {
        let Ok(accepted) = create_response_with_body(&request, Body::empty) else {
            return bad_request();
        };
        // Nothing said: whether there is such a session, and whether it polls.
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
            // A session has one websocket; another one is closed, and the session goes on.
            let Some(trial) = trial else { return };
            match timeout(UPGRADE_PATIENCE, moved(&mut stream, &trial)).await {
                Ok(Ok(heard)) => {
                    if let Some(connection) = request.extensions().get::<Connection>() {
                        connection.carry(&sid);
                    }
                    hand_over(library, Staged::moved(stream, heard, trial), request).await;
                }
                Ok(Err(error)) => {
                    debug!(socket.id = sid, %error, "a websocket failed: polling goes on");
                }
                Err(_) => debug!(socket.id = sid, "a websocket came to nothing: polling goes on"),
            }
        });
        accepted
    }
}

/// The request with which a session begins.
fn beginning(request: Request) -> Request {
    let mut request = unshared(request);
    request.extensions_mut().insert(Knocks::default());
    request
}

/// Address and headers are parts of the buffer that the request was read into: who keeps one of them, as the library does
/// for as long as a socket is open, keeps all of it. This is the same request with bytes of its own.
fn unshared(request: Request) -> Request {
    let (mut parts, body) = request.into_parts();
    let mut headers = HeaderMap::with_capacity(parts.headers.len());
    for (name, value) in &parts.headers {
        let name = HeaderName::from_bytes(name.as_str().as_bytes());
        let value = HeaderValue::from_bytes(value.as_bytes());
        // What was a header is one again.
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
        debug!(%error, "the library refused a websocket");
    }
}

/// The library's refusal of a session that it does not have.
fn is_unknown(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Refused {
        code: String,
    }
    serde_json::from_slice::<Refused>(body).is_ok_and(|refused| refused.code == "1")
}

/// As the library refuses what fits no transport.
fn bad_request() -> Response {
    let body = r#"{"code":"3","message":"Bad request"}"#;
    (StatusCode::BAD_REQUEST, [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// A poll that is being served. Dropped before it is answered, it ends its session.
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
            debug!(socket.id = sid, "a poll was given up");
            self.cutter.close_polling(sid);
        }
    }
}
