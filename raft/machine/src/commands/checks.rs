//! Commands that name the pack which their teams were checked for. No battle begins with a team that was checked for
//! another pack than its own: see [`crate::state::checks`].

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

/// Put a session in a line. If another pack has become active since its team was checked, the ticket is held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinChecked {
    /// Who, with what, and where.
    pub join: JoinLine,
    /// The pack that the team was checked for, and that the line is from.
    pub pack: PackRef,
    /// Which rule set the client asked for.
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

/// Decide a held ticket. Does nothing if the ticket is no longer that one, or the pack no longer the active one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecheckTicket {
    /// Whose.
    pub session: SessionKey,
    /// The place of the ticket that was checked.
    pub place: u64,
    /// The pack that it was checked for.
    pub pack: PackRef,
    /// How it goes on waiting, or the text for the player whose ticket is dropped.
    pub verdict: Result<Readmission, Arc<str>>,
}

/// What a ticket has under a new pack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readmission {
    /// The team as that pack's engine takes it.
    pub team: Arc<str>,
    /// The clocks of its rule set there.
    pub clocks: Clocks,
    /// The line of that rule set.
    pub line: Line,
    /// As [`JoinLine::known`].
    pub known: Option<Rating>,
}

impl RecheckTicket {
    /// Cuts the text of a refusal to [`REFUSAL_BYTES_MAX`].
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

/// Let a party's battle begin, unless the pack or a team has changed since the teams were checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartCheckedParty {
    /// The host, their team, and the rule set.
    pub start: StartParty,
    /// The pack that all teams were checked for.
    pub pack: PackRef,
    /// The teams of the players other than the host.
    pub others: Vec<CheckedTeam>,
}

/// A party member's team that has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedTeam {
    player: PlayerId,
    /// Of the text that the party had for this player.
    stored: Digest,
    /// The same team as the pack's engine takes it.
    team: Arc<str>,
}

impl CheckedTeam {
    /// The check of `stored` has given `team`.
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
