//! Renders a deferred report when it is first read, and stores the result for later readers.
//!
//! The reader gets the messages before they are committed, so a report can be read without a quorum.

use std::sync::Arc;

use serverv2_battle::engines::Engines;
use serverv2_machine::{Blob, MissingReason, Rendered, ReportId, ReportMessages, ReportsView};
use serverv2_raft::Cluster;
use tokio::sync::{Mutex, oneshot};

use super::rendering::{RenderError, ReplaySource, render};
use super::{ReportCounters, proposer};

/// Reads the messages of reports in the cluster's records.
pub(super) struct DeferredReports {
    cluster: Cluster,
    engines: Engines,
    counters: Arc<ReportCounters>,
    /// Held until a report is rendered and stored. Readers therefore use at most one core, and replay a battle once.
    turn: Arc<Mutex<()>>,
}

impl DeferredReports {
    pub(super) fn new(
        cluster: &Cluster,
        engines: &Engines,
        counters: &Arc<ReportCounters>,
    ) -> Self {
        let (cluster, engines, counters) = (cluster.clone(), engines.clone(), counters.clone());
        Self { cluster, engines, counters, turn: Arc::default() }
    }

    /// Returns a report's encoded messages, or else their status. A replay that has begun continues if this is dropped.
    pub(super) async fn messages(&self, id: ReportId) -> Result<Vec<u8>, ReportMessages> {
        let stored = self.stored(id);
        if stored != Err(ReportMessages::Deferred) {
            return stored;
        }
        let turn = self.turn.clone().lock_owned().await;
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            let deferred = view.deferred(id)?;
            let ((setup, inputs), room) = (view.pending_battle(&deferred)?, deferred.room);
            let rule_set = view.details(id).rule_set;
            Some((ReplaySource { room, setup: Arc::new(setup), rule_set, inputs }, deferred.digest))
        });
        let Some((battle, digest)) = found.value else { return self.stored(id) };
        let (cluster, engines, counters) =
            (self.cluster.clone(), self.engines.clone(), self.counters.clone());
        let (reader, result) = oneshot::channel();
        tokio::spawn(async move {
            let (room, pack) = (battle.room, battle.setup.pack.clone());
            let replay =
                tokio::task::spawn_blocking(move || render(&engines, &battle, digest, None));
            let Ok(rendered) = replay.await else { return };
            if matches!(rendered, Err(RenderError::NoProcess(_)))
                || rendered.is_err() && serverv2_battle::engines::lacks_engine(&pack)
            {
                // Another node, or a later attempt, can still render it.
                let _ = reader.send(Err(ReportMessages::Pending));
                return;
            }
            let rendered = rendered.map_err(|error| error.log(room));
            let _ = reader.send(rendered.clone().map_err(ReportMessages::Missing));
            let stored = match rendered {
                Ok(bytes) => Rendered::Messages(Blob(bytes.into())),
                Err(reason) => {
                    counters.missing(reason);
                    Rendered::Nothing(reason)
                }
            };
            // If this fails, the next reader replays the battle again.
            let _ = proposer::store(&cluster, room, stored).await;
            drop(turn);
        });
        result.await.unwrap_or(Err(ReportMessages::Missing(MissingReason::ReplayFailed)))
    }

    fn stored(&self, id: ReportId) -> Result<Vec<u8>, ReportMessages> {
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            view.messages(id)
                .ok_or_else(|| view.find(id).map_or(ReportMessages::None, |row| row.messages))
        });
        found.value
    }
}
