//! The way to one client: what is said to it comes in the order in which it was said, whoever says it.
//!
//! A socket's writer is woken by the first thing that is said, and writes it at once. A turn is told in
//! some ten messages by a thread that is not the writer's, so each of them would cost a wake-up and a
//! write of its own. [`together`] keeps what is said by its thread until all of it is, and hands it over
//! in one go.
//!
//! Newer clients begin to listen for a match only after they have seen that they are queued. What comes in the same
//! moment is missed for good. So there is a rest between the two, in which events wait and answers pass.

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

/// Things that may wait for the runtime that writes, and events that may rest; a client for whom there are more is cut.
const WAITS_MAX: usize = 4_096;
/// How long a client needs to see that it is queued, if it gets several packets at once, and if it gets each by itself.
const REST_POLLING: Duration = Duration::from_millis(100);
const REST_WEBSOCKET: Duration = Duration::from_millis(20);

thread_local! {
    /// To whom this thread has something to say; `None` outside of [`together`].
    static HELD: RefCell<Option<Vec<Arc<Line>>>> = const { RefCell::new(None) };
}

/// What waits until all is said.
enum Said {
    Event(Event),
    Answer(AckSender, Box<RawValue>),
    /// What follows is not for a client that is still learning that it is queued.
    Rest,
}

enum Event {
    /// One of the game's, with its argument.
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

/// The arguments of an event, told one by one.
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
    /// In the order in which it was said; at most [`WAITS_MAX`].
    said: Vec<Said>,
    /// Events that are older than all that; at most [`WAITS_MAX`]. `None`: there is no rest.
    resting: Option<Vec<Said>>,
    /// When the client has seen that it is queued.
    rest_until: Option<Instant>,
}

/// See the module's text.
pub(super) struct Line {
    id: SocketId,
    player: PlayerId,
    io: SocketRef,
    cutter: Cutter,
    cut: AtomicBool,
    closed: CancellationToken,
    waits: Mutex<Waits>,
    /// Where a rest ends.
    runtime: Handle,
}

/// Runs this, and hands what it says to sockets over at once, by a task of the runtime that writes.
pub(crate) fn together(runtime: &Handle, say: impl FnOnce()) {
    /// Also if it panics.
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
    /// To be called where the runtime is that writes.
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

    /// Answers an event.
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

    /// The client has just been told that it is queued.
    pub(super) fn queued(&self) {
        let rest = match self.io.transport_type() {
            TransportType::Polling => REST_POLLING,
            TransportType::Websocket => REST_WEBSOCKET,
        };
        self.waits.lock().rest_until = Some(Instant::now() + rest);
    }

    /// Events that are told from here on wait until the client has seen that it is queued.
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

    /// Keeps something for later, if this thread says more.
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

    /// Says an event now, behind what waits; or later, in a rest.
    fn say(
        self: &Arc<Self>,
        now: impl FnOnce(&SocketRef) -> Result<(), SendError>,
        later: impl FnOnce() -> Option<Said>,
    ) {
        // Whoever waits here comes behind it; what is said is only queued.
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

    /// Queues all that waits, up to the first that doesn't go.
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
        // Its memory serves again.
        waits.said = all;
        passed
    }

    fn said(&self, result: Result<(), SendError>) {
        match result {
            Ok(()) => {}
            Err(SendError::Socket(SocketError::InternalChannelFull)) => self.cut(Cut::SlowReader),
            Err(error) => debug!(socket.id = %self.id, %error, "nothing sent: the socket is going"),
        }
    }

    /// Cuts the transport, so that the client reconnects by itself.
    pub(super) fn cut(&self, why: Cut) {
        if self.cut.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = why.text(), "cut a socket");
        self.cutter.cut(&self.io, why);
        // Also where the library has nothing left to close: then it would never say so.
        self.closed.cancel();
    }

    /// Ends the connection so that the client does not come back by itself.
    pub(super) fn dismiss(self: &Arc<Self>, why: Cut) {
        if self.cut.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = why.text(), "dismiss a socket");
        self.end_rest();
        self.cutter.dismiss(&self.io, why);
        self.closed.cancel();
    }
}

fn as_text<T: Serialize>(value: &T) -> Option<Box<RawValue>> {
    match serde_json::value::to_raw_value(value) {
        Ok(text) => Some(text),
        Err(error) => {
            debug!(%error, "nothing sent: it can't be written");
            None
        }
    }
}

/// Keeps an event for the end of a rest.
fn keep(resting: &mut Vec<Said>, said: Said) -> Result<(), SendError> {
    if resting.len() >= WAITS_MAX {
        return Err(SendError::Socket(SocketError::InternalChannelFull));
    }
    resting.push(said);
    Ok(())
}
