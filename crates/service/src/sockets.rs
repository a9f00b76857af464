//! A client's connection as the use cases see it: who it is, and what it can be told.

mod client;
mod disconnect;

use std::any::Any;
use std::ops::Deref;

use serverv2_battle::engine::view::View;
use serverv2_battle::host::BattleSubscriber;
use serverv2_machine::{
    Ban, BattleSetup, GameId, Outcome, PlayerId, PrivateRoomChanged, RoomId, Seats, TicketView,
};
use serverv2_raft::Cluster;

pub(crate) use self::client::Spectating;
pub use self::client::{Client, ClientState, HeldToken, Resume};
pub use self::disconnect::DisconnectReason;
use crate::Error;
use crate::rematches::RematchOffers;

/// Returns the game for [`Notice::Entered`], unless neither the battle's room nor its result is left.
pub(crate) fn game_of_battle(cluster: &Cluster, room: RoomId) -> Option<GameId> {
    let found = cluster.read(|machine, records| {
        if machine.room(room).is_some() {
            return Some(machine.room_game(room));
        }
        Some(machine.game_id(machine.result_of(records, room)?.rule_set.as_ref()))
    });
    found.value
}

/// A connection held by this node. No method may block, or read the state machine.
pub trait Socket: BattleSubscriber + Any {
    /// Returns the client at the other end.
    fn client(&self) -> &Client;
    /// Tells the client, if its protocol has a message for that.
    fn notify(&self, notice: Notice<'_>);
    /// Returns whether the connection is closed.
    fn is_closed(&self) -> bool;
    /// Returns whether the node can keep the buffer that a spectator's view of this size leaves behind.
    fn has_room_for(&self, view_bytes: usize) -> bool;
    /// Closes the transport, so that the client reconnects automatically.
    fn disconnect(&self, reason: DisconnectReason);
    /// Disconnects the client so that it does not reconnect automatically.
    fn dismiss(&self, reason: DisconnectReason);
}

impl Deref for dyn Socket {
    type Target = Client;

    fn deref(&self) -> &Client {
        self.client()
    }
}

/// What a client is told apart from answers and the messages of its battle.
#[derive(Clone, Copy)]
pub enum Notice<'a> {
    /// The socket now acts for its session, which has this ticket in this game. A client that resumes also gets the epoch.
    SessionOpened(Option<(&'a TicketView<'a>, &'a GameId)>, Option<&'a str>),
    /// A newer socket has taken over the session.
    Replaced,
    /// The session has ended because of this ban.
    Banned(&'a Ban),
    /// The session has ended because its player is being erased.
    Erased,
    /// The session was matched in this room, of this game. The player in the next seat has this id and name.
    Matched(RoomId, &'a GameId, PlayerId, &'a str),
    /// The client plays or watches this battle, of this game, from now on.
    Entered(RoomId, Option<&'a GameId>, &'a BattleSetup),
    /// An opponent has disconnected, with the remaining grace period in milliseconds, or has reconnected.
    Presence(PlayerId, Option<u64>),
    /// The player cannot play as they have asked to, for this reason.
    Refused(&'a str),
    /// The session is no longer queued.
    SearchStopped,
    /// The rematches that the player is offered now.
    RematchOffers(&'a RematchOffers),
    /// The player's offer of a rematch was declined.
    RematchDeclined,
    /// The player's list of correspondence battles has changed.
    CorrespondenceChanged,
    /// The session's private room has changed.
    PrivateRoom(&'a PrivateRoomChanged),
    /// The session is no longer in the private room that its client may still show.
    NotAMember,
    /// The session's private room cannot start its battle by itself.
    StartRefused(&'a Error),
    /// The state from which a spectator watches.
    SpectatorState(&'a View),
    /// The end of a watched battle, without its messages: the players, the outcome unless it was aborted, and the reason
    /// that scripted rules gave, if it is known.
    Ended(&'a Seats<PlayerId>, Option<Outcome>, Option<&'a str>),
}
