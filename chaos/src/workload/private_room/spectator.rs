//! Actor that spectates the battles of a private room.

use std::sync::Arc;

use serde_json::json;

use super::{IDLE_POLL_AFTER, PAUSE, RoomPlan};
use crate::record::{OutcomeClass, PrivateRoomAction};
use crate::workload::session::PlayerSession;
use crate::workload::test_client::TestClient;
use crate::workload::watcher::SpectatedBattle;

struct RoomSpectator {
    session: PlayerSession,
    plan: Arc<RoomPlan>,
    was_inside: bool,
    /// The current or most recent spectated battle.
    watched: Option<SpectatedBattle>,
    /// An action with an unknown outcome, and its request id.
    pending_action: Option<(PrivateRoomAction, String)>,
}

/// Joins the room, spectates its battles and leaves.
pub(super) async fn run(mut client: TestClient, plan: Arc<RoomPlan>) {
    let Some(guest) = client.create_guest().await else { return };
    let session = PlayerSession::new(client, guest);
    let mut spectator =
        RoomSpectator { session, plan, was_inside: false, watched: None, pending_action: None };
    while spectator.step().await {}
    spectator.session.close().await;
}

impl RoomSpectator {
    /// Performs one step. Returns false once the spectator has finished.
    async fn step(&mut self) -> bool {
        if self.session.socket.is_none() {
            if !self.session.reconnect().await {
                return false;
            }
            // The server resumes the room's current battle, which may be a later one. Join it again to be sure which.
            self.watched = self.watched.take().filter(|watched| watched.is_over);
            self.session.refresh_private_room().await;
        }
        let is_over = self.plan.is_over(&self.session.client.context);
        let Some(private_room) = self.session.private_room.clone() else {
            if self.was_inside || is_over {
                return false;
            }
            if let Some(code) = self.plan.code(&mut self.session.client).await {
                self.act(PrivateRoomAction::Watch, &code).await;
            }
            return true;
        };
        self.was_inside = true;
        let last = self.watched.as_ref().map(|watched| &watched.room);
        if is_over {
            // No other actor depends on the spectator, so one attempt is enough.
            self.act(PrivateRoomAction::Leave, &private_room.code).await;
            return false;
        } else if let Some(battle) = private_room.battle.filter(|room| Some(room) != last)
            && private_room.status == "started"
        {
            self.watched = self.session.spectate(&battle).await;
            if self.watched.is_none() {
                // The battle may have ended.
                self.pause().await;
                self.session.refresh_private_room().await;
            }
        } else {
            match (self.session.next_event(IDLE_POLL_AFTER).await, &mut self.watched) {
                (None, _) => self.session.refresh_private_room().await,
                (Some(event), Some(watched)) => self.session.watch(watched, &event),
                (Some(_), None) => {}
            }
        }
        true
    }

    async fn act(&mut self, action: PrivateRoomAction, code: &str) {
        let request = match self.pending_action.take() {
            Some((previous, request)) if previous == action => request,
            _ => self.session.client.new_request_id(),
        };
        let payload = (action == PrivateRoomAction::Watch).then(|| json!({ "roomCode": code }));
        let result = self.session.act(action, code, &request, payload.as_ref()).await;
        match result.class {
            OutcomeClass::Unknown => self.pending_action = Some((action, request)),
            OutcomeClass::Fail => {}
            OutcomeClass::Ok => return self.session.refresh_private_room().await,
        }
        self.pause().await;
    }

    /// Pauses after a rejected or unacknowledged request, then handles the queued events, which may include a
    /// disconnect.
    async fn pause(&mut self) {
        tokio::time::sleep(PAUSE).await;
        while let Some(event) = self.session.try_next_event() {
            if let Some(watched) = &mut self.watched {
                self.session.watch(watched, &event);
            }
        }
    }
}
