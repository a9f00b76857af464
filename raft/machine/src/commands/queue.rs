//! The queue: a session joins it, or leaves it; and who does not want to be paired with whom. Who is paired stands in
//! [`crate::state::queue`] and [`crate::state::lines`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Rule;
use crate::applied::{Done, Queued, Rejection};
use crate::blocks::{self, BlocksView};
use crate::effect::Effect;
use crate::ids::{PlayerId, SessionKey, SocketId};
use crate::input::Clocks;
use crate::levels::LINES_LEVEL;
use crate::limits::{BLOCKS_MAX, TEAM_BYTES_MAX, TICKETS_MAX};
use crate::lines::Line;
use crate::parties::PartyRefusal;
use crate::ratings::{self, Rating};
use crate::records::Records;
use crate::state::queue::Ticket;
use crate::state::{Machine, Turn};

/// Put a session in the queue. Joining again goes to the end, except that a suspended ticket keeps
/// its join time. A ticket waits while its session still has a seat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinQueue {
    /// Who.
    pub session: SessionKey,
    /// The connection it came by, for whoever reads the log: it may be an older one of the session.
    pub socket: SocketId,
    /// Normalized team as JSON text, at most [`crate::limits::TEAM_BYTES_MAX`].
    pub team: Arc<str>,
    /// Clocks of the battle, if this becomes the older ticket.
    pub clocks: Clocks,
}

impl Rule for JoinQueue {
    const POSITION: u32 = 8;
    const KIND: u8 = 8;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Queued, Rejection> {
        self.join(machine, turn, |_| Line::casual())
    }
}

impl JoinQueue {
    /// The same in a line, where there are lines. It is asked for once nothing stands against the join.
    fn join(
        &self,
        machine: &mut Machine,
        turn: &mut Turn<'_>,
        line: impl FnOnce(&mut dyn Records) -> Line,
    ) -> Result<Queued, Rejection> {
        // Through any of its sockets: an older one lives on beside the newest (contract 3.8).
        if machine.sessions.get(&self.session).is_none() {
            return Err(Rejection::SessionGone);
        }
        if machine.playable_pack(turn.records).is_none() {
            return Err(Rejection::NoPack);
        }
        if self.team.len() > TEAM_BYTES_MAX {
            return Err(Rejection::TeamTooLarge);
        }
        if machine.parties.of(&self.session).is_some() {
            return Err(PartyRefusal::Elsewhere.into());
        }
        let before = machine.take_ticket(&self.session);
        if before.is_none() && machine.queue.len() >= TICKETS_MAX {
            return Err(Rejection::QueueFull);
        }
        let again = before.is_some();
        let (place, at, wall) = match before {
            Some(Ticket { place, at, wall, suspended: Some(_), .. }) => (place, at, wall),
            _ => (machine.queue.next_place(), turn.now, turn.wall),
        };
        let team = Arc::clone(&self.team);
        let (clocks, key) = (self.clocks, turn.client_key.cloned());
        let ticket = Ticket { place, at, wall, team, clocks, key, suspended: None };
        machine.queue.put(&self.session, ticket);
        if machine.has_lines() {
            let line = line(turn.records);
            let rating = machine.rating_in(turn.records, self.session.player, &line);
            machine.stand_in(&self.session, line, rating);
        } else {
            machine.refresh_ticket(&self.session);
        }
        turn.emit(Effect::TicketAdded { session: self.session.clone() });
        Ok(Queued { again })
    }
}

impl fmt::Display for JoinQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "join-queue {} socket={}", self.session, self.socket)
    }
}

/// Take a session out of the queue; it need not be there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveQueue {
    /// Who.
    pub session: SessionKey,
}

impl Rule for LeaveQueue {
    const POSITION: u32 = 9;
    const KIND: u8 = 9;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        machine.drop_ticket(turn, &self.session);
        Ok(Done)
    }
}

impl fmt::Display for LeaveQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leave-queue {}", self.session)
    }
}

/// Put a session in the line of a rule set. One that stands in another line changes over, and goes to the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinLine {
    /// Who, and with what.
    pub join: JoinQueue,
    /// Which line; the older ticket's counts where two differ.
    pub line: Line,
    /// What a database knows of the player's rating, for a cluster that has none of him.
    pub known: Option<Rating>,
}

impl Rule for JoinLine {
    const POSITION: u32 = 38;
    const KIND: u8 = 39;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Queued, Rejection> {
        let known = self.known.as_ref().filter(|_| machine.keeps_records_outside());
        self.join.join(machine, turn, |records| {
            adopt(records, self.join.session.player, &self.line, known);
            self.line.clone()
        })
    }
}

/// Takes over what a database knows of a player's rating in a line.
pub(super) fn adopt(
    records: &mut dyn Records,
    player: PlayerId,
    line: &Line,
    known: Option<&Rating>,
) {
    if let Some(known) = known {
        ratings::Writer(records).adopt(player, &line.rule_set, known);
    }
}

impl fmt::Display for JoinLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} line={}", self.join, self.line.rule_set)
    }
}

/// From here on these two are never paired, or may be again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPlayer {
    /// Who does not want to meet the other.
    pub by: PlayerId,
    /// The other, who need not know.
    pub whom: PlayerId,
    /// Whether it is so.
    pub blocked: bool,
}

impl Rule for BlockPlayer {
    const POSITION: u32 = 39;
    const KIND: u8 = 40;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let Self { by, whom, blocked } = *self;
        let known = BlocksView::of(turn.records).list(by);
        if by == whom {
            return Err(Rejection::InputInvalid);
        }
        if blocked && !known.contains(&whom) && known.len() >= BLOCKS_MAX {
            return Err(Rejection::BlocksFull);
        }
        blocks::set(turn.records, by, whom, blocked);
        if !blocked {
            machine.look_anew(by);
        }
        Ok(Done)
    }
}

impl fmt::Display for BlockPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "block-player {} by {} blocked={}", self.whom, self.by, self.blocked)
    }
}
