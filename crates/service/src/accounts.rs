//! What players, backends and operators do with accounts: create and claim guests, rename and block players, and end
//! sessions. The caller has established who is asking.

mod email;
mod error;
mod external;
mod names;
mod tokens;

use std::sync::Arc;

use serverv2_base::system::random;
use serverv2_config::GuestAuth;
use serverv2_machine::{
    AccessChange, BlockPlayer, ChangeAccess, ClaimGuest, CreatePlayer, EndSessions, GuestAccess,
    Issued, NanoId, Player, PlayerId, ProtectGuest, Rejection, RenamePlayer, ScopedKey, SecretId,
    SessionId, SessionKey, TokenId, has_secret_id, is_open_guest,
};
use serverv2_stores::accounts::open_guests;

pub use self::error::AccountError;
pub use self::names::{CHOSEN_NAME_UNITS_MAX, Name};
use crate::Service;

type Result<T = (), E = AccountError> = std::result::Result<T, E>;

/// A guest whom the caller may claim, from [`Service::claimable`].
pub struct Claimable(Player, Option<SecretId>);

impl Service {
    /// Fails if the operator has turned guests off.
    pub fn check_guests_enabled(&self) -> Result {
        let is_off = self.settings.auth.guests == GuestAuth::Off;
        if is_off { Err(AccountError::GuestsDisabled) } else { Ok(()) }
    }

    /// Creates a guest, and returns them with their tokens or their secret id. A repeated key returns the account that
    /// the first request created.
    pub async fn create_guest(
        &self,
        name: Arc<str>,
        wants_token: bool,
        key: Option<ScopedKey>,
    ) -> Result<(Player, Option<Issued>, Option<SecretId>)> {
        self.check_guests_enabled()?;
        let auth = &self.settings.auth;
        let has_tokens = wants_token || auth.guests.needs_tokens();
        let has_secret = !has_tokens && auth.guests.issues_secret_ids();
        if !wants_token && !has_secret {
            open_guests::allow(&self.cluster).await?;
        }
        let key_ref = key.as_ref();
        if self.cluster.is_space_low()
            && !self.has_reply(key_ref)
            && self.check_key(key_ref).await.is_ok()
        {
            return Err(AccountError::SpaceLow);
        }
        let guest = CreatePlayer { player: PlayerId(random::nano_id()), name };
        if has_secret {
            let player = self.accounts.create_guest(guest, key.clone()).await?;
            let secret = self.issue_secret_id(player.id, key_ref).await?;
            return Ok((player, None, Some(secret)));
        }
        if !has_tokens {
            return Ok((self.accounts.create_guest(guest, key).await?, None, None));
        }
        let issued = self.accounts.create_guest_with_tokens(guest, auth.lifetimes(), key).await?;
        // Nobody knows the id yet, so the guest cannot have been used without a token.
        if wants_token {
            self.cluster.propose(ProtectGuest { player: issued.player.id }, None).await?;
        }
        Ok((issued.player.clone(), Some(issued), None))
    }

    /// Checks that a caller may claim a guest, given the secret id that they have presented.
    pub async fn claimable(&self, player: Player, secret: Option<SecretId>) -> Result<Claimable> {
        // Whether the guest is protected is left to the state machine, which recognises a retry of the first claim.
        let (id, mode) = (player.id, self.settings.auth.guests);
        if player.is_registered() || mode.needs_tokens() {
            return Err(Rejection::TokenRequired.into());
        }
        if secret.is_none() {
            let read = self
                .cluster
                .read_linearizable(|_, it| (has_secret_id(it, id), is_open_guest(it, id)));
            match read.await?.value {
                (true, _) => return Err(Rejection::TokenRequired.into()),
                (_, true) if mode != GuestAuth::Open => return Err(AccountError::Unproven),
                _ => {}
            }
        }
        self.check_proven(id).map(|()| Claimable(player, secret))
    }

    /// Protects a guest with tokens, for a caller at this address.
    pub async fn claim_guest(
        &self,
        Claimable(player, secret): Claimable,
        from: &str,
        key: Option<ScopedKey>,
    ) -> Result<Issued> {
        let id = player.id;
        let is_elsewhere = self.cluster.read(|machine, _| {
            machine.sessions_of(id).any(|(_, it)| !it.authenticated && *it.address != *from)
        });
        if is_elsewhere.value {
            return Err(AccountError::ConnectedElsewhere);
        }
        // A retry has the same secret id or key, but may come much later and from another address.
        let nonce = secret.map(|it| it.reveal().to_owned());
        let nonce = nonce.or_else(|| key.as_ref().map(|it| it.key.to_string()));
        let login = nonce.map(|it| self.codes.derive(it.as_bytes(), &format!("claim {id}")));
        let login = login.map(|it| TokenId(NanoId::from_entropy(&it)));
        let level = self.cluster.read(|machine, _| machine.level()).value;
        let claim = ClaimGuest::new(player, self.settings.auth.lifetimes(), login, level);
        let issued = self.cluster.propose(claim, key).await?.reply;
        key_reused_if(issued.player.id != id).map(|()| issued)
    }

    /// Refuses a permanent step for a player whose tokens may be a stranger's, because they go back to the public id alone.
    pub fn check_proven(&self, player: PlayerId) -> Result {
        let is_refused = self.is_unproven(player) && self.settings.auth.guests != GuestAuth::Open;
        if is_refused { Err(AccountError::Unproven) } else { Ok(()) }
    }

    fn is_unproven(&self, player: PlayerId) -> bool {
        self.cluster.read(|_, records| GuestAccess::of(records, player).is_unproven).value
    }

    /// Gives a player a new secret id. A retry with the same key gets the same one.
    async fn issue_secret_id(&self, player: PlayerId, key: Option<&ScopedKey>) -> Result<SecretId> {
        let nonce = key.map_or_else(|| random::nano_id().to_string(), |it| it.key.to_string());
        let secret = self.codes.secret_id(player, nonce.as_bytes());
        self.change_access(player, AccessChange::AddSecret(secret.hash())).await.map(|()| secret)
    }

    async fn change_access(&self, player: PlayerId, change: AccessChange) -> Result {
        Ok(self.cluster.propose(ChangeAccess { player, change }, None).await.map(drop)?)
    }

    /// Renames a player.
    pub async fn rename(
        &self,
        player: PlayerId,
        name: Name,
        key: Option<ScopedKey>,
    ) -> Result<Player> {
        let (Name(name), keyed) = (name, key.is_some());
        let renamed =
            self.accounts.rename(RenamePlayer { player, name: name.clone() }, key).await?;
        key_reused_if(keyed && renamed.name != name).map(|()| renamed)
    }

    /// Blocks or unblocks another player. Two players are never paired while either has blocked the other.
    pub async fn set_blocked(&self, by: PlayerId, target: PlayerId, blocked: bool) -> Result {
        if blocked && by == target {
            return Err(AccountError::SelfBlock);
        }
        Ok(self.cluster.propose(BlockPlayer { by, target, blocked }, None).await.map(drop)?)
    }

    /// Ends one session of a player, or else all, and returns their number.
    pub async fn end_sessions(
        &self,
        player: PlayerId,
        session: Option<SessionId>,
        key: Option<ScopedKey>,
    ) -> Result<u32> {
        self.check_key(key.as_ref()).await?;
        let target = session.clone().filter(|_| key.is_some());
        let command = EndSessions { player, session, grace_ms: self.grace_ms() };
        let ended = self.cluster.propose(command, key).await?.reply.sessions;
        let remains = target.is_some_and(|session| {
            self.cluster.read(|it, _| it.session(&SessionKey { player, session }).is_some()).value
        });
        key_reused_if(remains).map(|()| ended)
    }

    /// Returns whether the Raft log has a request with this key.
    fn has_reply(&self, key: Option<&ScopedKey>) -> bool {
        key.is_some_and(|key| {
            self.cluster.read(|it, _| it.cached_reply_for_key(key).is_some()).value
        })
    }

    /// Refuses a key that was used in the database, of which the Raft log does not know.
    async fn check_key(&self, key: Option<&ScopedKey>) -> Result {
        let Some(key) = key else { return Ok(()) };
        key_reused_if(self.accounts.has_stored_response(key).await)
    }
}

/// Fails if a reply is the stored one for a different request with the same key.
fn key_reused_if(is_other: bool) -> Result {
    if is_other { Err(Rejection::KeyReused.into()) } else { Ok(()) }
}
