//! Erases players. `docs/design/erasure.md` describes the steps.
//!
//! The node that receives a request begins the erasure and deletes the player's own data. The leader does the rest, and
//! takes over if that node was interrupted (`erasure/tasks.rs`).

mod files;
mod list;
mod tasks;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{
    AdvanceErasure, BlocksView, ErasePlayer, ErasureStep, ErasuresView, PlayerId, RatingsView,
    ReportsView, WallTime,
};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;
use serverv2_stores::reports::Listing;
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;

pub use self::files::possible_ids;
pub use self::list::{apply, apply_erasures_at_start, parse_erasures};
pub use self::tasks::{LocalNode, start};
use crate::Service;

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

/// Confirmation of an erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = EraseReceipt)]
pub struct Receipt {
    /// The ID of the erased player.
    pub player_id: String,
    pub(crate) erased_at: String,
    /// Number of battles that remain in opponents' lists in anonymised form.
    pub battles: u64,
}

impl Service {
    /// Erases a player from the state machine and the database. Idempotent.
    pub async fn erase(&self, player: PlayerId) -> Result<Receipt, ErasePlayerError> {
        let battles = Box::pin(erase(self, player)).await?;
        let erased_at = iso_timestamp(WallTime(random::wall_ms()));
        Ok(Receipt { player_id: player.to_string(), erased_at, battles })
    }

    /// Returns whether the state machine has anything that an erasure of this player would remove.
    pub fn has_data(&self, player: PlayerId) -> bool {
        let read = self.cluster.read(|machine, records| {
            let reports = ReportsView::new(records);
            machine.sessions_of(player).next().is_some()
                || machine.logins_of(records, player).next().is_some()
                || machine.live_rooms_of(player).next().is_some()
                || ErasuresView::new(records).pending_of(player).is_some()
                || reports.count_of(player) > 0
                || reports.has_unwritten(player)
                || !RatingsView::new(records).for_player(player).is_empty()
                || !BlocksView::new(records).list(player).is_empty()
        });
        read.value && !player.is_erased()
    }
}

/// Erases a player and returns the number of their battles.
async fn erase(service: &Service, player: PlayerId) -> Result<u64, ErasePlayerError> {
    propose(service, ErasureStep::Begin(player)).await?;
    // Count first, because the leader may take over some of the work.
    let mut stored = 0;
    if check_database(service).is_ok() {
        let page = service.reports.store.page_of(Listing::All, player.as_str(), 0, 1).await;
        stored = page.map_or(0, |page| page.total);
    }
    match delete(service, player, BATTLE_END_TIMEOUT).await {
        Ok(battles) => Ok(battles.max(stored)),
        Err(ErasePlayerError::Store(error)) => Err(ErasePlayerError::Unfinished(error)),
        Err(other) => Err(other),
    }
}

/// Commits a step of an erasure.
pub async fn propose(service: &Service, step: ErasureStep) -> Result<(), ErasePlayerError> {
    service.cluster.propose(AdvanceErasure { step }, None).await?;
    Ok(())
}

/// Deletes a player's own data from the state machine and the database, and returns the number of their battles.
/// `timeout` is the time to wait for their last battle.
async fn delete(
    service: &Service,
    player: PlayerId,
    timeout: Duration,
) -> Result<u64, ErasePlayerError> {
    let deadline = Instant::now() + timeout;
    let mut battles = 0;
    loop {
        let progress = service.cluster.propose(ErasePlayer { player }, None).await?.reply;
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
    while has_unwritten_report(service, player) && Instant::now() < deadline {
        check_database(service)?;
        sleep(POLL_INTERVAL).await;
    }
    battles += service.accounts.erase(player).await?;
    propose(service, ErasureStep::Deleted(player)).await?;
    Ok(battles)
}

fn has_unwritten_report(service: &Service, player: PlayerId) -> bool {
    service.reports.database.is_some()
        && service.cluster.read(|_, records| ReportsView::new(records).has_unwritten(player)).value
}

/// Fails if there is a database and it did not respond to the last query.
pub fn check_database(service: &Service) -> Result<(), StoreError> {
    if service.reports.database.as_ref().is_some_and(|database| database.is_unreachable()) {
        return Err(StoreError::NoDatabase);
    }
    Ok(())
}
