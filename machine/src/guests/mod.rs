//! What it takes to act as a guest: their token, their secret id, or, for an *open* guest, only their public id. This is
//! stored in the cluster's records even if accounts are external.

pub(crate) mod commands;
pub(crate) mod expiry;
pub(crate) mod visits;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use self::visits::VisitsView;
use crate::clock::WallTime;
use crate::codec;
use crate::erasures::ErasuresView;
use crate::ids::{InvalidId, NanoId, PlayerId};
use crate::records::{self, KeyKind, Records, Single, single_key};

/// Format version of a stored [`GuestAccess`] or [`Binding`].
const FORMAT: u8 = 1;

/// The id that a client without tokens keeps in place of its player's public id. Only its hash is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SecretId(NanoId);

impl SecretId {
    /// The beginning of every secret id. About one in 260,000 public ids begins with it too.
    pub const PREFIX: &str = "sk_";

    /// Creates a secret id with 108 bits of these bytes.
    pub fn from_entropy(bytes: &[u8; 32]) -> Self {
        let random = NanoId::from_entropy(bytes);
        let text = [Self::PREFIX, &random.as_str()[Self::PREFIX.len()..]].concat();
        Self(text.parse().expect("the prefix has only characters of an id"))
    }

    /// Returns the id in its wire form.
    pub fn reveal(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the hash under which it is stored.
    pub fn hash(&self) -> [u8; 32] {
        Sha256::digest(self.reveal()).into()
    }

    /// Returns the player who has this secret id.
    pub fn player(&self, records: &dyn Records) -> Option<PlayerId> {
        holder(records, &self.hash())
    }
}

impl FromStr for SecretId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        if text.starts_with(Self::PREFIX) { text.parse().map(Self) } else { Err(InvalidId) }
    }
}

impl fmt::Debug for SecretId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretId(..)")
    }
}

/// How a player has access to their account, apart from tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestAccess {
    /// The hashes of their secret ids, oldest first.
    pub secrets: Vec<[u8; 32]>,
    /// Whether somebody has asked to bind an email address with the public id alone. The tokens and secret ids that
    /// followed may be a stranger's.
    pub is_unproven: bool,
}

impl GuestAccess {
    /// Returns that of a player.
    pub fn of(records: &dyn Records, player: PlayerId) -> Self {
        let decode = |value: records::Value| {
            codec::decode_record(FORMAT, &value).unwrap_or_else(|error| records.unreadable(&error))
        };
        records.get(&access_key(player)).map(decode).unwrap_or_default()
    }

    /// Replaces that of a player.
    pub(crate) fn store(&self, records: &mut dyn Records, player: PlayerId) {
        let before = Self::of(records, player);
        if before == *self {
            return;
        }
        before.secrets.iter().for_each(|hash| records.set(secret_key(hash), None));
        for hash in &self.secrets {
            records.set(secret_key(hash), Some(player.as_str().as_bytes().into()));
        }
        let value = (*self != Self::default()).then(|| codec::encode(FORMAT, self).into());
        records.set(access_key(player), value);
    }
}

/// A player's latest binding of an email address in an external database, which may lose it or its end. A later state
/// compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Binding {
    /// When the address was bound, by the database's clock.
    pub at: WallTime,
    /// Whether it has been unbound since.
    pub is_undone: bool,
}

impl Binding {
    /// Returns that of a player.
    pub fn of(records: &dyn Records, player: PlayerId) -> Option<Self> {
        records.get(&binding_key(player)).map(|value| Self::decode(records, &value))
    }

    /// Returns the earliest time at which an address that still counts can have been bound.
    pub fn valid_from(self) -> WallTime {
        WallTime(self.at.0.saturating_add(self.is_undone.into()))
    }

    pub(crate) fn decode(records: &dyn Records, value: &[u8]) -> Self {
        codec::decode_record(FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
    }

    pub(crate) fn store(self, records: &mut dyn Records, player: PlayerId) {
        records.set(binding_key(player), Some(codec::encode(FORMAT, &self).into()));
    }
}

fn key(player: PlayerId) -> Vec<u8> {
    KeyKind::PROTECTED_GUEST.key(&[player.as_str().as_bytes()])
}

fn access_key(player: PlayerId) -> Vec<u8> {
    KeyKind::GUEST_ACCESS.key(&[player.as_str().as_bytes()])
}

fn binding_key(player: PlayerId) -> Vec<u8> {
    KeyKind::BINDING.key(&[player.as_str().as_bytes()])
}

fn secret_key(hash: &[u8; 32]) -> Vec<u8> {
    KeyKind::SECRET_ID.key(&[hash])
}

/// Returns the player who has the secret id with this hash.
pub(crate) fn holder(records: &dyn Records, hash: &[u8; 32]) -> Option<PlayerId> {
    std::str::from_utf8(&records.get(&secret_key(hash))?).ok()?.parse().ok()
}

/// Returns whether this player needs a token even without an email address.
pub fn is_protected(records: &dyn Records, player: PlayerId) -> bool {
    records.get(&key(player)).is_some()
}

/// Returns whether this player has a secret id, and so cannot be reached by their public id alone.
pub fn has_secret_id(records: &dyn Records, player: PlayerId) -> bool {
    !GuestAccess::of(records, player).secrets.is_empty()
}

/// Returns whether an account without an email address is an open guest's, who has nothing but their public id.
pub fn is_open_guest(records: &dyn Records, player: PlayerId) -> bool {
    !(player.is_bot()
        || player.is_erased()
        || is_protected(records, player)
        || has_secret_id(records, player)
        || VisitsView::new(records).is_retired(player)
        || ErasuresView::new(records).contains(player))
}

/// Returns whether the cluster has found that it has no open guests, and has not allowed any since.
pub fn has_no_open_guests(records: &dyn Records) -> bool {
    records.get(&single_key(Single::NoOpenGuests)).is_some()
}

/// Returns whether a record is among those that are needed to count the open guests.
pub fn is_about_guests(key: &[u8]) -> bool {
    [
        KeyKind::PLAYER,
        KeyKind::PROTECTED_GUEST,
        KeyKind::GUEST_ACCESS,
        KeyKind::RETIRED_GUEST,
        KeyKind::ERASED,
        KeyKind::SINGLE,
    ]
    .iter()
    .any(|kind| kind.contains(key))
}

pub(crate) fn protect(records: &mut dyn Records, player: PlayerId) {
    records.set(key(player), Some([1][..].into()));
}

/// Removes all of this about a player whose account is deleted.
pub(crate) fn forget(records: &mut dyn Records, player: PlayerId) {
    records.set(key(player), None);
    records.set(binding_key(player), None);
    GuestAccess::default().store(records, player);
}
