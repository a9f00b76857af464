//! Opens the database when a node starts, or as soon as it is reachable.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use serverv2_config::DatabaseSettings;
use serverv2_config::addresses::postgres::PostgresTarget;
use serverv2_raft::{Cluster, log_limited};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::auth_cache::AuthCache;
use super::connect::PgConnector;
use super::epoch::{self, Claim};
use super::error::Reachability;
use super::migrations::prepare;
use super::pool::PgPool;
use super::{
    Database, DatabaseError, PostgresAccounts, QUERIES_WAITING_MAX, requirements, succession,
};
use crate::credentials::CodeKey;

/// How long startup waits for the database if the cluster is not yet bound to one.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between attempts to reach the database.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

impl PostgresAccounts {
    /// Connects and creates the tables. If the database ID is already known (`expected`), does not wait for an
    /// unreachable database.
    pub(crate) async fn open(
        cluster: Cluster,
        target: PostgresTarget,
        settings: &DatabaseSettings,
        codes: Arc<CodeKey>,
        expected: Option<[u8; 16]>,
    ) -> Result<Self, DatabaseError> {
        let DatabaseSettings { connections_max, takeover, is_rehearsal, .. } = *settings;
        let epoch = (!is_rehearsal).then(|| epoch::name(cluster.id().unwrap_or_default()));
        let mut claim = epoch.clone().map(|own| Claim::new(own, &cluster, takeover));
        let connector = PgConnector::new(target);
        connector.tls_memory.allow_writing();
        let database = Arc::new(Database {
            pool: PgPool::new(connector, connections_max, epoch),
            id: OnceLock::new(),
            query_permits: Semaphore::new(QUERIES_WAITING_MAX),
            readers: Semaphore::new((connections_max as usize / 2).max(1)),
            reachability: Reachability::default(),
            takeover: epoch::Takeover::default(),
        });
        let started = Instant::now();
        loop {
            let mut opened = prepare(&database.pool, expected).await;
            if let (Ok(_), Some(claim)) = (&opened, &mut claim) {
                opened = claim.renew(&database).await.and(opened);
            }
            match opened {
                Ok(id) => {
                    requirements::complete(&database.pool).await;
                    let _ = database.id.set(id);
                    if expected.is_none() {
                        succession::begin(&cluster, &database, id).await?;
                    }
                    break;
                }
                Err(error) if !error.is_transient() => {
                    if matches!(error, DatabaseError::Tables { .. }) {
                        requirements::check(&database.pool).await;
                    }
                    return Err(error);
                }
                Err(error) => {
                    if let Some(expected) = expected {
                        warn!(%error, "the database is unreachable; starting without it");
                        tokio::spawn(wait_for_database(Arc::downgrade(&database), expected));
                        break;
                    }
                    if started.elapsed() > START_TIMEOUT {
                        return Err(error);
                    }
                    warn!(%error, "waiting for the database");
                    sleep(RECONNECT_DELAY).await;
                }
            }
        }
        if let Some(claim) = claim {
            tokio::spawn(claim.keep(Arc::downgrade(&database)));
        }
        Ok(Self { cluster, database, codes, auth_cache: AuthCache::default() })
    }
}

/// Waits for the database after the node has started without it. Exits when the node shuts down.
async fn wait_for_database(database: Weak<Database>, expected: [u8; 16]) {
    loop {
        sleep(RECONNECT_DELAY).await;
        let Some(database) = database.upgrade() else { return };
        match prepare(&database.pool, Some(expected)).await {
            Ok(id) => {
                requirements::complete(&database.pool).await;
                let _ = database.id.set(id);
                info!("the database is reachable");
                return;
            }
            Err(problem) => {
                log_limited!(error, problem; %problem, "the database cannot be used yet");
            }
        }
    }
}
