//! Read-only views of the state machine for the rest of the server. Each view borrows the state at one Raft log
//! position.

mod matchmaking;
mod owners;
mod players;

use std::sync::Arc;

pub use self::matchmaking::{WaitReason, WaitStatus};
use crate::applied::Reply;
use crate::clock::{LogTime, WallTime};
use crate::ids::{Incarnation, NodeId, PlayerId, RequestId, RoomId, SessionKey, SocketId};
use crate::input::{BattleSetup, Clocks, Digest, Input, NumberedInput, PackRef};
use crate::origins::Audience;
use crate::outcome::Outcome;
use crate::queues::{BattleMode, QueueConfig};
use crate::rejection::Rejection;
use crate::seats::{Seat, Seats};
use crate::state::Machine;
use crate::state::dedup::ScopedKey;
use crate::state::invitations::Invitation;
use crate::state::nodes::{Node, Nodes, ProcessStatus};
use crate::state::queue::Ticket;
use crate::state::rematches::Rematch;
use crate::state::rooms::Room;
use crate::state::seats::Presence;
use crate::state::sessions::Session;

/// A connected session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionView<'a> {
    /// The current socket.
    pub socket: &'a SocketId,
    /// The node that holds the socket.
    pub node: NodeId,
    /// The client's IP address.
    pub address: &'a str,
    /// Whether the client chose its session id.
    pub client_chose_id: bool,
    /// Whether the client authenticated as a registered player by token.
    pub authenticated: bool,
    /// Wall time at which the first socket connected, for display.
    pub opened: WallTime,
    /// Number of older sockets besides the current one.
    pub older_sockets: usize,
}

/// A room, live or ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomView<'a> {
    /// The room's id.
    pub id: RoomId,
    /// The battle's set-up. Cloning the `Arc` is cheap.
    pub setup: &'a Arc<BattleSetup>,
    /// All inputs so far. Number `n` is at index `n - 1`.
    pub inputs: &'a [NumberedInput],
    /// The coordinator, which is first to propose ticks and the end.
    pub coordinator: NodeId,
    /// The seats.
    pub seats: Seats<SeatView<'a>>,
    /// `None` while the room is live.
    pub end: Option<EndView>,
    /// The battle's mode; `None` if it started below feature level 5.
    pub mode: Option<&'a BattleMode>,
}

impl<'a> RoomView<'a> {
    /// Returns whether the room's end has not been recorded yet.
    pub fn is_live(&self) -> bool {
        self.end.is_none()
    }

    /// Returns the number of the last input, or 0 if there is none. Commands computed from this view use it as their
    /// `after`.
    pub fn last_number(&self) -> u32 {
        self.inputs.last().map_or(0, |input| input.number)
    }

    /// Returns whether the battle belongs to a private room.
    pub fn is_private(&self) -> bool {
        self.mode.is_some_and(|mode| mode.private_room.is_some())
    }

    /// See [`Audience::admits_strangers`].
    pub fn admits_strangers(&self) -> bool {
        let audience = self.mode.and_then(|it| *it.audience);
        audience.map_or_else(|| !self.is_private(), Audience::admits_strangers)
    }

    /// Returns whether all players are ready. Ready inputs come first in every battle, so this reads only a few inputs.
    pub fn has_started(&self) -> bool {
        self.seats.seats().all(|seat| self.inputs.iter().any(|it| it.input == Input::Ready(seat)))
    }

    /// Returns one seat.
    pub fn seat(&self, seat: Seat) -> &SeatView<'a> {
        &self.seats[seat]
    }
}

/// One seat of a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeatView<'a> {
    /// The session in this seat.
    pub session: &'a SessionKey,
    /// Whether the session replaced a lost one and has not sent an input yet.
    pub bound: bool,
    /// End of the grace period; set while the seat is lost.
    pub lost_until: Option<LogTime>,
    /// Whether the player has left permanently.
    pub gone: bool,
}

/// The recorded end of a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndView {
    /// The outcome and the digest of all events; `None` if the battle was aborted.
    pub result: Option<(Outcome, Digest)>,
    /// Log time at which the end was recorded.
    pub at: LogTime,
    /// Log time at which the room will be removed.
    pub remove_at: LogTime,
}

/// A ticket in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TicketView<'a> {
    /// The session that owns the ticket.
    pub session: &'a SessionKey,
    /// Position in join order.
    pub position: u64,
    /// Log time of the join.
    pub at: LogTime,
    /// Wall time of the join, for display.
    pub wall: WallTime,
    /// The ticket's team.
    pub team: &'a Arc<str>,
    /// The ticket's clock limits.
    pub clocks: Clocks,
    /// Whether the ticket is suspended until its session returns.
    pub suspended: bool,
    /// The ticket's queue configuration and the player's rating in that rule set, from feature level 5 on.
    pub queue: Option<(&'a QueueConfig, u32)>,
    /// The rematch that the ticket offers.
    pub rematch: Option<&'a Rematch>,
    /// The invitation that the ticket is, or has accepted.
    pub invitation: &'a Invitation,
}

/// A node that has announced itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeView<'a> {
    /// The node's id.
    pub id: NodeId,
    /// Incarnation of its latest process.
    pub incarnation: Incarnation,
    /// Whether that process is live, i.e. not marked dead.
    pub live: bool,
    /// Whether the node is draining before it stops.
    pub draining: bool,
    /// The packs that the node has loaded.
    pub packs: &'a [PackRef],
    /// The highest feature level that the node supports.
    pub level: u32,
}

/// A copy of the nodes and the feature level, for readers that cannot borrow the state machine.
#[derive(Clone, Debug)]
pub struct NodeTable {
    nodes: Nodes,
    level: u32,
}

impl NodeTable {
    /// Copies the table from a state machine.
    pub fn of(machine: &Machine) -> Self {
        Self { nodes: machine.nodes.clone(), level: machine.level }
    }

    /// Returns whether this is still the table of that state machine.
    pub fn is_current(&self, machine: &Machine) -> bool {
        self.level == machine.level && self.nodes == machine.nodes
    }

    /// Returns all nodes that have announced themselves.
    pub fn iter(&self) -> impl Iterator<Item = NodeView<'_>> {
        self.nodes.iter().map(node_view)
    }

    /// Returns the active feature level.
    pub fn level(&self) -> u32 {
        self.level
    }
}

impl Default for NodeTable {
    fn default() -> Self {
        Self::of(&Machine::new())
    }
}

/// Cluster-wide counts (docs/protocol §3.5.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterCounts {
    /// Players with at least one connected session.
    pub online_players: usize,
    /// Tickets, including suspended ones.
    pub tickets: usize,
    /// Tickets that are not suspended.
    pub active_tickets: usize,
    /// Rooms, including ended ones.
    pub rooms: usize,
    /// Seats in live rooms.
    pub players_in_rooms: usize,
}

impl Machine {
    /// Returns a session if it is connected.
    pub fn session(&self, key: &SessionKey) -> Option<SessionView<'_>> {
        Some(self.session_view(key, self.sessions.get(key)?))
    }

    /// Returns all connected sessions in key order.
    pub fn sessions(&self) -> impl Iterator<Item = (SessionKey, SessionView<'_>)> {
        self.sessions.iter().map(|(key, session)| {
            let view = self.session_view(&key, session);
            (key, view)
        })
    }

    /// Returns the number of connected sessions.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns a player's connected sessions.
    pub fn sessions_of(
        &self,
        player: PlayerId,
    ) -> impl Iterator<Item = (SessionKey, SessionView<'_>)> {
        let keys = self.sessions.of_player(player);
        keys.filter_map(|key| self.session(&key).map(|view| (key, view)))
    }

    /// Returns the sessions whose current socket is on this node.
    pub fn sessions_at(&self, node: NodeId) -> impl Iterator<Item = &SessionKey> {
        self.sessions.at_node(node)
    }

    /// Returns the cached reply to a request, for a caller whose entry was skipped by installing a snapshot.
    pub fn cached_reply(&self, request: RequestId) -> Option<&Result<Reply, Rejection>> {
        self.windows.cached_reply(request)
    }

    /// Returns the cached reply for a client-chosen request id. This lets a caller detect a retry before validating
    /// state that may have changed since the first attempt.
    pub fn cached_reply_for_key(&self, key: &ScopedKey) -> Option<&Reply> {
        self.keys.cached_reply(key, self.now)
    }

    /// Returns a session's seat in its live room, or else in its newest ended room.
    pub fn seat_of(&self, key: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms
            .live_seat(key)
            .or_else(|| self.rooms.of_session(key).next().map(|(id, seat, _)| (id, seat)))
    }

    /// Returns a session's seat in a live room.
    pub fn live_seat_of(&self, key: &SessionKey) -> Option<(RoomId, Seat)> {
        self.rooms.live_seat(key)
    }

    /// Returns whether any session of this player has a seat in a live room.
    pub fn has_live_seat(&self, player: PlayerId) -> bool {
        self.rooms.live_of_player(player).next().is_some()
    }

    /// Returns a room that has not been removed yet.
    pub fn room(&self, id: RoomId) -> Option<RoomView<'_>> {
        self.rooms.get(id).map(|room| self.room_view(id, room))
    }

    /// Returns all rooms in id order.
    pub fn rooms(&self) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms.iter().map(|(id, room)| self.room_view(id, room))
    }

    /// Returns a session's ticket.
    pub fn ticket(&self, key: &SessionKey) -> Option<TicketView<'_>> {
        self.queue.get_key_value(key).map(|ticket| self.ticket_view(ticket))
    }

    /// Returns the tickets for live battles, oldest first.
    pub fn queue(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.all_tickets().filter(|ticket| !ticket.session.is_away())
    }

    /// Returns all tickets, including those for correspondence battles, oldest first.
    pub fn all_tickets(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.queue.iter().map(|ticket| self.ticket_view(ticket))
    }

    /// Returns the tickets that await validation against the active pack, oldest first.
    pub fn held_tickets(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.queue
            .checks
            .held()
            .filter_map(|position| self.ticket(self.queue.at_position(position)?))
    }

    /// Returns the players with a session in id order, starting after this one. Used for pagination.
    pub fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        self.sessions.players_after(after)
    }

    /// Returns room ids in order, starting after this one.
    pub fn rooms_after(&self, after: Option<RoomId>) -> impl Iterator<Item = RoomId> {
        self.rooms.ids_after(after)
    }

    /// Returns the players with a ticket in id order, starting after this one. A player appears once per ticket.
    pub fn queued_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        self.queue.players_after(after)
    }

    /// Returns the log time of this state.
    pub fn log_time(&self) -> LogTime {
        self.now
    }

    /// Returns a player's tickets for live battles.
    pub fn tickets_of(&self, player: PlayerId) -> impl Iterator<Item = TicketView<'_>> {
        self.all_tickets_of(player).filter(|ticket| !ticket.session.is_away())
    }

    /// Returns a player's tickets, including those for correspondence battles.
    pub fn all_tickets_of(&self, player: PlayerId) -> impl Iterator<Item = TicketView<'_>> {
        self.queue.of_player(player).map(|ticket| self.ticket_view(ticket))
    }

    /// Returns the live rooms in which any session of this player has a seat, except correspondence battles.
    pub fn live_rooms_of(&self, player: PlayerId) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms.live_of_player(player).map(|(id, room)| self.room_view(id, room))
    }

    /// Returns all nodes that have announced themselves.
    pub fn nodes(&self) -> impl Iterator<Item = NodeView<'_>> {
        self.nodes.iter().map(node_view)
    }

    /// Returns the number of stored verification codes and of rate limit windows.
    pub fn code_counts(&self) -> (usize, usize) {
        self.codes.counts()
    }

    /// Returns whether new battles get reports.
    pub fn reports_enabled(&self) -> bool {
        self.reports.enabled
    }

    /// Returns the pack for new battles.
    pub fn active_pack(&self) -> Option<&PackRef> {
        self.nodes.active_pack.as_ref()
    }

    /// Returns the active feature level.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Returns cluster-wide counts.
    pub fn counts(&self) -> ClusterCounts {
        ClusterCounts {
            online_players: self.sessions.players(),
            tickets: self.queue.len(),
            active_tickets: self.queue.active(),
            rooms: self.rooms.len(),
            players_in_rooms: self.rooms.live_seats,
        }
    }

    fn room_view<'a>(&'a self, id: RoomId, room: &'a Room) -> RoomView<'a> {
        RoomView {
            id,
            setup: &room.setup,
            inputs: &room.inputs,
            coordinator: room.coordinator,
            seats: room.seats.each_ref().map(|seat| SeatView {
                session: &seat.session,
                bound: seat.bound,
                lost_until: seat
                    .lost()
                    .filter(|_| room.is_live() && !room.is_correspondence())
                    .map(|lost| lost.deadline),
                gone: matches!(seat.presence, Presence::Gone(_)),
            }),
            end: room.end.as_ref().map(|end| EndView {
                result: end.result,
                at: end.at,
                remove_at: end.remove_at,
            }),
            mode: self.rooms.modes.get(&id),
        }
    }

    fn ticket_view<'a>(
        &'a self,
        (session, ticket): (&'a SessionKey, &'a Ticket),
    ) -> TicketView<'a> {
        let entry = self.queue.by_rule_set.get(session);
        TicketView {
            session,
            position: ticket.position,
            at: ticket.at,
            wall: ticket.wall,
            team: &ticket.team,
            clocks: ticket.clocks,
            suspended: ticket.suspended.is_some(),
            queue: entry.map(|entry| (&entry.config, entry.rating)),
            rematch: ticket.rematch.as_ref(),
            invitation: &ticket.invitation,
        }
    }

    fn session_view<'a>(&self, key: &SessionKey, session: &'a Session) -> SessionView<'a> {
        SessionView {
            socket: &session.socket,
            node: session.node,
            address: &session.address,
            client_chose_id: session.client_chose_id,
            authenticated: session.authenticated,
            opened: session.opened,
            older_sockets: self.sessions.older.of_session(key).len(),
        }
    }
}

fn node_view((id, node): (NodeId, &Node)) -> NodeView<'_> {
    NodeView {
        id,
        incarnation: node.incarnation,
        live: node.is_live(),
        draining: node.status == ProcessStatus::Draining,
        packs: &node.packs,
        level: node.level,
    }
}
