//! Adds the tokens themselves to `session:*` if the operator enables `REDIS_SESSION_TOKENS`. Anyone who can read that
//! Redis can then act as any logged-in player.
//!
//! The cluster stores no tokens. They are signed again from the data in the Raft log, which gives identical tokens as
//! long as the player's account is unchanged. If the player cannot be looked up, the login is mirrored without tokens
//! until its next write.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use serverv2_machine::{Issued, Player, PlayerId};
use tracing::debug;

use super::project::MirrorWrite;
use crate::accounts::Accounts;
use crate::credentials::{SignedPair, TokenKeys};

/// Number of players looked up concurrently.
const LOOKUP_CONCURRENCY: usize = 32;

/// Signs the tokens of mirrored logins.
pub struct MirrorTokenSigner {
    /// The signing keys.
    pub keys: Arc<TokenKeys>,
    /// Account storage, for looking up the players.
    pub accounts: Arc<dyn Accounts>,
}

impl MirrorTokenSigner {
    /// Adds the signed tokens to the logins among these writes.
    pub(super) async fn sign(&self, writes: &mut [MirrorWrite]) {
        let owners = writes.iter().filter_map(|write| match write {
            MirrorWrite::Login(login) => Some((login.player, None)),
            _ => None,
        });
        let mut players: BTreeMap<PlayerId, Option<Player>> = owners.collect();
        let ids: Vec<PlayerId> = players.keys().copied().collect();
        for chunk in ids.chunks(LOOKUP_CONCURRENCY) {
            let lookups = chunk.iter().map(|id| async move { (*id, self.player(*id).await) });
            players.extend(join_all(lookups).await);
        }
        for write in writes {
            if let MirrorWrite::Login(login) = write
                && let Some(Some(player)) = players.get(&login.player)
            {
                let issued = Issued { player: player.clone(), pair: login.pair };
                let SignedPair { access, refresh } = self.keys.sign(&issued);
                login.fields.extend([("accessToken", access), ("refreshToken", refresh)]);
            }
        }
    }

    async fn player(&self, id: PlayerId) -> Option<Player> {
        let found = self.accounts.player(id).await;
        found.inspect_err(|error| debug!(%error, "mirroring a login without its tokens")).ok()?
    }
}
