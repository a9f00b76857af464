//! Minimal Socket.IO client over WebSocket. It responds to both kinds of ping, delivers events in order, and reports
//! for each request whether it was acked.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::stream::{BoxStream, SplitSink};
use futures::{SinkExt as _, StreamExt as _};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::codec::{self, Frame};
use super::http;
use super::ledger::{LedgerWriter, request_of};
use super::npm::{NpmClient, NpmSender};
use crate::record::ledger::LedgerEvent;

/// Stream of received frames. An error ends the stream and gives the reason.
type FrameStream = BoxStream<'static, Result<String, String>>;

/// Capacity of the send queue.
const SEND_QUEUE_CAPACITY: usize = 64;
/// Capacity of the event queue. Larger than a whole battle.
const EVENT_QUEUE_CAPACITY: usize = 8_192;
/// Interval at which a socket with a ledger notes that it is being run.
const AWAKE_INTERVAL: Duration = Duration::from_millis(20);

/// Connection parameters: the server address, the source address and the credentials.
#[derive(Clone, Debug)]
pub(crate) struct ConnectOptions {
    pub(crate) address: SocketAddr,
    pub(crate) from: Ipv4Addr,
    pub(crate) player: String,
    pub(crate) session: String,
    pub(crate) token: Option<String>,
    /// Further parameters of the handshake, which need no escaping.
    pub(crate) query: Vec<(&'static str, String)>,
    /// The official client, if it is to be used instead of the built-in one.
    pub(crate) npm_client: Option<NpmClient>,
    /// The session's ledger, and the index of the node.
    pub(crate) ledger: Option<(Arc<LedgerWriter>, usize)>,
}

/// Error of a connection attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConnectError {
    /// The server rejected the connection with this message.
    Rejected(String),
    /// The connection failed or timed out.
    Lost(String),
}

/// An event received on a socket.
#[derive(Clone, Debug)]
pub(crate) enum SocketEvent {
    /// A server event and its argument.
    Push(String, Value),
    /// The connection ended. Always the last event.
    Disconnected { by_server: bool, reason: String },
}

/// Result of emitting an event with an ack.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum AckResult {
    Success(Value),
    Error {
        code: String,
        details: String,
    },
    /// No ack: the connection ended first, or the request timed out.
    NoAck(String),
}

/// Pending acks by id. `None` once the connection has ended.
type PendingAcks = Arc<Mutex<Option<BTreeMap<u64, oneshot::Sender<Value>>>>>;

/// A frame to send, and its entry in the ledger.
type Outgoing = (String, Option<LedgerEvent>);

/// A socket's access to its session's ledger, if that has one.
#[derive(Clone)]
struct SocketLedger {
    socket: String,
    writer: Option<Arc<LedgerWriter>>,
}

impl SocketLedger {
    /// Adds an entry for something that cannot have happened before `earliest`.
    fn add(&self, earliest: Instant, event: LedgerEvent) {
        if let Some(writer) = &self.writer {
            writer.add(&self.socket, earliest.elapsed().as_millis() as u64, event);
        }
    }
}

/// A connected client. Dropping it closes the connection without a disconnect packet.
pub(crate) struct SocketClient {
    ledger: SocketLedger,
    out: mpsc::Sender<Outgoing>,
    events: mpsc::Receiver<SocketEvent>,
    pending_acks: PendingAcks,
    next_ack: AtomicU64,
    prompt: Mutex<Option<u64>>,
    task: JoinHandle<()>,
}

impl SocketClient {
    /// Connects and joins the default namespace.
    pub(crate) async fn connect(
        options: &ConnectOptions,
        timeout: Duration,
    ) -> Result<Self, ConnectError> {
        let connecting = tokio::time::timeout(timeout, Self::open(options));
        connecting.await.unwrap_or_else(|_| {
            // The node may still open the session, and then sees a player who has left.
            options.ledger.iter().for_each(|(ledger, _)| ledger.note(LedgerEvent::GaveUp));
            Err(ConnectError::Lost("no answer in time".to_owned()))
        })
    }

    async fn open(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let started_at = Instant::now();
        let (mut sink, mut incoming) = match &options.npm_client {
            Some(npm) => {
                let (sender, incoming) = npm.open(options);
                (FrameSink::Npm(sender), incoming)
            }
            None => open_built_in(options).await.map_err(ConnectError::Lost)?,
        };
        loop {
            let Some(frame) = incoming.next().await else {
                return Err(ConnectError::Lost("closed during the handshake".to_owned()));
            };
            match codec::decode(&frame.map_err(ConnectError::Lost)?) {
                Ok(Frame::Connected(ref body)) if let Some(id) = body["sid"].as_str() => {
                    options.npm_client.iter().for_each(NpmClient::mark_connected);
                    let (writer, node) = options.ledger.clone().unzip();
                    let ledger = SocketLedger { socket: id.to_owned(), writer };
                    ledger.add(started_at, LedgerEvent::Opened { node: node.unwrap_or_default() });
                    return Ok(Self::run(ledger, sink, incoming));
                }
                Ok(Frame::Refused(text)) => return Err(ConnectError::Rejected(text)),
                Ok(Frame::Ping) if sink.send(codec::PONG.to_owned()).await => {}
                Ok(Frame::Open(_) | Frame::Noop) => {}
                other => return Err(ConnectError::Lost(format!("unexpected frame: {other:?}"))),
            }
        }
    }

    fn run(ledger: SocketLedger, mut sink: FrameSink, source: FrameStream) -> Self {
        let (out, mut outgoing) = mpsc::channel::<Outgoing>(SEND_QUEUE_CAPACITY);
        let (event_tx, events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        let pending_acks: PendingAcks = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let written = ledger.clone();
        let writer = async move {
            while let Some((text, entry)) = outgoing.recv().await {
                if !sink.send(text).await {
                    break;
                }
                entry.into_iter().for_each(|entry| written.add(Instant::now(), entry));
            }
        };
        let acks = pending_acks.clone();
        let reader = read(source, ledger.clone(), out.clone(), event_tx, acks, Instant::now());
        // With one task for both, a request is in the ledger before its ack.
        let task = tokio::spawn(async move {
            tokio::join!(writer, reader);
        });
        let (next_ack, prompt) = (AtomicU64::new(0), Mutex::default());
        Self { ledger, out, events, pending_acks, next_ack, prompt, task }
    }

    /// Returns the socket id assigned by the server.
    pub(crate) fn id(&self) -> &str {
        &self.ledger.socket
    }

    /// Returns the prompt that the last ack has named.
    pub(crate) fn prompt(&self) -> Option<u64> {
        *self.prompt.lock()
    }

    /// Emits an event and waits for its ack.
    pub(crate) async fn emit_with_ack(
        &self,
        name: &str,
        args: &[&Value],
        timeout: Duration,
    ) -> AckResult {
        let id = self.next_ack.fetch_add(1, Ordering::Relaxed);
        let (ack_tx, ack_rx) = oneshot::channel();
        match self.pending_acks.lock().as_mut() {
            Some(pending_acks) => drop(pending_acks.insert(id, ack_tx)),
            None => return AckResult::NoAck("the connection is gone".to_owned()),
        }
        let request = async {
            let args: Vec<Value> = args.iter().copied().cloned().collect();
            let entry = LedgerEvent::Sent { ack: id, request: request_of(name, &args) };
            let sent = self.out.send((codec::event(name, &args, Some(id)), Some(entry))).await;
            sent.map_err(|_| "the connection is gone")?;
            ack_rx.await.map_err(|_| "the connection ended first")
        };
        let result = tokio::time::timeout(timeout, request).await;
        if let Some(pending_acks) = self.pending_acks.lock().as_mut() {
            pending_acks.remove(&id);
        }
        match result {
            Ok(Ok(envelope)) => {
                *self.prompt.lock() = envelope["prompt"].as_u64();
                read_envelope(&envelope)
            }
            Ok(Err(reason)) => AckResult::NoAck(reason.to_owned()),
            Err(_) => AckResult::NoAck("no answer in time".to_owned()),
        }
    }

    /// Receives the next event, or returns `None` on timeout.
    pub(crate) async fn next(&mut self, within: Duration) -> Option<SocketEvent> {
        match tokio::time::timeout(within, self.events.recv()).await {
            Ok(Some(event)) => Some(event),
            Ok(None) => Some(SocketEvent::Disconnected {
                by_server: false,
                reason: "already disconnected".to_owned(),
            }),
            Err(_) => None,
        }
    }

    /// Returns the next queued event without waiting.
    pub(crate) fn try_next(&mut self) -> Option<SocketEvent> {
        self.events.try_recv().ok()
    }

    /// Disconnects gracefully with a disconnect packet.
    pub(crate) async fn leave(self) {
        self.ledger.add(Instant::now(), LedgerEvent::Closed);
        let _ = self.out.send(("41".to_owned(), None)).await;
        // Give the writer time to send it. Losing it here is no different from losing it on the network.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn read_envelope(envelope: &Value) -> AckResult {
    let text = |key: &str| envelope[key].as_str().unwrap_or_default().to_owned();
    match envelope["status"].as_str() {
        Some("SUCCESS") => AckResult::Success(envelope["data"].clone()),
        Some("ERROR") => AckResult::Error { code: text("code"), details: text("details") },
        _ => AckResult::Error { code: "NOT_AN_ENVELOPE".to_owned(), details: envelope.to_string() },
    }
}

/// Sending half of a connection.
enum FrameSink {
    BuiltIn(SplitSink<WebSocketStream<TcpStream>, Message>),
    Npm(NpmSender),
}

impl FrameSink {
    /// Sends a frame. Returns false if the connection has ended.
    async fn send(&mut self, frame: String) -> bool {
        match self {
            Self::BuiltIn(sink) => sink.send(Message::text(frame)).await.is_ok(),
            Self::Npm(sender) => sender.send(&frame),
        }
    }
}

/// Opens a WebSocket with the built-in client and sends the connect packet.
async fn open_built_in(options: &ConnectOptions) -> Result<(FrameSink, FrameStream), String> {
    let stream =
        http::connect(options.address, options.from).await.map_err(|error| error.to_string())?;
    let url = format!(
        "ws://{}/socket.io/?playerId={}&sessionId={}{}&EIO=4&transport=websocket",
        options.address,
        options.player,
        options.session,
        options.query.iter().flat_map(|(name, value)| ["&", name, "=", value]).collect::<String>()
    );
    let opened = tokio_tungstenite::client_async(url, stream).await;
    let (stream, _) = opened.map_err(|error| error.to_string())?;
    let (sink, source) = stream.split();
    let incoming = source.filter_map(|message| {
        std::future::ready(match message {
            Ok(Message::Text(text)) => Some(Ok(text.to_string())),
            Ok(Message::Close(_)) => Some(Err("closed by the server".to_owned())),
            Ok(_) => None,
            Err(error) => Some(Err(error.to_string())),
        })
    });
    let mut frame_sink = FrameSink::BuiltIn(sink);
    if frame_sink.send(codec::connect(options.token.as_deref())).await {
        Ok((frame_sink, incoming.boxed()))
    } else {
        Err("the connection ended first".to_owned())
    }
}

async fn read(
    mut source: FrameStream,
    ledger: SocketLedger,
    out: mpsc::Sender<Outgoing>,
    event_tx: mpsc::Sender<SocketEvent>,
    pending_acks: PendingAcks,
    opened_at: Instant,
) {
    let (mut by_server, mut reason) = (false, "the stream ended".to_owned());
    // The last two times at which there was nothing to read. The runtime may not have looked again for the second, so a
    // frame has arrived at any time since the first.
    let mut idle_at = [opened_at; 2];
    loop {
        let frame = tokio::select! {
            biased;
            frame = source.next() => frame,
            () = tokio::time::sleep(AWAKE_INTERVAL), if ledger.writer.is_some() => {
                idle_at = [idle_at[1], Instant::now()];
                continue;
            }
        };
        let text = match frame {
            Some(Ok(text)) => text,
            Some(Err(end)) => {
                reason = end;
                break;
            }
            None => break,
        };
        let frame = codec::decode(&text);
        if let Some(event) = ledger.writer.as_ref().and_then(|it| it.event_of(frame.as_ref().ok()?))
        {
            ledger.add(idle_at[0], event);
        }
        match frame {
            Ok(Frame::Ping) => drop(out.try_send((codec::PONG.to_owned(), None))),
            Ok(Frame::Event(name, _)) if name == "ping" => {
                drop(out.try_send((codec::event("pong", &[], None), None)));
            }
            Ok(Frame::Event(name, args)) => {
                let argument = args.into_iter().next().unwrap_or_default();
                if event_tx.try_send(SocketEvent::Push(name, argument)).is_err() {
                    "the event queue is full".clone_into(&mut reason);
                    break;
                }
            }
            Ok(Frame::Ack(id, mut args)) if !args.is_empty() => {
                let waiter =
                    pending_acks.lock().as_mut().and_then(|pending_acks| pending_acks.remove(&id));
                if let Some(waiter) = waiter {
                    let _ = waiter.send(args.swap_remove(0));
                }
            }
            Ok(Frame::Disconnect) => by_server = true,
            Ok(Frame::Close) => "the transport was closed".clone_into(&mut reason),
            Ok(Frame::Open(_) | Frame::Noop | Frame::Connected(_) | Frame::Refused(_)) => {}
            Ok(Frame::Ack(..)) | Err(_) => {
                reason = format!("invalid frame: {}", text.chars().take(200).collect::<String>());
                break;
            }
        }
    }
    ledger.add(idle_at[0], LedgerEvent::Lost);
    // Dropping the senders fails all pending acks.
    drop(pending_acks.lock().take());
    let _ = event_tx.send(SocketEvent::Disconnected { by_server, reason }).await;
}

impl Drop for SocketClient {
    fn drop(&mut self) {
        self.ledger.add(Instant::now(), LedgerEvent::Closed);
        // The task owns both halves of the stream, so aborting it closes the connection.
        self.task.abort();
    }
}
