//! The receiving side of a test client. It reads frames, replies to pings, records everything in order of arrival, and
//! applies deltas to the client's copy of the battle state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::StreamExt;
use futures::stream::SplitStream;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio_tungstenite::tungstenite::Message;

use super::codec::{self, Frame};
use super::patch;
use super::raw::Stream;

/// One received item.
#[derive(Clone, Debug)]
pub(crate) enum Record {
    /// Engine.IO handshake.
    Opened(Value),
    /// The namespace connection succeeded.
    Connected { socket: String },
    /// The namespace connection was refused.
    Refused(String),
    /// An event.
    Event(Event),
    /// The ack for an event that the client sent.
    Ack { id: u64, args: Vec<Value> },
    /// The connection closed.
    Closed { reason: String },
}

/// A received event.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) args: Vec<Value>,
    /// The raw frame, for tests that check that something is absent from it.
    pub(crate) raw: String,
    /// For a `battleEvent`, this client's state after the event.
    pub(crate) state: Option<Arc<Value>>,
}

impl Event {
    /// Returns the first argument, or null if there is none.
    pub(crate) fn arg(&self) -> &Value {
        self.args.first().unwrap_or(&Value::Null)
    }
}

/// Everything received on one connection.
pub(super) struct Inbound {
    pub(super) records: Mutex<Vec<Record>>,
    pub(super) record_count: watch::Sender<usize>,
    pub(super) replies_to_pings: AtomicBool,
    /// The battle state after each message, with its sequence number. Includes the full state from a reconnect.
    pub(super) states: Mutex<Vec<(i64, Arc<Value>)>>,
    /// Whether `states` starts from a full state instead of from the battle's first message.
    has_base: AtomicBool,
    /// Id of the ack that carries the full state to start from.
    pub(super) base_ack: AtomicU64,
}

/// Returns the events among the records.
pub(crate) fn events(records: &[Record]) -> impl DoubleEndedIterator<Item = &Event> {
    records.iter().filter_map(|record| match record {
        Record::Event(event) => Some(event),
        _ => None,
    })
}

impl Inbound {
    pub(super) fn new() -> Self {
        Self {
            records: Mutex::default(),
            record_count: watch::Sender::default(),
            replies_to_pings: AtomicBool::new(true),
            states: Mutex::default(),
            has_base: AtomicBool::new(false),
            base_ack: AtomicU64::new(u64::MAX),
        }
    }

    /// Reads frames until the connection closes.
    pub(super) async fn read(
        self: Arc<Self>,
        mut source: SplitStream<Stream>,
        out: mpsc::Sender<Message>,
    ) {
        let reason = loop {
            match source.next().await {
                None => break "end of stream".to_owned(),
                Some(Err(error)) => break error.to_string(),
                Some(Ok(Message::Close(frame))) => break format!("close frame {frame:?}"),
                Some(Ok(Message::Text(text))) => match codec::decode(&text) {
                    Ok(Frame::Ping) => {
                        if self.replies_to_pings.load(Ordering::Relaxed) {
                            let _ = out.send(Message::text(codec::PONG)).await;
                        }
                    }
                    Ok(Frame::Noop) => {}
                    Ok(Frame::Close | Frame::Disconnect) => {
                        break format!("the server disconnected: {text}");
                    }
                    Ok(Frame::Open(open)) => self.push(Record::Opened(open)),
                    Ok(Frame::Connected(payload)) => {
                        let socket = payload["sid"].as_str().unwrap_or_default().to_owned();
                        self.push(Record::Connected { socket });
                    }
                    Ok(Frame::Refused(text)) => self.push(Record::Refused(text)),
                    Ok(Frame::Ack(id, args)) => {
                        if let (true, [ack]) =
                            (id == self.base_ack.load(Ordering::Relaxed), args.as_slice())
                        {
                            self.set_base(&ack["data"]);
                        }
                        self.push(Record::Ack { id, args });
                    }
                    Ok(Frame::Event(name, args)) => {
                        if name == "ping" && self.replies_to_pings.load(Ordering::Relaxed) {
                            let _ = out.send(Message::text(codec::event("pong", &[], None))).await;
                        }
                        if let Err(reason) = self.event(name, args, &text) {
                            break reason;
                        }
                    }
                    Err(reason) => break reason,
                },
                Some(Ok(_)) => {}
            }
        };
        self.push(Record::Closed { reason });
    }

    fn event(&self, name: String, args: Vec<Value>, raw: &str) -> Result<(), String> {
        let mut event = Event { name, args, raw: raw.to_owned(), state: None };
        match event.name.as_str() {
            // Messages without a sequence id are not part of the battle's sequence.
            "battleEvent" if event.arg()["sequenceId"].is_i64() => {
                let sequence = event.arg()["sequenceId"].as_i64().expect("just checked");
                event.state = self
                    .apply_delta(sequence, event.arg().get("stateDelta"))
                    .map_err(|reason| format!("{reason}: {raw}"))?;
            }
            "battleReconnect" => {
                if let Some(full) = event.arg().get("fullBattleState") {
                    self.set_base(full);
                }
            }
            _ => {}
        }
        self.push(Record::Event(event));
        Ok(())
    }

    /// Applies a message's delta and returns the new state. Returns `None` if there is no state to patch, as on a
    /// reconnected socket that has not received the full state yet.
    fn apply_delta(
        &self,
        sequence: i64,
        delta: Option<&Value>,
    ) -> Result<Option<Arc<Value>>, String> {
        let mut states = self.states.lock();
        // A new battle starts from an empty state, regardless of any earlier battle.
        let last = states.last().filter(|_| sequence > 0).cloned();
        let mut state = match last {
            None if sequence > 0 => return Ok(None),
            None => Arc::new(json!({})),
            // The message is already included in the full state.
            Some((base, _)) if sequence <= base && self.has_base.load(Ordering::Relaxed) => {
                return Ok(None);
            }
            // After a reconnect, the server resends the ends of the last skills, because a client may be waiting for
            // them.
            Some((last, _)) if sequence <= last && delta.is_none() => return Ok(None),
            Some((last, _)) if sequence != last + 1 => {
                return Err(format!("message {sequence} follows message {last}"));
            }
            Some((_, state)) => state,
        };
        if let Some(delta) = delta {
            patch::apply(Arc::make_mut(&mut state), delta)
                .map_err(|reason| format!("the delta does not apply: {reason}"))?;
        }
        states.push((sequence, state.clone()));
        Ok(Some(state))
    }

    fn set_base(&self, state: &Value) {
        let sequence = state["sequenceId"].as_i64().unwrap_or(-1);
        self.has_base.store(true, Ordering::Relaxed);
        self.states.lock().push((sequence, Arc::new(state.clone())));
    }

    fn push(&self, record: Record) {
        let mut records = self.records.lock();
        records.push(record);
        self.record_count.send_replace(records.len());
    }
}
