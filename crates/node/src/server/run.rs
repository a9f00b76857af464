//! The serving loop: accepts connections and serves requests until it is stopped.
//!
//! The listener and the stop signal are arguments, so that tests can supply their own. Nagle's algorithm is disabled on
//! every connection, because a turn is a few hundred latency-sensitive bytes. A connection whose client vanishes or
//! stalls always times out, after a time that depends on its state (`crates/gateway/src/net.rs`, `run/body.rs`).
//!
//! The port responds from the start. While the Raft log is being replayed, it reports that ([`while_starting`]), so
//! that a starting node is not mistaken for a dead one.

use std::borrow::Borrow;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::header::HOST;
use axum::http::{Method, StatusCode};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse as _, Redirect};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serverv2_boardgame::lobby;
use serverv2_config::{Mode, Settings};
use serverv2_gateway::health::LocalReadiness;
use serverv2_gateway::net;
use serverv2_gateway::net::{AcceptedStream, Connection, LocalConnections};
use serverv2_raft::log_limited;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use tracing::{debug, info, warn};

use crate::app::App;
use crate::pages::{play, site, workbench};
use crate::rest;

mod body;

use body::TimedBody;

/// Size of a connection's read buffer. A request whose request line and headers do not fit gets a 431.
pub const HEADER_BYTES_MAX: usize = 64 * 1024;
/// Timeout for in-flight requests to complete when the server stops.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum timeout for committing to the Raft log that this node is draining.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for transferring leadership.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for committing to the Raft log that this node has left.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for connections to close after they have been disconnected.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay after a failed accept, which usually means that there are no file descriptors left.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Minimum interval between log lines about refused connections.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Builds the complete service for the port.
pub fn service(app: &Arc<App>) -> Router {
    service_with(app, Router::new())
}

/// Builds the routes, merges `extra_routes` into them, and adds the layers, outermost last.
fn service_with(app: &Arc<App>, extra_routes: Router) -> Router {
    let has_workbench =
        app.settings.mode == Mode::Dev && workbench::rules_dir(&app.settings).is_some();
    let others = play::routes(app).merge(crate::deploy::route::routes(app));
    let routes = rest::with_first_use(rest::router(app.clone(), others, has_workbench), app);
    let routes = routes.merge(extra_routes).layer(from_fn_with_state(app.clone(), site::serve));
    let routes = app.gateway.wrap_routes(routes);
    let routes = rest::with_exclusion(routes, app.readiness.clone());
    let service = rest::with_cors(rest::with_metrics(routes, app), &app.settings, Some(app));
    let lobby = rest::with_metrics(lobby::routes(app.boardgames.clone()), app);
    let service = serverv2_boardgame::wrap(service, lobby, app.boardgames.clone());
    rest::with_path_normalisation(service, app, &play::ROUTES)
}

/// Serves until `stop` completes, then lets in-flight requests finish and closes the remaining connections.
pub async fn run(listener: TcpListener, app: Arc<App>, stop: impl Future<Output = ()>) {
    run_with(listener, app, Router::new(), stop).await;
}

/// Like [`run`], with additional routes.
pub async fn run_with(
    listener: TcpListener,
    app: Arc<App>,
    extra_routes: Router,
    stop: impl Future<Output = ()>,
) {
    let stop = async {
        stop.await;
        app.readiness.drain();
        if app.cluster.has_peers() && !app.cluster.is_removed() {
            drain(&app).await;
        }
        app.service.stop();
        if let Some(registration) = &app.registration {
            registration.leave().await;
        }
    };
    let service = service_with(&app, extra_routes);
    let polling_closer = app.gateway.spawn_polling_closer(service.clone());
    serve_until(listener, &app.connections, &service, stop).await;
    if let Some(polling_closer) = polling_closer {
        polling_closer.abort();
    }
    app.connections.close_all();
    if timeout(CLOSE_TIMEOUT, app.connections.all_closed()).await.is_err() {
        warn!(open = app.connections.count(), "some connections are still open");
    }
}

/// Drains a node of a multi-node cluster before it stops: gives load balancers time to notice, moves its battles to
/// other coordinators, transfers leadership, disconnects clients gradually, and then leaves.
async fn drain(app: &App) {
    let settings = &app.settings;
    // Move the battles first, so that their players get further updates from nodes that stay.
    let notice_deadline = Instant::now() + settings.drain_notice;
    if !app.cluster.drain(settings.drain_notice.max(DRAIN_TIMEOUT)).await {
        warn!("failed to move battles to other coordinators; they stay here until this node stops");
    }
    sleep_until(notice_deadline).await;
    // Proposals made in the meantime are answered by the new leader.
    if let Some(leader) = app.cluster.transfer_leadership(LEADER_TRANSFER_TIMEOUT).await {
        info!(leader = leader.0, "transferred leadership");
    }
    app.service.drain(settings.drain_period).await;
    if !app.cluster.leave(app.service.grace_ms(), LEAVE_TIMEOUT).await {
        warn!("failed to notify the other nodes that this node is leaving");
    }
}

/// Serves the routes of a starting node until `start` completes.
pub async fn while_starting<T>(
    listener: &TcpListener,
    connections: &Arc<LocalConnections>,
    readiness: &Arc<LocalReadiness>,
    settings: &Settings,
    start: impl Future<Output = T>,
) -> T {
    let service =
        rest::with_cors(rest::starting_router(readiness.clone(), settings), settings, None);
    let started = CancellationToken::new();
    let start = async {
        let result = start.await;
        started.cancel();
        result
    };
    tokio::join!(start, serve_until(listener, connections, &service, started.cancelled())).0
}

/// Accepts and serves connections until `stop` completes, then waits briefly for pending responses. An owned listener
/// is closed before that wait: a proxy can safely retry a refused connection, but not one that is reset later.
pub async fn serve_until(
    listener: impl Borrow<TcpListener>,
    connections: &Arc<LocalConnections>,
    service: &Router,
    stop: impl Future<Output = ()>,
) {
    let draining = CancellationToken::new();
    let mut requests = JoinSet::new();
    let mut refused = RefusedConnections::default();
    let mut stop = pin!(stop);
    let port: &TcpListener = listener.borrow();
    loop {
        tokio::select! {
            () = &mut stop => break,
            Some(_) = requests.join_next(), if !requests.is_empty() => {}
            accepted = port.accept() => match accepted {
                Ok((stream, peer)) => match serve(stream, peer, connections, service, &draining) {
                    Some(task) => drop(requests.spawn(task)),
                    None => refused.count(connections),
                },
                Err(error) => {
                    log_limited!(warn, error; %error, "failed to accept a connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
        }
    }
    drop(listener);
    draining.cancel();
    let finished = async { while requests.join_next().await.is_some() {} };
    if timeout(REQUEST_TIMEOUT, finished).await.is_err() {
        debug!("aborting unfinished requests");
    }
}

/// Returns a task that serves one connection until its last response or its upgrade, or `None` if there are too many
/// connections.
fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    connections: &Arc<LocalConnections>,
    service: &Router,
    draining: &CancellationToken,
) -> Option<impl Future<Output = ()> + Send + 'static> {
    if let Err(error) = net::set_options(&stream) {
        debug!(%error, "a client disconnected before it was served");
    }
    let stream = connections.admit(stream, peer)?;
    let (connections, service, draining) = (connections.clone(), service.clone(), draining.clone());
    Some(async move {
        let handle = stream.connection().clone();
        let Some(accept_config) = connections.accept_config() else {
            if connections.try_count_address(&handle) {
                serve_http(stream, handle, service, draining).await;
            }
            return;
        };
        // Boxed, so that the handshake before HTTP uses memory only while it runs.
        let accepted = tokio::select! {
            accepted = Box::pin(accept_config.accept(stream, &handle)) => accepted,
            () = draining.cancelled() => return,
        };
        if !connections.try_count_address(&handle) {
            return debug!(address = %handle.address(), "an IP address has too many connections");
        }
        match accepted {
            Ok(AcceptedStream::Plain(stream)) if accept_config.wants_tls(&handle) => {
                serve_http(stream, handle, redirect_to_tls(service), draining).await;
            }
            Ok(AcceptedStream::Plain(stream)) => {
                serve_http(stream, handle, service, draining).await;
            }
            Ok(AcceptedStream::Tls(stream)) => serve_http(stream, handle, service, draining).await,
            Err(error) => debug!(%error, "a connection failed during its handshake"),
        }
    })
}

/// Service for plain HTTP on a TLS port. Serves only the monitoring routes, redirects other `GET` and `HEAD` requests
/// to HTTPS, and rejects the rest.
fn redirect_to_tls(service: Router) -> Router {
    Router::new().fallback(async move |request: Request| {
        let uri = request.uri();
        if ["/health", "/ready", "/metrics"].contains(&uri.path()) {
            return service.oneshot(request).await.into_response();
        }
        let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
        match (host, uri.path_and_query()) {
            (Some(host), Some(path)) if [Method::GET, Method::HEAD].contains(request.method()) => {
                Redirect::permanent(&format!("https://{host}{path}")).into_response()
            }
            _ => (StatusCode::FORBIDDEN, "this port requires https\n").into_response(),
        }
    })
}

/// Serves HTTP on one stream until its last response or its upgrade.
pub(crate) async fn serve_http<S>(
    stream: S,
    handle: Connection,
    service: Router,
    draining: CancellationToken,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let handler = service_fn(move |request: hyper::Request<Incoming>| {
        let (service, handle) = (service.clone(), handle.clone());
        handle.start_request(request.headers());
        async move {
            let connection = handle.clone();
            let mut request = request.map(|body| TimedBody::body(body, connection));
            request.extensions_mut().insert(handle.clone());
            let rejection = net::client::rejection(&handle, request.headers());
            let Ok(response) = match rejection {
                Some(response) => Ok(response),
                None => service.oneshot(request).await,
            };
            if response.status() != StatusCode::SWITCHING_PROTOCOLS {
                handle.finish_request();
            }
            Ok::<_, Infallible>(response.map(|body| handle.count_response(body)))
        }
    });
    let connection = http1::Builder::new()
        // The stream has its own timeout, which distinguishes slow headers from an idle connection.
        .header_read_timeout(None)
        .max_buf_size(HEADER_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), handler)
        .with_upgrades();
    let mut connection = pin!(connection);
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = draining.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        debug!(%error, "a connection ended early");
    }
}

/// Counts connections refused because of the limit. They are logged in batches, so that a connection flood does not
/// flood the logs.
#[derive(Default)]
struct RefusedConnections {
    since_report: u64,
    reported: Option<Instant>,
}

impl RefusedConnections {
    fn count(&mut self, connections: &LocalConnections) {
        self.since_report += 1;
        if self.reported.is_none_or(|at| at.elapsed() >= REFUSAL_LOG_INTERVAL) {
            let open = connections.count();
            warn!(
                refused = self.since_report,
                open,
                "too many connections; closing new ones; add a node, or raise CONNECTIONS_MAX"
            );
            (self.since_report, self.reported) = (0, Some(Instant::now()));
        }
    }
}

#[cfg(test)]
mod tests;
