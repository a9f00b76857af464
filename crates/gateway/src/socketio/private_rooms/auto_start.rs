//! Starts the battles of private rooms with `autoStart`. The node that has made the last change tries at once. The nodes
//! of its players repeat that while the room is due, for example after a reconnect, and tell them why it cannot start.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_base::events::{Event, Push};
use serverv2_machine::{PrivateRoom, PrivateRoomCode};
use serverv2_raft::{ProposeError, next_poll};

use super::errors::from_rejection;
use crate::socketio::Gateway;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::{AckError, Envelope};

/// Interval between a node's searches.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of rooms that it tries after each search. The next one continues behind them.
const BATCH: usize = 32;

/// Runs until the gateway is dropped.
pub(in crate::socketio) async fn start_due_rooms(gateway: Weak<Gateway>) {
    let mut after = None::<PrivateRoomCode>;
    loop {
        next_poll(INTERVAL).await;
        let Some(gateway) = gateway.upgrade() else { return };
        let due = gateway.cluster.read(|machine, _| {
            let due =
                machine.private_rooms().filter(|it| it.is_due() && Some(&it.code) > after.as_ref());
            due.take(BATCH).cloned().collect::<Vec<_>>()
        });
        after = due.value.get(BATCH - 1).map(|it| it.code.clone());
        for room in due.value.iter().filter(|it| gateway.local_players(it).next().is_some()) {
            gateway.start_or_explain(room).await;
        }
    }
}

impl Gateway {
    /// Starts the battle of a socket's room if that is due.
    pub(super) async fn start_if_due(&self, socket: &LocalSocket) {
        let room = self.cluster.read(|it, _| it.private_room_of(&socket.session).cloned());
        if let Some(room) = room.value.filter(|it| it.is_due()) {
            self.start_or_explain(&room).await;
        }
    }

    fn local_players(&self, room: &PrivateRoom) -> impl Iterator<Item = Arc<LocalSocket>> {
        room.players.iter().filter_map(|it| self.sessions.current(&it.session))
    }

    /// Tells each player on this node why a room cannot start, once for each state of the room.
    async fn start_or_explain(&self, room: &Arc<PrivateRoom>) {
        let Err(error) = self.start_for_host(room).await else { return };
        for socket in self.local_players(room) {
            let now = self.cluster.read(|it, _| it.private_room_of(&socket.session).cloned());
            if now.value.is_some_and(|it| Arc::ptr_eq(&it, room))
                && !socket.record_refused_start(room)
            {
                let error = AckError::new(error.code, socket.language.translate(&error.details));
                socket.push(Push::MatchmakingError, &Envelope::<()>::Error(error));
            }
        }
    }

    async fn start_for_host(&self, room: &PrivateRoom) -> Result<(), AckError> {
        let Some(host) = room.member_of(room.host) else { return Ok(()) };
        let command = self.start_private_room(room, &host.session, None).await?;
        match self.commit_and_deliver(command).await {
            Err(ProposeError::Rejected(it)) => {
                Err(from_rejection(Event::StartPrivateRoomBattle, &it))
            }
            _ => Ok(()),
        }
    }
}
