//! The outbox of one client. Messages are delivered in the order in which they were sent, from any thread.
//!
//! A socket's writer wakes on the first message and writes it immediately. A turn produces about ten messages on
//! another thread, each of which would cost its own wake-up and write. [`together`] buffers the messages that its
//! thread sends and flushes them at once.
//!
//! Newer clients start listening for a match only after they have processed the ack that they are queued, and miss a
//! match that arrives at the same time. A short pause separates the two, during which events are held and acks are
//! still sent.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::ser::SerializeTuple;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serverv2_machine::{PlayerId, SocketId};
use socketioxide::extract::{AckSender, SocketRef};
use socketioxide::{SendError, SocketError, TransportType};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::counters::Cut;
use super::cutter::Cutter;

/// Maximum number of buffered messages, and of events held during a pause. A client that exceeds it is disconnected.
const WAITS_MAX: usize = 4_096;
/// Time that a client needs to process its queue ack: with polling, which delivers packets in batches, and with a
/// WebSocket.
const REST_POLLING: Duration = Duration::from_millis(100);
const REST_WEBSOCKET: Duration = Duration::from_millis(20);

thread_local! {
    /// The outboxes in which this thread has buffered messages. `None` outside [`together`].
    static HELD: RefCell<Option<Vec<Arc<Line>>>> = const { RefCell::new(None) };
}

/// A buffered message.
enum Said {
    Event(Event),
    Answer(AckSender, Box<RawValue>),
    /// Marks the start of events that must wait until the client has processed its queue ack.
    Rest,
}

enum Event {
    /// A game event with its single argument.
    Own(&'static str, Box<RawValue>),
    Other(Box<str>, Arguments),
}

impl Event {
    fn emit(&self, io: &SocketRef) -> Result<(), SendError> {
        match self {
            Self::Own(name, argument) => io.emit(name, argument),
            Self::Other(name, arguments) => io.emit(name, arguments),
        }
    }
}

/// An event's arguments, serialised as separate values.
struct Arguments(Vec<Box<RawValue>>);

impl Serialize for Arguments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|argument| tuple.serialize_element(argument))?;
        tuple.end()
    }
}

#[derive(Default)]
struct Waits {
    /// Buffered messages in send order. At most [`WAITS_MAX`].
    said: Vec<Said>,
    /// Events held by the current pause, all older than the buffered messages. At most [`WAITS_MAX`]. `None` if there
    /// is no pause.
    resting: Option<Vec<Said>>,
    /// The time by which the client will have processed its queue ack.
    rest_until: Option<Instant>,
}

/// The ordered outbox of one socket.
pub(super) struct Line {
    id: SocketId,
    player: PlayerId,
    io: SocketRef,
    cutter: Cutter,
    cut: AtomicBool,
    closed: CancellationToken,
    waits: Mutex<Waits>,
    /// The runtime on which the timer of a pause runs.
    runtime: Handle,
}

/// Runs the closure, buffering the messages that it sends, and then flushes them in one task on the sockets' runtime.
pub(crate) fn together(runtime: &Handle, say: impl FnOnce()) {
    /// Flushes on drop, so that it also happens after a panic.
    struct Handing<'a>(&'a Handle);
    impl Drop for Handing<'_> {
        fn drop(&mut self) {
            let lines = HELD.take().unwrap_or_default();
            if !lines.is_empty() {
                self.0.spawn(async move { lines.iter().for_each(|line| line.hand_over()) });
            }
        }
    }
    HELD.set(Some(Vec::new()));
    let _handing = Handing(runtime);
    say();
}

impl Line {
    /// Must be called on the runtime that writes to the sockets.
    pub(super) fn new(
        id: SocketId,
        player: PlayerId,
        io: SocketRef,
        cutter: Cutter,
        closed: CancellationToken,
    ) -> Arc<Self> {
        let (cut, waits) = Default::default();
        let runtime = Handle::current();
        Arc::new(Self { id, player, io, cutter, cut, closed, waits, runtime })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Sends an event with one argument.
    pub(super) fn tell<T: Serialize>(self: &Arc<Self>, event: &'static str, argument: &T) {
        let later = || Some(Said::Event(Event::Own(event, as_text(argument)?)));
        if !self.holds(later) {
            self.say(|io| io.emit(event, argument), later);
        }
    }

    /// Sends an event with a tuple of arguments.
    pub(super) fn tell_all<T: Serialize>(self: &Arc<Self>, event: &str, arguments: &T) {
        let later = || {
            let arguments = serde_json::from_str(as_text(arguments)?.get()).ok()?;
            Some(Said::Event(Event::Other(event.into(), Arguments(arguments))))
        };
        self.say(|io| io.emit(event, arguments), later);
    }

    /// Sends the ack for an event.
    pub(super) fn answer<T: Serialize>(self: &Arc<Self>, ack: AckSender, answer: &T) {
        let mut ack = Some(ack);
        if self.holds(|| Some(Said::Answer(ack.take()?, as_text(answer)?))) {
            return;
        }
        if let Some(ack) = ack {
            let mut waits = self.waits.lock();
            let before = self.pass_on(&mut waits);
            let said = before.and_then(|()| ack.send(answer));
            drop(waits);
            self.said(said);
        }
    }

    /// Records that the client has just been sent its queue ack.
    pub(super) fn queued(&self) {
        let rest = match self.io.transport_type() {
            TransportType::Polling => REST_POLLING,
            TransportType::Websocket => REST_WEBSOCKET,
        };
        self.waits.lock().rest_until = Some(Instant::now() + rest);
    }

    /// Holds all further events until the client has processed its queue ack.
    pub(super) fn rest(self: &Arc<Self>) {
        if !self.holds(|| Some(Said::Rest)) {
            let mut waits = self.waits.lock();
            let before = self.pass_on(&mut waits);
            self.begin_rest(&mut waits);
            drop(waits);
            self.said(before);
        }
    }

    fn begin_rest(self: &Arc<Self>, waits: &mut Waits) {
        if let Some(resting) = &mut waits.resting {
            return resting.push(Said::Rest);
        }
        let until = waits.rest_until.take().filter(|until| *until > Instant::now());
        if let Some(until) = until {
            waits.resting = Some(Vec::new());
            let line = self.clone();
            self.runtime.spawn(async move {
                sleep_until(until).await;
                line.end_rest();
            });
        }
    }

    fn end_rest(self: &Arc<Self>) {
        let mut waits = self.waits.lock();
        let later = std::mem::take(&mut waits.said);
        waits.said = waits.resting.take().unwrap_or_default();
        waits.said.extend(later);
        let passed = self.pass_on(&mut waits);
        drop(waits);
        self.said(passed);
    }

    /// Buffers a message if this thread is inside [`together`], and returns whether it is.
    fn holds(self: &Arc<Self>, said: impl FnOnce() -> Option<Said>) -> bool {
        let fits = HELD.with_borrow_mut(|held| {
            let lines = held.as_mut()?;
            let Some(said) = said() else { return Some(true) };
            if !lines.iter().any(|line| Arc::ptr_eq(line, self)) {
                lines.push(Arc::clone(self));
            }
            let mut waits = self.waits.lock();
            let fits = waits.said.len() < WAITS_MAX;
            if fits {
                waits.said.push(said);
            }
            Some(fits)
        });
        if fits == Some(false) {
            self.cut(Cut::SlowReader);
        }
        fits.is_some()
    }

    /// Sends an event after the buffered messages, or holds it during a pause.
    fn say(
        self: &Arc<Self>,
        now: impl FnOnce(&SocketRef) -> Result<(), SendError>,
        later: impl FnOnce() -> Option<Said>,
    ) {
        // The lock keeps concurrent senders in order. Sending only enqueues, so it is held briefly.
        let mut waits = self.waits.lock();
        let before = self.pass_on(&mut waits);
        let said = before.and_then(|()| match &mut waits.resting {
            Some(resting) => later().map_or(Ok(()), |said| keep(resting, said)),
            None => now(&self.io),
        });
        drop(waits);
        self.said(said);
    }

    fn hand_over(self: &Arc<Self>) {
        let passed = self.pass_on(&mut self.waits.lock());
        self.said(passed);
    }

    /// Enqueues all buffered messages on the socket, stopping at the first failure.
    fn pass_on(self: &Arc<Self>, waits: &mut Waits) -> Result<(), SendError> {
        let mut all = std::mem::take(&mut waits.said);
        let passed = all.drain(..).try_for_each(|said| match said {
            Said::Answer(ack, answer) => ack.send(&answer),
            Said::Rest => {
                self.begin_rest(waits);
                Ok(())
            }
            Said::Event(event) => match &mut waits.resting {
                Some(resting) => keep(resting, Said::Event(event)),
                None => event.emit(&self.io),
            },
        });
        // Reuse the allocation.
        waits.said = all;
        passed
    }

    fn said(&self, result: Result<(), SendError>) {
        match result {
            Ok(()) => {}
            Err(SendError::Socket(SocketError::InternalChannelFull)) => self.cut(Cut::SlowReader),
            Err(error) => debug!(socket.id = %self.id, %error, "message not sent: the socket is closing"),
        }
    }

    /// Closes the transport, so that the client reconnects automatically.
    pub(super) fn cut(&self, why: Cut) {
        if self.cut.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = why.text(), "disconnecting a socket");
        self.cutter.cut(&self.io, why);
        // The library reports no close if it has nothing left to close, so signal it here.
        self.closed.cancel();
    }

    /// Disconnects the client so that it does not reconnect automatically.
    pub(super) fn dismiss(self: &Arc<Self>, why: Cut) {
        if self.cut.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = why.text(), "dismissing a socket");
        self.end_rest();
        self.cutter.dismiss(&self.io, why);
        self.closed.cancel();
    }
}

fn as_text<T: Serialize>(value: &T) -> Option<Box<RawValue>> {
    match serde_json::value::to_raw_value(value) {
        Ok(text) => Some(text),
        Err(error) => {
            debug!(%error, "message not sent: it cannot be serialised");
            None
        }
    }
}

/// Holds an event until the pause ends.
fn keep(resting: &mut Vec<Said>, said: Said) -> Result<(), SendError> {
    if resting.len() >= WAITS_MAX {
        return Err(SendError::Socket(SocketError::InternalChannelFull));
    }
    resting.push(said);
    Ok(())
}
