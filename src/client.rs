//! A minimal client for the wire protocol: REST over HTTP and Socket.IO over a WebSocket (docs/protocol §3.1
//! lists the frames). Used by the demo.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use tokio::sync::{mpsc, oneshot};
use tokio_tungstenite::tungstenite::Message;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Timeout for a single response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of unread events per client. A demo battle produces a few hundred.
const EVENTS_MAX: usize = 4_096;

/// Error returned by a client operation.
#[derive(Debug, thiserror::Error)]
#[error("{operation}: {reason}")]
pub(crate) struct ClientError {
    /// The operation that failed.
    pub(crate) operation: &'static str,
    /// The cause of the failure.
    pub(crate) reason: String,
}

impl ClientError {
    fn failed(operation: &'static str) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |reason| Self { operation, reason: reason.to_string() }
    }
}

/// Sends a request with a JSON body and returns the response's `data`.
pub(crate) async fn rest(method: &str, url: &str, body: &Json) -> Result<Json, ClientError> {
    let mut reply = exchange(method, url, body.to_string()).await?;
    if reply["success"] != true {
        return Err(ClientError::failed("send a REST request")(&reply));
    }
    Ok(reply["data"].take())
}

/// Sends a GET request and returns the whole response body.
pub(crate) async fn get(url: &str) -> Result<Json, ClientError> {
    exchange("GET", url, String::new()).await
}

async fn exchange(method: &str, url: &str, body: String) -> Result<Json, ClientError> {
    let failed = |reason: &dyn std::fmt::Display| {
        ClientError::failed("send a REST request")(&format!("{method} {url}: {reason}"))
    };
    let request = hyper::Request::builder()
        .method(method)
        .uri(url)
        .header("content-type", "application/json")
        .body(Full::new(bytes::Bytes::from(body)))
        .map_err(|e| failed(&e))?;
    let client = Client::builder(TokioExecutor::new()).build_http();
    let reply = async {
        let response = client.request(request).await.map_err(|e| failed(&e))?;
        let bytes = response.into_body().collect().await.map_err(|e| failed(&e))?.to_bytes();
        serde_json::from_slice(&bytes).map_err(|e| failed(&e))
    };
    tokio::time::timeout(TIMEOUT, reply).await.map_err(|e| failed(&e))?
}

type Acks = Arc<Mutex<HashMap<u64, oneshot::Sender<Json>>>>;

/// A connected socket.
pub(crate) struct Socket {
    frames: mpsc::Sender<String>,
    acks: Acks,
    next_ack: u64,
    events: mpsc::Receiver<(String, Json)>,
    /// Cancelled when the connection is lost, after which no pending ack can arrive.
    lost: CancellationToken,
    /// Closes the connection on drop.
    _open: DropGuard,
}

impl Socket {
    /// Connects over a WebSocket. Returns once the server has confirmed the namespace
    /// connection.
    pub(crate) async fn connect(
        base: &str,
        (player, session): (&str, &str),
    ) -> Result<Self, ClientError> {
        let failed = ClientError::failed("connect over WebSocket");
        let host = base.strip_prefix("http://").ok_or_else(|| failed(&"not an http:// URL"))?;
        let query = format!("playerId={player}&sessionId={session}&EIO=4&transport=websocket");
        let url = format!("ws://{host}/socket.io/?{query}");
        let (stream, _) = tokio_tungstenite::connect_async(url).await.map_err(|e| failed(&e))?;
        let (mut sink, mut source) = stream.split();
        let (frames, mut outgoing) = mpsc::channel::<String>(64);
        let (event_tx, events) = mpsc::channel(EVENTS_MAX);
        let (confirm, confirmed) = oneshot::channel::<Result<(), String>>();
        let acks = Acks::default();
        let lost = CancellationToken::new();
        let closed = CancellationToken::new();
        let open = closed.clone().drop_guard();
        let write = async move {
            while let Some(frame) = outgoing.recv().await {
                if sink.send(Message::text(frame)).await.is_err() {
                    return;
                }
            }
        };
        tokio::spawn(closed.clone().run_until_cancelled_owned(write));
        let read = {
            let (frames, acks) = (frames.clone(), acks.clone());
            let mut confirm = Some(confirm);
            let cancel_on_exit = lost.clone().drop_guard();
            async move {
                let _cancel_on_exit = cancel_on_exit;
                while let Some(Ok(message)) = source.next().await {
                    let Message::Text(text) = message else { continue };
                    let reply = match text.as_str() {
                        "2" => Some("3".to_owned()),
                        "42[\"ping\"]" => Some("42[\"pong\"]".to_owned()),
                        frame if frame.starts_with('0') => Some("40".to_owned()),
                        frame => {
                            receive(frame, &acks, &event_tx, &mut confirm);
                            None
                        }
                    };
                    if let Some(reply) = reply
                        && frames.send(reply).await.is_err()
                    {
                        break;
                    }
                }
            }
        };
        tokio::spawn(closed.run_until_cancelled_owned(read));
        let answer = tokio::time::timeout(TIMEOUT, confirmed).await.map_err(|e| failed(&e))?;
        answer
            .map_err(|_| failed(&"the connection was lost"))?
            .map_err(|rejection| failed(&rejection))?;
        Ok(Self { frames, acks, next_ack: 0, events, lost, _open: open })
    }

    /// Sends an event and waits for its acknowledgement's `data`.
    pub(crate) async fn emit_with_ack(
        &mut self,
        event: &str,
        payload: Option<&Json>,
    ) -> Result<Json, ClientError> {
        let failed = |reason: &dyn std::fmt::Display| {
            ClientError::failed("send a Socket.IO request")(&format!("{event}: {reason}"))
        };
        let (answer, ack_rx) = oneshot::channel();
        let ack = self.next_ack;
        self.next_ack += 1;
        self.acks.lock().insert(ack, answer);
        let arguments = payload.map_or_else(|| json!([event]), |payload| json!([event, payload]));
        self.frames.send(format!("42{ack}{arguments}")).await.map_err(|e| failed(&e))?;
        let answer = tokio::select! {
            biased;
            answer = tokio::time::timeout(TIMEOUT, ack_rx) => answer.map_err(|e| failed(&e))?.ok(),
            () = self.lost.cancelled() => None,
        };
        let mut answer = answer.ok_or_else(|| failed(&"the connection was lost"))?;
        if answer["status"] != "SUCCESS" {
            return Err(failed(&answer));
        }
        Ok(answer["data"].take())
    }

    /// Returns the next event other than a heartbeat, or `None` once the connection is lost. Fails on timeout.
    pub(crate) async fn event_or_loss(&mut self) -> Result<Option<(String, Json)>, ClientError> {
        let failed = ClientError::failed("wait for an event");
        tokio::time::timeout(TIMEOUT, self.events.recv()).await.map_err(|e| failed(&e))
    }

    /// Returns the next event other than a heartbeat. Fails on timeout or if the connection is lost.
    pub(crate) async fn event(&mut self) -> Result<(String, Json), ClientError> {
        let event = self.event_or_loss().await?;
        event.ok_or_else(|| ClientError::failed("wait for an event")(&"the connection was lost"))
    }
}

fn receive(
    frame: &str,
    acks: &Acks,
    event_tx: &mpsc::Sender<(String, Json)>,
    confirm: &mut Option<oneshot::Sender<Result<(), String>>>,
) {
    if frame.starts_with("40") || frame.starts_with("44") {
        if let Some(confirm) = confirm.take() {
            let _ = confirm.send(if frame.starts_with("40") {
                Ok(())
            } else {
                Err(frame[2..].to_owned())
            });
        }
    } else if let Some(rest) = frame.strip_prefix("43") {
        let digits = rest.find('[').unwrap_or(rest.len());
        let (id, arguments) = rest.split_at(digits);
        let waiting = id.parse().ok().and_then(|id: u64| acks.lock().remove(&id));
        if let (Some(waiting), Ok(Json::Array(mut all))) =
            (waiting, serde_json::from_str(arguments))
        {
            let _ = waiting.send(all.first_mut().map(Json::take).unwrap_or_default());
        }
    } else if let Some(arguments) = frame.strip_prefix("42")
        && let Ok(Json::Array(mut all)) = serde_json::from_str(arguments)
        && let Some(name) = all.first().and_then(Json::as_str).map(str::to_owned)
    {
        // If the channel is full or closed, events are no longer being read: the demo is over.
        let _ = event_tx.try_send((name, all.get_mut(1).map(Json::take).unwrap_or_default()));
    }
}

/// Iterates over the elements of a JSON array. Yields nothing for other values.
pub(crate) fn list(value: &Json) -> impl Iterator<Item = &Json> {
    value.as_array().into_iter().flatten()
}
