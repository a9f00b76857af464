//! Validates waiting players' teams again after their game has got another pack, and drops the tickets of a retired game.
//!
//! The state machine holds every ticket that was validated for another pack. The node that has the ticket's session
//! validates it again and proposes the result, or the leader does for a correspondence ticket. This depends only on
//! replicated state, so it survives a leader change, and a lost result is proposed again.
//!
//! A private room needs no hold, because starting its battle validates all teams against the pack in the command. This
//! module only notifies its players early.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::engine::TeamRejection;
use serverv2_machine::{
    Added, ChangePrivateRoom, Game, GameId, Machine, Member, PackRef, PrivateRoomChange,
    Readmission, RecheckTicket, Records, Rematch, RuleSetChoice, SessionKey, Terms, TicketView,
};
use serverv2_raft::next_poll;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::debug;

use crate::private_rooms::purpose;
use crate::sockets::Notice;
use crate::terms::{ActivePack, ResolvedTerms};
use crate::{Error, GAME_RETIRED, Service};

/// Minimum interval between checks of the state.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum interval between checks, after which an uncommitted result is proposed again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Number of results proposed together. The remaining tickets wait for the next batch.
const BATCH: usize = 64;

/// Runs until the dispatcher exits. The dispatcher's progress wakes it.
pub(crate) async fn run(service: Weak<Service>, mut delivered: watch::Receiver<u64>) {
    let mut rooms_checked_for = Vec::new();
    while let Some(service) = service.upgrade() {
        let mut stalled = BTreeSet::new();
        while service.recheck_tickets(&mut stalled).await {}
        let games: Vec<_> = service.cluster.read(|machine, _| machine.games().collect()).value;
        if games != rooms_checked_for {
            let is_checked = |game: &Game| {
                rooms_checked_for.iter().any(|it: &Game| it.id == game.id && it.pack == game.pack)
            };
            let changed: Vec<_> = games.iter().filter(|game| !is_checked(game)).collect();
            service.recheck_rooms(&changed).await;
            rooms_checked_for = games;
        }
        drop(service);
        next_poll(MIN_INTERVAL).await;
        if let Ok(Err(_)) = tokio::time::timeout(RETRY_INTERVAL, delivered.changed()).await {
            return;
        }
    }
}

/// A ticket that is waiting for its result.
struct HeldTicket {
    game: GameId,
    pack: PackRef,
    session: SessionKey,
    position: u64,
    choice: RuleSetChoice,
    candidate: SubmittedTeam,
    rematch: Option<Rematch>,
    invitation: Option<Terms>,
}

impl Service {
    /// Validates this node's oldest held tickets. Returns whether there may be more. A game whose rules this node cannot run
    /// now is added to `stalled`, and its tickets stay on hold.
    async fn recheck_tickets(self: &Arc<Self>, stalled: &mut BTreeSet<GameId>) -> bool {
        let is_leader = self.cluster.status().is_leader;
        let tickets =
            self.cluster.read(|it, records| self.held_tickets(it, records, is_leader, stalled));
        let (mut commands, stalled_before) = (Vec::new(), stalled.len());
        let mut games = BTreeMap::new();
        for ticket in tickets.value {
            let (game, session, position) =
                (ticket.game.clone(), ticket.session.clone(), ticket.position);
            if stalled.contains(&game) {
                continue;
            }
            if !games.contains_key(&game) {
                games.insert(game.clone(), self.active_pack(Some(game.as_str())).await);
            }
            let (pack, result) = match &games[&game] {
                Ok(active) => (active.game.pack.clone(), self.readmit(active, ticket).await),
                Err(Error::UnknownGame(_)) => (ticket.pack, Err(GAME_RETIRED.to_owned())),
                Err(_) => (ticket.pack, Err("Failed to add to matchmaking queue".to_owned())),
            };
            if result.as_ref().is_err_and(|why| *why == TeamRejection::Unchecked.to_string()) {
                stalled.insert(game);
            } else {
                commands.push(RecheckTicket::new(session, position, pack, result));
            }
        }
        let mut proposals = JoinSet::new();
        for command in commands {
            let cluster = self.cluster.clone();
            proposals.spawn(async move { cluster.propose(command, None).await });
        }
        let mut any = stalled.len() > stalled_before;
        for outcome in proposals.join_all().await {
            any |=
                outcome.inspect_err(|error| debug!(%error, "a recheck was not committed")).is_ok();
        }
        any
    }

    fn held_tickets(
        &self,
        machine: &Machine,
        records: &dyn Records,
        is_leader: bool,
        stalled: &BTreeSet<GameId>,
    ) -> Vec<HeldTicket> {
        let me = self.cluster.node();
        let is_here = |session: &SessionKey| match machine.session(session) {
            Some(held) => held.node == me,
            None => is_leader && session.is_away(),
        };
        let game_of = |it: &TicketView<'_>| machine.game_id(it.queue.map(|it| &it.0.rule_set));
        let tickets = machine.held_tickets().filter(|ticket| is_here(ticket.session));
        let tickets = tickets.filter(|ticket| !stalled.contains(&game_of(ticket)));
        let held = tickets.take(BATCH).filter_map(|ticket| {
            let name = machine.display_name(records, ticket.session);
            Some(HeldTicket {
                game: game_of(&ticket),
                // Any pack will do to drop the ticket of a forgotten game.
                pack: machine.ticket_game(ticket.session).or_else(|| machine.game(None).ok())?.pack,
                rematch: ticket.rematch.cloned(),
                invitation: ticket.session.is_invitation().then(|| ticket.invitation.terms.clone()),
                session: ticket.session.clone(),
                position: ticket.position,
                choice: machine.rule_set_choice(ticket.session),
                candidate: SubmittedTeam::stored(ticket.session.player, &name, ticket.team),
            })
        });
        held.collect()
    }

    async fn readmit(
        &self,
        active: &ActivePack,
        ticket: HeldTicket,
    ) -> Result<Readmission, String> {
        let terms = active.resolve(ticket.choice).map_err(|it| it.to_string())?;
        let (terms, size) = match (&ticket.rematch, &ticket.invitation) {
            (Some(it), _) => (terms.with_rematch(Some(it)), Some(it.players.count())),
            (None, Some(it)) => match terms.with_stored(it).await {
                Ok(terms) => (terms, Some(it.seats.max())),
                Err(Error::Config(why)) => return Err(why),
                Err(_) => return Err(TeamRejection::Unchecked.to_string()),
            },
            (None, None) => (terms, None),
        };
        let team = terms
            .admit(ticket.candidate, TeamPurpose::Battle)
            .await
            .map_err(|it| it.to_string())?;
        let (queue, clocks) = (terms.queue(), terms.clocks());
        if clocks.is_correspondence() != ticket.session.is_away() {
            return Err(TeamRejection::RuleSetGone(queue.rule_set).to_string());
        }
        let range = queue.seating.range;
        if size.is_some_and(|it| !range.contains(it)) {
            return Err(format!("The game is now for {range} players."));
        }
        self.sessions
            .current(&ticket.session)
            .iter()
            .try_for_each(|socket| socket.check_range(range))?;
        let known =
            self.reports.ratings.stored_rating(ticket.session.player, &queue.rule_set).await;
        Ok(Readmission { team, clocks, queue, known })
    }

    /// Validates the players in these games' waiting rooms who are connected to this node or to none.
    async fn recheck_rooms(&self, games: &[&Game]) {
        let me = self.cluster.node();
        let players = self.cluster.read(|machine, _| {
            let waiting = machine.private_rooms().filter(|room| {
                room.is_waiting() && games.iter().any(|game| game.owns(&room.config.rule_set))
            });
            let sessions = waiting
                .flat_map(|private_room| &private_room.players)
                .map(|member| &member.session);
            let ours = sessions.filter(|it| machine.session(it).is_none_or(|held| held.node == me));
            ours.cloned().collect::<Vec<_>>()
        });
        for session in players.value {
            self.recheck_player(&session).await;
        }
    }

    /// If the room's rule set no longer exists or the player's team is no longer valid, marks the player as not ready
    /// and sends them the reason.
    pub(crate) async fn recheck_player(&self, session: &SessionKey) {
        let read_room = || self.private_room_of(session).ok();
        let Some(before) = read_room() else { return };
        let Ok(active) = self.active_pack_of(&before.config.rule_set).await else { return };
        let Some(private_room) = read_room().filter(|it| it.id == before.id && it.is_waiting())
        else {
            return;
        };
        let Some(member) = private_room.member(session) else { return };
        let rule_set = private_room.config.rule_set.clone();
        let config = &private_room.config;
        let resolved = active.resolve(RuleSetChoice::Named(rule_set.clone()));
        // Starting the battle checks the options.
        let resolved =
            resolved.map(|it| ResolvedTerms { options: config.terms.options.clone(), ..it });
        if let Ok(terms) = resolved.as_ref().map(|it| Added(it.for_room().0))
            && terms != config.terms
            && !config.is_among_peers
            && private_room.host == session.player
        {
            let change = PrivateRoomChange::SetRules { rule_set: rule_set.clone(), terms };
            // After a failure, starting the battle still checks the number of players.
            let _ = self
                .commit_and_deliver(ChangePrivateRoom { session: session.clone(), change }.into())
                .await;
        }
        let checked = match (resolved, ready_team(member)) {
            (Ok(terms), Some(team)) => {
                let candidate = SubmittedTeam::stored(session.player, &member.name, team);
                terms.admit(candidate, purpose(&private_room)).await.map(drop)
            }
            (resolved, _) => resolved.map(drop),
        };
        let Some(refused) = checked.err().filter(|it| *it != TeamRejection::Unchecked) else {
            return;
        };
        // The player may have submitted another team during validation.
        let now = read_room();
        if now.as_ref().and_then(|now| now.member(session)).map(ready_team)
            != Some(ready_team(member))
        {
            return;
        }
        if member.is_ready {
            let change = PrivateRoomChange::GetReady { team: None, rule_set };
            let command = ChangePrivateRoom { session: session.clone(), change };
            if let Err(error) = self.commit_and_deliver(command.into()).await {
                debug!(%error, "failed to clear the ready flag of a player whose team is no longer valid");
            }
        }
        if let Some(socket) = self.sessions.current(session) {
            socket.notify(Notice::Refused(&refused.to_string()));
        }
    }
}

fn ready_team(member: &Member) -> Option<&str> {
    member.team.as_deref().filter(|_| member.is_ready)
}
