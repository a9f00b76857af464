//! Inserts a report's row into the database as soon as its battle starts (docs/protocol §6.1).
//!
//! Rows are inserted one at a time, without retries. The battle does not wait, and a missing row is inserted when it
//! ends.

use std::sync::Arc;

use serverv2_machine::{ReportId, ReportsView, RoomId};
use serverv2_raft::Cluster;
use tokio::sync::mpsc::{Sender, channel};
use tracing::debug;

use super::postgres::PostgresReports;

/// Maximum number of queued rows. Further rows are inserted only when their battle ends.
const QUEUE_MAX: usize = 1_024;

/// Starts the task, which exits when all senders have been dropped.
pub(super) fn start(cluster: &Cluster, database: Arc<PostgresReports>) -> Sender<RoomId> {
    let cluster = cluster.clone();
    let (sender, mut rooms) = channel(QUEUE_MAX);
    tokio::spawn(async move {
        while let Some(room) = rooms.recv().await {
            let row =
                cluster.read(|_, records| ReportsView::new(records).find(ReportId::for_room(room)));
            let Some(row) = row.value else { continue };
            if let Err(error) = database.open(&row).await {
                debug!(room.id = %room, %error, "failed to insert a report's row; it will be inserted when the battle ends");
            }
        }
    });
    sender
}
