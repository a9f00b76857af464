//! Reads the server's reports of battles with scripted rules.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client::Http;
use crate::record::Line;
use crate::workload::{World, story};

/// Reports per page. Kept small because some reports are large.
const PAGE: usize = 5;
const ANSWER_PATIENCE: Duration = Duration::from_secs(5);
/// Timeout for the latest reports to be complete. Nodes write them when they are otherwise idle.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Reads all reports from one node and records them in the history. No battle may be in progress.
pub(super) async fn read(world: &World) {
    let (began, mut page) = (Instant::now(), 0);
    loop {
        let path = format!("/api/v1/battles?limit={PAGE}&offset={}", page * PAGE);
        let answer = Http::get(world.cluster.address(0), path).send(ANSWER_PATIENCE).await;
        // The checks detect missing reports.
        let Ok(answer) = answer else { return };
        let reports = answer.body["data"].as_array().map(Vec::as_slice).unwrap_or_default();
        let is_written = |report: &Value| report["metadata"]["battleMessages"] != "pending";
        if !reports.iter().all(is_written) && began.elapsed() < PATIENCE {
            tokio::time::sleep(LOOK_AGAIN).await;
            continue;
        }
        reports.iter().for_each(|report| write_down(world, report));
        if answer.body["has_more"] != true {
            return;
        }
        page += 1;
    }
}

fn write_down(world: &World, report: &Value) {
    let room = report["metadata"]["battleId"].as_str().unwrap_or_default().to_owned();
    let told = report["battle_messages"].as_array().into_iter().flatten();
    let kind = |message: &Value| message["type"].as_str().unwrap_or_default().to_owned();
    let messages = told.map(|message| (kind(message), story(message))).collect();
    world.history.write(|t| Line::Report { t, room, messages });
}
