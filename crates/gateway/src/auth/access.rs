//! Who may act as whom: whether a token counts now, by all that the cluster knows.
//!
//! The machine decides about families of tokens and revokes them; it never sees a token, only ids. A token counts if
//! its signature and its expiry are good, if its family is not revoked, and if this node is sure to know of every
//! revocation. One that lags behind the cluster holds the question back for as long as an election may take, and then answers
//! that it can't say.

use serverv2_base::system::random;
use serverv2_machine::{RevokeToken, TokenId};
use serverv2_raft::{Cluster, SURE_FOR, seldom};
use serverv2_stores::credentials::{Claims, TokenKeys};
use serverv2_stores::redis::blacklist::Blacklist;

/// Why a token is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Not one of ours, or expired.
    Invalid,
    /// Its family is revoked.
    Revoked,
    /// It may be revoked and this node not know it.
    Unsure,
}

/// What an access token says, if it counts.
fn accept(keys: &TokenKeys, cluster: &Cluster, text: &str) -> Result<Claims, Refused> {
    let claims = keys.access(text, random::wall_ms()).map_err(|_| Refused::Invalid)?;
    still_counts(cluster, claims.token)?;
    Ok(claims)
}

/// The same, where other services may have revoked it, and after a node in doubt has had a moment to be sure again.
pub async fn accept_shared(
    keys: &TokenKeys,
    cluster: &Cluster,
    blacklist: Option<&Blacklist>,
    text: &str,
) -> Result<Claims, Refused> {
    let ask = || accept_now(keys, cluster, blacklist, text);
    match ask().await {
        Err(Refused::Unsure) if cluster.becomes_sure().await => ask().await,
        told => told,
    }
}

/// One try of that. What other services have revoked is put into the log.
async fn accept_now(
    keys: &TokenKeys,
    cluster: &Cluster,
    blacklist: Option<&Blacklist>,
    text: &str,
) -> Result<Claims, Refused> {
    let claims = accept(keys, cluster, text)?;
    let Some(blacklist) = blacklist else { return Ok(claims) };
    if !blacklist.has(claims.token).await {
        // That may have taken a while.
        still_counts(cluster, claims.token)?;
        return Ok(claims);
    }
    let revoke = RevokeToken { token: claims.token, remaining_ms: claims.remaining_ms };
    match cluster.propose(revoke, None).await {
        Ok(_) => tracing::info!(player.id = %claims.player, "another service has revoked a token"),
        Err(error) => {
            seldom!(warn, error; %error, "a revocation of another service is not in the log");
        }
    }
    Err(Refused::Revoked)
}

/// Looks again at a token that was accepted: for whoever has had something else to do since.
pub fn still_counts(cluster: &Cluster, token: TokenId) -> Result<(), Refused> {
    if cluster.read(|machine, _| machine.is_revoked(token)).value {
        return Err(Refused::Revoked);
    }
    if is_sure(cluster) { Ok(()) } else { Err(Refused::Unsure) }
}

/// Whether this node is sure to know of every revocation that anybody was told of. A logout is acknowledged
/// everywhere after longer than its knowledge may be old (`rest/tokens.rs`).
pub fn is_sure(cluster: &Cluster) -> bool {
    cluster.uncertainty().is_some_and(|age| age < SURE_FOR)
}
