//! Background tasks: the leader finishes erasures, and every node scrubs its own files afterwards.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_gateway::health::ReadinessState;
use serverv2_machine::{
    ErasedId, ErasureStep, ErasuresView, MentionKind, PendingErasure, PlayerId,
};
use serverv2_raft::{log_limited, next_poll};
use tokio::time::{Instant, sleep};

use super::files::{check_free_space, remove_from_local_files};
use super::list;
use super::{ErasePlayerError, check_database, delete, has_unwritten_report, propose};
use crate::rest::App;

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Delay after a failure. For scrubbing, which is expensive, it doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);
/// Time for which the leader leaves an erasure to the node that began it, in milliseconds of log time.
const TAKEOVER_DELAY_MS: u64 = 5_000;
/// Number of erasures that the leader advances together.
const BATCH_SIZE: usize = 256;

/// Applies the erasures that are newer than a restored state, and starts the tasks. They end when the node starts to
/// drain.
pub(crate) async fn start(app: &Arc<App>, was_restored: bool) {
    // The node must not serve clients until this has succeeded.
    while let Err(error) = Box::pin(list::apply_restored(app)).await {
        log_unfinished(&error);
        sleep(RETRY_DELAY).await;
    }
    while was_restored && let Err(error) = Box::pin(list::apply_tombstones(app)).await {
        log_unfinished(&error.to_string());
        sleep(RETRY_DELAY).await;
    }
    tokio::spawn(finish_erasures(Arc::downgrade(app)));
    tokio::spawn(watch_local_files(Arc::downgrade(app)));
    tokio::spawn(scrub_when_due(Arc::downgrade(app)));
}

/// Waits, and returns the node unless it is stopping.
async fn sleep_unless_stopping(delay: Duration, app: &Weak<App>) -> Option<Arc<App>> {
    let timer = if delay == CHECK_INTERVAL { next_poll(delay) } else { sleep(delay) };
    timer.await;
    app.upgrade().filter(|app| app.readiness.now().0 != ReadinessState::Draining)
}

fn log_unfinished(error: &str) {
    log_limited!(warn, error; %error, "an erasure is not finished yet; retrying");
}

fn log_unscrubbed(error: &str) {
    log_limited!(warn, error; %error, "failed to remove erased data from this node's files; retrying");
}

/// Advances the unfinished erasures while this node is the leader.
async fn finish_erasures(node: Weak<App>) {
    let (mut delay, mut cursor, mut tombstones_applied) = (CHECK_INTERVAL, None::<PlayerId>, false);
    while let Some(app) = sleep_unless_stopping(delay, &node).await {
        delay = CHECK_INTERVAL;
        if !app.cluster.status().is_leader {
            continue;
        }
        let batch = app
            .cluster
            .read(|_, records| ErasuresView::new(records).pending(cursor, BATCH_SIZE))
            .value;
        // Wrap around after the last one, so that erasures that are stuck do not block the others.
        cursor = batch.last().filter(|_| batch.len() == BATCH_SIZE).map(|(player, _)| *player);
        let mut result = Box::pin(advance(&app, &batch)).await;
        if !tombstones_applied && check_database(&app).is_ok() {
            let applied = Box::pin(list::apply_tombstones(&app)).await;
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
async fn advance(app: &App, batch: &[(PlayerId, PendingErasure)]) -> Result<(), ErasePlayerError> {
    let now = app.cluster.log_time();
    let (mut result, mut due, mut has_old_battles) = (Ok(()), Vec::new(), false);
    for (player, pending) in batch {
        check_database(app)?;
        if pending.deleted.is_none() && now.ms_since(pending.since) >= TAKEOVER_DELAY_MS {
            let deleted = delete(app, *player, Duration::ZERO).await.map(drop);
            result = result.and(deleted);
        } else if pending.can_finish(now) && !has_unwritten_report(app, *player) {
            due.push(*player);
            has_old_battles |= pending.has_old_battles;
        }
    }
    if due.is_empty() {
        return result;
    }
    let wanted: Arc<BTreeSet<_>> = Arc::new(due.iter().copied().map(ErasedId::from).collect());
    let mut mentions = list::scan(app, MentionKind::Block, Arc::clone(&wanted)).await?;
    // Again the outbox, for an event that an operator has resent meanwhile.
    for kind in [MentionKind::Webhook, MentionKind::FailedWebhook, MentionKind::Webhook] {
        mentions.extend(list::scan(app, kind, Arc::clone(&wanted)).await?);
    }
    let has_large = app.cluster.read(|_, it| ErasuresView::new(it).has_large_rated_battles()).value;
    if has_old_battles || has_large {
        mentions.extend(list::scan(app, MentionKind::RatedBattle, wanted).await?);
    }
    for player in due {
        let own = mentions.iter().filter(|(named, _)| *named == player);
        let keys: Vec<_> = own.map(|(_, key)| key.clone()).collect();
        let finished = finish(app, player, &keys).await;
        result = result.and(finished);
    }
    result
}

/// Finishes an erasure. `keys` are those of the other players' records that name the player.
async fn finish(app: &App, player: PlayerId, keys: &[Vec<u8>]) -> Result<(), ErasePlayerError> {
    list::remove_mentions(app, player, keys).await?;
    // A transaction that was running during the first deletion did not see the tombstone.
    app.accounts.erase(player).await?;
    propose(app, ErasureStep::Finish(player)).await
}

/// Cleans the failed battles and the history whenever an erasure begins or finishes, because that is cheap.
async fn watch_local_files(node: Weak<App>) {
    let (mut delay, mut checked) = (CHECK_INTERVAL, (0, 0));
    while let Some(app) = sleep_unless_stopping(delay, &node).await {
        delay = CHECK_INTERVAL;
        let current = app.cluster.read(|_, records| {
            let view = ErasuresView::new(records);
            (view.count(), view.scrub_requested())
        });
        if current.value != checked {
            match remove_from_local_files(&app, false).await {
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
async fn scrub_when_due(node: Weak<App>) {
    let (mut delay, mut last_start) = (CHECK_INTERVAL, None::<Instant>);
    while let Some(app) = sleep_unless_stopping(delay, &node).await {
        let me = app.cluster.node();
        let requests = app.cluster.read(|_, records| {
            let view = ErasuresView::new(records);
            (view.scrubbed(me), view.scrub_requested(), view.scrub_urgent())
        });
        let (done, requested, urgent) = requests.value;
        let interval = app.settings.erasure_scrub_interval;
        let is_allowed = urgent > done || last_start.is_none_or(|at| at.elapsed() >= interval);
        if requested <= done || !is_allowed {
            delay = CHECK_INTERVAL;
            continue;
        }
        let started = Instant::now();
        match scrub(&app, requested).await {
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

async fn scrub(app: &App, request: u64) -> Result<(), String> {
    check_free_space(&app.settings.data_dir)?;
    app.cluster.scrub().await.map_err(|error| error.to_string())?;
    remove_from_local_files(app, true).await?;
    propose(app, ErasureStep::Scrubbed(request)).await.map_err(|error| error.to_string())
}
