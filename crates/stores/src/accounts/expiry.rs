//! Guest expiry (`GUEST_EXPIRES_IN`): the leader scans the accounts in small pages and proposes the inactive guests for
//! deletion. The state machine checks each one again (`machine/src/guests/expiry.rs`).
//!
//! A guest in a database is first locked out through the Raft log, then deleted there, and then removed from the
//! cluster's records, except for the lockout. Any leader can resume this after any step.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_base::system::random;
use serverv2_machine::{
    ExpireGuests, ExpiryStep, PlayerId, RecordVisit, Rejection, ReportsView, SetGuestExpiry,
    VisitsView, WallTime,
};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use super::open_guests::embedded_guests_after;
use super::postgres::pool::SCAN_TIMEOUT;
use super::postgres::{expiry as rows, protections};
use super::{Accounts, Database, StoreError};

/// Interval between the leader's checks for work.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum interval between scans.
const SCAN_INTERVAL_MAX: Duration = Duration::from_secs(86_400);
/// Delay between the pages and commands of a scan.
const STEP_DELAY: Duration = Duration::from_millis(50);
/// Number of accounts read at a time. Applying entries is blocked while they are checked.
const PAGE_SIZE: u16 = 250;
/// Number of locked-out guests at which a scan stops to delete their rows.
const EXPIRING_MAX: usize = 2_000;
/// Minimum time for which a guest is locked out. Requests that had already read the guest's row must reach the Raft log
/// within this time.
const LOCKOUT: Duration = Duration::from_secs(5);
/// Time for which a request waits for its visit to be committed.
const VISIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Records a *visit*, the time of a player's latest request, if expiry is enabled and the stored time is outdated.
/// Returns `false` if the player turns out to have no account. An outage of the cluster or the database does not fail
/// the request.
pub async fn record_visit(cluster: &Cluster, accounts: &dyn Accounts, player: PlayerId) -> bool {
    let now = cluster.log_time();
    if !cluster.read(|_, records| VisitsView::new(records).is_outdated(player, now)).value {
        return true;
    }
    // A token can outlive its account.
    if matches!(timeout(VISIT_TIMEOUT, accounts.player(player)).await, Ok(Ok(None))) {
        return false;
    }
    let recorded = timeout(VISIT_TIMEOUT, Box::pin(cluster.propose(RecordVisit { player }, None)));
    !matches!(recorded.await, Ok(Err(ProposeError::Rejected(Rejection::PlayerUnknown))))
}

/// Runs for as long as the process. Only the leader expires guests, and its `period_ms` applies to the cluster.
pub fn run(
    cluster: Cluster,
    database: Option<Arc<Database>>,
    period_ms: Option<u64>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut expiry = Expiry { cluster, database, scan: None, last_scan: None };
        loop {
            sleep(CHECK_INTERVAL).await;
            if let Err(error) = Box::pin(expiry.tick(period_ms)).await {
                debug!(%error, "failed to expire guests; will retry");
            }
        }
    })
}

struct Expiry {
    cluster: Cluster,
    database: Option<Arc<Database>>,
    /// The unfinished scan, which continues after an error.
    scan: Option<Scan>,
    /// The time at which this node last finished a scan.
    last_scan: Option<Instant>,
}

struct Scan {
    /// The last id examined. A database may have ids that are not valid.
    after: String,
    /// Players whose reports had yet to reach the database when the scan began. Writing one would restore their row.
    unwritten: HashSet<PlayerId>,
    /// Number of guests deleted or locked out so far.
    expired: u64,
}

impl Expiry {
    fn is_leader(&self) -> bool {
        self.cluster.status().is_leader
    }

    async fn tick(&mut self, period_ms: Option<u64>) -> Result<(), StoreError> {
        let now = self.cluster.log_time();
        let state = self.cluster.read(|_, records| {
            let view = VisitsView::new(records);
            (view.period_ms(), view.covers_period(now))
        });
        let (cluster_period_ms, covers_period) = state.value;
        if !self.is_leader() {
            self.scan = None;
            return Ok(());
        }
        if cluster_period_ms != period_ms {
            let period_ms = period_ms.unwrap_or(0);
            self.cluster.propose(SetGuestExpiry { period_ms }, None).await?;
            info!(period_ms, "changed the period after which guests expire");
            return Ok(());
        }
        self.delete_rows().await?;
        let Some(period_ms) = period_ms.filter(|_| covers_period) else { return Ok(()) };
        let interval = Duration::from_millis(period_ms / 24).min(SCAN_INTERVAL_MAX);
        if self.last_scan.is_some_and(|at| at.elapsed() < interval) {
            return Ok(());
        }
        let mut scan = self.scan.take().unwrap_or_else(|| self.new_scan());
        match self.advance(&mut scan, period_ms).await {
            Ok(true) => {
                self.last_scan = Some(Instant::now());
                if scan.expired > 0 {
                    info!(guests = scan.expired, "expired inactive guests");
                }
                Ok(())
            }
            unfinished => {
                self.scan = Some(scan);
                unfinished.map(drop)
            }
        }
    }

    fn new_scan(&self) -> Scan {
        let unwritten = self.cluster.read(|machine, records| {
            let view = ReportsView::new(records);
            let ids = if machine.uses_external_database() { view.unwritten() } else { Vec::new() };
            ids.into_iter().filter_map(|id| view.find(id)).flat_map(|row| row.players).collect()
        });
        Scan { after: String::new(), unwritten: unwritten.value, expired: 0 }
    }

    /// Continues a scan. Returns whether it has reached the last account.
    async fn advance(&self, scan: &mut Scan, period_ms: u64) -> Result<bool, StoreError> {
        let mut expiring = 0;
        while self.is_leader() && expiring < EXPIRING_MAX {
            let Some((last, mut players)) = self.page(&scan.after, period_ms).await? else {
                return Ok(true);
            };
            let (now, wall) = (self.cluster.log_time(), WallTime(random::wall_ms()));
            players.retain(|player| !scan.unwritten.contains(player));
            let inactive = self.cluster.read(|machine, records| {
                players.retain(|player| machine.can_expire(records, *player, now, wall));
                players
            });
            let players = inactive.value;
            if self.database.is_some() {
                expiring += players.len();
            }
            scan.expired += self.propose(ExpiryStep::Begin, players).await?;
            scan.after = last;
            sleep(STEP_DELAY).await;
        }
        Ok(false)
    }

    /// Reads the next page of accounts. Returns its last id and the guests in it, or `None` if there is no such page.
    async fn page(
        &self,
        after: &str,
        period_ms: u64,
    ) -> Result<Option<(String, Vec<PlayerId>)>, StoreError> {
        if let Some(database) = &self.database {
            return database
                .query(|_| rows::page(&database.pool, after, period_ms, PAGE_SIZE))
                .await;
        }
        Ok(embedded_guests_after(&self.cluster, after, PAGE_SIZE))
    }

    /// Deletes the rows of the guests who are locked out, and finishes their expiry.
    async fn delete_rows(&self) -> Result<(), StoreError> {
        let Some(database) = &self.database else { return Ok(()) };
        let is_idle =
            self.cluster.read(|_, records| VisitsView::new(records).expiring(1).is_empty()).value;
        if is_idle {
            return Ok(());
        }
        let limit = EXPIRING_MAX + usize::from(PAGE_SIZE);
        let read =
            self.cluster.read_linearizable(|_, records| VisitsView::new(records).expiring(limit));
        let expiring = read.await?.value;
        sleep(LOCKOUT).await;
        for players in expiring.chunks(usize::from(PAGE_SIZE)) {
            let (mut deleted, mut kept) = (Vec::new(), Vec::new());
            for &player in players {
                if !self.is_leader() {
                    return Ok(());
                }
                match database.query(|_| rows::delete(&database.pool, player)).await {
                    Ok(true) => deleted.push(player),
                    // A rejection has been logged. One of the operator's tables may refer to the guest.
                    Ok(false) | Err(StoreError::Failed) => kept.push(player),
                    Err(error) => return Err(error),
                }
            }
            self.propose(ExpiryStep::Cancel, kept).await?;
            let forget = |_| Box::pin(protections::forget(&database.pool, &deleted));
            database.query_with_timeout(SCAN_TIMEOUT, forget).await?;
            self.propose(ExpiryStep::Retire, deleted).await?;
        }
        Ok(())
    }

    /// Proposes a step until it has covered all these players. Returns the number to whom it applied.
    async fn propose(
        &self,
        step: ExpiryStep,
        mut players: Vec<PlayerId>,
    ) -> Result<u64, StoreError> {
        let mut affected = 0;
        while !players.is_empty() {
            let command = ExpireGuests { step, players: players.clone() };
            let progress = self.cluster.propose(command, None).await?.reply;
            // The reply type is shared with report sweeps. Here `reports` counts guests.
            affected += u64::from(progress.affected);
            let Some(next) = progress.next.and_then(|next| usize::try_from(next).ok()) else {
                break;
            };
            players.drain(..next.min(players.len()));
            sleep(STEP_DELAY).await;
        }
        Ok(affected)
    }
}
