//! Validates waiting players' teams again after their game has got another pack, and drops the tickets of a retired game.
//!
//! The state machine holds every ticket that was validated for another pack. The node that has the ticket's session
//! validates it again and proposes the result, or the leader does for a correspondence ticket. This depends only on
//! replicated state, so it survives a leader change, and a lost result is proposed again.
//!
//! A private room needs no hold, because starting its battle validates all teams against the pack in the command. This
//! module only notifies its players early.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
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
use tokio::task::{AbortHandle, JoinSet};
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

/// Runs until the dispatcher exits. The dispatcher's progress wakes it. Each game has a task of its own, so that slow rules
/// delay no other game.
pub(crate) async fn run(service: Weak<Service>, mut delivered: watch::Receiver<u64>) {
    let mut rooms_checked_for = BTreeMap::<GameId, PackRef>::new();
    let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<GameId, AbortHandle>::new());
    while let Some(service) = service.upgrade() {
        while tasks.try_join_next().is_some() {}
        running.retain(|_, task| !task.is_finished());
        let is_leader = service.cluster.status().is_leader;
        let due = service.cluster.read(|machine, _| {
            let held = service.held_here(machine, is_leader).map(|(game, _)| (game, None));
            let changed =
                machine.games().filter(|it| rooms_checked_for.get(&it.id) != Some(&it.pack));
            let mut due: BTreeMap<GameId, Option<Game>> = held.collect();
            due.extend(changed.map(|game| (game.id.clone(), Some(game))));
            due
        });
        for (id, changed) in due.value {
            let Entry::Vacant(slot) = running.entry(id.clone()) else { continue };
            rooms_checked_for.extend(changed.iter().map(|it| (id.clone(), it.pack.clone())));
            let service = service.clone();
            slot.insert(tasks.spawn(async move {
                while service.recheck_tickets(&id).await {}
                if let Some(game) = changed {
                    service.recheck_rooms(&game).await;
                }
            }));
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
    pack: PackRef,
    session: SessionKey,
    position: u64,
    choice: RuleSetChoice,
    candidate: SubmittedTeam,
    rematch: Option<Rematch>,
    invitation: Option<Terms>,
}

impl Service {
    /// Validates a game's oldest held tickets on this node. Returns whether there may be more. They stay on hold while this
    /// node cannot run the rules.
    async fn recheck_tickets(self: &Arc<Self>, game: &GameId) -> bool {
        let is_leader = self.cluster.status().is_leader;
        let tickets =
            self.cluster.read(|it, records| self.held_tickets(it, records, is_leader, game)).value;
        if tickets.is_empty() {
            return false;
        }
        let (active, mut commands) = (self.active_pack(Some(game.as_str())).await, Vec::new());
        for ticket in tickets {
            let (session, position) = (ticket.session.clone(), ticket.position);
            let (pack, result) = match &active {
                Ok(active) => (active.game.pack.clone(), self.readmit(active, ticket).await),
                Err(Error::UnknownGame(_)) => (ticket.pack, Err(GAME_RETIRED.to_owned())),
                Err(_) => (ticket.pack, Err("Failed to add to matchmaking queue".to_owned())),
            };
            if result.as_ref().is_err_and(|why| *why == TeamRejection::Unchecked.to_string()) {
                break;
            }
            commands.push(RecheckTicket::new(session, position, pack, result));
        }
        let mut proposals = JoinSet::new();
        for command in commands {
            let cluster = self.cluster.clone();
            proposals.spawn(async move { cluster.propose(command, None).await });
        }
        let mut any = false;
        for outcome in proposals.join_all().await {
            any |=
                outcome.inspect_err(|error| debug!(%error, "a recheck was not committed")).is_ok();
        }
        any
    }

    /// Returns the held tickets that this node has to validate, each with its game.
    fn held_here<'a>(
        &self,
        machine: &'a Machine,
        is_leader: bool,
    ) -> impl Iterator<Item = (GameId, TicketView<'a>)> + use<'a> {
        let me = self.cluster.node();
        let tickets = machine.held_tickets().filter(move |it| match machine.session(it.session) {
            Some(held) => held.node == me,
            None => is_leader && it.session.is_away(),
        });
        tickets.map(|it| (machine.game_id(it.queue.map(|it| &it.0.rule_set)), it))
    }

    fn held_tickets(
        &self,
        machine: &Machine,
        records: &dyn Records,
        is_leader: bool,
        game: &GameId,
    ) -> Vec<HeldTicket> {
        let tickets = self.held_here(machine, is_leader).filter(|(id, _)| id == game);
        let held = tickets.take(BATCH).filter_map(|(_, ticket)| {
            let name = machine.display_name(records, ticket.session);
            Some(HeldTicket {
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

    /// Validates the players in a game's waiting rooms who are connected to this node or to none.
    async fn recheck_rooms(&self, game: &Game) {
        let me = self.cluster.node();
        let players = self.cluster.read(|machine, _| {
            let waiting = machine
                .private_rooms()
                .filter(|room| room.is_waiting() && game.owns(&room.config.rule_set));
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
