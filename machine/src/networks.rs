//! IP networks in CIDR notation.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Length of the prefix of an IPv4-mapped IPv6 address.
pub(crate) const MAPPED_BITS: u8 = 96;

/// An IP address or CIDR range. IPv4 addresses are stored as IPv4-mapped IPv6 addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Network {
    /// First address of the network.
    base: u128,
    /// Prefix length, at most 128.
    bits: u8,
}

/// Error returned when parsing an invalid [`Network`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an IP address or a CIDR range such as 192.0.2.0/24 or 2001:db8::/48")]
pub struct InvalidNetwork;

impl Network {
    /// Creates a network from the first `bits` of a 128-bit address, ignoring the rest.
    pub(crate) fn new(address: u128, bits: u8) -> Self {
        let bits = bits.min(128);
        Self { base: address & mask(bits), bits }
    }

    /// Returns whether the network contains this address.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.contains_bits(to_ipv6_bits(address))
    }

    /// Like `contains`, for a 128-bit address. An IPv6 network never contains IPv4 addresses, however short its prefix.
    pub(crate) fn contains_bits(&self, address: u128) -> bool {
        let is_same_family = self.bits >= MAPPED_BITS || !is_mapped(address);
        is_same_family && (self.base ^ address) & mask(self.bits) == 0
    }

    pub(crate) fn base(&self) -> u128 {
        self.base
    }

    pub(crate) fn bits(&self) -> u8 {
        self.bits
    }

    /// Returns whether this is an IPv4 network, and its prefix length within its address family.
    pub fn family_and_prefix(&self) -> (bool, u8) {
        let is_ipv4 = self.bits >= MAPPED_BITS && self.first().is_ipv4();
        (is_ipv4, if is_ipv4 { self.bits - MAPPED_BITS } else { self.bits })
    }

    fn first(&self) -> IpAddr {
        IpAddr::V6(Ipv6Addr::from_bits(self.base)).to_canonical()
    }
}

/// Converts an address to 128 bits, mapping IPv4 to IPv6.
pub(crate) fn to_ipv6_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// Returns whether this is an IPv4-mapped address.
pub(crate) fn is_mapped(address: u128) -> bool {
    address >> 32 == 0xffff
}

fn mask(bits: u8) -> u128 {
    u128::MAX.checked_shl(128 - u32::from(bits.min(128))).unwrap_or(0)
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Self, InvalidNetwork> {
        let (address, bits) = match text.trim().split_once('/') {
            Some((address, bits)) => {
                (address, Some(bits.parse::<u8>().map_err(|_| InvalidNetwork)?))
            }
            None => (text.trim(), None),
        };
        if let Ok(address) = address.parse::<Ipv4Addr>() {
            let bits = bits.unwrap_or(32);
            let address = to_ipv6_bits(address.into());
            return if bits <= 32 {
                Ok(Self::new(address, MAPPED_BITS + bits))
            } else {
                Err(InvalidNetwork)
            };
        }
        let address: Ipv6Addr = address.parse().map_err(|_| InvalidNetwork)?;
        let bits = bits.unwrap_or(128);
        if bits <= 128 { Ok(Self::new(address.to_bits(), bits)) } else { Err(InvalidNetwork) }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (is_ipv4, bits) = self.family_and_prefix();
        let first = if is_ipv4 { self.first() } else { Ipv6Addr::from_bits(self.base).into() };
        first.fmt(f)?;
        if self.bits < 128 { write!(f, "/{bits}") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_round_trips_and_clears_host_bits() {
        for (text, same) in [
            ("192.0.2.7", "192.0.2.7"),
            ("192.0.2.7/32", "192.0.2.7"),
            (" 192.0.2.7/24 ", "192.0.2.0/24"),
            ("::ffff:192.0.2.7", "192.0.2.7"),
            ("::ffff:192.0.2.7/120", "192.0.2.0/24"),
            ("2001:db8:1:2:3::/48", "2001:db8:1::/48"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("::/0", "::/0"),
        ] {
            assert_eq!(text.parse::<Network>().unwrap().to_string(), same, "{text}");
            assert_eq!(same.parse::<Network>().unwrap(), text.parse().unwrap());
        }
        for text in [
            "",
            "192.0.2.0/33",
            "2001:db8::/129",
            "192.0.2",
            "192.0.2.0/",
            "x",
            "1/8",
            "10.0.0.0/-1",
        ] {
            assert_eq!(text.parse::<Network>(), Err(InvalidNetwork), "{text}");
        }
    }

    #[test]
    fn network_contains_addresses_with_its_prefix() {
        let has = |network: &str, address: &str| {
            network.parse::<Network>().unwrap().contains(address.parse().unwrap())
        };
        assert!(has("192.0.2.0/24", "192.0.2.255") && !has("192.0.2.0/24", "192.0.3.0"));
        assert!(has("192.0.2.0/24", "::ffff:192.0.2.1"));
        assert!(has("10.0.0.0/8", "10.255.0.1") && !has("10.0.0.0/8", "11.0.0.0"));
        assert!(has("2001:db8::/32", "2001:db8:ffff::1") && !has("2001:db8::/32", "2001:db9::"));
        assert!(has("0.0.0.0/0", "255.1.2.3") && !has("0.0.0.0/0", "2001:db8::1"));
        assert!(has("::/0", "::1") && !has("::/0", "192.0.2.1") && !has("::/16", "192.0.2.1"));
    }
}
