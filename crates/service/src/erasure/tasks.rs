//! Background tasks: the leader finishes erasures, and every node scrubs its own files afterwards.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_machine::{
    ErasedId, ErasureStep, ErasuresView, MentionKind, PendingErasure, PlayerId,
};
use serverv2_raft::{log_limited, next_poll};
use tokio::time::{Instant, sleep};

use super::files::{check_free_space, remove_from_local_files};
use super::list;
use super::{ErasePlayerError, check_database, delete, has_unwritten_report, propose};
use crate::Service;

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Delay after a failure. For scrubbing, which is expensive, it doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);
/// Time for which the leader leaves an erasure to the node that began it, in milliseconds of log time.
const TAKEOVER_DELAY_MS: u64 = 5_000;
/// Number of erasures that the leader advances together.
const BATCH_SIZE: usize = 256;

/// What the tasks need from the node around them.
pub trait LocalNode: Send + Sync {
    /// Returns the node's use cases.
    fn service(&self) -> &Service;
    /// Returns whether the node is shutting down.
    fn is_draining(&self) -> bool;
    /// Removes erased players from the node's own history. `is_scrub` also rewrites its files.
    fn forget_erased(&self, is_scrub: bool) -> BoxFuture<'_, Result<(), String>>;
}

/// Applies the erasures that are newer than a restored state, and starts the tasks. They end when the node starts to
/// drain.
pub async fn start(node: Arc<dyn LocalNode>, was_restored: bool) {
    let service = node.service();
    // The node must not serve clients until this has succeeded.
    while let Err(error) = Box::pin(list::apply_restored(service)).await {
        log_unfinished(&error);
        sleep(RETRY_DELAY).await;
    }
    while was_restored && let Err(error) = Box::pin(list::apply_tombstones(service)).await {
        log_unfinished(&error.to_string());
        sleep(RETRY_DELAY).await;
    }
    tokio::spawn(finish_erasures(Arc::downgrade(&node)));
    tokio::spawn(watch_local_files(Arc::downgrade(&node)));
    tokio::spawn(scrub_when_due(Arc::downgrade(&node)));
}

/// Waits, and returns the node unless it is stopping.
async fn sleep_unless_stopping(
    delay: Duration,
    node: &Weak<dyn LocalNode>,
) -> Option<Arc<dyn LocalNode>> {
    let timer = if delay == CHECK_INTERVAL { next_poll(delay) } else { sleep(delay) };
    timer.await;
    node.upgrade().filter(|node| !node.is_draining())
}

fn log_unfinished(error: &str) {
    log_limited!(warn, error; %error, "an erasure is not finished yet; retrying");
}

fn log_unscrubbed(error: &str) {
    log_limited!(warn, error; %error, "failed to remove erased data from this node's files; retrying");
}

/// Advances the unfinished erasures while this node is the leader.
async fn finish_erasures(node: Weak<dyn LocalNode>) {
    let (mut delay, mut cursor, mut tombstones_applied) = (CHECK_INTERVAL, None::<PlayerId>, false);
    while let Some(node) = sleep_unless_stopping(delay, &node).await {
        let service = node.service();
        delay = CHECK_INTERVAL;
        if !service.cluster.status().is_leader {
            continue;
        }
        let batch = service
            .cluster
            .read(|_, records| ErasuresView::new(records).pending(cursor, BATCH_SIZE))
            .value;
        // Wrap around after the last one, so that erasures that are stuck do not block the others.
        cursor = batch.last().filter(|_| batch.len() == BATCH_SIZE).map(|(player, _)| *player);
        let mut result = Box::pin(advance(service, &batch)).await;
        if !tombstones_applied && check_database(service).is_ok() {
            let applied = Box::pin(list::apply_tombstones(service)).await;
            tombstones_applied = applied.is_ok();
            result = result.and(applied);
        }
        if let Err(error) = result {
            log_unfinished(&error.to_string());
            delay = RETRY_DELAY;
        }
    }
}

/// Takes the next step of each erasure. Returns the first error.
async fn advance(
    service: &Service,
    batch: &[(PlayerId, PendingErasure)],
) -> Result<(), ErasePlayerError> {
    let now = service.cluster.log_time();
    let (mut result, mut due, mut has_old_battles) = (Ok(()), Vec::new(), false);
    for (player, pending) in batch {
        check_database(service)?;
        if pending.deleted.is_none() && now.ms_since(pending.since) >= TAKEOVER_DELAY_MS {
            let deleted = delete(service, *player, Duration::ZERO).await.map(drop);
            result = result.and(deleted);
        } else if pending.can_finish(now) && !has_unwritten_report(service, *player) {
            due.push(*player);
            has_old_battles |= pending.has_old_battles;
        }
    }
    if due.is_empty() {
        return result;
    }
    let wanted: Arc<BTreeSet<_>> = Arc::new(due.iter().copied().map(ErasedId::from).collect());
    let mut mentions = list::scan(service, MentionKind::Block, Arc::clone(&wanted)).await?;
    // Again the outbox, for an event that an operator has resent meanwhile.
    for kind in [MentionKind::Webhook, MentionKind::FailedWebhook, MentionKind::Webhook] {
        mentions.extend(list::scan(service, kind, Arc::clone(&wanted)).await?);
    }
    let has_large =
        service.cluster.read(|_, it| ErasuresView::new(it).has_large_rated_battles()).value;
    if has_old_battles || has_large {
        mentions.extend(list::scan(service, MentionKind::RatedBattle, wanted).await?);
    }
    for player in due {
        let own = mentions.iter().filter(|(named, _)| *named == player);
        let keys: Vec<_> = own.map(|(_, key)| key.clone()).collect();
        let finished = finish(service, player, &keys).await;
        result = result.and(finished);
    }
    result
}

/// Finishes an erasure. `keys` are those of the other players' records that name the player.
async fn finish(
    service: &Service,
    player: PlayerId,
    keys: &[Vec<u8>],
) -> Result<(), ErasePlayerError> {
    list::remove_mentions(service, player, keys).await?;
    // A transaction that was running during the first deletion did not see the tombstone.
    service.accounts.erase(player).await?;
    propose(service, ErasureStep::Finish(player)).await
}

/// Cleans the failed battles and the history whenever an erasure begins or finishes, because that is cheap.
async fn watch_local_files(node: Weak<dyn LocalNode>) {
    let (mut delay, mut checked) = (CHECK_INTERVAL, (0, 0));
    while let Some(node) = sleep_unless_stopping(delay, &node).await {
        let service = node.service();
        delay = CHECK_INTERVAL;
        let current = service.cluster.read(|_, records| {
            let view = ErasuresView::new(records);
            (view.count(), view.scrub_requested())
        });
        if current.value != checked {
            match remove_from_local_files(&*node, false).await {
                Ok(()) => checked = current.value,
                Err(error) => {
                    log_unscrubbed(&error);
                    delay = RETRY_DELAY;
                }
            }
        }
    }
}

/// Scrubs after each erasure, but at most once per `ERASURE_SCRUB_INTERVAL` unless an operator asks for it.
async fn scrub_when_due(node: Weak<dyn LocalNode>) {
    let (mut delay, mut last_start) = (CHECK_INTERVAL, None::<Instant>);
    while let Some(node) = sleep_unless_stopping(delay, &node).await {
        let service = node.service();
        let me = service.cluster.node();
        let requests = service.cluster.read(|_, records| {
            let view = ErasuresView::new(records);
            (view.scrubbed(me), view.scrub_requested(), view.scrub_urgent())
        });
        let (done, requested, urgent) = requests.value;
        let interval = service.settings.erasure_scrub_interval;
        let is_allowed = urgent > done || last_start.is_none_or(|at| at.elapsed() >= interval);
        if requested <= done || !is_allowed {
            delay = CHECK_INTERVAL;
            continue;
        }
        let started = Instant::now();
        match scrub(&*node, requested).await {
            Ok(()) => {
                let ms = started.elapsed().as_millis();
                tracing::info!(ms, "removed erased data from this node's files");
                (delay, last_start) = (CHECK_INTERVAL, Some(started));
            }
            Err(error) => {
                log_unscrubbed(&error);
                delay = (delay * 2).clamp(RETRY_DELAY, RETRY_DELAY_MAX);
            }
        }
    }
}

async fn scrub(node: &dyn LocalNode, request: u64) -> Result<(), String> {
    let service = node.service();
    check_free_space(&service.settings.data_dir)?;
    service.cluster.scrub().await.map_err(|error| error.to_string())?;
    remove_from_local_files(node, true).await?;
    propose(service, ErasureStep::Scrubbed(request)).await.map_err(|error| error.to_string())
}
