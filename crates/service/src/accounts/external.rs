//! Logs in the users of a studio's own system (docs/accounts.md).

use serverv2_base::system::random;
use serverv2_machine::{
    BansView, CreatePlayer, ErasuresView, Issued, LinkPlayer, LogInLinked, Player, PlayerId,
    Rejection, WallTime, external_id, linked_player,
};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;

use super::{AccountError, Name, Result};
use crate::Service;

impl Service {
    /// Returns the player with this external id. If there is none, links the guest with this token, or a new player.
    pub async fn link(&self, external_id: &str, guest_token: Option<&str>) -> Result<PlayerId> {
        let linked = || self.cluster.read_linearizable(|_, it| linked_player(it, external_id));
        if let Some(id) = linked().await?.value {
            return Ok(id);
        }
        let now = WallTime(random::wall_ms());
        let ban = self.cluster.read(|_, it| BansView::new(it).for_external_id(external_id, now));
        if let Some((_, ban)) = ban.value {
            return Err(AccountError::Banned(ban.into()));
        }
        let player = match (self.accounts.stored_link(external_id).await?, guest_token) {
            (Some(player), _) => player,
            (None, Some(token)) => {
                let claims = self.verify_token(token).await;
                let guest = claims.and_then(|it| self.check_proven(it.player).map(|()| it.player));
                guest.map_err(|error| AccountError::GuestToken(error.into()))?
            }
            (None, None) if self.cluster.is_space_low() => return Err(AccountError::SpaceLow),
            (None, None) => PlayerId(random::nano_id()),
        };
        let command = LinkPlayer { player, external_id: external_id.into() };
        self.cluster.propose(command, None).await.map_err(conflict)?;
        // A concurrent call may have linked another player.
        Ok(linked().await?.value.ok_or(StoreError::NoCluster)?)
    }

    /// Issues tokens for the player whom [`link`](Self::link) has returned, after giving them this name.
    pub async fn log_in_linked(
        &self,
        id: PlayerId,
        external_id: &str,
        name: Option<Name>,
    ) -> Result<Issued> {
        let (player, lifetimes) = (self.account(id, name).await?, self.settings.auth.lifetimes());
        match self.accounts.store_link(id, external_id).await {
            // The next login stores it.
            Ok(()) | Err(StoreError::NoDatabase) => {}
            Err(error) => return Err(error.into()),
        }
        let issued = self.cluster.propose(LogInLinked { player, lifetimes }, None).await;
        Ok(issued.map_err(conflict)?.reply)
    }

    /// Returns the account with this name, and creates it if it does not exist.
    async fn account(&self, id: PlayerId, name: Option<Name>) -> Result<Player> {
        if self.cluster.read(|_, it| ErasuresView::new(it).contains(id)).value {
            return Err(AccountError::BeingErased);
        }
        let found = self.accounts.player(id).await;
        if found == Err(StoreError::NoDatabase)
            && let Some(seated) =
                self.cluster.read(|it, records| it.seated_account(records, id)).value
        {
            return Ok(seated);
        }
        let player = if let Some(player) = found? {
            player
        } else {
            let unnamed = || format!("Player {}", &id.as_str()[..8]).into();
            let name = name.as_ref().map_or_else(unnamed, |it| it.0.clone());
            match self.accounts.create_guest(CreatePlayer { player: id, name }, None).await {
                Ok(created) => return Ok(created),
                // A concurrent call or a repair may have created it.
                Err(error) => self.accounts.player(id).await.ok().flatten().ok_or(error)?,
            }
        };
        match name.filter(|name| name.0 != player.name) {
            Some(name) => self.rename(id, name, None).await,
            None => Ok(player),
        }
    }

    /// Refuses a player whose name and login belong to the studio.
    pub fn check_own_account(&self, player: PlayerId) -> Result {
        let is_refused = self.settings.auth.is_external_login_only
            && self.cluster.read(|_, records| external_id(records, player).is_some()).value;
        if is_refused { Err(AccountError::StudioAccount) } else { Ok(()) }
    }
}

fn conflict(error: ProposeError) -> AccountError {
    match error {
        ProposeError::Rejected(Rejection::PlayerExists) => AccountError::AlreadyLinked,
        ProposeError::Rejected(Rejection::PlayerUnknown) => AccountError::BeingErased,
        other => other.into(),
    }
}
