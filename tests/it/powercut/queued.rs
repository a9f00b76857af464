//! Checks that players whose `joinMatchmaking` was acked either still have a ticket or are in a battle with their whole
//! team.
//!
//! On a busy host, a restarted cluster may lose its leader again, or mark a node dead and disconnect its sockets.
//! Unanswered requests and failed lookups are therefore retried, which is safe because no player queues again
//! meanwhile. All connections stay open until the end, because a ticket is removed with its session.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::teams::PETS;
use crate::harness::team::secret_name;
use crate::harness::{Client, DEADLINE, Dial, Fighter, Server};

/// How long to keep looking for a player who appears to be missing.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(60);

/// Result of looking up a player.
enum Found {
    Queued,
    Missing(String),
    /// It could not be determined whether the player had a ticket.
    Unknown,
}

/// Returns a description of each of the given players who is missing.
pub(super) async fn not_queued(nodes: &[Server], players: &[Fighter]) -> Vec<String> {
    let (mut missing, mut clients) = (Vec::new(), Vec::new());
    for (number, player) in players.iter().enumerate() {
        let node = &nodes[number % nodes.len()];
        if let Found::Missing(why) = find(node, player, &mut clients).await {
            missing.push(format!("{} was queued: {why}", player.id));
        }
    }
    missing
}

async fn find(node: &Server, player: &Fighter, clients: &mut Vec<Client>) -> Found {
    let began = Instant::now();
    loop {
        let dial = Dial::player(node, &player.id).session(&player.session);
        let found = match dial.try_open().await {
            Ok(client) => {
                let found = look(&client, player).await;
                clients.push(client);
                found
            }
            Err(why) if why == "PLAYER_NOT_FOUND" => return Found::Missing(why),
            Err(_) => None,
        };
        match found {
            Some(Found::Missing(_)) if began.elapsed() < PATIENCE => {}
            Some(found) => return found,
            None => assert!(began.elapsed() < DEADLINE, "no response about {}", player.id),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Looks up the player. Returns `None` if there is no usable response.
async fn look(client: &Client, player: &Fighter) -> Option<Found> {
    let state = client.ask_or_end("getState", &[]).await?;
    match state["details"].as_str() {
        _ if has_whole_team(&state, player) => Some(Found::Queued),
        Some("BATTLE_NOT_FOUND") => take_ticket(client).await,
        Some(_) => None,
        None => Some(Found::Missing(state.to_string())),
    }
}

fn has_whole_team(state: &Value, player: &Fighter) -> bool {
    let state = state.to_string();
    (0..PETS).all(|slot| state.contains(&secret_name(slot, &player.id)))
}

/// Cancels the player's ticket. If there was one, the queue gets shorter.
async fn take_ticket(client: &Client) -> Option<Found> {
    let before = queue(client).await?;
    let cancelled = client.ask_or_end("cancelMatchmaking", &[]).await;
    let is_done = |answer: &Value| answer["data"] == json!({"status": "CANCELED"});
    if !cancelled.as_ref().is_some_and(is_done) {
        return Some(Found::Unknown);
    }
    match queue(client).await {
        Some(after) if after < before => Some(Found::Queued),
        Some(_) => Some(Found::Missing("neither a battle nor a ticket".to_owned())),
        None => Some(Found::Unknown),
    }
}

async fn queue(client: &Client) -> Option<u64> {
    let counts = client.ask_or_end("getServerState", &[]).await?;
    Some(counts["data"]["matchmakingQueue"].as_u64().expect("the server state has a queue length"))
}
