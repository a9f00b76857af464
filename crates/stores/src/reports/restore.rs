//! Completes a restore, a recovery or a new cluster's takeover of a database: begins the epoch, adopts what the database has
//! learnt in earlier ones, and then has the state machine tell the studio's backend.
//!
//! Every step is safe to repeat, so a node that is interrupted starts again from the first.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_base::system::random::wall_ms;
use serverv2_machine::limits::{ADOPTED_MAX, RESTORED_MAX};
use serverv2_machine::{
    AdoptArchived, AdvanceRestore, BeginEpoch, Command, CorrespondenceView, Epoch, RaiseLevel,
    RatingsView, ReportId, RestoreStage, RestoreStep, ResultsView, RoomId, WallTime, linked_player,
};
use serverv2_raft::{Cluster, log_limited};
use tokio::time::sleep;
use tracing::info;

use super::postgres::PostgresReports;
use crate::accounts::StoreError;

/// Interval between attempts, and between checks whether a step has become due.
const INTERVAL: Duration = Duration::from_secs(1);

/// Results are compared from this long before the last one that the cluster has stored, because clocks differ.
const OVERLAP_MS: u64 = 3_600_000;

/// What has to be done next.
#[derive(Clone, Copy)]
enum Stage {
    Begin(BeginEpoch),
    Restore(RestoreStage),
}

fn stage(cluster: &Cluster) -> Option<Stage> {
    let id = cluster.id().unwrap_or_default().to_be_bytes();
    let stage =
        cluster.read(|machine, records| match Epoch::load(records).is_none_or(|it| it.id != id) {
            true => Some(Stage::Begin(BeginEpoch::new(id, machine.level()))),
            false => machine.restore_stage(records).map(Stage::Restore),
        });
    stage.value
}

/// Returns whether the cluster has all that the database has.
pub(super) fn is_reconciled(cluster: &Cluster) -> bool {
    matches!(stage(cluster), None | Some(Stage::Restore(RestoreStage::AnnounceTurns)))
}

/// Stops all clocks of a restored node, or one whose cluster has no epoch yet, until [`complete`] returns. Nobody can play
/// while it waits for the database, or for the raise of the feature level.
pub fn pause_clocks(cluster: &Cluster) {
    cluster.pause_log_time(!is_reconciled(cluster));
}

/// Waits until a restore has been reconciled, so that no battle is played twice, and does the rest in the background.
/// Returns whether there was one.
pub fn complete(
    cluster: Cluster,
    database: Option<Arc<PostgresReports>>,
) -> BoxFuture<'static, bool> {
    Box::pin(async move {
        let mut was_restored = false;
        while let Some(stage) = stage(&cluster).filter(|_| !is_reconciled(&cluster)) {
            was_restored |= matches!(stage, Stage::Restore(_));
            advance(&cluster, database.as_deref(), stage).await;
        }
        cluster.pause_log_time(database.as_ref().is_some_and(|it| it.takeover().awaits_use()));
        if let Some(database) = database.clone() {
            tokio::spawn(resume_clocks_on_use(cluster.clone(), Arc::clone(&database)));
            tokio::spawn(database.run_archive());
        }
        tokio::spawn(async move {
            loop {
                match stage(&cluster).filter(|_| cluster.status().is_leader) {
                    Some(stage) => advance(&cluster, database.as_deref(), stage).await,
                    None => sleep(INTERVAL).await,
                }
            }
        });
        was_restored
    })
}

/// A copy to which no player comes would otherwise end the live cluster's battles, and tell the backend so.
async fn resume_clocks_on_use(cluster: Cluster, database: Arc<PostgresReports>) {
    while database.takeover().awaits_use() {
        sleep(INTERVAL / 10).await;
    }
    cluster.pause_log_time(false);
}

async fn advance(cluster: &Cluster, database: Option<&PostgresReports>, stage: Stage) {
    let result = match stage {
        Stage::Begin(begin) => cluster.propose(begin, None).await.map(drop).map_err(Into::into),
        Stage::Restore(RestoreStage::Reconcile) => reconcile(cluster, database).await,
        Stage::Restore(RestoreStage::AnnounceTurns) => {
            propose(cluster, RestoreStep::AnnounceTurns).await
        }
    };
    if let Err(error) = result {
        log_limited!(warn, error; %error, "cannot complete the restore yet; will retry");
        sleep(INTERVAL).await;
    }
}

async fn propose(cluster: &Cluster, step: RestoreStep) -> Result<(), StoreError> {
    cluster.propose(AdvanceRestore { step }, None).await?;
    Ok(())
}

/// Proposes items in batches, and returns their number.
async fn propose_all<T: Clone>(
    cluster: &Cluster,
    items: Vec<T>,
    step: fn(Vec<T>) -> RestoreStep,
) -> Result<usize, StoreError> {
    for batch in items.chunks(RESTORED_MAX) {
        propose(cluster, step(batch.to_vec())).await?;
    }
    Ok(items.len())
}

async fn reconcile(
    cluster: &Cluster,
    database: Option<&PostgresReports>,
) -> Result<(), StoreError> {
    if let Some(database) = database {
        if !database.is_read_only() {
            database.check_epoch().await?;
            // The database then has the latest change of each protection, from whichever epoch.
            database.archive_protections().await?;
        }
        // First, so that the events about the results name the players by their external ids.
        let links = adopt_links(cluster, database).await?;
        let mut results = adopt_results(cluster, database).await?;
        let ratings = adopt_ratings(cluster, database).await?;
        results += adopt_reported(cluster, database).await?;
        // Last, because a ban forfeits the battles that are still running.
        let protections = adopt_protections(cluster, database).await?;
        info!(
            links,
            ratings, results, protections, "adopted what the database has learnt since the backup"
        );
    }
    propose(cluster, RestoreStep::Reconciled).await
}

async fn adopt_links(cluster: &Cluster, database: &PostgresReports) -> Result<usize, StoreError> {
    let (mut after, mut count) = (Arc::from(""), 0);
    loop {
        let mut page = database.links_after(&after).await?;
        let Some(last) = page.last() else { return Ok(count) };
        after = Arc::clone(&last.external_id);
        cluster
            .read(|_, records| page.retain(|it| linked_player(records, &it.external_id).is_none()));
        count += propose_all(cluster, page, RestoreStep::Links).await?;
    }
}

async fn adopt_ratings(cluster: &Cluster, database: &PostgresReports) -> Result<usize, StoreError> {
    let (mut after, mut count) = (Default::default(), 0);
    loop {
        let (mut page, Some(last)) = database.ratings_after(&after).await? else {
            return Ok(count);
        };
        after = last;
        // A rating that the cluster lacks is imported when its player next queues, which is too late for a running battle.
        cluster.read(|machine, records| {
            page.retain(|(player, rule_set, stored)| {
                let own = RatingsView::new(records).rating(*player, rule_set);
                own.map_or_else(
                    || machine.seated_account(records, *player).is_some(),
                    |own| stored.continues(&own),
                )
            });
        });
        count += propose_all(cluster, page, RestoreStep::Ratings).await?;
    }
}

/// The database may have items from a higher feature level than the backup's.
async fn adopt_archived(cluster: &Cluster, adopt: AdoptArchived) -> Result<(), StoreError> {
    let level = Command::from(adopt.clone()).since_level();
    if cluster.read(|machine, _| machine.level() < level).value {
        cluster.propose(RaiseLevel { level }, None).await?;
        info!(level, "raised the feature level to that of the database");
    }
    cluster.propose(adopt, None).await?;
    Ok(())
}

async fn adopt_results(cluster: &Cluster, database: &PostgresReports) -> Result<usize, StoreError> {
    let last_stored = cluster.read(|_, records| {
        let view = ResultsView::new(records);
        view.at(view.first_unstored().checked_sub(1)?)
    });
    let from = last_stored.value.map_or(0, |it| it.ended.0.saturating_sub(OVERLAP_MS));
    let (mut after, mut count) = ((WallTime(from), String::new()), 0);
    loop {
        let mut page = database.results_after(&after).await?;
        let Some(last) = page.last() else { return Ok(count) };
        after = (last.ended, ReportId::for_room(last.room).to_string());
        cluster.read(|_, records| {
            let view = ResultsView::new(records);
            page.retain(|it| !view.get(it.room).is_some_and(|own| own.is_same_end(it)));
        });
        for batch in page.chunks(ADOPTED_MAX) {
            let adopt = AdoptArchived { results: batch.to_vec(), protections: Vec::new() };
            adopt_archived(cluster, adopt).await?;
        }
        count += page.len();
    }
}

async fn adopt_protections(
    cluster: &Cluster,
    database: &PostgresReports,
) -> Result<usize, StoreError> {
    let (mut after, mut count) = (String::new(), 0);
    loop {
        let mut page = database.protections_after(&after).await?;
        let Some(last) = page.last() else { return Ok(count) };
        after = last.subject();
        let now = WallTime(wall_ms());
        cluster
            .read(|machine, records| page.retain(|it| !machine.has_protection(records, it, now)));
        for batch in page.chunks(ADOPTED_MAX) {
            let adopt = AdoptArchived { results: Vec::new(), protections: batch.to_vec() };
            adopt_archived(cluster, adopt).await?;
        }
        count += page.len();
    }
}

/// Ends the running battles of which the database has only a report.
async fn adopt_reported(
    cluster: &Cluster,
    database: &PostgresReports,
) -> Result<usize, StoreError> {
    let live = cluster.read(|machine, _| {
        let live =
            machine.rooms().filter(|it| it.is_live() && !it.setup.clocks.is_correspondence());
        live.map(|room| room.id).collect::<Vec<_>>()
    });
    let (mut after, mut count) = (None::<RoomId>, 0);
    for rooms in live.value.chunks(RESTORED_MAX) {
        count +=
            propose_all(cluster, database.results_of(rooms).await?, RestoreStep::Results).await?;
    }
    loop {
        let page = cluster.read(|_, records| {
            let rows = CorrespondenceView::new(records).after(after).take(RESTORED_MAX);
            rows.map(|(room, battle)| (room, battle.end.is_none())).collect::<Vec<_>>()
        });
        let Some((last, _)) = page.value.last() else { return Ok(count) };
        after = Some(*last);
        let running: Vec<_> = page.value.iter().filter(|it| it.1).map(|it| it.0).collect();
        count += propose_all(cluster, database.results_of(&running).await?, RestoreStep::Results)
            .await?;
    }
}
