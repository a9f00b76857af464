//! Persistent private rooms, which are shared as a link. The host may be away for long, while they send the link or
//! wait for their friend to open it, and the players swap seats for each rematch.

use crate::ids::PrivateRoomCode;
use crate::records::{KeyKind, Records, number, read_number};

fn key(code: &PrivateRoomCode) -> Vec<u8> {
    KeyKind::PERSISTENT_ROOM.key(&[code.as_str().as_bytes()])
}

/// Returns how long a private room waits for its host, in milliseconds, if it is persistent.
pub(crate) fn wait_ms(records: &dyn Records, code: &PrivateRoomCode) -> Option<u64> {
    records.get(&key(code)).map(|value| read_number(&value))
}

pub(crate) fn put(records: &mut dyn Records, code: &PrivateRoomCode, wait_ms: u64) {
    records.set(key(code), Some(number(wait_ms)));
}

pub(crate) fn remove(records: &mut dyn Records, code: &PrivateRoomCode) {
    if wait_ms(records, code).is_some() {
        records.set(key(code), None);
    }
}
