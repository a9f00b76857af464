//! Determines a client's IP address, including behind proxies.
//!
//! Each proxy appends the address of its peer, so a list is read from the end for as long as trusted proxies wrote it.
//! The client may have forged anything before that. Most proxies and load balancers write `X-Forwarded-For`. Some only
//! write `Forwarded` (RFC 7239) or `X-Real-IP`, and pass the other two through from the client. The server does not
//! know which one a proxy writes, so all that are present must agree. A client that forges one is given the proxy's
//! address, and shares that rate limit with other such clients.

use std::net::{IpAddr, Ipv6Addr};

use axum::http::HeaderMap;
use axum::http::request::Parts;
use serverv2_config::Network;

use super::Connection;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED: &str = "forwarded";
const REAL_IP: &str = "x-real-ip";

/// Returns the client's IP address, or `None` if the request has no connection (in tests).
pub fn address(parts: &Parts, trusted: &[Network]) -> Option<IpAddr> {
    let peer = Connection::from_request(parts)?.address();
    Some(resolve_client(peer, &parts.headers, trusted))
}

fn resolve_client(peer: IpAddr, headers: &HeaderMap, trusted: &[Network]) -> IpAddr {
    let is_trusted = |address: IpAddr| trusted.iter().any(|network| network.contains(address));
    if !is_trusted(peer) {
        return peer;
    }
    let Some(standard) = forwarded(&joined_header(headers, FORWARDED)) else { return peer };
    let forwarded_for = joined_header(headers, FORWARDED_FOR);
    let real = joined_header(headers, REAL_IP);
    let lists = [
        forwarded_for.split(',').collect(),
        standard.iter().map(String::as_str).collect(),
        vec![&*real],
    ];
    // For each list, find the first untrusted address from the end, or else the outermost trusted proxy.
    let candidates = lists.map(|list: Vec<&str>| {
        let mut client = peer;
        for hop in list.iter().rev().filter(|hop| !hop.trim().is_empty()) {
            match hop_address(hop) {
                Some(address) if is_trusted(client) => client = address,
                _ => break,
            }
        }
        client
    });
    let mut untrusted = candidates.into_iter().filter(|address| !is_trusted(*address));
    match untrusted.next() {
        Some(client) if untrusted.all(|other| other == client) => client,
        Some(_) => peer,
        // All addresses are trusted proxies, so one of them is the client.
        None => candidates.into_iter().find(|address| *address != peer).unwrap_or(peer),
    }
}

/// Joins all values of a header into one list.
fn joined_header(headers: &HeaderMap, name: &str) -> String {
    let lines = headers.get_all(name).iter().map(|line| line.to_str().unwrap_or("unknown"));
    lines.collect::<Vec<_>>().join(",")
}

/// Returns the /64 prefix of an IPv6 address. Limits treat it as one client, because a client usually controls the
/// whole prefix.
pub fn network(address: Ipv6Addr) -> [u16; 4] {
    let [a, b, c, d, ..] = address.segments();
    [a, b, c, d]
}

/// Returns the IP address by which limits identify a client: the address itself for IPv4, and its /64 prefix for IPv6.
pub fn limit_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            let [a, b, c, d] = network(address);
            [a, b, c, d, 0, 0, 0, 0].into()
        }
    }
}

/// Parses an address in the forms that proxies write: `192.0.2.1`, `192.0.2.1:4711`, `2001:db8::1`,
/// `[2001:db8::1]:4711`, `fe80::1%eth0`.
fn hop_address(hop: &str) -> Option<IpAddr> {
    let hop = hop.trim().trim_matches('"');
    let host = match (hop.strip_prefix('['), hop.split_once(':')) {
        (Some(rest), _) => rest.split_once(']')?.0,
        (None, Some((host, port))) if !port.contains(':') => host,
        _ => hop,
    };
    let host = host.split_once('%').map_or(host, |(address, _zone)| address);
    host.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

/// Returns the `for` value of each `Forwarded` element, or `unknown` if it has none. Returns `None` for an unterminated
/// quote, which makes the last proxy's element indistinguishable from the others.
fn forwarded(list: &str) -> Option<Vec<String>> {
    let (mut elements, mut quoted, mut escaped) = (vec![vec![String::new()]], false, false);
    for c in list.chars() {
        let pairs = elements.last_mut()?;
        match c {
            '\\' if quoted && !escaped => {
                escaped = true;
                continue;
            }
            '"' if !escaped => quoted = !quoted,
            ';' if !quoted => pairs.push(String::new()),
            ',' if !quoted => elements.push(vec![String::new()]),
            _ => pairs.last_mut()?.push(c),
        }
        escaped = false;
    }
    let non_empty =
        elements.iter().filter(|pairs| pairs.iter().any(|pair| !pair.trim().is_empty()));
    let hops = non_empty.map(|pairs| {
        let mut pairs = pairs.iter().filter_map(|pair| pair.split_once('='));
        let hop = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case("for"));
        hop.map_or("unknown", |(_, hop)| hop).to_owned()
    });
    (!quoted).then(|| hops.collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serverv2_config::AuthSettings;

    use super::*;

    fn client(peer: &str, lines: &[(&'static str, &str)]) -> String {
        let mut headers = HeaderMap::new();
        for (name, line) in lines {
            headers.append(*name, line.parse().unwrap());
        }
        let trusted = AuthSettings::trusting("10.0.0.0/8,192.0.2.1,fd00::/8").trusted_proxies;
        resolve_client(peer.parse().unwrap(), &headers, &trusted).to_string()
    }

    #[test]
    fn only_entries_from_trusted_proxies_are_used() {
        for (peer, lists, address) in [
            // No proxy, or an untrusted one.
            ("198.51.100.7", &[][..], "198.51.100.7"),
            ("198.51.100.7", &["203.0.113.9"], "198.51.100.7"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["203.0.113.9"], "203.0.113.9"),
            // The client forged the first entry.
            ("10.0.0.1", &["192.0.2.55, 203.0.113.9"], "203.0.113.9"),
            ("10.0.0.1", &["192.0.2.55", "203.0.113.9"], "203.0.113.9"),
            // Several proxies.
            ("10.0.0.1", &["203.0.113.9, 10.9.9.9,192.0.2.1"], "203.0.113.9"),
            ("10.0.0.1", &["203.0.113.9", "10.9.9.9"], "203.0.113.9"),
            ("10.0.0.1", &["10.2.2.2"], "10.2.2.2"),
            // An invalid entry ends the list.
            ("10.0.0.1", &["203.0.113.9, unknown"], "10.0.0.1"),
            ("10.0.0.1", &["203.0.113.9, unknown, 10.3.3.3"], "10.3.3.3"),
            ("10.0.0.1", &["203.0.113.9, ,"], "203.0.113.9"),
            ("10.0.0.1", &["::ffff:203.0.113.9"], "203.0.113.9"),
            ("10.0.0.1", &["fe80::1"], "fe80::1"),
        ] {
            let lines: Vec<_> = lists.iter().map(|list| (FORWARDED_FOR, *list)).collect();
            assert_eq!(client(peer, &lines), address, "{peer} {lists:?}");
        }
    }

    #[test]
    fn addresses_parse_in_each_proxy_format() {
        for (name, line, address) in [
            // Azure's gateway, and Amazon's load balancer when it is configured to preserve ports.
            (FORWARDED_FOR, "203.0.113.9:54321", "203.0.113.9"),
            (FORWARDED_FOR, "[2001:db8::9]:54321", "2001:db8::9"),
            (FORWARDED_FOR, "[2001:db8::9]", "2001:db8::9"),
            (FORWARDED_FOR, "[::ffff:203.0.113.9]:1", "203.0.113.9"),
            (FORWARDED_FOR, "fe80::9%eth0", "fe80::9"),
            // Google's load balancer also appends its own address.
            (FORWARDED_FOR, "203.0.113.9,192.0.2.1", "203.0.113.9"),
            // nginx.
            (REAL_IP, "203.0.113.9", "203.0.113.9"),
            (REAL_IP, "nonsense", "10.0.0.1"),
            // HAProxy, and the examples of RFC 7239.
            (FORWARDED, "proto=http;for=203.0.113.9", "203.0.113.9"),
            (FORWARDED, "For=\"[2001:db8:cafe::17]:4711\"", "2001:db8:cafe::17"),
            (FORWARDED, "for=192.0.2.43, for=\"203.0.113.9:80\";by=10.1.1.1", "203.0.113.9"),
            (FORWARDED, "for=203.0.113.9;by=\"a,;\\\" \", for=10.5.5.5", "203.0.113.9"),
            (FORWARDED, "for=192.0.2.43, for=_hidden", "10.0.0.1"),
            (FORWARDED, "for=192.0.2.43, proto=https", "10.0.0.1"),
            // The client opened a quote to swallow what the proxy appends.
            (FORWARDED, "for=192.0.2.43;by=\"x, for=203.0.113.9", "10.0.0.1"),
        ] {
            assert_eq!(client("10.0.0.1", &[(name, line)]), address, "{name}: {line}");
            assert_eq!(client("198.51.100.7", &[(name, line)]), "198.51.100.7", "{line}");
        }
        assert_eq!(client("fd00::1", &[(FORWARDED_FOR, "2001:db8::9")]), "2001:db8::9");
    }

    #[test]
    fn forged_header_cannot_impersonate_another_client() {
        let own = [
            (FORWARDED_FOR, "203.0.113.9"),
            (FORWARDED, "for=203.0.113.9"),
            (REAL_IP, "203.0.113.9"),
        ];
        let forged =
            [(FORWARDED_FOR, "192.0.2.66"), (FORWARDED, "for=192.0.2.66"), (REAL_IP, "192.0.2.66")];
        for (at, own) in own.iter().enumerate() {
            for (other, forged) in forged.iter().enumerate().filter(|(other, _)| *other != at) {
                assert_eq!(client("10.0.0.1", &[*own, *forged]), "10.0.0.1", "{at} {other}");
            }
        }
        assert_eq!(client("10.0.0.1", &own), "203.0.113.9", "all headers agree");
        // The inner of two proxies reports the outer one.
        let two = [(FORWARDED_FOR, "203.0.113.9, 10.7.7.7"), (REAL_IP, "10.7.7.7")];
        assert_eq!(client("10.0.0.1", &two), "203.0.113.9");
    }

    proptest! {
        #[test]
        fn entry_appended_by_proxy_wins_over_any_client_prefix(prefix in "[ -~]{0,40}") {
            let list = format!("{prefix}, 203.0.113.9:1");
            prop_assert_eq!(client("10.0.0.1", &[(FORWARDED_FOR, &list)]), "203.0.113.9");
            let list = format!("{prefix}, for=203.0.113.9");
            let client = client("10.0.0.1", &[(FORWARDED, &list)]);
            prop_assert!(["203.0.113.9", "10.0.0.1"].contains(&&*client), "{}", client);
        }
    }
}
