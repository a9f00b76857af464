//! Commands that name the pack against which their teams were validated. A battle never starts with a team that was
//! validated against a different pack. See [`crate::state::checks`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{JoinLine, Rule, StartParty};
use crate::applied::{Done, InParty, Queued, Rejection};
use crate::effect::Effect;
use crate::ids::{PlayerId, SessionKey};
use crate::input::{Clocks, Digest, PackRef};
use crate::levels::CHECKS_LEVEL;
use crate::limits::{REFUSAL_BYTES_MAX, TEAM_BYTES_MAX};
use crate::lines::{Line, RuleSetChoice};
use crate::parties::{Member, PartyRefusal};
use crate::ratings::Rating;
use crate::state::{Machine, Turn};

/// Adds a session to a queue. If another pack has been activated since its team was validated, the ticket is put on
/// hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinChecked {
    /// The session, its team and the queue.
    pub join: JoinLine,
    /// The pack against which the team was validated, and which defines the queue.
    pub pack: PackRef,
    /// The rule set that the client requested.
    pub choice: RuleSetChoice,
}

impl Rule for JoinChecked {
    const POSITION: u32 = 51;
    const KIND: u8 = 52;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Queued, Rejection> {
        let queued = self.join.apply(machine, turn)?;
        let session = &self.join.join.session;
        if let Some(place) = machine.queue.get(session).map(|ticket| ticket.place) {
            let is_held = machine.active_pack() != Some(&self.pack);
            machine.queue.checks.put(session, place, self.choice.clone(), is_held);
            machine.refresh_ticket(session);
        }
        Ok(queued)
    }
}

impl fmt::Display for JoinChecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for={}", self.join, self.pack)
    }
}

/// Readmits or drops a ticket that is on hold. Does nothing if the ticket has been replaced, or the pack is no longer
/// active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecheckTicket {
    /// The ticket's session.
    pub session: SessionKey,
    /// The queue position of the ticket that was validated.
    pub place: u64,
    /// The pack against which it was validated.
    pub pack: PackRef,
    /// The ticket's new values, or the message for the player if it is dropped.
    pub verdict: Result<Readmission, Arc<str>>,
}

/// A ticket's values under a new pack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readmission {
    /// The team, in the form that the pack's engine accepts.
    pub team: Arc<str>,
    /// The clocks of its rule set in that pack.
    pub clocks: Clocks,
    /// The queue of that rule set.
    pub line: Line,
    /// See [`JoinLine::known`].
    pub known: Option<Rating>,
}

impl RecheckTicket {
    /// Creates the command, truncating a rejection message to [`REFUSAL_BYTES_MAX`].
    pub fn new(
        session: SessionKey,
        place: u64,
        pack: PackRef,
        verdict: Result<Readmission, String>,
    ) -> Self {
        let cut = |mut text: String| {
            while text.len() > REFUSAL_BYTES_MAX {
                text.pop();
            }
            text.into()
        };
        Self { session, place, pack, verdict: verdict.map_err(cut) }
    }
}

impl Rule for RecheckTicket {
    const POSITION: u32 = 52;
    const KIND: u8 = 53;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let Self { session, place, pack, verdict } = self;
        let is_current = machine.queue.at_place(*place) == Some(session)
            && machine.queue.checks.is_held(*place)
            && machine.active_pack() == Some(pack);
        if !is_current {
            return Ok(Done);
        }
        match verdict {
            Ok(Readmission { team, .. }) if team.len() > TEAM_BYTES_MAX => {
                return Err(Rejection::TeamTooLarge);
            }
            Ok(Readmission { team, clocks, line, known }) => {
                let choice = machine.choice_of(session);
                machine.queue.checks.put(session, *place, choice, false);
                machine.queue.replace_team(session, Arc::clone(team), *clocks);
                let known = known.as_ref().filter(|_| machine.keeps_records_outside());
                super::queue::adopt(turn.records, session.player, line, known);
                let rating = machine.rating_in(turn.records, session.player, line);
                machine.stand_in(session, line.clone(), rating);
            }
            Err(_) => machine.lose_ticket(turn, session),
        }
        let refusal = verdict.as_ref().err().cloned();
        turn.emit(Effect::TicketRechecked { session: session.clone(), refusal });
        Ok(Done)
    }
}

impl fmt::Display for RecheckTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recheck-ticket {} for={} ", self.session, self.pack)?;
        match &self.verdict {
            Ok(Readmission { line, .. }) => write!(f, "line={}", line.rule_set),
            Err(_) => f.write_str("refused"),
        }
    }
}

/// Starts a private room's battle, unless the pack or a team has changed since the teams were validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartCheckedParty {
    /// The host, their team, and the rule set.
    pub start: StartParty,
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

impl Rule for StartCheckedParty {
    const POSITION: u32 = 53;
    const KIND: u8 = 54;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<InParty, Rejection> {
        if self.others.iter().any(|other| other.team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        if machine.active_pack() != Some(&self.pack) {
            return Err(PartyRefusal::OtherRules.into());
        }
        self.start.start(machine, turn, |member: &Member, stored| {
            let is_it = |it: &&CheckedTeam| {
                it.player == member.session.player && it.stored == digest(stored)
            };
            self.others.iter().find(is_it).map(|checked| Arc::clone(&checked.team))
        })
    }
}

impl fmt::Display for StartCheckedParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for={}", self.start, self.pack)
    }
}
