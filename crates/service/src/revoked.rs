//! Disconnects clients whose token was revoked by another service.
//!
//! This cluster's own revocations arrive immediately as effects. Redis gives no notification of other services'
//! revocations, so a background task looks up the tokens of all open sockets about every [`SCAN_INTERVAL`], one page at
//! a time with [`PAGE_DELAY`] in between. A socket whose token is found is disconnected for good, and the revocation is
//! proposed to the Raft log so that it holds on all nodes and without Redis. No socket is disconnected because Redis is
//! down: as in the handshake, only the Raft log is consulted then.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serverv2_base::system::random;
use serverv2_machine::{RevokeToken, TokenId};
use serverv2_raft::{Cluster, log_limited};
use serverv2_stores::redis::blacklist::{Blacklist, PAGE};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info};

use crate::sessions::LocalSessions;
use crate::sockets::{DisconnectReason, HeldToken};

/// Interval between the starts of two scans of all tokens.
const SCAN_INTERVAL: Duration = Duration::from_secs(3);
/// Delay between pages, which limits lookups to 10,000 tokens per second.
const PAGE_DELAY: Duration = Duration::from_millis(20);

/// Runs until the dispatcher, whose progress `delivered` reports, exits.
pub(crate) async fn watch(
    cluster: Cluster,
    (sessions, blacklist): (Arc<LocalSessions>, Arc<Blacklist>),
    delivered: watch::Receiver<u64>,
) {
    while delivered.has_changed().is_ok() {
        let next = Instant::now() + SCAN_INTERVAL;
        let sockets = sessions.with_token(|_| true);
        // Several sockets may use the same token.
        let held = sockets.iter().filter_map(|socket| socket.token.clone());
        let tokens: BTreeMap<TokenId, HeldToken> = held.map(|it| (it.id, it)).collect();
        drop(sockets);
        let all: Vec<_> = tokens.values().map(|it| (it.id, &*it.jti)).collect();
        for page in all.chunks(PAGE) {
            let revoked = match blacklist.filter_revoked(page).await {
                Ok(revoked) => revoked,
                Err(error) => {
                    debug!(%error, "failed to look up the tokens of open sockets");
                    break;
                }
            };
            // Disconnect the sockets first, whether or not the proposals succeed.
            for token in &revoked {
                dismiss(&sessions, *token);
            }
            let expires = |token| tokens.get(&token).map_or(0, |it| it.expires_ms);
            join_all(
                revoked
                    .into_iter()
                    .map(|token| propose_revocation(&cluster, token, expires(token))),
            )
            .await;
            sleep(PAGE_DELAY).await;
        }
        sleep_until(next).await;
    }
}

fn dismiss(sessions: &LocalSessions, token: TokenId) {
    for socket in sessions.with_token(|id| id == token) {
        info!(player.id = %socket.session.player, "another service revoked a token that is in use");
        socket.dismiss(DisconnectReason::Revoked);
    }
}

/// Proposes the revocation. Until it is committed, every authentication depends on the Redis lookup.
async fn propose_revocation(cluster: &Cluster, token: TokenId, expires_ms: u64) {
    let remaining_ms = expires_ms.saturating_sub(random::wall_ms()).max(1);
    if let Err(error) = cluster.propose(RevokeToken { token, remaining_ms }, None).await {
        log_limited!(warn, error; %error, "failed to commit another service's revocation to the Raft log");
    }
}
