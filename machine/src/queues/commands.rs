//! Commands to join and leave a queue.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::tickets::Ticket;
use super::{QueueConfig, RuleSetChoice};
use crate::applied::{Done, Queued};
use crate::battles::input::{Clocks, PackRef};
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::ids::{RoomId, SessionKey, SocketId};
use crate::levels::{CHECKS_LEVEL, PRESENCE_LEVEL, REMATCH_LEVEL};
use crate::limits::{TEAM_BYTES_MAX, TICKETS_MAX};
use crate::private_rooms::PrivateRoomRejection;
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::rematches::Rematch;
use crate::starts::rules::{Origin, Start};
use crate::state::{ApplyContext, Machine};

/// Adds a session to a queue. If another pack has been activated since its team was validated, the ticket is put on
/// hold.
///
/// Joining again moves the ticket to the end, except that a ticket from before a disconnect keeps its position. A ticket
/// is not paired while its session still has a seat.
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
    pub(crate) fn rematch(
        &self,
        machine: &Machine,
        ctx: &ApplyContext<'_>,
    ) -> Result<Option<Rematch>, Rejection> {
        let Some(of) = *self.rematch_of else { return Ok(None) };
        let author = self.join.session.player;
        let known = [(author, self.known.as_ref())];
        let start = Start::new(machine, Origin::Rematch, &self.queue, &known);
        let fits = |it: &Rematch| {
            let players = it.players.each_ref().map(|it| SessionKey::away(*it));
            it.rule_set == self.queue.rule_set
                && self.queue.seating.range.contains(it.players.count())
                && it.is_correspondence == self.join.clocks.is_correspondence()
                && it.players.iter().all(|it| machine.check_player(ctx, start, *it).is_ok())
                && machine.check_against(ctx.records, start, author, &players).is_ok()
        };
        let rematch = machine.rematch(ctx.records, author, of).filter(fits);
        rematch.map(Some).ok_or(Rejection::RematchUnavailable)
    }
}

impl CommandHandler for JoinChecked {
    const POSITION: u32 = 51;
    const KIND: u8 = 52;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn required_level(&self) -> u32 {
        let added = self.rematch_of.layout().max(self.queue.seating.layout());
        added.max(self.join.clocks.grace.layout()).max(Self::LEVEL)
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
            let is_held = !machine.is_active_pack(&self.queue.rule_set, &self.pack);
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

/// The session and team of a [`JoinChecked`]. Below feature level 5, it is a command by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinQueue {
    /// The joining session.
    pub session: SessionKey,
    /// The socket that sent the request, for diagnostics only. It may be an older socket of the session.
    pub socket: SocketId,
    /// The normalised team as JSON text, at most [`crate::limits::TEAM_BYTES_MAX`].
    pub team: Arc<str>,
    /// Time limits of the battle, used if this is the older ticket of a pair.
    pub clocks: Clocks,
}

impl JoinQueue {
    /// Adds the ticket to the queue of a rule set.
    pub(crate) fn add_to_queue(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        queue: &QueueConfig,
        known: Option<&Rating>,
        rematch: Option<Rematch>,
    ) -> Result<Queued, Rejection> {
        // Any socket of the session may join, because older ones stay connected alongside the newest (docs/protocol
        // §3.8).
        let opened = machine.sessions.get(&self.session).ok_or(Rejection::NotConnected)?.opened;
        machine.check_game(&queue.rule_set)?;
        if machine.playable_pack(ctx.records, &queue.rule_set).is_none() {
            return Err(Rejection::NoPack);
        }
        if self.team.len() > TEAM_BYTES_MAX {
            return Err(Rejection::TeamTooLarge);
        }
        if machine.private_rooms.of_session(&self.session).is_some() {
            return Err(PrivateRoomRejection::InAnotherRoom.into());
        }
        if self.clocks.is_correspondence() {
            return Err(Rejection::InputInvalid);
        }
        let known = [(self.session.player, known)];
        let start = Start::new(machine, Origin::Queue, queue, &known);
        if rematch.is_none() {
            machine.admit_ticket(ctx, start, self.session.player)?;
        }
        let before = machine.take_ticket(&self.session);
        if before.is_none() && machine.queue.len() >= TICKETS_MAX {
            return Err(Rejection::QueueFull);
        }
        machine.leave_correspondence(ctx, &self.session);
        let again = before.is_some();
        let (position, at, wall) = match before {
            Some(Ticket { position, at, wall, suspended, .. })
                if suspended.is_some() || (machine.level >= PRESENCE_LEVEL && wall < opened) =>
            {
                (position, at, wall)
            }
            _ => (machine.queue.next_position(), ctx.now, ctx.wall),
        };
        let team = Arc::clone(&self.team);
        let (clocks, key) = (self.clocks, ctx.client_key.cloned());
        let (suspended, rematch, invitation) = (None, Added(rematch), Added::default());
        let ticket =
            Ticket { position, at, wall, team, clocks, key, suspended, rematch, invitation };
        machine.queue.put(&self.session, ticket);
        machine.departures.remove(&self.session);
        if machine.has_rule_set_queues() {
            let rating = start.rating(ctx.records, self.session.player);
            machine.enqueue(&self.session, queue.clone(), rating);
        } else {
            machine.refresh_ticket(&self.session);
        }
        start.import_ratings(ctx.records);
        ctx.emit(Effect::TicketAdded { session: self.session.clone() });
        Ok(Queued { again })
    }
}

impl fmt::Display for JoinQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "join-queue {} socket={}", self.session, self.socket)
    }
}

/// Removes a session from the queue. Succeeds even if it is not queued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveQueue {
    /// The leaving session.
    pub session: SessionKey,
}

impl CommandHandler for LeaveQueue {
    const POSITION: u32 = 9;
    const KIND: u8 = 9;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.drop_ticket(ctx, &self.session);
        Ok(Done)
    }
}

impl fmt::Display for LeaveQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leave-queue {}", self.session)
    }
}
