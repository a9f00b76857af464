//! Reads the result of every ended battle, as a backend does.

use std::time::Duration;

use serde_json::Value;

use super::final_checks::record_observation;
use crate::client::HttpRequest;
use crate::cluster::BACKEND_SECRET;
use crate::record::{HistoryLine, SeatResult};
use crate::workload::WorkloadContext;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads all results from one node and records them in the history.
pub(super) async fn read(context: &WorkloadContext) {
    let mut cursor = String::new();
    loop {
        let path = format!("/api/v1/backend/results?limit=200&after={cursor}");
        let request = HttpRequest::get(context.cluster.address(0), path).token(BACKEND_SECRET);
        let page = request.send(REQUEST_TIMEOUT).await.map(|it| it.body).unwrap_or_default();
        let Some(battles) = page["data"]["battles"].as_array() else {
            return record_observation(context, "results-unread", 0, "page", &page.to_string());
        };
        if battles.is_empty() {
            return;
        }
        battles.iter().for_each(|battle| record_result(context, battle));
        cursor = text(&page["data"]["next"]);
    }
}

fn record_result(context: &WorkloadContext, battle: &Value) {
    let (room, result) = (text(&battle["roomId"]), &battle["result"]);
    let seat_result = |(index, seat): (usize, &Value)| {
        // A battle of two has no places if the winner says it all.
        let implied = if result["winner"]["id"] == seat["playerId"] { 1 } else { 2 };
        let place = result["places"][index]["place"].as_u64().unwrap_or(implied);
        SeatResult { player: text(&seat["playerId"]), status: text(&seat["status"]), place }
    };
    let seats = result["seats"].as_array().into_iter().flatten().enumerate();
    let (seats, is_aborted) = (seats.map(seat_result).collect(), result["isAborted"] == true);
    context.history.write(|t| HistoryLine::Result { t, room, is_aborted, seats });
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
