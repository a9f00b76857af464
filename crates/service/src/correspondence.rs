//! Requests, opens and closes correspondence battles (docs/protocol §3.14). Once a battle is open, it is played like any
//! other.

use serde_json::Value as Json;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::rulesets::RuleSet;
use serverv2_machine::{
    Added, CorrespondenceView, LeaveCorrespondence, LeaveQueue, Machine, NanoId,
    OpenCorrespondence, PlayerId, PostTicket, PrivateRoomRejection, Rejection, Reply, RoomId,
    RuleSetChoice, RuleSetId, SeatRange, SessionKey, Terms, WantedOpponent,
};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::commit::ACK_TIMEOUT;
use crate::{Error, Request, Service};

/// The correspondence battle that a player asks for.
pub struct WantedBattle<'a> {
    /// The battle whose rematch is offered or accepted.
    pub rematch_of: Option<RoomId>,
    /// Otherwise, the code of the invitation to accept.
    pub invitation: Option<&'a str>,
    /// Otherwise, whether to create an invitation instead of waiting for anyone.
    pub invites: bool,
    /// The id of the game, unless that is the connection's.
    pub game: Option<&'a str>,
    /// The id of the rule set. The default is the first that is played by correspondence.
    pub rule_set: Option<&'a str>,
    /// The player's team.
    pub team: &'a Json,
    /// The number of players, for a new invitation.
    pub seats: Option<usize>,
    /// The values of the rule set's options, for a new invitation, or null.
    pub options: &'a Json,
}

/// A request of a client that may play by correspondence.
pub struct Correspondent<'a> {
    service: &'a Service,
    req: &'a Request,
}

impl Service {
    /// Admits a request about correspondence battles, if its client has shown more than a public id.
    pub fn correspondence<'a>(&'a self, req: &'a Request) -> Result<Correspondent<'a>, Error> {
        let admitted = req.socket.is_proven().then_some(Correspondent { service: self, req });
        admitted.ok_or(Error::Rejected(Rejection::TokenRequired))
    }

    /// Makes a battle readable on this node: waits for one that another node has just created, and loads one that is
    /// idle.
    pub async fn load_battle(&self, room: RoomId) {
        if self.cluster.read(|machine, _| machine.room(room).is_none()).value {
            // Without a leader, the local state is used.
            let _ = self.cluster.read_linearizable(|_, _| ()).await;
        }
        let game = self.cluster.read(|_, records| CorrespondenceView::new(records).get(room)).value;
        if game.is_some_and(|game| game.due.is_some()) {
            // After a failure, the caller finds no room.
            let _ =
                self.commit_and_deliver(OpenCorrespondence { room, session: None }.into()).await;
        }
    }

    /// Looks up an invitation, which may just have been created through another node.
    async fn invitation(&self, code: &str) -> Result<(WantedOpponent, RuleSetId), Error> {
        let inviter = parse_invitation(code).ok_or(PrivateRoomRejection::Unknown)?;
        let found = self.cluster.read_linearizable(|machine, _| {
            Some(machine.ticket(&inviter)?.queue?.0.rule_set.clone())
        });
        let rule_set = found.await?.value.ok_or(PrivateRoomRejection::Unknown)?;
        Ok((WantedOpponent::Inviter(inviter), rule_set))
    }
}

impl Correspondent<'_> {
    /// Posts a ticket, which may start a battle at once.
    pub async fn request(&self, wanted: WantedBattle<'_>) -> Result<Reply, Error> {
        let (service, socket) = (self.service, &self.req.socket);
        let session = &socket.session;
        let rematch = service.wanted_rematch(session, wanted.rematch_of, true).await?;
        let (opponent, stored) = match (&rematch, wanted.invitation) {
            (Some(it), _) => (WantedOpponent::Anyone, Some(it.rule_set.clone())),
            (None, Some(code)) => service.invitation(code).await.map(|it| (it.0, Some(it.1)))?,
            (None, None) if wanted.invites => (WantedOpponent::Invited, None),
            (None, None) => (WantedOpponent::Anyone, None),
        };
        let active = match &stored {
            Some(rule_set) => service.active_pack_of(rule_set).await?,
            None => service.active_pack(socket.game_or_own(wanted.game)).await?,
        };
        let is_wanted = |it: &&RuleSet| {
            it.clocks().is_correspondence() && wanted.rule_set.is_none_or(|id| id == it.id())
        };
        let rule_set = stored
            .or_else(|| Some(active.engine.rule_sets().iter().find(is_wanted)?.queue().rule_set));
        let choice = RuleSetChoice::Named(rule_set.ok_or(Error::NotCorrespondence)?);
        let name = service.cluster.read(|it, records| it.display_name(records, session)).value;
        let candidate = SubmittedTeam::named(session.player, &name, wanted.team.clone());
        let resolved = active.resolve(choice).map_err(Error::Team)?;
        let resolved = match &opponent {
            WantedOpponent::Invited => resolved.with_options(Some(wanted.options)).await,
            _ if wanted.seats.is_some() || !wanted.options.is_null() => {
                Err(Error::Config("Only an invitation can have `seats` and `options`.".to_owned()))
            }
            WantedOpponent::Inviter(host) => {
                let offered =
                    service.cluster.read(|it, _| Some(it.ticket(host)?.invitation.terms.clone()));
                resolved.with_stored(&offered.value.unwrap_or_default()).await
            }
            WantedOpponent::Anyone => Ok(resolved.with_rematch(rematch.as_ref())),
        }?;
        let team = resolved.admit(candidate, TeamPurpose::Battle).await.map_err(Error::Team)?;
        socket.check_range(resolved.seats()).map_err(Error::CannotShow)?;
        let terms = Added(match opponent {
            WantedOpponent::Invited => Terms::new(
                invitation_size(resolved.seats(), wanted.seats)?,
                resolved.options.clone(),
            ),
            _ => Terms::default(),
        });
        let mut request =
            service.join_checked((session.clone(), socket.id.clone()), &resolved, team).await;
        // The rule set of a battle that began live has no clocks.
        if rematch.is_some() && !request.join.clocks.have_limit() {
            request.join.clocks = serverv2_machine::Clocks::correspondence(0, 0);
        }
        *request.rematch_of = rematch.map(|it| it.of);
        service.commit_and_notify(self.req, PostTicket { request, opponent, terms }.into()).await
    }

    /// Withdraws a ticket or an invitation.
    pub async fn cancel(&self, ticket: NanoId) -> Result<Reply, Error> {
        let (service, player) = (self.service, self.req.socket.session.player);
        let key = |is_invitation| SessionKey::for_ticket(player, ticket, is_invitation);
        let is_invitation = service.cluster.read(|machine, _| machine.ticket(&key(true)).is_some());
        service
            .commit_and_notify(self.req, LeaveQueue { session: key(is_invitation.value) }.into())
            .await
    }

    /// Seats the session in one of its player's battles, instead of the one that it has open.
    pub async fn open(&self, room: RoomId) -> Result<Reply, Error> {
        let (service, socket) = (self.service, &self.req.socket);
        let session = &socket.session;
        let read = service.cluster.read(|machine, records| {
            let is_room_playing =
                machine.private_room_of(session).is_some_and(|it| !it.is_waiting());
            (CorrespondenceView::new(records).get(room), is_room_playing)
        });
        let (row, is_room_playing) = read.value;
        if let Some(own) = row.filter(|it| it.players.as_slice().contains(&session.player)) {
            // Without a live seat, a member follows their room's battle, and would take this end for that battle's.
            if is_room_playing && own.end.is_some() {
                return Err(Error::RoomIsPlaying);
            }
            socket.check_seats(own.players.count()).map_err(Error::CannotShow)?;
        }
        self.close().await?;
        let open = OpenCorrespondence { room, session: Some(session.clone()) };
        service.commit_and_notify(self.req, open.into()).await
    }

    /// Leaves the correspondence battle that the session has open, and waits until its last message has been sent.
    pub async fn close(&self) -> Result<(), Error> {
        let (service, session) = (self.service, &self.req.socket.session);
        let open_battle = |machine: &Machine| {
            let room = machine.room(machine.seat_of(session)?.0)?;
            room.setup.clocks.is_correspondence().then_some((room.id, room.is_live()))
        };
        let Some((room, is_live)) = service.cluster.read(|machine, _| open_battle(machine)).value
        else {
            return Ok(());
        };
        if is_live {
            service
                .commit_and_deliver(LeaveCorrespondence { session: session.clone() }.into())
                .await?;
        }
        let (done, sent) = oneshot::channel();
        service.host.after(room, move || _ = done.send(()));
        let _ = timeout(ACK_TIMEOUT, sent).await;
        Ok(())
    }
}

/// Returns the size that the author of an invitation has chosen.
fn invitation_size(range: SeatRange, seats: Option<usize>) -> Result<SeatRange, Error> {
    let count =
        seats.map_or_else(|| Some(range.queue_min()), |it| range.contains(it).then_some(it));
    let seats = count.and_then(|count| SeatRange::new(count, count));
    seats.ok_or_else(|| Error::Config(format!("`seats` must be {range}.")))
}

/// Returns the code with which a friend accepts an invitation.
pub fn invitation_code(host: PlayerId, ticket: NanoId) -> String {
    format!("{host}{ticket}")
}

/// Returns the away session that holds the invitation with this code.
pub fn parse_invitation(code: &str) -> Option<SessionKey> {
    let code = code.trim();
    let (host, ticket) = code.split_at_checked(code.len() / 2)?;
    Some(SessionKey::for_ticket(host.parse().ok()?, ticket.parse().ok()?, true))
}
