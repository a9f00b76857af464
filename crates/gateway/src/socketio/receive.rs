//! Receives a socket's events from the library, and puts those within the rate limits into its inbox.

use std::sync::Arc;
use std::time::Instant;

use serverv2_base::events::{Event, Push};
use serverv2_service::sockets::DisconnectReason;
use socketioxide::adapter::LocalAdapter;
use socketioxide::extract::{AckSender, Event as Name, SocketRef};
use socketioxide::handler::{FromMessageParts as _, MessageHandler, Value};
use socketioxide::socket::Socket;

use super::inbox::{Admission, InboundEvent, InboxSender, RawEvent};
use crate::sockets::counters::SocketCounters;
use crate::sockets::disconnector::Disconnector;
use crate::sockets::responder::NO_ANIMATION;
use crate::sockets::send_queue::Ack;
use crate::sockets::wire::{AckError, Envelope, RateLimitWarning};

/// The handler of all events of one socket. It runs synchronously in order of arrival. It is not a closure, because the
/// library would then spawn a task for each event. Unknown events count towards the rate limit and are dropped.
struct EventHandler {
    inlet: Arc<InboxSender>,
    disconnector: Disconnector,
    counters: Arc<SocketCounters>,
}

impl MessageHandler<LocalAdapter, EventHandler> for EventHandler {
    fn call(&self, socket: Arc<Socket<LocalAdapter>>, mut value: Value, ack_id: Option<i64>) {
        let Self { inlet, disconnector, counters } = self;
        inlet.traffic.parsed();
        // The library has already read the name once, and calls no handler if that fails.
        let Ok(Name(name)) = Name::from_message_parts(&socket, &mut value, &ack_id) else { return };
        let Ok(sender) =
            AckSender::<LocalAdapter>::from_message_parts(&socket, &mut value, &ack_id);
        let (io, raw) = (SocketRef::<LocalAdapter>::from(socket), RawEvent(value));
        if let Some(event) = Event::from_name(&name) {
            counters.received(event);
            let ack = Ack { sender, id: ack_id };
            let inbound = InboundEvent { event, raw, ack, received: Instant::now() };
            receive(inlet, disconnector, counters, &io, inbound);
        } else if !inlet.charge_unhandled(&raw, |warning| send_rate_limit_warning(&io, warning)) {
            disconnect_flooder(inlet, disconnector, &io);
        }
    }
}

/// Attaches the handlers for a socket's events and for its disconnection.
pub(super) fn subscribe(
    socket: &SocketRef,
    inlet: &Arc<InboxSender>,
    disconnector: &Disconnector,
    counters: &Arc<SocketCounters>,
) {
    socket.on_fallback::<EventHandler, EventHandler>(EventHandler {
        inlet: inlet.clone(),
        disconnector: disconnector.clone(),
        counters: counters.clone(),
    });
    let inlet = inlet.clone();
    socket.on_disconnect(move || {
        inlet.closed.cancel();
        std::future::ready(())
    });
}

fn receive(
    inlet: &InboxSender,
    disconnector: &Disconnector,
    counters: &SocketCounters,
    io: &SocketRef,
    inbound: InboundEvent,
) {
    match inlet.admit(inbound, |warning| send_rate_limit_warning(io, warning)) {
        Admission::Queued => {}
        Admission::Rejected(InboundEvent { event, ack, .. }) => {
            counters.rejected();
            let answer = if event == Event::StartAnimation {
                Envelope::Success { data: Some(NO_ANIMATION) }
            } else {
                Envelope::Error(AckError::new(event.error_code(), "RATE_LIMIT_EXCEEDED"))
            };
            // A full send queue here means a flood, and the next event will disconnect the socket.
            let _ = ack.sender.send(&answer);
        }
        Admission::Flood => disconnect_flooder(inlet, disconnector, io),
    }
}

fn send_rate_limit_warning(io: &SocketRef, warning: RateLimitWarning) {
    // A client that is not reading misses the warning.
    let _ = io.emit(Push::RateLimitWarning.name(), &warning);
}

fn disconnect_flooder(inlet: &InboxSender, disconnector: &Disconnector, io: &SocketRef) {
    // Events that were sent before the disconnect took effect are not counted as another flood.
    if !inlet.closed.is_cancelled() {
        inlet.closed.cancel();
        disconnector.disconnect(io, DisconnectReason::Flood);
    }
}
