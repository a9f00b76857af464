//! Checks that players whose `joinMatchmaking` was acked either still have a ticket or are in a battle with their whole
//! team.
//!
//! On a busy host, a restarted cluster may lose its leader again, or mark a node dead and disconnect its sockets.
//! Unanswered requests and failed lookups are therefore retried, which is safe because no player queues again
//! meanwhile. All connections stay open until the end, because a disconnect suspends a ticket.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::teams::PETS;
use crate::harness::team::secret_name;
use crate::harness::{Client, ClientBuilder, DEADLINE, Server, TestPlayer};

/// How long to keep looking for a player who appears to be missing.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(60);

/// Result of looking up a player.
enum TicketLookup {
    Queued,
    Missing(String),
    /// It could not be determined whether the player had a ticket.
    Unknown,
}

/// Returns a description of each of the given players who is missing.
pub(super) async fn not_queued(nodes: &[Server], players: &[TestPlayer]) -> Vec<String> {
    let (mut missing, mut clients) = (Vec::new(), Vec::new());
    for (number, player) in players.iter().enumerate() {
        let node = &nodes[number % nodes.len()];
        if let TicketLookup::Missing(reason) = find(node, player, &mut clients).await {
            missing.push(format!("{} was queued: {reason}", player.id));
        }
    }
    missing
}

async fn find(node: &Server, player: &TestPlayer, clients: &mut Vec<Client>) -> TicketLookup {
    let started = Instant::now();
    loop {
        let builder = ClientBuilder::player(node, &player.id).session(&player.session);
        let found = match builder.try_open().await {
            Ok(client) => {
                let found = look_up(&client, player).await;
                clients.push(client);
                found
            }
            Err(reason) if reason == "PLAYER_NOT_FOUND" => return TicketLookup::Missing(reason),
            Err(_) => None,
        };
        match found {
            Some(TicketLookup::Missing(_)) if started.elapsed() < TIMEOUT => {}
            Some(found) => return found,
            None => assert!(started.elapsed() < DEADLINE, "no response about {}", player.id),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Looks up the player. Returns `None` if there is no usable response.
async fn look_up(client: &Client, player: &TestPlayer) -> Option<TicketLookup> {
    let state = client.request_or_close("getState", &[]).await?;
    match state["details"].as_str() {
        _ if has_whole_team(&state, player) => Some(TicketLookup::Queued),
        Some("BATTLE_NOT_FOUND") => cancel_ticket(client).await,
        Some(_) => None,
        None => Some(TicketLookup::Missing(state.to_string())),
    }
}

fn has_whole_team(state: &Value, player: &TestPlayer) -> bool {
    let state = state.to_string();
    (0..PETS).all(|slot| state.contains(&secret_name(slot, &player.id)))
}

/// Cancels the player's ticket. If there was one, the queue gets shorter.
async fn cancel_ticket(client: &Client) -> Option<TicketLookup> {
    let before = queue_length(client).await?;
    let cancelled = client.request_or_close("cancelMatchmaking", &[]).await;
    let is_done = |ack: &Value| ack["data"] == json!({"status": "CANCELED"});
    if !cancelled.as_ref().is_some_and(is_done) {
        return Some(TicketLookup::Unknown);
    }
    match queue_length(client).await {
        Some(after) if after < before => Some(TicketLookup::Queued),
        Some(_) => Some(TicketLookup::Missing("neither a battle nor a ticket".to_owned())),
        None => Some(TicketLookup::Unknown),
    }
}

async fn queue_length(client: &Client) -> Option<u64> {
    let counts = client.request_or_close("getServerState", &[]).await?;
    Some(counts["data"]["matchmakingQueue"].as_u64().expect("the server state has a queue length"))
}
