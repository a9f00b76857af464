//! Renders a deferred report when it is first read, and stores the result for later readers.
//!
//! The reader gets the messages before they are committed, so a report can be read without a quorum.

mod unstored;

use std::sync::Arc;
use std::time::Instant;

use serverv2_battle::engines::Engines;
use serverv2_machine::{
    Blob, Digest, MissingReason, Rendered, ReportId, ReportMessages, ReportsView,
};
use serverv2_raft::Cluster;
use tokio::sync::{Mutex, oneshot};
use tokio::task::spawn_blocking;

use self::unstored::{Outcome, Unstored};
use super::rendering::{RenderError, ReplaySource, render};
use super::{ReportCounters, proposer};

/// A replay that this node could not finish is not tried again for this multiple of the time that it took.
const PAUSE_FACTOR: u32 = 10;

/// Reads the messages of reports in the cluster's records.
pub(super) struct DeferredReports {
    cluster: Cluster,
    engines: Engines,
    counters: Arc<ReportCounters>,
    /// Held until a report is rendered and stored. Readers therefore use at most one core, and replay a battle once.
    turn: Arc<Mutex<Unstored>>,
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
        let mut turn = self.turn.clone().lock_owned().await;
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
            let (room, setup) = (battle.room, battle.setup.clone());
            let outcome = match turn.take(room, &setup, Instant::now()) {
                Some(outcome) => outcome,
                None => match spawn_blocking(move || replay(&engines, &battle, digest)).await {
                    Ok(outcome) => {
                        if let Outcome::Rendered(Err(reason)) = outcome {
                            counters.missing(reason);
                        }
                        outcome
                    }
                    Err(_) => return,
                },
            };
            let is_stored = match &outcome {
                Outcome::Postponed(_) => {
                    let _ = reader.send(Err(ReportMessages::Pending));
                    false
                }
                Outcome::Rendered(rendered) => {
                    let _ = reader.send(rendered.clone().map_err(ReportMessages::Missing));
                    let stored = match rendered {
                        Ok(bytes) => Rendered::Messages(Blob(bytes.clone().into())),
                        Err(reason) => Rendered::Nothing(*reason),
                    };
                    let _ = proposer::store(&cluster, room, stored).await;
                    cluster
                        .read(|_, records| ReportsView::new(records).deferred(id).is_none())
                        .value
                }
            };
            if !is_stored {
                turn.keep(room, setup, outcome);
            }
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

fn replay(engines: &Engines, battle: &ReplaySource, digest: Digest) -> Outcome {
    let began = Instant::now();
    let rendered = render(engines, battle, digest, None);
    if matches!(rendered, Err(RenderError::NoProcess(_)))
        || rendered.is_err() && serverv2_battle::engines::lacks_engine(&battle.setup.pack)
    {
        // Another node, or a later attempt, can still render it.
        return Outcome::Postponed(Instant::now() + began.elapsed() * PAUSE_FACTOR);
    }
    Outcome::Rendered(rendered.map_err(|error| error.log(battle.room)))
}
