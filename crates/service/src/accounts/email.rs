//! Binds and unbinds email addresses, and recovers accounts by them. The store checks the codes.

use std::sync::Arc;

use serverv2_base::system::random;
use serverv2_config::GuestAuth;
use serverv2_machine::{
    AccessChange, CodeLimits, Email, Issued, Player, PlayerId, Purpose, Rejection, SecretId,
    TokenId, has_secret_id, is_protected,
};
use serverv2_stores::accounts::{EmailBinding, NewCode, SubmittedCode};
use serverv2_stores::credentials::generate_code;

use super::{AccountError, Result};
use crate::Service;

impl Service {
    /// Stores a new verification code, and returns it with the player to address. `source` names the client for its limit.
    pub async fn create_code(
        &self,
        email: Email,
        purpose: Purpose,
        player: Option<PlayerId>,
        source: Arc<str>,
    ) -> Result<(String, Option<Player>)> {
        if purpose == Purpose::Recover {
            self.check_owner_may_log_in(&email).await?;
        }
        let (code, mail) = (generate_code(), &self.settings.mail);
        let limits =
            CodeLimits { per_address: mail.codes_per_address, per_source: mail.codes_per_ip };
        let create = NewCode { email, purpose, player, source, code: code.clone(), limits };
        Ok((code, self.accounts.create_code(create).await?))
    }

    /// Binds an address to a player, for a caller who has presented their token, their secret id, or neither.
    pub async fn bind_email(
        &self,
        player: PlayerId,
        (authenticated, secret): (bool, Option<SecretId>),
        code: SubmittedCode,
    ) -> Result<Issued> {
        let auth = &self.settings.auth;
        match secret {
            _ if authenticated => {}
            // Somebody else may have logged in with a leaked secret id, by binding an address and unbinding it again.
            Some(secret) => {
                let keep = AccessChange::KeepOnly(secret.hash(), TokenId(random::nano_id()));
                self.change_access(player, keep).await?;
            }
            None if auth.guests == GuestAuth::Open => {}
            None if auth.guests.needs_tokens() => return Err(Rejection::TokenRequired.into()),
            // This comes first, so that no failure leaves a stranger's address without the mark.
            None => self.change_access(player, AccessChange::MarkUnproven).await?,
        }
        let binding = EmailBinding { player, authenticated, code, lifetimes: auth.lifetimes() };
        Ok(self.accounts.bind_email(binding).await?)
    }

    /// Logs in the owner of an address. They also get a new secret id, unless they need a token without the address too.
    pub async fn recover(&self, code: SubmittedCode) -> Result<(Issued, Option<SecretId>)> {
        self.check_owner_may_log_in(&code.email).await?;
        let issued = self.accounts.recover(code, self.settings.auth.lifetimes()).await?;
        // A client that keeps only the id sends no token once the address is unbound.
        if !self.recovery_issues_secret_id(issued.player.id) {
            return Ok((issued, None));
        }
        let secret = self.issue_secret_id(issued.player.id, None).await?;
        Ok((issued, Some(secret)))
    }

    fn recovery_issues_secret_id(&self, player: PlayerId) -> bool {
        let read = self.cluster.read(|_, it| (has_secret_id(it, player), is_protected(it, player)));
        let (has_secret, is_protected) = read.value;
        (has_secret || self.settings.auth.guests.issues_secret_ids()) && !is_protected
    }

    /// Refuses an address that one of the studio's users had bound before `EXTERNAL_LOGIN_ONLY` was set.
    async fn check_owner_may_log_in(&self, email: &Email) -> Result {
        if !self.settings.auth.is_external_login_only {
            return Ok(());
        }
        let owner = self.accounts.player_by_email(email.clone()).await?;
        owner.map_or(Ok(()), |owner| self.check_own_account(owner.id))
    }

    /// Unbinds a player's address, and sees to it that the caller, and nobody else, can act as the player afterwards.
    pub async fn unbind_email(
        &self,
        player: PlayerId,
        token: TokenId,
        secret: Option<SecretId>,
    ) -> Result {
        let mode = self.settings.auth.guests;
        match secret {
            _ if mode.needs_tokens()
                || self.cluster.read(|_, it| is_protected(it, player)).value => {}
            // Each recovery has left a secret id and tokens on some device.
            Some(it) => {
                self.change_access(player, AccessChange::KeepOnly(it.hash(), token)).await?;
            }
            None if self.recovery_issues_secret_id(player) => {
                return Err(AccountError::RecoverFirst);
            }
            None => {}
        }
        Ok(self.accounts.unbind_email(player).await?)
    }

    /// Undoes a binding that was made with a guest's public id alone. Returns whether there was one.
    pub async fn undo_unproven_binding(&self, player: &Player) -> Result<bool> {
        if !self.is_unproven(player.id) {
            return Ok(false);
        }
        // The mark goes last, so that this can be repeated after a failure.
        if player.is_registered() {
            self.accounts.unbind_email(player.id).await?;
        }
        self.change_access(player.id, AccessChange::RevokeUnproven).await.map(|()| true)
    }
}
