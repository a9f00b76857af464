//! Token families and revocations in the records, from [`STORED_LOGINS_LEVEL`](crate::levels::STORED_LOGINS_LEVEL) on.
//!
//! Families are indexed by player. Families and revocations share one index by expiry, because a family is removed when
//! it is revoked.

use serde::de::DeserializeOwned;

use super::{Revocation, TokenFamily};
use crate::clock::LogTime;
use crate::codec;
use crate::erasures::player_in;
use crate::ids::{FamilyId, PlayerId};
use crate::records::{Counter, KeyKind, KeyValue, Order, Records, counter_key, number};
use crate::reports::ReportReader as _;

/// Format version of a stored family or revocation.
const FORMAT: u8 = 1;

fn family_key(id: FamilyId) -> Vec<u8> {
    KeyKind::LOGIN.key(&[id.as_bytes()])
}

fn player_key(player: PlayerId, id: FamilyId) -> Vec<u8> {
    KeyKind::PLAYER_LOGIN.key(&[player.as_str().as_bytes(), id.as_bytes()])
}

fn revocation_key(id: FamilyId) -> Vec<u8> {
    KeyKind::REVOCATION.key(&[id.as_bytes()])
}

fn end_key(end: LogTime, id: FamilyId) -> Vec<u8> {
    KeyKind::LOGIN_END.key(&[&end.0.to_be_bytes(), id.as_bytes()])
}

fn decode<T: DeserializeOwned>(records: &dyn Records, value: &[u8]) -> T {
    codec::decode_record(FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
}

/// Iterates over the records of one kind whose keys are greater than `after`.
fn records_after(
    records: &dyn Records,
    kind: KeyKind,
    after: Option<Vec<u8>>,
) -> impl Iterator<Item = KeyValue> {
    let (first, last) = kind.span(&[]);
    let found = records.range(after.as_ref().unwrap_or(&first), &last, Order::Ascending);
    found.filter(move |(key, _)| Some(key) != after.as_ref())
}

pub(super) fn family(records: &dyn Records, id: FamilyId) -> Option<TokenFamily> {
    records.get(&family_key(id)).map(|value| decode(records, &value))
}

pub(super) fn revocation(records: &dyn Records, id: FamilyId) -> Option<Revocation> {
    records.get(&revocation_key(id)).map(|value| decode(records, &value))
}

/// Returns the number of families and of revocations.
pub(super) fn counts(records: &dyn Records) -> [usize; 2] {
    let count = |counter| usize::try_from(records.counter(counter)).unwrap_or(usize::MAX);
    [Counter::Logins, Counter::Revocations].map(count)
}

/// Returns a player's families, least recently refreshed first.
pub(super) fn families_of(records: &dyn Records, player: PlayerId) -> Vec<(FamilyId, TokenFamily)> {
    let (from, to) = KeyKind::PLAYER_LOGIN.span(&[player.as_str().as_bytes()]);
    let keys = records.range(&from, &to, Order::Ascending);
    let ids = keys.filter_map(|(key, _)| FamilyId::at_end_of(&key));
    let mut families: Vec<_> = ids.filter_map(|id| Some((id, family(records, id)?))).collect();
    families.sort_by_key(|(id, family)| (family.refreshed, *id));
    families
}

/// Iterates over the owners of all families in id order, starting after this player. A player appears once per family.
pub(super) fn owners_after(
    records: &dyn Records,
    after: Option<PlayerId>,
) -> impl Iterator<Item = PlayerId> {
    let after = after.map(|player| KeyKind::PLAYER_LOGIN.span(&[player.as_str().as_bytes()]).1);
    records_after(records, KeyKind::PLAYER_LOGIN, after).filter_map(|(key, _)| player_in(&key, 0))
}

/// Iterates over the revocations in the order of their families, starting after this one.
pub(super) fn revocations_after(
    records: &dyn Records,
    after: Option<FamilyId>,
) -> impl Iterator<Item = Revocation> {
    let found = records_after(records, KeyKind::REVOCATION, after.map(revocation_key));
    found.map(move |(_, value)| decode(records, &value))
}

/// Adds a family that is not stored yet.
pub(super) fn insert_family(records: &mut dyn Records, id: FamilyId, family: &TokenFamily) {
    records.set(family_key(id), Some(codec::encode(FORMAT, family).into()));
    set_flag(records, player_key(family.player, id), true);
    set_flag(records, end_key(family.end, id), true);
    add(records, Counter::Logins, 1);
}

pub(super) fn remove_family(records: &mut dyn Records, id: FamilyId) -> Option<TokenFamily> {
    let family = family(records, id)?;
    records.set(family_key(id), None);
    set_flag(records, player_key(family.player, id), false);
    set_flag(records, end_key(family.end, id), false);
    add(records, Counter::Logins, -1);
    Some(family)
}

/// Adds a revocation that is not stored yet.
pub(super) fn insert_revocation(records: &mut dyn Records, id: FamilyId, revocation: Revocation) {
    records.set(revocation_key(id), Some(codec::encode(FORMAT, &revocation).into()));
    set_flag(records, end_key(revocation.end, id), true);
    add(records, Counter::Revocations, 1);
}

pub(super) fn remove_revocation(records: &mut dyn Records, id: FamilyId) {
    if let Some(revocation) = revocation(records, id) {
        records.set(revocation_key(id), None);
        set_flag(records, end_key(revocation.end, id), false);
        add(records, Counter::Revocations, -1);
    }
}

/// Removes up to `limit` families and revocations whose tokens have all expired.
pub(super) fn remove_expired(records: &mut dyn Records, now: LogTime, limit: usize) {
    let (first, _) = KeyKind::LOGIN_END.span(&[]);
    let (_, last) = KeyKind::LOGIN_END.span(&[&now.0.to_be_bytes()]);
    let expired = records.range(&first, &last, Order::Ascending).take(limit);
    for id in expired.filter_map(|(key, _)| FamilyId::at_end_of(&key)).collect::<Vec<_>>() {
        remove_family(records, id);
        remove_revocation(records, id);
    }
}

fn set_flag(records: &mut dyn Records, key: Vec<u8>, is_set: bool) {
    records.set(key, is_set.then(|| [1][..].into()));
}

fn add(records: &mut dyn Records, counter: Counter, change: i64) {
    let count = records.counter(counter).saturating_add_signed(change);
    records.set(counter_key(counter), (count > 0).then(|| number(count)));
}
