//! Storage for accounts, email addresses and verification codes: one trait with two backends.
//!
//! | Backend | Writes are decided by | Reads come from |
//! |---|---|---|
//! | [`EmbeddedAccounts`] (default) | the state machine, through the Raft log | this node's replica |
//! | [`PostgresAccounts`] (`DATABASE_URL`) | database constraints and transactions | the database |
//!
//! With either backend, sessions and tokens go through the Raft log. For a player stored in a database, the command
//! carries the account data that the state machine needs. A cluster's backend is recorded once in the Raft log
//! ([`open`]); a node configured with a different one refuses to start.
//!
//! A rejection is returned as a value. If no quorum or no database is reachable, the result is
//! [`StoreError::NoCluster`] or [`StoreError::NoDatabase`]: a write may have been applied, and can be retried with
//! the same idempotency key.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::value::RawValue;
use serverv2_config::DatabaseSettings;
use serverv2_machine::{
    AccountsLocation, CodeLimits, Command, CreatePlayer, Email, Issued, OpenSession, Player,
    PlayerId, Purpose, RefreshTokens, Rejection, RenamePlayer, ScopedKey, SetAccountsLocation,
    TokenLifetimes,
};
use serverv2_raft::{Cluster, ProposeError};

use crate::credentials::CodeKey;

mod embedded;
pub mod expiry;
pub mod open_guests;
pub mod postgres;

pub use embedded::EmbeddedAccounts;
pub(crate) use postgres::Database;
pub use postgres::{DatabaseError, PostgresAccounts};

/// Delay between attempts to record the account backend in the Raft log.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Error of a [`Accounts`] operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The request was rejected and had no effect.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// No quorum responded in time. The write may have been applied.
    #[error("the cluster did not respond in time")]
    NoCluster,
    /// The database is unreachable or too slow. The write may have been applied.
    #[error("the database did not respond in time")]
    NoDatabase,
    /// The request is too large to be proposed.
    #[error("the request is too large")]
    TooLarge,
    /// The database rejected a valid request; the cause is logged. Nothing was changed.
    #[error("the database rejected the request")]
    Failed,
}

impl From<&ProposeError> for StoreError {
    fn from(error: &ProposeError) -> Self {
        match error {
            ProposeError::Rejected(rejection) => Self::Rejected(rejection.clone()),
            ProposeError::Busy | ProposeError::Unknown | ProposeError::Stopped => Self::NoCluster,
            ProposeError::TooLarge => Self::TooLarge,
        }
    }
}

impl From<ProposeError> for StoreError {
    fn from(error: ProposeError) -> Self {
        Self::from(&error)
    }
}

/// Future returned by [`Accounts`] methods.
pub type StoreFuture<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// A verification code to be stored.
#[derive(Clone, Debug)]
pub struct NewCode {
    /// The recipient's email address.
    pub email: Email,
    /// The purpose of the code.
    pub purpose: Purpose,
    /// The player who wants to bind the email address. Required when the purpose is binding.
    pub player: Option<PlayerId>,
    /// The network source of the request, used for rate limiting.
    pub source: Arc<str>,
    /// The code in plain text.
    pub code: String,
    /// Limits on the number of codes issued.
    pub limits: CodeLimits,
}

/// A verification code submitted by a client.
#[derive(Clone, Debug)]
pub struct SubmittedCode {
    /// The email address to which the code was sent.
    pub email: Email,
    /// The purpose for which the code must be valid.
    pub purpose: Purpose,
    /// The code in plain text.
    pub code: String,
}

/// A request to bind an email address, with the code that verifies it.
#[derive(Clone, Debug)]
pub struct EmailBinding {
    /// The player to bind the email address to.
    pub player: PlayerId,
    /// Whether the player presented a token. Required for a registered player.
    pub authenticated: bool,
    /// The email address and its code.
    pub code: SubmittedCode,
    /// Lifetimes of the first token pair.
    pub lifetimes: TokenLifetimes,
}

/// Account storage. Every backend uses the state machine's rejections.
pub trait Accounts: Send + Sync {
    /// Returns the current account, even if it was just created through another node.
    fn player(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>>;

    /// Returns the account for authenticating a connection. A guest may have just registered through another node.
    fn player_for_auth(&self, id: PlayerId) -> StoreFuture<'_, Option<Player>>;

    /// Returns the account to which this email address is currently bound.
    fn player_by_email(&self, email: Email) -> StoreFuture<'_, Option<Player>>;

    /// Returns the current names of these players, omitting those without an account.
    fn names(&self, players: Vec<PlayerId>) -> StoreFuture<'_, HashMap<PlayerId, Arc<str>>>;

    /// Creates a guest, at most once per idempotency key.
    fn create_guest(&self, guest: CreatePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player>;

    /// Creates a guest and their first token pair, at most once per idempotency key.
    fn create_guest_with_tokens(
        &self,
        guest: CreatePlayer,
        lifetimes: TokenLifetimes,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued>;

    /// Returns whether a response is stored for this idempotency key outside the Raft log, where the state machine
    /// cannot see it. Returns `false` while the database is unreachable, so that a logout does not wait for it.
    fn has_stored_response<'a>(&'a self, key: &'a ScopedKey) -> BoxFuture<'a, bool>;

    /// Renames a player, at most once per idempotency key.
    fn rename(&self, rename: RenamePlayer, key: Option<ScopedKey>) -> StoreFuture<'_, Player>;

    /// Issues the next token pair, at most once per idempotency key.
    fn refresh_tokens(
        &self,
        refresh: RefreshTokens,
        key: Option<ScopedKey>,
    ) -> StoreFuture<'_, Issued>;

    /// Stores the code, replacing any earlier one for the same email address and purpose. Returns the player to greet
    /// by name in the email.
    fn create_code(&self, code: NewCode) -> StoreFuture<'_, Option<Player>>;

    /// Checks a code. A wrong code counts as a failed attempt.
    fn check_code(&self, code: SubmittedCode) -> StoreFuture<'_, ()>;

    /// Binds the email address to the player, who becomes registered. Consumes the code.
    fn bind_email(&self, binding: EmailBinding) -> StoreFuture<'_, Issued>;

    /// Issues tokens to the owner of the email address. Consumes the code.
    fn recover(&self, code: SubmittedCode, lifetimes: TokenLifetimes) -> StoreFuture<'_, Issued>;

    /// Turns a registered player back into a guest.
    fn unbind_email(&self, player: PlayerId) -> StoreFuture<'_, ()>;

    /// Removes all data that this backend stores about a player, including their part of battle records. Returns the
    /// number of battles affected.
    fn erase(&self, player: PlayerId) -> StoreFuture<'_, u64>;

    /// Returns the JSON metadata that the operator stores in the account's row.
    fn metadata(&self, player: PlayerId) -> StoreFuture<'_, Option<Box<RawValue>>>;

    /// Returns the player who has this external id according to the database, which remembers more than a backup.
    fn stored_link<'a>(&'a self, _external_id: &'a str) -> StoreFuture<'a, Option<PlayerId>> {
        Box::pin(async { Ok(None) })
    }

    /// Copies a link between a player and an external id to the database.
    fn store_link<'a>(&'a self, _player: PlayerId, _external_id: &'a str) -> StoreFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Builds the command that opens a session for this player.
    fn open_session_command(&self, open: OpenSession, player: &Player) -> Command;

    /// Invalidates the cached account of this player.
    fn invalidate(&self, player: PlayerId);

    /// Invalidates all cached accounts.
    fn invalidate_all(&self);
}

/// Error returned by [`open`]. The node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OpenAccountsError {
    /// The settings name a different backend than the cluster uses.
    #[error("{0}")]
    BackendMismatch(&'static str),
    /// The database cannot be used.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The node stopped before the backend was recorded.
    #[error("the node stopped before the cluster chose where to store accounts")]
    Stopped,
}

const DATABASE_URL_MISSING: &str = "this cluster stores its players in a PostgreSQL database, but this node has none configured: set DATABASE_URL as \
 on the other nodes. (Players cannot be moved from the database into the cluster.)";
const DATABASE_URL_UNEXPECTED: &str = "DATABASE_URL is set, but this cluster stores its players in its embedded records: unset it. To use the players \
 in the database, start a new cluster with empty data directories";
/// Error message for the wrong database. Also used when the mismatch is detected after startup.
const OTHER_DATABASE: &str = "DATABASE_URL points to a different database than the one that stores this cluster's players: set it as on the \
 other nodes";

/// The result of [`open`].
pub struct OpenedAccounts {
    /// The account storage.
    pub accounts: Arc<dyn Accounts>,
    /// The database that stores the accounts, if any.
    pub database: Option<Arc<Database>>,
}

/// Opens the configured backend and records it in the Raft log as the cluster's backend.
pub fn open<'a>(
    cluster: &'a Cluster,
    settings: &'a DatabaseSettings,
    codes: Arc<CodeKey>,
) -> BoxFuture<'a, Result<OpenedAccounts, OpenAccountsError>> {
    Box::pin(async move {
        let (recorded, players) = cluster
            .read(|machine, records| (machine.accounts_location(), records.player_count()))
            .value;
        let Some(target) = &settings.target else {
            record_backend(cluster, AccountsLocation::Cluster).await?;
            let accounts = Arc::new(EmbeddedAccounts::new(cluster.clone(), codes));
            return Ok(OpenedAccounts { accounts, database: None });
        };
        // Check before anything is created in the database.
        if recorded == Some(AccountsLocation::Cluster) || (recorded.is_none() && players > 0) {
            return Err(OpenAccountsError::BackendMismatch(DATABASE_URL_UNEXPECTED));
        }
        let expected = match recorded {
            Some(AccountsLocation::Database(id)) => Some(id),
            Some(AccountsLocation::Cluster) | None => None,
        };
        let database =
            PostgresAccounts::open(cluster.clone(), target.clone(), settings, codes, expected)
                .await?;
        if let Some(id) = database.id() {
            record_backend(cluster, AccountsLocation::Database(id)).await?;
        }
        let connections = Some(database.connections());
        Ok(OpenedAccounts { accounts: Arc::new(database), database: connections })
    })
}

async fn record_backend(
    cluster: &Cluster,
    backend: AccountsLocation,
) -> Result<(), OpenAccountsError> {
    loop {
        let recorded = cluster.read(|machine, _| machine.accounts_location()).value;
        match (recorded, backend) {
            (Some(recorded), backend) if recorded == backend => return Ok(()),
            (Some(AccountsLocation::Database(_)), AccountsLocation::Cluster) => {
                return Err(OpenAccountsError::BackendMismatch(DATABASE_URL_MISSING));
            }
            (Some(AccountsLocation::Database(_)), AccountsLocation::Database(_)) => {
                return Err(OpenAccountsError::BackendMismatch(OTHER_DATABASE));
            }
            (Some(AccountsLocation::Cluster), _) => {
                return Err(OpenAccountsError::BackendMismatch(DATABASE_URL_UNEXPECTED));
            }
            (None, _) => {}
        }
        match cluster.propose(SetAccountsLocation { location: backend }, None).await {
            Ok(_) => {}
            // Another node recorded a different backend first, or players already exist.
            Err(ProposeError::Rejected(Rejection::WrongAccountStore)) => {
                let recorded = cluster.read(|machine, _| machine.accounts_location()).value;
                if recorded.is_none() {
                    return Err(OpenAccountsError::BackendMismatch(DATABASE_URL_UNEXPECTED));
                }
            }
            Err(ProposeError::Stopped) => return Err(OpenAccountsError::Stopped),
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}
