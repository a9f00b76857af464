//! Actor that spectates the battles of a private room.

use std::sync::Arc;

use serde_json::json;

use super::{Meeting, PAUSE, SILENCE};
use crate::record::{Class, Deed};
use crate::workload::hand::Hand;
use crate::workload::visit::Visit;
use crate::workload::watcher::Watched;

struct Spectator {
    visit: Visit,
    meeting: Arc<Meeting>,
    was_inside: bool,
    /// The current or most recent spectated battle.
    watched: Option<Watched>,
    /// An action with an unknown outcome, and its request id.
    unanswered: Option<(Deed, String)>,
}

/// Joins the room, spectates its battles and leaves.
pub(super) async fn take_part(mut hand: Hand, meeting: Arc<Meeting>) {
    let Some(guest) = hand.guest().await else { return };
    let visit = Visit::new(hand, guest);
    let mut spectator =
        Spectator { visit, meeting, was_inside: false, watched: None, unanswered: None };
    while spectator.goes_on().await {}
    spectator.visit.close().await;
}

impl Spectator {
    /// Performs one step. Returns false once the spectator has finished.
    async fn goes_on(&mut self) -> bool {
        if self.visit.socket.is_none() {
            if !self.visit.come_back().await {
                return false;
            }
            // After reconnecting, a spectator has to join the battle again.
            self.watched = self.watched.take().filter(|watched| watched.is_over);
            self.visit.look_at_party().await;
        }
        let is_over = self.meeting.is_over(&self.visit.hand.world);
        let Some(party) = self.visit.party.clone() else {
            if self.was_inside || is_over {
                return false;
            }
            if let Some(code) = self.meeting.code(&mut self.visit.hand).await {
                self.act(Deed::Watch, &code).await;
            }
            return true;
        };
        self.was_inside = true;
        let last = self.watched.as_ref().map(|watched| &watched.room);
        if is_over {
            // No other actor depends on the spectator, so one attempt is enough.
            self.act(Deed::Leave, &party.code).await;
            return false;
        } else if let Some(battle) = party.battle.filter(|room| Some(room) != last)
            && party.status == "started"
        {
            self.watched = self.visit.spectate(&battle).await;
            if self.watched.is_none() {
                // The battle may have ended.
                self.pause().await;
                self.visit.look_at_party().await;
            }
        } else {
            match (self.visit.hear(SILENCE).await, &mut self.watched) {
                (None, _) => self.visit.look_at_party().await,
                (Some(event), Some(watched)) => self.visit.watch(watched, &event),
                (Some(_), None) => {}
            }
        }
        true
    }

    async fn act(&mut self, deed: Deed, code: &str) {
        let request = match self.unanswered.take() {
            Some((former, request)) if former == deed => request,
            _ => self.visit.hand.request(),
        };
        let payload = (deed == Deed::Watch).then(|| json!({ "roomCode": code }));
        let done = self.visit.act(deed, code, &request, payload.as_ref()).await;
        match done.class {
            Class::Info => self.unanswered = Some((deed, request)),
            Class::Fail => {}
            Class::Ok => return self.visit.look_at_party().await,
        }
        self.pause().await;
    }

    /// Pauses after a rejected or unacknowledged request, then handles the queued events, which may include a
    /// disconnect.
    async fn pause(&mut self) {
        tokio::time::sleep(PAUSE).await;
        while let Some(event) = self.visit.heard() {
            if let Some(watched) = &mut self.watched {
                self.visit.watch(watched, &event);
            }
        }
    }
}
