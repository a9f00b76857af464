//! The storage location of accounts, and display names.
//!
//! Accounts are stored either in the replicated records or in an external database. In the latter case the server
//! queries the database, which is authoritative for accounts, email addresses and verification codes. The state machine
//! then never reads accounts; commands carry the account data that it needs. Sessions, tokens, revocations, the queue
//! and rooms are in the state machine either way.

pub(crate) mod codes;
pub(crate) mod commands;
pub(crate) mod external;
pub(crate) mod external_ids;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::clock::WallTime;
use crate::correspondence::CorrespondenceView;
use crate::ids::{PlayerId, SessionKey};
use crate::records::{Player, Records};
use crate::state::Machine;

/// Storage location of accounts, email addresses and verification codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountsLocation {
    /// In the replicated records.
    Cluster,
    /// In the external database with this id, which was assigned when its tables were created.
    Database([u8; 16]),
}

impl fmt::Display for AccountsLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Database(id) => write!(f, "database {:032x}", u128::from_be_bytes(*id)),
        }
    }
}

impl Machine {
    /// Returns the storage location of accounts, once it is decided.
    pub fn accounts_location(&self) -> Option<AccountsLocation> {
        self.accounts_location
    }

    /// Returns whether an external database stores the accounts, and with them the reports and statistics.
    pub fn uses_external_database(&self) -> bool {
        matches!(self.accounts_location, Some(AccountsLocation::Database(_)))
    }

    /// Returns the display name of a session's player, or a name derived from their id if the account cannot be read
    /// (docs/protocol §3.6).
    pub fn display_name(&self, records: &dyn Records, key: &SessionKey) -> Arc<str> {
        let external_name = self.sessions.get(key).and_then(|session| session.name.clone());
        let name = external_name.or_else(|| records.player(key.player).map(|player| player.name));
        match name.or_else(|| CorrespondenceView::new(records).away_name(key.player)) {
            Some(name) => name,
            None => format!("Player {}", &key.player.as_str()[..8]).into(),
        }
    }

    /// Returns what the cluster itself knows of the account of a player who has a running battle: the id and the name. It
    /// stands in while the external database is unreachable, for a client that has proved to be this player.
    pub fn seated_account(&self, records: &dyn Records, id: PlayerId) -> Option<Player> {
        let live = self.rooms.live_of_player(id).flat_map(|(_, room)| &room.setup.players);
        let name = live.filter(|seat| seat.player == id).map(|seat| seat.name.clone()).next();
        let name = name.or_else(|| {
            let view = CorrespondenceView::new(records);
            let battle = view.get(*view.running_of(id).first()?)?;
            Some(battle.names[battle.players.find(|it| *it == id)?].clone())
        })?;
        let at = WallTime::default();
        Some(Player { id, name, created: at, last_login: at, email: None, email_bound: None })
    }
}
