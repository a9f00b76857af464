//! An operator that switches the active game. Battles in progress finish with the rules that they started with.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::WorkloadContext;
use super::test_client::{OpResult, TestClient};
use crate::record::Call;

/// Id under which the history records this client's operations.
const ACTOR: u32 = 600;
/// How long a failed deployment is repeated. Each attempt may have to check, store and load the pack.
const ACTIVATION_TIMEOUT: Duration = Duration::from_mins(3);
/// Timeout for a battle of the new game, whose players may first have to finish one of the old game.
const BATTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of matched players after which the new game counts as being played.
const MATCHES_REQUIRED: usize = 4;

/// Rotates between the games.
pub(crate) struct Operator {
    client: TestClient,
    current_game: usize,
    /// The pack of the newest battle at the last fault.
    last_pack: Option<String>,
}

impl Operator {
    /// Returns an operator if the run has several games. A new cluster plays the first one.
    pub(crate) fn new(context: &WorkloadContext) -> Option<Self> {
        let has_several = context.cluster.spec.games.len() > 1;
        has_several.then(|| Self {
            client: TestClient::new(context, ACTOR),
            current_game: 0,
            last_pack: None,
        })
    }

    /// Activates the next game, and waits until battles of it have started.
    pub(crate) async fn change_game(&mut self) {
        let games = &self.client.context.cluster.spec.games;
        self.current_game = (self.current_game + 1) % games.len();
        let pack = games[self.current_game].name();
        let started_at = Instant::now();
        while !self.activate(pack).await && started_at.elapsed() < ACTIVATION_TIMEOUT {
            self.client.back_off().await;
        }
        self.client.context.wait_for_matches(MATCHES_REQUIRED).await;
    }

    /// Waits until a battle of another game than at the last call is running.
    pub(crate) async fn wait_for_battle(&mut self) {
        let started_at = Instant::now();
        while started_at.elapsed() < BATTLE_TIMEOUT {
            let pack = self.newest_pack().await;
            if pack.is_some() && pack != self.last_pack {
                self.last_pack = pack;
                return;
            }
            self.client.back_off().await;
        }
        self.last_pack = None;
    }

    async fn newest_pack(&mut self) -> Option<String> {
        let node = self.client.random_node();
        let command = ["room", "list", "--state", "live", "--limit", "1", "--json"];
        let output = self.client.context.cluster.command(node, &command).await.ok()?;
        let list: Value = serde_json::from_slice(&output).ok()?;
        Some(list["rooms"][0]["pack"].as_str()?.to_owned())
    }

    /// Sends the command to a random node, which may be down. Returns true on success.
    async fn activate(&mut self, pack: &str) -> bool {
        let node = self.client.random_node();
        let op = self.client.invoke(node, Call::Activate { pack: pack.to_owned() });
        let dir = self.client.context.cluster.pack_dir(self.current_game).display().to_string();
        let command = ["deploy", &dir];
        let result = match self.client.context.cluster.command(node, &command).await {
            Ok(_) => OpResult::ok(Value::Null),
            Err(error) => OpResult::unknown(error.to_string()),
        };
        self.client.record_return(op, &result);
        result.is_ok()
    }
}
