//! The leaderboard index in the records: ordered by rating, then by games played, both descending.
//!
//! Players are counted per rating and per block of ratings. Computing a rank or seeking to a large offset therefore
//! takes a sum of a few dozen counters.

use sha2::{Digest as _, Sha256};

use super::rows::Rating;
use crate::ids::{PlayerId, RuleSetId};
use crate::records::{KeyKind, Order, Records, number, read_number};

/// Number of consecutive rating values in a block.
const BLOCK_WIDTH: u32 = 64;

/// Key byte of the counters that count the players in a block.
const PER_BLOCK: u8 = 0;

/// Key byte of the counters that count the players with one rating value.
const PER_RATING: u8 = 1;

/// Hashes a rule set id, because all keys of a kind have the same length and ids do not.
pub(super) fn rule_set_key(rule_set: &RuleSetId) -> [u8; 8] {
    let mut key = [0; 8];
    key.copy_from_slice(&Sha256::digest(rule_set.as_str())[..8]);
    key
}

fn rank_key(set_key: [u8; 8], rating: &Rating, player: PlayerId) -> Vec<u8> {
    let (value, games) = (descending(rating.value), u32::MAX - rating.games());
    KeyKind::RATING_RANK.key(&[
        &set_key,
        &value.to_be_bytes(),
        &games.to_be_bytes(),
        player.as_str().as_bytes(),
    ])
}

/// Inverts a rating, so that higher ratings sort first.
fn descending(rating: u32) -> u16 {
    u16::MAX - u16::try_from(rating).unwrap_or(u16::MAX)
}

fn count_key(set_key: [u8; 8], granularity: u8, bucket: u32) -> Vec<u8> {
    KeyKind::RATING_COUNT.key(&[&set_key, &[granularity], &descending(bucket).to_be_bytes()])
}

/// Updates the index for a new or changed rating.
pub(super) fn update(
    records: &mut dyn Records,
    player: PlayerId,
    set_key: [u8; 8],
    before: Option<&Rating>,
    after: &Rating,
) {
    if let Some(before) = before {
        records.set(rank_key(set_key, before, player), None);
    }
    records.set(rank_key(set_key, after, player), Some([1][..].into()));
    for (granularity, width) in [(PER_BLOCK, BLOCK_WIDTH), (PER_RATING, 1)] {
        let (from, to) = (before.map(|before| before.value / width), after.value / width);
        if from == Some(to) {
            continue;
        }
        if let Some(from) = from {
            adjust_count(records, count_key(set_key, granularity, from), -1);
        }
        adjust_count(records, count_key(set_key, granularity, to), 1);
    }
}

/// Removes a player's rating from the index.
pub(super) fn remove(
    records: &mut dyn Records,
    player: PlayerId,
    set_key: [u8; 8],
    before: &Rating,
) {
    records.set(rank_key(set_key, before, player), None);
    for (granularity, width) in [(PER_BLOCK, BLOCK_WIDTH), (PER_RATING, 1)] {
        adjust_count(records, count_key(set_key, granularity, before.value / width), -1);
    }
}

fn adjust_count(records: &mut dyn Records, key: Vec<u8>, delta: i64) {
    let old = records.get(&key).map_or(0, |value| read_number(&value));
    let new = old.saturating_add_signed(delta);
    records.set(key, (new > 0).then(|| number(new)));
}

/// Returns the player count of each rating or block, in descending order from `from` down to `above` (exclusive).
fn counts(
    records: &dyn Records,
    set_key: [u8; 8],
    granularity: u8,
    from: u32,
    above: Option<u32>,
) -> impl Iterator<Item = (u32, u64)> {
    let (first, last) = (
        count_key(set_key, granularity, from),
        count_key(set_key, granularity, above.map_or(0, |it| it.saturating_add(1))),
    );
    // The range is empty if nothing is above `above`.
    let is_non_empty = first <= last;
    let found = is_non_empty.then(|| records.range(&first, &last, Order::Ascending));
    found.into_iter().flatten().map(|(key, value)| {
        let end: [u8; 2] = key[key.len() - 2..].try_into().expect("two bytes");
        (u32::from(u16::MAX - u16::from_be_bytes(end)), read_number(&value))
    })
}

/// Returns the number of players rated in this rule set.
pub(super) fn total(records: &dyn Records, set_key: [u8; 8]) -> u64 {
    counts(records, set_key, PER_BLOCK, u16::MAX.into(), None).map(|(_, players)| players).sum()
}

/// Returns the number of players with a higher rating.
pub(super) fn above(records: &dyn Records, set_key: [u8; 8], rating: u32) -> u64 {
    let block = rating / BLOCK_WIDTH;
    let blocks = counts(records, set_key, PER_BLOCK, u16::MAX.into(), Some(block));
    let rest =
        counts(records, set_key, PER_RATING, block * BLOCK_WIDTH + BLOCK_WIDTH - 1, Some(rating));
    blocks.chain(rest).map(|(_, players)| players).sum()
}

/// Returns the players in leaderboard order, skipping the first `offset`.
pub(super) fn players(
    records: &dyn Records,
    set_key: [u8; 8],
    offset: u64,
) -> impl Iterator<Item = PlayerId> {
    let (rating, skipped) = seek(records, set_key, offset);
    let (_, last) = KeyKind::RATING_RANK.span(&[&set_key]);
    let (first, _) = KeyKind::RATING_RANK.span(&[&set_key, &descending(rating).to_be_bytes()]);
    let skip = usize::try_from(offset - skipped).unwrap_or(usize::MAX);
    records.range(&first, &last, Order::Ascending).skip(skip).filter_map(|(key, _)| {
        let player = &key[key.len() - crate::records::PLAYER_KEY..];
        std::str::from_utf8(player).ok()?.parse().ok()
    })
}

/// Returns the rating of the player at this offset, and the number of players with a higher rating.
fn seek(records: &dyn Records, set_key: [u8; 8], offset: u64) -> (u32, u64) {
    let (mut skipped, mut highest) = (0, u32::from(u16::MAX));
    for (granularity, width) in [(PER_BLOCK, BLOCK_WIDTH), (PER_RATING, 1)] {
        let found =
            counts(records, set_key, granularity, highest / width, None).find(|(_, players)| {
                let is_here = skipped + players > offset;
                skipped += if is_here { 0 } else { *players };
                is_here
            });
        // The offset is past the last player, so the resulting range is empty.
        let Some((bucket, _)) = found else { return (0, skipped) };
        highest = bucket * width + width - 1;
    }
    (highest, skipped)
}
