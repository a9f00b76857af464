//! Completes a restore (docs/backup.md): adopts the ratings, results and external ids that the database has learnt since
//! the backup, and then has the state machine tell the studio's backend.
//!
//! Every step is safe to repeat, so a node that is interrupted starts again from the first.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_machine::limits::RESTORED_MAX;
use serverv2_machine::{
    AdvanceRestore, CorrespondenceView, RatingsView, RestoreStage, RestoreStep, RoomId,
    linked_player,
};
use serverv2_raft::{Cluster, log_limited};
use tokio::time::sleep;
use tracing::info;

use super::postgres::PostgresReports;
use crate::accounts::StoreError;

/// Interval between attempts, and between checks whether a restore has become due with a higher feature level.
const INTERVAL: Duration = Duration::from_secs(1);

fn stage(cluster: &Cluster) -> Option<RestoreStage> {
    cluster.read(|machine, records| machine.restore_stage(records)).value
}

/// Waits until a restore has been reconciled, so that no battle is played twice, and does the rest in the background.
pub fn complete(
    cluster: Cluster,
    database: Option<Arc<PostgresReports>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while stage(&cluster) == Some(RestoreStage::Reconcile) {
            advance(&cluster, database.as_deref(), RestoreStage::Reconcile).await;
        }
        tokio::spawn(async move {
            loop {
                match stage(&cluster).filter(|_| cluster.status().is_leader) {
                    Some(stage) => advance(&cluster, database.as_deref(), stage).await,
                    None => sleep(INTERVAL).await,
                }
            }
        });
    })
}

async fn advance(cluster: &Cluster, database: Option<&PostgresReports>, stage: RestoreStage) {
    let result = match stage {
        RestoreStage::Reconcile => reconcile(cluster, database).await,
        RestoreStage::AnnounceTurns => propose(cluster, RestoreStep::AnnounceTurns).await,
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
        // First, so that the events about the results name the players by their external ids.
        let links = adopt_links(cluster, database).await?;
        let ratings = adopt_ratings(cluster, database).await?;
        let results = adopt_results(cluster, database).await?;
        info!(links, ratings, results, "adopted what the database has learnt since the backup");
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

async fn adopt_results(cluster: &Cluster, database: &PostgresReports) -> Result<usize, StoreError> {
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
