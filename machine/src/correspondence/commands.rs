//! Commands that request, open and leave correspondence battles. See [`crate::correspondence::state`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::invitations::Invitation;
use super::{CorrespondenceView, CorrespondenceWriter, News, Turn};
use crate::applied::{Done, Posted};
use crate::battles::commands::battle_after;
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::ids::{NanoId, RoomId, SessionKey};
use crate::levels::{BACKEND_LEVEL, CORRESPONDENCE_LEVEL, SEATING_LEVEL};
use crate::limits::{AWAY_TICKET_MS, AWAY_TICKETS_MAX, NEWS_MAX, ROOMS_MAX, TEAM_BYTES_MAX};
use crate::private_rooms::PrivateRoomRejection;
use crate::queues::commands::{JoinChecked, JoinQueue};
use crate::queues::tickets::Ticket;
use crate::queues::view::TicketView;
use crate::rejection::Rejection;
use crate::starts::rules::{Origin, Start};
use crate::starts::seating::Terms;
use crate::state::{ApplyContext, Machine};

/// Leaves a ticket for a correspondence battle. It is withdrawn with [`LeaveQueue`](crate::LeaveQueue).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostTicket {
    /// The player's session, their team and the queue.
    pub request: JoinChecked,
    /// How the opponent is found.
    pub opponent: WantedOpponent,
    /// For an invitation, the battle's size and options.
    pub terms: Added<Terms, SEATING_LEVEL>,
}

/// The opponent that a player asks for. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WantedOpponent {
    /// Any player in the queue, or those of the request's rematch. A player has one such ticket per rule set or rematch.
    Anyone,
    /// The players who accept this ticket as an invitation.
    Invited,
    /// The author of this invitation.
    Inviter(SessionKey),
}

impl CommandHandler for PostTicket {
    const POSITION: u32 = 62;
    const KIND: u8 = 75;
    const LEVEL: u32 = CORRESPONDENCE_LEVEL;

    fn required_level(&self) -> u32 {
        self.request.required_level().max(self.terms.level()).max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Posted, Rejection> {
        let JoinChecked { join, queue, known, pack, choice, .. } = &self.request;
        let JoinQueue { session, team, clocks, .. } = join;
        if let Some(ticket) = self.existing_ticket(machine) {
            return Ok(Posted { ticket, is_invitation: false, room: None });
        }
        let known = [(session.player, known.as_ref())];
        let origin = match self.opponent {
            WantedOpponent::Anyone if self.terms.seats.max() != 1 => Origin::Queue,
            _ => Origin::Invitation,
        };
        let start = Start::new(machine, origin, queue, &known);
        self.check(machine, ctx, start)?;
        let rematch = self.request.rematch(machine, ctx)?;
        let (player, ticket) = (session.player, NanoId::from_entropy(&ctx.derive_bytes(b"ticket")));
        if let Some(name) = machine.sessions.get(session).and_then(|it| it.name.as_ref()) {
            CorrespondenceWriter(ctx.records).set_away_name(player, name);
        }
        let is_between_friends = self.opponent != WantedOpponent::Anyone || rematch.is_some();
        let key = SessionKey::for_ticket(player, ticket, is_between_friends);
        let (position, at, wall) = (machine.queue.next_position(), ctx.now, ctx.wall);
        let (team, clocks, rematch) = (Arc::clone(team), *clocks, Added(rematch));
        let invitation = Added(self.invitation(machine));
        let posted = Ticket {
            position,
            at,
            wall,
            team,
            clocks,
            key: None,
            suspended: None,
            rematch,
            invitation,
        };
        machine.queue.put(&key, posted);
        machine.queue.checks.put(&key, position, choice.clone(), false);
        machine.enqueue(&key, queue.clone(), start.rating(ctx.records, player));
        start.import_ratings(ctx.records);
        machine.suspend_ticket(at.plus_ms(AWAY_TICKET_MS), &key);
        ctx.emit(Effect::TicketAdded { session: key.clone() });
        match &self.opponent {
            WantedOpponent::Inviter(inviter) => machine.start_if_complete(ctx, pack, inviter),
            WantedOpponent::Invited => machine.start_if_complete(ctx, pack, &key),
            WantedOpponent::Anyone => {}
        }
        machine.pair(ctx);
        let room = ctx.effects.iter().find_map(|effect| match effect {
            Effect::RoomOpened { room, setup, .. } => {
                setup.players.iter().any(|it| it.session == key.session).then_some(*room)
            }
            _ => None,
        });
        Ok(Posted { ticket, is_invitation: self.opponent == WantedOpponent::Invited, room })
    }
}

impl PostTicket {
    fn invitation(&self, machine: &Machine) -> Invitation {
        match &self.opponent {
            WantedOpponent::Anyone => Invitation::default(),
            WantedOpponent::Invited => {
                Invitation { terms: self.terms.0.clone(), ..Invitation::default() }
            }
            WantedOpponent::Inviter(host) => Invitation {
                terms: machine
                    .queue
                    .get(host)
                    .map(|it| it.invitation.terms.clone())
                    .unwrap_or_default(),
                guests: Vec::new(),
                host: Some(host.clone()),
            },
        }
    }

    /// Returns the ticket that the player already has in this queue, for this rematch, or for this invitation.
    fn existing_ticket(&self, machine: &Machine) -> Option<NanoId> {
        let JoinChecked { join, queue, rematch_of, .. } = &self.request;
        let is_wanted = |(key, ticket): &(&SessionKey, &Ticket)| {
            let entry = machine.queue.by_rule_set.get(key);
            if let WantedOpponent::Inviter(host) = &self.opponent {
                return ticket.invitation.host.as_ref() == Some(host);
            }
            self.opponent == WantedOpponent::Anyone
                && key.is_invitation() == rematch_of.is_some()
                && ticket.rematch.as_ref().map(|it| it.of) == **rematch_of
                && entry.is_some_and(|entry| entry.config.rule_set == queue.rule_set)
        };
        let tickets = machine.queue.of_player(join.session.player);
        tickets.filter(is_wanted).find_map(|(key, _)| key.ticket_id())
    }

    fn check(
        &self,
        machine: &Machine,
        ctx: &ApplyContext<'_>,
        start: Start<'_>,
    ) -> Result<(), Rejection> {
        let JoinChecked { join, queue, .. } = &self.request;
        machine.check_authenticated(&join.session)?;
        if machine.playable_pack(ctx.records, &queue.rule_set).as_ref() != Some(&self.request.pack)
        {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        if !join.clocks.is_correspondence()
            || join.team.len() > TEAM_BYTES_MAX
            || !self.terms.fits()
            || self.opponent == WantedOpponent::Invited
                && !queue.seating.range.contains(self.terms.seats.max())
            || self.request.rematch_of.is_some() && self.opponent != WantedOpponent::Anyone
        {
            return Err(Rejection::InputInvalid);
        }
        machine.check_game_limit(ctx.records, join.session.player)?;
        let has_room =
            || (machine.queue.len() < AWAY_TICKETS_MAX).then_some(()).ok_or(Rejection::QueueFull);
        let player = join.session.player;
        let admit = || machine.admit(ctx, start, join.clocks, &[SessionKey::away(player)]);
        let WantedOpponent::Inviter(inviter) = &self.opponent else {
            if self.terms.seats.max() == 1 {
                admit()?;
            } else if self.request.rematch_of.is_none() {
                machine.admit_ticket(ctx, start, player)?;
            }
            return has_room();
        };
        let invitation = machine.ticket(inviter).filter(TicketView::is_invitation);
        let invitation = invitation.ok_or(PrivateRoomRejection::Unknown)?;
        let Invitation { terms, guests, .. } = invitation.invitation;
        let mut tickets = guests.iter().filter_map(|guest| machine.queue.get(guest));
        if inviter.player == player {
            return Err(PrivateRoomRejection::TargetIsSelf.into());
        }
        machine.check_against(ctx.records, start, player, [inviter].into_iter().chain(guests))?;
        if machine.queue.checks.is_held(invitation.position)
            || tickets.any(|it| machine.queue.checks.is_held(it.position))
            || invitation.queue.is_none_or(|(it, _)| it.rule_set != queue.rule_set)
        {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        admit()?;
        if guests.len() + 2 < terms.seats.max() { has_room() } else { Ok(()) }
    }
}

impl fmt::Display for PostTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "post-ticket {} ", self.request.join.session)?;
        match &self.opponent {
            WantedOpponent::Anyone => match *self.request.rematch_of {
                Some(of) => write!(f, "rematch={of}"),
                None => f.write_str("anyone"),
            },
            WantedOpponent::Invited => f.write_str("invite"),
            WantedOpponent::Inviter(inviter) => write!(f, "accept={}", inviter.player),
        }
    }
}

/// Loads a correspondence battle, running or ended, and seats one of its players.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenCorrespondence {
    /// The battle's room.
    pub room: RoomId,
    /// The player's session. `None` only loads the battle, for a spectator or an operator.
    pub session: Option<SessionKey>,
}

impl CommandHandler for OpenCorrespondence {
    const POSITION: u32 = 63;
    const KIND: u8 = 76;
    const LEVEL: u32 = CORRESPONDENCE_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let battle = CorrespondenceView::new(ctx.records)
            .get(self.room)
            .filter(|it| it.has_room())
            .ok_or(Rejection::RoomUnknown)?;
        let mut taker = None;
        if let Some(session) = &self.session {
            let seat =
                battle.players.find(|it| *it == session.player).ok_or(Rejection::RoomUnknown)?;
            machine.check_authenticated(session)?;
            if machine.rooms.live_seat(session).is_some() {
                return Err(PrivateRoomRejection::InBattle.into());
            }
            if machine.queue.get(session).is_some() {
                return Err(PrivateRoomRejection::Queued.into());
            }
            taker = Some((session, seat));
        }
        if battle.due.is_some() && machine.rooms.len() >= ROOMS_MAX {
            return Err(PrivateRoomRejection::TooManyRooms.into());
        }
        machine.open_correspondence(ctx, self.room, taker);
        Ok(Done)
    }
}

impl fmt::Display for OpenCorrespondence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "open-correspondence {}", self.room)?;
        self.session.iter().try_for_each(|session| write!(f, " {session}"))
    }
}

/// Vacates a session's seat in a correspondence battle. Succeeds even if it has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveCorrespondence {
    /// The session.
    pub session: SessionKey,
}

impl CommandHandler for LeaveCorrespondence {
    const POSITION: u32 = 64;
    const KIND: u8 = 77;
    const LEVEL: u32 = CORRESPONDENCE_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.leave_correspondence(ctx, &self.session);
        Ok(Done)
    }
}

impl fmt::Display for LeaveCorrespondence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leave-correspondence {}", self.session)
    }
}

/// Records whose turn it is in a correspondence battle. Applied only if the turn follows the last input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordTurn {
    /// The battle's room.
    pub room: RoomId,
    /// The turn, as a replica has computed it.
    pub turn: Turn,
    /// The latest news, at most [`NEWS_MAX`]. What an earlier turn has covered is ignored.
    pub news: Added<Vec<News>, BACKEND_LEVEL>,
}

impl CommandHandler for RecordTurn {
    const POSITION: u32 = 65;
    const KIND: u8 = 78;
    const LEVEL: u32 = CORRESPONDENCE_LEVEL;

    fn required_level(&self) -> u32 {
        let added = self
            .turn
            .deadlines
            .layout()
            .max(self.turn.warning_ms.layout())
            .max(self.turn.left.layout())
            .max(self.turn.is_hidden.layout());
        added.max(self.news.layout()).max(Self::LEVEL)
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if battle_after(machine, self.room, self.turn.after)?.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        if self.news.len() > NEWS_MAX {
            return Err(Rejection::InputInvalid);
        }
        machine.record_turn(ctx, self.room, self.turn, &self.news);
        Ok(Done)
    }
}

impl fmt::Display for RecordTurn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record-turn {} after={}", self.room, self.turn.after)
    }
}
