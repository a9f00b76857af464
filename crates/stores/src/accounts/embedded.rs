//! Accounts stored in the replicated state machine. Every node has a copy.

use std::collections::HashMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::value::RawValue;
use serverv2_machine::{
    BindEmail, CheckCode, Command, CreateCode, CreateGuestWithTokens, CreatePlayer, Email, Issued,
    OpenSession, Player, PlayerId, Purpose, RecoverPlayer, RefreshTokens, RenamePlayer, Request,
    ScopedKey, TokenLifetimes, UnbindEmail,
};
use serverv2_raft::Cluster;
use tokio::time::timeout;

use super::{Accounts, EmailBinding, NewCode, StoreError, StoreFuture, SubmittedCode};
use crate::credentials::CodeKey;

/// Timeout for a linearizable read, after which the local replica is used if it has the account.
const LINEARIZABLE_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The [`Accounts`] backend that stores accounts in the state machine.
pub struct EmbeddedAccounts {
    cluster: Cluster,
    /// Key for hashing codes. The Raft log contains only the hashes.
    codes: Arc<CodeKey>,
}

impl EmbeddedAccounts {
    /// Creates the backend for this cluster.
    pub fn new(cluster: Cluster, codes: Arc<CodeKey>) -> Self {
        Self { cluster, codes }
    }

    async fn propose<R: Request>(
        &self,
        request: R,
        key: Option<ScopedKey>,
    ) -> Result<R::Reply, StoreError> {
        Ok(self.cluster.propose(request, key).await?.reply)
    }

    /// Reads the account linearizably, because a client that registers or renames itself through one node may query
    /// another immediately. Without a quorum, falls back to the local replica. An account is never reported as missing
    /// without confirmation from the leader.
    async fn find(&self, id: PlayerId) -> Result<Option<Player>, StoreError> {
        let read = self.cluster.read_linearizable(|_, records| records.player(id));
        tokio::pin!(read);
        let read_local = || self.cluster.read(|_, records| records.player(id)).value;
        match timeout(LINEARIZABLE_READ_TIMEOUT, &mut read).await {
            Ok(Ok(found)) => Ok(found.value),
            Ok(Err(error)) => read_local().map(Some).ok_or_else(|| error.into()),
            Err(_) => match read_local() {
                Some(account) => Ok(Some(account)),
                None => Ok(read.await?.value),
            },
        }
    }
}

impl Accounts for EmbeddedAccounts {
    fn player(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>> {
        Box::pin(self.find(id))
    }

    fn player_for_auth(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>> {
        Box::pin(self.find(id))
    }

    fn player_by_email(&self, email: Email) -> StoreFuture<'_, Option<Player>> {
        // It may have just been bound through another node.
        Box::pin(async move {
            let read =
                |_: &_, records: &dyn serverv2_machine::Records| records.player_by_email(&email);
            Ok(self.cluster.read_linearizable(read).await?.value)
        })
    }

    fn names(&self, players: Vec<PlayerId>) -> StoreFuture<'_, HashMap<PlayerId, Arc<str>>> {
        let names = self.cluster.read(|_, records| {
            let known = players.into_iter().filter_map(|id| records.player(id));
            known.map(|player| (player.id, player.name)).collect()
        });
        Box::pin(ready(Ok(names.value)))
    }

    fn create_guest(&self, guest: CreatePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player> {
        Box::pin(self.propose(guest, key))
    }

    fn create_guest_with_tokens(
        &self,
        guest: CreatePlayer,
        lifetimes: TokenLifetimes,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued> {
        Box::pin(self.propose(CreateGuestWithTokens { guest, lifetimes }, key))
    }

    fn has_stored_response<'a>(&'a self, _key: &'a ScopedKey) -> BoxFuture<'a, bool> {
        Box::pin(ready(false))
    }

    fn rename(&self, rename: RenamePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player> {
        Box::pin(self.propose(rename, key))
    }

    fn refresh_tokens(
        &self,
        refresh: RefreshTokens,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued> {
        Box::pin(self.propose(refresh, key))
    }

    fn create_code(&self, code: NewCode) -> StoreFuture<'_, Option<Player>> {
        let NewCode { email, purpose, player, source, code, limits } = code;
        let hash = self.codes.hash(&email, purpose, &code);
        let to = email.clone();
        let create = CreateCode { email, purpose, player, source, hash, limits };
        Box::pin(async move {
            self.propose(create, None).await?;
            let read = self.cluster.read(|_, records| match purpose {
                Purpose::Bind => player.and_then(|player| records.player(player)),
                Purpose::Recover => records.player_by_email(&to),
            });
            Ok(read.value)
        })
    }

    fn check_code(&self, code: SubmittedCode) -> StoreFuture<'_, ()> {
        let SubmittedCode { email, purpose, code } = code;
        let hash = self.codes.hash(&email, purpose, &code);
        Box::pin(
            async move { self.propose(CheckCode { email, purpose, hash }, None).await.map(|_| ()) },
        )
    }

    fn bind_email(&self, binding: EmailBinding) -> StoreFuture<'_, Issued> {
        let EmailBinding { player, authenticated, code, lifetimes } = binding;
        let SubmittedCode { email, purpose, code } = code;
        let hash = self.codes.hash(&email, purpose, &code);
        Box::pin(self.propose(BindEmail { player, authenticated, email, hash, lifetimes }, None))
    }

    fn recover(&self, code: SubmittedCode, lifetimes: TokenLifetimes) -> StoreFuture<'_, Issued> {
        let SubmittedCode { email, purpose, code } = code;
        let hash = self.codes.hash(&email, purpose, &code);
        Box::pin(self.propose(RecoverPlayer { email, hash, lifetimes }, None))
    }

    fn unbind_email(&self, player: PlayerId) -> StoreFuture<'_, ()> {
        Box::pin(async move { self.propose(UnbindEmail { player }, None).await.map(|_| ()) })
    }

    fn erase(&self, _player: PlayerId) -> StoreFuture<'_, u64> {
        // The state machine has already erased the player.
        Box::pin(ready(Ok(0)))
    }

    fn metadata(&self, _player: PlayerId) -> StoreFuture<'_, Option<Box<RawValue>>> {
        Box::pin(async { Ok(None) })
    }

    fn open_session_command(&self, open: OpenSession, _player: &Player) -> Command {
        open.into()
    }

    fn invalidate(&self, _player: PlayerId) {}

    fn invalidate_all(&self) {}
}
