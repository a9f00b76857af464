//! Validates the teams of a private room against the room's rule set.

use std::sync::Arc;

use serde_json::Value as Json;
use serverv2_battle::rulesets::RuleSets;
use serverv2_battle::team::gate::{Candidate, Purpose, Refused};
use serverv2_machine::{
    CheckedTeam, Command, Party, RuleSetChoice, RuleSetId, SessionKey, StartCheckedParty,
    StartParty,
};

use super::refusals;
use crate::socketio::Gateway;
use crate::socketio::teams::ActivePack;
use crate::sockets::wire::Refusal;

/// Returns the purpose for which this room's teams are validated.
pub(in crate::socketio) fn purpose(party: &Party) -> Purpose {
    if party.config.is_among_peers { Purpose::PeerBattle } else { Purpose::Battle }
}

impl Gateway {
    /// Validates a team that a member sent, and returns it in its stored form.
    pub(super) async fn party_team(
        &self,
        party: &Party,
        session: &SessionKey,
        team: &Json,
        purpose: Purpose,
    ) -> Result<Arc<str>, Refusal> {
        let candidate = sent(party, session, team, purpose)?;
        let active = self.active_pack().await.ok_or_else(refusals::no_engine)?;
        admit(&active, party, candidate, purpose).await
    }

    /// Builds the command that starts a room's battle. All teams are validated again against one pack, because the pack
    /// or the room may have changed since the players became ready.
    pub(super) async fn start_party(
        &self,
        party: &Party,
        session: &SessionKey,
        host_team: &Json,
    ) -> Result<Command, Refusal> {
        let active = self.active_pack().await.ok_or_else(refusals::no_engine)?;
        let (mut team, mut others) = (None, Vec::new());
        let purpose = purpose(party);
        // Otherwise the state machine rejects the command and gives the reason.
        if party.host == session.player && party.is_waiting() {
            if party.players.iter().any(|member| member.session == *session) {
                let candidate = sent(party, session, host_team, purpose)?;
                team = Some(admit(&active, party, candidate, purpose).await?);
            }
            for member in party.players.iter().filter(|member| member.session != *session) {
                let Some(stored) = &member.team else { continue };
                let player = member.session.player;
                let candidate = Candidate::stored(player, &member.name, stored);
                let admitted = admit(&active, party, candidate, purpose).await?;
                others.push(CheckedTeam::new(player, stored, admitted));
            }
        }
        let rule_set = party.config.rule_set.clone();
        let clocks = active.engine.rule_sets().of(Some(rule_set.as_str())).clocks();
        let clocks = self.settings.clocks_of(clocks);
        let start = StartParty { session: session.clone(), team, rule_set, clocks };
        let checked = StartCheckedParty { start: start.clone(), pack: active.pack, others };
        Ok(self.newest_supported([checked.into()], start.into()))
    }

    /// Returns a function that resolves a room's optional rule set ID to the rule set that applies.
    pub(super) async fn rule_set_finder(&self) -> impl Fn(Option<&str>) -> RuleSetId + use<> {
        let active = self.active_pack().await;
        let rule_sets = active.map_or_else(RuleSets::default, |it| it.engine.rule_sets().clone());
        move |id| rule_sets.of(id).line().rule_set
    }
}

fn sent(
    party: &Party,
    session: &SessionKey,
    team: &Json,
    purpose: Purpose,
) -> Result<Candidate, Refusal> {
    if team.is_null() || team.as_array().is_some_and(Vec::is_empty) {
        let is_host_team = party.host == session.player && purpose != Purpose::Seat;
        return Err(if is_host_team { refusals::no_host_team() } else { refusals::no_team() });
    }
    let name = party.member(session).map_or("?", |member| &*member.name);
    Ok(Candidate::named(session.player, name, team.clone()))
}

async fn admit(
    active: &ActivePack,
    party: &Party,
    candidate: Candidate,
    purpose: Purpose,
) -> Result<Arc<str>, Refusal> {
    let choice = RuleSetChoice::Named(party.config.rule_set.clone());
    match active.admit(candidate, &choice, purpose).await {
        Ok(admitted) => Ok(admitted.team),
        // The room's page shows all violations.
        Err(Refused::RuleSet(complaints)) => {
            let texts: Vec<_> = complaints.into_iter().map(|complaint| complaint.message).collect();
            Err(refusals::bad_team(texts.join("; ")))
        }
        Err(refused) => Err(refusals::bad_team(refused.to_string())),
    }
}
