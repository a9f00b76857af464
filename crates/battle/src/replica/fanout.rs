//! Fans a replica's messages out to its local viewers, and tracks what each has received. This is the sink that the
//! engine calls. A player's messages of a scripted battle are kept until the end of their input (`replica/delivery.rs`).
//!
//! Clients count their clocks down locally, so a player is only sent their clocks when these deviate from that
//! countdown. Clients that may not be processing messages are also sent full states (`replica/frozen.rs`).

use std::collections::VecDeque;
use std::slice;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serverv2_machine::{
    Digest, LogTime, NanoId, NumberedInput, PerSeat, RoomId, Seat, Seats, SocketId,
};
use sha2::digest::common::hazmat::SerializableState as _;
use sha2::{Digest as _, Sha256};

use super::delivery::{Delivery, SeatMessage, render};
use super::frozen::{AfterReady, Frozen};
use super::missed::{Missed, SavedCorrespondence, SavedHistory};
use super::{BattleSubscriber, Closing, OnMessage};
use crate::engine::delta::Delta;
use crate::engine::message::{self, AnyEvent, Message};
use crate::engine::view::View;
use crate::engine::{ActualEnd, ClockSnapshot, Sink, TimerPhase, Viewer, Visible};

/// Maximum number of stored `SKILL_USE_END` messages, one per pet. The oldest is evicted first.
const SKILL_ENDS_MAX: usize = 12;

/// A viewer without a seat, such as the report's recorder or a spectator feed.
struct Observer {
    viewer: Viewer,
    on_message: OnMessage,
    /// The last view sent, or `None` before the battle's first message.
    last_view: Option<View>,
    /// Whether the delta of a prompt is the full state.
    full_prompts: bool,
}

struct SeatSubscription {
    subscriber: Arc<dyn BattleSubscriber>,
    /// The messages of the current input, in a scripted battle.
    unsent: Vec<SeatMessage>,
    /// The view that the client has after those, or `None` before the battle's first message.
    last_view: Option<View>,
    /// Number of the battle's messages that this view reflects.
    messages_sent: u64,
    /// Number of the last input that has been fully sent to the client.
    last_input: u32,
    /// The clocks as last sent.
    clocks: Vec<ClockSnapshot>,
    /// Set from a reconnect until the client has recovered.
    frozen: Option<Frozen>,
}

/// Sink that digests a replica's messages and sends them to the attached sockets and the observers.
#[derive(Default)]
pub(super) struct Fanout {
    subscriptions: PerSeat<Option<Box<SeatSubscription>>>,
    /// At most one for each viewer.
    observers: Vec<Observer>,
    /// Digest of all messages so far.
    events: Sha256,
    messages: u64,
    /// The last `SKILL_USE_END` message of each pet, oldest first. At most [`SKILL_ENDS_MAX`].
    skill_ends: VecDeque<Message>,
    /// The actual end reason, set when the server ends the battle.
    actual_end: Option<ActualEnd>,
    /// The `BATTLE_END` message, for clients that have missed it.
    pub(super) battle_end: Option<Message>,
    /// Set in a scripted battle.
    pub(super) missed: Option<Box<Missed>>,
}

/// The part of the fan-out state that is stored in a checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedFanout {
    events: Vec<u8>,
    messages: u64,
    /// Sequence id, battle id, data and recipients of each skill end message.
    skill_ends: Vec<(u64, NanoId, Arc<str>, message::Recipients)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    missed: Option<SavedCorrespondence>,
    #[serde(default)]
    pub(super) history: SavedHistory,
}

/// Returns the clocks that a seat's client shows.
fn shown<'a>(
    client: &dyn BattleSubscriber,
    seat: Seat,
    clocks: &'a [ClockSnapshot],
) -> &'a [ClockSnapshot] {
    if client.is_extended() { clocks } else { slice::from_ref(&clocks[seat.index()]) }
}

impl SeatSubscription {
    /// Returns the clocks to send to the player, unless their client's countdown already matches.
    fn take_clocks(
        &mut self,
        seat: Seat,
        mut clocks: Seats<ClockSnapshot>,
    ) -> Option<Vec<ClockSnapshot>> {
        ClockSnapshot::conceal(&mut clocks, Some(seat));
        let clocks = shown(&*self.subscriber, seat, clocks.as_slice());
        let is_predicted = clocks.iter().enumerate().all(|(at, clock)| match self.clocks.get(at) {
            // The clocks are not running before the battle starts.
            None => clock.state == TimerPhase::Stopped,
            Some(sent) => sent.predicts(clock),
        });
        (!is_predicted).then(|| {
            clocks.clone_into(&mut self.clocks);
            clocks.to_vec()
        })
    }
}

impl Fanout {
    /// Returns the digest of all messages so far.
    pub(super) fn digest(&self) -> Digest {
        Digest(self.events.clone().finalize().into())
    }

    pub(super) fn observe(&mut self, viewer: Viewer, on_message: OnMessage, state: &dyn Visible) {
        let last_view = (self.messages > 0).then(|| state.view(viewer));
        self.observers.retain(|observer| observer.viewer != viewer);
        self.observers.push(Observer { viewer, on_message, last_view, full_prompts: false });
    }

    pub(super) fn observe_full_prompts(&mut self, is_enabled: bool) {
        self.observers.iter_mut().for_each(|observer| observer.full_prompts = is_enabled);
    }

    pub(super) fn stop_observing(&mut self) {
        self.observers.clear();
    }

    /// Returns the state for a checkpoint. Only scripted battles have checkpoints.
    pub(super) fn save(&self) -> SavedFanout {
        let saved = |end: &Message| match &end.event {
            AnyEvent::Scripted { data, .. } => {
                Some((end.sequence_id, end.battle_id, data.clone(), end.recipients))
            }
            AnyEvent::Pets(_) => None,
        };
        let skill_ends = self.skill_ends.iter().filter_map(saved).collect();
        let (history, missed) = self.missed.as_deref().map(Missed::save).unwrap_or_default();
        SavedFanout {
            events: self.events.serialize().to_vec(),
            messages: self.messages,
            skill_ends,
            missed,
            history,
        }
    }

    pub(super) fn load(&mut self, saved: SavedFanout) -> Result<(), String> {
        let events = saved.events[..].try_into().ok().and_then(|it| Sha256::deserialize(it).ok());
        self.events = events.ok_or("cannot decode the digest state")?;
        self.messages = saved.messages;
        if let Some(missed) = &mut self.missed {
            missed.load(saved.history, saved.missed);
        }
        let end = |(sequence_id, battle_id, data, recipients)| {
            let event = AnyEvent::Scripted { kind: "SKILL_USE_END".into(), data };
            Message { sequence_id, battle_id, event, recipients, end_reason: None }
        };
        self.skill_ends = saved.skill_ends.into_iter().map(end).collect();
        Ok(())
    }

    pub(super) fn has_messages(&self) -> bool {
        self.messages > 0
    }

    pub(super) fn is_watched(&self) -> bool {
        self.subscriptions.iter().any(Option::is_some)
    }

    pub(super) fn is_watched_by(&self, seat: Seat, socket: &SocketId) -> bool {
        let subscription = self.subscriptions[seat].as_ref();
        subscription.is_some_and(|subscription| subscription.subscriber.id() == socket)
    }

    /// Attaches a socket to a seat, starting after `last_input`. For a reconnect, `reconnected` holds its time and
    /// both players' clocks.
    pub(super) fn attach(
        &mut self,
        (room, seat): (RoomId, Seat),
        subscriber: Arc<dyn BattleSubscriber>,
        state: &dyn Visible,
        last_input: u32,
        reconnected: Option<(LogTime, Seats<ClockSnapshot>)>,
    ) {
        let view = || state.view(Viewer::Player(seat));
        if let Some((_, clocks)) = &reconnected {
            // A client buffers messages from a skill's use until its end, and that end may have been lost.
            for end in self.skill_ends.iter().filter_map(|end| end.for_seat(seat, None)) {
                subscriber.battle_event(&end);
            }
            subscriber.rejoined(room, &view(), clocks.as_slice());
        }
        let (frozen, clocks) = match reconnected {
            Some((now, clocks)) => {
                let frozen = (!subscriber.is_extended()).then(|| Frozen::new(now));
                (frozen, shown(&*subscriber, seat, clocks.as_slice()).to_vec())
            }
            None => (None, Vec::new()),
        };
        let last_view = (self.messages > 0).then(view);
        let messages_sent = self.messages;
        self.subscriptions[seat] = Some(Box::new(SeatSubscription {
            subscriber,
            unsent: Vec::new(),
            last_view,
            messages_sent,
            last_input,
            clocks,
            frozen,
        }));
    }

    pub(super) fn detach(&mut self, seat: Seat, socket: &SocketId) {
        if self.is_watched_by(seat, socket) {
            self.subscriptions[seat] = None;
        }
    }

    /// Takes over the other instance's sockets, along with what they have received.
    pub(super) fn take_over_from(&mut self, other: &mut Self) {
        self.subscriptions = std::mem::take(&mut other.subscriptions);
    }

    pub(super) fn take_observer_from(&mut self, other: &mut Self) {
        self.observers = std::mem::take(&mut other.observers);
    }

    /// Detaches and returns the sockets that lack messages which this instance will never send, each with the sequence
    /// id of the first of those.
    pub(super) fn take_lagging(&mut self) -> Vec<(Seat, Arc<dyn BattleSubscriber>, u64)> {
        self.take_behind(self.messages)
    }

    /// Like [`Self::take_lagging`], for those that lack any of this number of messages.
    pub(super) fn take_behind(
        &mut self,
        messages: u64,
    ) -> Vec<(Seat, Arc<dyn BattleSubscriber>, u64)> {
        let all = Seat::ALL.into_iter().zip(self.subscriptions.iter_mut());
        all.filter_map(|(seat, it)| {
            let it = it.take_if(|it| it.messages_sent < messages)?;
            Some((seat, it.subscriber, it.last_view.as_ref().map_or(0, View::next_sequence_id)))
        })
        .collect()
    }

    /// Called after all messages of an input, with the resulting clocks. Returns what the sockets have yet to be sent.
    pub(super) fn finish_input(
        &mut self,
        input: &NumberedInput,
        clocks: &Seats<ClockSnapshot>,
    ) -> Vec<Delivery> {
        let is_scripted = self.is_scripted();
        let all = Seat::ALL.into_iter().zip(self.subscriptions.iter_mut());
        all.filter_map(|(seat, subscription)| {
            let it = subscription.as_mut()?;
            // A socket may have got this input from the replica that this one replaces.
            let is_new = it.last_input < input.number;
            it.last_input = it.last_input.max(input.number);
            let clocks = is_new.then(|| it.take_clocks(seat, clocks.clone())).flatten();
            (clocks.is_some() || !it.unsent.is_empty()).then(|| Delivery {
                seat,
                subscriber: it.subscriber.clone(),
                is_step: is_scripted && it.subscriber.takes_steps(),
                messages: std::mem::take(&mut it.unsent),
                clocks,
            })
        })
        .collect()
    }

    fn is_scripted(&self) -> bool {
        self.missed.is_some()
    }

    /// Records that this socket's client has loaded the battle. `clocks` are given if the battle is running.
    pub(super) fn loaded(
        &mut self,
        seat: Seat,
        client: &dyn BattleSubscriber,
        clocks: Option<&[ClockSnapshot]>,
        (after_ready, now): (AfterReady, LogTime),
    ) {
        let clocks = clocks.map(|clocks| shown(client, seat, clocks));
        clocks.iter().for_each(|clocks| client.clocks(clocks));
        let subscription = self.subscriptions[seat].as_mut();
        if let Some(subscription) = subscription.filter(|it| it.subscriber.id() == client.id()) {
            subscription.frozen.iter_mut().for_each(|frozen| frozen.on_ready(after_ready, now));
            subscription.frozen.take_if(|frozen| frozen.has_recovered());
            clocks.iter().for_each(|clocks| (*clocks).clone_into(&mut subscription.clocks));
        }
    }

    /// Treats a seat's client as frozen from now on.
    pub(super) fn freeze(&mut self, seat: Seat, now: LogTime) {
        if let Some(subscription) = &mut self.subscriptions[seat]
            && !subscription.subscriber.is_extended()
        {
            subscription.frozen.get_or_insert_with(|| Frozen::new(now));
        }
    }

    /// Resends the state to the frozen clients for which that is due.
    pub(super) fn resend_state(
        &mut self,
        room: RoomId,
        state: &dyn Visible,
        ready: &Seats<bool>,
        now: LogTime,
    ) {
        for (seat, subscription) in ready.seats().zip(self.subscriptions.iter_mut()) {
            let Some(subscription) = subscription else { continue };
            if subscription.frozen.as_mut().is_some_and(|it| it.take_due(ready[seat], now)) {
                let view = state.view(Viewer::Player(seat));
                subscription.subscriber.state(room, &view);
                subscription.last_view = (self.messages > 0).then_some(view);
                subscription.frozen.take_if(|frozen| frozen.has_recovered());
            }
        }
    }

    /// Returns the milliseconds until a frozen client accepts another state.
    pub(super) fn state_wait_ms(&self, seat: Seat, now: LogTime) -> Option<u64> {
        Some(self.subscriptions[seat].as_ref()?.frozen.as_ref()?.wait_ms(now))
    }

    /// Returns the attached sockets.
    pub(super) fn subscribers(&self) -> impl Iterator<Item = (Seat, &Arc<dyn BattleSubscriber>)> {
        let subscriptions = self.subscriptions.entries();
        subscriptions.filter_map(|(seat, it)| Some((seat, &it.as_ref()?.subscriber)))
    }

    /// Returns the clients that may be frozen.
    pub(super) fn frozen(&self) -> impl Iterator<Item = (Seat, &Arc<dyn BattleSubscriber>)> {
        let subscriptions = self.subscriptions.entries();
        subscriptions.filter_map(|(seat, subscription)| {
            let subscription = subscription.as_ref().filter(|it| it.frozen.is_some())?;
            Some((seat, &subscription.subscriber))
        })
    }

    /// Notifies all sockets that the room is closed, and returns their ids.
    pub(super) fn close(&mut self, room: RoomId, closing: &Closing) -> Vec<SocketId> {
        let subscriptions = self.subscriptions.iter_mut().filter_map(Option::take);
        let notified = subscriptions.map(|subscription| {
            subscription.subscriber.room_closed_for(room, closing);
            subscription.subscriber.id().clone()
        });
        notified.collect()
    }

    /// Makes all further digests diverge, for tests.
    #[cfg(feature = "failpoints")]
    pub(super) fn corrupt_digest(&mut self) {
        self.events.update(b"false");
    }

    fn remember_skill_end(&mut self, end: Message) {
        // The event only identifies the pet, so this removes that pet's previous message.
        self.skill_ends.retain(|known| known.event != end.event);
        if self.skill_ends.len() == SKILL_ENDS_MAX {
            self.skill_ends.pop_front();
        }
        self.skill_ends.push_back(end);
    }
}

impl Sink for Fanout {
    fn ending(&mut self, end: ActualEnd) {
        self.actual_end = Some(end);
    }

    fn message(&mut self, mut message: Message, state: &dyn Visible) {
        self.messages += 1;
        let encoded = serde_json::to_vec(&message.on_wire(None))
            .expect("messages contain only strings and numbers");
        self.events.update(encoded);
        // Applied after digesting, because the digest must match that of older builds.
        if let Some(end) = self.actual_end {
            message.set_actual_end_reason(end);
        }
        let is_scripted = self.is_scripted();
        for seat in Seat::ALL {
            let Some(subscription) = &mut self.subscriptions[seat] else { continue };
            if subscription.messages_sent >= self.messages {
                // Already sent by the replica that this one replaces.
                continue;
            }
            if message.for_seat(seat, None).is_none() {
                subscription.messages_sent = self.messages;
                continue;
            }
            let view = state.view(Viewer::Player(seat));
            if is_scripted {
                let (before, after) = (subscription.last_view.take(), view.clone());
                let message = message.clone();
                subscription.unsent.push(SeatMessage { message, seat, before, after });
            } else {
                let views = (subscription.last_view.as_ref(), &view);
                render((&message, seat), views, |it| subscription.subscriber.battle_event(it));
            }
            subscription.last_view = Some(view);
            subscription.messages_sent = self.messages;
            if let Some(frozen) = &mut subscription.frozen {
                frozen.on_message(message.event.is_prompt());
            }
            // Simulates an engine failure in the middle of an input, when one player has received more than the other.
            #[cfg(feature = "failpoints")]
            fail::fail_point!("told");
        }
        let receives = |it: &&mut Observer| message.for_viewer(it.viewer, None).is_some();
        for observer in self.observers.iter_mut().filter(receives) {
            let view = state.view(observer.viewer);
            let is_full = observer.full_prompts && message.event.is_prompt();
            let change =
                Delta::between_views(observer.last_view.as_ref().filter(|_| !is_full), &view);
            if let Some(message) = message.for_viewer(observer.viewer, change.as_ref()) {
                (observer.on_message)(&message);
            }
            observer.last_view = Some(view);
        }
        self.missed.iter_mut().for_each(|missed| missed.add(&message));
        if message.event.ends_skill() {
            self.remember_skill_end(message);
        } else if message.event.ends_battle() {
            self.battle_end = Some(message);
        }
    }

    fn viewers(&self) -> Vec<Viewer> {
        let needs_message =
            |subscription: &SeatSubscription| subscription.messages_sent <= self.messages;
        let seats = Seat::ALL
            .into_iter()
            .filter(|seat| self.subscriptions[*seat].as_deref().is_some_and(needs_message));
        let observers = self.observers.iter().map(|observer| observer.viewer);
        let mut viewers: Vec<_> = seats.map(Viewer::Player).chain(observers).collect();
        viewers.sort_unstable();
        viewers.dedup();
        viewers
    }
}
