//! Determines a client's IP address, including behind proxies.
//!
//! Each proxy appends the address of its peer, so a list is read from the end for as long as trusted proxies wrote it.
//! The client may have forged anything before that.
//!
//! A proxy writes one header, and usually passes the others through from the client. `CLIENT_IP_HEADER` names the one
//! that it writes. Without that setting, any of `X-Forwarded-For`, `Forwarded` (RFC 7239) and `X-Real-IP` may be the
//! genuine one. If they name different clients, preferring one would let a client choose its address, and ignoring all
//! would make it the proxy. Such a request is therefore rejected, as is one whose address is unreadable.

use std::net::{IpAddr, Ipv4Addr};

use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use serverv2_config::TrustedProxies;
use serverv2_raft::OngoingCondition;
pub use serverv2_service::access::{limit_key, network};
use tracing::warn;

use super::Connection;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED: &str = "forwarded";
const REAL_IP: &str = "x-real-ip";

/// The reason why the headers of a request do not identify its client.
#[derive(Debug, thiserror::Error)]
enum UnknownClient<'a> {
    #[error("the header {0} does not end with an IP address")]
    Malformed(&'a str),
    #[error("the headers {0} and {1} name different clients")]
    Conflict(&'a str, &'a str),
}

/// Returns the client's IP address, or `None` if the request has no connection (in tests).
pub fn address(parts: &Parts, trusted: &TrustedProxies) -> Option<IpAddr> {
    let peer = Connection::from_request(parts)?.address();
    // `rejection` stops such requests before any handler. If one gets here anyway, do not use the proxy's address.
    let unknown = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
    Some(resolve_client(peer, &parts.headers, trusted).unwrap_or(unknown))
}

/// Returns the response to a request whose headers do not identify its client. Call it before routing any request.
pub fn rejection(connection: &Connection, headers: &HeaderMap) -> Option<Response> {
    static REJECTING: OngoingCondition = OngoingCondition::new();
    let connections = connection.0.registry.upgrade()?;
    let proxy = connection.address();
    let why = resolve_client(proxy, headers, &connections.accept_config()?.proxies).err()?;
    if let Some(times) = REJECTING.occurred(&"unknown client") {
        warn!(%proxy, %why, times, "rejected a request whose client address is unclear; set CLIENT_IP_HEADER to the header that your proxy writes");
    }
    let text = format!(
        "the client's address is unclear: {why}; the operator must set CLIENT_IP_HEADER to a header that the proxy \
         overwrites\n"
    );
    Some((StatusCode::FORBIDDEN, text).into_response())
}

fn resolve_client<'a>(
    peer: IpAddr,
    headers: &HeaderMap,
    trusted: &'a TrustedProxies,
) -> Result<IpAddr, UnknownClient<'a>> {
    if !trusted.contains(peer) {
        return Ok(peer);
    }
    let read = |name: &'a str| {
        reported_client(peer, headers, name, trusted).ok_or(UnknownClient::Malformed(name))
    };
    if let Some(name) = &trusted.header {
        return read(name.as_str());
    }
    let (mut client, mut source) = (peer, FORWARDED_FOR);
    for name in [FORWARDED_FOR, FORWARDED, REAL_IP] {
        let reported = read(name)?;
        // A header that names a proxy contradicts no other: the inner of two proxies may report the outer one.
        match (trusted.contains(client), trusted.contains(reported)) {
            (false, false) if reported != client => {
                return Err(UnknownClient::Conflict(source, name));
            }
            (true, is_proxy) if !is_proxy || client == peer => (client, source) = (reported, name),
            _ => {}
        }
    }
    Ok(client)
}

/// Returns the first untrusted address from the end of a header, or else the outermost trusted proxy. Returns `None` if
/// an entry on the way is not an address.
fn reported_client(
    peer: IpAddr,
    headers: &HeaderMap,
    name: &str,
    trusted: &TrustedProxies,
) -> Option<IpAddr> {
    // Lossy, because a proxy appends its entry to whatever bytes the client sent.
    let lines = headers.get_all(name).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
    let list = lines.collect::<Vec<_>>().join(",");
    let hops: Vec<String> = match name {
        FORWARDED => forwarded(&list)?,
        _ => list.split(',').filter(|hop| !hop.trim().is_empty()).map(str::to_owned).collect(),
    };
    let mut client = peer;
    for hop in hops.iter().rev() {
        if !trusted.contains(client) {
            break;
        }
        client = hop_address(hop)?;
    }
    Some(client)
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

/// Returns the `for` value of each `Forwarded` element, or `unknown` if it has none. Returns `None` for unbalanced
/// quotes, which make the last proxy's element indistinguishable from the others.
fn forwarded(list: &str) -> Option<Vec<String>> {
    let (mut elements, mut quoted, mut escaped) = (vec![vec![String::new()]], false, false);
    for c in list.chars() {
        let pairs = elements.last_mut()?;
        match c {
            '\\' if quoted && !escaped => {
                escaped = true;
                continue;
            }
            '\\' if !quoted => return None,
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

    const REJECTED: &str = "rejected";

    fn client(peer: &str, lines: &[(&'static str, &str)]) -> String {
        client_by(None, peer, lines)
    }

    fn client_by(header: Option<&str>, peer: &str, lines: &[(&'static str, &str)]) -> String {
        let mut headers = HeaderMap::new();
        for (name, line) in lines {
            headers.append(*name, axum::http::HeaderValue::from_bytes(line.as_bytes()).unwrap());
        }
        let mut trusted = AuthSettings::trusting("10.0.0.0/8,192.0.2.1,fd00::/8").trusted_proxies;
        trusted.header = header.map(str::to_owned);
        let client = resolve_client(peer.parse().unwrap(), &headers, &trusted);
        client.map_or_else(|_| REJECTED.to_owned(), |client| client.to_string())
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
            // An invalid entry matters only where a trusted proxy wrote it.
            ("10.0.0.1", &["é, 203.0.113.9"], "203.0.113.9"),
            ("10.0.0.1", &["203.0.113.9, unknown"], REJECTED),
            ("10.0.0.1", &["203.0.113.9, unknown, 10.3.3.3"], REJECTED),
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
            (REAL_IP, "nonsense", REJECTED),
            // HAProxy, and the examples of RFC 7239.
            (FORWARDED, "proto=http;for=203.0.113.9", "203.0.113.9"),
            (FORWARDED, "For=\"[2001:db8:cafe::17]:4711\"", "2001:db8:cafe::17"),
            (FORWARDED, "for=192.0.2.43, for=\"203.0.113.9:80\";by=10.1.1.1", "203.0.113.9"),
            (FORWARDED, "for=203.0.113.9;by=\"a,;\\\" \", for=10.5.5.5", "203.0.113.9"),
            (FORWARDED, "for=192.0.2.43, for=_hidden", REJECTED),
            (FORWARDED, "for=192.0.2.43, proto=https", REJECTED),
            // The client opened a quote to swallow what the proxy appends.
            (FORWARDED, "for=192.0.2.43;by=\"x, for=203.0.113.9", REJECTED),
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
                let lines = [*own, *forged];
                assert_eq!(client("10.0.0.1", &lines), REJECTED, "{at} {other}");
                assert_eq!(client_by(Some(own.0), "10.0.0.1", &lines), "203.0.113.9");
            }
        }
        assert_eq!(client("10.0.0.1", &own), "203.0.113.9", "all headers agree");
        // The inner of two proxies reports the outer one.
        let two = [(FORWARDED_FOR, "203.0.113.9, 10.7.7.7"), (REAL_IP, "10.7.7.7")];
        assert_eq!(client("10.0.0.1", &two), "203.0.113.9");
    }

    #[test]
    fn chosen_header_may_have_any_name() {
        let (name, other) = ("cf-connecting-ip", (FORWARDED_FOR, "192.0.2.66"));
        let lines = [(name, "203.0.113.9"), other, (FORWARDED, "\"")];
        assert_eq!(client_by(Some(name), "10.0.0.1", &lines), "203.0.113.9");
        assert_eq!(client_by(Some(name), "198.51.100.7", &lines), "198.51.100.7");
        assert_eq!(client_by(Some(name), "10.0.0.1", &[other]), "10.0.0.1");
        assert_eq!(client_by(Some(name), "10.0.0.1", &[(name, "nonsense")]), REJECTED);
    }

    proptest! {
        #[test]
        fn client_headers_never_change_the_address(
            written in 0..3usize,
            sent in prop::collection::vec(
                (0..3usize, r#"(for=)?(10\.0\.0\.1|10\.9\.9\.9|192\.0\.2\.66|unknown)?[",;é]{0,2}"#),
                0..4,
            ),
        ) {
            let names = [FORWARDED_FOR, FORWARDED, REAL_IP];
            let mut lines: Vec<_> = sent.iter().map(|(at, line)| (names[*at], line.as_str())).collect();
            lines.push((names[written], ["203.0.113.9", "for=203.0.113.9", "203.0.113.9"][written]));
            for header in [None, Some(names[written])] {
                let client = client_by(header, "10.0.0.1", &lines);
                prop_assert!(["203.0.113.9", REJECTED].contains(&&*client), "{}", client);
            }
        }

        #[test]
        fn entry_appended_by_proxy_wins_over_any_client_prefix(prefix in "[ -~]{0,40}") {
            let list = format!("{prefix}, 203.0.113.9:1");
            prop_assert_eq!(client("10.0.0.1", &[(FORWARDED_FOR, &list)]), "203.0.113.9");
            let list = format!("{prefix}, for=203.0.113.9");
            let client = client("10.0.0.1", &[(FORWARDED, &list)]);
            prop_assert!(["203.0.113.9", REJECTED].contains(&&*client), "{}", client);
        }
    }
}
