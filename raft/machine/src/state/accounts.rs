//! Where accounts are kept, and what the others see of one.
//!
//! Accounts are among the replicated records, or *outside*: in a database that the shells ask, and that
//! decides what happens to accounts, addresses and codes. The machine then never reads accounts; what it
//! needs to know of one comes inside the command. Sessions, tokens and their revocation, queue and rooms are
//! in the machine either way.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Machine;
use crate::ids::SessionKey;
use crate::records::Records;

/// Where accounts, addresses and codes are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordsHome {
    /// In the replicated records.
    Cluster,
    /// In the database with this id, which it was given when its tables were made.
    Database([u8; 16]),
}

impl fmt::Display for RecordsHome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Database(id) => write!(f, "database {:032x}", u128::from_be_bytes(*id)),
        }
    }
}

impl Machine {
    /// Where accounts are kept, once that is decided.
    pub fn records_home(&self) -> Option<RecordsHome> {
        self.records_home
    }

    /// Whether a database keeps the accounts, and with them reports and statistics.
    pub fn keeps_records_outside(&self) -> bool {
        matches!(self.records_home, Some(RecordsHome::Database(_)))
    }

    /// What others see of a session's player; one that can't be read gets a name made of his id
    /// (contract 3.6).
    pub fn display_name(&self, records: &dyn Records, key: &SessionKey) -> Arc<str> {
        let outside = self.sessions.get(key).and_then(|session| session.name.clone());
        match outside.or_else(|| records.player(key.player).map(|player| player.name)) {
            Some(name) => name,
            None => format!("Player {}", &key.player.as_str()[..8]).into(),
        }
    }
}
