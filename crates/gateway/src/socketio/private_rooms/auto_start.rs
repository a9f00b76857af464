//! Starts the battles of private rooms with `autoStart`. The node that has made the last change tries at once. The leader
//! repeats that for any room that is still due, for example because a player has just reconnected.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_base::events::{Event, Push};
use serverv2_machine::{PrivateRoom, PrivateRoomCode};
use serverv2_raft::ProposeError;

use super::errors::from_rejection;
use crate::socketio::Gateway;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::{AckError, Envelope};

/// Interval between the leader's searches.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of rooms that it tries after each search. The next one continues behind them.
const BATCH: usize = 32;

/// Runs until the gateway is dropped.
pub(in crate::socketio) async fn start_due_rooms(gateway: Weak<Gateway>) {
    let mut after = None::<PrivateRoomCode>;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(gateway) = gateway.upgrade() else { return };
        if !gateway.cluster.status().is_leader {
            continue;
        }
        let due = gateway.cluster.read(|machine, _| {
            let due =
                machine.private_rooms().filter(|it| it.is_due() && Some(&it.code) > after.as_ref());
            due.take(BATCH).cloned().collect::<Vec<_>>()
        });
        after = due.value.get(BATCH - 1).map(|it| it.code.clone());
        for room in due.value {
            // The player who was the last to get ready has been told the reason.
            let _ = gateway.start_for_host(&room).await;
        }
    }
}

impl Gateway {
    /// Starts the battle of a socket's room if that is due, and tells the socket if it cannot.
    pub(super) async fn start_if_due(&self, socket: &LocalSocket) {
        let due = || {
            let room = self.cluster.read(|it, _| it.private_room_of(&socket.session).cloned());
            room.value.filter(|it| it.is_due())
        };
        if let Some(room) = due()
            && let Err(error) = self.start_for_host(&room).await
            && due().is_some_and(|now| Arc::ptr_eq(&now, &room))
        {
            let error = AckError::new(error.code, socket.language.translate(&error.details));
            socket.push(Push::MatchmakingError, &Envelope::<()>::Error(error));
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
