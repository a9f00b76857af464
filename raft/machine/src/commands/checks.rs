//! Commands that name the pack against which their teams were validated. A battle never starts with a team that was
//! validated against a different pack. See [`crate::state::checks`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{CommandHandler, JoinQueue, StartPrivateRoom};
use crate::applied::{Done, InPrivateRoom, Queued};
use crate::codec::Added;
use crate::effect::Effect;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::input::{Clocks, Digest, PackRef};
use crate::levels::{CHECKS_LEVEL, REMATCH_LEVEL};
use crate::limits::{REJECTION_BYTES_MAX, TEAM_BYTES_MAX};
use crate::origins::Origin;
use crate::private_rooms::{Member, PrivateRoomRejection};
use crate::queues::{QueueConfig, RuleSetChoice};
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::state::rematches::Rematch;
use crate::state::{ApplyContext, Machine};

/// Adds a session to a queue. If another pack has been activated since its team was validated, the ticket is put on
/// hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinChecked {
    /// The session and its team.
    pub join: JoinQueue,
    /// The queue to join.
    pub queue: QueueConfig,
    /// The player's rating from the external database, used if the cluster has none for the player.
    pub known: Option<Rating>,
    /// The pack against which the team was validated, and which defines the queue.
    pub pack: PackRef,
    /// The rule set that the client requested.
    pub choice: RuleSetChoice,
    /// The ended battle whose rematch the ticket offers or accepts.
    pub rematch_of: Added<Option<RoomId>, REMATCH_LEVEL>,
}

impl JoinChecked {
    /// Returns the rematch that the ticket asks for, if it does.
    pub(super) fn rematch(
        &self,
        machine: &Machine,
        ctx: &ApplyContext<'_>,
    ) -> Result<Option<Rematch>, Rejection> {
        let Some(of) = *self.rematch_of else { return Ok(None) };
        let fits = |it: &Rematch| {
            let players = it.players.each_ref().map(|it| SessionKey::away(*it));
            let rules = (&self.queue, self.join.clocks);
            it.rule_set == self.queue.rule_set
                && self.queue.seating.range.contains(it.players.count())
                && it.is_correspondence == self.join.clocks.is_correspondence()
                && machine.admit(ctx, Origin::Rematch, rules, players.as_slice()).is_ok()
        };
        let rematch = machine.rematch(ctx.records, self.join.session.player, of).filter(fits);
        rematch.map(Some).ok_or(Rejection::RematchUnavailable)
    }
}

impl CommandHandler for JoinChecked {
    const POSITION: u32 = 51;
    const KIND: u8 = 52;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn required_level(&self) -> u32 {
        let added = self.rematch_of.layout().max(self.queue.seating.layout());
        added.max(self.join.required_level()).max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Queued, Rejection> {
        let (known, rematch) = (self.known.as_ref(), self.rematch(machine, ctx)?);
        let queued = self.join.add_to_queue(machine, ctx, &self.queue, known, rematch)?;
        let session = &self.join.session;
        if let Some(position) = machine.queue.get(session).map(|ticket| ticket.position) {
            let is_held = machine.active_pack() != Some(&self.pack);
            machine.queue.checks.put(session, position, self.choice.clone(), is_held);
            machine.refresh_ticket(session);
        }
        Ok(queued)
    }
}

impl fmt::Display for JoinChecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} queue={} for={}", self.join, self.queue.rule_set, self.pack)?;
        self.rematch_of.iter().try_for_each(|of| write!(f, " rematch={of}"))
    }
}

/// Readmits or drops a ticket that is on hold. Does nothing if the ticket has been replaced, or the pack is no longer
/// active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecheckTicket {
    /// The ticket's session.
    pub session: SessionKey,
    /// The queue position of the ticket that was validated.
    #[serde(rename = "place")]
    pub position: u64,
    /// The pack against which it was validated.
    pub pack: PackRef,
    /// The ticket's new values, or the message for the player if it is dropped.
    pub result: Result<Readmission, Arc<str>>,
}

/// A ticket's values under a new pack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readmission {
    /// The team, in the form that the pack's engine accepts.
    pub team: Arc<str>,
    /// The clocks of its rule set in that pack.
    pub clocks: Clocks,
    /// The queue of that rule set.
    pub queue: QueueConfig,
    /// The player's rating from the external database. See [`JoinChecked::known`].
    pub known: Option<Rating>,
}

impl RecheckTicket {
    /// Creates the command, truncating a rejection message to [`REJECTION_BYTES_MAX`].
    pub fn new(
        session: SessionKey,
        position: u64,
        pack: PackRef,
        result: Result<Readmission, String>,
    ) -> Self {
        let truncate = |mut text: String| {
            while text.len() > REJECTION_BYTES_MAX {
                text.pop();
            }
            text.into()
        };
        Self { session, position, pack, result: result.map_err(truncate) }
    }
}

impl CommandHandler for RecheckTicket {
    const POSITION: u32 = 52;
    const KIND: u8 = 53;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn required_level(&self) -> u32 {
        let layout = |it: &Readmission| it.queue.seating.layout().max(it.clocks.grace.layout());
        self.result.as_ref().map_or(0, layout).max(Self::LEVEL)
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { session, position, pack, result } = self;
        let is_current = machine.queue.at_position(*position) == Some(session)
            && machine.queue.checks.is_held(*position)
            && machine.active_pack() == Some(pack);
        if !is_current {
            return Ok(Done);
        }
        match result {
            Ok(Readmission { team, .. }) if team.len() > TEAM_BYTES_MAX => {
                return Err(Rejection::TeamTooLarge);
            }
            Ok(Readmission { clocks, .. }) if clocks.is_correspondence() != session.is_away() => {
                return Err(Rejection::InputInvalid);
            }
            Ok(Readmission { team, clocks, queue, known }) => {
                let choice = machine.rule_set_choice(session);
                machine.queue.checks.put(session, *position, choice, false);
                machine.queue.replace_team(session, Arc::clone(team), *clocks);
                let known = known.as_ref().filter(|_| machine.uses_external_database());
                super::queue::import_rating(ctx.records, session.player, queue, known);
                let rating = machine.rating_in(ctx.records, session.player, queue);
                machine.enqueue(session, queue.clone(), rating);
            }
            Err(_) => machine.lose_ticket(ctx, session),
        }
        let rejection = result.as_ref().err().cloned();
        ctx.emit(Effect::TicketRechecked { session: session.clone(), rejection });
        Ok(Done)
    }
}

impl fmt::Display for RecheckTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recheck-ticket {} for={} ", self.session, self.pack)?;
        match &self.result {
            Ok(Readmission { queue, .. }) => write!(f, "queue={}", queue.rule_set),
            Err(_) => f.write_str("refused"),
        }
    }
}

/// Starts a private room's battle, unless the pack or a team has changed since the teams were validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartCheckedPrivateRoom {
    /// The host, their team, and the rule set.
    pub start: StartPrivateRoom,
    /// The pack against which all teams were validated.
    pub pack: PackRef,
    /// The teams of the players other than the host.
    pub others: Vec<CheckedTeam>,
}

/// The validated team of a member of a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedTeam {
    player: PlayerId,
    /// Digest of the team text that the private room stored for this player.
    stored: Digest,
    /// The same team, in the form that the pack's engine accepts.
    team: Arc<str>,
}

impl CheckedTeam {
    /// Records that validating `stored` produced `team`.
    pub fn new(player: PlayerId, stored: &str, team: Arc<str>) -> Self {
        Self { player, stored: digest(stored), team }
    }
}

fn digest(team: &str) -> Digest {
    Digest(Sha256::digest(team).into())
}

impl CommandHandler for StartCheckedPrivateRoom {
    const POSITION: u32 = 53;
    const KIND: u8 = 54;
    const LEVEL: u32 = CHECKS_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        self.start.required_level().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        if self.others.iter().any(|other| other.team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        if machine.active_pack() != Some(&self.pack) {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        self.start.start(machine, ctx, |member: &Member, stored| {
            let is_match = |it: &&CheckedTeam| {
                it.player == member.session.player && it.stored == digest(stored)
            };
            self.others.iter().find(is_match).map(|checked| Arc::clone(&checked.team))
        })
    }
}

impl fmt::Display for StartCheckedPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for={}", self.start, self.pack)
    }
}
