//! An operator that switches the active game. Battles in progress finish with the rules that they started with.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::World;
use super::hand::{Done, Hand};
use crate::record::Call;

const ACTOR: u32 = 600;
/// Timeout for activating a pack, which must first be stored on several nodes.
const DONE_WITHIN: Duration = Duration::from_secs(30);
/// Number of matched players after which the new game counts as being played, and the timeout for reaching it.
const MATCHED: usize = 4;
const MATCHED_WITHIN: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Rotates between the games.
pub(crate) struct Operator {
    hand: Hand,
    played: usize,
}

impl Operator {
    /// Returns an operator if the run has several games. A new cluster plays the first one.
    pub(crate) fn of(world: &World) -> Option<Self> {
        let has_several = world.cluster.make.games.len() > 1;
        has_several.then(|| Self { hand: Hand::new(world, ACTOR), played: 0 })
    }

    /// Activates the next game, and waits until battles of it have started.
    pub(crate) async fn change_game(&mut self) {
        let games = &self.hand.world.cluster.make.games;
        self.played = (self.played + 1) % games.len();
        let pack = games[self.played].name();
        let began = Instant::now();
        while !self.activate(pack).await && began.elapsed() < DONE_WITHIN {
            self.hand.again().await;
        }
        let (began, before) = (Instant::now(), self.hand.world.matched());
        while self.hand.world.matched() < before + MATCHED && began.elapsed() < MATCHED_WITHIN {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Sends the command to a random node, which may be down. Returns true on success.
    async fn activate(&mut self, pack: &str) -> bool {
        let node = self.hand.any_node();
        let op = self.hand.invoke(node, Call::Activate { pack: pack.to_owned() });
        let command = ["cluster", "activate-pack", pack];
        let done = match self.hand.world.cluster.command(node, &command).await {
            Ok(()) => Done::ok(Value::Null),
            Err(error) => Done::info(error.to_string()),
        };
        self.hand.returns(op, &done);
        done.is_ok()
    }
}
