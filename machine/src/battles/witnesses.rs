//! Keeps the server's trouble off the players' clocks (docs/battles.md).
//!
//! Log time is only an upper bound on a player's time. A seat's *witness* is its session's node, or the battle's
//! coordinator while it has no session. The witness measures the time for which it has served the player, and each choice
//! and timeout carries its [`Reading`]. If a seat loses its witness, the time since that node's last [`Serving`] is
//! given back by an [`Input::Excuse`].

use std::fmt;

use serde::{Deserialize, Serialize};

use super::commands::live_battle;
use super::input::Input;
use super::presence::Presence;
use super::rooms::Room;
use crate::CorrespondenceView;
use crate::applied::Done;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::due::Due;
use crate::ids::{NodeId, PlayerId, RoomId, SessionKey};
use crate::levels::DEFAULTS_LEVEL;
use crate::limits::{EXCUSES_MAX, HOLD_MS, OUTAGE_MAX_MS, SERVING_INTERVAL_MS};
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// A lag below this, in milliseconds, is not worth an input.
const LAG_MIN_MS: u64 = 100;

/// What the witnesses say about an input. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reading {
    /// The player's stopwatch when their choice arrived.
    Choice {
        /// The time that they have used in the battle, in milliseconds.
        used_ms: u64,
        /// How much of their [allowance](crate::limits::ALLOWANCE_MS) is spent, in milliseconds.
        allowance_ms: u32,
        /// Number of the battle's last input on their node. The choice answers no later question.
        after: u32,
    },
    /// The players with the earliest deadline have really used up their time. No other player times out.
    Exhausted,
}

/// The field of a command or an input that holds its reading.
pub type AddedReading = Added<Option<Reading>, DEFAULTS_LEVEL>;

impl Reading {
    /// Returns the feature level that a command with this field needs.
    pub(crate) fn level(field: AddedReading, without: u32) -> u32 {
        field.layout().max(without)
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Choice { used_ms, .. } => write!(f, "used={used_ms}ms"),
            Self::Exhausted => f.write_str("exhausted"),
        }
    }
}

/// A node's last [`Serving`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Served {
    pub(crate) at: LogTime,
    behind_ms: u32,
    /// Whether an [`AwaitOwner`] has asked for the next.
    is_awaited: bool,
}

/// How a seat has lost its witness.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WitnessLoss {
    /// The node has failed, or could not commit.
    Failed,
    /// The session has opened on another node. The player may have had a reason, or may want to gain time.
    Replaced,
    /// The node has seen the player disconnect, while their stopwatch lagged by this many milliseconds.
    Left(u32),
}

/// Shows that the proposing node can commit, and serves its players. A node that [has duties](Machine::has_duties)
/// proposes it every [second](crate::limits::SERVING_INTERVAL_MS), or is marked dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serving {
    /// The longest time by which one of its stopwatches lags behind log time, in milliseconds.
    pub behind_ms: u32,
}

impl CommandHandler for Serving {
    const POSITION: u32 = 97;
    const KIND: u8 = 110;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if let Some(node) = machine.nodes.live_process(ctx.request.node, ctx.request.incarnation) {
            node.served.0 = Served { at: ctx.now, behind_ms: self.behind_ms, is_awaited: false };
        }
        Ok(Done)
    }
}

impl fmt::Display for Serving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "serving behind={}ms", self.behind_ms)
    }
}

/// Asks a battle's owner for one [`Serving`], because a player waits for it. An owner of only correspondence battles proposes
/// none by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitOwner {
    /// The battle's room.
    pub room: RoomId,
}

impl CommandHandler for AwaitOwner {
    const POSITION: u32 = 99;
    const KIND: u8 = 112;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, _: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let owner = live_battle(machine, self.room)?.coordinator;
        let incarnation = machine.nodes.get(owner).map(|it| it.incarnation);
        if let Some(node) = incarnation.and_then(|it| machine.nodes.live_process(owner, it)) {
            node.served.0.is_awaited = true;
        }
        Ok(Done)
    }
}

impl fmt::Display for AwaitOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "await-owner {}", self.room)
    }
}

/// Holds the clocks and grace periods of the absent players in the proposing node's live battles, because it cannot read
/// the accounts. Those with a valid token or a secret id can return anyway. A battle in which nobody has chosen for
/// [`OUTAGE_MAX_MS`] of such a hold is aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldAbsentSeats {
    /// The time for which that may have been so already, in milliseconds.
    pub since_ms: u32,
}

impl CommandHandler for HoldAbsentSeats {
    const POSITION: u32 = 98;
    const KIND: u8 = 111;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let seats: Vec<_> = machine.absent_seats(ctx.request.node, ctx.wall).collect();
        for (id, seat) in seats {
            let Some(room) = machine.rooms.edit(id).filter(|it| it.is_live()) else { continue };
            let hold = room.hold(seat, ctx.now);
            let last_choice = room.inputs.iter().rfind(|it| matches!(it.input, Input::Select(..)));
            let chosen_at = last_choice.map_or(room.setup.at, |it| it.at);
            if let Presence::LostSeat(lost) = &mut room.seat_mut(seat).presence {
                machine.due.cancel(lost.deadline, Due::Grace(id, seat));
                lost.deadline = lost.deadline.max(ctx.now.plus_ms(HOLD_MS.into()));
                machine.due.add(lost.deadline, Due::Grace(id, seat));
            }
            match hold {
                Some((since, _)) if ctx.now.ms_since(since.max(chosen_at)) >= OUTAGE_MAX_MS => {
                    machine.finish(ctx, id, None);
                }
                Some((_, until)) if until.ms_since(ctx.now) > u64::from(HOLD_MS / 2) => {}
                Some(_) => machine.excuse(ctx, (id, seat), 0, HOLD_MS, false),
                None => machine.excuse(ctx, (id, seat), self.since_ms, HOLD_MS, false),
            }
        }
        Ok(Done)
    }
}

impl fmt::Display for HoldAbsentSeats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hold-absent-seats since={}ms", self.since_ms)
    }
}

impl Room {
    /// An excuse leaves one input for each seat, and so never aborts the battle.
    fn has_room_for_excuse(&self) -> bool {
        !self.is_forfeited() && self.inputs.len() + self.seats.count() <= self.inputs_max()
    }

    /// Returns the time and the hold of each of a seat's excuses, newest first.
    fn excuses(&self, of: Seat) -> impl Iterator<Item = (LogTime, u32)> {
        self.inputs.iter().rev().filter_map(move |it| match it.input {
            Input::Excuse { seat, hold_ms, .. } if seat == of => Some((it.at, hold_ms)),
            _ => None,
        })
    }

    /// Returns since when and until when a seat is held, if it is now.
    fn hold(&self, seat: Seat, now: LogTime) -> Option<(LogTime, LogTime)> {
        let mut holds = self.excuses(seat).map(|(at, ms)| (at, at.plus_ms(ms.into())));
        let (mut since, until) = holds.next().filter(|(_, until)| *until > now)?;
        for (at, _) in holds.map_while(|it| (it.1 > it.0).then_some(it)) {
            if at.plus_ms(HOLD_MS.into()) < since {
                break;
            }
            since = at;
        }
        Some((since, until))
    }
}

impl Machine {
    /// Returns the live battles of these rooms, except correspondence battles.
    fn timed_rooms(
        &self,
        ids: impl Iterator<Item = RoomId>,
    ) -> impl Iterator<Item = (RoomId, &Room)> {
        let rooms = ids.filter_map(|id| Some((id, self.rooms.get(id)?)));
        rooms.filter(|(_, room)| room.is_live() && !room.is_correspondence())
    }

    fn coordinated_rooms(&self, node: NodeId) -> impl Iterator<Item = (RoomId, &Room)> {
        self.timed_rooms(self.rooms.coordinators.get(&node).into_iter().flatten().copied())
    }

    /// Returns whether a node coordinates a live battle or has one of its players. A correspondence battle counts only
    /// after an [`AwaitOwner`], because a cluster may be idle for days during one.
    pub fn has_duties(&self, node: NodeId) -> bool {
        let is_here = |key: &SessionKey| self.sessions.get(key).is_some_and(|it| it.node == node);
        let mut rooms = self.timed_rooms(self.rooms.ids_after(None));
        !self.replays_pauses()
            && (self.coordinated_rooms(node).next().is_some()
                || self.nodes.get(node).is_some_and(|it| it.served.is_awaited)
                || rooms.any(|(_, room)| room.seats.iter().any(|it| is_here(&it.session))))
    }

    fn absent_seats(&self, node: NodeId, now: WallTime) -> impl Iterator<Item = (RoomId, Seat)> {
        self.coordinated_rooms(node).flat_map(move |(id, room)| {
            let seats = room.seats.entries();
            let seats =
                seats.filter(move |(_, it)| it.lost().is_some_and(|it| it.needs_account(now)));
            seats.map(move |(seat, _)| (id, seat))
        })
    }

    /// Returns a player for whom one of the live battles that a node coordinates waits, and who needs their account.
    pub fn absent_player(&self, node: NodeId, now: WallTime) -> Option<PlayerId> {
        let players = self.absent_seats(node, now);
        let mut players =
            players.filter_map(|(id, at)| Some(self.rooms.get(id)?.seat(at).session.player));
        players.find(|it| !it.is_bot())
    }

    /// Returns the node that measures a seat's time. A bot has no socket, so the coordinator measures its time.
    pub fn witness(&self, id: RoomId, seat: Seat) -> Option<NodeId> {
        let room = self.rooms.get(id)?;
        let key = &room.seats.get(seat)?.session;
        let session = self.sessions.get(key).filter(|_| !key.player.is_bot());
        Some(session.map_or(room.coordinator, |it| it.node))
    }

    /// Returns the time for which a seat's witness has not vouched, if that is not `node` and its [`Serving`] is overdue.
    pub fn unvouched_ms(
        &self,
        (id, seat): (RoomId, Seat),
        node: NodeId,
        now: LogTime,
    ) -> Option<u64> {
        let witness = self.witness(id, seat).filter(|it| *it != node && !self.replays_pauses())?;
        let (_, room) = self.timed_rooms([id].into_iter()).next()?;
        let Served { at, behind_ms, .. } = *self.nodes.get(witness)?.served;
        let silent_ms = now.ms_since(at.max(room.setup.at));
        (silent_ms > SERVING_INTERVAL_MS * 5 / 4).then(|| silent_ms + u64::from(behind_ms))
    }

    /// Gives a session's seat the time back for which a node, its witness until now, has not vouched.
    pub(crate) fn settle_witness(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (key, node): (&SessionKey, NodeId),
        loss: WitnessLoss,
    ) {
        let Some((id, seat)) = self.rooms.live_seat(key) else { return };
        let Some(began) = self.rooms.get(id).map(|it| it.setup.at) else { return };
        let Served { at, behind_ms, .. } =
            self.nodes.get(node).map(|it| *it.served).unwrap_or_default();
        let silent_ms = ctx.now.ms_since(at.max(began));
        let back_ms = match loss {
            WitnessLoss::Left(lag_ms) => u64::from(lag_ms),
            _ => u64::from(behind_ms) + silent_ms,
        };
        let is_held = loss == WitnessLoss::Failed && self.sessions.get(key).is_none();
        let is_provoked = loss != WitnessLoss::Failed && self.nodes.is_active(node);
        if is_held || back_ms >= LAG_MIN_MS {
            let back_ms = u32::try_from(back_ms).unwrap_or(u32::MAX);
            self.excuse(ctx, (id, seat), back_ms, if is_held { HOLD_MS } else { 0 }, is_provoked);
        }
    }

    /// Gives up to [`HOLD_MS`] back to a session whose node has failed, if its correspondence battle is open and its time is
    /// about to end. A choice may have been lost with that node.
    pub(crate) fn excuse_correspondence(&mut self, ctx: &mut ApplyContext<'_>, key: &SessionKey) {
        let Some((id, seat)) = self.rooms.live_seat(key) else { return };
        let row = CorrespondenceView::new(ctx.records).get(id).filter(|_| !self.replays_pauses());
        let deadline = row.and_then(|it| it.turn.deadlines[seat]);
        if deadline.is_some_and(|at| at <= ctx.now.plus_ms(HOLD_MS.into()))
            && self.rooms.get(id).is_some_and(Room::has_room_for_excuse)
        {
            let excuse = Input::Excuse { seat, back_ms: HOLD_MS, hold_ms: 0, is_provoked: false };
            let _ = self.append(ctx, id, excuse);
        }
    }

    /// Lets the clock of a player who has returned run again.
    pub(crate) fn end_hold(&mut self, ctx: &mut ApplyContext<'_>, (id, seat): (RoomId, Seat)) {
        if self.rooms.get(id).is_some_and(|room| room.hold(seat, ctx.now).is_some()) {
            self.excuse(ctx, (id, seat), 0, 0, false);
        }
    }

    /// Appends an [`Input::Excuse`] to a live battle.
    fn excuse(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (id, seat): (RoomId, Seat),
        back_ms: u32,
        hold_ms: u32,
        is_provoked: bool,
    ) {
        let has_room = self.timed_rooms([id].into_iter()).any(|(_, room)| {
            room.has_room_for_excuse()
                && !(is_provoked && room.excuses(seat).count() >= EXCUSES_MAX)
        });
        if has_room && !self.replays_pauses() {
            let _ = self.append(ctx, id, Input::Excuse { seat, back_ms, hold_ms, is_provoked });
        }
    }
}
