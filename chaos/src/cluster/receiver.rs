//! A studio's receiver of webhooks. It records every request, and refuses some so that they are retried.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::error::{ErrorContext as _, HarnessError};
use crate::record::{History, HistoryLine};

/// One in this many requests is refused.
const REFUSAL_INTERVAL: u64 = 16;

/// A running receiver, which stops when it is dropped.
pub(crate) struct Receiver {
    address: SocketAddr,
    _server: JoinSet<()>,
}

impl Receiver {
    pub(super) async fn start(history: Arc<History>) -> Result<Self, HarnessError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.context("listen for webhooks")?;
        let address = listener.local_addr().context("listen for webhooks")?;
        let (mut server, count) = (JoinSet::new(), Arc::new(AtomicU64::new(1)));
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (history, count) = (history.clone(), count.clone());
                let service = service_fn(move |request| {
                    let number = count.fetch_add(1, Ordering::Relaxed);
                    receive(request, !number.is_multiple_of(REFUSAL_INTERVAL), history.clone())
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(Self { address, _server: server })
    }

    /// Returns the settings that make a node send its webhooks here.
    pub(super) fn settings(&self) -> [(String, String); 2] {
        let secret = "whsec_YSBzZWNyZXQgb2YgdGhpcyBydW4gZm9yIHdlYmhvb2tz";
        [("WEBHOOK_URL", format!("http://{}/", self.address)), ("WEBHOOK_SECRET", secret.into())]
            .map(|(name, value)| (name.to_owned(), value))
    }
}

async fn receive(
    request: Request<Incoming>,
    is_accepted: bool,
    history: Arc<History>,
) -> Result<Response<Empty<Bytes>>, hyper::Error> {
    let id = request.headers().get("webhook-id").and_then(|id| id.to_str().ok());
    let item = id.unwrap_or_default().to_owned();
    let body = request.into_body().collect().await?.to_bytes();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let answer = [&body["type"], &body["data"]["roomId"]].map(|it| it.as_str().unwrap_or("?"));
    let about = if is_accepted { "webhook" } else { "webhook-refused" }.to_owned();
    history.write(|t| HistoryLine::Observation {
        t,
        about,
        node: 0,
        item,
        answer: answer.join(" "),
    });
    if body["type"] == "battle.ended" {
        let (data, about) = (&body["data"], "webhook-result".to_owned());
        let no_winner = if data["isAborted"] == true { "aborted" } else { "draw" };
        let answer = data["winner"]["id"].as_str().unwrap_or(no_winner).to_owned();
        let item = data["roomId"].as_str().unwrap_or_default().to_owned();
        history.write(|t| HistoryLine::Observation { t, about, node: 0, item, answer });
    }
    let mut response = Response::new(Empty::new());
    if !is_accepted {
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    }
    Ok(response)
}
