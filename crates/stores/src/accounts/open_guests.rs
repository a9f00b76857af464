//! Counts the *open* guests, who have nothing but their public id, and leaves their fate to the operator.
//!
//! A node without `GUEST_AUTH` admits none of them, so it does not start if there are any. Once a node has counted none,
//! the cluster records that, and no node counts again until one has created an open guest.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_config::DatabaseSettings;
use serverv2_machine::{PlayerId, ReportsView, SetOpenGuests, has_no_open_guests, is_open_guest};
use serverv2_raft::{Cluster, ProposeError, log_limited, next_poll};
use tokio::time::{Instant, sleep};

use super::postgres::players::guests_after;
use super::postgres::preflight::guests_to_adopt;
use super::{Database, StoreError};

/// Number of accounts read at a time. Applying entries is blocked while they are checked.
pub(super) const PAGE_SIZE: u16 = 1_000;
/// Time for which a guest who is being created through another node may look open.
const CREATION_TIME: Duration = Duration::from_secs(1);
/// Interval between attempts to count them, or to record that there are none.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Age at which the console's number is counted again.
const COUNT_AGE_MAX: Duration = Duration::from_secs(600);

/// Error of a node without `GUEST_AUTH` in a cluster that has this many open guests.
#[derive(Debug, thiserror::Error)]
#[error(
    "GUEST_AUTH is not set, and {0} existing guest(s) have only their public id, with which anybody can play as them. \
     Set GUEST_AUTH on all nodes to one of these (see docs/accounts.md):\n    \
     secret: they go on playing, but nobody can claim or erase them by that id; new guests get a secret id\n    \
     token: they are locked out, and so are all clients without tokens\n    \
     open: as on the Node server, anybody can take over a guest who has no token, also a new one"
)]
pub struct OpenGuestsExist(pub u64);

/// The open guests of a cluster.
pub struct OpenGuests {
    cluster: Cluster,
    database: Option<Arc<Database>>,
    /// The last number, and the time at which the last count began.
    counted: Mutex<(Option<u64>, Option<Instant>)>,
}

impl OpenGuests {
    /// Creates the counter for a cluster whose accounts are in this database, or in its records.
    pub fn new(cluster: Cluster, database: Option<Arc<Database>>) -> Arc<Self> {
        Arc::new(Self { cluster, database, counted: Mutex::default() })
    }

    /// Checks that there are none. Waits for a database that is unreachable.
    pub async fn check_none(&self) -> Result<(), OpenGuestsExist> {
        if self.is_known_empty() {
            return Ok(());
        }
        let (count, sample) = loop {
            match self.count().await {
                Ok(counted) => break counted,
                Err(error) => {
                    log_limited!(warn, error; %error, "cannot count the guests who have only a public id: set GUEST_AUTH to start without that; will retry");
                    sleep(RETRY_INTERVAL).await;
                }
            }
        };
        if count > 0 {
            sleep(CREATION_TIME).await;
            let closed = self.cluster.read(|_, records| {
                sample.iter().filter(|player| !is_open_guest(records, **player)).count()
            });
            let left = count - closed.value as u64;
            if left > 0 && !self.is_known_empty() {
                return Err(OpenGuestsExist(left));
            }
        }
        // The last node of an upgrade counts after all older ones have stopped, and before the level can rise.
        tokio::spawn(record_none(self.cluster.clone()));
        Ok(())
    }

    /// Returns their number as it was last counted, and counts again in the background if that was long ago.
    pub fn recent_count(self: &Arc<Self>) -> Option<u64> {
        if self.is_known_empty() {
            return Some(0);
        }
        let (count, started) = &mut *self.counted.lock();
        if started.is_none_or(|at| at.elapsed() > COUNT_AGE_MAX) {
            *started = Some(Instant::now());
            let this = self.clone();
            tokio::spawn(async move {
                let count = this.count().await.ok().map(|(count, _)| count);
                this.counted.lock().0 = count;
            });
        }
        *count
    }

    fn is_known_empty(&self) -> bool {
        self.cluster.read(|_, records| has_no_open_guests(records)).value
    }

    /// Returns their number, and up to a page of their ids.
    async fn count(&self) -> Result<(u64, Vec<PlayerId>), StoreError> {
        let (mut count, mut sample, mut after) = (0, Vec::new(), String::new());
        while let Some((last, mut guests)) = self.page(&after).await? {
            self.cluster.read(|_, records| guests.retain(|it| is_open_guest(records, *it)));
            count += guests.len() as u64;
            sample.extend(guests.into_iter().take(usize::from(PAGE_SIZE) - sample.len()));
            after = last;
            tokio::task::yield_now().await;
        }
        Ok((count, sample))
    }

    /// Reads the next page of accounts. Returns its last id and the players in it who have no email address.
    async fn page(&self, after: &str) -> Result<Option<(String, Vec<PlayerId>)>, StoreError> {
        match &self.database {
            Some(database) => {
                database.query(|_| guests_after(&database.pool, after, PAGE_SIZE)).await
            }
            None => Ok(embedded_guests_after(&self.cluster, after, PAGE_SIZE)),
        }
    }
}

/// Checks that a new cluster would adopt no open guests. A start that is refused here has not touched the database.
pub async fn check_adoption(
    cluster: &Cluster,
    settings: &DatabaseSettings,
) -> Result<(), OpenGuestsExist> {
    let is_new = cluster.read(|machine, _| machine.accounts_location().is_none()).value;
    let Some(target) = settings.target.as_ref().filter(|_| is_new) else { return Ok(()) };
    match Box::pin(guests_to_adopt(target)).await {
        Some(count @ 1..) => Err(OpenGuestsExist(count)),
        Some(0) | None => Ok(()),
    }
}

/// Reads the next page of the accounts in the records. Returns its last id and the players in it who have no email address.
pub(super) fn embedded_guests_after(
    cluster: &Cluster,
    after: &str,
    limit: u16,
) -> Option<(String, Vec<PlayerId>)> {
    let page = cluster.read(|_, records| {
        ReportsView::new(records).accounts_after(after.parse().ok(), usize::from(limit))
    });
    let guests = page.value.iter().filter(|account| !account.is_registered());
    Some((page.value.last()?.id.to_string(), guests.map(|guest| guest.id).collect()))
}

async fn record_none(cluster: Cluster) {
    loop {
        let recorded = cluster.propose(SetOpenGuests { may_exist: false }, None).await;
        if matches!(recorded, Ok(_) | Err(ProposeError::Stopped)) {
            return;
        }
        next_poll(RETRY_INTERVAL).await;
    }
}

/// Makes nodes without `GUEST_AUTH` count again. Call this before creating an open guest.
pub async fn allow(cluster: &Cluster) -> Result<(), ProposeError> {
    if cluster.read(|_, records| has_no_open_guests(records)).value {
        cluster.propose(SetOpenGuests { may_exist: true }, None).await?;
    }
    Ok(())
}
