//! Reads the server's reports of battles with scripted rules.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client::HttpRequest;
use crate::cluster::BACKEND_SECRET;
use crate::record::HistoryLine;
use crate::workload::{WorkloadContext, message_digest};

/// Reports per page. Kept small because some reports are large.
const PAGE_SIZE: usize = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the latest reports to be complete. Nodes write them when they are otherwise idle.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reads all reports from one node and records them in the history. No battle may be in progress.
pub(super) async fn read(context: &WorkloadContext) {
    let (started_at, mut page) = (Instant::now(), 0);
    loop {
        let path = format!("/api/v1/battles?limit={PAGE_SIZE}&offset={}", page * PAGE_SIZE);
        let request = HttpRequest::get(context.cluster.address(0), path).token(BACKEND_SECRET);
        let response = request.send(REQUEST_TIMEOUT).await;
        // The checks detect missing reports.
        let Ok(response) = response else { return };
        let reports = response.body["data"].as_array().map(Vec::as_slice).unwrap_or_default();
        let is_written = |report: &Value| report["metadata"]["battleMessages"] != "pending";
        if !reports.iter().all(is_written) && started_at.elapsed() < TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        reports.iter().for_each(|report| record_report(context, report));
        if response.body["has_more"] != true {
            return;
        }
        page += 1;
    }
}

fn record_report(context: &WorkloadContext, report: &Value) {
    let room = report["metadata"]["battleId"].as_str().unwrap_or_default().to_owned();
    let battle_messages = report["battle_messages"].as_array().into_iter().flatten();
    let kind = |message: &Value| message["type"].as_str().unwrap_or_default().to_owned();
    let messages =
        battle_messages.map(|message| (kind(message), message_digest(message))).collect();
    context.history.write(|t| HistoryLine::Report { t, room, messages });
}
