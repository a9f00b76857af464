//! Reads the ratings of the players from every node.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use serde_json::Value;

use super::final_checks::{record_observation, response};
use crate::error::HarnessError;
use crate::record::{HistoryLine, ServerEvent};
use crate::workload::WorkloadContext;

/// Maximum number of players queried. A larger set is sampled evenly.
const PLAYERS_MAX: usize = 300;
const CONCURRENT_READS: usize = 12;

/// Reads the ratings and records them in the history.
pub(super) async fn read(context: &WorkloadContext, phase: &str) -> Result<(), HarnessError> {
    let lines = crate::record::read(context.history.dir())?;
    let matched_players = lines.into_iter().filter_map(|line| match line {
        HistoryLine::Received {
            player,
            event: ServerEvent::Matched { .. } | ServerEvent::Resumed { .. },
            ..
        } => Some(player),
        _ => None,
    });
    let matched_players: BTreeSet<String> = matched_players.collect();
    let step = matched_players.len().div_ceil(PLAYERS_MAX).max(1);
    let players: Vec<String> = matched_players.into_iter().step_by(step).collect();
    let nodes = context.cluster.all();
    let reads = players.iter().flat_map(|player| nodes.iter().map(move |node| (*node, player)));
    let requests = reads.map(|(node, player)| read_player(context, phase, node, player));
    futures::stream::iter(requests).buffer_unordered(CONCURRENT_READS).collect::<Vec<()>>().await;
    Ok(())
}

async fn read_player(context: &WorkloadContext, phase: &str, node: usize, player: &str) {
    let ratings = response(context, node, &format!("/api/v1/elo/player/{player}")).await;
    let ratings = ratings.map_or(Value::Null, |response| match response.status {
        200 => response.body["data"].clone(),
        status => Value::from(status),
    });
    record_observation(context, &format!("ratings {phase}"), node, player, &ratings.to_string());
}
