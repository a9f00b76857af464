//! Who watches a battle here, and what each was told last: the part of a replica that the engine calls back.
//!
//! Clients count their clocks on by themselves, so a player is told of his own only when they jump. And some pages don't
//! recover from a lost connection: they play no message any more until they are loaded anew. A player who came back and
//! whose page has not said `ready` since is therefore shown the whole state whenever somebody is asked to choose. He sees
//! no animations, but he can play on.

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

/// Least time between two whole states for one page, milliseconds. The page ignores a state until 1 s after it has handled
/// the last one, which takes it three round trips.
const SHOW_AGAIN_MS: u64 = 1_500;
/// Ends of skills that are remembered, one for each pet; the oldest is forgotten.
const SKILL_ENDS_MAX: usize = 12;

struct Observer {
    viewer: Viewer,
    tell: OnMessage,
    /// What it was told last; `None` before the first message of the battle.
    seen: Option<View>,
}

struct Viewpoint {
    audience: Arc<dyn Audience>,
    /// What this viewer's client holds; `None` before the first message of the battle.
    seen: Option<View>,
    /// How many messages of the battle that contains.
    told: u64,
    /// Number of the last input of which it knows all.
    heard: u32,
    /// His clocks as he was told of them last.
    clock: Option<ClockSnapshot>,
    /// Set from a return until the page says `ready`.
    frozen: Option<Frozen>,
}

/// A page that may play no messages.
struct Frozen {
    /// When it was shown a whole state.
    shown: LogTime,
    /// Somebody was asked to choose since.
    behind: bool,
}

/// See the module's text.
#[derive(Default)]
pub(super) struct Stage {
    viewpoints: [Option<Viewpoint>; 2],
    observer: Option<Observer>,
    events: Sha256,
    messages: u64,
    /// Of each pet the last one, oldest first; at most [`SKILL_ENDS_MAX`].
    skill_ends: VecDeque<Message>,
    /// Why the server ends the battle, once it does.
    true_end: Option<TrueEnd>,
}

/// The part of a stage that belongs in a checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedStage {
    events: Vec<u8>,
    messages: u64,
    /// Number, battle id, data and audience of each.
    skill_ends: Vec<(u64, NanoId, Arc<str>, message::Audience)>,
}

impl Viewpoint {
    /// Tells the player of his clocks, unless his client shows the same by itself.
    fn tell_clock(&mut self, clock: ClockSnapshot) {
        let shows_it = match &self.clock {
            // Before the start there is nothing to count.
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
    /// Of all messages so far.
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

    /// Only scripted battles are saved.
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
        self.events = events.ok_or("its digest can't be read")?;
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

    /// A socket watches from this seat from now on, behind the input of this number. `returned`: when it came back, and
    /// both players' clocks then.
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
            // A page keeps back what it is told from a skill's use to its end, which may have been lost.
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

    /// Goes on where the other one stands, with the same viewers.
    pub(super) fn stand_in_for(&mut self, other: &mut Self) {
        self.viewpoints = std::mem::take(&mut other.viewpoints);
    }

    /// All that an input brought is told; these are the clocks behind it.
    pub(super) fn heard(&mut self, input: &NumberedInput, clocks: [ClockSnapshot; 2]) {
        for ((seat, viewpoint), clock) in
            Seat::BOTH.into_iter().zip(&mut self.viewpoints).zip(clocks)
        {
            // Else it was told by the replica that this one stands in for.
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

    /// This socket's page has been loaded. `clock`: its player's, in a battle that runs.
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

    /// Shows the state to pages that may be frozen, if there is a choice to be made and they will look.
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

    /// The pages that may be frozen.
    pub(super) fn frozen(&self) -> impl Iterator<Item = (Seat, &Arc<dyn Audience>)> {
        let viewpoints = Seat::BOTH.into_iter().zip(&self.viewpoints);
        viewpoints.filter_map(|(seat, viewpoint)| {
            let viewpoint = viewpoint.as_ref().filter(|it| it.frozen.is_some())?;
            Some((seat, &viewpoint.audience))
        })
    }

    /// Tells everyone that the room is over, and gives who that was.
    pub(super) fn close(&mut self, room: RoomId) -> Vec<SocketId> {
        let viewpoints = self.viewpoints.iter_mut().filter_map(Option::take);
        let told = viewpoints.map(|viewpoint| {
            viewpoint.audience.room_closed(room);
            viewpoint.audience.id().clone()
        });
        told.collect()
    }

    /// For tests: from here on the digest is that of another battle.
    #[cfg(feature = "failpoints")]
    pub(super) fn falsify(&mut self) {
        self.events.update(b"false");
    }

    fn remember_end(&mut self, end: Message) {
        // It says nothing but whose skill it was.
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
            .expect("messages have only texts and numbers");
        self.events.update(account);
        // After the digest, which must equal that of older builds.
        if let Some(end) = self.true_end {
            message.name_true_end(end);
        }
        for seat in Seat::BOTH {
            let Some(viewpoint) = &mut self.viewpoints[seat.index()] else { continue };
            if viewpoint.told >= self.messages {
                // By the replica that this one stands in for.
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
            // As if the engine failed here: in the middle of an input, of which one player knows more.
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
