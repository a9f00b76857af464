//! Fans a replica's messages out to its local viewers, and tracks what each has received. This is the sink that the
//! engine calls.
//!
//! Clients count their clocks down locally, so a player is only sent their clocks when these deviate from that
//! countdown. Some web clients do not recover from a lost connection, and process no messages until they are reloaded.
//! A player who has reconnected and not sent `ready` since is therefore sent the full state whenever a player is
//! prompted to choose. They see no animations, but can keep playing.

use std::collections::VecDeque;
use std::slice;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serverv2_machine::{Digest, Input, LogTime, NanoId, NumberedInput, RoomId, Seat, SocketId};
use sha2::digest::common::hazmat::SerializableState as _;
use sha2::{Digest as _, Sha256};

use super::{Audience, OnMessage, of_seat};
use crate::delta::Delta;
use crate::engine::{ClockSnapshot, Sink, TimerPhase, TrueEnd, Viewer, Visible};
use crate::message::{self, Message, What};
use crate::view::View;

/// Minimum interval between two full states for one client, in milliseconds. The client ignores a state until 1 s after
/// it has handled the previous one, which takes three round trips.
const SHOW_AGAIN_MS: u64 = 1_500;
/// Maximum number of stored skill end messages, one per pet. The oldest is evicted first.
const SKILL_ENDS_MAX: usize = 12;

struct Observer {
    viewer: Viewer,
    tell: OnMessage,
    /// The last view sent, or `None` before the battle's first message.
    seen: Option<View>,
}

struct Viewpoint {
    audience: Arc<dyn Audience>,
    /// The view that the client has, or `None` before the battle's first message.
    seen: Option<View>,
    /// Number of the battle's messages that this view reflects.
    told: u64,
    /// Number of the last input that has been fully sent to the client.
    heard: u32,
    /// The player's clocks as last sent.
    clock: Option<ClockSnapshot>,
    /// Set from a reconnect until the client sends `ready`.
    frozen: Option<Frozen>,
}

/// State of a client that may not be processing messages.
struct Frozen {
    /// Time at which the full state was last sent.
    shown: LogTime,
    /// Whether a player has been prompted since then.
    behind: bool,
}

/// Sink that digests a replica's messages and sends them to the attached sockets and the observer.
#[derive(Default)]
pub(super) struct Stage {
    viewpoints: [Option<Viewpoint>; 2],
    observer: Option<Observer>,
    events: Sha256,
    messages: u64,
    /// The last skill end message of each pet, oldest first. At most [`SKILL_ENDS_MAX`].
    skill_ends: VecDeque<Message>,
    /// The actual end reason, set when the server ends the battle.
    true_end: Option<TrueEnd>,
}

/// The part of the fan-out state that is stored in a checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedStage {
    events: Vec<u8>,
    messages: u64,
    /// Sequence id, battle id, data and recipients of each skill end message.
    skill_ends: Vec<(u64, NanoId, Arc<str>, message::Audience)>,
}

impl Viewpoint {
    /// Sends the player their clocks, unless their client's countdown already matches.
    fn tell_clock(&mut self, clock: ClockSnapshot) {
        let shows_it = match &self.clock {
            // The clocks are not running before the battle starts.
            None => clock.state == TimerPhase::Stopped,
            Some(told) => told.leads_to(&clock),
        };
        if !shows_it {
            self.audience.clocks(slice::from_ref(&clock));
            self.clock = Some(clock);
        }
    }
}

impl Stage {
    /// Returns the digest of all messages so far.
    pub(super) fn digest(&self) -> Digest {
        Digest(self.events.clone().finalize().into())
    }

    pub(super) fn observe(&mut self, viewer: Viewer, tell: OnMessage, state: &dyn Visible) {
        let seen = (self.messages > 0).then(|| state.look(viewer));
        self.observer = Some(Observer { viewer, tell, seen });
    }

    pub(super) fn stop_observing(&mut self) {
        self.observer = None;
    }

    /// Returns the state for a checkpoint. Only scripted battles have checkpoints.
    pub(super) fn save(&self) -> SavedStage {
        let saved = |end: &Message| match &end.event {
            What::Own { data, .. } => {
                Some((end.sequence_id, end.battle_id, data.clone(), end.audience))
            }
            What::Pets(_) => None,
        };
        let skill_ends = self.skill_ends.iter().filter_map(saved).collect();
        SavedStage { events: self.events.serialize().to_vec(), messages: self.messages, skill_ends }
    }

    pub(super) fn load(&mut self, saved: SavedStage) -> Result<(), String> {
        let events = saved.events[..].try_into().ok().and_then(|it| Sha256::deserialize(it).ok());
        self.events = events.ok_or("cannot decode the digest state")?;
        self.messages = saved.messages;
        let end = |(sequence_id, battle_id, data, audience)| {
            let event = What::Own { kind: "SKILL_USE_END".into(), data };
            Message { sequence_id, battle_id, event, audience, end_reason: None }
        };
        self.skill_ends = saved.skill_ends.into_iter().map(end).collect();
        Ok(())
    }

    pub(super) fn is_watched(&self) -> bool {
        self.viewpoints.iter().any(Option::is_some)
    }

    pub(super) fn is_watched_by(&self, seat: Seat, socket: &SocketId) -> bool {
        let viewpoint = self.viewpoints[seat.index()].as_ref();
        viewpoint.is_some_and(|viewpoint| viewpoint.audience.id() == socket)
    }

    /// Attaches a socket to a seat, starting after input number `heard`. For a reconnect, `returned` holds its time and
    /// both players' clocks.
    pub(super) fn attach(
        &mut self,
        (room, seat): (RoomId, Seat),
        audience: Arc<dyn Audience>,
        state: &dyn Visible,
        heard: u32,
        returned: Option<(LogTime, [ClockSnapshot; 2])>,
    ) {
        let view = || state.look(Viewer::Player(seat));
        if let Some((_, clocks)) = &returned {
            // A client buffers messages from a skill's use until its end, and that end may have been lost.
            for end in self.skill_ends.iter().filter_map(|end| end.for_seat(seat, None)) {
                audience.battle_event(&end);
            }
            audience.returned(room, &view(), clocks);
        }
        let (frozen, clock) = match returned {
            Some((shown, clocks)) => {
                (Some(Frozen { shown, behind: false }), Some(of_seat(clocks, seat)))
            }
            None => (None, None),
        };
        let seen = (self.messages > 0).then(view);
        let told = self.messages;
        self.viewpoints[seat.index()] =
            Some(Viewpoint { audience, seen, told, heard, clock, frozen });
    }

    pub(super) fn detach(&mut self, seat: Seat, socket: &SocketId) {
        if self.is_watched_by(seat, socket) {
            self.viewpoints[seat.index()] = None;
        }
    }

    /// Takes over the other instance's sockets, along with what they have received.
    pub(super) fn stand_in_for(&mut self, other: &mut Self) {
        self.viewpoints = std::mem::take(&mut other.viewpoints);
    }

    /// Called after all messages of an input have been sent, with the resulting clocks.
    pub(super) fn heard(&mut self, input: &NumberedInput, clocks: [ClockSnapshot; 2]) {
        for ((seat, viewpoint), clock) in
            Seat::BOTH.into_iter().zip(&mut self.viewpoints).zip(clocks)
        {
            // Skip sockets that already got this input from the replica that this one replaces.
            let Some(viewpoint) = viewpoint.as_mut().filter(|it| it.heard < input.number) else {
                continue;
            };
            viewpoint.heard = input.number;
            if input.input == Input::Ready(seat) {
                viewpoint.frozen = None;
            }
            viewpoint.tell_clock(clock);
        }
    }

    /// Records that this socket's client has loaded the battle. `clock` is its player's clock if the battle is running.
    pub(super) fn loaded(&mut self, seat: Seat, page: &dyn Audience, clock: Option<ClockSnapshot>) {
        if let Some(clock) = &clock {
            page.clocks(slice::from_ref(clock));
        }
        let viewpoint = self.viewpoints[seat.index()].as_mut();
        if let Some(viewpoint) = viewpoint.filter(|it| it.audience.id() == page.id()) {
            viewpoint.frozen = None;
            viewpoint.clock = clock.or_else(|| viewpoint.clock.take());
        }
    }

    /// Resends the state to clients that may be frozen, if a player has been prompted and the minimum interval has
    /// passed.
    pub(super) fn show_again(&mut self, room: RoomId, state: &dyn Visible, now: LogTime) {
        for (seat, viewpoint) in Seat::BOTH.into_iter().zip(&mut self.viewpoints) {
            let Some(viewpoint) = viewpoint else { continue };
            let is_due = |it: &&mut Frozen| it.behind && now.ms_since(it.shown) >= SHOW_AGAIN_MS;
            if let Some(frozen) = viewpoint.frozen.as_mut().filter(is_due) {
                *frozen = Frozen { shown: now, behind: false };
                let view = state.look(Viewer::Player(seat));
                viewpoint.audience.state(room, &view);
                viewpoint.seen = Some(view);
            }
        }
    }

    /// Returns the clients that may be frozen.
    pub(super) fn frozen(&self) -> impl Iterator<Item = (Seat, &Arc<dyn Audience>)> {
        let viewpoints = Seat::BOTH.into_iter().zip(&self.viewpoints);
        viewpoints.filter_map(|(seat, viewpoint)| {
            let viewpoint = viewpoint.as_ref().filter(|it| it.frozen.is_some())?;
            Some((seat, &viewpoint.audience))
        })
    }

    /// Notifies all sockets that the room is closed, and returns their ids.
    pub(super) fn close(&mut self, room: RoomId) -> Vec<SocketId> {
        let viewpoints = self.viewpoints.iter_mut().filter_map(Option::take);
        let told = viewpoints.map(|viewpoint| {
            viewpoint.audience.room_closed(room);
            viewpoint.audience.id().clone()
        });
        told.collect()
    }

    /// Makes all further digests diverge, for tests.
    #[cfg(feature = "failpoints")]
    pub(super) fn falsify(&mut self) {
        self.events.update(b"false");
    }

    fn remember_end(&mut self, end: Message) {
        // The event only identifies the pet, so this removes that pet's previous message.
        self.skill_ends.retain(|known| known.event != end.event);
        if self.skill_ends.len() == SKILL_ENDS_MAX {
            self.skill_ends.pop_front();
        }
        self.skill_ends.push_back(end);
    }
}

impl Sink for Stage {
    fn ending(&mut self, end: TrueEnd) {
        self.true_end = Some(end);
    }

    fn message(&mut self, mut message: Message, state: &dyn Visible) {
        self.messages += 1;
        let account = serde_json::to_vec(&message.on_wire(None))
            .expect("messages contain only strings and numbers");
        self.events.update(account);
        // Applied after digesting, because the digest must match that of older builds.
        if let Some(end) = self.true_end {
            message.name_true_end(end);
        }
        for seat in Seat::BOTH {
            let Some(viewpoint) = &mut self.viewpoints[seat.index()] else { continue };
            if viewpoint.told >= self.messages {
                // Already sent by the replica that this one replaces.
                continue;
            }
            if message.for_seat(seat, None).is_none() {
                viewpoint.told = self.messages;
                continue;
            }
            let view = state.look(Viewer::Player(seat));
            let change = Delta::of(viewpoint.seen.as_ref(), &view);
            if let Some(message) = message.for_seat(seat, change.as_ref()) {
                viewpoint.audience.battle_event(&message);
            }
            viewpoint.seen = Some(view);
            viewpoint.told = self.messages;
            if let Some(frozen) = &mut viewpoint.frozen {
                frozen.behind |= message.event.asks();
            }
            // Simulates an engine failure in the middle of an input, when one player has received more than the other.
            #[cfg(feature = "failpoints")]
            fail::fail_point!("told");
        }
        if let Some(observer) = &mut self.observer
            && message.for_viewer(observer.viewer, None).is_some()
        {
            let view = state.look(observer.viewer);
            let change = Delta::of(observer.seen.as_ref(), &view);
            if let Some(message) = message.for_viewer(observer.viewer, change.as_ref()) {
                (observer.tell)(&message);
            }
            observer.seen = Some(view);
        }
        if message.event.ends_skill() {
            self.remember_end(message);
        }
    }

    fn viewers(&self) -> Vec<Viewer> {
        let hears = |viewpoint: &Viewpoint| viewpoint.told <= self.messages;
        let seats = Seat::BOTH
            .into_iter()
            .filter(|seat| self.viewpoints[seat.index()].as_ref().is_some_and(hears));
        let seats = seats.map(Viewer::Player);
        seats.chain(self.observer.as_ref().map(|observer| observer.viewer)).collect()
    }
}
