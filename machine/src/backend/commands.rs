//! The command with which a studio's backend starts a battle between named players.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Assignment, AssignmentsView};
use crate::applied::Started;
use crate::backend;
use crate::battles::input::{Clocks, PackRef};
use crate::commands::CommandHandler;
use crate::correspondence::CorrespondenceWriter;
use crate::effect::Effect;
use crate::ids::{PlayerId, SessionKey};
use crate::levels::BACKEND_LEVEL;
use crate::limits::{
    ABSENCE_MIN_MS, GRACE_MAX_MS, NAME_CHARS_MAX, OPTIONS_BYTES_MAX, REFERENCE_BYTES_MAX,
    TEAM_BYTES_MAX, truncated,
};
use crate::private_rooms::PrivateRoomRejection;
use crate::queues::QueueConfig;
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::seats::Seats;
use crate::starts::rules::{Audience, Origin, Start};
use crate::starts::{BattlePlan, PlannedSeat};
use crate::state::{ApplyContext, Machine};

/// Starts a battle between named players, who may be offline. In a live battle, each player's newest session takes the
/// seat, and leaves its queue or private room. A player without one has until the battle's ready deadline to connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartBattle {
    /// The players, in the order of their seats.
    pub seats: Seats<AssignedSeat>,
    /// The pack for which the teams were validated.
    pub pack: PackRef,
    /// The rule set, and its rating system if the battle is rated.
    pub queue: QueueConfig,
    /// The time limits.
    pub clocks: Clocks,
    /// The time that the players of a live battle have to get ready, in milliseconds.
    pub ready_ms: u64,
    /// What the backend has said about the battle.
    pub assignment: Assignment,
    /// The values of the rule set's options, as a JSON object.
    pub options: Option<Arc<str>>,
}

/// One seat of a [`StartBattle`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedSeat {
    /// The player.
    pub player: PlayerId,
    /// The player's name in the external database.
    pub name: Arc<str>,
    /// The normalised team as JSON text.
    pub team: Arc<str>,
    /// The player's rating in the external database.
    pub known: Option<Rating>,
}

impl CommandHandler for StartBattle {
    const POSITION: u32 = 76;
    const KIND: u8 = 89;
    const LEVEL: u32 = BACKEND_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        self.clocks.grace.layout().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Started, Rejection> {
        let earlier =
            self.assignment.key.and_then(|it| AssignmentsView::new(ctx.records).by_key(it));
        if let Some((room, earlier)) = earlier {
            let is_retry = earlier.request == self.assignment.request;
            return is_retry.then_some(Started { room, is_new: false }).ok_or(Rejection::KeyReused);
        }
        let known = self.seats.each_ref().map(|it| (it.player, it.known.as_ref()));
        let start = Start::new(machine, Origin::Backend, &self.queue, known.as_slice());
        self.check(machine, ctx, start)?;
        start.import_ratings(ctx.records);
        let seats = self.seats.each_ref().map(|seat| self.prepare(machine, ctx, seat));
        let sessions = seats.each_ref().map(|seat| seat.session.clone());
        // The battle's first event repeats the reference.
        let room = machine.new_room_id(ctx);
        backend::insert(ctx.records, room, &self.assignment);
        let plan = BattlePlan {
            origin: Origin::Backend,
            pack: self.pack.clone(),
            rule_set: self.queue.clone(),
            clocks: self.clocks,
            options: self.options.clone(),
            audience: (!self.assignment.is_listed).then_some(Audience::ByLink),
            seats,
        };
        machine.start(ctx, plan);
        // The ready deadline comes first, so that a player who never connects does not lose.
        let grace_ms = self.ready_ms.min(GRACE_MAX_MS);
        for (seat, session) in sessions.entries().filter(|_| !self.clocks.is_correspondence()) {
            if session.is_away() {
                machine.await_player(room, seat, ctx.now.plus_ms(grace_ms + ABSENCE_MIN_MS));
                let others = sessions.others(seat).map(|it| sessions[it].clone()).collect();
                let player = session.player;
                ctx.emit(Effect::SeatLost { room, seat, player, others, grace_ms });
            }
        }
        Ok(Started { room, is_new: true })
    }
}

impl StartBattle {
    fn check(
        &self,
        machine: &Machine,
        ctx: &ApplyContext<'_>,
        start: Start<'_>,
    ) -> Result<(), Rejection> {
        let reference = self.assignment.reference.as_deref().unwrap_or_default();
        let is_twice = |(at, seat): (_, &AssignedSeat)| {
            self.seats.others(at).any(|other| self.seats[other].player == seat.player)
        };
        if reference.len() > REFERENCE_BYTES_MAX
            || !self.queue.seating.range.contains(self.seats.count())
            || self.options.as_ref().is_some_and(|it| it.len() > OPTIONS_BYTES_MAX)
            || self.seats.entries().any(is_twice)
            || self.seats.iter().any(|it| it.team.len() > TEAM_BYTES_MAX || it.player.is_bot())
            || self.clocks.is_correspondence() && !self.pack.is_scripted()
        {
            return Err(Rejection::InputInvalid);
        }
        if machine.playable_pack(ctx.records, &self.queue.rule_set).as_ref() != Some(&self.pack) {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        let players = self.seats.each_ref().map(|it| SessionKey::away(it.player));
        machine.admit(ctx, start, self.clocks, players.as_slice())
    }

    /// Stores the player's name from the external database, and chooses the session that takes the seat.
    fn prepare(
        &self,
        machine: &Machine,
        ctx: &mut ApplyContext<'_>,
        seat: &AssignedSeat,
    ) -> PlannedSeat {
        let AssignedSeat { player, name, team, .. } = seat;
        if machine.uses_external_database() {
            let name = truncated(name, 4 * NAME_CHARS_MAX);
            CorrespondenceWriter(ctx.records).set_away_name(*player, &name);
        }
        let sessions = machine.sessions_of(*player).filter(|_| !self.clocks.is_correspondence());
        let newest =
            sessions.max_by_key(|(_, it)| (it.authenticated, it.opened)).map(|(key, _)| key);
        let session = newest.unwrap_or_else(|| SessionKey::away(*player));
        PlannedSeat { session, team: Arc::clone(team) }
    }
}

impl fmt::Display for StartBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("start-battle")?;
        self.seats.iter().try_for_each(|seat| write!(f, " {}", seat.player))?;
        write!(f, " rules={}", self.queue.rule_set)
    }
}
