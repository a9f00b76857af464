//! The queue as an operator sees it: who waits, how long, and why. A player's client is told the same
//! (`rest/matchmaking.rs`).

use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_machine::{PlayerId, SessionKey, WallTime};

use super::players::account;
use super::{ROWS_MAX, Refusal};
use crate::rest::{self, App, Explained, Moment, Waiting};

/// The oldest tickets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Queue {
    /// Of how many.
    pub total: usize,
    pub tickets: Vec<Ticket>,
}

/// A place in the queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ticket {
    pub player_id: String,
    pub player_name: String,
    pub(crate) session_id: String,
    /// In whose line it stands; none below behaviour level 5.
    pub rule_set_id: Option<String>,
    /// The player's rating there.
    pub(crate) rating: Option<u32>,
    /// Which holds the player's connection.
    pub node: Option<u64>,
    pub waited_ms: u64,
    /// `waiting` or `suspended`.
    pub(crate) state: String,
    /// Why there is no match yet: a part of a sentence.
    pub why: String,
}

/// Reads the queue, the oldest ticket first.
pub(super) async fn look(app: &App) -> Queue {
    let (total, oldest) = app
        .cluster
        .read(|machine, _| {
            let oldest = machine.queue().take(ROWS_MAX).map(|ticket| ticket.session.clone());
            (machine.counts().tickets, oldest.collect::<Vec<_>>())
        })
        .value;
    // Each by itself: to find out why may take a while, and no entry is applied meanwhile.
    let mut rows: Vec<_> = oldest.iter().filter_map(|session| row(app, session)).collect();
    let players: Vec<PlayerId> = rows.iter().map(|(player, _)| *player).collect();
    let names = app.records.names(players).await.unwrap_or_default();
    for (player, ticket) in &mut rows {
        ticket.player_name = names.get(player).map(|name| name.to_string()).unwrap_or_default();
    }
    Queue { total, tickets: rows.into_iter().map(|(_, ticket)| ticket).collect() }
}

/// `None`: it was paired meanwhile.
fn row(app: &App, session: &SessionKey) -> Option<(PlayerId, Ticket)> {
    let (now, wall) = (Moment::now(&app.cluster), WallTime(random::wall_ms()));
    let read = app.cluster.read(|machine, records| {
        let ticket = machine.ticket(session)?;
        let Waiting { session_id, rule_set_id, rating, why, .. } =
            Waiting::of(machine, records, &ticket, now);
        let state = if ticket.suspended { "suspended" } else { "waiting" };
        let row = Ticket {
            player_id: session.player.to_string(),
            player_name: String::new(),
            session_id,
            rule_set_id,
            rating,
            node: machine.session(session).map(|held| held.node.0),
            waited_ms: wall.0.saturating_sub(ticket.wall.0),
            state: state.to_owned(),
            why,
        };
        Some((session.player, row))
    });
    read.value
}

/// Explains why a player has no opponent yet.
pub(super) async fn explain(app: &App, named: &str) -> Result<Explained, Refusal> {
    let player = account(app, named).await?;
    Ok(rest::explained(app, &player))
}
