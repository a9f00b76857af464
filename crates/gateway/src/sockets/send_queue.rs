//! The send queue of one client. Messages are delivered in the order in which they were sent, from any thread.
//!
//! A socket's writer wakes on the first message and writes it immediately. A turn produces about ten messages on
//! another thread, each of which would cost its own wake-up and write. [`batched`] buffers the messages that its
//! thread sends and flushes them at once.
//!
//! Newer clients start listening for a match only after they have processed the ack that they are queued, and miss a
//! match that arrives at the same time. A short pause separates the two, during which events are held and acks are
//! still sent. Other clients listen from the start, and get no pause.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::value::RawValue;
use serverv2_machine::{PlayerId, SocketId};
use serverv2_service::sockets::DisconnectReason;
use socketioxide::extract::{AckSender, SocketRef};
use socketioxide::{SendError, SocketError, TransportType};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::any_event::AnyEvent;
use super::disconnector::Disconnector;
use super::traffic::{Traffic, UNSENT_MESSAGES_MAX};
use crate::secret_id::Alias;

/// Number of messages for which an empty buffer keeps space.
const RETAINED_CAPACITY: usize = 256;
/// Time that a client needs to process its queue ack: with polling, which delivers packets in batches, and with a
/// WebSocket.
const PAUSE_POLLING: Duration = Duration::from_millis(100);
const PAUSE_WEBSOCKET: Duration = Duration::from_millis(20);

thread_local! {
    /// The send queues in which this thread has buffered messages. `None` outside [`batched`].
    static BATCHED_QUEUES: RefCell<Option<Vec<Arc<SendQueue>>>> = const { RefCell::new(None) };
}

/// The means to answer an event.
pub(crate) struct Ack {
    pub(crate) sender: AckSender,
    /// `None` if the client wants no answer.
    pub(crate) id: Option<i64>,
}

/// An ack that has not been sent yet.
pub(super) struct PendingAck {
    ack: Ack,
    /// Dropped with the ack, which wakes the socket's task. For a buffered ack, that happens on the task's own runtime.
    _sent: oneshot::Sender<()>,
}

impl PendingAck {
    /// The returned receiver completes once the ack has been sent or dropped.
    pub(super) fn new(ack: Ack) -> (Self, oneshot::Receiver<()>) {
        let (sent, receiver) = oneshot::channel();
        (Self { ack, _sent: sent }, receiver)
    }
}

/// A serialised message.
enum QueuedMessage {
    Event(Event),
    Ack(PendingAck, Box<RawValue>),
    /// Marks the start of events that must wait until the client has processed its queue ack.
    Pause,
}

enum Event {
    /// An event with a single argument.
    Single(&'static str, Box<RawValue>),
    Any(Arc<AnyEvent>),
}

#[derive(Default)]
struct SendBuffer {
    /// Buffered messages in send order. At most [`UNSENT_MESSAGES_MAX`].
    messages: Vec<QueuedMessage>,
    /// Events held by the current pause, all older than the buffered messages. At most [`UNSENT_MESSAGES_MAX`]. `None` if
    /// there is no pause.
    paused: Option<Vec<QueuedMessage>>,
    /// The time by which the client will have processed its queue ack.
    pause_until: Option<Instant>,
}

/// The ordered send queue of one socket.
pub(super) struct SendQueue {
    id: SocketId,
    player: PlayerId,
    /// The secret id that stands for the player in all that is sent.
    alias: Option<Alias>,
    io: SocketRef,
    pub(super) traffic: Arc<Traffic>,
    disconnector: Disconnector,
    disconnect: AtomicBool,
    closed: CancellationToken,
    buffer: Mutex<SendBuffer>,
    /// The runtime on which the timer of a pause runs.
    runtime: Handle,
}

/// Runs the closure, buffering the messages that it sends, and then flushes them in one task on the sockets' runtime.
///
/// Inside another batch, it flushes that one's messages too.
pub(crate) fn batched(runtime: &Handle, send: impl FnOnce()) {
    /// Flushes on drop, so that it also happens after a panic.
    struct FlushGuard<'a>(&'a Handle, bool);
    impl Drop for FlushGuard<'_> {
        fn drop(&mut self) {
            let send_queues = BATCHED_QUEUES.replace(self.1.then(Vec::new)).unwrap_or_default();
            if !send_queues.is_empty() {
                self.0.spawn(async move {
                    send_queues.iter().for_each(|send_queue| send_queue.flush());
                });
            }
        }
    }
    let outer = BATCHED_QUEUES.take();
    let _flush = FlushGuard(runtime, outer.is_some());
    BATCHED_QUEUES.set(Some(outer.unwrap_or_default()));
    send();
}

impl SendQueue {
    /// Must be called on the runtime that writes to the sockets.
    pub(super) fn new(
        id: SocketId,
        (player, alias): (PlayerId, Option<Alias>),
        io: SocketRef,
        traffic: Arc<Traffic>,
        disconnector: Disconnector,
        closed: CancellationToken,
    ) -> Arc<Self> {
        let (disconnect, buffer) = Default::default();
        let runtime = Handle::current();
        let queue = Arc::new(Self {
            id,
            player,
            alias,
            io,
            traffic,
            disconnector,
            disconnect,
            closed,
            buffer,
            runtime,
        });
        let weak = Arc::downgrade(&queue);
        queue.traffic.account.on_eviction(move || {
            weak.upgrade().inspect(|it| it.disconnect(DisconnectReason::SlowReader));
        });
        queue
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Sends an event with one argument.
    pub(super) fn emit<T: Serialize>(self: &Arc<Self>, event: &'static str, argument: &T) {
        if let Some(argument) = self.to_raw_json(argument) {
            self.send(QueuedMessage::Event(Event::Single(event, argument)));
        }
    }

    /// Sends an event with any arguments.
    pub(super) fn emit_any(self: &Arc<Self>, event: &Arc<AnyEvent>) {
        let own = self.alias.and_then(|alias| event.to_secret(&alias));
        self.send(QueuedMessage::Event(Event::Any(own.map_or_else(|| event.clone(), Arc::new))));
    }

    /// Counts the packets that the library makes of a message as unread. After `false`, it must not be sent.
    fn count(&self, message: &QueuedMessage) -> bool {
        let count = |length: usize| self.traffic.try_queue(length);
        match message {
            QueuedMessage::Event(Event::Single(name, it)) => {
                count(r#"42["",]"#.len() + name.len() + it.get().len())
            }
            QueuedMessage::Event(Event::Any(it)) => it.packet_lengths.iter().copied().all(count),
            QueuedMessage::Ack(pending, answer) => pending.ack.id.is_none_or(|id| {
                let digits = id.checked_ilog10().unwrap_or(0) as usize + 1;
                count("43[]".len() + digits + answer.get().len())
            }),
            QueuedMessage::Pause => true,
        }
    }

    /// Sends the ack for an event.
    pub(super) fn send_ack<T: Serialize>(self: &Arc<Self>, ack: PendingAck, answer: &T) {
        if let Some(answer) = self.to_raw_json(answer) {
            self.send(QueuedMessage::Ack(ack, answer));
        }
    }

    /// Records that a newer client has just been sent its queue ack.
    pub(super) fn queued(&self) {
        let pause = match self.io.transport_type() {
            TransportType::Polling => PAUSE_POLLING,
            TransportType::Websocket => PAUSE_WEBSOCKET,
        };
        self.buffer.lock().pause_until = Some(Instant::now() + pause);
    }

    /// Holds all further events until a newer client has processed its queue ack.
    pub(super) fn pause(self: &Arc<Self>) {
        self.send(QueuedMessage::Pause);
    }

    fn start_pause(self: &Arc<Self>, buffer: &mut SendBuffer) {
        if let Some(paused) = &mut buffer.paused {
            return paused.push(QueuedMessage::Pause);
        }
        let until = buffer.pause_until.take().filter(|until| *until > Instant::now());
        if let Some(until) = until {
            buffer.paused = Some(Vec::new());
            let send_queue = self.clone();
            self.runtime.spawn(async move {
                sleep_until(until).await;
                send_queue.end_pause();
            });
        }
    }

    fn end_pause(self: &Arc<Self>) {
        let mut buffer = self.buffer.lock();
        let later = std::mem::take(&mut buffer.messages);
        buffer.messages = buffer.paused.take().unwrap_or_default();
        buffer.messages.extend(later);
        let result = self.flush_locked(&mut buffer);
        drop(buffer);
        self.handle_result(result);
    }

    /// Sends a message after the buffered ones, or buffers it if this thread is inside [`batched`].
    fn send(self: &Arc<Self>, message: QueuedMessage) {
        if !self.count(&message) {
            return;
        }
        let is_batched = BATCHED_QUEUES.with_borrow_mut(|send_queues| {
            let Some(send_queues) = send_queues else { return false };
            if !send_queues.iter().any(|send_queue| Arc::ptr_eq(send_queue, self)) {
                send_queues.push(Arc::clone(self));
            }
            true
        });
        // The lock keeps concurrent senders in order. Sending only enqueues, so it is held briefly.
        let mut buffer = self.buffer.lock();
        let result = match is_batched {
            true => hold(&mut buffer.messages, message),
            false => {
                self.flush_locked(&mut buffer).and_then(|()| self.enqueue(&mut buffer, message))
            }
        };
        drop(buffer);
        self.handle_result(result);
    }

    fn flush(self: &Arc<Self>) {
        let result = self.flush_locked(&mut self.buffer.lock());
        self.handle_result(result);
    }

    /// Enqueues all buffered messages on the socket, stopping at the first failure.
    fn flush_locked(self: &Arc<Self>, buffer: &mut SendBuffer) -> Result<(), SendError> {
        let mut all = std::mem::take(&mut buffer.messages);
        let result = all.drain(..).try_for_each(|message| self.enqueue(buffer, message));
        // Reuse the allocation, unless it is that of a burst.
        all.shrink_to(RETAINED_CAPACITY);
        buffer.messages = all;
        result
    }

    /// Enqueues a message on the socket, or holds an event during a pause.
    fn enqueue(
        self: &Arc<Self>,
        buffer: &mut SendBuffer,
        message: QueuedMessage,
    ) -> Result<(), SendError> {
        match (message, &mut buffer.paused) {
            (QueuedMessage::Ack(pending, answer), _) => pending.ack.sender.send(&answer),
            (QueuedMessage::Pause, _) => {
                self.start_pause(buffer);
                Ok(())
            }
            (event, Some(paused)) => hold(paused, event),
            (QueuedMessage::Event(Event::Single(name, it)), None) => self.io.emit(name, &it),
            (QueuedMessage::Event(Event::Any(it)), None) => self.io.emit(&it.name, &*it),
        }
    }

    fn handle_result(&self, result: Result<(), SendError>) {
        match result {
            Ok(()) => {}
            Err(SendError::Socket(SocketError::InternalChannelFull)) => {
                self.traffic.account.evict();
            }
            Err(error) => {
                debug!(socket.id = %self.id, %error, "message not sent: the socket is closing");
            }
        }
    }

    /// Closes the transport, so that the client reconnects automatically.
    pub(super) fn disconnect(&self, reason: DisconnectReason) {
        if self.disconnect.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = reason.text(), "disconnecting a socket");
        self.disconnector.disconnect(&self.io, reason);
        // The library reports no close if it has nothing left to close, so signal it here.
        self.closed.cancel();
    }

    /// Disconnects the client so that it does not reconnect automatically.
    pub(super) fn dismiss(self: &Arc<Self>, reason: DisconnectReason) {
        if self.disconnect.swap(true, Ordering::Relaxed) {
            return;
        }
        info!(player.id = %self.player, socket.id = %self.id, why = reason.text(), "dismissing a socket");
        self.end_pause();
        self.disconnector.dismiss(&self.io, reason);
        self.closed.cancel();
    }

    /// Serialises a value as this client gets it.
    fn to_raw_json<T: Serialize>(&self, value: &T) -> Option<Box<RawValue>> {
        let json = serde_json::value::to_raw_value(value).and_then(|json| {
            let own = self.alias.and_then(|alias| alias.to_secret(json.get()));
            own.map_or(Ok(json), RawValue::from_string)
        });
        json.inspect_err(|error| debug!(%error, "message not sent: it cannot be serialised")).ok()
    }
}

/// Holds a message until its batch or the pause ends.
fn hold(held: &mut Vec<QueuedMessage>, message: QueuedMessage) -> Result<(), SendError> {
    if held.len() >= UNSENT_MESSAGES_MAX {
        return Err(SendError::Socket(SocketError::InternalChannelFull));
    }
    held.push(message);
    Ok(())
}
