//! A benchmark player whose connection is read by a background task. The task timestamps each event, responds to both
//! kinds of heartbeat, and detects gaps in a battle's sequence numbers.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{SinkExt, StreamExt};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::recorder::{LatencyKind, Recorder};
use crate::harness::codec::{self, Frame};
use crate::harness::raw::{Stream, try_dial};

/// Timeout after which an awaited event counts as lost.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Capacity of the queue of received events.
const EVENT_QUEUE_CAPACITY: usize = 4_096;

/// An event received from the server.
#[derive(Debug)]
pub(crate) enum PlayerEvent {
    Ack(u64, Value),
    Matched,
    /// A numbered battle message, with its type.
    Event(String),
    RoomClosed,
}

/// The fields of a numbered battle message that a player reads. Parsing the rest would take CPU time from the servers.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BattleEvent {
    sequence_id: i64,
    #[serde(rename = "type")]
    kind: String,
}

impl BattleEvent {
    fn read(frame: &str) -> Option<Self> {
        serde_json::from_str(frame.strip_prefix(r#"42["battleEvent","#)?.strip_suffix(']')?).ok()
    }
}

/// What a battle message prompts the players to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prompt {
    /// Both players must choose.
    Turn,
    /// One or both players must switch pets. The available choices show which.
    Switch,
    /// The battle has ended.
    End,
}

impl Prompt {
    fn read(received: &PlayerEvent) -> Option<Self> {
        let PlayerEvent::Event(kind) = received else { return None };
        match kind.as_str() {
            "TURN_ACTION" => Some(Self::Turn),
            "FORCED_SWITCH" => Some(Self::Switch),
            "BATTLE_END" => Some(Self::End),
            _ => None,
        }
    }
}

/// Error for a lost connection or event. The loss has already been recorded.
#[derive(Debug)]
pub(crate) struct Lost;

/// A connected benchmark player.
pub(crate) struct Player {
    pub(crate) id: String,
    out: mpsc::Sender<String>,
    events: mpsc::Receiver<(Instant, PlayerEvent)>,
    next_ack: u64,
    /// Prompts that have been received but not yet consumed.
    prompts: VecDeque<Prompt>,
    recorder: Arc<Recorder>,
    task: JoinHandle<()>,
}

impl Player {
    /// Connects with a session unique to the player.
    pub(crate) async fn connect(
        node: SocketAddr,
        id: &str,
        token: Option<&str>,
        recorder: &Arc<Recorder>,
    ) -> Result<Self, Lost> {
        let query = format!("playerId={id}&sessionId=session-of-{}&", &id[..8]);
        let dialing = timeout(TIMEOUT, try_dial(node, Ipv4Addr::LOCALHOST, &query)).await;
        let Ok(Ok(mut stream)) = dialing else { return Err(lost(recorder)) };
        if stream.send(Message::text(codec::connect(token))).await.is_err() {
            return Err(lost(recorder));
        }
        let joined = async {
            while let Some(Ok(message)) = stream.next().await {
                match message.to_text().map(codec::decode) {
                    Ok(Ok(Frame::Connected(_))) => return true,
                    Ok(Ok(Frame::Refused(_))) => return false,
                    // The first ping arrives immediately.
                    Ok(Ok(Frame::Ping)) => drop(stream.send(Message::text(codec::PONG)).await),
                    _ => {}
                }
            }
            false
        };
        if !timeout(TIMEOUT, joined).await.unwrap_or(false) {
            return Err(lost(recorder));
        }
        let (out, outgoing) = mpsc::channel(64);
        let (event_tx, events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        let task = tokio::spawn(run_connection(stream, outgoing, event_tx, recorder.clone()));
        Ok(Self {
            id: id.to_owned(),
            out,
            events,
            next_ack: 0,
            prompts: VecDeque::new(),
            recorder: recorder.clone(),
            task,
        })
    }

    /// Waits for the next prompt in the player's battle.
    pub(crate) async fn next(&mut self) -> Result<Prompt, Lost> {
        loop {
            if let Some(next) = self.prompts.pop_front() {
                return Ok(next);
            }
            self.until(|_, received| matches!(received, PlayerEvent::Event(_))).await?;
        }
    }

    /// Emits an event and returns its ack id.
    pub(crate) async fn emit(&mut self, name: &str, args: &[Value]) -> Result<u64, Lost> {
        let id = self.next_ack;
        self.next_ack += 1;
        let sent = self.out.send(codec::event(name, args, Some(id))).await;
        sent.map(|()| id).map_err(|_| lost(&self.recorder))
    }

    /// Emits an event, waits for its ack and returns the ack's data.
    pub(crate) async fn request(&mut self, name: &str, args: &[Value]) -> Result<Value, Lost> {
        let started_at = Instant::now();
        let id = self.emit(name, args).await?;
        let mut ack = Value::Null;
        let is_ack = |_, received: &mut PlayerEvent| match received {
            PlayerEvent::Ack(of, value) if *of == id => {
                ack = value.take();
                true
            }
            _ => false,
        };
        let at = self.until(is_ack).await?;
        self.record_ack(name, started_at, at, &ack);
        Ok(ack["data"].take())
    }

    /// Records an ack's latency, and a rejection if it is one.
    pub(crate) fn record_ack(&self, name: &str, started_at: Instant, at: Instant, ack: &Value) {
        self.recorder.record_latency(LatencyKind::Ack, at.saturating_duration_since(started_at));
        if ack["status"] != "SUCCESS" {
            self.recorder.record_rejection(format!("{name}: {ack}"));
        }
    }

    /// Waits for an event that matches the predicate, skipping earlier ones. Returns its arrival time.
    pub(crate) async fn until(
        &mut self,
        mut predicate: impl FnMut(Instant, &mut PlayerEvent) -> bool,
    ) -> Result<Instant, Lost> {
        let found = async {
            while let Some((at, mut received)) = self.events.recv().await {
                self.prompts.extend(Prompt::read(&received));
                if predicate(at, &mut received) {
                    return Some(at);
                }
            }
            None
        };
        match timeout(TIMEOUT, found).await {
            Ok(Some(at)) => Ok(at),
            Ok(None) | Err(_) => Err(lost(&self.recorder)),
        }
    }
}

impl Drop for Player {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn lost(recorder: &Recorder) -> Lost {
    recorder.lost();
    Lost
}

/// Runs the connection until it closes or the player is dropped.
async fn run_connection(
    mut stream: Stream,
    mut outgoing: mpsc::Receiver<String>,
    event_tx: mpsc::Sender<(Instant, PlayerEvent)>,
    recorder: Arc<Recorder>,
) {
    let mut sequence = -1;
    loop {
        let text = tokio::select! {
            out = outgoing.recv() => {
                let Some(out) = out else { return };
                if stream.send(Message::text(out)).await.is_err() {
                    return;
                }
                continue;
            }
            message = stream.next() => match message {
                Some(Ok(Message::Text(text))) => text,
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => continue,
            },
        };
        let at = Instant::now();
        recorder.record_message(text.len());
        if let Some(BattleEvent { sequence_id, kind }) = BattleEvent::read(&text) {
            // A new battle starts at sequence number 0.
            if sequence_id != 0 && sequence_id != sequence + 1 {
                recorder.lost();
            }
            sequence = sequence_id;
            if event_tx.send((at, PlayerEvent::Event(kind))).await.is_err() {
                return;
            }
            continue;
        }
        let received = match codec::decode(&text) {
            Ok(Frame::Ping) => {
                let _ = stream.send(Message::text(codec::PONG)).await;
                continue;
            }
            Ok(Frame::Ack(id, mut args)) => PlayerEvent::Ack(id, args.pop().unwrap_or_default()),
            Ok(Frame::Event(name, _)) => match name.as_str() {
                "ping" => {
                    let pong = codec::event("pong", &[], None);
                    let _ = stream.send(Message::text(pong)).await;
                    continue;
                }
                "matchSuccess" => PlayerEvent::Matched,
                "roomClosed" => PlayerEvent::RoomClosed,
                _ => continue,
            },
            Ok(_) => continue,
            Err(_) => return,
        };
        // The player has been dropped.
        if event_tx.send((at, received)).await.is_err() {
            return;
        }
    }
}
