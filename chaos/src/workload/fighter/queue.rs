//! A player's use of the queue: joining, joining twice, and cancelling.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::Fighter;
use crate::record::{Call, Class};
use crate::workload::hand::Done;
use crate::workload::team;

/// How long a player waits after cancelling to see whether they were matched anyway.
const LOOK_BACK: Duration = Duration::from_millis(300);

impl Fighter {
    pub(super) async fn queue(&mut self) {
        let request = self.visit.hand.request();
        let done = self.join(&request).await;
        if done.class == Class::Info {
            // Retry the same request, through another node if this one is down.
            self.is_unsure = true;
            self.visit.hand.again().await;
            if self.socket_is_gone().await || self.room.is_some() {
                return;
            }
            self.is_unsure = !self.join(&request).await.is_ok();
        } else if done.is_ok() {
            self.queued = true;
            if self.visit.hand.chance(self.temper.joins_twice) {
                self.join_through_another_node(&request).await;
            }
        } else {
            // The scripted rules may require a different team.
            self.visit.hand.team += usize::from(self.has_own_rules());
            self.visit.hand.again().await;
        }
    }

    async fn join(&mut self, request: &str) -> Done {
        let (player, session) = self.visit.whom();
        let (number, rule_set) = (self.visit.hand.team, self.visit.hand.rule_set);
        let team = match rule_set {
            _ if self.has_own_rules() => team::of_game(number),
            Some(rule_set) => team::wrapped(number, &player, rule_set),
            None => team::schema(number, &player),
        };
        let (request, rule_set) = (request.to_owned(), rule_set.map(str::to_owned));
        let call = Call::Join { player, session, request, rule_set };
        let done = self.visit.ask(call, ("joinMatchmaking", Some(&team)), Value::clone).await;
        self.queued |= done.is_ok();
        done
    }

    /// Repeats the join on a second connection of the same session, to another node.
    async fn join_through_another_node(&mut self, request: &str) {
        let (node, former) = (self.visit.node, self.visit.socket.take());
        self.visit.node = self.visit.hand.other_node(node);
        if self.visit.connect().await {
            self.join(request).await;
        } else {
            self.visit.node = node;
            self.visit.socket = former;
        }
    }

    pub(super) async fn thinks_better_of_it(&mut self) -> bool {
        self.visit.hand.think(0..100).await;
        self.leaves_queue().await
    }

    /// Leaves the queue. Returns true if the player had not been matched.
    pub(super) async fn leaves_queue(&mut self) -> bool {
        self.cancel().await;
        self.look_back().await
    }

    async fn cancel(&mut self) -> Done {
        let (player, session) = self.visit.whom();
        let call = Call::Cancel { player, session, request: self.visit.hand.request() };
        self.visit.ask(call, ("cancelMatchmaking", None), Value::clone).await
    }

    /// Briefly waits for a match event. Returns true if the player is still not in a battle.
    pub(in crate::workload) async fn look_back(&mut self) -> bool {
        let until = Instant::now() + LOOK_BACK;
        while Instant::now() < until && self.room.is_none() && self.visit.socket.is_some() {
            match self.visit.hear(LOOK_BACK).await {
                None => break,
                event => self.handle(event).await,
            }
        }
        self.room.is_none()
    }
}
