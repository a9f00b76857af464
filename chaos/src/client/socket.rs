//! Minimal Socket.IO client over WebSocket. It responds to both kinds of ping, delivers events in order, and reports
//! for each request whether it was acked.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{BoxStream, SplitSink};
use futures::{SinkExt as _, StreamExt as _};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::frames::{self, Frame};
use super::http;
use super::npm::{Line, Npm};

/// Stream of received frames. An error ends the stream and gives the reason.
type Heard = BoxStream<'static, Result<String, String>>;

/// Capacity of the send queue.
const UNSENT_MAX: usize = 64;
/// Capacity of the event queue. Larger than a whole battle.
const UNHEARD_MAX: usize = 8_192;

/// Connection parameters: the server address, the source address and the credentials.
#[derive(Clone, Debug)]
pub(crate) struct Dial {
    pub(crate) address: SocketAddr,
    pub(crate) from: Ipv4Addr,
    pub(crate) player: String,
    pub(crate) session: String,
    pub(crate) token: Option<String>,
    /// The official client, if it is to be used instead of the built-in one.
    pub(crate) npm: Option<Npm>,
}

/// Error of a connection attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NotIn {
    /// The server rejected the connection with this message.
    Refused(String),
    /// The connection failed or timed out.
    Lost(String),
}

/// An event received on a socket.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A server event and its argument.
    Push(String, Value),
    /// The connection ended. Always the last event.
    Gone { dismissed: bool, why: String },
}

/// Result of emitting an event with an ack.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Said {
    Success(Value),
    Error {
        code: String,
        details: String,
    },
    /// No ack: the connection ended first, or the request timed out.
    Nothing(String),
}

/// Pending acks by id. `None` once the connection has ended.
type Waiting = Arc<Mutex<Option<BTreeMap<u64, oneshot::Sender<Value>>>>>;

/// A connected client. Dropping it closes the connection without a disconnect packet.
pub(crate) struct Socket {
    id: String,
    out: mpsc::Sender<String>,
    events: mpsc::Receiver<Event>,
    waiting: Waiting,
    next_ack: AtomicU64,
    tasks: [JoinHandle<()>; 2],
}

impl Socket {
    /// Connects and joins the default namespace.
    pub(crate) async fn connect(dial: &Dial, patience: Duration) -> Result<Self, NotIn> {
        let connecting = tokio::time::timeout(patience, Self::open(dial));
        connecting.await.unwrap_or_else(|_| Err(NotIn::Lost("no answer in time".to_owned())))
    }

    async fn open(dial: &Dial) -> Result<Self, NotIn> {
        let (mut mouth, mut heard) = match &dial.npm {
            Some(npm) => {
                let (line, heard) = npm.open(dial);
                (Mouth::Npm(line), heard)
            }
            None => open_own(dial).await.map_err(NotIn::Lost)?,
        };
        loop {
            let Some(frame) = heard.next().await else {
                return Err(NotIn::Lost("closed during the handshake".to_owned()));
            };
            match frames::decode(&frame.map_err(NotIn::Lost)?) {
                Some(Frame::Connected(id)) => {
                    dial.npm.iter().for_each(Npm::connected);
                    return Ok(Self::run(id, mouth, heard));
                }
                Some(Frame::Refused(text)) => return Err(NotIn::Refused(text)),
                Some(Frame::Ping) if mouth.say(frames::PONG.to_owned()).await => {}
                Some(Frame::Open | Frame::Noop) => {}
                other => return Err(NotIn::Lost(format!("unexpected frame: {other:?}"))),
            }
        }
    }

    fn run(id: String, mut mouth: Mouth, source: Heard) -> Self {
        let (out, mut outgoing) = mpsc::channel::<String>(UNSENT_MAX);
        let (heard, events) = mpsc::channel(UNHEARD_MAX);
        let waiting: Waiting = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let writer = tokio::spawn(async move {
            while let Some(text) = outgoing.recv().await {
                if !mouth.say(text).await {
                    break;
                }
            }
        });
        let reader = tokio::spawn(read(source, out.clone(), heard, waiting.clone()));
        let next_ack = AtomicU64::new(0);
        Self { id, out, events, waiting, next_ack, tasks: [writer, reader] }
    }

    /// Returns the socket id assigned by the server.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Emits an event and waits for its ack.
    pub(crate) async fn ask(&self, name: &str, args: &[&Value], patience: Duration) -> Said {
        let id = self.next_ack.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        match self.waiting.lock().as_mut() {
            Some(waiting) => drop(waiting.insert(id, answer)),
            None => return Said::Nothing("the connection is gone".to_owned()),
        }
        let asking = async {
            let sent = self.out.send(frames::event(name, args, Some(id))).await;
            sent.map_err(|_| "the connection is gone")?;
            answered.await.map_err(|_| "the connection ended first")
        };
        let said = tokio::time::timeout(patience, asking).await;
        if let Some(waiting) = self.waiting.lock().as_mut() {
            waiting.remove(&id);
        }
        match said {
            Ok(Ok(envelope)) => read_envelope(&envelope),
            Ok(Err(why)) => Said::Nothing(why.to_owned()),
            Err(_) => Said::Nothing("no answer in time".to_owned()),
        }
    }

    /// Receives the next event, or returns `None` on timeout.
    pub(crate) async fn next(&mut self, within: Duration) -> Option<Event> {
        match tokio::time::timeout(within, self.events.recv()).await {
            Ok(Some(event)) => Some(event),
            Ok(None) => Some(Event::Gone { dismissed: false, why: "already disconnected".to_owned() }),
            Err(_) => None,
        }
    }

    /// Returns the next queued event without waiting.
    pub(crate) fn heard(&mut self) -> Option<Event> {
        self.events.try_recv().ok()
    }

    /// Disconnects gracefully with a disconnect packet.
    pub(crate) async fn leave(self) {
        let _ = self.out.send("41".to_owned()).await;
        // Give the writer time to send it. Losing it here is no different from losing it on the network.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn read_envelope(envelope: &Value) -> Said {
    let text = |key: &str| envelope[key].as_str().unwrap_or_default().to_owned();
    match envelope["status"].as_str() {
        Some("SUCCESS") => Said::Success(envelope["data"].clone()),
        Some("ERROR") => Said::Error { code: text("code"), details: text("details") },
        _ => Said::Error { code: "NOT_AN_ENVELOPE".to_owned(), details: envelope.to_string() },
    }
}

/// Sending half of a connection.
enum Mouth {
    Own(SplitSink<WebSocketStream<TcpStream>, Message>),
    Npm(Line),
}

impl Mouth {
    /// Sends a frame. Returns false if the connection has ended.
    async fn say(&mut self, frame: String) -> bool {
        match self {
            Self::Own(sink) => sink.send(Message::text(frame)).await.is_ok(),
            Self::Npm(line) => line.say(&frame),
        }
    }
}

/// Opens a WebSocket with the built-in client and sends the connect packet.
async fn open_own(dial: &Dial) -> Result<(Mouth, Heard), String> {
    let stream = http::connect(dial.address, dial.from).await.map_err(|error| error.to_string())?;
    let url = format!(
        "ws://{}/socket.io/?playerId={}&sessionId={}&EIO=4&transport=websocket",
        dial.address, dial.player, dial.session
    );
    let opened = tokio_tungstenite::client_async(url, stream).await;
    let (stream, _) = opened.map_err(|error| error.to_string())?;
    let (sink, source) = stream.split();
    let heard = source.filter_map(|message| {
        std::future::ready(match message {
            Ok(Message::Text(text)) => Some(Ok(text.to_string())),
            Ok(Message::Close(_)) => Some(Err("closed by the server".to_owned())),
            Ok(_) => None,
            Err(error) => Some(Err(error.to_string())),
        })
    });
    let mut mouth = Mouth::Own(sink);
    if mouth.say(frames::connect(dial.token.as_deref())).await {
        Ok((mouth, heard.boxed()))
    } else {
        Err("the connection ended first".to_owned())
    }
}

async fn read(
    mut source: Heard,
    out: mpsc::Sender<String>,
    heard: mpsc::Sender<Event>,
    waiting: Waiting,
) {
    let (mut dismissed, mut why) = (false, "the stream ended".to_owned());
    while let Some(frame) = source.next().await {
        let text = match frame {
            Ok(text) => text,
            Err(end) => {
                why = end;
                break;
            }
        };
        match frames::decode(&text) {
            Some(Frame::Ping) => drop(out.try_send(frames::PONG.to_owned())),
            Some(Frame::Event(name, _)) if name == "ping" => {
                drop(out.try_send(frames::event("pong", &[], None)));
            }
            Some(Frame::Event(name, argument)) => {
                if heard.try_send(Event::Push(name, argument)).is_err() {
                    "the event queue is full".clone_into(&mut why);
                    break;
                }
            }
            Some(Frame::Ack(id, answer)) => {
                let asker = waiting.lock().as_mut().and_then(|waiting| waiting.remove(&id));
                if let Some(asker) = asker {
                    let _ = asker.send(answer);
                }
            }
            Some(Frame::Dismissed) => dismissed = true,
            Some(Frame::Close) => "the transport was closed".clone_into(&mut why),
            Some(_) => {}
            None => {
                why = format!("invalid frame: {}", text.chars().take(200).collect::<String>());
                break;
            }
        }
    }
    // Dropping the senders fails all pending acks.
    drop(waiting.lock().take());
    let _ = heard.send(Event::Gone { dismissed, why }).await;
}

impl Drop for Socket {
    fn drop(&mut self) {
        // The tasks own both halves of the stream, so aborting them closes the connection.
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}
