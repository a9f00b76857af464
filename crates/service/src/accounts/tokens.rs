//! Verifies, refreshes and revokes tokens.

use std::time::Duration;

use serverv2_machine::{
    EndLogins, Issued, KeyScope, Machine, PlayerId, Records, RefreshTokens, Rejection, RevokeToken,
    ScopedKey, TokenId,
};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::{StoreError, expiry};
use serverv2_stores::credentials::Claims;

use super::{AccountError, Result, key_reused_if};
use crate::Service;
use crate::access::TokenRejection;

/// How long a logout waits for other nodes to apply it. This exceeds the maximum staleness, so a node that has not
/// applied it by then accepts no tokens.
const LOGOUT_TIMEOUT: Duration = Duration::from_millis(1_500);

impl Service {
    /// Returns the claims of a valid access token, and keeps its guest from expiring.
    pub async fn verify_token(&self, text: &str) -> Result<Claims> {
        let claims = self.accept_token(text).await.map_err(|error| match error {
            TokenRejection::Invalid | TokenRejection::Revoked => AccountError::TokenInvalid,
            TokenRejection::Stale => StoreError::NoCluster.into(),
        })?;
        let exists = expiry::record_visit(&self.cluster, &*self.accounts, claims.player).await;
        exists.then_some(claims).ok_or(AccountError::TokenInvalid)
    }

    /// Exchanges a correctly signed refresh token for a new pair. A used one revokes its login, unless it is from a link.
    pub async fn refresh(
        &self,
        claims: &Claims,
        is_link: bool,
        key: Option<ScopedKey>,
    ) -> Result<Issued> {
        self.check_key(key.as_ref()).await?;
        if self.may_be_forged(claims)
            || claims.epoch.is_some_and(|it| Some(it) != self.cluster.id())
        {
            return Err(AccountError::RefreshTokenInvalid);
        }
        let (&Claims { player, remaining_ms, .. }, keyed) = (claims, key.is_some());
        let (token, key) = match self.substitute(claims).await? {
            Some((token, key)) => (token, Some(key)),
            None => (claims.token, key),
        };
        let is_refused = self.cluster.read_linearizable(|machine, records| {
            let is_retry =
                key.as_ref().is_some_and(|key| machine.cached_reply_for_key(key).is_some());
            machine.is_login_ended(records, player, (claims.token, claims.issued_s))
                || is_link && !is_retry && machine.is_used(records, token, self.cluster.log_time())
        });
        if is_refused.await?.value || self.is_blacklisted(claims).await {
            return Err(AccountError::RefreshTokenInvalid);
        }
        let lifetimes = self.settings.auth.lifetimes();
        let level = self.cluster.read(|machine, _| machine.level()).value;
        let refresh = RefreshTokens::new((player, token), remaining_ms, lifetimes, level);
        let issued =
            self.accounts.refresh_tokens(refresh, key).await.map_err(|error| match error {
                StoreError::Rejected(Rejection::TokenReused) => {
                    tracing::warn!(player.id = %player, "a refresh token was used twice");
                    AccountError::RefreshTokenInvalid
                }
                StoreError::Rejected(
                    Rejection::PlayerUnknown | Rejection::TokenRevoked | Rejection::RevocationsFull,
                ) => AccountError::RefreshTokenInvalid,
                error => error.into(),
            })?;
        let next = issued.pair.refresh;
        let is_other = next == claims.token || next.family() != claims.token.family();
        key_reused_if(keyed && is_other).map(|()| issued)
    }

    /// Handles a refresh token from after the backup that this cluster was restored from. Returns the token to exchange
    /// in its place, and the key that identifies a retry.
    async fn substitute(&self, claims: &Claims) -> Result<Option<(TokenId, ScopedKey)>> {
        let Ok(key) = format!("restored-{}", claims.token).parse() else { return Ok(None) };
        let key = ScopedKey { scope: KeyScope::Player(claims.player), key };
        let find = |machine: &Machine, records: &dyn Records| {
            machine.substitute_refresh_token(records, (claims.token, claims.issued_s), &key)
        };
        if self.cluster.read(find).value.is_none() {
            return Ok(None);
        }
        // This node may only be lagging.
        Ok(self.cluster.read_linearizable(find).await?.value.map(|token| (token, key)))
    }

    /// Revokes the login of a correctly signed access token with these claims. Afterwards no node accepts its tokens.
    pub async fn log_out(&self, text: &str, claims: &Claims, key: Option<ScopedKey>) -> Result {
        self.check_key(key.as_ref()).await?;
        if !self.has_reply(key.as_ref()) {
            self.verify_token(text).await?;
        }
        let Claims { token, remaining_ms, .. } = *claims;
        let keyed = key.is_some();
        let index = self.cluster.propose(RevokeToken { token, remaining_ms }, key).await?.index;
        key_reused_if(
            keyed && !self.cluster.read(|it, records| it.is_revoked(records, token)).value,
        )?;
        if let Some(blacklist) = self.blacklist.clone() {
            // Do not wait for Redis. A failed write is retried later.
            let jti = claims.jti.clone();
            tokio::spawn(async move { blacklist.write(&jti, remaining_ms).await });
        }
        if !self.cluster.applied_everywhere(index, LOGOUT_TIMEOUT).await {
            tracing::debug!(raft.index = index, "some nodes did not confirm a logout in time");
        }
        Ok(())
    }

    /// Ends all logins of these players on all nodes, and returns the number of their sessions. Calls `on_ended` after each.
    pub async fn end_logins(
        &self,
        players: Vec<PlayerId>,
        on_ended: impl Fn(PlayerId),
    ) -> Result<u32, ProposeError> {
        let (mut sessions, mut index, grace_ms) = (0, 0, self.grace_ms());
        for player in players {
            let ended = self.cluster.propose(EndLogins { player, grace_ms }, None).await?;
            (sessions, index) = (sessions + ended.reply.sessions, ended.index);
            on_ended(player);
        }
        self.cluster.applied_everywhere(index, LOGOUT_TIMEOUT).await;
        Ok(sessions)
    }

    /// Revokes a token id for this long.
    pub async fn revoke(&self, token: TokenId, remaining_ms: u64) -> Result<(), ProposeError> {
        self.cluster.propose(RevokeToken { token, remaining_ms }, None).await.map(drop)
    }
}
