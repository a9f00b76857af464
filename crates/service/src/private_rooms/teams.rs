//! Validates the teams of a private room against the room's rule set.

use std::sync::Arc;

use serde_json::Value as Json;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_machine::{
    Added, CheckedTeam, Command, PrivateRoom, RuleSetChoice, RuleSetId, SessionKey,
    StartCheckedPrivateRoom, StartPrivateRoom, Terms,
};

use super::Readiness;
use crate::bots::team_like;
use crate::sockets::Client;
use crate::terms::{ActivePack, ResolvedTerms};
use crate::{Error, Service};

/// Returns the purpose for which this room's teams are validated.
pub(crate) fn purpose(private_room: &PrivateRoom) -> TeamPurpose {
    if private_room.config.is_among_peers { TeamPurpose::PeerBattle } else { TeamPurpose::Battle }
}

impl Service {
    /// Validates a team that a member sent, and returns it in its stored form.
    pub(super) async fn private_room_team(
        &self,
        private_room: &PrivateRoom,
        session: &SessionKey,
        team: &Json,
        purpose: TeamPurpose,
    ) -> Result<Arc<str>, Error> {
        let active = self.active_pack_of(&private_room.config.rule_set).await?;
        let candidate = to_candidate(&active, private_room, session, team, purpose)?;
        terms_of(&active, private_room).await?.admit(candidate, purpose).await.map_err(Error::Team)
    }

    /// Returns the stored team with which a player is ready, or `None` if they are not.
    pub(super) async fn ready_team(
        &self,
        private_room: &PrivateRoom,
        session: &SessionKey,
        &Readiness { team, is_ready, as_host }: &Readiness<'_>,
    ) -> Result<Option<Arc<str>>, Error> {
        let active = || self.active_pack_of(&private_room.config.rule_set);
        if team.is_null() && !(is_ready && is_teamless(&active().await?, private_room)) {
            return Ok(None);
        }
        let team =
            self.private_room_team(private_room, session, team, purpose(private_room)).await?;
        Ok((private_room.host != session.player || as_host).then_some(team))
    }

    /// Builds the command that starts a room's battle. All teams are validated again against one pack, because the pack
    /// or the room may have changed since the players became ready. Without `host_team`, the host
    /// plays with the team with which they are ready.
    pub(super) async fn start_private_room(
        &self,
        private_room: &PrivateRoom,
        session: &SessionKey,
        host_team: Option<&Json>,
    ) -> Result<Command, Error> {
        let active = self.active_pack_of(&private_room.config.rule_set).await?;
        let (mut team, mut others) = (None, Vec::new());
        let (resolved, purpose) = (terms_of(&active, private_room).await?, purpose(private_room));
        // Otherwise the state machine rejects the command and gives the reason.
        if private_room.host == session.player && private_room.is_waiting() {
            if let Some(host_team) = host_team
                && private_room.players.iter().any(|member| member.session == *session)
            {
                let candidate = to_candidate(&active, private_room, session, host_team, purpose)?;
                team = Some(resolved.admit(candidate, purpose).await.map_err(Error::Team)?);
            }
            for member in
                private_room.players.iter().filter(|it| team.is_none() || it.session != *session)
            {
                let Some(stored) = &member.team else { continue };
                let player = member.session.player;
                let candidate = SubmittedTeam::stored(player, &member.name, stored);
                let mut admitted = resolved.admit(candidate, purpose).await;
                // A bot cannot choose another team after a change of the options.
                let mut people = private_room.players.iter().filter(|it| !it.is_bot());
                if admitted.is_err()
                    && member.is_bot()
                    && let Some(example) =
                        team.as_ref().or_else(|| people.find_map(|it| it.team.as_ref()))
                {
                    let copy = SubmittedTeam::named(player, &member.name, team_like(example));
                    admitted = resolved.admit(copy, purpose).await;
                }
                others.push(CheckedTeam::new(player, stored, admitted.map_err(Error::Team)?));
            }
        }
        let rule_set = private_room.config.rule_set.clone();
        let is_table =
            self.cluster.read(|it, records| it.keeps_table(records, &private_room.code)).value;
        let clocks = if is_table { resolved.clocks_among_friends() } else { resolved.clocks() };
        let (terms, rules) = match private_room.config.is_among_peers {
            true => Default::default(),
            false => resolved.for_room(),
        };
        let start = StartPrivateRoom {
            session: session.clone(),
            team,
            rule_set,
            clocks,
            terms: Added(terms),
            rules: Added(rules),
        };
        Ok(StartCheckedPrivateRoom { start, pack: active.game.pack.clone(), others }.into())
    }
}

impl ActivePack {
    /// Returns the stored id of the rule set that applies to a room whose host has asked for this one.
    pub(super) fn room_rule_set(&self, id: Option<&str>) -> Result<RuleSetId, Error> {
        Ok(self.resolve(self.choice(id, true)?).map_err(Error::Team)?.queue().rule_set)
    }

    /// Returns the terms of a room with this rule set, if the host's client can show its battles.
    pub(super) async fn room_terms(
        &self,
        socket: &Client,
        (rule_set, is_among_peers): (&RuleSetId, bool),
        options: Option<&Json>,
    ) -> Result<Terms, Error> {
        // Browsers that run the battle themselves have their own rules.
        if is_among_peers {
            return Ok(Terms::default());
        }
        let terms = self.resolve(RuleSetChoice::Named(rule_set.clone()));
        let terms = terms.or_else(|_| self.resolve(RuleSetChoice::Default)).map_err(Error::Team)?;
        let (terms, _) = terms.with_options(options).await?.for_room();
        socket.check_range(terms.seats).map_err(Error::CannotShow)?;
        Ok(terms)
    }
}

/// Whether the room's players need no team. Browsers that run the battle themselves always need one.
fn is_teamless(active: &ActivePack, private_room: &PrivateRoom) -> bool {
    active.engine.is_teamless() && !private_room.config.is_among_peers
}

fn to_candidate(
    active: &ActivePack,
    private_room: &PrivateRoom,
    session: &SessionKey,
    team: &Json,
    purpose: TeamPurpose,
) -> Result<SubmittedTeam, Error> {
    let is_missing = team.is_null() || team.as_array().is_some_and(Vec::is_empty);
    if is_missing && !is_teamless(active, private_room) {
        let is_host_team = private_room.host == session.player && purpose != TeamPurpose::Seat;
        return Err(if is_host_team { Error::NoHostTeam } else { Error::NoTeam });
    }
    let name = private_room.member(session).map_or("?", |member| &*member.name);
    Ok(SubmittedTeam::named(session.player, name, team.clone()))
}

async fn terms_of<'a>(
    active: &'a ActivePack,
    room: &PrivateRoom,
) -> Result<ResolvedTerms<'a>, Error> {
    let terms =
        active.resolve(RuleSetChoice::Named(room.config.rule_set.clone())).map_err(Error::Team)?;
    terms.with_stored(&room.config.terms).await
}
