//! Starts the battles of private rooms with `autoStart`. The node that has made the last change tries at once. The nodes
//! of its players repeat that while the room is due, for example after a reconnect, and tell them why it cannot start.
//! Any other room needs its host to start a battle, so these nodes remove a host who keeps the players waiting.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_machine::{
    ChangePrivateRoom, PrivateRoom, PrivateRoomChange, PrivateRoomCode, SessionKey,
};
use serverv2_raft::{ProposeError, next_poll};

use crate::sockets::{Notice, Socket};
use crate::{Error, Service};

/// Interval between a node's searches.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of rooms that it tries after each search. The next one continues behind them.
const BATCH: usize = 32;

/// Runs until the service is dropped.
pub(crate) async fn start_due_rooms(service: Weak<Service>) {
    let mut after = None::<PrivateRoomCode>;
    loop {
        next_poll(INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        let (now, wait_ms) = (service.cluster.log_time(), service.grace_ms());
        let due = service.cluster.read(|machine, _| {
            let due = machine.private_rooms().filter(|it| {
                (it.is_due() || it.has_waited_for_host(now, wait_ms))
                    && Some(&it.code) > after.as_ref()
            });
            due.take(BATCH).cloned().collect::<Vec<_>>()
        });
        after = due.value.get(BATCH - 1).map(|it| it.code.clone());
        for room in &due.value {
            let Some(player) = service.local_players(room).next() else { continue };
            if room.is_due() {
                service.start_or_explain(room).await;
            } else {
                let change = PrivateRoomChange::DropHost { wait_ms };
                let command = ChangePrivateRoom { session: player.session.clone(), change };
                // The next search finds the room again if it still waits.
                let _ = service.cluster.propose(command, None).await;
            }
        }
    }
}

impl Service {
    /// Starts the battle of a session's room if that is due.
    pub async fn start_if_due(&self, session: &SessionKey) {
        if let Some(room) = self.private_room_of(session).ok().filter(|it| it.is_due()) {
            self.start_or_explain(&room).await;
        }
    }

    fn local_players(&self, room: &PrivateRoom) -> impl Iterator<Item = Arc<dyn Socket>> {
        room.players.iter().filter_map(|it| self.sessions.current(&it.session))
    }

    /// Tells each player on this node why a room cannot start, once for each state of the room.
    async fn start_or_explain(&self, room: &Arc<PrivateRoom>) {
        let Err(error) = self.start_for_host(room).await else { return };
        for socket in self.local_players(room) {
            if self.private_room_of(&socket.session).is_ok_and(|it| Arc::ptr_eq(&it, room))
                && !socket.record_refused_start(room)
            {
                socket.notify(Notice::StartRefused(&error));
            }
        }
    }

    async fn start_for_host(&self, room: &PrivateRoom) -> Result<(), Error> {
        let Some(host) = room.member_of(room.host) else { return Ok(()) };
        let command = self.start_private_room(room, &host.session, None).await?;
        match self.commit_and_deliver(command).await {
            Err(ProposeError::Rejected(it)) => Err(Error::Rejected(it)),
            _ => Ok(()),
        }
    }
}
