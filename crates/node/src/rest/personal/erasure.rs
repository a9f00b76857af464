//! Erases players. `docs/design/erasure.md` describes the steps.
//!
//! The node that receives a request begins the erasure and deletes the player's own data. The leader does the rest, and
//! takes over if that node was interrupted (`erasure/tasks.rs`).

mod files;
pub(crate) mod list;
pub(crate) mod tasks;

use std::time::Duration;

use serverv2_machine::{AdvanceErasure, ErasePlayer, ErasureStep, PlayerId, ReportsView};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;
use serverv2_stores::reports::Listing;
use tokio::time::{Instant, sleep};

use super::App;

/// Timeout for the player's last battle to end and its report to be written.
const BATTLE_END_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Error returned when a player was not fully erased.
#[derive(Debug, thiserror::Error)]
pub enum ErasePlayerError {
    /// The player's last battle or its report did not finish in time.
    #[error("the player's last battle has not ended yet: try again shortly")]
    BattleRunning,
    /// The cluster or the database did not respond, or rejected the request.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Like `Store`, but after the erasure had begun.
    #[error(
        "the erasure has begun, but {0}. The player is locked out, and the erasure finishes by itself: check with \
         `serverv2 erasure status`"
    )]
    Unfinished(StoreError),
}

impl From<ProposeError> for ErasePlayerError {
    fn from(error: ProposeError) -> Self {
        Self::Store(error.into())
    }
}

/// Erases a player and returns the number of their battles.
pub(super) async fn erase(app: &App, player: PlayerId) -> Result<u64, ErasePlayerError> {
    propose(app, ErasureStep::Begin(player)).await?;
    // Count first, because the leader may take over some of the work.
    let mut stored = 0;
    if check_database(app).is_ok() {
        let page = app.reports.store.page_of(Listing::All, player.as_str(), 0, 1).await;
        stored = page.map_or(0, |page| page.total);
    }
    match delete(app, player, BATTLE_END_TIMEOUT).await {
        Ok(battles) => Ok(battles.max(stored)),
        Err(ErasePlayerError::Store(error)) => Err(ErasePlayerError::Unfinished(error)),
        Err(other) => Err(other),
    }
}

pub(crate) async fn propose(app: &App, step: ErasureStep) -> Result<(), ErasePlayerError> {
    app.cluster.propose(AdvanceErasure { step }, None).await?;
    Ok(())
}

/// Deletes a player's own data from the state machine and the database, and returns the number of their battles.
/// `timeout` is the time to wait for their last battle.
async fn delete(app: &App, player: PlayerId, timeout: Duration) -> Result<u64, ErasePlayerError> {
    let deadline = Instant::now() + timeout;
    let mut battles = 0;
    loop {
        let progress = app.cluster.propose(ErasePlayer { player }, None).await?.reply;
        battles += u64::from(progress.affected);
        if progress.next.is_none() {
            break;
        }
        if progress.affected == 0 {
            if Instant::now() >= deadline {
                return Err(ErasePlayerError::BattleRunning);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    // A report that is being written could recreate the player in the database.
    while has_unwritten_report(app, player) && Instant::now() < deadline {
        check_database(app)?;
        sleep(POLL_INTERVAL).await;
    }
    battles += app.accounts.erase(player).await?;
    propose(app, ErasureStep::Deleted(player)).await?;
    Ok(battles)
}

fn has_unwritten_report(app: &App, player: PlayerId) -> bool {
    app.reports.database.is_some()
        && app.cluster.read(|_, records| ReportsView::new(records).has_unwritten(player)).value
}

/// Fails if there is a database and it did not respond to the last query.
pub(crate) fn check_database(app: &App) -> Result<(), StoreError> {
    if app.reports.database.as_ref().is_some_and(|database| database.is_unreachable()) {
        return Err(StoreError::NoDatabase);
    }
    Ok(())
}
