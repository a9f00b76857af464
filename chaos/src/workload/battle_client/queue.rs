//! A player's use of the queue: joining, joining twice, and cancelling.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::BattleClient;
use crate::record::{Call, OutcomeClass};
use crate::workload::team;
use crate::workload::test_client::OpResult;

/// How long a player waits after cancelling to see whether they were matched anyway.
const MATCH_GRACE: Duration = Duration::from_millis(300);

impl BattleClient {
    pub(super) async fn queue(&mut self) {
        let request = self.session.client.new_request_id();
        let result = self.join(&request).await;
        if result.class == OutcomeClass::Unknown {
            // Retry the same request, through another node if this one is down.
            self.has_unknown_join = true;
            self.session.client.back_off().await;
            if self.drain_events().await || self.room.is_some() {
                return;
            }
            self.has_unknown_join = !self.join(&request).await.is_ok();
        } else if result.is_ok() {
            self.queued = true;
            if self.session.client.with_probability(self.behaviour.joins_twice) {
                self.join_through_another_node(&request).await;
            }
        } else {
            // The scripted rules may require a different team.
            self.session.client.team += usize::from(self.has_scripted_rules());
            self.session.client.back_off().await;
        }
    }

    async fn join(&mut self, request: &str) -> OpResult {
        let (player, session) = self.session.ids();
        let (number, rule_set) = (self.session.client.team, self.session.client.rule_set);
        let team = match rule_set {
            _ if self.has_scripted_rules() => team::scripted_game_payload(number),
            Some(rule_set) => team::wrapped(number, &player, rule_set),
            None => team::schema(number, &player),
        };
        let (request, rule_set) = (request.to_owned(), rule_set.map(str::to_owned));
        let call = Call::Join { player, session, request, rule_set };
        let result = self.session.emit(call, ("joinMatchmaking", Some(&team)), Value::clone).await;
        self.queued |= result.is_ok();
        result
    }

    /// Repeats the join on a second connection of the same session, to another node.
    async fn join_through_another_node(&mut self, request: &str) {
        let (node, previous) = (self.session.node, self.session.socket.take());
        self.session.node = self.session.client.other_node(node);
        if self.session.connect().await {
            self.join(request).await;
        } else {
            self.session.node = node;
            self.session.socket = previous;
        }
    }

    pub(super) async fn cancel_after_delay(&mut self) -> bool {
        self.session.client.think(0..100).await;
        self.leave_queue().await
    }

    /// Leaves the queue. Returns true if the player had not been matched.
    pub(super) async fn leave_queue(&mut self) -> bool {
        self.cancel().await;
        self.confirm_unmatched().await
    }

    async fn cancel(&mut self) -> OpResult {
        let (player, session) = self.session.ids();
        let call = Call::Cancel { player, session, request: self.session.client.new_request_id() };
        self.session.emit(call, ("cancelMatchmaking", None), Value::clone).await
    }

    /// Briefly waits for a match event. Returns true if the player is still not in a battle.
    pub(in crate::workload) async fn confirm_unmatched(&mut self) -> bool {
        let until = Instant::now() + MATCH_GRACE;
        while Instant::now() < until && self.room.is_none() && self.session.socket.is_some() {
            match self.session.next_event(MATCH_GRACE).await {
                None => break,
                event => self.handle(event).await,
            }
        }
        self.room.is_none()
    }
}
