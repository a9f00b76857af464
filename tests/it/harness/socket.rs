//! A minimal Socket.IO test client that follows the protocol and hides nothing from a test.
//!
//! It records everything that it receives, in order. It replies to Engine.IO pings, replies to the application's `ping`
//! unless silenced, and patches its copy of the battle state with each `battleEvent`, as real clients do. It stays
//! below the server's rate limit. Tests that need to misbehave use [`super::raw::RawSocket`].

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;

use super::codec;
use super::inbound::Inbound;
pub(crate) use super::inbound::{Event, Record, events};
use super::raw::{Stream, dial_for};
use super::{DEADLINE, Server};

/// Minimum interval between events. It stays below a socket's limit of 20 per second with a burst of 60.
const SEND_INTERVAL: Duration = Duration::from_millis(55);
const BURST: u32 = 45;

/// Builder for a client connection.
#[derive(Clone)]
pub(crate) struct ClientBuilder {
    address: SocketAddr,
    query: String,
    token: Option<String>,
    from: Ipv4Addr,
    forwarded_for: Option<&'static str>,
}

impl ClientBuilder {
    /// Connects as this player without a session id, as legacy clients do.
    pub(crate) fn player(server: &Server, player: &str) -> Self {
        Self::query(server, &format!("playerId={player}&"))
    }

    /// Connects with this query string, which must be empty or end in `&`.
    pub(crate) fn query(server: &Server, query: &str) -> Self {
        Self {
            address: server.address(),
            query: query.to_owned(),
            token: None,
            from: Ipv4Addr::LOCALHOST,
            forwarded_for: None,
        }
    }

    /// Adds the player's id to the query.
    pub(crate) fn with_player(mut self, player: &str) -> Self {
        self.query = format!("playerId={player}&{}", self.query);
        self
    }

    /// Adds a persistent session id.
    pub(crate) fn session(mut self, session: &str) -> Self {
        self.query.push_str(&format!("sessionId={session}&"));
        self
    }

    /// Adds a token to the auth payload.
    pub(crate) fn token(mut self, token: &str) -> Self {
        self.token = Some(token.to_owned());
        self
    }

    /// Connects from another local IP address.
    pub(crate) fn from(mut self, from: Ipv4Addr) -> Self {
        self.from = from;
        self
    }

    /// Connects as a proxy that names this client.
    pub(crate) fn forwarded_for(mut self, client: &'static str) -> Self {
        self.forwarded_for = Some(client);
        self
    }

    /// Connects. Panics if the handshake is rejected.
    pub(crate) async fn open(self) -> Client {
        self.try_open().await.unwrap_or_else(|text| panic!("the handshake was rejected: {text}"))
    }

    /// Connects, or returns the rejection message.
    pub(crate) async fn try_open(self) -> Result<Client, String> {
        let stream = dial_for(self.address, self.from, &self.query, self.forwarded_for).await;
        let client = Client::start(stream);
        client.send(codec::connect(self.token.as_deref())).await;
        let reply = client.wait("reply to CONNECT", |records| {
            records.iter().find_map(|record| match record {
                Record::Connected { .. } => Some(Ok(())),
                Record::Refused(text) => Some(Err(text.clone())),
                Record::Closed { reason } => Some(Err(reason.clone())),
                _ => None,
            })
        });
        reply.await.map(|()| client)
    }
}

/// A connected client. Dropping it closes the connection.
pub(crate) struct Client {
    inbound: Arc<Inbound>,
    out: mpsc::Sender<Message>,
    tasks: [JoinHandle<()>; 2],
    next_ack: AtomicU64,
    /// Token bucket that paces outgoing events: the tokens left, and the time of the last refill.
    tokens: Mutex<(f64, Instant)>,
}

impl Client {
    fn start(stream: Stream) -> Self {
        let (mut sink, source) = stream.split();
        let (out, mut outgoing) = mpsc::channel::<Message>(256);
        let inbound = Arc::new(Inbound::new());
        let writer = tokio::spawn(async move {
            while let Some(message) = outgoing.recv().await {
                if sink.send(message).await.is_err() {
                    break;
                }
            }
        });
        let reader = tokio::spawn(inbound.clone().read(source, out.clone()));
        let tokens = Mutex::new((f64::from(BURST), Instant::now()));
        Self { inbound, out, tasks: [writer, reader], next_ack: AtomicU64::new(0), tokens }
    }

    /// Sends a text frame. Send errors are ignored, and show up as a missing reply.
    pub(crate) async fn send(&self, text: String) {
        let _ = self.out.send(Message::text(text)).await;
    }

    /// Emits an event without requesting an ack.
    pub(crate) async fn emit(&self, name: &str, args: &[Value]) {
        self.throttle().await;
        self.send(codec::event(name, args, None)).await;
    }

    /// Emits an event and returns the id of its ack.
    pub(crate) async fn emit_for_ack(&self, name: &str, args: &[Value]) -> u64 {
        self.throttle().await;
        let id = self.next_ack.fetch_add(1, Ordering::Relaxed);
        self.send(codec::event(name, args, Some(id))).await;
        id
    }

    /// Emits an event and returns the single argument of its ack.
    pub(crate) async fn request(&self, name: &str, args: &[Value]) -> Value {
        let id = self.emit_for_ack(name, args).await;
        self.ack(id, name).await
    }

    /// Waits for the ack of an earlier event.
    pub(crate) async fn ack(&self, id: u64, name: &str) -> Value {
        self.ack_within(DEADLINE, id, name).await
    }

    /// Like [`Client::ack`], with a custom timeout.
    pub(crate) async fn ack_within(&self, deadline: Duration, id: u64, name: &str) -> Value {
        let args = self
            .wait_within(deadline, &format!("ack of {name}"), |records| {
                records.iter().find_map(|record| match record {
                    Record::Ack { id: of, args } if *of == id => Some(args.clone()),
                    _ => None,
                })
            })
            .await;
        assert_eq!(args.len(), 1, "an ack has exactly one argument: {args:?}");
        args.into_iter().next().expect("checked above")
    }

    /// Like [`Client::ack`], but returns `None` if the connection closes first.
    pub(crate) async fn ack_or_close(&self, id: u64) -> Option<Value> {
        let found = self.wait("ack or end of the connection", |records| {
            records.iter().find_map(|record| match record {
                Record::Ack { id: of, args } if *of == id => Some(args.first().cloned()),
                Record::Closed { .. } => Some(None),
                _ => None,
            })
        });
        found.await
    }

    /// Like [`Client::request`], but returns `None` if the connection closes first.
    pub(crate) async fn request_or_close(&self, name: &str, args: &[Value]) -> Option<Value> {
        let id = self.emit_for_ack(name, args).await;
        self.ack_or_close(id).await
    }

    /// Emits an event, asserts that it succeeds, and returns the ack's data, or `Null` if there is none.
    pub(crate) async fn ok(&self, name: &str, args: &[Value]) -> Value {
        let reply = self.request(name, args).await;
        assert_eq!(reply["status"], "SUCCESS", "{name} {args:?}: {reply}");
        reply["data"].clone()
    }

    /// Emits an event, asserts that it is rejected, and returns the error code and details.
    pub(crate) async fn rejected(&self, name: &str, args: &[Value]) -> (String, String) {
        let reply = self.request(name, args).await;
        assert_eq!(reply["status"], "ERROR", "{name} {args:?}: {reply}");
        let text = |key: &str| reply[key].as_str().unwrap_or_default().to_owned();
        let code = text("code");
        let stable = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
        assert!(!code.is_empty() && code.chars().all(stable), "not a stable code: {reply}");
        (code, text("details"))
    }

    /// Waits until `find` returns a value for the records received since connecting.
    pub(crate) async fn wait<T>(&self, what: &str, find: impl FnMut(&[Record]) -> Option<T>) -> T {
        self.wait_within(DEADLINE, what, find).await
    }

    /// Like [`Client::wait`], with a custom timeout.
    pub(crate) async fn wait_within<T>(
        &self,
        deadline: Duration,
        what: &str,
        mut find: impl FnMut(&[Record]) -> Option<T>,
    ) -> T {
        let mut record_count = self.inbound.record_count.subscribe();
        let found = async {
            loop {
                record_count.borrow_and_update();
                let closed = {
                    let records = self.inbound.records.lock();
                    if let Some(found) = find(&records) {
                        return Ok(found);
                    }
                    matches!(records.last(), Some(Record::Closed { .. }))
                };
                if closed {
                    return Err("the connection ended");
                }
                record_count.changed().await.expect("the client owns the sender");
            }
        };
        match tokio::time::timeout(deadline, found).await {
            Ok(Ok(found)) => found,
            Ok(Err(why)) => panic!("no {what}: {why}\n{}", self.transcript()),
            Err(_) => panic!("no {what} within {deadline:?}\n{}", self.transcript()),
        }
    }

    /// Waits for the first event with this name that satisfies `predicate`.
    pub(crate) async fn event_where(
        &self,
        name: &str,
        predicate: impl Fn(&Event) -> bool,
    ) -> Event {
        self.wait(&format!("event {name}"), |records| {
            events(records).find(|event| event.name == name && predicate(event)).cloned()
        })
        .await
    }

    /// Waits for the first event with this name.
    pub(crate) async fn event(&self, name: &str) -> Event {
        self.event_where(name, |_| true).await
    }

    /// Returns all events with this name so far.
    pub(crate) fn events(&self, name: &str) -> Vec<Event> {
        events(&self.inbound.records.lock()).filter(|event| event.name == name).cloned().collect()
    }

    /// Returns everything received so far.
    pub(crate) fn records(&self) -> Vec<Record> {
        self.inbound.records.lock().clone()
    }

    /// Waits until the connection closes, and returns the reason.
    pub(crate) async fn closed_within(&self, deadline: Duration) -> String {
        self.wait_within(deadline, "end of the connection", |records| match records.last() {
            Some(Record::Closed { reason }) => Some(reason.clone()),
            _ => None,
        })
        .await
    }

    /// Returns whether the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        matches!(self.inbound.records.lock().last(), Some(Record::Closed { .. }))
    }

    /// Returns the socket id that the server assigned.
    pub(crate) fn socket_id(&self) -> String {
        let records = self.inbound.records.lock();
        let id = records.iter().find_map(|record| match record {
            Record::Connected { socket } => Some(socket.clone()),
            _ => None,
        });
        id.expect("only connected clients are returned")
    }

    /// Stops replying to `ping`.
    pub(crate) fn go_silent(&self) {
        self.inbound.replies_to_pings.store(false, Ordering::Relaxed);
    }

    /// Fetches and returns the state of a running battle, and applies later deltas to it, as a reconnecting client
    /// does.
    pub(crate) async fn resume(&self) -> Value {
        let id = self.next_ack.fetch_add(1, Ordering::Relaxed);
        self.inbound.base_ack.store(id, Ordering::Relaxed);
        self.send(codec::event("getState", &[], Some(id))).await;
        let reply = self.ack(id, "getState").await;
        assert_eq!(reply["status"], "SUCCESS", "{reply}");
        reply["data"].clone()
    }

    /// Waits for the message with this sequence number, and returns the client's state after it.
    pub(crate) async fn state_after(&self, sequence: i64) -> Arc<Value> {
        self.wait(&format!("message {sequence}"), |_| {
            let states = self.inbound.states.lock();
            states.iter().rev().find(|(of, _)| *of == sequence).map(|(_, state)| state.clone())
        })
        .await
    }

    /// Makes a harmless round trip, so that everything the server sent earlier has arrived.
    pub(crate) async fn settle(&self) {
        self.ok("getServerState", &[]).await;
    }

    /// Leaves the namespace and closes the connection cleanly.
    pub(crate) async fn leave(self) {
        self.send("41".to_owned()).await;
        let _ = self.out.send(Message::Close(None)).await;
        let _ = tokio::time::timeout(
            Duration::from_secs(2),
            self.inbound.record_count.subscribe().wait_for(|_| self.is_closed()),
        )
        .await;
    }

    /// Drops the connection without a close handshake.
    pub(crate) fn disconnect(self) {
        drop(self);
    }

    /// Returns the most recent records, for test failure messages.
    pub(crate) fn transcript(&self) -> String {
        let records = self.inbound.records.lock();
        let shown = records.iter().skip(records.len().saturating_sub(12));
        let lines: Vec<String> = shown
            .map(|record| match record {
                Record::Event(event) => event.raw.chars().take(400).collect(),
                other => format!("{other:?}").chars().take(400).collect(),
            })
            .collect();
        format!("last of {} records:\n{}", records.len(), lines.join("\n"))
    }

    async fn throttle(&self) {
        let wait = {
            let mut tokens = self.tokens.lock();
            let earned = tokens.1.elapsed().as_secs_f64() / SEND_INTERVAL.as_secs_f64();
            *tokens = ((tokens.0 + earned).min(f64::from(BURST)) - 1.0, Instant::now());
            if tokens.0 < 0.0 { SEND_INTERVAL.mul_f64(-tokens.0) } else { Duration::ZERO }
        };
        tokio::time::sleep(wait).await;
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // Aborting the tasks drops both halves of the stream, which closes the connection.
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}
