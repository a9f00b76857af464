//! Reads the ratings of the players from every node.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use serde_json::Value;

use super::finale::{answer, found};
use crate::broken::Broken;
use crate::record::{Heard, Line};
use crate::workload::World;

/// Maximum number of players queried. A larger set is sampled evenly.
const PLAYERS_MAX: usize = 300;
const ASKED_AT_ONCE: usize = 12;

/// Reads the ratings and records them in the history.
pub(super) async fn read(world: &World, phase: &str) -> Result<(), Broken> {
    let lines = crate::record::read(world.history.folder())?;
    let fought = lines.into_iter().filter_map(|line| match line {
        Line::Heard { player, heard: Heard::Matched { .. } | Heard::Resumed { .. }, .. } => {
            Some(player)
        }
        _ => None,
    });
    let fought: BTreeSet<String> = fought.collect();
    let step = fought.len().div_ceil(PLAYERS_MAX).max(1);
    let players: Vec<String> = fought.into_iter().step_by(step).collect();
    let nodes = world.cluster.all();
    let questions = players.iter().flat_map(|player| nodes.iter().map(move |node| (*node, player)));
    let asking = questions.map(|(node, player)| ask(world, phase, node, player));
    futures::stream::iter(asking).buffer_unordered(ASKED_AT_ONCE).collect::<Vec<()>>().await;
    Ok(())
}

async fn ask(world: &World, phase: &str, node: usize, player: &str) {
    let told = answer(world, node, &format!("/api/v1/elo/player/{player}")).await;
    let told = told.map_or(Value::Null, |answer| match answer.status {
        200 => answer.body["data"].clone(),
        status => Value::from(status),
    });
    found(world, &format!("ratings {phase}"), node, player, &told.to_string());
}
