//! Joins and leaves the queue for live battles (docs/protocol §4).
//!
//! A ticket or battle is *inherited* if the session got it on an earlier socket, before a reconnect.

use std::sync::Arc;
use std::time::Duration;

use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_machine::{
    AbandonBattle, Abandoned, Added, Input, JoinChecked, JoinQueue, LeaveQueue, Machine, PackRef,
    Rematch, RoomId, RuleSetChoice, RuleSetId, SessionKey, SocketId,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::sockets::{Client, Notice};
use crate::terms::ResolvedTerms;
use crate::{Error, Request, Responder, Service};

/// How long to wait for an abandoned battle to end before creating the ticket anyway.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(3);

/// The queue that a client wants to join.
pub struct WantedQueue {
    /// The id of its game, unless that is the connection's.
    pub game: Option<String>,
    /// The id of its rule set.
    pub rule_set: Option<String>,
    /// Whether the client knows rule sets. If not, it gets the operator's clocks.
    pub knows_rule_sets: bool,
    /// The battle whose rematch is offered or accepted.
    pub rematch_of: Option<RoomId>,
}

impl Service {
    /// Queues a session with the team that `team` returns for the active pack. The answer precedes the match, and is sent
    /// here unless this returns the request: then the session has a match already, from an inherited ticket.
    pub async fn join_queue<R: Responder>(
        &self,
        mut req: Request<R>,
        wanted: WantedQueue,
        team: impl FnOnce(&PackRef) -> SubmittedTeam,
    ) -> Option<Request<R>> {
        match self.prepare_join(&mut req, wanted, team).await {
            Ok(Some(join)) => self.commit(join.into(), req, R::committed).await,
            Ok(None) => return Some(req),
            Err(error) => self.refuse(req, error).await,
        }
        None
    }

    /// Removes the session's ticket, if it has one.
    pub async fn leave_queue<R: Responder>(&self, req: Request<R>) {
        let command = LeaveQueue { session: req.socket.session.clone() };
        self.commit(command.into(), req, R::committed).await;
    }

    async fn prepare_join(
        &self,
        req: &mut Request<impl Responder>,
        wanted: WantedQueue,
        team: impl FnOnce(&PackRef) -> SubmittedTeam,
    ) -> Result<Option<JoinChecked>, Error> {
        let socket = req.socket.clone();
        let rematch = match self.wanted_rematch(&socket.session, wanted.rematch_of, false).await {
            // The offer that the client repeats after a reconnect has been accepted meanwhile.
            Err(_) if !socket.has_queued() && self.is_matched_by_inherited_ticket(&socket) => {
                return Ok(None);
            }
            rematch => rematch?,
        };
        let active = match &rematch {
            Some(rematch) => self.active_pack_of(&rematch.rule_set).await?,
            None => self.active_pack(socket.game_or_own(wanted.game.as_deref())).await?,
        };
        let rule_sets = active.engine.rule_sets();
        let choice = match rematch {
            Some(_) => rule_sets.choice(wanted.rule_set.as_deref(), wanted.knows_rule_sets),
            None => active.choice(wanted.rule_set.as_deref(), wanted.knows_rule_sets)?,
        };
        // The client's own choice stays if it means the same rule set, because it also selects the built-in clocks.
        let is_chosen =
            |id: &RuleSetId| rule_sets.resolve(&choice).is_ok_and(|it| it.id() == id.name());
        let choice = match &rematch {
            Some(Rematch { rule_set, .. }) if !is_chosen(rule_set) => {
                RuleSetChoice::Named(rule_set.clone())
            }
            _ => choice,
        };
        let terms = active.resolve(choice).map_err(Error::Team)?.with_rematch(rematch.as_ref());
        let team =
            terms.admit(team(&active.game.pack), TeamPurpose::Battle).await.map_err(Error::Team)?;
        if active.game.pack.is_scripted() {
            self.renew_deadline(req);
        }
        if terms.clocks().is_correspondence() {
            return Err(Error::IsCorrespondence);
        }
        socket.check_range(terms.seats()).map_err(Error::CannotShow)?;
        if !socket.record_queued() && self.is_matched_by_inherited_ticket(&socket) {
            return Ok(None);
        }
        self.abandon_inherited_battle(&socket, req.deadline).await;
        let join =
            self.join_checked((socket.session.clone(), socket.id.clone()), &terms, team).await;
        Ok(Some(JoinChecked { rematch_of: Added(rematch.map(|it| it.of)), ..join }))
    }

    /// Builds the command that queues a team, which was admitted for these terms.
    pub(crate) async fn join_checked(
        &self,
        (session, socket): (SessionKey, SocketId),
        terms: &ResolvedTerms<'_>,
        team: Arc<str>,
    ) -> JoinChecked {
        let (queue, clocks) = (terms.queue(), terms.clocks());
        let known = self.reports.ratings.stored_rating(session.player, &queue.rule_set).await;
        let join = JoinQueue { session, socket, team, clocks };
        let (pack, choice) = (terms.active.game.pack.clone(), terms.choice.clone());
        JoinChecked { join, queue, known, pack, choice, rematch_of: Added(None) }
    }

    /// Whether the session was matched and has not responded yet. A client that joins again after reconnecting races
    /// with the ticket that it still had, and does not want a second battle.
    fn is_matched_by_inherited_ticket(&self, socket: &Client) -> bool {
        let is_matched = |machine: &Machine| {
            let (id, seat) = machine.live_seat_of(&socket.session)?;
            let room = machine.room(id)?;
            let is_own = |input: &Input| matches!(*input, Input::Ready(by) | Input::Surrender(by) if by == seat);
            let has_responded = room.inputs.iter().any(|numbered| is_own(&numbered.input));
            let is_open = room.seats.iter().all(|seat| !seat.gone);
            Some(is_open && !has_responded && !room.is_private() && !room.seat(seat).bound)
        };
        self.cluster.read(|machine, _| is_matched(machine)).value == Some(true)
    }

    /// Removes a ticket from before a reconnect. A page that was reloaded does not know about it, and could not cancel
    /// it to enter a private room.
    pub(crate) async fn drop_inherited_ticket(&self, req: &Request) {
        let session = req.socket.session.clone();
        if !req.socket.has_queued()
            && self.cluster.read(|machine, _| machine.ticket(&session).is_some()).value
        {
            // If this fails, the next command is rejected because of the ticket.
            let leaving = self.cluster.propose(LeaveQueue { session: session.clone() }, None);
            if let Ok(Ok(_)) = timeout_at(req.deadline, leaving).await
                && self.cluster.read(|machine, _| machine.live_seat_of(&session).is_none()).value
            {
                req.socket.notify(Notice::SearchStopped);
            }
        }
    }

    /// Abandons a battle that the session inherited but does not know about, so that `BATTLE_END` and `roomClosed` are
    /// sent before the ticket is created. Does nothing for other sessions.
    async fn abandon_inherited_battle(&self, socket: &Client, deadline: Instant) {
        let player = socket.session.player;
        if !self.cluster.read(|machine, _| machine.has_live_seat(player)).value {
            return;
        }
        let command = AbandonBattle { session: socket.session.clone(), socket: socket.id.clone() };
        let abandoning = timeout_at(deadline, self.cluster.propose(command, None));
        // If this is rejected or times out, proceed: the join has its own checks.
        if let Ok(Ok(committed)) = abandoning.await
            && let Abandoned { room: Some(room) } = committed.reply
        {
            // On timeout, the ticket waits in the queue until the seat is free.
            let wait_until = deadline.min(Instant::now() + ABANDON_TIMEOUT);
            let _ = timeout_at(wait_until, self.wait_for_room_closed(room)).await;
        }
    }

    /// Waits until the room's end is committed and all local sockets have been notified.
    async fn wait_for_room_closed(&self, room: RoomId) {
        let mut delivered = self.delivered.clone();
        while self
            .cluster
            .read(|machine, _| machine.room(room).is_some_and(|room| room.is_live()))
            .value
        {
            if delivered.changed().await.is_err() {
                return;
            }
        }
        let (done_tx, done_rx) = oneshot::channel();
        self.host.with_replica(room, move |_| {
            let _ = done_tx.send(());
        });
        let _ = done_rx.await;
    }
}
