//! Bans of players and networks. They are stored in the cluster's records even if accounts are external, so every node
//! has them and an outage cannot lift one.
//!
//! An index orders them by expiry. Expired bans have no effect, and are removed a few at a time whenever a ban is
//! changed.

pub(crate) mod commands;

use std::sync::Arc;

use core::net::IpAddr;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::clock::WallTime;
use crate::codec::{self, Added};
use crate::ids::PlayerId;
use crate::levels::RESULTS_LEVEL;
use crate::limits::{BANS_MAX, BANS_SWEPT_MAX};
use crate::networks::{MAPPED_BITS, Network, is_mapped, to_ipv6_bits};
use crate::records::{
    BAN_KEY, Counter, KeyKind, Order, Records, Single, counter_key, number, read_number, single_key,
};

/// Format version of a stored ban.
const BAN_FORMAT: u8 = 1;

/// The target of a ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BanTarget {
    /// A player, from any IP address.
    Player(PlayerId),
    /// All clients in a network.
    Network(Network),
}

impl std::fmt::Display for BanTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Player(player) => player.fmt(f),
            Self::Network(network) => network.fmt(f),
        }
    }
}

/// A ban.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    /// The start of the ban.
    pub since: WallTime,
    /// The expiry, or `None` if the ban lasts until it is lifted.
    pub until: Option<WallTime>,
    /// The reason, shown to the banned player and to operators.
    pub reason: Arc<str>,
    /// The operator who issued the ban.
    pub by: Arc<str>,
    /// The keyed hash of the external id that the player had, if they were erased during the ban.
    pub erased_id: Added<Option<[u8; 32]>, RESULTS_LEVEL>,
}

impl Ban {
    pub(crate) fn is_active(&self, now: WallTime) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

/// Key prefix of network bans. No player id starts with it, so networks sort before all players.
const NETWORK_PREFIX: u8 = 0;

/// Encodes a target as the fixed-length part of a key.
fn encode_target(target: BanTarget) -> [u8; BAN_KEY] {
    let mut key = [0; BAN_KEY];
    match target {
        BanTarget::Player(player) => key.copy_from_slice(player.as_str().as_bytes()),
        BanTarget::Network(network) => {
            key[0] = NETWORK_PREFIX;
            key[1..17].copy_from_slice(&network.base().to_be_bytes());
            key[17] = network.bits();
        }
    }
    key
}

/// Decodes the result of [`encode_target`].
fn decode_target(bytes: &[u8]) -> Option<BanTarget> {
    if bytes.first() != Some(&NETWORK_PREFIX) {
        return Some(BanTarget::Player(std::str::from_utf8(bytes).ok()?.parse().ok()?));
    }
    let base = bytes.get(1..17)?.try_into().ok().map(u128::from_be_bytes)?;
    Some(BanTarget::Network(Network::new(base, *bytes.get(17)?)))
}

fn key(target: BanTarget) -> Vec<u8> {
    KeyKind::BAN.key(&[&encode_target(target)])
}

fn expiry_key(until: WallTime, target: BanTarget) -> Vec<u8> {
    KeyKind::BAN_END.key(&[&until.0.to_be_bytes(), &encode_target(target)])
}

/// Returns the keyed hash of an external id, once the cluster has a key.
fn id_hash(records: &dyn Records, external_id: &str) -> Option<[u8; 32]> {
    let mac = Hmac::<Sha256>::new_from_slice(&records.get(&single_key(Single::BanKey))?).ok()?;
    Some(mac.chain_update(external_id).finalize().into_bytes().into())
}

fn id_key(hash: &[u8; 32]) -> Vec<u8> {
    KeyKind::BANNED_ID.key(&[hash])
}

fn read(records: &dyn Records, value: &[u8]) -> Ban {
    codec::decode_record(BAN_FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
}

/// A read-only view of the bans in the records.
#[derive(Clone, Copy)]
pub struct BansView<'a>(&'a dyn Records);

impl<'a> BansView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the number of bans, including expired ones that have not been removed yet.
    pub fn count(self) -> u64 {
        self.0.get(&counter_key(Counter::Bans)).map_or(0, |value| read_number(&value))
    }

    /// Returns the active ban of exactly this player or network, if any.
    pub fn get(self, target: BanTarget, now: WallTime) -> Option<Ban> {
        let value = self.0.get(&key(target))?;
        Some(read(self.0, &value)).filter(|ban| ban.is_active(now))
    }

    /// Returns the erased player who had this external id, and their ban if it is still active.
    pub fn for_external_id(self, external_id: &str, now: WallTime) -> Option<(PlayerId, Ban)> {
        let value = self.0.get(&id_key(&id_hash(self.0, external_id)?))?;
        let player = std::str::from_utf8(&value).ok()?.parse().ok()?;
        Some((player, self.get(BanTarget::Player(player), now)?))
    }

    /// Returns the active ban of the smallest network that contains this IP address.
    pub fn for_address(self, address: IpAddr, now: WallTime) -> Option<(Network, Ban)> {
        let address = to_ipv6_bits(address);
        let (first, _) = KeyKind::BAN.span(&[&[NETWORK_PREFIX]]);
        let mut probe = Network::new(address, 128);
        loop {
            let last = key(BanTarget::Network(probe));
            let (found, value) = self.0.range(&first, &last, Order::Descending).next()?;
            let Some(BanTarget::Network(network)) = decode_target(&found[1..]) else {
                return None;
            };
            let prefix_len = if network.contains_bits(address) {
                let ban = read(self.0, &value);
                if ban.is_active(now) {
                    return Some((network, ban));
                }
                network.bits().checked_sub(1)?
            } else {
                // Any earlier network that contains the address must also contain this one.
                u8::try_from((network.base() ^ address).leading_zeros()).ok()?
            };
            if is_mapped(address) && prefix_len < MAPPED_BITS {
                return None;
            }
            probe = Network::new(address, prefix_len);
        }
    }

    /// Returns the active ban of the player or, failing that, of their IP address.
    pub fn find(self, player: PlayerId, address: Option<IpAddr>, now: WallTime) -> Option<Ban> {
        let for_address = || Some(self.for_address(address?, now)?.1);
        self.get(BanTarget::Player(player), now).or_else(for_address)
    }

    /// Returns up to `limit` active bans after the given one, networks first.
    pub fn after(
        self,
        after: Option<BanTarget>,
        limit: usize,
        now: WallTime,
    ) -> Vec<(BanTarget, Ban)> {
        let (first, last) = KeyKind::BAN.span(&[]);
        let from = after.map_or(first, key);
        let found = self.0.range(&from, &last, Order::Ascending).filter_map(|(key, value)| {
            let target = decode_target(&key[1..]).filter(|target| Some(*target) != after)?;
            Some((target, read(self.0, &value))).filter(|(_, ban)| ban.is_active(now))
        });
        found.take(limit).collect()
    }
}

/// Stores a ban, replacing any earlier one, or lifts it with `None`. Returns false if the limit on bans has been
/// reached.
pub(crate) fn set(
    records: &mut dyn Records,
    target: BanTarget,
    ban: Option<&Ban>,
    now: WallTime,
) -> bool {
    sweep(records, now);
    let before = records.get(&key(target)).map(|value| read(records, &value));
    let count = BansView::new(records).count();
    if ban.is_some() && before.is_none() && count >= BANS_MAX {
        return false;
    }
    if let Some(until) = before.as_ref().and_then(|before| before.until) {
        records.set(expiry_key(until, target), None);
    }
    before.iter().for_each(|before| unindex_id(records, target, before));
    if let (Some(hash), BanTarget::Player(player)) = (ban.and_then(|it| *it.erased_id), target) {
        records.set(id_key(&hash), Some(player.as_str().as_bytes().into()));
    }
    if let Some(until) = ban.and_then(|ban| ban.until) {
        records.set(expiry_key(until, target), Some([1][..].into()));
    }
    records.set(key(target), ban.map(|ban| codec::encode(BAN_FORMAT, ban).into()));
    adjust_count(records, i64::from(ban.is_some()) - i64::from(before.is_some()));
    true
}

/// Makes the active ban of a player who is being erased apply to their external id. `random` becomes the cluster's key
/// if it has none.
pub(crate) fn outlive_erasure(
    records: &mut dyn Records,
    (player, external_id): (PlayerId, &str),
    random: [u8; 32],
    now: WallTime,
) {
    let target = BanTarget::Player(player);
    let Some(ban) = BansView(records).get(target, now) else { return };
    if records.get(&single_key(Single::BanKey)).is_none() {
        records.set(single_key(Single::BanKey), Some(random[..].into()));
    }
    let erased_id = Added(id_hash(records, external_id));
    set(records, target, Some(&Ban { erased_id, ..ban }), now);
}

/// Removes a ban's external id from the index, unless a later ban of the same user has taken its place.
fn unindex_id(records: &mut dyn Records, target: BanTarget, ban: &Ban) {
    if let Some(key) = ban.erased_id.as_ref().map(id_key)
        && records.get(&key).is_some_and(|player| *player == encode_target(target))
    {
        records.set(key, None);
    }
}

fn adjust_count(records: &mut dyn Records, by: i64) {
    if by != 0 {
        let count = BansView::new(records).count().saturating_add_signed(by);
        records.set(counter_key(Counter::Bans), (count > 0).then(|| number(count)));
    }
}

/// Removes a batch of expired bans.
fn sweep(records: &mut dyn Records, now: WallTime) {
    let (first, _) = KeyKind::BAN_END.span(&[]);
    let (_, last) = KeyKind::BAN_END.span(&[&now.0.to_be_bytes()]);
    let expired = records.range(&first, &last, Order::Ascending).take(BANS_SWEPT_MAX);
    let expired: Vec<Vec<u8>> = expired.map(|(key, _)| key).collect();
    for index_key in expired {
        // The target follows the tag byte and the 8-byte expiry time.
        let ban_key = KeyKind::BAN.key(&[&index_key[9..]]);
        let ban = records.get(&ban_key).map(|value| read(records, &value));
        if let Some((target, ban)) = decode_target(&index_key[9..]).zip(ban) {
            unindex_id(records, target, &ban);
        }
        records.set(ban_key, None);
        records.set(index_key, None);
        adjust_count(records, -1);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::MemoryRecords;

    fn ban(until: Option<u64>) -> Ban {
        let (until, erased_id) = (until.map(WallTime), Added(None));
        Ban { since: WallTime(0), until, reason: "".into(), by: "".into(), erased_id }
    }

    fn player(number: usize) -> BanTarget {
        BanTarget::Player(format!("p{number:-<20}").parse().unwrap())
    }

    fn network() -> impl Strategy<Value = Network> {
        // Use few distinct addresses, so that networks are nested.
        (0..16u128, 0..4u32, 0..=128u8)
            .prop_map(|(bits, shift, width)| Network::new(bits << (124 - 30 * shift), width))
    }

    proptest! {
        #[test]
        fn address_is_banned_exactly_if_in_banned_network(
            networks in prop::collection::vec((network(), any::<bool>()), 0..12),
            sample in network(),
        ) {
            let mut records = MemoryRecords::default();
            for (network, is_expired) in &networks {
                let ban = ban(is_expired.then_some(5));
                prop_assert!(set(&mut records, BanTarget::Network(*network), Some(&ban), WallTime(0)));
            }
            let address = core::net::Ipv6Addr::from_bits(sample.base()).into();
            let found = BansView::new(&records).for_address(address, WallTime(9)).map(|(it, _)| it);
            // The last ban of each network decides whether it has expired.
            let mut latest = std::collections::BTreeMap::<Network, bool>::new();
            latest.extend(networks.iter().copied());
            let containing = latest.iter().filter(|(it, is_expired)| !**is_expired && it.contains(address));
            prop_assert_eq!(found, containing.map(|(it, _)| *it).max_by_key(Network::bits));
        }
    }

    #[test]
    fn wide_ipv6_ban_does_not_cover_ipv4() {
        let mut records = MemoryRecords::default();
        let network = BanTarget::Network("::/16".parse().unwrap());
        set(&mut records, network, Some(&ban(None)), WallTime(0));
        let found = |address: &str| {
            BansView::new(&records).for_address(address.parse().unwrap(), WallTime(0)).is_some()
        };
        assert!(found("::1") && !found("192.0.2.1") && !found("2001:db8::1"));
    }

    #[test]
    fn ban_over_the_limit_is_rejected() {
        let mut records = MemoryRecords::default();
        assert!(set(&mut records, player(1), Some(&ban(None)), WallTime(0)));
        records.set(counter_key(Counter::Bans), Some(number(BANS_MAX)));
        assert!(!set(&mut records, player(2), Some(&ban(None)), WallTime(0)));
        assert!(
            set(&mut records, player(1), Some(&ban(Some(9))), WallTime(0)),
            "replacing a ban needs no new slot"
        );
        assert!(set(&mut records, player(1), None, WallTime(0)));
        assert!(set(&mut records, player(2), Some(&ban(None)), WallTime(0)));
    }

    #[test]
    fn expired_bans_are_swept() {
        let mut records = MemoryRecords::default();
        for number in 0..40 {
            set(&mut records, player(number), Some(&ban(Some(10 + number as u64))), WallTime(0));
        }
        assert_eq!(BansView::new(&records).count(), 40);
        assert_eq!(BansView::new(&records).after(None, 99, WallTime(29)).len(), 20);
        set(&mut records, player(99), Some(&ban(None)), WallTime(29));
        assert_eq!(BansView::new(&records).count(), 41 - BANS_SWEPT_MAX as u64);
        set(&mut records, player(99), None, WallTime(29));
        set(&mut records, player(99), None, WallTime(99));
        set(&mut records, player(99), None, WallTime(99));
        assert_eq!(records, MemoryRecords::default());
    }

    #[test]
    fn new_ban_replaces_previous_one() {
        let mut records = MemoryRecords::default();
        set(&mut records, player(1), Some(&ban(Some(5))), WallTime(0));
        set(&mut records, player(1), Some(&ban(Some(50))), WallTime(0));
        // The first ban's expiry must not lift the second.
        set(&mut records, player(2), None, WallTime(9));
        assert!(BansView::new(&records).get(player(1), WallTime(9)).is_some());
        assert!(BansView::new(&records).get(player(1), WallTime(50)).is_none());
        assert_eq!(BansView::new(&records).count(), 1);
    }
}
