//! Links between players and their ids in a studio's own login. They are stored in the cluster's records even if
//! accounts are external.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};

use crate::ids::PlayerId;
use crate::records::{KeyKind, Records};

fn id_key(external_id: &str) -> Vec<u8> {
    KeyKind::EXTERNAL_ID.key(&[&Sha256::digest(external_id)])
}

fn player_key(player: PlayerId) -> Vec<u8> {
    KeyKind::PLAYER_LINK.key(&[player.as_str().as_bytes()])
}

/// Returns the player who has this external id.
pub fn linked_player(records: &dyn Records, external_id: &str) -> Option<PlayerId> {
    std::str::from_utf8(&records.get(&id_key(external_id))?).ok()?.parse().ok()
}

/// Returns a player's external id.
pub fn external_id(records: &dyn Records, player: PlayerId) -> Option<Arc<str>> {
    records.get(&player_key(player)).map(|value| String::from_utf8_lossy(&value).into())
}

pub(crate) fn put(records: &mut dyn Records, player: PlayerId, external_id: &str) {
    records.set(id_key(external_id), Some(player.as_str().as_bytes().into()));
    records.set(player_key(player), Some(external_id.as_bytes().into()));
}

pub(crate) fn remove(records: &mut dyn Records, player: PlayerId) {
    if let Some(id) = external_id(records, player) {
        records.set(id_key(&id), None);
        records.set(player_key(player), None);
    }
}
