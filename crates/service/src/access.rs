//! Access token validation, including revocation checks against the cluster state.
//!
//! A token *family* is all tokens that descend from one login through refreshes.
//!
//! The state machine tracks and revokes token families. It only sees token ids, never the tokens. A token is valid if
//! its signature is correct, it has not expired, its family is not revoked, and this node's state is fresh enough to
//! include every revocation. A node that lags behind the cluster waits for as long as an election may take, then
//! reports that it cannot validate the token.

use std::net::{IpAddr, Ipv6Addr};

use serverv2_base::system::random;
use serverv2_config::GuestAuth;
use serverv2_machine::{
    AccessChange, ChangeAccess, Player, Records, TokenId, has_secret_id, is_protected,
};
use serverv2_raft::{Cluster, STALENESS_MAX, log_limited};
use serverv2_stores::credentials::Claims;

use crate::Service;

/// Reason for rejecting a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenRejection {
    /// The token was not issued by this server, or has expired.
    Invalid,
    /// The token's family is revoked.
    Revoked,
    /// This node's state is stale, so it may have missed a revocation.
    Stale,
}

impl Service {
    /// Validates an access token, also against the blacklist shared with other services, and returns its claims. If this
    /// node's state is stale, waits briefly for it to become fresh and retries once.
    pub async fn accept_token(&self, text: &str) -> Result<Claims, TokenRejection> {
        let claims = match self.try_accept(text).await {
            Err(TokenRejection::Stale) if self.cluster.wait_until_fresh().await => {
                self.try_accept(text).await
            }
            result => result,
        }?;
        if self.cluster.read(|it, records| it.awaits_use(records, claims.token)).value {
            let change = AccessChange::TokenUsed(claims.token);
            // After a failure, the token's next use tries again.
            let _ =
                self.cluster.propose(ChangeAccess { player: claims.player, change }, None).await;
            check_still_valid(&self.cluster, claims.token)?;
        }
        Ok(claims)
    }

    /// Returns whether anybody could have made a token. If its secret can be guessed, only its id proves anything.
    pub(crate) fn may_be_forged(&self, claims: &Claims) -> bool {
        let (player, token) = (claims.player, claims.token);
        claims.has_guessable_secret
            && !self.cluster.read(|it, records| it.is_login_of(records, player, token)).value
    }

    /// A single attempt of `accept_token`.
    async fn try_accept(&self, text: &str) -> Result<Claims, TokenRejection> {
        let claims =
            self.tokens.access(text, random::wall_ms()).or(Err(TokenRejection::Invalid))?;
        if self.may_be_forged(&claims) {
            return Err(TokenRejection::Invalid);
        }
        let (cluster, token) = (&self.cluster, (claims.token, claims.issued_s));
        if cluster.read(|it, records| it.is_login_ended(records, claims.player, token)).value {
            return Err(TokenRejection::Revoked);
        }
        check_still_valid(cluster, claims.token)?;
        if self.blacklist.is_none() {
            return Ok(claims);
        }
        if self.is_blacklisted(&claims).await {
            return Err(TokenRejection::Revoked);
        }
        // The blacklist lookup may have been slow, so check again.
        check_still_valid(cluster, claims.token).map(|()| claims)
    }

    /// Returns whether another service has revoked a token, and proposes that revocation to the Raft log.
    pub(crate) async fn is_blacklisted(&self, claims: &Claims) -> bool {
        let Some(blacklist) = &self.blacklist else { return false };
        if !blacklist.contains(claims.token, &claims.jti).await {
            return false;
        }
        match self.revoke(claims.token, claims.remaining_ms).await {
            Ok(()) => {
                tracing::info!(player.id = %claims.player, "token was revoked by another service");
            }
            Err(error) => {
                log_limited!(warn, error; %error, "failed to commit a token revocation made by another service");
            }
        }
        true
    }
}

/// Rechecks an accepted token. Call this if time has passed since it was validated.
pub fn check_still_valid(cluster: &Cluster, token: TokenId) -> Result<(), TokenRejection> {
    if cluster.read(|machine, records| machine.is_revoked(records, token)).value {
        return Err(TokenRejection::Revoked);
    }
    if is_fresh(cluster) { Ok(()) } else { Err(TokenRejection::Stale) }
}

/// Whether this node's state is fresh enough to include every acknowledged revocation. A logout is only acknowledged
/// after more than the maximum staleness has elapsed (see `accounts/tokens.rs`).
pub fn is_fresh(cluster: &Cluster) -> bool {
    cluster.staleness().is_some_and(|age| age < STALENESS_MAX)
}

/// Returns whether a client needs this player's token to act as them, given whether it has presented their secret id.
pub fn needs_token(cluster: &Cluster, player: &Player, mode: GuestAuth, has_secret: bool) -> bool {
    let is_id_enough = |records: &dyn Records| {
        !is_protected(records, player.id)
            && (has_secret || mode.admits_open_guests() && !has_secret_id(records, player.id))
    };
    mode.needs_tokens() || player.is_registered() || !cluster.read(|_, it| is_id_enough(it)).value
}

/// Returns the /64 prefix of an IPv6 address. Limits treat it as one client, because a client usually controls the
/// whole prefix.
pub fn network(address: Ipv6Addr) -> [u16; 4] {
    let [a, b, c, d, ..] = address.segments();
    [a, b, c, d]
}

/// Returns the IP address by which limits identify a client: the address itself for IPv4, and its /64 prefix for IPv6.
pub fn limit_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            let [a, b, c, d] = network(address);
            [a, b, c, d, 0, 0, 0, 0].into()
        }
    }
}
